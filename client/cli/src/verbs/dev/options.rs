//! The options that `dev` and `dev chaos` share.

use std::path::PathBuf;

use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use millstream_client::ClientOptions;
use millstream_lab::Options;

use crate::output::say;

#[derive(Args)]
pub(super) struct Nodes {
    /// Number of nodes [default: 3]
    #[arg(long, value_name = "N", value_parser = PossibleValuesParser::new(["1", "3", "5"]).try_map(|it| it.parse::<usize>()))]
    nodes: Option<usize>,
    /// gRPC port of node 1. Peers use +1, Redis clients +2, metrics +3, the console +4 and Sentinel +5; each further node is 10
    /// higher [default: 7420; for chaos, free ports]
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1_000..=65_513))]
    pub(super) base_port: Option<u16>,
    /// Node 1 serves Redis clients at their standard port, 6379
    #[arg(long)]
    redis: bool,
    /// Leave the ports of the console free
    #[arg(long)]
    no_console: bool,
    /// Listen for clients at all IPv4 addresses, as the published ports of a container need. Any client can then read and delete
    /// all data [default: only at 127.0.0.1]
    #[arg(long)]
    listen_all: bool,
    /// Program of the nodes [default: millstream-node beside this program, or in PATH]
    #[arg(long, value_name = "FILE")]
    node_program: Option<PathBuf>,
}

impl Nodes {
    pub(super) fn is_default(&self) -> bool {
        matches!(
            self,
            Self {
                nodes: None,
                base_port: None,
                redis: false,
                no_console: false,
                listen_all: false,
                node_program: None
            }
        )
    }

    /// A cluster with proxies and an archive, and without a login.
    pub(super) fn options(self, data_dir: Option<PathBuf>) -> Options {
        Options {
            nodes: self.nodes.unwrap_or(3),
            data_dir,
            base_port: self.base_port,
            has_standard_redis_port: self.redis,
            has_console: !self.no_console,
            has_archive: true,
            has_proxies: true,
            listens_on_all: self.listen_all,
            advertised_host: None,
            node_program: self.node_program,
            // The lab names the node in each call, so this endpoint is never used.
            client: ClientOptions::new(["127.0.0.1:1"]),
            removed_variables: Vec::new(),
            say: |event| say(event),
        }
    }
}

/// The directory of a cluster that is not temporary.
pub(super) fn directory(named: Option<PathBuf>) -> PathBuf {
    let variable = || std::env::var_os("MILLSTREAM_LOCAL_DIR").filter(|path| !path.is_empty()).map(PathBuf::from);
    named.or_else(variable).unwrap_or_else(|| "millstream-data/local".into())
}
