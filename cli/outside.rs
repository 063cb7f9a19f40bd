//! `--offer`: a program beside the node as a service.
//!
//! ```text
//! --offer 'stock.count=./stock.py --fast'          runs the command for each message: JSON on stdin, the result on stdout
//! --offer stock.take=http://127.0.0.1:9000/take    posts each message as JSON, and takes the body as the result
//! ```
//!
//! This is an option of the node and no call, so only its owner can set it up. A message never becomes part of a command line.

use std::{collections::BTreeMap, env, ffi::OsString, process::Stdio, sync::Arc, time::Duration};

use awc::http::Uri;
use chinwag::{AnyOffer, CallError, ErrorKind, Incoming, Limits, Value, protocol::wire};
use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _},
    process::Command,
    sync::{Mutex, Semaphore},
    time::timeout,
};

use crate::values;

/// How many calls a method performs at a time. The others wait within their deadlines. A guess.
const AT_ONCE: usize = 32;

/// How long a handler may take for a rumor or a one-way message, which have no deadline: the longest that a call gets by default.
const ONE_WAY_TIME: Duration = Duration::from_secs(60);

/// The longest result, and how much of the end of standard error an error quotes.
const MOST_OUTPUT: usize = 4 << 20;
const QUOTED: usize = 1 << 10;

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
    let ((name, method), handler) = (name.trim().rsplit_once('.').unwrap_or((name.trim(), "call")), handler.trim());
    let is_url = handler.split_once("://").is_some_and(|(scheme, _)| scheme.chars().all(char::is_alphabetic));
    let handler = if is_url { Handler::Http(local_url(handler)?) } else { command(handler)? };
    Ok(Outside { name: name.to_owned(), method: method.to_owned(), handler })
}

fn local_url(text: &str) -> Result<Uri, String> {
    let url: Uri = text.parse().map_err(|why| format!("{text:?} is no URL: {why}"))?;
    let host = url.host().unwrap_or_default().trim_matches(['[', ']']);
    let is_local =
        host.eq_ignore_ascii_case("localhost") || host.parse::<std::net::IpAddr>().is_ok_and(|ip| ip.is_loopback());
    match url.scheme_str() == Some("http") && is_local {
        true => Ok(url),
        false => Err(format!("{text:?} is not on this machine; expected http://127.0.0.1:PORT/PATH")),
    }
}

fn command(text: &str) -> Result<Handler, String> {
    let mut words = shlex::split(text).ok_or_else(|| format!("the command {text:?} has an open quote"))?;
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
struct Method {
    handler: Handler,
    places: Semaphore,
}

/// Returns one offer for each name.
pub(crate) fn offers(methods: &[Outside]) -> Vec<AnyOffer> {
    let mut by_name: BTreeMap<&str, Vec<&Outside>> = BTreeMap::new();
    methods.iter().for_each(|method| by_name.entry(&method.name).or_default().push(method));
    let offer = |(name, methods): (&str, Vec<&Outside>)| {
        let running = |of: &&Outside| {
            (of.method.clone(), Method { handler: of.handler.clone(), places: Semaphore::new(AT_ONCE) })
        };
        let service = Arc::new((methods.iter().map(running).collect::<BTreeMap<_, _>>(), Mutex::new(())));
        AnyOffer::from_fn(name, methods.iter().map(|of| of.method.as_str()), move |incoming: Incoming| {
            let service = service.clone();
            async move {
                let (methods, in_order) = &*service;
                let method =
                    methods.get(&incoming.method).ok_or_else(|| CallError::other("the method is not offered"))?;
                if !incoming.is_one_way {
                    let _place = method.places.acquire().await;
                    return method.handler.perform(&incoming).await;
                }
                // rumors keep the order of their origin, so they run one after another
                let _turn = in_order.lock().await;
                let late = |_| {
                    CallError::new(
                        ErrorKind::DeadlineExceeded,
                        format!("the handler has taken {ONE_WAY_TIME:?}, and was ended"),
                    )
                };
                timeout(ONE_WAY_TIME, method.handler.perform(&incoming)).await.map_err(late)?
            }
        })
    };
    by_name.into_iter().map(offer).collect()
}

impl Handler {
    async fn perform(&self, incoming: &Incoming) -> Result<Value, CallError> {
        let message = wire::encode_plain_within(&incoming.message, Limits::default().written);
        let message = message
            .map_err(|why| CallError::new(ErrorKind::BadArgument, format!("the message has no form in JSON: {why}")))?;
        let output = match self {
            Handler::Command(program, arguments) => {
                let mut command = Command::new(program);
                // the node's settings name its secret, and its service manager listens to the node alone
                let is_own =
                    |name: &OsString| name.as_encoded_bytes().starts_with(b"CHINWAG_") || name == "NOTIFY_SOCKET";
                for name in env::vars_os().map(|(name, _)| name).filter(is_own) {
                    command.env_remove(name);
                }
                run(command.args(arguments).env("CHINWAG_METHOD", &incoming.method), message)
                    .await
                    .map_err(|why| format!("{program} {why}"))
            }
            Handler::Http(url) => post(url, &incoming.method, message).await.map_err(|why| format!("{url} {why}")),
        };
        let output = output.map_err(CallError::other)?;
        let text = String::from_utf8_lossy(&output);
        let text = text.trim_start_matches('\u{feff}').trim_end_matches(['\r', '\n']);
        let as_text = |_| if text.is_empty() { Value::Null } else { text.into() };
        Ok(wire::decode_plain(text.as_bytes(), &Limits::default()).unwrap_or_else(as_text))
    }
}

/// Ends a handler with all processes that it has started, unless it has finished.
struct Running(Option<u32>);

impl Drop for Running {
    fn drop(&mut self) {
        #[cfg(unix)]
        if let Some(group) = self.0.and_then(|id| i32::try_from(id).ok()) {
            // an error means that all have ended
            let _ = nix::sys::signal::killpg(nix::unistd::Pid::from_raw(group), nix::sys::signal::Signal::SIGKILL);
        }
    }
}

async fn run(command: &mut Command, message: String) -> Result<Vec<u8>, String> {
    #[cfg(unix)]
    command.process_group(0);
    let child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true).spawn();
    let mut child = child.map_err(|why| format!("cannot be started: {why}"))?;
    let mut running = Running(child.id());
    let (Some(mut input), Some(output), Some(errors)) = (child.stdin.take(), child.stdout.take(), child.stderr.take())
    else {
        return Err("has no pipes".to_owned());
    };
    let writing = async move {
        // a handler need not read its message
        let _ = input.write_all(format!("{message}\n").as_bytes()).await;
        Ok(())
    };
    let ((), output, errors) = tokio::try_join!(writing, read(output), read(errors))?;
    let status = child.wait().await.map_err(|why| format!("cannot be waited for: {why}"))?;
    running.0 = None;
    if status.success() { Ok(output) } else { Err(format!("has failed ({status}): {}", quote(&errors))) }
}

async fn read(pipe: impl AsyncRead + Unpin) -> Result<Vec<u8>, String> {
    let mut bytes = Vec::new();
    pipe.take(MOST_OUTPUT as u64 + 1).read_to_end(&mut bytes).await.map_err(|why| format!("cannot be read: {why}"))?;
    if bytes.len() > MOST_OUTPUT {
        Err(format!("has written more than {MOST_OUTPUT} bytes, and was ended"))
    } else {
        Ok(bytes)
    }
}

async fn post(url: &Uri, method: &str, message: String) -> Result<Vec<u8>, String> {
    // A connection of its own cannot have been closed meanwhile, and a redirect could lead to another machine.
    let client = awc::Client::builder().disable_timeout().disable_redirects().finish();
    let request =
        client.post(url).force_close().content_type("application/json").insert_header(("chinwag-method", method));
    let mut response = request.send_body(message).await.map_err(|why| format!("does not answer: {why}"))?;
    let body = response
        .body()
        .limit(MOST_OUTPUT)
        .await
        .map_err(|why| format!("has sent no answer of up to {MOST_OUTPUT} bytes: {why}"))?;
    if response.status().is_success() {
        Ok(body.into())
    } else {
        Err(format!("has answered {}: {}", response.status(), quote(&body)))
    }
}

fn quote(bytes: &[u8]) -> String {
    String::from_utf8_lossy(&bytes[bytes.len().saturating_sub(QUOTED)..]).trim().to_owned()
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
        ] {
            assert!(parse(text).unwrap_err().contains(cause), "{text}");
        }
    }
}
