//! RESP clients of followers, and faults of the calls that the followers make to the leader for them.
//!
//! All clients use RESP if possible, so acknowledgements and unknown outcomes in the history come from the RESP server.

use std::collections::BTreeSet;

use millstream_node::world::RpcKind;

use super::Scenario;
use super::tools::*;
use crate::cluster::{Cluster, Failure, Life, Setup};
use crate::history::{Action, Call, Outcome};
use crate::net::Links;
use crate::rpc::{RpcEffect, RpcFault};
use crate::workload::Order;

pub(super) const LEADER_KILLED_UNDER_PRODUCERS: Scenario =
    Scenario { name: "resp_leader_killed_under_producers", setup: resp_clients, run: leader_killed_under_producers };
pub(super) const ANSWERS_OF_THE_LEADER_LOST: Scenario =
    Scenario { name: "resp_answers_of_the_leader_lost", setup: resp_clients, run: answers_of_the_leader_lost };
pub(super) const COMMANDS_WITHOUT_ANSWER: Scenario =
    Scenario { name: "resp_commands_without_answer", setup: resp_clients, run: commands_without_answer };
pub(super) const FOLLOWER_ISOLATED_THEN_POWER_LOSS: Scenario =
    Scenario { name: "resp_follower_isolated_then_power_loss", setup: patient, run: follower_isolated_then_power_loss };
pub(super) const LATE_COMMANDS_AFTER_A_CHANGE: Scenario =
    Scenario { name: "resp_late_commands_after_a_change", setup: resp_clients, run: late_commands_after_a_change };
pub(super) const READERS_WAIT_ACROSS_A_CHANGE: Scenario =
    Scenario { name: "resp_readers_wait_across_a_change", setup: waiting, run: readers_wait_across_a_change };

pub(super) const LATE_READS_AFTER_A_CHANGE: Scenario =
    Scenario { name: "resp_late_reads_after_a_change", setup: waiting, run: late_reads_after_a_change };

pub(super) const LATE_READS_WITHOUT_TRAFFIC: Scenario =
    Scenario { name: "resp_late_reads_while_little_happens", setup: little_traffic, run: late_reads_without_traffic };

pub(super) const PIPELINES_UNDER_FAULTS: Scenario =
    Scenario { name: "resp_pipelines_under_faults", setup: pipelining, run: pipelines_under_faults };

pub(super) const APPENDS_TO_FULL_STREAMS: Scenario =
    Scenario { name: "resp_appends_to_full_streams", setup: full_streams, run: appends_to_full_streams };

/// Clients abandon no calls and have no short deadlines, so that unknown outcomes are caused by nodes.
fn resp_clients(setup: &mut Setup) {
    coarse(setup);
    setup.load.resp_one_in = 1;
    setup.load.producers = 6;
    setup.load.leave_one_in = 0;
    setup.load.hurry_one_in = 0;
    setup.load.pause_max_ms = 60;
}

fn patient(setup: &mut Setup) {
    resp_clients(setup);
    setup.load.producers = 10;
}

fn pipelining(setup: &mut Setup) {
    resp_clients(setup);
    (setup.load.producers, setup.load.pipeliners) = (1, 5);
}

fn full_streams(setup: &mut Setup) {
    resp_clients(setup);
    (setup.load.producers, setup.load.full_stream_clients) = (1, Some(8));
}

/// Few appends and many consumers, so that group reads block.
fn waiting(setup: &mut Setup) {
    resp_clients(setup);
    setup.load.producers = 1;
    setup.load.careless = 0;
    setup.load.small_streams = 0;
    setup.load.consumers = 8;
    setup.load.claimers = 0;
    setup.load.pause_max_ms = 400;
    setup.load.wait_unit_ms = 700;
}

/// So little traffic that the session of a group read is rarely used again soon after it.
fn little_traffic(setup: &mut Setup) {
    waiting(setup);
    let load = &mut setup.load;
    (load.consumers, load.readers) = (2, 1);
    (load.keyed, load.guarded, load.tailers, load.trimmers, load.deleters, load.changers) = (0, 0, 0, 0, 0, 0);
    (load.pause_max_ms, load.wait_unit_ms) = (2_000, 50);
}

fn rpc_faults(cluster: &Cluster, name: &str) -> u64 {
    cluster.rpc().counts().get(name).copied().unwrap_or_default()
}

/// Count of a mark of the RESP clients.
fn noted(cluster: &Cluster, mark: &str) -> u64 {
    cluster.marks().counts().get(mark).copied().unwrap_or_default()
}

/// The calls since the `from`-th, in order.
fn since(cluster: &Cluster, from: usize) -> Vec<Call> {
    cluster.history().calls().split_off(from)
}

fn made(cluster: &Cluster) -> usize {
    cluster.history().calls().len()
}

/// Number of entries in appends that were not acknowledged, and how many of these entries were seen. The checkers
/// verify that an error was correct.
fn not_acknowledged(calls: &[Call]) -> (usize, usize) {
    let is_error = |outcome: &Outcome| matches!(outcome, Outcome::Unknown(_) | Outcome::NothingChanged { .. });
    let open = calls.iter().filter(|call| call.outcome().is_some_and(is_error));
    let open: BTreeSet<&[u8]> = open.flat_map(|call| call.action.puts()).map(|put| &put.content[..]).collect();
    let read = calls.iter().flat_map(|call| match call.outcome() {
        Some(Outcome::Read { entries, .. } | Outcome::Delivered { entries, .. }) => &entries[..],
        _ => &[],
    });
    let seen: BTreeSet<&[u8]> = read.map(|entry| &entry.content[..]).filter(|content| open.contains(content)).collect();
    (open.len(), seen.len())
}

/// Number of requests that a session answered from its record.
fn repeats(cluster: &Cluster) -> u64 {
    marks(cluster, "dedup_hit")
}

/// The leader is killed repeatedly while producers append through all nodes. Followers send the commands to the next
/// leader with the same sequence numbers, so only clients of the killed node get unknown outcomes.
fn leader_killed_under_producers(cluster: &mut Cluster) -> Result<(), Failure> {
    boot(cluster)?;
    let (mut answered, mut asked_again) = (0, 0);
    for _ in 0..5 {
        let leader = a_leader(cluster)?;
        let followers = others(cluster, &[&leader]);
        let again = |cluster: &Cluster| followers.iter().map(|node| mark(cluster, node, "asked_again")).sum::<u64>();
        let (before, from) = (again(cluster), made(cluster));
        cluster.phase(&format!("{leader} is killed, and producers use the other nodes"));
        set(cluster, &[&leader], Life::Dead)?;
        other_leader(cluster, &leader)?;
        cluster.run_for(secs(2))?;
        asked_again += again(cluster) - before;
        let appended = |call: &&Call| matches!(call.outcome(), Some(Outcome::Appended(_)));
        answered += since(cluster, from).iter().filter(appended).count();
        set(cluster, &[&leader], Life::Runs)?;
        cluster.run_for(secs(3))?;
        work_goes_on(cluster)?;
    }
    require("appends acknowledged during changes of the leader", 20 < answered, cluster)?;
    require("commands repeated at another leader", 3 < asked_again, cluster)?;
    repair_and_verify(cluster)
}

/// The leader executes the commands of followers, but most of its responses are lost. When they are repeated with the
/// same sequence number, the session must answer from its record.
fn answers_of_the_leader_lost(cluster: &mut Cluster) -> Result<(), Failure> {
    boot(cluster)?;
    for one_in in [2, 1, 3] {
        let (lost, before, again) =
            (rpc_faults(cluster, "rpc answer dropped"), repeats(cluster), marks(cluster, "asked_again"));
        let answered = noted(cluster, "resp_answered");
        cluster.phase(&format!("one response in {one_in} to followers is lost"));
        let kinds = vec![RpcKind::Execute];
        cluster.rpc().inject(RpcFault { from: None, to: None, kinds, one_in, effect: RpcEffect::DropAnswer });
        cluster.run_for(secs(6))?;
        cluster.rpc().clear();
        cluster.run_for(secs(3))?;
        require("lost responses", lost + 5 < rpc_faults(cluster, "rpc answer dropped"), cluster)?;
        require("requests answered from the session's record", before + 5 < repeats(cluster), cluster)?;
        require("repeated commands", again + 5 < marks(cluster, "asked_again"), cluster)?;
        require("calls with a response", answered + 20 < noted(cluster, "resp_answered"), cluster)?;
        work_goes_on(cluster)?;
    }
    repair_and_verify(cluster)
}

/// The leader executes the commands of followers, but its responses arrive after their timeout. Clients must not be
/// told that the commands had no effect.
fn commands_without_answer(cluster: &mut Cluster) -> Result<(), Failure> {
    boot(cluster)?;
    let start = made(cluster);
    for _ in 0..3 {
        cluster.phase("responses to followers are too late");
        let effect = RpcEffect::DelayAnswer { min_ms: 6_000, max_ms: 9_000 };
        cluster.rpc().inject(RpcFault { from: None, to: None, kinds: vec![RpcKind::Execute], one_in: 2, effect });
        cluster.run_for(secs(5))?;
        cluster.rpc().clear();
        cluster.run_for(secs(6))?;
        work_goes_on(cluster)?;
    }
    let (_, done) = not_acknowledged(&since(cluster, start));
    require("appends that took effect without an acknowledgement", 5 < done, cluster)?;
    repair_and_verify(cluster)
}

/// A node without a leader answers CLUSTERDOWN, and LOADING on new connections once it has disconnected a client.
fn errors_without_leader(cluster: &Cluster) -> u64 {
    noted(cluster, "resp_clusterdown") + noted(cluster, "resp_loading")
}

/// A follower cannot receive from the other nodes, so its commands take effect but their responses are lost. Then it
/// loses power. The outcome stays unknown for its clients, and each command takes effect at most once.
fn follower_isolated_then_power_loss(cluster: &mut Cluster) -> Result<(), Failure> {
    boot(cluster)?;
    let (start, mut refused) = (made(cluster), 0);
    for deaf in [true, false, true] {
        let leader = a_leader(cluster)?;
        let follower = any_other(cluster, &leader);
        cluster.phase(&format!("{follower} is isolated while it processes commands"));
        let mut links = Links::default();
        for other in others(cluster, &[&follower]) {
            links.cut(&other, &follower);
            if !deaf {
                links.cut(&follower, &other);
            }
        }
        cluster.nemesis(format_args!("{follower} receives nothing from other nodes; it can send: {deaf}"));
        cluster.set_links(links);
        let stay = cluster.rng.duration(ms(600), secs(3));
        cluster.run_for(stay)?;
        let down = errors_without_leader(cluster);
        set(cluster, &[&follower], Life::PoweredOff)?;
        heal(cluster);
        cluster.run_for(secs(6))?;
        set(cluster, &[&follower], Life::Runs)?;
        cluster.run_for(secs(2))?;
        work_goes_on(cluster)?;
        // Isolated for longer than the leader timeout: each command fails with no effect or an unknown outcome.
        let leader = a_leader(cluster)?;
        let follower = any_other(cluster, &leader);
        cluster.phase(&format!("{follower} is isolated with its clients"));
        cut_from_nodes(cluster, &follower);
        cluster.run_for(secs(9))?;
        refused += errors_without_leader(cluster) - down;
        cycle(cluster, &[follower], Life::PoweredOff, secs(2))?;
        heal(cluster);
        cluster.run_for(secs(3))?;
        work_goes_on(cluster)?;
    }
    // The longest timeout of a client.
    cluster.run_for(secs(6))?;
    let (open, done) = not_acknowledged(&since(cluster, start));
    require("appends without an acknowledgement", 5 < open, cluster)?;
    require("appends that took effect without an acknowledgement", 0 < done && done < open, cluster)?;
    require("errors without an effect at an isolated node", 3 < refused, cluster)?;
    repair_and_verify(cluster)
}

/// Commands of followers are delayed or repeated across a change of the leader. A command that took effect before must
/// not take effect again.
fn late_commands_after_a_change(cluster: &mut Cluster) -> Result<(), Failure> {
    boot(cluster)?;
    let effects = [
        RpcEffect::Replay { min_ms: 200, max_ms: 6_000 },
        RpcEffect::DelayRequest { min_ms: 500, max_ms: 6_000 },
        RpcEffect::DelayAnswer { min_ms: 500, max_ms: 6_000 },
    ];
    let again = repeats(cluster);
    for effect in effects {
        let names = ["rpc request replayed", "rpc request delayed", "rpc answer delayed"];
        let count = |cluster: &Cluster| names.iter().map(|name| rpc_faults(cluster, name)).sum::<u64>();
        let before = count(cluster);
        cluster.phase(&format!("commands of followers: {effect:?}"));
        cluster.rpc().inject(RpcFault { from: None, to: None, kinds: vec![RpcKind::Execute], one_in: 3, effect });
        for _ in 0..3 {
            cluster.run_for(secs(2))?;
            let leader = a_leader(cluster)?;
            cycle(cluster, std::slice::from_ref(&leader), Life::Dead, secs(1))?;
            cluster.run_for(secs(4))?;
            a_leader(cluster)?;
        }
        cluster.rpc().clear();
        require("delayed or repeated commands", before + 10 < count(cluster), cluster)?;
        cluster.run_for(secs(6))?;
        work_goes_on(cluster)?;
    }
    require("requests answered from the session's record", again + 10 < repeats(cluster), cluster)?;
    repair_and_verify(cluster)
}

/// Group reads block at followers when the leader is killed. They must queue at the next leader and get entries there.
fn readers_wait_across_a_change(cluster: &mut Cluster) -> Result<(), Failure> {
    readers_wait(cluster, false)
}

/// As [`readers_wait_across_a_change`], with earlier group reads that arrive late at the next leader. If the consumer
/// was already told that there are no entries, they must deliver nothing. If the response to a delivery was lost, a
/// repeat must return the same entries.
fn late_reads_after_a_change(cluster: &mut Cluster) -> Result<(), Failure> {
    readers_wait(cluster, true)
}

fn readers_wait(cluster: &mut Cluster, are_late: bool) -> Result<(), Failure> {
    boot(cluster)?;
    let mut across = 0;
    let has_ruled_out = |cluster: &Cluster| 3 < marks(cluster, "late_delivery_ruled_out");
    for round in 0..24 {
        // While the producer appends, a wait rarely ends empty. So the last rounds have no new calls during the failover.
        let is_quiet = 8 <= round;
        if is_quiet && (are_late || has_ruled_out(cluster)) {
            break;
        }
        let leader = a_leader(cluster)?;
        let is_long = |action: &Action| matches!(action, Action::ReadGroup { wait_ms: 3_000.., .. });
        let waiting = |cluster: &Cluster| {
            let calls = cluster.history().calls().into_iter();
            calls
                .filter(|call| is_long(&call.action) && call.response.is_none())
                .map(|call| call.made)
                .collect::<Vec<_>>()
        };
        wait_for(cluster, "readers wait", secs(20), |cluster| 2 < waiting(cluster).len())?;
        let waiting = waiting(cluster);
        if are_late {
            let replay = RpcEffect::Replay { min_ms: 200, max_ms: 6_000 };
            let effect = if round % 2 == 0 { replay } else { RpcEffect::DropAnswer };
            let kinds = vec![RpcKind::Execute];
            cluster.rpc().inject(RpcFault { from: None, to: None, kinds, one_in: 2, effect });
        }
        cluster.phase(&format!("{leader} is killed while {} group reads block", waiting.len()));
        cluster.suspend_clients(is_quiet);
        set(cluster, &[&leader], Life::Dead)?;
        other_leader(cluster, &leader)?;
        // The longest wait is 6.3 s.
        cluster.run_for(secs(if is_quiet { 7 } else { 3 }))?;
        cluster.suspend_clients(false);
        set(cluster, &[&leader], Life::Runs)?;
        cluster.rpc().clear();
        let calls = cluster.history().calls();
        let served = |call: &&Call| matches!(call.outcome(), Some(Outcome::Delivered { .. }));
        across += calls.iter().filter(|call| waiting.contains(&call.made)).filter(served).count();
        cluster.run_for(secs(2))?;
        work_goes_on(cluster)?;
    }
    require("group reads answered by the next leader", 3 < across, cluster)?;
    if are_late {
        require("repeated group reads", 10 < rpc_faults(cluster, "rpc request replayed"), cluster)?;
        require("lost deliveries", 10 < rpc_faults(cluster, "rpc answer dropped"), cluster)?;
    } else {
        require("group reads without a result whose sequence number was used up", has_ruled_out(cluster), cluster)?;
    }
    repair_and_verify(cluster)
}

/// Half of the group reads are repeated, and the first attempt arrives just after the consumer was told that there are
/// no entries. Entries appended in the meantime must stay new.
///
/// This found that such a late attempt delivered entries to a consumer that did not know of them, since an empty result
/// is not recorded in the session. The follower now uses up the sequence number before it answers.
fn late_reads_without_traffic(cluster: &mut Cluster) -> Result<(), Failure> {
    boot(cluster)?;
    let effect = RpcEffect::Replay { min_ms: 1_000, max_ms: 1_600 };
    cluster.rpc().inject(RpcFault { from: None, to: None, kinds: vec![RpcKind::Execute], one_in: 2, effect });
    cluster.run_for(secs(400))?;
    cluster.rpc().clear();
    require("repeated group reads", 100 < rpc_faults(cluster, "rpc request replayed"), cluster)?;
    require("repeated commands", 100 < marks(cluster, "asked_again"), cluster)?;
    repair_and_verify(cluster)
}

/// Clients send pipelines of reads and writes to all nodes, while answers are lost, a follower is isolated, and leaders are
/// killed.
fn pipelines_under_faults(cluster: &mut Cluster) -> Result<(), Failure> {
    boot(cluster)?;
    for effect in [RpcEffect::DropAnswer, RpcEffect::Replay { min_ms: 200, max_ms: 3_000 }] {
        cluster.phase(&format!("pipelines of followers: {effect:?}"));
        cluster.rpc().inject(RpcFault { from: None, to: None, kinds: vec![RpcKind::Execute], one_in: 4, effect });
        cluster.run_for(secs(3))?;
        let leader = a_leader(cluster)?;
        cycle(cluster, std::slice::from_ref(&leader), Life::Dead, secs(2))?;
        cluster.rpc().clear();
        cluster.run_for(secs(3))?;
        let leader = a_leader(cluster)?;
        let follower = any_other(cluster, &leader);
        cluster.phase(&format!("{follower} is isolated with its clients"));
        cut_from_nodes(cluster, &follower);
        cluster.run_for(secs(2))?;
        heal(cluster);
        cluster.run_for(secs(2))?;
        work_goes_on(cluster)?;
    }
    require("pipelines in the log", 50 < marks(cluster, "pipeline_applied"), cluster)?;
    require("requests answered from the session's record", 5 < repeats(cluster), cluster)?;
    repair_and_verify(cluster)
}

/// Appends that a quota or a capacity refuses share log entries with those that need no room, before and after a change of leaders.
fn appends_to_full_streams(cluster: &mut Cluster) -> Result<(), Failure> {
    let leader = boot(cluster)?;
    done(cluster, Order::SetSmallestQuota("full:quota"))?;
    cluster.run_for(secs(2))?;
    cycle(cluster, &[leader], Life::Dead, secs(2))?;
    cluster.run_for(secs(3))?;
    require("refused appends", 20 < noted(cluster, "quota_full").min(noted(cluster, "capacity_full")), cluster)?;
    require("commands of several clients in one entry", 0 < marks(cluster, "commands_batched"), cluster)?;
    repair_and_verify(cluster)
}
