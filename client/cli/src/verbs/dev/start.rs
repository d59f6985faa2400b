//! `dev` without a verb: runs a cluster.

use std::ffi::OsString;
use std::os::unix::process::ExitStatusExt;
use std::path::PathBuf;
use std::process::Stdio;

use clap::Args;
use millstream_client::ClientOptions;
use millstream_lab::chaos::quoted;
use millstream_lab::{Cluster, Options, Program, Signals, Status};
use serde_json::json;

use super::options::{Nodes, directory};
use crate::error::CliError;
use crate::login::Login;
use crate::output::{Format, Output, say};

const BASE_PORT: u16 = 7420;

#[derive(Args)]
pub(super) struct Start {
    #[command(flatten)]
    nodes: Nodes,
    /// Use a new directory, and remove it at the end
    #[arg(long, conflicts_with = "data_dir")]
    temporary: bool,
    /// Let the system choose the ports of a new cluster
    #[arg(long, conflicts_with = "base_port")]
    free_ports: bool,
    /// Keep an archive in the data directory
    #[arg(long)]
    archive: bool,
    /// Connect directly, for benchmarks. Faults of the network are then refused
    #[arg(long, conflicts_with = "listen_all")]
    no_proxies: bool,
    /// Name or IPv4 address under which clients reach this machine or container, such as that of a CI service. They learn it for a
    /// failover [default: 127.0.0.1]
    #[arg(long, value_name = "HOST", requires = "listen_all", value_parser = host)]
    advertise: Option<String>,
    /// Run this program with the addresses in its environment, stop the cluster after it, and return its exit code
    #[arg(last = true, value_name = "PROGRAM")]
    program: Vec<OsString>,
}

impl Start {
    pub(super) fn is_default(&self) -> bool {
        self.nodes.is_default() && !(self.temporary || self.free_ports || self.archive || self.no_proxies)
    }

    pub(super) async fn run(self, data_dir: Option<PathBuf>, login: &Login, out: &mut Output) -> Result<(), CliError> {
        let mut signals = Signals::new()?;
        let base_port = (!self.free_ports).then(|| self.nodes.base_port.unwrap_or(BASE_PORT));
        let options = self.nodes.options((!self.temporary).then(|| directory(data_dir)));
        let connector = login.connector(&options.client.endpoints)?;
        let client = login.apply(ClientOptions { connector, ..options.client })?;
        let cluster = Cluster::start(Options {
            base_port,
            client,
            has_archive: self.archive,
            has_proxies: !self.no_proxies,
            advertised_host: self.advertise,
            ..options
        })?;
        let status = signals.or_interrupted(cluster.until_ready()).await??;
        let work = async {
            print(&status, out)?;
            if out.format() == Format::Text {
                out.text(&first_steps(&status, self.temporary, !self.no_proxies))?;
            }
            out.flush()?;
            let Some(mut program) = Program::start(&cluster, &self.program, Stdio::inherit())? else {
                // Ctrl-C or `dev stop` is the ordinary end.
                let _ = signals.or_interrupted(std::future::pending::<()>()).await;
                return Ok(());
            };
            let exit = match signals.or_interrupted(program.wait()).await {
                Ok(exit) => exit?,
                Err(_) => signals.or_interrupted(program.stop()).await??,
            };
            match exit.code().unwrap_or_else(|| 128 + exit.signal().unwrap_or(0)) {
                0 => Ok(()),
                code => Err(CliError::Reported { exit_code: code as u8 }),
            }
        };
        let outcome = cluster.serve_during(work).await;
        let stopped = signals.or_interrupted(cluster.stop()).await?;
        if !self.temporary && out.format() == Format::Text {
            say(format_args!("stopped; the data are in {}", cluster.data_dir().display()));
        }
        outcome.and(stopped.map_err(CliError::from))
    }
}

fn host(text: &str) -> Result<String, String> {
    let is_host = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(&byte));
    is_host.then(|| text.to_owned()).ok_or_else(|| "expected a name or an IPv4 address, without a port".to_owned())
}

pub(super) fn print(status: &Status, out: &mut Output) -> std::io::Result<()> {
    if out.format() == Format::Json {
        return out.json(json!(status));
    }
    let rows = status.nodes.iter().map(|it| {
        let console = it.console.map(|address| format!("http://{address}/"));
        [
            json!(it.node),
            json!(it.role),
            json!(it.term),
            json!(it.grpc),
            json!(it.redis),
            json!(it.sentinel),
            json!(console),
        ]
    });
    out.table(["node", "role", "term", "grpc", "redis", "sentinel", "console"], rows.collect())?;
    status.faults.iter().try_for_each(|fault| out.text(&format!("fault: {fault}")))
}

fn first_steps(status: &Status, is_temporary: bool, has_proxies: bool) -> String {
    let Status { endpoints, data_dir, nodes, .. } = status;
    let data_dir = quoted(&[data_dir.into()]);
    let port = nodes.first().map_or(0, |node| node.redis.port());
    let first = endpoints.split(',').next().unwrap_or_default();
    // A program that was started by its path is probably not in PATH.
    let by_path = std::env::args_os().next().filter(|name| name.as_encoded_bytes().contains(&b'/'));
    let alias =
        by_path.and_then(|path| std::path::absolute(path).ok()).map(|path| quoted(&[quoted(&[path.into()]).into()]));
    format!(
        "
Talk to them in another terminal:{}
  export MILLSTREAM_ENDPOINTS={endpoints}
  millstream append greetings name=Zoë text=hello
  redis-cli -p {port} XRANGE greetings - +
  curl -N '{first}/streams/greetings?after=0-0'
  millstream dev {} leader --data-dir {data_dir}
  millstream dev heal --data-dir {data_dir}
Logs and process ids are in that directory. Ctrl-C stops the nodes{}.",
        alias.map(|path| format!("\n  alias millstream={path}")).unwrap_or_default(),
        if has_proxies { "isolate" } else { "kill" },
        if is_temporary { ", and removes it" } else { "; their data stay" },
    )
}
