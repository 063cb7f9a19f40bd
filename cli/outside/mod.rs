//! `--offer`: a program beside the node as a service.
//!
//! ```text
//! --offer 'stock.count=./stock.py --fast'          runs the command for each message: JSON on stdin, the result on stdout
//! --offer stock.take=http://127.0.0.1:9000/take    posts each message as JSON, and takes the body as the result
//! ```
//!
//! This is an option of the node and no call, so only its owner can set it up. A message never becomes part of a command line.

mod command;
mod exchange;
pub(crate) mod guardian;
mod http;
mod runnable;

use std::{collections::BTreeMap, num::NonZeroU16, sync::Arc, time::Duration};

use chinwag::{AnyOffer, CallError, ErrorKind, Incoming, Limits, Value, protocol::wire};
use hyper::Uri;
use tokio::{
    sync::Semaphore,
    time::{Instant, timeout},
};

use self::{exchange::Failed, guardian::Guardian};
use crate::options::values;

/// How many calls a method performs at a time. The others wait within their deadlines. A guess.
const AT_ONCE: usize = 32;

/// How long a handler may take for a rumor or a one-way message, which have no deadline. A guess.
const ONE_WAY_TIME: Duration = Duration::from_mins(1);

/// A method, and what performs it.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Outside {
    name: String,
    method: String,
    handler: Handler,
}

#[derive(Clone, Debug, PartialEq)]
enum Handler {
    /// The program and its arguments.
    Command(String, Vec<String>),
    Http(Uri),
}

/// Reads `NAME.METHOD=COMMAND` or `NAME.METHOD=URL`. Without a method, it is `call`.
pub(crate) fn parse(text: &str) -> Result<Outside, String> {
    let (name, handler) =
        text.split_once('=').ok_or("expected NAME.METHOD=COMMAND or NAME.METHOD=http://127.0.0.1:PORT/PATH")?;
    let (name, method) = name.trim().rsplit_once('.').unwrap_or((name.trim(), "call"));
    let handler = handler.trim();
    let is_url = handler.split_once("://").is_some_and(|(scheme, _)| scheme.chars().all(char::is_alphabetic));
    let handler = if is_url { Handler::Http(local_url(handler)?) } else { command(handler)? };
    Ok(Outside { name: name.to_owned(), method: method.to_owned(), handler })
}

fn local_url(text: &str) -> Result<Uri, String> {
    let url: Uri = text.parse().map_err(|why| format!("{text:?} is no URL: {why}"))?;
    let host = url.host().unwrap_or_default().trim_matches(['[', ']']);
    let is_local =
        host.eq_ignore_ascii_case("localhost") || host.parse::<std::net::IpAddr>().is_ok_and(|ip| ip.is_loopback());
    let port = url.authority().and_then(|authority| authority.as_str().rsplit(']').next()?.rsplit_once(':'));
    if port.is_some_and(|(_, port)| port.parse::<NonZeroU16>().is_err()) {
        return Err(format!("{text:?} has no port from 1 to 65535"));
    }
    if url.scheme_str() == Some("http") && is_local {
        Ok(url)
    } else {
        Err(format!("{text:?} is not on this machine; expected http://127.0.0.1:PORT/PATH"))
    }
}

/// Splits a command as a shell does. Where paths have backslashes, these escape nothing.
fn split_words(text: &str, keeps_backslashes: bool) -> Option<Vec<String>> {
    if !keeps_backslashes {
        return shlex::split(text);
    }
    // no argument of a program can contain NUL
    let words = shlex::split(&text.replace('\\', "\0"))?;
    Some(words.iter().map(|word| word.replace('\0', "\\")).collect())
}

#[test]
fn a_command_keeps_the_backslashes_of_its_paths_on_windows() {
    let words = split_words(r#"C:\bin\py.exe "\\host\my files\" 'a\b'"#, true).unwrap();
    assert_eq!(words, [r"C:\bin\py.exe", r"\\host\my files\", r"a\b"]);
    assert_eq!(split_words(r"my\ file", false).unwrap(), ["my file"]);
}

fn command(text: &str) -> Result<Handler, String> {
    let mut words =
        split_words(text, cfg!(windows)).ok_or_else(|| format!("the command {text:?} has an open quote"))?;
    if let Some(operator) = text
        .split_whitespace()
        .find(|word| ["|", "||", "&&", ";", ">", ">>", "<"].contains(word) && words.iter().any(|own| own == word))
    {
        return Err(format!(
            "no shell runs the command, so {operator} would be an argument; write sh -c '…' to use one"
        ));
    }
    let program = (!words.is_empty()).then(|| words.remove(0)).ok_or("the command is empty")?;
    Ok(Handler::Command(values::expanded(program.into()).to_string_lossy().into_owned(), words))
}

/// A method that runs.
struct RunningMethod {
    handler: Handler,
    places: Semaphore,
}

/// Returns one offer for each name, unless a command can never run.
pub(crate) fn offers(methods: &[Outside], max_message: Option<usize>) -> Result<Vec<AnyOffer>, String> {
    let longest = max_message.unwrap_or(0).max(Limits::default().written);
    for Outside { name, method, handler } in methods {
        if let Handler::Command(program, _) = handler {
            runnable::check(program).map_err(|why| format!("--offer {name}.{method}: {why}"))?;
        }
    }
    let guardian = Arc::<Guardian>::default();
    let mut by_name: BTreeMap<&str, Vec<&Outside>> = BTreeMap::new();
    for method in methods {
        by_name.entry(&method.name).or_default().push(method);
    }
    let offer = |(name, methods): (&str, Vec<&Outside>)| {
        let running = |of: &&Outside| {
            (of.method.clone(), RunningMethod { handler: of.handler.clone(), places: Semaphore::new(AT_ONCE) })
        };
        let service = Arc::new(methods.iter().map(running).collect::<BTreeMap<_, _>>());
        let guardian = guardian.clone();
        AnyOffer::from_fn(name, methods.iter().map(|of| of.method.as_str()), move |incoming: Incoming| {
            let service = service.clone();
            let guardian = guardian.clone();
            let end = Instant::now() + incoming.context.time_left;
            async move {
                let method =
                    service.get(&incoming.method).ok_or_else(|| CallError::other("the method is not offered"))?;
                if !incoming.is_one_way {
                    let _place = method.places.acquire().await;
                    let left = end.saturating_duration_since(Instant::now());
                    return method.handler.perform(&incoming, longest, left, &guardian).await;
                }
                let late = |_| {
                    CallError::new(
                        ErrorKind::DeadlineExceeded,
                        format!("the handler has taken {ONE_WAY_TIME:?}, and was ended"),
                    )
                };
                timeout(ONE_WAY_TIME, method.handler.perform(&incoming, longest, ONE_WAY_TIME, &guardian))
                    .await
                    .map_err(late)?
            }
        })
        .of_program()
    };
    Ok(by_name.into_iter().map(offer).collect())
}

impl Handler {
    async fn perform(
        &self,
        incoming: &Incoming,
        longest: usize,
        time_left: Duration,
        guardian: &Guardian,
    ) -> Result<Value, CallError> {
        let message = wire::encode_plain_within(&incoming.message, longest);
        let message = message
            .map_err(|why| CallError::new(ErrorKind::BadArgument, format!("the message has no form in JSON: {why}")))?;
        let context = &incoming.context;
        let stated = [
            ("chinwag-method", Some(incoming.method.clone())),
            ("chinwag-deadline", Some(time_left.as_millis().to_string())),
            ("chinwag-request", context.request.as_ref().map(ToString::to_string)),
            ("traceparent", context.trace.map(|trace| trace.to_string())),
            ("tracestate", context.trace_state.as_ref().map(|state| state.as_str().to_owned())),
        ];
        let stated = stated.into_iter().filter_map(|(name, value)| Some((name, value?))).collect();
        let (name, output) = match self {
            Handler::Command(program, arguments) => {
                (program.clone(), command::run(program, arguments, stated, message, guardian).await)
            }
            Handler::Http(url) => (url.to_string(), http::post(url, stated, message).await),
        };
        let output = output.map_err(|failed| match failed {
            Failed::NotBegun(why) => incoming.refuse(format!("{name} {why}")),
            Failed::Begun(why, said) => CallError::other(format!("{name} {why}")).caused_by(said.unwrap_or_default()),
        })?;
        exchange::result(&output).map_err(|why| CallError::other(format!("{name} {why}")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn offers_are_read_as_people_write_them_or_refused_with_the_cause() {
        let offer = parse(" stock.count = python3 'my stock.py' --x=1").unwrap();
        let command = Handler::Command("python3".into(), vec!["my stock.py".into(), "--x=1".into()]);
        assert_eq!(offer, Outside { name: "stock".into(), method: "count".into(), handler: command });
        assert_eq!(parse("bot=http://localhost:9000/a?b=c").unwrap().method, "call");
        assert!(parse("a=sh -c 'cat | wc -c'").is_ok() && parse("a=curl http://127.0.0.1:1").is_ok());
        for (text, cause) in [
            ("a", "NAME.METHOD"),
            ("a=", "empty"),
            ("a=cat | wc", "sh -c"),
            ("a='b", "quote"),
            ("a=http://example.org", "this machine"),
            ("a=http://localhost:0/a", "port"),
            ("a=http://[::1]:99999", "port"),
        ] {
            assert!(parse(text).unwrap_err().contains(cause), "{text}");
        }
    }
}
