//! [`Witness`]: what goes wrong anywhere in a run, and what the run logs.
//!
//! An actor that panics is replaced, and the runtime catches the panic of a task, so no caller sees them. Only the hook that the
//! process calls at each panic does. It is set once, and calls the one that was there before.

use std::{
    cell::{OnceCell, RefCell},
    collections::BTreeSet,
    panic::{self, PanicHookInfo},
    rc::Rc,
    sync::Once,
    time::Duration,
};

use tokio::sync::Notify;

use crate::{
    checks::violation::{NO_PANICS, Violation},
    machine::moment::Moment,
    records::trace::Tracing,
};

/// The most violations that are kept. An actor can panic again and again.
const MAX_VIOLATIONS: usize = 8;

/// What actix says if an actor needs its `System`.
const NO_SYSTEM: &str = "System is not running";

thread_local! {
    static CURRENT: RefCell<Option<Rc<Witness>>> = const { RefCell::new(None) };
}

/// What a run writes down and prints.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Verbosity {
    pub tracing: Tracing,
    /// Whether panics reach the usual hook, which prints them.
    pub prints_panics: bool,
    /// The seed, if this is its first run in a test. That run prints its log.
    pub first_of_seed: Option<u64>,
}

/// What a run has shown.
#[derive(Clone, Debug, Default)]
pub(crate) struct Findings {
    /// The violations of the first moment that has any.
    pub violations: Vec<Violation>,
    /// What has happened of the things that have to happen in some run.
    pub happened: BTreeSet<String>,
    /// The lines of the log, if the run is recorded.
    pub log: Vec<(Moment, String)>,
}

/// Collects the findings of the run on this thread.
pub(crate) struct Witness {
    pub verbosity: Verbosity,
    /// Parts of the messages of panics that are no violations.
    expected: Vec<String>,
    pub findings: RefCell<Findings>,
    found: Notify,
    /// The findings at the end of the run.
    verdict: OnceCell<Findings>,
}

/// Returns what has to happen in some run if a panic is expected.
pub(crate) fn expectation(text: &str) -> String {
    format!("a panic that says {text:?}")
}

impl Witness {
    /// Runs a simulation on this thread. Returns its result and its findings.
    pub(crate) fn watch<T>(
        verbosity: Verbosity,
        expected: Vec<String>,
        run: impl FnOnce(&Rc<Witness>) -> T,
    ) -> (T, Findings) {
        struct Watching;
        impl Drop for Watching {
            fn drop(&mut self) {
                CURRENT.take();
            }
        }
        static HOOK: Once = Once::new();
        HOOK.call_once(|| {
            let before = panic::take_hook();
            panic::set_hook(Box::new(move |info| {
                let witness = Witness::current().inspect(|witness| witness.note_panic(info));
                if witness.is_none_or(|witness| witness.verbosity.prints_panics && witness.verdict.get().is_none()) {
                    before(info);
                }
            }));
        });
        let witness = Rc::new(Witness {
            verbosity,
            expected,
            findings: RefCell::default(),
            found: Notify::new(),
            verdict: OnceCell::new(),
        });
        CURRENT.set(Some(witness.clone()));
        let _watching = Watching;
        let result = run(&witness);
        (result, witness.close().clone())
    }

    /// Ends the run. What its actors log or do when they are dropped afterwards is no finding.
    pub(crate) fn close(&self) -> &Findings {
        self.verdict.get_or_init(|| self.findings.take())
    }

    /// Returns the witness of the run on this thread.
    pub(crate) fn current() -> Option<Rc<Witness>> {
        CURRENT.try_with(|current| current.try_borrow().ok()?.clone()).ok()?
    }

    fn note_panic(&self, info: &PanicHookInfo<'_>) {
        let text = info.payload().downcast_ref::<String>().map(String::as_str);
        let text =
            text.or_else(|| info.payload().downcast_ref::<&str>().copied()).unwrap_or("a panic without a message");
        if let Some(expected) = self.expected.iter().find(|expected| text.contains(*expected)) {
            return self.note_happened(expectation(expected));
        }
        let node = Moment::now().and_then(|now| now.node).map(|node| format!("on node {node}, ")).unwrap_or_default();
        let place = info.location().map(|at| format!(" ({}:{})", at.file(), at.line())).unwrap_or_default();
        let hint =
            if text.contains(NO_SYSTEM) { "; a simulation has no System, Arbiter or registry of actix" } else { "" };
        self.report(NO_PANICS, format!("{node}{text}{place}{hint}"));
    }

    /// Notes a violation, which ends the run.
    pub(crate) fn report(&self, check: &'static str, what: String) {
        // a panic while the findings are borrowed must not become a second one
        let Ok(mut findings) = self.findings.try_borrow_mut() else { return };
        let violations = &mut findings.violations;
        let now = Moment::now();
        let is_first = violations.first().is_none_or(|first| now.is_some_and(|now| now.at == first.at));
        let violation = Violation { check, what, at: now.map_or(Duration::ZERO, |now| now.at) };
        if is_first && violations.len() < MAX_VIOLATIONS && !violations.contains(&violation) {
            violations.push(violation);
        }
        self.found.notify_one();
    }

    pub(crate) fn note_happened(&self, what: String) {
        if let Ok(mut findings) = self.findings.try_borrow_mut() {
            findings.happened.insert(what);
        }
    }

    pub(crate) fn has_violations(&self) -> bool {
        !self.findings.borrow().violations.is_empty()
    }

    /// Waits until there is a violation.
    pub(crate) async fn until_violated(&self) {
        while !self.has_violations() {
            self.found.notified().await;
        }
    }
}
