//! `chinwag call`: calls any service of a running node from the shell.
//!
//! Most services of a group do on each member what the service of the same name does there. This program then lets the node call one
//! member after another, so that answers can be printed as they arrive. Any other service of a group is called as it is.

use chinwag::{
    Answer, Call, CallError, ErrorKind, Gid, Remote, Value,
    protocol::{tree::Reduce, value::Object, wire},
};
use clap::Args;
use futures_util::{Stream, StreamExt as _};

use crate::{
    options::{
        digits, files,
        typed::{self, after_comments, read_json, strict_json},
        values,
    },
    output::{escape, waiting::patiently},
    system::ending::{note, print_error},
    verbs::{
        client::{Client, ConnectArgs, Failure, MAX_PRINTED, named, print, write},
        cluster::{self, Target},
    },
};

/// The keys of `status.get` whose values a group adds up.
const SUMMED_KEYS: [&str; 3] = ["counts", "heapTotal", "heapUsed"];

/// The call, and the node that it is made on.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  chinwag call local status get load
  chinwag call all status get heapUsed --reduce max
  chinwag call town comm send '[21]' '{service: \"math\", method: \"double\"}'
  chinwag call shop inventory reserve '{item: \"nut\", count: 2}' --with rack=b")]
pub(crate) struct CallArgs {
    /// Group, or `local`
    gid: Gid,
    /// Service
    service: String,
    /// Method
    method: String,
    /// Arguments: JSON or JSON5, or a word as text; text that begins like JSON needs quotes
    #[arg(allow_negative_numbers = true)]
    args: Vec<String>,
    /// Call only members with this tag; may be repeated
    #[arg(long = "with", visible_alias = "tag", value_name = "TAG=VALUE", value_parser = values::tags)]
    with: Vec<values::List<(String, Value)>>,
    /// Print one value for all members: sum, min, max, or count for how many gave each answer
    #[arg(long, value_name = "HOW", value_parser = values::word::<Reduce>)]
    reduce: Option<Reduce>,
    #[command(flatten)]
    connect: ConnectArgs,
}

/// Prints the answer as JSON on stdout, and failures on stderr.
pub(crate) async fn run(args: CallArgs) -> Result<(), Failure> {
    let CallArgs { gid, service, method, args, with, reduce, connect } = args;
    let arguments = arguments(&args)?;
    let with = values::each_once("--with", &with).map_err(Failure::Misuse)?;
    typed::check_group_options(&service, &method, &arguments).map_err(Failure::Misuse)?;
    let json = connect.json;
    let client = Client::new(connect)?;
    let mut call = Call::new(gid, service, method, arguments);
    if needs_members(&call) && cluster::is_empty(&client, &call.gid).await? {
        return Err(cluster::no_members(&call.gid));
    }
    if let Some(reduce) = reduce {
        return print_reduced(&client, call, with, reduce, json).await;
    }
    let summed_keys = if with.is_empty() { SummedKeys::Total } else { SummedKeys::PerMember };
    if let Some((remote, message)) = for_each_member(&call, summed_keys) {
        cluster::until_joined(&client, &call.gid).await?;
        let targets = if with.is_empty() {
            cluster::targets(&client, &call.gid).await?
        } else {
            cluster::targets_with(&client, &call.gid, &cluster::members(&client).await?, &with).await?
        };
        if let Some(done) = print_each(cluster::ask_each(&client, targets, &remote, &message), json).await? {
            return done;
        }
    }
    call.arguments = with_tags(&client, &call, with).await?;
    match client.call(call).await? {
        Answer::Value(value) => print_value(&value, json),
        Answer::Group { errors, value } => {
            print_value(&value, json)?;
            for (sid, why) in &errors {
                print_error(&format!("{sid}: {}", named(why)));
            }
            match value.as_object() {
                Some(values) => summarize(values.len(), errors.len()),
                None if errors.is_empty() => Ok(()),
                None => Err(Failure::Printed),
            }
        }
    }
}

/// Returns whether nothing comes of a call if its group has no members.
fn needs_members(call: &Call) -> bool {
    match (call.service.as_str(), call.method.as_str()) {
        ("gossip", "send") => call.arguments.get(2).and_then(|options| options.get("replay")) != Some(&true.into()),
        ("groups", "get") | ("status", "get" | "stop") | ("routes" | "comm", _) => true,
        // spawns and edits have an effect, and other services say by themselves what they lack
        _ => false,
    }
}

/// Makes the call on every member, and prints one value.
async fn print_reduced(
    client: &Client,
    call: Call,
    with: Vec<(String, Value)>,
    reduce: Reduce,
    json: bool,
) -> Result<(), Failure> {
    if call.gid.is_local() {
        return Err(Failure::Misuse("--reduce is for the members of a group; name one, such as all".to_owned()));
    }
    let (remote, message) = match for_each_member(&call, SummedKeys::PerMember) {
        Some(each) => each,
        None if ["status", "groups", "routes", "comm", "gossip"].contains(&call.service.as_str()) => {
            return Err(Failure::Misuse(format!("{call} has no answer of each member that --reduce could take")));
        }
        None => (Remote::new(call.service.clone(), call.method.clone()), call.arguments.clone()),
    };
    let options = Object::from_iter([
        ("reduce", Value::from(reduce.to_string())),
        ("with", with.into_iter().collect::<Object>().into()),
    ]);
    let arguments = vec![message.into(), remote.to_value(), options.into()];
    let (errors, value) = match client.call(Call::new(call.gid, "comm", "send", arguments)).await? {
        Answer::Group { errors, value } => (errors, value),
        Answer::Value(value) => (Default::default(), value),
    };
    if let Some(counts) = value.as_array()
        && !json
    {
        for counted in counts.iter().flatten() {
            let count = counted.get("count").and_then(Value::as_f64).unwrap_or_default();
            print(&format!("{count:>7} {}", pretty(counted.get("value").unwrap_or(&Value::Null))?))?;
        }
    } else {
        print_value(&value, json)?;
    }
    for (sid, why) in &errors {
        print_error(&format!("{sid}: {}", named(why)));
    }
    errors.is_empty().ok_or(Failure::Printed)
}

/// Reads the arguments of a call.
pub(crate) fn arguments(texts: &[String]) -> Result<Vec<Value>, Failure> {
    let arguments = texts.iter().zip(1..).map(|(text, number)| argument(number, text));
    arguments.collect::<Result<_, String>>().map_err(Failure::Misuse)
}

/// What `status.get` on a group answers for one of the [`SUMMED_KEYS`].
#[derive(Clone, Copy, PartialEq)]
enum SummedKeys {
    Total,
    PerMember,
}

/// Returns what each member does for a call on a group, or `None` if the service does something else than to call its members.
fn for_each_member(call: &Call, summed_keys: SummedKeys) -> Option<(Remote, Vec<Value>)> {
    let Call { gid, service, method, arguments, .. } = call;
    let first = arguments.first().and_then(Value::as_str).unwrap_or_default();
    match (service.as_str(), method.as_str()) {
        _ if gid.is_local() => None,
        ("comm", "send") if arguments.len() == 2 => {
            let remote = Remote::from_value(arguments.get(1)?).ok().filter(|remote| remote.node.is_none())?;
            let message = arguments.first()?.as_array()?;
            Some((remote, message.clone().into_values()))
        }
        ("status", "get") if summed_keys == SummedKeys::PerMember || !SUMMED_KEYS.contains(&first) => {
            Some((Remote::new("status", "get"), arguments.clone()))
        }
        ("groups", "get" | "put" | "add" | "rem" | "del") | ("routes", "get" | "put" | "rem") => {
            Some((Remote::new(service.as_str(), method.as_str()), arguments.clone()))
        }
        _ => None,
    }
}

/// Prints the answers of members as they arrive. Returns `None` if the node makes no calls for this program, which may have the secret of
/// readers. The group can still answer then.
pub(crate) async fn print_each(
    answers: impl Stream<Item = (Target, Result<Value, CallError>)>,
    json: bool,
) -> Result<Option<Result<(), Failure>>, Failure> {
    let mut answers = std::pin::pin!(answers);
    let mut done = 0;
    let mut failed = Vec::<(String, CallError)>::new();
    // later, the last line on the terminal is the unfinished one of an answer
    let mut next = patiently(|| "waiting for the first answer".to_owned(), answers.next()).await;
    while let Some((target, answer)) = next {
        match answer {
            Err(why) if why.kind == ErrorKind::Forbidden && done + failed.len() == 0 => return Ok(None),
            Err(why) => failed.extend(target.sids.into_iter().map(|sid| (sid, why.clone()))),
            Ok(value) => {
                for sid in target.sids {
                    if json {
                        let record = Object::from_iter([("sid", Value::from(sid)), ("value", value.clone())]);
                        print(&one_line(&record.into())?)?;
                    } else {
                        let key = escape::json(&serde_json::to_string(&sid).unwrap_or_default());
                        let before = if done == 0 { "{" } else { "," };
                        write(&format!("{before}\n  {key}: {}", pretty(&value)?.replace('\n', "\n  ")))?;
                    }
                    done += 1;
                }
            }
        }
        next = answers.next().await;
    }
    if !json {
        write(if done == 0 { "{}\n" } else { "\n}\n" })?;
    }
    failed.sort_by(|(one, _), (other, _)| one.cmp(other));
    for (sid, why) in &failed {
        print_error(&format!("{sid}: {}", named(why)));
    }
    Ok(Some(summarize(done, failed.len())))
}

/// Says how many members have answered. This is on stderr, because the answers on stdout are JSON.
fn summarize(done: usize, failed: usize) -> Result<(), Failure> {
    // a reader that is gone does not matter: the calls were made
    let _ = std::io::Write::write_fmt(
        &mut std::io::stderr(),
        format_args!("{done} of {} members answered\n", done + failed),
    );
    if failed == 0 { Ok(()) } else { Err(Failure::Printed) }
}

/// The value of an argument. Words are text, SIDs (`12ab0`) and addresses (`127.0.0.1`) included, unless the whole word
/// is JSON (`12`, `true`, `null`). An argument that begins like an object, an array or a string must be valid JSON. One that begins with a
/// comment is JSON5 if it can be read as that, and otherwise text, such as source code or the path `//host/share`.
fn argument(number: usize, text: &str) -> Result<Value, String> {
    let rest = after_comments(text);
    let is_like_json = rest.trim_start().starts_with(['{', '[', '"', '\'']);
    if text[..text.len() - rest.len()].contains('/') {
        return match read_json(text) {
            Ok(value) => digits::check(text).map(|()| value),
            Err(why) => {
                if is_like_json {
                    note(&format_args!("argument {number} is taken as text, because it is {why}"));
                }
                Ok(text.into())
            }
        };
    }
    if is_like_json {
        let refused =
            |why| format!("argument {number} begins like JSON and is {why}; to pass it as text, quote it as JSON");
        let value = read_json(text).map_err(refused)?;
        return digits::check(text).map(|()| value);
    }
    let value = json_or_text(text)?;
    if let Some(read) = respelled(text, &value) {
        let text = text.trim();
        note(&format_args!("{text} is read as the number {read}; for text, write '\"{text}\"'"));
    }
    Ok(value)
}

/// Returns how a word is printed that was read as a number, if that differs from the word. `1.10` can be a version, and `12e45` a hash.
pub(crate) fn respelled(word: &str, value: &Value) -> Option<String> {
    let Value::Number(_) = value else { return None };
    written(value, true).ok().filter(|read| read != word.trim())
}

/// Returns the value of JSON, and any other text as it is.
pub(crate) fn json_or_text(text: &str) -> Result<Value, String> {
    match strict_json(text) {
        Ok(Some(value)) => digits::check(text).map(|()| value),
        // a SID such as 2e345 looks like a number that is too large
        Err(why) if text.trim().parse::<f64>().is_err() => Err(format!("the JSON cannot be used: {why}")),
        _ => Ok(text.into()),
    }
}

/// Reads a value or a message as an argument, or from standard input for `-`.
pub(crate) fn data(text: &str) -> Result<Value, Failure> {
    let input = (text == "-").then(files::standard_input).transpose();
    let input = input.map_err(|why| format!("cannot read standard input: {why}"))?;
    let line = input.as_deref().map(|input| input.strip_suffix('\n').map_or(input, |line| line.trim_end_matches('\r')));
    if input.as_deref() == Some("") {
        return Err(Failure::Misuse("standard input is empty; write '\"-\"' for the text -".to_owned()));
    }
    let text = line.unwrap_or(text);
    let value = argument(1, text).map_err(Failure::Misuse)?;
    if value.as_str().is_none() {
        digits::check_finite(text).map_err(Failure::Misuse)?;
    }
    Ok(value)
}

/// Adds the tags that members must have to the arguments of a call.
async fn with_tags(client: &Client, call: &Call, with: Vec<(String, Value)>) -> Result<Vec<Value>, Failure> {
    let is_gossip = call.service == "gossip" && call.method == "send";
    if !with.is_empty() && !is_gossip && !is_offered(client, &call.service).await {
        return Err(Failure::Misuse(format!(
            "--with selects among members that do the same: it is for offered actors, and for status, groups, routes, comm.send and \
             gossip.send of a group; nobody offers {}",
            call.service
        )));
    }
    filtered(&call.service, &call.method, call.arguments.clone(), with).map_err(|why| Failure::Misuse(why.to_owned()))
}

/// Whether a member offers an actor of this name, as far as the node says.
async fn is_offered(client: &Client, name: &str) -> bool {
    let offers = client.ask("status", "get", vec!["offers".into()]).await;
    let Ok(Value::Object(offers)) = offers else { return true };
    let mut names = offers.values().filter_map(Value::as_object).flat_map(Object::keys);
    names.any(|offer| offer.split('@').next() == Some(name))
}

/// Adds the tags that members must have to the options of the call. Those of an offered actor follow its message, and those of
/// `comm.send` and `gossip.send` the remote.
fn filtered(
    service: &str,
    method: &str,
    mut arguments: Vec<Value>,
    with: Vec<(String, Value)>,
) -> Result<Vec<Value>, &'static str> {
    if with.is_empty() {
        return Ok(arguments);
    }
    let place = if method == "send" && ["comm", "gossip"].contains(&service) { 2 } else { 1 };
    while arguments.len() <= place {
        arguments.push(Value::Null);
    }
    let mut options = match &arguments[place] {
        Value::Null => Object::new(),
        Value::Object(options) => options.clone(),
        _ => return Err("--with is for calls on the actors that members offer, comm.send and gossip.send"),
    };
    if options.contains_key("with") {
        return Err("the options of the call already have `with`; name the tags there or by --with");
    }
    options.insert("with", with.into_iter().collect::<Object>());
    arguments[place] = options.into();
    Ok(arguments)
}

/// Returns a value as JSON that is safe for a terminal, in one line or with indentation.
pub(crate) fn written(value: &Value, is_one_line: bool) -> Result<String, Failure> {
    let encode = if is_one_line { wire::encode_plain_within } else { wire::encode_pretty_within };
    encode(value, MAX_PRINTED)
        .map(|json| escape::json(&json))
        .map_err(|why| Failure::Refused(format!("the answer cannot be written as JSON: {why}")))
}

pub(crate) fn one_line(value: &Value) -> Result<String, Failure> {
    written(value, true)
}

pub(crate) fn pretty(value: &Value) -> Result<String, Failure> {
    written(value, false)
}

/// Prints a value as JSON.
pub(crate) fn print_value(value: &Value, json: bool) -> Result<(), Failure> {
    print(&written(value, json)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_are_text_and_json_is_parsed() {
        for (text, value) in [
            (r#"{"ip":"127.0.0.1", port: 40515}"#, serde_json::json!({"ip": "127.0.0.1", "port": 40515})),
            ("['a', 1,]", serde_json::json!(["a", 1])),
            ("'it is text'", serde_json::json!("it is text")),
            (r#""12""#, serde_json::json!("12")),
            ("12", serde_json::json!(12)),
            ("-0.5", serde_json::json!(-0.5)),
            ("null", serde_json::Value::Null),
            ("// of ada\r\n{daily: 20}", serde_json::json!({"daily": 20})),
            ("\u{feff} /* a */ // b\n /** c **/ [1] // d", serde_json::json!([1])),
            ("// a number\n0x10", serde_json::json!(16)),
            ("/**/'text'", serde_json::json!("text")),
            // none of these is JSON
            ("//host/share", serde_json::json!("//host/share")),
            ("/*/logs", serde_json::json!("/*/logs")),
            ("/* doubles */ (x) => 2 * x", serde_json::json!("/* doubles */ (x) => 2 * x")),
            ("// a script\n'use strict'; run()", serde_json::json!("// a script\n'use strict'; run()")),
            ("2e345", serde_json::json!("2e345")),
            ("sid", serde_json::json!("sid")),
            ("12ab0", serde_json::json!("12ab0")),
            ("127.0.0.1:8080", serde_json::json!("127.0.0.1:8080")),
            ("-x", serde_json::json!("-x")),
            ("it's", serde_json::json!("it's")),
            ("(s) => s", serde_json::json!("(s) => s")),
            ("", serde_json::json!("")),
        ] {
            assert_eq!(argument(1, text), Ok(Value::from_json(value)), "{text}");
        }
    }

    #[test]
    fn a_wide_integer_keeps_its_digits_behind_a_comment() {
        let plain = argument(1, r#"{"id": 18446744073709551615}"#);
        for text in [r#"/**/ {"id": 18446744073709551615}"#, "/**/ {id: 18446744073709551615}"] {
            assert_eq!(argument(1, text), plain, "{text}");
        }
    }

    #[test]
    fn tags_become_options_behind_the_message_or_the_remote() {
        let json = |json: serde_json::Value| Value::from_json(json);
        let with = || values::tags("zone=b,disks=2").unwrap();
        let options = json(serde_json::json!({"with": {"zone": "b", "disks": 2}}));
        let message = json(serde_json::json!({"item": "nut"}));
        let call = |service, method, arguments: &[&Value]| {
            filtered(service, method, arguments.iter().map(|&argument| argument.clone()).collect(), with())
        };
        assert_eq!(call("inventory", "reserve", &[&message]), Ok(vec![message.clone(), options.clone()]));
        assert_eq!(call("inventory", "total", &[]), Ok(vec![Value::Null, options.clone()]));
        assert_eq!(call("comm", "send", &[&message, &message]), Ok(vec![message.clone(), message.clone(), options]));
        let replayed = json(serde_json::json!({"replay": true}));
        let both = json(serde_json::json!({"replay": true, "with": {"zone": "b", "disks": 2}}));
        let gossip = call("gossip", "send", &[&message, &message, &replayed]);
        assert_eq!(gossip, Ok(vec![message.clone(), message.clone(), both]));
        assert!(call("status", "get", &[&message, &Value::from("more")]).is_err());
    }

    #[test]
    fn an_argument_that_begins_like_json_and_is_invalid_is_refused_with_its_place() {
        for (text, place) in [
            (r#"{"ip":"127.0.0.1", port: }"#, "line 1 column 26"),
            ("{ip: 127.0.0.1}", "line 1 column 6"),
            ("[1, 2", "line 1 column 6"),
            (r#""abc"#, "line 1 column 5"),
            ("'abc", "line 1 column 5"),
            (r#""a" b"#, "line 1 column 5"),
        ] {
            let why = argument(3, text).unwrap_err();
            assert!(why.starts_with("argument 3 ") && why.contains(place), "{text}: {why}");
        }
    }

    #[test]
    fn members_are_called_one_by_one_where_the_group_would_do_the_same() {
        let each = |gid: &str, service: &str, method: &str, arguments: serde_json::Value, summed_keys| {
            let arguments = Value::from_json(arguments).as_array().unwrap().clone().into_values();
            for_each_member(&Call::new(gid.parse().unwrap(), service, method, arguments), summed_keys)
        };
        assert!(each("town", "status", "get", serde_json::json!(["sid"]), SummedKeys::Total).is_some());
        assert!(each("town", "groups", "del", serde_json::json!(["lunch"]), SummedKeys::Total).is_some());
        let remote = serde_json::json!({"service": "math", "method": "double"});
        let (remote, message) =
            each("town", "comm", "send", serde_json::json!([[21], remote]), SummedKeys::Total).unwrap();
        assert_eq!((remote.service.as_str(), message), ("math", vec![21.into()]));
        // a sum, a service of one node, and what only the group itself does
        assert!(each("town", "status", "get", serde_json::json!(["heapTotal"]), SummedKeys::Total).is_none());
        assert!(each("town", "status", "get", serde_json::json!(["heapTotal"]), SummedKeys::PerMember).is_some());
        assert!(each("local", "status", "get", serde_json::json!(["sid"]), SummedKeys::Total).is_none());
        assert!(each("town", "status", "stop", serde_json::json!([]), SummedKeys::Total).is_none());
    }
}
