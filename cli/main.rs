//! The `chinwag` program: runs nodes and calls them.
//!
//! | command | does |
//! |---|---|
//! | `chinwag` | runs a node |
//! | `chinwag up N` | runs N nodes as one group, and counts a rumor through it |
//! | `chinwag call GID SERVICE METHOD [ARGS…]` | calls a service of a running node |
//! | `chinwag repl` | runs a node with a JavaScript prompt |
//! | `chinwag run FILE.js` | runs a JavaScript file on a node |
//! | `chinwag keys` | makes secrets, and changes that of a cluster |
//! | `chinwag members`, `join`, `groups`, … | show and change a running cluster, see `verbs/` |
//! | `chinwag simulate` | simulates many nodes in this process, in virtual time |
//!
//! Every error is one line on stderr. The exit code is 2 for an invalid command line, 3 if no node could be reached,
//! and 1 for any other failure.

mod config;
mod console;
#[cfg(test)]
#[path = "../tests/support/form.rs"]
mod form;
mod help;
mod manual;
#[cfg(test)]
#[path = "../tests/support/needs.rs"]
mod needs;
mod node;
mod options;
mod output;
mod outside;
mod reload;
mod simulate;
mod system;
#[cfg(test)]
mod tests;
mod up;
mod verbs;

use std::{ffi::OsString, io::Write, process::ExitCode, sync::LazyLock};

use clap::{Args, CommandFactory as _, Parser, Subcommand};

use self::{
    options::{
        args::NodeArgs,
        mistakes,
        settings::{Given, Setting},
    },
    output::{
        logging::{self, LogArgs},
        outputs::Outputs,
    },
    reload::Settings,
    system::{
        ending::{Ended, fail},
        memory, resolving,
    },
    verbs::{
        call,
        client::{Failure, ended},
        keys,
    },
};

static VERSION: LazyLock<String> =
    LazyLock::new(|| format!("{} (protocol {})", env!("CARGO_PKG_VERSION"), chinwag::tools::PROTOCOL_VERSION));

/// The stack that the main thread has by default on Linux and macOS.
const MAIN_STACK: usize = 8 << 20;

/// What the help says of options that are not typed.
const SETTINGS: &str = "Examples:
  chinwag --port 8081 --join 127.0.0.1:8080
  chinwag node --config-file /etc/chinwag/config.toml

Every option of a node can also be in the environment (--probe-interval is CHINWAG_PROBE_INTERVAL) and in the TOML file that --config-file \
names (probe-interval = 200). `chinwag config` shows the values in effect, and where each comes from.";

/// What the help of the program says below its commands.
const FIRST_STEPS: &str = "Examples:
  chinwag up 10
  chinwag --port 8081 --join 127.0.0.1:8080

Without a command, chinwag runs a node; `chinwag node --help` lists its options.
`chinwag COMMAND --help` explains a command, and --version prints the version.";

/// chinwag runs nodes that form groups, call each other, gossip, and notice when one of them fails.
#[derive(Debug, Parser)]
#[command(name = "chinwag", version = VERSION.as_str(), args_conflicts_with_subcommands = true, after_help = FIRST_STEPS)]
struct Cli {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    node: RunNodeArgs,
    #[command(flatten)]
    log: LogArgs,
}

#[derive(Debug, Args)]
struct RunNodeArgs {
    #[command(flatten)]
    node: NodeArgs,
    /// Stop when standard input ends, so that the node ends with its parent
    #[arg(long)]
    end_with_stdin: bool,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run a node, as `chinwag` without a command does
    #[command(after_help = SETTINGS)]
    Node(RunNodeArgs),
    /// Start N nodes on this machine as one group, and send a rumor through them
    Up(up::UpArgs),
    /// Call a service of a running node and print its answer
    Call(call::CallArgs),
    #[command(flatten)]
    Verb(verbs::Verb),
    /// Make secrets, and change the secret of a running cluster without a failed call
    Keys(keys::KeysArgs),
    /// Start a node with a JavaScript prompt
    Repl(console::ReplArgs),
    /// Start a node, and run a JavaScript file on it until nothing is pending
    Run(console::RunArgs),
    /// Show the settings with which a node would start, and where each comes from
    Config(config::ConfigArgs),
    /// Print the script that completes commands in a shell
    Completions(manual::CompletionsArgs),
    /// Print the manual page, or write those of all commands
    Man(manual::ManArgs),
    /// Simulate how a rumor spreads among many nodes, or how they cope with failures
    Simulate(simulate::SimulateArgs),
}

fn main() -> ExitCode {
    chinwag::init();
    if !cfg!(windows) {
        return run_command_line();
    }
    // the main thread has 1 MiB of stack there, which an unoptimized build overflows
    match std::thread::Builder::new().name("chinwag".to_owned()).stack_size(MAIN_STACK).spawn(run_command_line) {
        Ok(thread) => thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)),
        Err(why) => fail(&format_args!("cannot start a thread: {why}")),
    }
}

fn run_command_line() -> ExitCode {
    #[cfg(unix)]
    if let Some(code) = system::first::reap() {
        return code;
    }
    if let Some(code) = outside::guardian::serve() {
        return code;
    }
    resolving::without_libraries();
    let given = match Given::gather(std::env::args_os().collect(), std::env::vars_os(), Cli::command) {
        Ok(given) => given,
        Err(why) => return Failure::Misuse(why).finish(),
    };
    let cli = match parse(&given.arguments) {
        Ok(cli) => cli,
        Err(error) => return usage(&error, &given.settings),
    };
    if let Some(Command::Config(args)) = cli.command {
        return ended(config::run(args, &given.settings)).finish();
    }
    let printed = match &cli.command {
        Some(Command::Completions(args)) => Some(manual::completions(args, Cli::command())),
        Some(Command::Man(args)) => Some(manual::man(args, Cli::command())),
        _ => None,
    };
    if let Some(printed) = printed {
        return ended(printed).finish();
    }
    let outputs = Outputs::open(match cli.command {
        // `up` passes these options to its nodes, and each would log every other node that joins
        Some(Command::Up(_)) => cli.log.or_warnings(),
        _ => cli.log,
    });
    if let Some(Command::Simulate(args)) = &cli.command {
        outputs.log.start(if args.swarm.is_some() { logging::SWARM } else { logging::SIMULATION });
        memory::large_steps();
        return simulate::run(args);
    }
    let is_quiet = matches!(cli.command, Some(Command::Repl(_) | Command::Run(_) | Command::Up(_)));
    outputs.log.start(if is_quiet { logging::QUIET } else { logging::NODE });
    let ended = run(cli, &outputs, given.settings);
    drop(outputs);
    ended.finish()
}

/// Parses the command line. Declaring all subcommands would be most of the work of a spawned node's start, so that one is parsed without them.
fn parse(arguments: &[OsString]) -> Result<Cli, clap::Error> {
    #[derive(Parser)]
    struct NodeAlone {
        #[command(flatten)]
        node: RunNodeArgs,
        #[command(flatten)]
        log: LogArgs,
    }

    if arguments.get(1).is_some_and(|first| first == "--config")
        && let Ok(NodeAlone { node, log }) = NodeAlone::try_parse_from(arguments)
    {
        return Ok(Cli { command: None, node, log });
    }
    Cli::try_parse_from(arguments).map_err(|error| match error.kind() {
        clap::error::ErrorKind::DisplayHelp => {
            help::arranged(Cli::command()).try_get_matches_from(arguments).err().unwrap_or(error)
        }
        _ => error,
    })
}

/// Reads the settings of the node that this program runs again.
fn read_again() -> Result<Settings, String> {
    let given = Given::gather(std::env::args_os().collect(), std::env::vars_os(), Cli::command)?;
    let cli = Cli::try_parse_from(&given.arguments).map_err(|why| mistakes::of_arguments(&why, &given.settings))?;
    let mut node = match cli.command {
        Some(Command::Node(args)) => args.node,
        _ => cli.node.node,
    };
    let settings = Settings::new(given.settings, &node, cli.log);
    // standard input was read at the start
    node.config = node.config.filter(|text| text != "-");
    // what the parser takes can still be invalid
    let secrets = node::configuration(node).map_err(|why| mistakes::of_start(&why, &settings.all))?.secrets;
    for file in
        [secrets.file, secrets.tools, secrets.readers].into_iter().flatten().filter(|file| file.as_os_str() != "-")
    {
        file.metadata().map_err(|why| format!("the file of secrets {} cannot be read: {why}", file.display()))?;
    }
    Ok(settings)
}

/// Runs every command that needs a runtime.
fn run(cli: Cli, outputs: &Outputs, settings: Vec<Setting>) -> Ended {
    memory::one_heap();
    let runtime = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(why) => return fail(&format!("cannot start a runtime: {why}")).into(),
    };
    let local = tokio::task::LocalSet::new();
    let ended = local.block_on(&runtime, async {
        match cli.command {
            None => node::run(cli.node.node, cli.node.end_with_stdin, outputs, settings, read_again).await,
            Some(Command::Node(args)) => node::run(args.node, args.end_with_stdin, outputs, settings, read_again).await,
            Some(Command::Up(args)) => up::run(args, outputs).await,
            Some(Command::Call(args)) => ended(call::run(args).await),
            Some(Command::Keys(args)) => ended(keys::run(args).await),
            Some(Command::Verb(verb)) => verbs::run(verb).await,
            Some(Command::Repl(args)) => console::repl(args, &settings, outputs).await,
            Some(Command::Run(args)) => console::run(args, &settings, outputs).await,
            // `main` has run those that need no runtime, or have their own
            Some(Command::Config(_) | Command::Completions(_) | Command::Man(_) | Command::Simulate(_)) => {
                ExitCode::SUCCESS.into()
            }
        }
    });
    // a blocking read that nobody waits for must not keep the program alive
    runtime.shutdown_background();
    ended
}

/// Prints help on stdout, and an error as one line on stderr with its tips. A value that was not typed is named with its source.
fn usage(error: &clap::Error, settings: &[Setting]) -> ExitCode {
    use clap::error::ErrorKind;
    match error.kind() {
        ErrorKind::DisplayHelp | ErrorKind::DisplayVersion | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => {
            let _ = error.print();
            ExitCode::SUCCESS
        }
        _ => {
            let _ = writeln!(std::io::stderr(), "{}", mistakes::of_arguments(error, settings));
            ExitCode::from(2)
        }
    }
}
