//! Situations in which a single safeguard prevents a failure. Planted bugs disable such safeguards.

use std::time::Duration;

use millstream_node::world::RpcKind;

use super::Scenario;
use super::membership::{add, replace};
use super::tools::*;
use crate::checks::Check;
use crate::cluster::{CLIENTS, Cluster, Failure, Life, Setup, failure};
use crate::disk::{Area, DiskFault};
use crate::net::Links;
use crate::rpc::{KINDS, RpcEffect, RpcFault};
use crate::workload::Order;

pub(super) const VOTES_WAIT_FOR_SLOW_DISKS: Scenario =
    Scenario { name: "votes_wait_for_slow_disks", setup: coarse, run: votes_wait_for_slow_disks };
pub(super) const DAMAGED_LOG_DOES_NOT_VOTE: Scenario =
    Scenario { name: "damaged_log_does_not_vote", setup: one_segment, run: damaged_log_does_not_vote };
pub(super) const WIPED_NODE_DOES_NOT_VOTE: Scenario =
    Scenario { name: "wiped_node_does_not_vote", setup: coarse, run: wiped_node_does_not_vote };
pub(super) const LEARNER_WITH_FULL_DISK: Scenario =
    Scenario { name: "learner_and_follower_without_room", setup: spare_with_reserve, run: learner_with_full_disk };
pub(super) const QUERIES_WITHOUT_RESPONSE: Scenario =
    Scenario { name: "questions_between_nodes_without_answer", setup: coarse, run: queries_without_response };
pub(super) const DISPLACED_ENTRY_COMES_BACK: Scenario =
    Scenario { name: "displaced_entry_comes_back", setup: careless, run: displaced_entry_comes_back };
pub(super) const LEADER_CUT_OFF_AFTER_SENDING: Scenario =
    Scenario { name: "leader_cut_off_after_sending_entries", setup: coarse, run: leader_cut_off_after_sending };
pub(super) const CHECKPOINTS_WAIT_FOR_A_SLOW_LOG: Scenario =
    Scenario { name: "checkpoints_wait_for_a_slow_log", setup: short_log, run: checkpoints_wait_for_a_slow_log };
pub(super) const REPLICATION_RESUMES: Scenario =
    Scenario { name: "replication_resumes_after_a_lost_answer", setup: coarse, run: replication_resumes };
pub(super) const TORN_BATCHES: Scenario = Scenario { name: "torn_batches", setup: large_entries, run: torn_batches };

fn large_entries(setup: &mut Setup) {
    coarse(setup);
    setup.load.producers = 8;
    setup.load.large_one_in = 20;
}

fn careless(setup: &mut Setup) {
    coarse(setup);
    setup.load.careless = 6;
}

/// Keeps the whole log in one segment and in no checkpoint, so that it is read only at a restart.
fn one_segment(setup: &mut Setup) {
    coarse(setup);
    setup.nodes.segment_bytes = 16 << 20;
    setup.nodes.checkpoint_entries = 1_000_000;
    setup.nodes.dirty_bytes = 64 << 20;
    setup.nodes.scrub_bytes_per_second = 0;
}

fn spare_with_reserve(setup: &mut Setup) {
    short_log(setup);
    setup.nodes.spares = 1;
    setup.nodes.reserve_bytes = 8 << 20;
}

/// Disconnects `host` from `others`.
fn apart(links: &mut Links, host: &str, others: &[&str]) {
    for other in others {
        links.cut(host, other);
        links.cut(other, host);
    }
}

/// Fails `check` if there is a leader within several seconds.
fn no_leader(cluster: &mut Cluster, check: Check) -> Result<(), Failure> {
    cluster.run_for(secs(1))?;
    let has_leader = steps_until(cluster, secs(7), |cluster| cluster.leader().is_some())?;
    cluster.record_check(check);
    match has_leader {
        true => Err(failure(check, cluster.describe())),
        false => Ok(()),
    }
}

/// The leader is killed, and one of the two other nodes has a slow disk. Its vote counts only when it is durable. The
/// node loses power as soon as the other one leads.
fn votes_wait_for_slow_disks(cluster: &mut Cluster) -> Result<(), Failure> {
    boot(cluster)?;
    let mut elected = 0;
    for round in 0..12 {
        // The slow node may win an election itself.
        if 4 <= round && 0 < elected {
            break;
        }
        let leader = a_leader(cluster)?;
        let slow = any_other(cluster, &leader);
        let stall = 200 + cluster.rng.below(400);
        cluster.nemesis(format_args!("each sync of {slow} takes {stall} ms longer"));
        cluster.disk(&slow).inject(DiskFault::Stall { ms: stall, area: Area::Anywhere });
        set(cluster, &[&leader], Life::Dead)?;
        let other_leads = |cluster: &Cluster| cluster.leader().is_some_and(|it| it != slow && it != leader);
        if steps_until(cluster, secs(6), other_leads)? {
            elected += 1;
            set(cluster, &[&slow], Life::PoweredOff)?;
            cluster.run_for(ms(200))?;
        }
        cluster.disk(&slow).clear_faults();
        set(cluster, &[&leader, &slow], Life::Runs)?;
        cluster.run_for(secs(3))?;
        a_leader(cluster)?;
        work_goes_on(cluster)?;
    }
    require("a leader elected by a slow voter", 0 < elected, cluster)?;
    repair_and_verify(cluster)
}

/// Only the leader and one follower have the latest entries. The follower's synced log is damaged, and the leader is
/// killed. The follower restarts together with a node that was disconnected. The two must not elect a leader with an
/// incomplete log.
fn damaged_log_does_not_vote(cluster: &mut Cluster) -> Result<(), Failure> {
    let leader = boot(cluster)?;
    let away = any_other(cluster, &leader);
    let damaged = others(cluster, &[&leader, &away]);
    let Some(damaged) = damaged.first().cloned() else { return require("three nodes", false, cluster) };
    isolate(cluster, &away);
    cluster.run_for(secs(2))?;
    work_goes_on(cluster)?;
    cluster.nemesis(format_args!("bits in the log of {damaged} are flipped"));
    cluster.expect_stop(&damaged, Duration::MAX);
    let seed = cluster.rng.next_u64();
    cluster.disk(&damaged).inject(DiskFault::FlipBits { count: 4, seed, area: Area::Log });
    require("flipped bits", 0 < cluster.disk(&damaged).counters().bits_flipped, cluster)?;
    // A node cannot distinguish a damaged end of the log from an incomplete write, so more entries must follow.
    cluster.run_for(secs(1))?;
    work_goes_on(cluster)?;
    set(cluster, &[&leader, &damaged], Life::Dead)?;
    cluster.run_for(ms(100))?;
    heal(cluster);
    set(cluster, &[&damaged], Life::Runs)?;
    no_leader(cluster, Check::DamagedLogGivesNoVote)?;
    ensure(
        Check::DamageIsDetected,
        "a node that stops because of its damaged log",
        !cluster.take_stopped().is_empty(),
        cluster,
    )?;
    set(cluster, &[&leader], Life::Runs)?;
    a_leader(cluster)?;
    work_goes_on(cluster)?;
    replace(cluster, &damaged, 4)?;
    repair_and_verify(cluster)
}

/// Only the leader and one follower have the latest entries. The leader is killed, and the follower returns with an
/// empty disk under its old id. It must not elect a leader together with a node that was disconnected.
fn wiped_node_does_not_vote(cluster: &mut Cluster) -> Result<(), Failure> {
    let leader = boot(cluster)?;
    let away = any_other(cluster, &leader);
    let wiped = others(cluster, &[&leader, &away]);
    let Some(wiped) = wiped.first().cloned() else { return require("three nodes", false, cluster) };
    isolate(cluster, &away);
    cluster.run_for(secs(2))?;
    work_goes_on(cluster)?;
    set(cluster, &[&leader, &wiped], Life::Dead)?;
    let id = cluster.id(&wiped);
    cluster.join(&wiped, id)?;
    heal(cluster);
    no_leader(cluster, Check::WipedNodeGivesNoVote)?;
    cluster.phase("the leader comes back");
    set(cluster, &[&leader], Life::Runs)?;
    a_leader(cluster)?;
    work_goes_on(cluster)?;
    replace(cluster, &wiped, 4)?;
    repair_and_verify(cluster)
}

/// A learner and one voter have full disks. The majority of the voters has free space, so writes must continue.
fn learner_with_full_disk(cluster: &mut Cluster) -> Result<(), Failure> {
    boot(cluster)?;
    add(cluster, "n4", 4)?;
    work_goes_on(cluster)?;
    let leader = a_leader(cluster)?;
    let follower = others(cluster, &[&leader, "n4"]).into_iter().next().unwrap_or_default();
    for node in [&follower, "n4"] {
        let bytes_left = (5 << 20) + cluster.rng.below(2 << 20);
        cluster.nemesis(format_args!("{node} has room for {bytes_left} bytes"));
        cluster.disk(node).inject(DiskFault::Full { bytes_left });
    }
    cluster.run_for(secs(3))?;
    for _ in 0..3 {
        cluster.run_for(secs(1))?;
        work_goes_on(cluster)?;
    }
    cluster.phase("the leader has no room either, so a majority has none");
    let leader = a_leader(cluster)?;
    let refused = marks(cluster, "disk_full_refused");
    cluster.nemesis(format_args!("{leader} has little room"));
    cluster.disk(&leader).inject(DiskFault::Full { bytes_left: 6 << 20 });
    cluster.run_until(Check::FullDisksRefuseWrites, secs(20), |c| refused < marks(c, "disk_full_refused"))?;
    [&follower, "n4", &leader].iter().for_each(|node| cluster.disk(node).clear_faults());
    cluster.run_for(secs(3))?;
    work_goes_on(cluster)?;
    repair_and_verify(cluster)
}

/// Half of the calls for read indexes, digests and registration get no response for a while. No node may wait forever:
/// each must serve reads in the end.
fn queries_without_response(cluster: &mut Cluster) -> Result<(), Failure> {
    boot(cluster)?;
    let kinds = [RpcKind::ReadIndex, RpcKind::CompareDigest, RpcKind::Register];
    for effect in [RpcEffect::DropAnswer, RpcEffect::DropRequest] {
        cluster.nemesis(format_args!("half of the calls {kinds:?}: {effect:?}"));
        cluster.rpc().inject(RpcFault { from: None, to: None, kinds: kinds.to_vec(), one_in: 2, effect });
        cluster.run_for(secs(4))?;
        cluster.rpc().clear();
        cluster.run_for(secs(2))?;
        work_goes_on(cluster)?;
    }
    require("lost calls", 0 < cluster.rpc().counts().values().sum::<u64>(), cluster)?;
    repair_and_verify(cluster)
}

/// An entry that a new leader has displaced returns. The old leader truncated the entry and told its clients, but lost
/// power before the truncation was durable. The new leader is down, so the old leader and the third node commit the
/// entry after all.
fn displaced_entry_comes_back(cluster: &mut Cluster) -> Result<(), Failure> {
    boot(cluster)?;
    let mut back = 0;
    for _ in 0..5 {
        let old = a_leader(cluster)?;
        let rest = others(cluster, &[&old]);
        let vote = |cluster: &Cluster, node: &str| cluster.durable_log(node).and_then(|log| log.vote);
        let before = rest.iter().filter_map(|node| vote(cluster, node)).max();
        cluster.phase("the leader is isolated with all clients, and the latency between the other nodes is high");
        let mut links = Links::default();
        for node in &rest {
            apart(&mut links, node, &[CLIENTS]);
            // Only the probes pass. Without them, the old leader would end its calls before their entries are displaced.
            for (from, to) in [(&old, node), (node, &old)] {
                let (from, to) = (Some(cluster.id(from)), Some(cluster.id(to)));
                cluster.rpc().inject(RpcFault {
                    from,
                    to,
                    kinds: KINDS.to_vec(),
                    one_in: 1,
                    effect: RpcEffect::DropRequest,
                });
            }
            others(cluster, &[&old, node]).iter().for_each(|other| links.slow(node, other, ms(250)));
        }
        cluster.set_links(links);
        let elected = |cluster: &Cluster| {
            let leads = |node: &&String| {
                vote(cluster, node)
                    .is_some_and(|vote| vote.committed && Some(vote) > before && vote.leader.node == cluster.id(node))
            };
            rest.iter().find(leads).cloned()
        };
        steps_until(cluster, secs(20), |cluster| elected(cluster).is_some())?;
        let Some(new) = elected(cluster) else {
            return ensure(Check::LeaderIsReplaced, "a durable vote for it", false, cluster);
        };
        let third = others(cluster, &[&old, &new]);
        cluster.phase("the new leader reaches only the old one, whose disk is slow");
        let proposer = |cluster: &Cluster, index| cluster.durable_log(&old).and_then(|log| log.leader_of(index));
        let last = cluster.durable_log(&old).map_or(0, |log| log.next()).saturating_sub(1);
        let tail = proposer(cluster, last);
        let before = mark(cluster, &old, "log_truncated");
        cluster.disk(&old).inject(DiskFault::Stall { ms: 400, area: Area::Anywhere });
        let mut links = Links::default();
        third.iter().for_each(|node| apart(&mut links, node, &[&old, &new]));
        cluster.set_links(links);
        cluster.rpc().clear();
        let displaced = steps_until(cluster, secs(6), |c| before < mark(c, &old, "log_truncated"))?;
        // The clients are told, but the truncation is not durable. Clients that retry are refused and try again later.
        set(cluster, &[&new], Life::Dead)?;
        cluster.run_for(ms(15))?;
        set(cluster, &[&old], Life::Dead)?;
        cluster.run_for(ms(100))?;
        set(cluster, &[&old], Life::PoweredOff)?;
        cluster.disk(&old).clear_faults();
        cluster.run_for(ms(300))?;
        cluster.phase("the old leader and the third make a majority");
        heal(cluster);
        set(cluster, &[&old], Life::Runs)?;
        a_leader(cluster)?;
        cluster.run_for(secs(2))?;
        back += u64::from(displaced && tail.is_some() && proposer(cluster, last) == tail);
        set(cluster, &[&new], Life::Runs)?;
        cluster.run_for(secs(2))?;
        a_leader(cluster)?;
        work_goes_on(cluster)?;
    }
    require("displaced entries that return", 0 < back, cluster)?;
    repair_and_verify(cluster)
}

/// The followers store appends, and the leader is disconnected before it learns of that. Its successor commits them, so
/// the old leader must not tell its clients that they had no effect.
fn leader_cut_off_after_sending(cluster: &mut Cluster) -> Result<(), Failure> {
    boot(cluster)?;
    // Other entries would be sent first, and the appends would wait for the lost answers.
    cluster.suspend_clients(true);
    for _ in 0..2 {
        cluster.run_for(secs(4))?;
        let leader = a_leader(cluster)?;
        let next = |cluster: &Cluster, node: &str| cluster.durable_log(node).map_or(0, |log| log.next());
        let before = next(cluster, &leader);
        cluster.phase("the followers store entries, and their answers are lost");
        let (kinds, effect) = (vec![RpcKind::Append], RpcEffect::DropAnswer);
        cluster.rpc().inject(RpcFault { from: None, to: None, kinds, one_in: 1, effect });
        let append = cluster.order(Order::AppendAt { endpoint: cluster.endpoint(&leader) });
        let followers = others(cluster, &[&leader]);
        wait_for(cluster, "the followers store an entry", secs(1), |it| {
            followers.iter().all(|node| before < next(it, node))
        })?;
        cut_from_nodes(cluster, &leader);
        cluster.rpc().clear();
        other_leader(cluster, &leader)?;
        cluster.run_until(Check::OrderIsAnswered, secs(20), |it| it.order_result(append).is_some())?;
        require("an append that fails", matches!(cluster.order_result(append), Some(Err(_))), cluster)?;
        heal(cluster);
    }
    cluster.suspend_clients(false);
    repair_and_verify(cluster)
}

/// The log of each node in turn is slow. The other two commit without it, so it applies entries before they are durable in
/// its own log. Its checkpoints must wait for them.
fn checkpoints_wait_for_a_slow_log(cluster: &mut Cluster) -> Result<(), Failure> {
    boot(cluster)?;
    for node in cluster.nodes() {
        cluster.nemesis(format_args!("each sync of the log of {node} takes 400 ms longer"));
        cluster.disk(&node).inject(DiskFault::Stall { ms: 400, area: Area::Log });
        let before = mark(cluster, &node, "checkpoint_written");
        cluster.run_for(secs(3))?;
        cluster.disk(&node).clear_faults();
        cluster.run_for(secs(1))?;
        wait_for(cluster, "a checkpoint", secs(20), |it| before < mark(it, &node, "checkpoint_written"))?;
    }
    repair_and_verify(cluster)
}

/// One answer of a follower is lost, and nothing else fails. Only a deadline makes the leader send entries to it again.
fn replication_resumes(cluster: &mut Cluster) -> Result<(), Failure> {
    let leader = boot(cluster)?;
    let follower = any_other(cluster, &leader);
    cluster.nemesis(format_args!("an answer of {follower} is lost"));
    let (to, kinds) = (Some(cluster.id(&follower)), vec![RpcKind::Append]);
    cluster.rpc().inject(RpcFault { from: None, to, kinds, one_in: 1, effect: RpcEffect::DropAnswer });
    wait_for(cluster, "a lost answer", secs(5), |it| 0 < it.rpc().counts().values().sum::<u64>())?;
    cluster.rpc().clear();
    // The leader sends some entries without waiting for the answer.
    cluster.run_for(secs(8))?;
    let index = Some(cluster.applied_index());
    let applied = |cluster: &Cluster| cluster.witness().life(&follower).and_then(|life| life.applied);
    cluster.run_until(Check::NodesCatchUp, secs(20), |cluster| index <= applied(cluster))?;
    repair_and_verify(cluster)
}

/// All nodes lose power repeatedly while they write large batches. Any part of a batch may be durable, including its
/// start, but an incomplete batch must be ignored.
fn torn_batches(cluster: &mut Cluster) -> Result<(), Failure> {
    boot(cluster)?;
    let all = cluster.nodes();
    let torn = |cluster: &Cluster| cluster.disks().values().map(|disk| disk.writes_torn).sum::<u64>();
    let before = torn(cluster);
    for _ in 0..10 {
        cluster.run_until_writing(&all, 2)?;
        cycle(cluster, &all, Life::PoweredOff, ms(500))?;
        a_leader(cluster)?;
        let works = cluster.rng.duration(ms(300), ms(1_500));
        cluster.run_for(works)?;
    }
    require("torn writes", before < torn(cluster), cluster)?;
    repair_and_verify(cluster)
}
