//! Lost responses to clients, and clients that compete for entries.

use std::collections::BTreeSet;

use super::Scenario;
use super::tools::*;
use crate::cluster::{CLIENTS, Cluster, Failure, Life, Setup};
use crate::history::{Action, Id, Outcome};
use crate::net::Links;

pub(super) const ANSWERS_TO_CLIENTS_LOST: Scenario =
    Scenario { name: "answers_to_all_clients_lost", setup: coarse, run: answers_to_clients_lost };
pub(super) const GROUP_READS_WITHOUT_ANSWER: Scenario =
    Scenario { name: "group_reads_without_answer", setup: many_consumers, run: group_reads_without_answer };
pub(super) const CLAIM_RACING_AN_ACK: Scenario =
    Scenario { name: "claim_racing_an_ack", setup: impatient, run: claim_racing_an_ack };
pub(super) const REPEAT_ACROSS_A_SNAPSHOT: Scenario =
    Scenario { name: "repeat_answered_after_a_snapshot", setup: shortest_log, run: repeat_across_a_snapshot };
pub(super) const KEYS_WITHOUT_ANSWER: Scenario =
    Scenario { name: "group_reads_with_request_keys", setup: consumers_with_keys, run: group_reads_without_answer };
pub(super) const KEYS_ACROSS_A_SNAPSHOT: Scenario =
    Scenario { name: "request_keys_after_a_snapshot", setup: producers_with_keys, run: repeat_across_a_snapshot };

fn consumers_with_keys(setup: &mut Setup) {
    many_consumers(setup);
    setup.load.has_plain_stubs = true;
}

fn producers_with_keys(setup: &mut Setup) {
    shortest_log(setup);
    setup.load.has_plain_stubs = true;
}

fn many_consumers(setup: &mut Setup) {
    coarse(setup);
    setup.load.consumers = 6;
    setup.load.idle_min_ms = 3_000;
}

fn impatient(setup: &mut Setup) {
    coarse(setup);
    setup.nodes.latency_ms_max = 40;
    setup.load.consumers = 5;
    setup.load.claimers = 4;
    setup.load.idle_min_ms = 80;
}

fn shortest_log(setup: &mut Setup) {
    short_log(setup);
    setup.nodes.checkpoint_entries = 1;
    setup.nodes.entries_kept = 20;
    setup.nodes.transfer_bytes_kept = 0;
    setup.load.producers = 8;
}

/// Repeatedly loses all responses to clients for some seconds. The commands take effect, and the clients' retries must
/// not apply them again.
fn answers_to_clients_lost(cluster: &mut Cluster) -> Result<(), Failure> {
    boot(cluster)?;
    let unknown = cluster.tally().unknown;
    for _ in 0..4 {
        cluster.phase("all responses to clients are lost");
        let (nodes, repeats) = (cluster.nodes(), marks(cluster, "dedup_hit"));
        one_way(cluster, &nodes, &[CLIENTS]);
        let away = cluster.rng.duration(ms(500), secs(6));
        cluster.run_for(away)?;
        heal(cluster);
        cluster.run_for(secs(6))?;
        work_goes_on(cluster)?;
        require("repeated requests", repeats < marks(cluster, "dedup_hit"), cluster)?;
    }
    require("unknown outcomes", unknown < cluster.tally().unknown, cluster)?;
    repair_and_verify(cluster)
}

/// Loses the responses to group reads. The delivered entries must appear in the pending list of their consumer, or be
/// claimed by others.
fn group_reads_without_answer(cluster: &mut Cluster) -> Result<(), Failure> {
    boot(cluster)?;
    for round in 1..=30 {
        let nodes = cluster.nodes();
        one_way(cluster, &nodes, &[CLIENTS]);
        let away = cluster.rng.duration(ms(300), secs(3));
        cluster.run_for(away)?;
        heal(cluster);
        cluster.run_for(secs(5))?;
        work_goes_on(cluster)?;
        // Most responses still arrive late, so a seed may need more rounds.
        if 5 <= round && has_lost_delivery(cluster) {
            break;
        }
    }
    require("deliveries found in pending lists only", has_lost_delivery(cluster), cluster)?;
    repair_and_verify(cluster)
}

/// Whether a client has received an entry from a pending list that no group read has returned.
fn has_lost_delivery(cluster: &Cluster) -> bool {
    let (mut delivered, mut found) = (BTreeSet::<Id>::new(), BTreeSet::<Id>::new());
    for call in cluster.history().calls() {
        let Some(Outcome::Delivered { entries, .. }) = call.outcome() else { continue };
        let ids = entries.iter().map(|entry| entry.id);
        match call.action {
            Action::ReadGroup { .. } => delivered.extend(ids),
            _ => found.extend(ids),
        }
    }
    !found.is_subset(&delivered)
}

/// Consumers claim entries while their owner acknowledges them. One of the two succeeds, and both responses must be
/// correct.
fn claim_racing_an_ack(cluster: &mut Cluster) -> Result<(), Failure> {
    boot(cluster)?;
    for _ in 0..3 {
        cluster.run_for(secs(4))?;
        let leader = a_leader(cluster)?;
        cycle(cluster, &[leader], Life::Dead, secs(1))?;
        a_leader(cluster)?;
        work_goes_on(cluster)?;
    }
    let calls = cluster.history().calls();
    let too_late = calls.iter().filter(|call| {
        let asked = call.action.acknowledges().map(|(_, ids)| ids.len() as u64);
        let done = call.outcome().and_then(Outcome::acknowledged);
        matches!((asked, done), (Some(asked), Some(done)) if done < asked)
    });
    require("acknowledgements after a claim", 0 < too_late.count(), cluster)?;
    require("claimed entries", 20 < marks(cluster, "claim_took"), cluster)?;
    repair_and_verify(cluster)
}

/// Requests take effect, but their responses are lost. A follower gets their effect only through a snapshot. Then the
/// leader is killed, and the follower must answer the retries from the session records in the snapshot.
fn repeat_across_a_snapshot(cluster: &mut Cluster) -> Result<(), Failure> {
    boot(cluster)?;
    let mut across = 0;
    for _ in 0..4 {
        let leader = a_leader(cluster)?;
        let behind = any_other(cluster, &leader);
        cluster.phase("all responses to clients are lost, and a follower is disconnected");
        isolate(cluster, &behind);
        cluster.run_for(ms(500))?;
        let done = cluster.durable_log(&leader).map_or(0, |log| log.next());
        let nodes = cluster.nodes();
        let mut silent = Links::default();
        nodes.iter().for_each(|node| silent.cut(node, CLIENTS));
        let mut away = silent.clone();
        for other in nodes.iter().filter(|node| **node != behind) {
            away.cut(&behind, other);
            away.cut(other, &behind);
        }
        cluster.nemesis(format_args!("all responses to clients are lost; {behind} stays disconnected"));
        cluster.set_links(away);
        // Requests made now take effect, but the follower does not receive them.
        cluster.run_for(ms(700))?;
        let installed = mark(cluster, &behind, "snapshot_installed");
        cluster.nemesis(format_args!("all responses to clients are lost; {behind} is connected again"));
        cluster.set_links(silent);
        let is_there = |cluster: &Cluster| installed < mark(cluster, &behind, "snapshot_installed");
        if !steps_until(cluster, secs(6), is_there)? {
            heal(cluster);
            cluster.run_for(secs(5))?;
            continue;
        }
        let snapshot = cluster.witness().life(&behind).and_then(|life| life.applied).unwrap_or_default();
        cluster.phase("the leader is killed, and clients receive responses again");
        set(cluster, &[&leader], Life::Dead)?;
        heal(cluster);
        other_leader(cluster, &leader)?;
        cluster.run_for(secs(8))?;
        set(cluster, &[&leader], Life::Runs)?;
        work_goes_on(cluster)?;
        let repeats = cluster.witness().repeats().into_iter();
        across += repeats.filter(|(first, again)| done <= *first && *first <= snapshot && snapshot < *again).count();
    }
    require("a repeat whose first attempt is in a snapshot", 0 < across, cluster)?;
    repair_and_verify(cluster)
}
