//! The state of a cluster that was restored from a backup issues no delivery token or ticket of the old cluster.
#![allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]

use bytes::Bytes;
use millstream_streams::rows::NewCluster;
use millstream_streams::{
    ClusterHold, Command, EntryId, Proposal, Refusal, Reply, RowKey, SetHold, Settle, SettleAction, Settlement, State,
    Switch, describe,
};

use crate::support::{Store, redis_command};

const RESTORED_AT: u64 = 1_800_000_000_000_000;

#[derive(Default)]
struct Replica {
    state: State,
    store: Store,
    index: u64,
}

impl Replica {
    fn apply(&mut self, command: Command) -> Reply {
        self.index += 1;
        let proposal = Proposal { at_ms: 1_000, request: None, command, bytes_max: 0, users_at: 0 };
        self.state.apply(self.index, &proposal.encode(), &self.store, false).unwrap().outcome.unwrap()
    }

    fn send(&mut self, request: &str) -> Reply {
        self.apply(redis_command(0, request))
    }

    /// A new cluster from a backup of this one.
    fn restored(&mut self, restored_at: u64) -> Replica {
        self.store.checkpoint(&mut self.state);
        let (mut new_cluster, mut store) = (NewCluster::new("new", restored_at, true), Store::default());
        for (key, value) in &self.store.rows {
            store.rows.extend(new_cluster.convert(key, value.clone()).unwrap().map(|value| (key.clone(), value)));
        }
        store.rows.extend(new_cluster.finish());
        let state = store.restore();
        store.check(&state);
        Replica { state, store, index: restored_at }
    }

    /// Gives the group `g` a policy, delivers its next entry to `ada`, and returns the token.
    fn deliver(&mut self, stream: &str) -> u64 {
        self.send(&format!("XGROUP POLICY {stream} g LEASE 60000"));
        match self.send(&format!("XREADGROUP GROUP g ada COUNT 1 STREAMS {stream} >")) {
            Reply::Delivered(delivered) => delivered.streams[0].first_token.unwrap(),
            other => panic!("{other:?}"),
        }
    }

    fn acknowledge(&mut self, stream: &str, id: u64, token: u64) -> bool {
        let settlements =
            vec![Settlement { id: EntryId::new(id, 0), token: Some(token), action: SettleAction::Ack, delay_ms: None }];
        let (stream, group, consumer) = (stream.parse().unwrap(), "g".parse().unwrap(), "ada".parse().unwrap());
        match self.apply(Settle { stream, group, consumer, settlements }.into()) {
            Reply::Settled(settled) => settled.accepted[0],
            other => panic!("{other:?}"),
        }
    }

    fn schedule(&mut self, stream: &str) -> EntryId {
        match self.send(&format!("XSCHEDULE ADD {stream} AT 0 a b")) {
            Reply::EntryScheduled(scheduled) => scheduled.ticket,
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn only_the_tokens_in_the_backup_stay_valid() {
    let mut old = Replica::default();
    for request in ["XADD kept 1 a b", "XADD kept 2 a b", "XGROUP CREATE kept g 0", "XADD created 2 a b"] {
        old.send(request);
    }
    let in_backup = old.deliver("kept");
    let (mut first, mut second) = (old.restored(RESTORED_AT), old.restored(RESTORED_AT + 1_000));

    const STREAMS: [&str; 3] = ["kept", "created", "copied"];
    let deliver = |replica: &mut Replica| {
        replica.send("XGROUP CREATE created g 0");
        replica.send("COPY created copied");
        STREAMS.map(|stream| replica.deliver(stream))
    };
    let (of_old, of_first, of_second) = (deliver(&mut old), deliver(&mut first), deliver(&mut second));
    assert_eq!((of_old, of_first, of_second), ([1; 3], [RESTORED_AT; 3], [RESTORED_AT + 1_000; 3]));
    for (tokens, is_valid) in [(of_old, false), (of_first, false), (of_second, true)] {
        for (stream, token) in STREAMS.into_iter().zip(tokens) {
            assert_eq!(second.acknowledge(stream, 2, token), is_valid, "{stream} {token}");
        }
    }
    assert!(second.acknowledge("kept", 1, in_backup));
}

#[test]
fn tickets_count_from_the_index_of_the_restore() {
    let mut old = Replica::default();
    assert_eq!(old.schedule("kept"), EntryId::new(0, 1));
    let mut new = old.restored(RESTORED_AT);
    let numbers = ["kept", "kept", "created"].map(|stream| new.schedule(stream).seq - RESTORED_AT);
    assert_eq!(numbers, [1, 2, 1]);

    let mut next = new.restored(RESTORED_AT + 1_000);
    assert_eq!(next.schedule("kept").seq, RESTORED_AT + 1_001);
    match next.send(&format!("XSCHEDULE CANCEL kept 0-1 0-2 0-{}", RESTORED_AT + 3)) {
        Reply::ScheduledCancelled(done) => assert_eq!(done.cancelled, 1, "only the first one is in the backup"),
        other => panic!("{other:?}"),
    }
}

#[test]
fn the_row_with_the_origin_stays_readable() {
    let new = Replica::default().restored(RESTORED_AT);
    assert_eq!(new.state.cluster_id(), Some("new"));
    let (key, value) = (RowKey::from_bytes([20]), Bytes::from_static(b"\x01\x81\x1b\x00\x06\x65\x17\x28\x98\x80\x00"));
    assert_eq!(new.store.rows[&key], value);
    assert_eq!(describe(&key, &value).unwrap(), "Origin = [restored_at: 1800000000000000]");
}

#[test]
fn a_hold_refuses_writes_after_a_restart_but_not_in_the_next_cluster() {
    let mut old = Replica::default();
    old.send("XADD s 1 a b");
    let switch =
        Switch { successor_id: "new".into(), standby: "b:1".into(), stopped_at: 0, is_final: false, found_by: None };
    old.apply(SetHold { expected: None, hold: Some(ClusterHold::Switch(switch.clone())) }.into());
    old.apply(SetHold { expected: Some(ClusterHold::Forming), hold: None }.into());
    old.restored(RESTORED_AT).send("XADD s 2 a b");

    let mut state = old.store.restore();
    assert_eq!(state.switch(), Some(&Switch { stopped_at: 2, ..switch }));
    for (index, request) in (4..).zip(["XADD s 2 a b", "XCFGSET s IDMP-MAXSIZE 5", "FLUSHALL"]) {
        let proposal =
            Proposal { at_ms: 1_000, request: None, command: redis_command(0, request), bytes_max: 0, users_at: 0 };
        assert_eq!(state.apply(index, &proposal.encode(), &old.store, false).unwrap().outcome, Err(Refusal::Held));
    }
}
