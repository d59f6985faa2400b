//! `millstream-node config check`, and the checks that a start shares with it.

use std::io::Write;
use std::net::UdpSocket;
use std::path::Path;
use std::time::Duration;

use clap::CommandFactory;
use millstream_node::config::{Config, forms_own_cluster, unreachable_peer_port};
use millstream_node::server::Server;
use millstream_node::storage::DataDir;
use millstream_node::world::World;
use millstream_node_archive::Archive;
use millstream_streams::limits::VALUE_MEMORY_BYTES_DEFAULT;

use crate::arguments::Arguments;
use crate::service_access::Service;
use crate::{config_file, memory};

/// How long the check waits for each location of an archive.
const ARCHIVE_TIME_MAX: Duration = Duration::from_secs(10);

/// Checks a configuration file, and prints the result. Fails with what a start or the other members would refuse.
pub(crate) fn run(file: &Path) -> Result<(), String> {
    check(file).map_err(|problem| match problem.contains("Permission denied") {
        true => format!("{problem}; if only the service may read it, run this check with sudo"),
        false => problem,
    })
}

fn check(file: &Path) -> Result<(), String> {
    let in_file = |problem: String| format!("{}: {problem}", file.display());
    let mut config = Arguments::from_file(file)?.config().map_err(in_file)?;
    memory::read_into(&mut config.limits);
    let mut checked = Server::check(&World::real(), &config).map_err(|error| in_file(error.to_string()))?;
    if !checked.peer_problems.is_empty() {
        return Err(in_file(checked.peer_problems.join("; ")));
    }
    for (flag, address) in config.listeners() {
        // Any port shows whether this machine has the address. A running node may use the configured one.
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
        UdpSocket::bind(format!("{host}:0"))
            .map_err(|error| in_file(format!("{flag}: this machine cannot listen at {address}: {error}")))?;
    }
    checked.warnings.extend(member_warnings(&World::real(), &config));
    checked.warnings.extend(archive_warnings(&config)?);
    let service = Service::find();
    checked
        .warnings
        .extend(config_file::paths(&Arguments::command(), file)?.iter().filter_map(|it| service.warning(it)));
    let memory = config.memory_warning(VALUE_MEMORY_BYTES_DEFAULT);
    checked.warnings.extend(memory.map(|warning| format!("if the cluster has the default maxmemory, {warning}")));
    // The reader may have closed the pipe.
    for warning in &checked.warnings {
        let _ = writeln!(std::io::stderr(), "warning: {warning}");
    }
    for note in &checked.notes {
        let _ = writeln!(std::io::stdout(), "{note}");
    }
    let _ = writeln!(std::io::stdout(), "{} is valid", file.display());
    Ok(())
}

/// Lists each location of an archive, and writes nothing. A failure is only a warning, because a node serves without its archive, and
/// the service may have other credentials in its environment.
fn archive_warnings(config: &Config) -> Result<Vec<String>, String> {
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(|error| error.to_string())?;
    let mut warnings = Vec::new();
    for store in config.archive.locations() {
        let listed = runtime.block_on(async { tokio::time::timeout(ARCHIVE_TIME_MAX, Archive::all(&store)).await });
        let problem = match listed {
            Ok(Ok(_)) => continue,
            Ok(Err(error)) => error.to_string(),
            Err(_) => format!("no answer within {} s", ARCHIVE_TIME_MAX.as_secs()),
        };
        warnings.push(format!("the archive at {} cannot be read: {problem}", store.location()));
    }
    // The lookup of a name may still hang.
    runtime.shutdown_background();
    Ok(warnings)
}

/// The reasons why the node may not become a working member of the intended cluster.
pub(crate) fn member_warnings(world: &World, config: &Config) -> Vec<String> {
    let own_cluster = forms_own_cluster(config).filter(|_| has_no_cluster(world, config));
    own_cluster.into_iter().chain(unreachable_peer_port(config)).collect()
}

/// Whether the data directory is absent, or has never belonged to a cluster.
pub(crate) fn has_no_cluster(world: &World, config: &Config) -> bool {
    DataDir::owner(world, &config.data_dir).is_ok_and(|owner| owner.is_none_or(|it| it.cluster_id.is_none()))
}
