//! The settings of a local cluster.

use std::ffi::OsString;
use std::path::PathBuf;

use millstream_client::ClientOptions;

/// The settings of a local cluster.
pub struct Options {
    /// The number of nodes.
    pub nodes: usize,
    /// `None`: a temporary directory.
    pub data_dir: Option<PathBuf>,
    /// The gRPC port of node 1; `None`: the system chooses all ports.
    pub base_port: Option<u16>,
    /// Node 1 serves Redis clients at 6379.
    pub has_standard_redis_port: bool,
    pub has_console: bool,
    pub has_archive: bool,
    pub has_proxies: bool,
    /// The ports for clients are open at all IPv4 addresses of the machine. It needs the proxies.
    pub listens_on_all: bool,
    /// The host that the nodes name to clients; `None`: 127.0.0.1.
    pub advertised_host: Option<String>,
    /// `None`: `millstream-node` beside this program, or in `PATH`.
    pub node_program: Option<PathBuf>,
    /// The connector and the user with which the lab asks the nodes for their status.
    pub client: ClientOptions,
    /// Environment variables that neither the nodes nor the user's program inherit.
    pub removed_variables: Vec<OsString>,
    /// Receives each event, such as the end of a node, as a sentence.
    pub say: fn(&str),
}

impl Options {
    pub(crate) fn node_program(&self) -> PathBuf {
        const NAME: &str = "millstream-node";
        let beside = || Some(std::env::current_exe().ok()?.with_file_name(NAME)).filter(|path| path.is_file());
        self.node_program.clone().or_else(beside).unwrap_or_else(|| NAME.into())
    }
}
