//! Commands of the state machine: the application of encoded proposals.

use bytes::Bytes;
use millstream_streams::*;

use crate::{OPERATIONS, counted};

/// Entries that a group read returns, and ids that an acknowledgement names.
const COUNT: u64 = 10;
const AT_MS: u64 = 1_800_000_000_000;

/// A state with one stream, one group, and a session.
pub(crate) struct Bench {
    state: State,
    index: u64,
    session: u64,
    sequence: u64,
}

impl Bench {
    pub(crate) fn new() -> Self {
        let mut bench = Self { state: State::new(), index: 0, session: 0, sequence: 0 };
        let open =
            Proposal { at_ms: AT_MS, request: None, command: OpenSession::default().into(), bytes_max: 0, users_at: 0 };
        bench.apply(&open.encode());
        bench.session = bench.index;
        bench
    }

    /// With a group, and entries for all operations.
    pub(crate) fn with_entries() -> Self {
        let mut bench = Self::new();
        let group = CreateGroup {
            stream: stream(),
            group: group(),
            position: GroupPosition::After(EntryId::MIN),
            create_stream: true,
            entries_read: None,
            defaults: None,
        };
        bench.run(group);
        (0..OPERATIONS * COUNT).for_each(|_| drop(bench.run(append_command())));
        bench
    }

    /// The next command of the session, with 64 in flight.
    pub(crate) fn proposal(&mut self, command: impl Into<Command>) -> Proposal {
        self.sequence += 1;
        let completed_below = self.sequence.saturating_sub(64);
        let request = RequestId { session: self.session, sequence: self.sequence, completed_below };
        Proposal { at_ms: AT_MS, request: Some(request), command: command.into(), bytes_max: 0, users_at: 0 }
    }

    fn apply(&mut self, proposal: &Bytes) -> Applied {
        self.index += 1;
        // With the entries, as on the leader.
        let applied = self.state.apply(self.index, proposal, &NoBlocks, true).expect("every block is in memory");
        assert!(applied.outcome.is_ok(), "{:?}", applied.outcome);
        applied
    }

    pub(crate) fn run(&mut self, command: impl Into<Command>) -> Applied {
        let proposal = self.proposal(command).encode();
        self.apply(&proposal)
    }

    /// Counts the application of one command for each operation.
    fn count<C: Into<Command>>(mut self, command: impl Fn(u64) -> C) {
        let proposals: Vec<_> = (0..OPERATIONS).map(|n| self.proposal(command(n)).encode()).collect();
        counted(|| proposals.iter().for_each(|proposal| drop(self.apply(proposal))));
    }
}

fn stream() -> StreamName {
    StreamName::new("orders").expect("a good name")
}

fn group() -> GroupName {
    GroupName::new("billing").expect("a good name")
}

/// Appends an entry of 100 bytes.
pub(crate) fn append_command() -> Append {
    let fields = Fields::from_pairs([("payload", [b'x'; 100])]).expect("good fields");
    Append {
        stream: stream(),
        id: NewId::Auto,
        fields,
        no_create: false,
        trim: None,
        idempotency: None,
        defaults: None,
        if_key_last_id: None,
    }
}

pub(crate) fn read_command(count: u64, claim_min_idle_ms: Option<u64>) -> ReadGroup {
    ReadGroup {
        group: group(),
        consumer: ConsumerName::new("worker").expect("a good name"),
        streams: vec![GroupRead { stream: stream(), from: GroupReadFrom::New }],
        count: count as u32,
        no_ack: false,
        bytes_max: 0,
        total_max: 0,
        claim_min_idle_ms,
        is_continuation: false,
    }
}

/// The id of the entry with this number: all have the same time.
fn id(n: u64) -> EntryId {
    EntryId::new(AT_MS, n)
}

pub(crate) fn append() {
    Bench::new().count(|_| append_command());
}

/// Appends under a quota that also covers this many other keys.
pub(crate) fn append_with_quota<const KEYS: u64>() {
    let mut bench = Bench::new();
    let quota = Quota { max_bytes: Some(1 << 40), ..Quota::default() };
    bench.run(SetQuota { prefix: "orders".into(), quota: Some(quota) });
    for n in 0..KEYS {
        bench.run(crate::support::redis_command(1, &format!("SET orders:{n} 1")));
    }
    bench.count(|_| append_command());
}

pub(crate) fn group_read() {
    Bench::with_entries().count(|_| read_command(COUNT, None));
}

pub(crate) fn ack() {
    let mut bench = Bench::with_entries();
    bench.run(read_command(OPERATIONS * COUNT, None));
    bench.count(|n| Ack { stream: stream(), group: group(), ids: (n * COUNT..(n + 1) * COUNT).map(id).collect() });
}

pub(crate) fn nack() {
    let mut bench = Bench::with_entries();
    bench.run(read_command(OPERATIONS, None));
    bench.count(|n| Nack {
        stream: stream(),
        group: group(),
        ids: vec![id(n)],
        mode: NackMode::Fail,
        delivery_count: None,
        force: false,
        skip_released: false,
        consumer: None,
    });
}

/// Group reads of one entry that is pending for the same consumer.
pub(crate) fn claim() {
    let mut bench = Bench::with_entries();
    bench.run(read_command(OPERATIONS, None));
    bench.count(|_| read_command(1, Some(0)));
}
