//! What the doctor has found.

/// What was looked at.
pub(super) struct Finding {
    pub what: String,
    /// What to do, or `None` if all is well.
    pub remedy: Option<String>,
}

#[derive(Default)]
pub(super) struct Findings(pub Vec<Finding>);

impl Findings {
    pub(super) fn well(&mut self, what: impl Into<String>) {
        self.0.push(Finding { what: what.into(), remedy: None });
    }

    pub(super) fn wrong(&mut self, what: impl Into<String>, remedy: impl Into<String>) {
        self.0.push(Finding { what: what.into(), remedy: Some(remedy.into()) });
    }
}
