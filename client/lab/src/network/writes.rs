//! What the proxies know about the writes of the user's program, and the choice of those at which it is killed.
//!
//! A program can be killed at two moments of each kind of write: before the cluster gets the request, and after the cluster has applied
//! it. A proxy holds the request or the reply back until the kill, so the moment does not depend on the speed of anything.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use serde::Serialize;
use tokio::time::Instant;

use super::protocols::{Sent, Write};

/// Further kinds of writes are ignored. A program has this many only if the lab mistakes the ids in its Redis keys for names.
const KINDS_MAX: usize = 10_000;
/// Each process first works for a random time up to this one, in which nothing is held. So the kills meet different entries.
pub(crate) const START_MAX: Duration = Duration::from_millis(500);
/// A write that one process makes this often after [`START_MAX`] belongs to its work.
const REGULAR_MIN: u64 = 5;
/// Each kill at a moment delays the next one there by this time. So all moments get their turn, and slow handlers get to their writes.
const DELAY_PER_KILL: Duration = Duration::from_secs(2);
/// Until this time, the first write of each kind is spared, because it may only repeat what an earlier process has done.
const RECOVERY: Duration = Duration::from_secs(3);
/// After a lost request or reply, the program has this time to show how it handles the error. A kill could undo a wrong decision.
const AFTER_LOSS: Duration = Duration::from_secs(2);
/// A client may have stopped waiting for a later reply, so holding that would not hold the client.
const REPLY_TIME_MAX: Duration = Duration::from_secs(1);
/// A node is in use if it got a write at most this long before the program's last one.
const IN_USE: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Side {
    /// The program has sent the write, and the cluster does not get it.
    Before,
    /// The cluster has applied the write, and the program does not get the reply.
    After,
}

/// A moment at which the program can be killed.
#[derive(Debug, Clone)]
pub(crate) struct Moment {
    side: Side,
    kind: String,
}

impl fmt::Display for Moment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.side {
            Side::Before => write!(f, "before {}", self.kind),
            Side::After => write!(f, "after {}", self.kind),
        }
    }
}

/// How often the program was killed at one kind of its writes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Kills {
    /// For example "SET seen:*".
    pub write: String,
    /// The kills just before the cluster got the write.
    pub before: u32,
    /// The kills after the cluster had applied it, and before the program got the reply.
    pub after: u32,
}

/// The counts of one kind of write.
#[derive(Default)]
struct Counts {
    /// By the present process of the program.
    confirmed: u64,
    /// Those of them that came after [`START_MAX`].
    confirmed_after_start: u64,
    is_regular: bool,
    /// The checks depend on it, so it needs its kills however rare it is.
    is_checked: bool,
    /// The node that has confirmed the latest one.
    node: usize,
    kills_before: u32,
    kills_after: u32,
    /// The watched streams to which it may append, each with whether the reply to such a write was lost.
    has_lost_reply: BTreeMap<String, bool>,
}

#[derive(Default)]
pub(crate) struct Writes {
    /// Names with this prefix belong to the lab's own clients. `None` while no program is watched.
    own_prefix: Option<&'static str>,
    /// The streams in which a repeated append is a mistake.
    watched: BTreeSet<String>,
    /// The streams that `--exactly-once` names.
    inputs: BTreeSet<String>,
    results: BTreeSet<String>,
    kinds: BTreeMap<String, Counts>,
    /// By the number of the node.
    last_write: BTreeMap<usize, Instant>,
    /// The number of restarts of the program.
    process: u64,
    /// The first confirmed write of the present process.
    working_since: Option<Instant>,
    /// For how long the present process may work before a write is held. `None` if it is not to be killed.
    delay: Option<Duration>,
    /// Only one, because a second held write could hide what the program does without the first.
    held: Option<Moment>,
    /// When a fault has last closed a connection.
    last_loss: Option<Instant>,
}

impl Writes {
    /// Makes the proxies read the connections that begin from now on.
    pub(crate) fn watch(&mut self, own_prefix: &'static str, streams: impl IntoIterator<Item = String>) {
        self.own_prefix = Some(own_prefix);
        self.watched = streams.into_iter().collect();
    }

    /// Makes even rare writes to these streams need their kills.
    pub(crate) fn check_streams(&mut self, input: &str, results: &[String]) {
        self.inputs.insert(input.to_owned());
        self.results.extend(results.iter().cloned());
    }

    /// Keeps the counts as they are. The program cannot be killed at what it writes when it stops, nor at the writes of `--verify`.
    pub(crate) fn end_watching(&mut self) {
        self.own_prefix = None;
    }

    /// The process to which a new connection belongs. `None` if connections are not read.
    pub(super) fn process(&self) -> Option<u64> {
        self.own_prefix.map(|_| self.process)
    }

    pub(super) fn watches_appends(&self) -> bool {
        !self.watched.is_empty()
    }

    pub(super) fn is_watched_append(&self, write: &Write) -> bool {
        write.appends_to.iter().any(|stream| self.watched.contains(stream))
    }

    /// False for the lab's own writes, and for delayed ones of a process that was killed.
    pub(super) fn is_of_program(&self, process: u64, write: &Write) -> bool {
        process == self.process && self.own_prefix.is_some_and(|prefix| !write.kind.contains(prefix))
    }

    /// Notes a write whose reply has reached the proxy of `node`.
    pub(super) fn confirm(&mut self, write: &Write, node: usize, is_reply_lost: bool) {
        let now = Instant::now();
        self.last_write.insert(node, now);
        let is_after_start = *self.working_since.get_or_insert(now) + START_MAX <= now;
        if KINDS_MAX <= self.kinds.len() && !self.kinds.contains_key(&write.kind) {
            return;
        }
        let counts = self.kinds.entry(write.kind.clone()).or_default();
        counts.node = node;
        counts.confirmed += 1;
        counts.confirmed_after_start += u64::from(is_after_start);
        counts.is_regular |= REGULAR_MIN <= counts.confirmed_after_start;
        let names = |streams: &BTreeSet<String>| write.appends_to.iter().any(|stream| streams.contains(stream));
        // A program may fill its input at its start, where it cannot be killed.
        counts.is_checked |= write.acknowledges || names(&self.results) || (is_after_start && names(&self.inputs));
        for stream in write.appends_to.iter().filter(|stream| self.watched.contains(*stream)) {
            *counts.has_lost_reply.entry(stream.clone()).or_default() |= is_reply_lost;
        }
    }

    pub(super) fn note_loss(&mut self) {
        self.last_loss = Some(Instant::now());
    }

    /// Whether the proxy must hold this request or reply back, because the program is to be killed there.
    pub(super) fn hold(&mut self, side: Side, sent: &Sent) -> bool {
        let (Some(delay), Some(since)) = (self.delay, self.working_since) else { return false };
        if self.held.is_some() || self.last_loss.is_some_and(|at| at.elapsed() < AFTER_LOSS) {
            return false;
        }
        let (confirmed, kills) = match (self.kinds.get(&sent.write.kind), side) {
            (Some(counts), Side::Before) => (counts.confirmed, counts.kills_before),
            (Some(counts), Side::After) => (counts.confirmed, counts.kills_after),
            // It may be the only one of its kind.
            (None, _) => return false,
        };
        let has_recovered = 0 < confirmed || RECOVERY <= since.elapsed();
        let is_due = delay + DELAY_PER_KILL * kills <= since.elapsed();
        let is_awaited = sent.at.elapsed() <= REPLY_TIME_MAX;
        if has_recovered && is_due && is_awaited {
            self.held = Some(Moment { side, kind: sent.write.kind.clone() });
        }
        self.held.is_some()
    }

    /// Lets the proxies hold writes once the present process has worked for `delay`.
    pub(crate) fn begin_holding(&mut self, delay: Duration) {
        self.delay = Some(delay);
    }

    /// Lets no further write be held, and returns the moment at which the program waits.
    pub(crate) fn end_holding(&mut self) -> Option<Moment> {
        self.delay = None;
        self.held.clone()
    }

    pub(crate) fn held_side(&self) -> Option<Side> {
        self.held.as_ref().map(|moment| moment.side)
    }

    /// Counts a kill at the moment that is held. The next connections belong to a new process.
    pub(crate) fn note_kill(&mut self) {
        if let Some(Moment { side, kind }) = self.held.take() {
            let counts = self.kinds.entry(kind).or_default();
            match side {
                Side::Before => counts.kills_before += 1,
                Side::After => counts.kills_after += 1,
            }
        }
        for counts in self.kinds.values_mut() {
            counts.confirmed = 0;
            counts.confirmed_after_start = 0;
        }
        self.process += 1;
        self.working_since = None;
    }

    /// The kinds that need a kill on each side.
    fn required(&self) -> impl Iterator<Item = (&String, &Counts)> {
        self.kinds.iter().filter(|(kind, it)| it.is_regular || (it.is_checked && !self.only_loads_script(kind)))
    }

    /// Many clients send a script once with EVAL, and from then on with EVALSHA, which gets the kills.
    fn only_loads_script(&self, kind: &str) -> bool {
        fn keys(kind: &str) -> Option<&str> {
            kind.splitn(3, ' ').nth(2)
        }
        let mut by_digest =
            self.kinds.range("EVALSHA ".to_owned()..).take_while(|(other, _)| other.starts_with("EVALSHA "));
        kind.starts_with("EVAL ") && by_digest.any(|(other, it)| it.is_checked && keys(other) == keys(kind))
    }

    /// The kills at each write that the program makes regularly, or on which the checks depend.
    pub(crate) fn kills(&self) -> Vec<Kills> {
        self.required()
            .map(|(kind, it)| Kills { write: kind.clone(), before: it.kills_before, after: it.kills_after })
            .collect()
    }

    /// Whether further kills would only repeat earlier ones. A second kill at any moment shows that a process has worked for
    /// [`DELAY_PER_KILL`] without a new kind of write.
    pub(crate) fn are_all_tested(&self) -> bool {
        let is_tested = |it: &Counts| 0 < it.kills_before && 0 < it.kills_after;
        let has_repetition = self.kinds.values().any(|it| 1 < it.kills_before || 1 < it.kills_after);
        has_repetition && self.required().all(|(_, it)| is_tested(it))
    }

    /// Whether an append to this stream has lost its reply. A script may name the stream only to read it, so each regular kind of write
    /// that may append must have lost one.
    pub(crate) fn has_lost_append(&self, stream: &str) -> bool {
        let appends = || self.kinds.values().filter_map(|it| Some((it.is_regular, *it.has_lost_reply.get(stream)?)));
        appends().any(|(_, is_lost)| is_lost) && appends().all(|(is_regular, is_lost)| is_lost || !is_regular)
    }

    /// Node 1 while any kind of the program's work still goes there, however rarely, because that part may know only `REDIS_URL`.
    /// Otherwise the first of the nodes that got the program's latest writes.
    pub(crate) fn node_in_use(&self) -> Option<usize> {
        if self.required().any(|(_, counts)| counts.node == 1) {
            return Some(1);
        }
        let latest = *self.last_write.values().max()?;
        self.last_write.iter().find(|(_, at)| latest <= **at + IN_USE).map(|(node, _)| *node)
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    fn sent(kind: &str) -> Sent {
        let (appends_to, acknowledges) = (vec!["orders".to_owned()], kind.starts_with("XACK"));
        Sent { write: Write { kind: kind.to_owned(), appends_to, acknowledges }, at: Instant::now() }
    }

    fn work(writes: &mut Writes, kind: &str, node: usize) {
        (0..REGULAR_MIN).for_each(|_| writes.confirm(&sent(kind).write, node, false));
    }

    async fn start(writes: &mut Writes) {
        writes.confirm(&Write { appends_to: Vec::new(), ..sent("SETNX").write }, 1, false);
        advance(START_MAX).await;
    }

    /// Whether a process that has made this write for a while is killed at the next one.
    fn is_killed(writes: &mut Writes, side: Side, kind: &str) -> bool {
        work(writes, kind, 1);
        let is_held = writes.hold(side, &sent(kind));
        if is_held {
            assert!(!writes.hold(Side::After, &sent(kind)), "one write is held at a time");
            writes.note_kill();
        }
        is_held
    }

    #[tokio::test(start_paused = true)]
    async fn a_moment_without_a_kill_comes_before_a_repetition() {
        let mut writes = Writes::default();
        writes.begin_holding(Duration::ZERO);
        assert!(is_killed(&mut writes, Side::Before, "SET"));
        assert!(!is_killed(&mut writes, Side::Before, "SET"));
        advance(DELAY_PER_KILL).await;
        assert!(is_killed(&mut writes, Side::Before, "SET"));
        assert!(!writes.are_all_tested());
        assert!(is_killed(&mut writes, Side::After, "SET"));
        assert!(writes.are_all_tested());
        assert_eq!(writes.kills(), [Kills { write: "SET".to_owned(), before: 2, after: 1 }]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_recovering_program_and_a_late_reply_are_not_held() {
        let mut writes = Writes::default();
        writes.begin_holding(Duration::ZERO);
        assert!(is_killed(&mut writes, Side::Before, "SET"));
        work(&mut writes, "XADD", 1);
        assert!(!writes.hold(Side::After, &sent("SET")), "the first one may be a repetition");
        let old = sent("XADD");
        writes.note_loss();
        assert!(!writes.hold(Side::After, &old));
        advance(AFTER_LOSS).await;
        assert!(!writes.hold(Side::After, &old), "its client may have left");
        assert!(writes.hold(Side::After, &sent("XADD")));
    }

    #[tokio::test(start_paused = true)]
    async fn the_writes_at_each_start_are_not_regular() {
        let mut writes = Writes::default();
        for _ in 0..2 * REGULAR_MIN {
            work(&mut writes, "SETNX", 1);
            advance(START_MAX).await;
            writes.confirm(&sent("SET").write, 1, false);
            writes.note_kill();
        }
        assert_eq!(writes.kills(), []);
    }

    #[tokio::test(start_paused = true)]
    async fn the_lost_reply_to_one_script_says_nothing_about_another() {
        let mut writes = Writes::default();
        writes.watch("lab:", ["orders".to_owned()]);
        assert!(!writes.has_lost_append("orders"));
        start(&mut writes).await;
        work(&mut writes, "producer", 1);
        writes.confirm(&sent("worker").write, 1, true);
        assert!(!writes.has_lost_append("orders"));
        writes.confirm(&sent("producer").write, 1, true);
        assert!(writes.has_lost_append("orders"));
    }

    #[tokio::test(start_paused = true)]
    async fn a_node_that_the_program_has_left_is_not_in_use() {
        let mut writes = Writes::default();
        work(&mut writes, "XADD", 1);
        advance(2 * IN_USE).await;
        work(&mut writes, "XADD", 2);
        work(&mut writes, "XACK", 3);
        assert_eq!(writes.node_in_use(), Some(2));
    }

    #[tokio::test(start_paused = true)]
    async fn a_rare_write_needs_kills_if_the_checks_depend_on_it() {
        let mut writes = Writes::default();
        writes.check_streams("refunds", &["payouts".to_owned()]);
        let once = |writes: &mut Writes, kind: &str, stream: &str| {
            writes.confirm(&Write { appends_to: vec![stream.to_owned()], ..sent(kind).write }, 1, false);
        };
        let required = |writes: &Writes| Vec::from_iter(writes.kills().into_iter().map(|it| it.write));
        once(&mut writes, "XADD refunds", "refunds");
        once(&mut writes, "XADD payouts", "payouts");
        once(&mut writes, "XACK refunds", "");
        assert_eq!(required(&writes), ["XACK refunds", "XADD payouts"]);
        advance(START_MAX).await;
        once(&mut writes, "XADD refunds", "refunds");
        once(&mut writes, "XADD log", "log");
        assert_eq!(required(&writes), ["XACK refunds", "XADD payouts", "XADD refunds"]);
        once(&mut writes, "EVAL 1 payouts", "payouts");
        once(&mut writes, "EVAL 2 refunds", "refunds");
        once(&mut writes, "EVALSHA 3 payouts", "payouts");
        assert_eq!(required(&writes)[..2], ["EVAL 2 refunds", "EVALSHA 3 payouts"]);
    }

    #[tokio::test(start_paused = true)]
    async fn node_1_is_in_use_until_a_slow_worker_has_left_it() {
        let mut writes = Writes::default();
        writes.confirm(&sent("XACK").write, 1, false);
        advance(10 * IN_USE).await;
        work(&mut writes, "XADD", 2);
        assert_eq!(writes.node_in_use(), Some(1));
        writes.confirm(&sent("XACK").write, 2, false);
        assert_eq!(writes.node_in_use(), Some(2));
    }
}
