mod allocator;
mod arguments;
mod cgroup;
mod check;
mod config_file;
mod data_dir;
mod full_disk;
mod health_check;
mod logging;
mod memory;
mod recent_log;
mod service_access;
mod systemd;

use std::convert::Infallible;
use std::io::Write;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, ExitCode};
use std::time::Duration;

use clap::CommandFactory;
use millstream_node::config::Config;
use millstream_node::offline::{self, Tool};
use millstream_node::server::{Server, StartError};
use millstream_node::storage::DataDir;
use millstream_node::world::World;
use millstream_streams::limits::VALUE_MEMORY_BYTES_DEFAULT;
use tokio::runtime::{Builder, Runtime};
use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::arguments::{Arguments, ConfigVerb, Verb};

/// Exit code for arguments that are not valid, like that of clap. `verify` returns 1 for damaged data.
const EXIT_USAGE: u8 = 2;
/// Exit code of a tool that could not do its work.
const EXIT_TOOL_FAILED: u8 = 2;
/// Time between two comparisons of `maxmemory` with the memory limit.
const MEMORY_INTERVAL: Duration = Duration::from_secs(10);
/// How long the process waits for blocking jobs at its end. A write that waits for disk space may never return.
const EXIT_TIME_MAX: Duration = Duration::from_secs(10);
/// The stack of the runtime's threads, which also run scripts. tokio's 2 MiB are too small for the deepest nesting in Lua.
/// Only the pages in use take memory.
const THREAD_STACK_BYTES: usize = 8 << 20;

fn main() -> ExitCode {
    #[cfg(feature = "mutants")]
    if std::env::var("MILLSTREAM_MUTANT").is_ok_and(|name| !millstream_streams::mutants::select(&name)) {
        return fail("MILLSTREAM_MUTANT names no planted bug");
    }
    let mut arguments = match Arguments::read() {
        Ok(arguments) => arguments,
        Err(problem) => {
            let _ = fail_as_service(&problem);
            return ExitCode::from(EXIT_USAGE);
        }
    };
    match arguments.verb.take() {
        Some(Verb::Tool(tool)) => run_tool(&arguments, tool),
        Some(Verb::Manual(manual)) => match manual.run(Arguments::command()) {
            Ok(()) => ExitCode::SUCCESS,
            Err(error) => fail(&error.to_string()),
        },
        Some(Verb::Config(ConfigVerb::Check { file })) => match check::run(&file) {
            Ok(()) => ExitCode::SUCCESS,
            Err(problem) => fail(&problem),
        },
        Some(Verb::Health(health)) => match health.check(arguments.http_address()) {
            Ok(()) => ExitCode::SUCCESS,
            Err(problem) => fail(&problem),
        },
        None => {
            allocator::keep_freed_memory();
            allocator::refuse_huge_pages();
            match runtime(arguments.threads()) {
                Ok(runtime) => {
                    let code = runtime.block_on(serve(arguments));
                    runtime.shutdown_timeout(EXIT_TIME_MAX);
                    code
                }
                Err(error) => fail_as_service(&format!("cannot start: {error}")),
            }
        }
    }
}

fn fail(problem: &str) -> ExitCode {
    let _ = writeln!(std::io::stderr(), "millstream-node: {problem}");
    ExitCode::FAILURE
}

fn fail_as_service(problem: &str) -> ExitCode {
    systemd::failed(problem);
    fail(problem)
}

fn run_tool(arguments: &Arguments, tool: Tool) -> ExitCode {
    let uses_data_dir = !matches!(tool, Tool::Archive(_));
    let run = |world: &World| offline::run(world, &arguments.data_dir, &arguments.archive.store, tool);
    if !uses_data_dir {
        return run(&World::real());
    }
    data_dir::pin_for_tool(&arguments.data_dir, run).unwrap_or_else(|problem| {
        let _ = fail(&problem);
        ExitCode::from(EXIT_TOOL_FAILED)
    })
}

/// The runtime for connections and Raft. The log and the store have other threads.
fn runtime(threads: usize) -> std::io::Result<Runtime> {
    let mut builder = if threads == 1 { Builder::new_current_thread() } else { Builder::new_multi_thread() };
    builder.worker_threads(threads).thread_stack_size(THREAD_STACK_BYTES).enable_all().build()
}

async fn serve(arguments: Arguments) -> ExitCode {
    let world = World { logging: logging::start(arguments.log_format), ..World::real() };

    // With a lower limit, connections are refused earlier, but the node works.
    if let Err(error) = rlimit::increase_nofile_limit(u64::MAX) {
        tracing::warn!(%error, "the limit of open files cannot be raised");
    }
    match run(world, arguments).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(problem) => fail_as_service(&problem),
    }
}

/// Warns whenever `maxmemory`, which the cluster may change at any time, gets a value that does not fit into the memory.
async fn watch_memory(server: &Server) -> Infallible {
    let (replica, mut last) = (server.replica(), None);
    loop {
        if let Some(maxmemory) = replica.health().maxmemory() {
            let warning = replica.config().memory_warning(maxmemory);
            if warning != last
                && let Some(problem) = &warning
            {
                tracing::warn!(problem, "the node needs more memory than its limit allows");
            }
            last = warning;
        }
        tokio::time::sleep(MEMORY_INTERVAL).await;
    }
}

/// Whether the start may wait until all other initial members run, as it does before it restores the archive.
fn waits_for_others(world: &World, config: &Config) -> bool {
    config.archive.restore.is_some()
        && config.other_initial_members().next().is_some()
        && check::has_no_cluster(world, config)
}

/// A node whose first start lacked `--initial-members` or `--join` stays a healthy cluster of one, without a copy of its data.
/// Never returns.
async fn warn_if_alone(server: &Server) {
    // Raft must first read the membership.
    tokio::time::sleep(Duration::from_secs(3)).await;
    let status = server.replica().status();
    if status.members.iter().map(|member| member.node_id).eq([status.node_id]) && status.hold.is_none() {
        tracing::warn!(
            "this node is the only member of its cluster, because --initial-members and --join count only at the first start; \
             add the other nodes with `millstream cluster add`, or see docs/operations/membership.md if they have their own cluster"
        );
    }
    std::future::pending().await
}

async fn run(world: World, arguments: Arguments) -> Result<(), String> {
    let starting = systemd::Starting::begin();
    let mut config = arguments.config()?;
    config.limits.open_files_max = rlimit::Resource::NOFILE.get().ok().map(|(soft, _)| soft);
    memory::read_into(&mut config.limits);
    // The true `maxmemory` is known only when the data is loaded, and the system may kill the node before that.
    let with_default_maxmemory = config.memory_warning(VALUE_MEMORY_BYTES_DEFAULT);
    if let Some(bytes) = config.usable_memory()
        && (config.limits.memory_bytes_max.is_some() || with_default_maxmemory.is_some())
    {
        let limit = millstream_text::size::format(bytes);
        tracing::info!(limit, with_default_maxmemory, "the system limits the memory of this node");
    }
    let (listen, peer_listen) = (config.listen.clone(), config.peer_listen.clone());
    let resp_listen = config.resp.listen.clone().unwrap_or_else(|| "none".into());
    let engine = config.engine.name();
    // With `--join`, there are no initial members.
    let expects_others = config.initial_members.len() != 1;
    let mut terminate = signal(SignalKind::terminate()).map_err(|error| error.to_string())?;
    let mut interrupt = signal(SignalKind::interrupt()).map_err(|error| error.to_string())?;

    // A configuration that is refused creates no directory.
    Server::check(&world, &config).map_err(|error| error.to_string())?;
    let path = config.data_dir.clone();
    if let Err(error) = DataDir::create(&world, &path) {
        return after_failed_start(error.into(), &path, terminate, interrupt).await;
    }
    let world = data_dir::pin_for_node(world, &config.data_dir)?;
    for problem in check::member_warnings(&world, &config) {
        tracing::warn!(problem, "this node may not become a member of your cluster");
    }
    if waits_for_others(&world, &config) {
        // The operator may start the next machine only when this start has returned.
        systemd::ready("waiting for all initial members, and for the restore");
    }

    // A restore can take hours, and the next start repeats it.
    let restores = config.archive.restore.is_some();
    let server = tokio::select! {
        started = Server::start(world, config) => match started {
            Ok(server) => server,
            Err(error) => return after_failed_start(error, &path, terminate, interrupt).await,
        },
        _ = terminate.recv(), if restores => return Ok(()),
        _ = interrupt.recv(), if restores => return Ok(()),
    };
    let node_id = server.replica().position().node_id;
    tracing::info!(node_id, listen, peer_listen, resp_listen, engine, "millstream-node is up");
    drop(starting);
    systemd::ready(&format!("node {node_id} listens"));

    let mut is_promoted = false;
    let failure = tokio::select! {
        _ = terminate.recv() => None,
        _ = interrupt.recv() => None,
        message = server.failed() => Some(message),
        () = warn_if_alone(&server), if expects_others => None,
        never = watch_memory(&server) => match never {},
        () = server.promoted() => {
            is_promoted = true;
            None
        }
    };
    tracing::info!("stopping");
    // systemd would kill a process that goes on in a new role.
    if !is_promoted {
        systemd::stopping();
    }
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

/// Returns the error, unless the disk is full: the node then waits, and starts again.
async fn after_failed_start(
    error: StartError,
    data_dir: &Path,
    mut terminate: Signal,
    mut interrupt: Signal,
) -> Result<(), String> {
    if !full_disk::is_cause_of(&error) {
        return Err(error.to_string());
    }
    tracing::error!(%error, "the disk is full: the start waits for free space, and then continues by itself");
    tokio::select! {
        biased;
        _ = terminate.recv() => Ok(()),
        _ = interrupt.recv() => Ok(()),
        () = full_disk::wait_for_space(data_dir) => Err(format!("{error}; the node cannot restart by itself: {}", restart())),
    }
}

/// Replaces this process by a new one with the same id and arguments. Returns only if that fails.
fn restart() -> std::io::Error {
    match std::env::current_exe() {
        Ok(program) => Command::new(program).args(std::env::args_os().skip(1)).exec(),
        Err(error) => error,
    }
}
