//! The leader fires timers.

use std::time::Duration;

use millstream_node::replica::Leadership;
use millstream_streams::{Append, Command, ConfigureStream, Fields, NewId, Outcome, Retention, StreamName};

use crate::support::{Cluster, TIMEOUT, run};

fn orders() -> StreamName {
    StreamName::new("orders").expect("valid")
}

fn propose(cluster: &Cluster, command: impl Into<Command>) -> Outcome {
    run(cluster.server(cluster.leader()).replica().writes().propose(None, command.into())).expect("committed").outcome
}

/// Appends an entry that expires after `max_age_ms`.
fn append_with_retention(cluster: &Cluster, max_age_ms: u64) {
    let retention = Some(Retention { max_age_ms: Some(max_age_ms), ..Retention::default() });
    let (idempotency_duration_s, idempotency_keys_max) = (None, None);
    let configure = ConfigureStream {
        stream: orders(),
        create_stream: true,
        idempotency_duration_s,
        idempotency_keys_max,
        retention,
    };
    propose(cluster, configure).expect("configured");
    let fields = Fields::from_pairs([("f", "v")]).expect("valid");
    let (trim, idempotency, defaults) = (None, None, None);
    propose(
        cluster,
        Append {
            stream: orders(),
            id: NewId::Auto,
            fields,
            no_create: false,
            trim,
            idempotency,
            defaults,
            if_key_last_id: None,
        },
    )
    .expect("appended");
}

fn wait_until_trimmed(cluster: &Cluster) {
    for id in cluster.running() {
        let info = || cluster.server(id).replica().with_state(|state| state.stream_info(&orders()));
        // The stream is also empty on a node that has not applied the append yet.
        cluster.eventually("the entry is trimmed", || info().ok().filter(|it| (it.entries_added, it.length) == (1, 0)));
    }
}

#[test]
fn the_next_leader_fires_a_timer_and_then_writes_nothing() {
    let mut cluster = Cluster::start(3, |_| ());
    append_with_retention(&cluster, 1_500);
    cluster.kill(cluster.leader());
    wait_until_trimmed(&cluster);
    let replica = cluster.server(cluster.leader()).replica();
    let before = replica.with_state(|state| (state.applied_index(), state.timers().count()));
    std::thread::sleep(Duration::from_millis(1_500));
    assert_eq!(replica.with_state(|state| (state.applied_index(), 0)), before);
}

/// The task that fires the timers waits in this way when it finds that its node does not lead.
#[test]
fn a_task_that_has_seen_a_short_loss_of_the_majority_learns_of_its_end() {
    let cluster = Cluster::start(3, |_| ());
    // In most rounds, the loss begins and ends between two of the node's periodic checks.
    for _ in 0..5 {
        let leader = cluster.leader();
        let replica = cluster.server(leader).replica();
        let frozen: Vec<_> = (1..=3).filter(|id| *id != leader).map(|id| cluster.freeze(id)).collect();
        run(async {
            let changed = loop {
                let changed = replica.leader().changed();
                if !matches!(replica.leader().current(), Leadership::Leader { .. }) {
                    break changed;
                }
                tokio::time::sleep(Duration::from_millis(1)).await;
            };
            drop(frozen);
            // Otherwise an election has come before the freeze, and nothing needs to change.
            if cluster.leader() == leader {
                tokio::time::timeout(TIMEOUT / 2, changed).await.expect("the task is woken");
            }
        });
    }
}
