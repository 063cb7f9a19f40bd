//! `chinwag repl` and `chinwag run`: JavaScript on a node of this program, or on one that runs elsewhere.
//!
//! ```text
//! repl    a line -> Node::evaluate -> its result; the output of console.log appears between the lines
//! run     a file -> Node::evaluate -> until nothing is pending or subscribed, or the node is stopped
//!
//! keyboard, piped --Ask--> prompt --Script--> the node
//! ```
//!
//! Both provide what shipped code can use, and the bare names `local`, `gossip`, `id` and `createRPC`. With `--connect`
//! the code runs in this program, on a node that only listens for callbacks, and every service that it names is the
//! other node's.

mod asking;
mod commands;
mod errors;
mod keyboard;
mod modules;
mod names;
mod piped;
mod printing;
mod prompt;
mod spawned;
mod terminal;

use std::{
    path::PathBuf,
    process::ExitCode,
    sync::{
        Arc,
        atomic::{AtomicU8, Ordering},
    },
    time::Duration,
};

use chinwag::{
    Config, Node, NodeAddr, Remote, Script, Value, actors::scripts::ConsoleLevel, protocol::call::MAX_DEADLINE,
};
use clap::Args;

use self::{
    errors::{READER_TIMEOUT, ended_with_its_node, uncaught},
    printing::ScriptPrinter,
    prompt::Prompt,
    spawned::SpawnedNodes,
};
use crate::{
    node,
    options::{args::NodeArgs, files, mistakes, settings::Setting, values},
    output::outputs::Outputs,
    outside,
    system::{
        ending::{Ended, Ending, fail},
        memory,
    },
};

/// How long a script waits until its node has joined. A guess: a seed that runs answers within a second.
const JOIN_TIMEOUT: Duration = Duration::from_secs(10);

/// How long another node may take to end what a script has started there. A guess.
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(2);

/// How often another node is asked whether it still has what the code has started there. A guess.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The processor time for code that the user types or runs on their own machine.
const PROCESSOR_TIME: Duration = Duration::from_mins(1);

/// The arguments of `repl`.
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  chinwag repl\n  chinwag repl --connect 127.0.0.1:8080")]
pub(super) struct ReplArgs {
    /// Use the services of a running node
    #[arg(long, value_name = "HOST:PORT", value_parser = values::address)]
    connect: Option<NodeAddr>,
    #[command(flatten)]
    node: NodeArgs,
}

/// The arguments of `run`.
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  chinwag run examples/mapreduce.js --port 0\n  chinwag run - --connect 127.0.0.1:8080"
)]
pub(super) struct RunArgs {
    /// Script to run; - reads it from standard input
    #[arg(value_parser = values::path())]
    file: PathBuf,
    /// Arguments for the script, in process.argv; write -- before any that begin with a dash
    arguments: Vec<String>,
    /// Use the services of a running node
    #[arg(long, value_name = "HOST:PORT", value_parser = values::address)]
    connect: Option<NodeAddr>,
    #[command(flatten)]
    node: NodeArgs,
}

/// What the code has assigned to `process.exitCode`.
struct ChosenExit(Arc<AtomicU8>);

impl ChosenExit {
    fn code(&self) -> ExitCode {
        self.0.load(Ordering::Relaxed).into()
    }
}

/// Starts a node whose scripts print to `console`, and runs the script that binds the `names`.
async fn start(
    args: NodeArgs,
    connect: Option<&NodeAddr>,
    names: Script,
    spawned: &SpawnedNodes,
    settings: &[Setting],
    outputs: &Outputs,
    console: impl Fn(ConsoleLevel, &str) + Send + Sync + 'static,
) -> Result<(Node, ChosenExit), String> {
    let offers = outside::offers(&args.offer, args.limits.max_message)?;
    let mut config: Config = node::configuration(args).map_err(|why| mistakes::of_start(&why, settings))?;
    if !config.settings.scripts.enabled {
        return Err("a prompt needs scripts; leave out --scripts off".to_owned());
    }
    config.settings.scripts.console = Arc::new(console);
    let exit = ChosenExit(config.settings.scripts.exit_code.clone());
    config.settings.scripts.processor_time = PROCESSOR_TIME;
    if connect.is_some() {
        // only the answers to this node's calls arrive at its port
        config.port = config.port.or(Some(0));
    }
    let joins = !config.settings.membership.seeds.is_empty();
    // what a person or a script starts is there to be used afterwards
    let builder = node::builder(config, outputs).children_outlive_it().list_children_in(spawned.running.clone());
    let builder = offers.into_iter().fold(builder, chinwag::Builder::offer);
    let node = builder.start().await.map_err(|why| mistakes::of_start(&why, settings))?;
    tokio::task::spawn_local(memory::give_back());
    if joins && tokio::time::timeout(JOIN_TIMEOUT, node.joined()).await.is_err() {
        log::warn!(target: "chinwag::node", "the node has not joined yet, and the code begins");
    }
    let reached = match connect {
        None => Ok(Value::Null),
        Some(other) => node.comm().send(("sid",), &Remote::new("status", "get").on(other.clone())).await,
    };
    let bound = match reached {
        Ok(_) => patient(&node).evaluate(names).await,
        Err(why) => Err(why),
    };
    match bound {
        Ok(_) => {
            if connect.is_some() {
                tokio::task::spawn_local(keep_following(node.handle().clone()));
            }
            Ok((node, exit))
        }
        Err(why) => {
            node.stop().await;
            Err(why.to_string())
        }
    }
}

/// Has what the code has started on another node checked, until this program's node ends. A timer of the code would keep a script running.
async fn keep_following(node: chinwag::NodeHandle) {
    while !node.is_stopping() {
        tokio::time::sleep(CHECK_INTERVAL).await;
        // the next check makes up for one that fails
        let _ = node.evaluate(names::CHECK).await;
    }
}

/// Ends the subscriptions, watches, entries and timers that the code has started on another node. Returns how many other functions of
/// this program that node still has.
async fn end_elsewhere(node: &Node) -> u64 {
    let ended = tokio::time::timeout(CLEANUP_TIMEOUT, node.evaluate(names::END)).await;
    let of_ended = ended.ok().and_then(|ended| ended.ok()?.parse().ok()).unwrap_or(0);
    let load = node.status().load().await.ok();
    load.and_then(|load| load.get("callbacks").map(|callbacks| callbacks.held))
        .unwrap_or_default()
        .saturating_sub(of_ended)
}

/// A handle with a long deadline.
fn patient(node: &Node) -> chinwag::actors::handle::NodeHandle {
    node.with_deadline(MAX_DEADLINE)
}

/// Returns the name and the text of a file, or of standard input under the name that Node.js gives it.
fn read_script(file: &std::path::Path) -> Result<(String, String), String> {
    if file.as_os_str() != "-" {
        return Ok((file.display().to_string(), files::text(file)?));
    }
    let source = files::standard_input().map_err(|why| format!("cannot read the script from standard input: {why}"))?;
    Ok(("[stdin]".to_owned(), source))
}

/// Runs a script until nothing is pending, or until its node is stopped.
pub(super) async fn run(mut args: RunArgs, settings: &[Setting], outputs: &Outputs) -> Ended {
    chinwag::tools::raise_file_limit();
    let mut ending = Ending::listen();
    if args.file.as_os_str() == "-" && args.node.config.as_deref() == Some("-") {
        return fail(&"the script is read from standard input; pass --config as text").into();
    }
    let (name, source) = match read_script(&args.file) {
        Ok(script) => script,
        Err(why) => return fail(&why).into(),
    };
    if let Err(why) = node::read_config(&mut args.node, node::ConfigInput::Whole) {
        return fail(&why).into();
    }
    let printer = ScriptPrinter::new(outputs, READER_TIMEOUT);
    let console = move |level: ConsoleLevel, line: &str| printer.print(level, line);
    args.arguments.insert(0, args.file.display().to_string());
    let names = names::for_script(args.connect.as_ref(), &args.arguments);
    let spawned = SpawnedNodes::new(&args.node.access);
    let (node, exit) = match start(args.node, args.connect.as_ref(), names, &spawned, settings, outputs, console).await
    {
        Ok(started) => started,
        Err(why) => return fail(&why).into(),
    };
    let whole = async {
        modules::provide(&patient(&node), &args.file, &source).await?;
        patient(&node).evaluate(Script::named(name, source)).await?;
        node.handle().scripts_done().await
    };
    let (outcome, cause) = tokio::select! {
        biased;
        outcome = whole => (outcome, None),
        // a script may stop its own node to end
        () = node.stopped() => (Ok(None), None),
        cause = ending.wanted() => (Ok(None), Some(cause)),
    };
    let error = match &outcome {
        Ok(error) => error.as_ref(),
        Err(why) => Some(why),
    };
    let has_ended_with_it = error.is_some_and(|why| ended_with_its_node(why, node.handle()));
    if let Some(other) = &args.connect
        && let lent @ 1.. = end_elsewhere(&node).await
    {
        outputs.err.line(format_args!(
            "warning: {other} keeps {lent} functions of this script, which nobody can call after its end; a script without --connect \
             sends their text"
        ));
    }
    node.stop().await;
    let ended = match (outcome, cause) {
        (_, Some(cause)) => Ended::By(cause),
        (Ok(None), None) => exit.code().into(),
        _ if has_ended_with_it => exit.code().into(),
        // a callback of the script threw it, and the console has shown it
        (Ok(Some(_)), None) => ExitCode::FAILURE.into(),
        (Err(why), None) => {
            outputs.err.line(format_args!("Uncaught {}", uncaught(&why)));
            ExitCode::FAILURE.into()
        }
    };
    spawned.report(outputs).await;
    ended
}

/// Reads lines until there are no more, the node is stopped, or a signal ends the program.
pub(super) async fn repl(args: ReplArgs, settings: &[Setting], outputs: &Outputs) -> Ended {
    chinwag::tools::raise_file_limit();
    let mut ending = Ending::listen();
    if args.node.config.as_deref() == Some("-") {
        return fail(&"a prompt reads standard input; pass --config as text").into();
    }
    let names = names::for_prompt(args.connect.as_ref());
    let prompt = Prompt::new(outputs, names.clone());
    let spawned = SpawnedNodes::new(&args.node.access);
    let (node, exit) =
        match start(args.node, args.connect.as_ref(), names, &spawned, settings, outputs, prompt.console()).await {
            Ok(started) => started,
            Err(why) => return fail(&why).into(),
        };
    let sid = args.connect.as_ref().map_or_else(|| node.sid(), NodeAddr::sid);
    let mut typed = std::pin::pin!(async {
        let is_finished = match prompt.serve(&patient(&node), format!("{sid}> ")).await {
            Ok(is_finished) => is_finished,
            Err(why) => return fail(&why),
        };
        if !prompt.by_hand() {
            // Piped input is done when its callbacks are done. The console shows their errors.
            let _ = node.handle().scripts_idle().await;
        }
        if is_finished { exit.code() } else { ExitCode::FAILURE }
    });
    let ended = loop {
        tokio::select! {
            biased;
            code = &mut typed => break code.into(),
            () = node.stopped() => break exit.code().into(),
            cause = ending.wanted() => {
                if !(cause.is_interrupt() && prompt.interrupt()) {
                    break Ended::By(cause);
                }
            }
        }
    };
    prompt.leave();
    if args.connect.is_some() {
        end_elsewhere(&node).await;
    }
    node.stop().await;
    spawned.report(outputs).await;
    ended
}
