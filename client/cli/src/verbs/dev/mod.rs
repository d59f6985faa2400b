//! `dev`: a cluster on this machine, and its faults.

mod chaos;
mod options;
mod page;
mod start;

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};
use millstream_lab::control::{self, Request, Response};
use millstream_lab::{DELAY_DEFAULT, Fault, Targets, parse_delay};
use serde_json::json;

use crate::error::CliError;
use crate::login::Login;
use crate::output::Output;

/// Runs a cluster on this machine until Ctrl-C, and injects faults into it
#[derive(Args)]
#[command(
    after_help = "These commands use no endpoints or profiles: they act only on nodes that `millstream dev` has started."
)]
pub(crate) struct Dev {
    /// Directory of the cluster's data and logs [default: MILLSTREAM_LOCAL_DIR, or millstream-data/local; for chaos, a temporary one]
    #[arg(long, global = true, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    #[command(flatten)]
    start: start::Start,
    #[command(subcommand)]
    verb: Option<Verb>,
}

#[derive(Args)]
struct Target {
    /// The number of a node, leader, follower, all, or a list such as 1,2. For faults of the network also clients
    target: Targets,
}

#[derive(Subcommand)]
enum Verb {
    Chaos(Box<chaos::Chaos>),
    /// Shows the nodes, their addresses and the active faults
    Status,
    /// Stops the cluster as Ctrl-C does, and waits until it has ended
    Stop,
    /// Kills nodes with SIGKILL
    Kill(Target),
    /// Stops nodes with SIGTERM if they run, and starts them
    Restart(Target),
    /// Pauses nodes with SIGSTOP
    Freeze(Target),
    /// Kills a node, deletes its data, and lets it join again
    Wipe(Target),
    /// Cuts each target off from all other nodes. The target `archive` makes the archive fail
    Isolate(Target),
    /// Cuts the links between two sides
    Partition {
        #[command(flatten)]
        side: Target,
        /// The other side [default: the remaining nodes]
        other: Option<Targets>,
        /// Stop only the data from the first side to the other
        #[arg(long)]
        one_way: bool,
    },
    /// Delays the data between the target and the other nodes
    Slow {
        #[command(flatten)]
        side: Target,
        /// Delay in each direction
        #[arg(long, value_name = "TIME", default_value = DELAY_DEFAULT, value_parser = parse_delay)]
        delay: Duration,
    },
    /// Ends faults, and starts nodes that are down
    Heal {
        /// End only the faults that name this node, clients or archive [default: all faults]
        target: Option<Targets>,
    },
}

impl Dev {
    pub(crate) async fn run(self, login: &Login, out: &mut Output) -> Result<(), CliError> {
        let Some(verb) = self.verb else { return self.start.run(self.data_dir, login, out).await };
        if !self.start.is_default() {
            return Err(CliError::Usage(
                "options such as --nodes belong after `chaos`, or to `millstream dev` without a command".to_owned(),
            ));
        }
        let request = match verb {
            Verb::Chaos(chaos) => return chaos.run(self.data_dir, out).await,
            Verb::Status => Request::Status,
            Verb::Stop => Request::Stop,
            Verb::Kill(it) => Request::Fault(Fault::Kill(it.target)),
            Verb::Restart(it) => Request::Fault(Fault::Restart(it.target)),
            Verb::Freeze(it) => Request::Fault(Fault::Freeze(it.target)),
            Verb::Wipe(it) => Request::Fault(Fault::Wipe(it.target)),
            Verb::Isolate(it) => Request::Fault(Fault::Isolate(it.target)),
            Verb::Partition { side, other, one_way } => {
                Request::Fault(Fault::Partition { side: side.target, other, is_one_way: one_way })
            }
            Verb::Slow { side, delay } => Request::Fault(Fault::Slow(side.target, delay)),
            Verb::Heal { target } => Request::Fault(Fault::Heal(target)),
        };
        // Most requests need no login, so a user without a password is no error.
        let request = match login.credentials_for(&[], &[]) {
            // A refused login must not keep the cluster from being stopped.
            Ok(Some((user, password))) if !matches!(request, Request::Stop) => Request::WithLogin {
                user: String::from_utf8_lossy(&user).into_owned(),
                password: String::from_utf8_lossy(&password).into_owned(),
                request: Box::new(request),
            },
            _ => request,
        };
        match &control::send(&options::directory(self.data_dir), &request).await? {
            Response::Status(status) => start::print(status, out)?,
            response @ Response::Fault { done, .. } => out.result(done, json!(response))?,
            response @ Response::Stopped { stopped } => {
                out.result(format!("stopped the cluster in {stopped}"), json!(response))?;
            }
        }
        Ok(out.flush()?)
    }
}
