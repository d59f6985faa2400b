//! The confirmation of leadership that linearizable reads wait for.

use millstream_node::world::RpcKind;

use super::Scenario;
use super::tools::*;
use crate::checks::Check;
use crate::cluster::{Cluster, Failure, failure};
use crate::disk::{Area, DiskFault};
use crate::rpc::{KINDS, RpcEffect, RpcFault};
use crate::workload::Order;

pub(super) const ANSWERS_DELAYED_ACROSS_AN_ELECTION: Scenario =
    Scenario { name: "answers_delayed_across_an_election", setup: coarse, run: answers_delayed_across_an_election };
pub(super) const SLOW_DISKS_ON_ALL_FOLLOWERS: Scenario =
    Scenario { name: "slow_disks_on_all_followers", setup: coarse, run: slow_disks_on_all_followers };
pub(super) const CONFIRMATIONS_AFTER_AN_ELECTION: Scenario =
    Scenario { name: "confirmations_after_an_election", setup: coarse, run: confirmations_after_an_election };

/// The followers elect another leader before the old one misses their answers. Only its requests to confirm a read reach
/// them, and their answers name the new leader.
fn confirmations_after_an_election(cluster: &mut Cluster) -> Result<(), Failure> {
    let leader = boot(cluster)?;
    let id = cluster.id(&leader);
    cluster.phase("the leader's time stops, and only its confirmations arrive; for all others seconds pass");
    let other_kinds = KINDS.into_iter().filter(|kind| *kind != RpcKind::ReadIndex).collect();
    for (from, to, kinds) in [(Some(id), None, other_kinds), (None, Some(id), Vec::new())] {
        cluster.rpc().inject(RpcFault { from, to, kinds, one_in: 1, effect: RpcEffect::DropRequest });
    }
    cluster.run_for(ms(50))?;
    let mut followers = others(cluster, &[&leader]);
    // One after the other, so that they do not split the vote. The last one can win only with the longer log.
    followers.sort_by_key(|node| cluster.durable_log(node).map(|log| log.next()));
    for follower in &followers {
        cluster.leap(follower, secs(3));
        cluster.run_for(ms(50))?;
    }
    for _ in 0..12 {
        for follower in &followers {
            cluster.order(Order::AppendAt { endpoint: cluster.endpoint(follower) });
        }
        cluster.order(Order::ReadAt { endpoint: cluster.endpoint(&leader) });
        cluster.run_for(ms(50))?;
    }
    let leaders = cluster.statuses().into_iter().filter_map(|(_, status)| status);
    let leaders = leaders.filter(|status| status.role() == millstream_client::NodeRole::Leader).count();
    require("a leader that has not noticed its successor", leaders == 2, cluster)?;
    cluster.rpc().clear();
    cluster.run_for(secs(2))?;
    repair_and_verify(cluster)
}

/// Both followers accept two entries, and their answers are delayed in order until another leader has acknowledged a
/// write. The first answer lets the old leader commit, so it sends a request that announces the commit. That request is
/// lost. A read at the old leader must not take the second answer for the answer to that request.
fn answers_delayed_across_an_election(cluster: &mut Cluster) -> Result<(), Failure> {
    let leader = boot(cluster)?;
    let (from, at_leader) = (cluster.id(&leader), cluster.endpoint(&leader));
    let followers = others(cluster, &[&leader]);
    // With further entries, the leader would send those instead of the announcement.
    cluster.suspend_clients(true);
    cluster.run_for(secs(4))?;

    cluster.phase("the followers accept two entries, and their answers are delayed");
    let delay = |to, ms| RpcFault {
        from: Some(from),
        to,
        kinds: vec![RpcKind::Append],
        one_in: 1,
        effect: RpcEffect::DelayAnswer { min_ms: ms, max_ms: ms },
    };
    let first_answer_at = cluster.elapsed() + secs(7);
    for (follower, ms) in followers.iter().zip([7_000, 7_500]) {
        cluster.rpc().inject(delay(Some(cluster.id(follower)), ms));
    }
    for _ in 0..2 {
        cluster.order(Order::AppendAt { endpoint: at_leader.clone() });
        cluster.run_for(ms(150))?;
    }

    cluster.phase("all requests from and to the leader are lost, and another leader acknowledges a write");
    cluster.rpc().clear();
    cluster.rpc().inject(delay(None, 50));
    for (from, to) in [(Some(from), None), (None, Some(from))] {
        cluster.rpc().inject(RpcFault { from, to, kinds: Vec::new(), one_in: 1, effect: RpcEffect::DropRequest });
    }
    let successor = other_leader(cluster, &leader)?;
    done(cluster, Order::AppendAt { endpoint: cluster.endpoint(&successor) })?;
    require("a write before the first delayed answer", cluster.elapsed() < first_answer_at, cluster)?;

    cluster.phase("the delayed answers arrive, and clients read at the old leader");
    cluster.run_for(first_answer_at - cluster.elapsed())?;
    for _ in 0..20 {
        cluster.order(Order::ReadAt { endpoint: at_leader.clone() });
        cluster.run_for(ms(50))?;
    }
    cluster.run_for(secs(2))?;
    cluster.suspend_clients(false);
    repair_and_verify(cluster)
}

/// Each sync of the followers' logs takes longer than several heartbeats. The leader keeps its quorum, and reads do not
/// wait for those syncs.
fn slow_disks_on_all_followers(cluster: &mut Cluster) -> Result<(), Failure> {
    const SYNC_MS: u64 = 600;
    let leader = boot(cluster)?;
    cluster.nemesis(format_args!("each sync of the followers takes {SYNC_MS} ms"));
    for follower in others(cluster, &[&leader]) {
        cluster.disk(&follower).inject(DiskFault::Stall { ms: SYNC_MS, area: Area::Log });
    }
    for _ in 0..30 {
        let read = cluster.order(Order::ReadAt { endpoint: cluster.endpoint(&leader) });
        cluster.run_for(ms(SYNC_MS / 2))?;
        let (result, leads) = (cluster.order_result(read), cluster.leader());
        cluster.record_check(Check::SlowDisksDoNotDelayReads);
        if !matches!(result, Some(Ok(_))) || leads.as_ref() != Some(&leader) {
            return Err(failure(Check::SlowDisksDoNotDelayReads, format!("{result:?}; {}", cluster.describe())));
        }
    }
    work_goes_on(cluster)?;
    repair_and_verify(cluster)
}
