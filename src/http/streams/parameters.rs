//! The parameters in the URL of a stream.

use actix_web::web::Query;
use chinwag_protocol::call::{CallError, ErrorKind};
use percent_encoding::percent_decode_str;

use crate::http::request::Head;

/// The parameters that the node knows, with their values.
pub(super) struct Parameters(Vec<(String, String)>);

fn bad(why: String) -> CallError {
    CallError::new(ErrorKind::BadArgument, why)
}

impl Parameters {
    /// Reads the parameters with these names. Others are ignored, because libraries add their own to get past caches, unless they look
    /// like a misspelling.
    pub(super) fn of(request: Head<'_>, known: &[&str]) -> Result<Parameters, CallError> {
        let query = request.uri().query().unwrap_or_default();
        // the parser replaces invalid bytes, and would so name another key, topic or map
        let is_lossy = percent_decode_str(query).decode_utf8().is_err();
        let given = Query::<Vec<(String, String)>>::from_query(query);
        let given = given.map_err(|why| bad(format!("the parameters of {}: {why}", request.path())))?;
        let mut kept: Vec<(String, String)> = Vec::new();
        for (name, value) in given.into_inner() {
            let is_near = |known: &&&str| {
                name.len() <= known.len() + 1
                    && strsim::osa_distance(&name.to_ascii_lowercase(), &known.to_ascii_lowercase()) <= 1
            };
            match known.iter().find(is_near) {
                None => {}
                Some(known) if *known != name => {
                    return Err(bad(format!("there is no parameter {name:?}; did you mean {known}?")));
                }
                Some(_) if is_lossy && value.contains(char::REPLACEMENT_CHARACTER) => {
                    return Err(bad(format!("the parameter {name} is not UTF-8")));
                }
                // libraries that resume append the id, even if the URL has one
                Some(&"lastEventId") => kept.insert(0, (name, value)),
                Some(_) if kept.iter().any(|(other, _)| *other == name) => {
                    return Err(bad(format!("the parameter {name} is given twice")));
                }
                Some(_) => kept.push((name, value)),
            }
        }
        Ok(Parameters(kept))
    }

    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.0.iter().find(|(given, _)| given == name).map(|(_, value)| value.as_str())
    }

    pub(super) fn required(&self, name: &str) -> Result<&str, CallError> {
        self.get(name).ok_or_else(|| bad(format!("the parameter {name} is missing")))
    }
}
