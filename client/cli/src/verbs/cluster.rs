//! `cluster status|health|accept|finish-upgrade|add|promote|remove|keep|release|switch|transfer`.

use std::time::Duration;

use clap::Subcommand;
use millstream_client::proto::admin::AcceptableProblem;
use millstream_client::{Client, Error, ErrorReason, Member};
use serde_json::{Value, json};

use crate::confirm;
use crate::dangers::dangers;
use crate::error::CliError;
use crate::login::Login;
use crate::output::{Output, say, warn};
use crate::parse;
use crate::reach::Reach;
use crate::verbs::health::{Accept, Health};
use crate::verbs::sites::{Release, Switch};
use crate::view::View;

#[derive(Subcommand)]
pub(crate) enum Cluster {
    /// Shows the role, lag, health, storage engine and clock offset of every member. The digests of two nodes are comparable at the same applied
    /// index
    Status,
    Health(Health),
    Accept(Accept),
    /// Turns on the formats and features of the new version, if the nodes have --manual-upgrade. Afterwards no node can go back to the
    /// previous version. Upgrade a standby first: the cluster does not know its version, and an earlier one stops
    FinishUpgrade,
    /// Adds a node that was started with --join as a learner: it receives the log and has no vote
    Add {
        /// The node's id, which must never have been used in this cluster
        #[arg(value_parser = clap::value_parser!(u64).range(1..))]
        node_id: u64,
        /// The node's address for other nodes (its --peer-listen) as host:port
        peer_address: String,
    },
    /// Gives a learner a vote once it has caught up
    Promote {
        /// The id of the learner
        #[arg(value_parser = clap::value_parser!(u64).range(1..))]
        node_id: u64,
        /// How long to wait for a node that is far behind, at most 30s
        #[arg(long, value_name = "TIME", default_value = "30s", value_parser = parse::duration)]
        wait: Duration,
    },
    /// Removes a node permanently: its id can never be used again. Stop the node afterwards. Asks for confirmation if
    /// the cluster would tolerate fewer failures
    Remove {
        /// The id of the member to remove
        #[arg(value_parser = clap::value_parser!(u64).range(1..))]
        node_id: u64,
        /// Do not ask for confirmation
        #[arg(long)]
        yes: bool,
    },
    /// Removes all members except those at these addresses. For scripts that make a cluster smaller; removes nothing if
    /// there are no others. If all of them are voters, it also accepts that the cluster has fewer voters than before
    Keep {
        /// Peer addresses of the members to keep, as host:port
        #[arg(required = true)]
        peer_addresses: Vec<String>,
        /// Do not ask for confirmation
        #[arg(long)]
        yes: bool,
    },
    Release(Release),
    Switch(Switch),
    /// Transfers leadership to a node and waits until it leads
    Transfer {
        /// The id of the new leader
        #[arg(value_parser = clap::value_parser!(u64).range(1..))]
        node_id: u64,
    },
}

impl Cluster {
    pub(crate) async fn run(
        self,
        client: &Client,
        reach: &Reach,
        login: &Login,
        timeout: Duration,
        out: &mut Output,
    ) -> Result<(), CliError> {
        match self {
            Self::Status => status(&View::of(client, reach).await, out),
            Self::Health(health) => health.run(&View::of(client, reach).await, out),
            Self::Accept(accept) => accept.run(client, out).await,
            Self::FinishUpgrade => {
                let changed = client.finish_upgrade().await?;
                let text = if changed { "the upgrade is finished" } else { "there is no unfinished upgrade" };
                Ok(out.result(text, json!({ "changed": changed }))?)
            }
            Self::Add { node_id, peer_address } => members(client.add_learner(node_id, peer_address).await?, out),
            Self::Promote { node_id, wait } => members(client.change_voters([node_id], [], wait).await?, out),
            Self::Remove { node_id, yes } => {
                let view = View::when_reachable(client, reach).await?;
                // Without a status, such as for lack of a permission, both checks below would find nothing.
                view.require_status()?;
                // The removal could not be committed, and no write after it. So --yes does not allow it.
                if let Some(down) = view.voters_needed_to_remove(node_id) {
                    let down = millstream_health::nodes(&down);
                    return Err(CliError::Usage(format!(
                        "without node {node_id}, too few voters run for a majority: start or remove {down} first"
                    )));
                }
                if !yes && let Some(risk) = view.risk_of_removing(node_id) {
                    ask(&risk)?;
                }
                members(remove(client, &view, &[node_id]).await?, out)
            }
            Self::Keep { peer_addresses, yes } => {
                keep(client, &View::when_reachable(client, reach).await?, &peer_addresses, yes, out).await
            }
            Self::Release(release) => release.run(client, out).await,
            Self::Switch(switch) => switch.run(client, login, timeout, out).await,
            Self::Transfer { node_id } => {
                let term = client.transfer_leader(node_id).await?;
                Ok(out.result(format!("node {node_id} leads"), json!({ "leader_id": node_id, "term": term }))?)
            }
        }
    }
}

async fn keep(client: &Client, view: &View, addresses: &[String], yes: bool, out: &mut Output) -> Result<(), CliError> {
    view.require_status()?;
    let left = remove_others(client, view, addresses, yes).await?;
    // A cluster that lacks one of the named voters has not reached the intended size.
    let is_voter = |address: &String| left.iter().any(|member| member.voter && member.peer_address == *address);
    let mut facts = view.reports().flat_map(|report| &report.health_facts);
    if addresses.iter().all(is_voter) && facts.any(|it| left.len() < it.expected_voters as usize) {
        match client.accept_problem(AcceptableProblem::FewerVoters).await {
            // The members are as asked, so this refusal is only a warning.
            Err(error) if !error.is_retryable() => {
                warn(format_args!("the smaller size is not recorded: {}", CliError::from(error)));
            }
            Err(error) => return Err(error.into()),
            Ok(_) => {}
        }
    }
    members(left, out)
}

/// Returns the members that are left.
async fn remove_others(client: &Client, view: &View, addresses: &[String], yes: bool) -> Result<Vec<Member>, CliError> {
    let all = view.members().to_vec();
    let (kept, others): (Vec<_>, Vec<_>) = all.iter().partition(|member| addresses.contains(&member.peer_address));
    if others.is_empty() {
        return Ok(all);
    }
    let names = others.iter().map(|member| format!("{} at {}", member.node_id, member.peer_address));
    let names = names.collect::<Vec<_>>().join(", ");
    let (running, voters) = view.voters_among(&kept);
    if running <= voters / 2 {
        return Err(CliError::Usage(format!(
            "only {running} of {voters} voters at these addresses run, which is no majority; the others are {names}"
        )));
    }
    if !yes {
        let warning = view.split_warning().map(|warning| format!("{warning}. ")).unwrap_or_default();
        ask(&format!("{warning}This removes {names}"))?;
    }
    let others: Vec<u64> = others.iter().map(|member| member.node_id).collect();
    remove(client, view, &others).await
}

/// Removes nodes. If the leader is among them, another node leads first; otherwise the cluster would wait for an election.
async fn remove(client: &Client, view: &View, node_ids: &[u64]) -> Result<Vec<Member>, CliError> {
    let stays = |member: &&Member| member.voter && view.runs(member) && !node_ids.contains(&member.node_id);
    if view.leader_id().is_some_and(|leader| node_ids.contains(&leader))
        && let Some(next) = view.members().iter().filter(stays).max_by_key(|member| member.matched_index)
    {
        // The removal works without it, too.
        let _ = client.transfer_leader(next.node_id).await;
    }
    match client.change_voters([], node_ids.iter().copied(), Duration::ZERO).await {
        Err(error) if view.leader_id().is_some() => Err(removal_error(error).into()),
        result => Ok(result?),
    }
}

/// The error of a removal in a cluster that had a leader. The library repeats the call and returns only its last error, but an earlier
/// attempt may have reached the log.
fn removal_error(error: Error) -> Error {
    let problem = match error {
        Error::Unavailable { reason, message } if reason != Some(ErrorReason::MembershipNotReady) => message,
        Error::Deadline => "no answer within the deadline".to_owned(),
        error => return error,
    };
    Error::OutcomeUnknown {
        message: format!("{problem}; the removal may still take effect, so check `cluster status`"),
    }
}

fn status(view: &View, out: &mut Output) -> Result<(), CliError> {
    let rows = view.lines().into_iter().map(|line| -> [Value; 14] {
        let report = line.report.as_ref();
        let status = report.map(|report| &report.status);
        [
            line.node_id.into(),
            line.role.into(),
            line.address.into(),
            status.map(|status| status.term).into(),
            status.map(|status| status.applied_index).into(),
            line.lag.into(),
            line.health.into(),
            status.map(|status| status.durable_index).into(),
            status.map(|status| status.state_digest.as_str()).into(),
            status.map(|status| status.version.as_str()).into(),
            report.and_then(|report| report.engine.as_deref()).into(),
            report.and_then(|report| report.clock_offset_ms).into(),
            report.and_then(|report| report.cluster_time_offset_ms).into(),
            line.error.into(),
        ]
    });
    let header = [
        "node",
        "role",
        "address",
        "term",
        "applied_index",
        "lag",
        "health",
        "durable_index",
        "digest",
        "version",
        "engine",
        "clock_offset_ms",
        "cluster_time_offset_ms",
        "error",
    ];
    let printed = out.table(header, rows.collect()).and_then(|()| out.flush());
    let warnings = dangers(view, millstream_health::LAG_MAX);
    if !warnings.is_empty() {
        say("");
    }
    for warning in warnings {
        say(format_args!("WARNING: {warning}."));
    }
    printed?;
    view.require_status()
}

fn ask(risk: &str) -> Result<(), CliError> {
    match confirm::ask(&format!("{risk}. The ids of removed nodes can never be used again. Continue?"))? {
        None => Err(CliError::Usage(format!("{risk}: use --yes to do it anyway"))),
        Some(true) => Ok(()),
        Some(false) => Err(CliError::Usage("nothing was removed".to_owned())),
    }
}

fn members(members: Vec<Member>, out: &mut Output) -> Result<(), CliError> {
    let rows = members.into_iter().map(|member| {
        let Member { node_id, peer_address, client_address, voter, matched_index, answers: _ } = member;
        let votes = if voter { "voter" } else { "learner" };
        [node_id.into(), votes.into(), peer_address.into(), client_address.into(), matched_index.into()]
    });
    Ok(out.table(["node", "votes", "peer_address", "address", "matched_index"], rows.collect())?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_removal_that_loses_the_leader_has_an_unknown_outcome() {
        let unavailable = |reason| Error::Unavailable { reason: Some(reason), message: "why".to_owned() };
        let text = removal_error(unavailable(ErrorReason::NoLeader)).to_string();
        assert!(text.starts_with("outcome unknown: why; "), "{text}");
        assert!(!removal_error(Error::Deadline).has_no_side_effects());
        assert!(removal_error(unavailable(ErrorReason::MembershipNotReady)).has_no_side_effects());
    }
}
