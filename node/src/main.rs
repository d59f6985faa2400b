mod allocator;
mod arguments;
mod config_file;
mod health_check;
mod logging;
mod peer_tls;

use std::net::UdpSocket;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, ExitCode};
use std::time::Duration;

use clap::CommandFactory;
use millstream_node::offline;
use millstream_node::server::Server;
use millstream_node::world::World;
use tokio::runtime::{Builder, Runtime};
use tokio::signal::unix::{SignalKind, signal};

use crate::arguments::{Arguments, ConfigVerb, Verb};

/// Exit code for arguments that are not valid, like that of clap. `verify` returns 1 for damaged data.
const EXIT_USAGE: u8 = 2;

fn main() -> ExitCode {
    #[cfg(feature = "mutants")]
    if std::env::var("MILLSTREAM_MUTANT").is_ok_and(|name| !millstream_streams::mutants::select(&name)) {
        return fail("MILLSTREAM_MUTANT names no planted bug");
    }
    let mut arguments = match Arguments::read() {
        Ok(arguments) => arguments,
        Err(problem) => {
            fail(&problem);
            return ExitCode::from(EXIT_USAGE);
        }
    };
    match arguments.verb.take() {
        Some(Verb::Tool(tool)) => offline::run(&World::real(), &arguments.data_dir, &arguments.archive.store, tool),
        Some(Verb::Manual(manual)) => match manual.run(Arguments::command()) {
            Ok(()) => ExitCode::SUCCESS,
            Err(error) => fail(&error.to_string()),
        },
        Some(Verb::Config(ConfigVerb::Check { file })) => match check(&file) {
            Ok(()) => ExitCode::SUCCESS,
            Err(problem) => fail(&problem),
        },
        Some(Verb::Health(health)) => match health.check(arguments.http_address()) {
            Ok(()) => ExitCode::SUCCESS,
            Err(problem) => fail(&problem),
        },
        None => {
            allocator::keep_freed_memory();
            match runtime(arguments.threads()) {
                Ok(runtime) => runtime.block_on(serve(arguments)),
                Err(error) => fail(&format!("cannot start: {error}")),
            }
        }
    }
}

fn fail(problem: &str) -> ExitCode {
    eprintln!("millstream-node: {problem}");
    ExitCode::FAILURE
}

/// Checks a configuration file.
fn check(file: &Path) -> Result<(), String> {
    let in_file = |problem: String| format!("{}: {problem}", file.display());
    let config = Arguments::from_file(file)?.config().map_err(in_file)?;
    let checked = Server::check(&World::real(), &config).map_err(|error| in_file(error.to_string()))?;
    for (flag, address) in config.listeners() {
        // Any port shows whether this machine has the address. A running node may use the configured one.
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
        UdpSocket::bind(format!("{host}:0"))
            .map_err(|error| in_file(format!("{flag}: this machine cannot listen at {address}: {error}")))?;
    }
    checked.warnings.iter().chain(&peer_tls::missing_host(&config)).for_each(|warning| eprintln!("warning: {warning}"));
    checked.notes.iter().for_each(|note| println!("{note}"));
    println!("{} is valid", file.display());
    Ok(())
}

/// The runtime for connections and Raft. The log and the store have other threads.
fn runtime(threads: usize) -> std::io::Result<Runtime> {
    let mut builder = if threads == 1 { Builder::new_current_thread() } else { Builder::new_multi_thread() };
    builder.worker_threads(threads).enable_all().build()
}

async fn serve(arguments: Arguments) -> ExitCode {
    let world = World { logging: logging::start(arguments.log_format), ..World::real() };

    // With a lower limit, connections are refused earlier, but the node works.
    if let Err(error) = rlimit::increase_nofile_limit(u64::MAX) {
        tracing::warn!(%error, "the limit of open files cannot be raised");
    }
    match run(world, arguments).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(problem) => fail(&problem),
    }
}

/// A node whose first start lacked `--initial-members` stays a healthy cluster of one, without a copy of its data. Never returns.
async fn warn_if_alone(server: &Server) {
    // Raft must first read the membership.
    tokio::time::sleep(Duration::from_secs(3)).await;
    let status = server.replica().status();
    if status.members.len() == 1 && status.hold.is_none() {
        tracing::warn!(
            "this node is the only member of its cluster, because --initial-members counts only at the first start; \
             add the other nodes with `millstream cluster add`"
        );
    }
    std::future::pending().await
}

async fn run(world: World, arguments: Arguments) -> Result<(), String> {
    let config = arguments.config()?;
    if let Some(problem) = peer_tls::missing_host(&config) {
        tracing::warn!(port = "peers", problem, "a certificate needs attention");
    }
    let (listen, peer_listen) = (config.listen.clone(), config.peer_listen.clone());
    let resp_listen = config.resp.listen.clone().unwrap_or_else(|| "none".into());
    let engine = config.engine.name();
    let expects_others = 1 < config.initial_members.len();
    let mut terminate = signal(SignalKind::terminate()).map_err(|error| error.to_string())?;
    let mut interrupt = signal(SignalKind::interrupt()).map_err(|error| error.to_string())?;

    // A restore can take hours, and the next start repeats it.
    let restores = config.archive.restore.is_some();
    let server = tokio::select! {
        started = Server::start(world, config) => started.map_err(|error| error.to_string())?,
        _ = terminate.recv(), if restores => return Ok(()),
        _ = interrupt.recv(), if restores => return Ok(()),
    };
    let node_id = server.replica().position().node_id;
    tracing::info!(node_id, listen, peer_listen, resp_listen, engine, "millstream-node is up");

    let mut is_promoted = false;
    let failure = tokio::select! {
        _ = terminate.recv() => None,
        _ = interrupt.recv() => None,
        message = server.failed() => Some(message),
        () = warn_if_alone(&server), if expects_others => None,
        () = server.replica().promoted() => {
            is_promoted = true;
            None
        }
    };
    tracing::info!("stopping");
    let stopped = server.shutdown().await.map_err(|error| format!("did not stop cleanly: {error}"));
    // The new process would not know of a signal that has arrived during the shutdown.
    let must_restart = is_promoted
        && tokio::select! {
            biased;
            _ = terminate.recv() => false,
            _ = interrupt.recv() => false,
            () = tokio::task::yield_now() => true,
        };
    if must_restart {
        return Err(format!("the node has a new role, but cannot restart by itself: {}; start it again", restart()));
    }
    failure.map_or(stopped, Err)
}

/// Replaces this process by a new one with the same id and arguments. Returns only if that fails.
fn restart() -> std::io::Error {
    match std::env::current_exe() {
        Ok(program) => Command::new(program).args(std::env::args_os().skip(1)).exec(),
        Err(error) => error,
    }
}
