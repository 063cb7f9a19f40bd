//! `chinwag`: runs a node in its own process.
//!
//! ```text
//! the socket is bound, the actors run   one line on stdout: SID and address
//! onStart                               called once: with null, or with the error before the program exits
//! SIGTERM                               finishes its work, while other members get the new messages; then as Ctrl-C, which ends it at once
//! Ctrl-C, SIGHUP from a terminal        leaves its groups, answers the calls under way, and dies by the signal
//! SIGHUP to a daemon                    reads its settings again, see `reload.rs`
//! status.stop, --end-with-stdin         the same, and exits with 0
//! ```

use std::{
    io,
    process::ExitCode,
    rc::Rc,
    sync::{Arc, OnceLock},
    time::Duration,
};

use chinwag::{
    Call, CallError, Config, DashboardMode, ErrorKind, HttpTransport, Node, NodeAddr, Output, StartError, Value,
    actors::{
        scripts::{self, Console, ConsoleLevel},
        service::AnyService,
        stub,
        transport::Transport,
    },
    membership,
    protocol::{
        call::CallContext,
        value::{Function, Object},
    },
};
use tokio::sync::oneshot;

use crate::{
    options::{
        access,
        args::{NodeArgs, Shippers},
        files,
        interfaces::Choice,
        limits::set,
        mistakes,
        settings::Setting,
        typed, values,
    },
    output::{escape::Lines, outputs::Outputs},
    outside,
    reload::{Settings, reload},
    system::{
        ending::{Ended, Ending, Hangups, fail, is_detached, note},
        manager::{Standing, is_managed, tell_manager},
        memory, usage,
    },
};

/// The timeout for reporting to the parent that a node could not start.
const FAILURE_REPORT: Duration = Duration::from_secs(2);

/// Runs a node until it is stopped.
pub(super) async fn run(
    mut args: NodeArgs,
    end_with_stdin: bool,
    outputs: &Outputs,
    settings: Vec<Setting>,
    read_again: fn() -> Result<Settings, String>,
) -> Ended {
    chinwag::tools::raise_file_limit();
    let reloads = is_managed() || (args.has_files() && is_detached());
    let (mut ending, hangups) = if reloads { Ending::of_service() } else { (Ending::listen(), Hangups::default()) };
    let given = Settings::new(settings, &args, outputs.log.args());
    let json = args.json;
    let detach = args.detach;
    let input = if end_with_stdin { ConfigInput::FirstLine } else { ConfigInput::Whole };
    if let Err(why) = read_config(&mut args, input) {
        return fail(&why).into();
    }
    let offers = match outside::offers(&args.offer, args.limits.max_message) {
        Ok(offers) => offers,
        Err(why) => return fail(&mistakes::of_options(why, &["offer"], &given.all)).into(),
    };
    let mut config = match configuration(args) {
        Ok(config) => config,
        Err(why) => return fail(&mistakes::of_start(&why, &given.all)).into(),
    };
    let printer = Printer::new(outputs);
    config.settings.scripts.console = printer.console();
    let on_start = config.on_start.clone();
    let scripts = config.settings.scripts.clone();
    let asked = asked_address(&config);
    let secrets = config.secrets.clone();
    let tls = config.tls.clone();
    let mut builder = offers.into_iter().fold(builder(config, outputs), chinwag::Builder::offer);
    if detach {
        builder = builder.children_outlive_it();
    }
    let node = match builder.start().await {
        Ok(node) => node,
        Err(why) => {
            if let Some(Value::Function(on_start)) = &on_start {
                // without its secret or certificate the node cannot call its parent, which then reads the reason from standard
                // error
                if let Ok(transport) = access::transport(secrets.read().ok().flatten(), tls.as_ref()) {
                    tell_parent(on_start, &why, scripts, &asked, transport).await;
                }
            }
            return fail(&mistakes::of_start(&why, &given.all)).into();
        }
    };
    tokio::task::spawn_local(memory::give_back());
    announce(&node, json, outputs);
    tell_manager(Standing::Ready(&format!("{} listens on {}", node.sid(), node.addr())));
    printer.begin(&node);
    if let Some(on_start) = on_start {
        let node = node.clone();
        tokio::task::spawn_local(async move { call_on_start(&node, on_start).await });
    }
    let input_ended = async {
        // an error means that no thread watches standard input
        if !end_with_stdin || stdin_ended().await.is_err() {
            std::future::pending::<()>().await;
        }
    };
    tokio::select! {
        biased;
        () = node.stopped() => ExitCode::SUCCESS.into(),
        never = reload(&node, &outputs.log, hangups, given, read_again) => match never {},
        cause = ending.wanted() => {
            tell_manager(Standing::Stopping);
            if cause.is_termination() {
                tokio::select! {
                    biased;
                    () = node.drain() => {}
                    // a second signal ends the node without waiting for its work
                    _ = ending.wanted() => {}
                }
            }
            node.stop().await;
            Ended::By(cause)
        }
        () = input_ended => {
            node.stop().await;
            ExitCode::SUCCESS.into()
        }
    }
}

/// Shows what scripts print: on the node's standard output, or on standard error what they print as a warning or an error.
/// Each line begins with the node's SID, because the nodes that a node has spawned print in the same place.
struct Printer {
    out: Output,
    err: Output,
    prefix: Arc<OnceLock<String>>,
}

impl Printer {
    fn new(outputs: &Outputs) -> Printer {
        Printer { out: outputs.out.clone(), err: outputs.err.clone(), prefix: Arc::default() }
    }

    /// Sets the prefix, once the address of the node is known.
    fn begin(&self, node: &Node) {
        // it is set once
        let _ = self.prefix.set(format!("[{}] ", node.sid()));
    }

    fn console(&self) -> Console {
        let out = self.out.clone();
        let err = self.err.clone();
        let prefix = self.prefix.clone();
        Arc::new(move |level, text: &str| {
            let output = if level >= ConsoleLevel::Warn { &err } else { &out };
            // other nodes can ship a function before the node knows that it has started
            let prefix = prefix.get().map_or("[scripts] ", String::as_str);
            for line in text.split('\n') {
                output.line(format_args!("{prefix}{}", Lines(line)));
            }
        })
    }
}

/// The part of standard input that holds a configuration.
#[derive(Clone, Copy)]
pub(super) enum ConfigInput {
    Whole,
    /// The node watches the rest of the input for its end.
    FirstLine,
}

/// Reads a configuration from standard input.
pub(super) fn read_config(args: &mut NodeArgs, input: ConfigInput) -> Result<(), String> {
    args.access.secret.read_line()?;
    if args.config.as_deref() != Some("-") {
        return Ok(());
    }
    let text = match input {
        ConfigInput::Whole => files::standard_input(),
        ConfigInput::FirstLine => files::line_of_standard_input(files::MAX_BYTES),
    };
    args.config = Some(text.map_err(|why| format!("cannot read the configuration from standard input: {why}"))?);
    Ok(())
}

/// Waits until standard input has ended. A thread reads it, because it may be of any kind.
async fn stdin_ended() -> Result<(), oneshot::error::RecvError> {
    let (tell, told) = oneshot::channel();
    let thread = std::thread::Builder::new().name("chinwag-stdin".to_owned()).stack_size(128 << 10);
    let thread = thread.spawn(move || {
        // an input that cannot be read has ended
        let _ = io::copy(&mut io::stdin().lock(), &mut io::sink());
        // the node may have ended too
        let _ = tell.send(());
    });
    if let Err(why) = thread {
        log::error!(target: "chinwag::node", "cannot watch standard input: {why}");
    }
    told.await
}

/// A builder of a node that spawns others with this program. If the program cannot find itself, the library looks for
/// `chinwag`.
pub(super) fn builder(config: Config, outputs: &Outputs) -> chinwag::Builder {
    let builder = Node::builder()
        .config(config)
        .child_output(outputs.err.clone())
        .service(AnyService::from(outputs.log.lines().service()).for_readers());
    // spawned nodes write their logs to the same output
    let builder = outputs.log.args().arguments().into_iter().fold(builder, chinwag::Builder::child_argument);
    match std::env::current_exe() {
        Ok(program) => builder.program(program),
        Err(_) => builder,
    }
}

/// The configuration with the flags, which take precedence.
pub(super) fn configuration(mut args: NodeArgs) -> Result<Config, StartError> {
    args.yield_to_config();
    let mut config = match args.config.as_deref() {
        Some(text) => typed::configuration(text)?,
        None => Config::default(),
    };
    config.ip = args.ip.or(config.ip);
    config.port = args.port.or(config.port);
    if let Some(choice) = config.ip.as_deref().and_then(Choice::read) {
        config.ip = Some(choice.address().map_err(chinwag::ConfigError::NoAddress)?.to_string());
    }
    if let Some(advertised) = args.advertise {
        config.advertise = Some(
            advertised.address(config.port.unwrap_or(Config::DEFAULT_PORT)).map_err(chinwag::ConfigError::NoAddress)?,
        );
    }
    config.allowed_hosts = args.allow_host.concat();
    config.health_port = args.health_port.map(u16::from);
    config.allowed_origins = args.allow_origin.concat();
    config.store = args.store;
    args.access.secret.apply(&mut config.secrets);
    config.secrets.tools = args.tool_secret_file;
    config.secrets.readers = args.reader_secret_file;
    config.admit = args.admit.concat();
    config.tls = args.access.tls.files();
    config.dashboard = match (args.no_dashboard, args.control) {
        (true, _) => DashboardMode::Off,
        (_, true) => DashboardMode::Control,
        _ => DashboardMode::Read,
    };
    config.data_dir = args.data_dir;
    config.insecure |= args.insecure;
    config.all_users = args.access.all_users;
    config.remote_spawn = args.remote_spawn;
    config.remote_stop = args.remote_stop;
    config.chaos = args.chaos;
    config.kept_links = args.kept_links;
    config.remote_code = args.scripts == Shippers::Cluster;
    config.settings.children = args.children.unwrap_or(config.settings.children);
    if let Some(memory) = args.memory.or_else(|| usage::memory_limit()?.try_into().ok()) {
        config.settings.fit_memory(memory);
    }
    args.limits.apply(&mut config);
    config.settings.scripts.enabled &= args.scripts != Shippers::Off;
    config.settings.scripts.realm_per_service |= args.realms.eq_ignore_ascii_case("service");
    if let Some(interval) = args.probe_interval {
        config.settings.membership.detection = membership::Settings::paced(interval).detection;
    }
    // after the interval, which scales the other times
    args.tuning.apply(&mut config);
    config.settings.membership.on = args.membership.unwrap_or(config.settings.membership.on);
    set(&mut config.settings.membership.min_members, args.min_members.map(|members| members as usize));
    // the most members are the others
    let most = config.settings.membership.detection.members.saturating_add(1);
    if let Some(least) = args.min_members.filter(|least| *least > most) {
        return Err(chinwag::ConfigError::MinMembers { least, most }.into());
    }
    set(&mut config.settings.drain_delay, args.drain_delay);
    set(&mut config.settings.drain_timeout, args.drain_timeout);
    set(&mut config.settings.longest_drain, args.drain_timeout);
    if let Some(name) = &args.cluster {
        config.cluster(name)?;
    }
    if let Some(name) = &args.zone {
        config.zone(name)?;
    }
    for seed in args.join.iter().flatten() {
        config.join(seed)?;
    }
    if let Some(file) = &args.join_file {
        config.join_file(file);
    }
    for name in args.join_srv.iter().flatten() {
        config.join_srv(name)?;
    }
    for gid in args.group.iter().flatten() {
        config.group(gid)?;
    }
    if let Err(why) = values::each_once("--tag", &args.tag) {
        note(&format_args!("{why}; the last one counts"));
    }
    for (name, value) in args.tag.concat() {
        config.tag(&name, value)?;
    }
    Ok(config)
}

/// Prints the line that says the node is up.
fn announce(node: &Node, json: bool, outputs: &Outputs) {
    let sid = node.sid();
    let address = node.addr();
    let line = if json {
        let ip = address.ip();
        let port = address.port();
        let nid = node.nid().to_string();
        let pid = std::process::id();
        json_text([
            ("sid", sid.as_str().into()),
            ("nid", nid.into()),
            ("ip", ip.into()),
            ("port", port.into()),
            ("pid", pid.into()),
        ])
    } else {
        format!("{sid} listens on {address}")
    };
    outputs.out.line(line);
}

/// An object as JSON text, with its keys in this order.
fn json_text<const N: usize>(members: [(&str, Value); N]) -> String {
    serde_json::to_string(&Value::from(Object::from_iter(members))).unwrap_or_default()
}

/// Calls the function `onStart` of the configuration. A stub of chinwag receives the node's configuration. Any other
/// function was generated and asks for the configuration itself. Source text was written by a person, and receives the
/// server's handle.
async fn call_on_start(node: &Node, on_start: Value) {
    let called = match on_start {
        Value::Function(function) if stub::remote(&function).is_some() => {
            node.apply(function, vec![Value::Null, node.addr().to_value()]).await
        }
        Value::Function(function) => node.apply(function, vec![Value::Null]).await,
        Value::String(source) => node.apply(Function::new(source.as_str()), vec![server_handle(node)]).await,
        other => Err(CallError::new(ErrorKind::BadArgument, format!("onStart is {}", other.type_name()))),
    };
    if let Err(why) = called {
        log::error!(target: "chinwag::node", cause:% = why; "onStart failed: {why}");
    }
}

/// The handle that an `onStart` written by a person receives.
fn server_handle(node: &Node) -> Value {
    let address = node.server().address();
    let family = if address.is_ipv4() { "IPv4" } else { "IPv6" };
    let ip = address.ip().to_string();
    let shown = json_text([("address", ip.into()), ("port", address.port().into()), ("family", family.into())]);
    let close = "(callback) => { distribution.local.status.stop(() => { if (callback) callback(); }); }";
    let functions = [("address", format!("() => ({shown})")), ("close", close.to_owned())];
    functions.into_iter().map(|(name, source)| (name, Function::new(source))).collect::<Object>().into()
}

/// The address that was asked for, of a node that may not start.
fn asked_address(config: &Config) -> NodeAddr {
    let ip = config.ip.as_deref().unwrap_or(Config::DEFAULT_IP);
    config.advertise.clone().unwrap_or_else(|| NodeAddr::new(ip, config.port.unwrap_or(Config::DEFAULT_PORT)))
}

/// Reports a failed start to the parent. A stub of chinwag names the parent; any other function is run without a node,
/// and can only call out.
async fn tell_parent(
    on_start: &Function,
    why: &StartError,
    settings: scripts::ScriptSettings,
    me: &NodeAddr,
    transport: HttpTransport,
) {
    let error = Value::from(CallError::new(ErrorKind::SpawnFailed, typed::explained(why)));
    let transport = Rc::new(transport);
    let told = match stub::remote(on_start).and_then(|remote| remote.node.clone().map(|parent| (remote, parent))) {
        Some((remote, parent)) => {
            let context = CallContext::new(FAILURE_REPORT);
            let call = Call::new(remote.gid, remote.service, remote.method, vec![error]).within(context);
            transport.call(&parent, call).await
        }
        None => scripts::run_without_node(me, transport, settings, None, on_start, vec![error], FAILURE_REPORT).await,
    };
    if let Err(why) = told {
        log::warn!(target: "chinwag::node", cause:% = why; "cannot report to the parent: {why}");
    }
}
