//! Admission control: limits the proposals in progress to those that will be committed soon.
//!
//! Once a command is proposed, it can no longer be refused, and openraft commits proposals in order. With too many of
//! them, callers would time out while their commands are still committed later, and all others would wait behind these.
//! So a command is proposed only while the bytes in progress can be committed within [`LATENCY_MAX`] or less. Until
//! then it waits here, where it can still be refused without effect.
//!
//! The limit on bytes in progress, the *window*, follows the latency of commits: it shrinks when commits take too long,
//! and grows when commands wait although commits are fast. By Little's law it approaches the commit rate times the
//! target latency.
//!
//! *Order.* Commands are divided into classes by size, each with twice the size of the one before. Within a class they
//! are served in the order of arrival. Among the classes, the next is the one that was served least (fair queueing). So
//! small appends do not wait behind the megabytes of others, and large commands do not starve.

use std::collections::BTreeMap;
use std::time::Duration;

use millstream_node_config::Limits;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::outcome::Unavailable;

/// The size of commands is counted in units of this many bytes, rounded up.
const UNIT: usize = 4 << 10;
/// Commands of at most this many bytes are small.
pub const SMALL_BYTES_MAX: usize = UNIT;
/// The first class has the commands of one unit, the last all from 2 MiB on.
pub(crate) const CLASSES: usize = 10;
/// The smallest window, in units: 4 MiB. The window starts with this size, and is smaller only if the configuration
/// says so. Commits are also late when the processors are busy, and then a smaller window does not help.
const WINDOW_MIN: u64 = 1_024;
/// The target latency is [`LATENCY_FACTOR`] times that of the fastest recent commit, but at least this,
const LATENCY_MIN: Duration = Duration::from_millis(100);
/// and at most this.
const LATENCY_MAX: Duration = Duration::from_millis(300);
const LATENCY_FACTOR: u32 = 2;

pub(crate) struct Admission {
    calls_max: usize,
    bytes_max: usize,
    /// Never held across an await.
    queue: Mutex<Queue>,
}

struct Queue {
    classes: [Class; CLASSES],
    /// Number of the next command.
    number: u64,
    /// [`Class::served`] of the class that was served last, before that. A class that was empty continues from here, so
    /// that it does not catch up.
    served: u64,
    /// Number of commands, waiting or admitted, and their bytes.
    calls: usize,
    bytes: usize,
    /// Units of the admitted commands.
    in_progress: u64,
    window: Window,
}

#[derive(Default)]
struct Class {
    /// By number, so in the order of arrival.
    waiting: BTreeMap<u64, Waiting>,
    /// Units that were admitted, and those that the class missed while it was empty.
    served: u64,
}

struct Waiting {
    units: u64,
    admit: oneshot::Sender<Instant>,
}

/// How a command has entered the queue.
enum Entered {
    /// At once, since then.
    Admitted(Instant),
    Waits(oneshot::Receiver<Instant>),
}

/// The right to propose a command. Dropped when the command is no longer in progress.
pub(crate) struct Admitted<'a> {
    place: Place<'a>,
    since: Instant,
}

/// A command that waits or was admitted. Leaves the queue when dropped.
struct Place<'a> {
    admission: &'a Admission,
    number: u64,
    units: u64,
    bytes: usize,
}

/// Limits the units in progress.
struct Window {
    units: u64,
    units_max: u64,
    /// Approximate time of the fastest recent commit.
    shortest: Duration,
    /// When the window last changed. It changes again with the first commit of a command that was admitted after that.
    round_began: Instant,
    /// Commands had to wait since then.
    was_full: bool,
    last_commit: Instant,
}

impl Admission {
    pub(crate) fn new(limits: &Limits) -> Self {
        let now = Instant::now();
        // The other half is for waiting commands.
        let units_max = units(limits.proposal_bytes_max / 2);
        let window = Window {
            units: WINDOW_MIN.min(units_max),
            units_max,
            shortest: LATENCY_MAX,
            round_began: now,
            was_full: false,
            last_commit: now,
        };
        let queue =
            Queue { classes: Default::default(), number: 0, served: 0, calls: 0, bytes: 0, in_progress: 0, window };
        Self { calls_max: limits.proposals_max, bytes_max: limits.proposal_bytes_max, queue: Mutex::new(queue) }
    }

    /// Waits at most `timeout` until a command of approximately `bytes` may be proposed. Enters the queue at the first
    /// poll. Fails at once if too many calls or bytes are waiting; small commands are limited only in number.
    pub(crate) async fn admit(&self, bytes: usize, timeout: Duration) -> Result<Admitted<'_>, Unavailable> {
        let (place, admitted) = self.enter(bytes)?;
        let admitted = match admitted {
            Entered::Admitted(since) => return Ok(Admitted { place, since }),
            Entered::Waits(admitted) => admitted,
        };
        match tokio::time::timeout(timeout, admitted).await {
            Ok(Ok(since)) => Ok(Admitted { place, since }),
            // The sender is dropped only together with the queue.
            Ok(Err(_)) | Err(_) => Err(Unavailable::Overloaded { limit: self.bytes_max as u64 }),
        }
    }

    /// Time since the last commit, or since the start if there was none.
    pub(crate) fn since_commit(&self) -> Duration {
        self.queue().window.last_commit.elapsed()
    }

    /// The approximate time of the fastest recent commit.
    pub(crate) fn shortest_commit(&self) -> Duration {
        self.queue().window.shortest
    }

    /// Counts commands that have succeeded without a log entry as a commit for [`since_commit`](Self::since_commit).
    pub(crate) fn note_success(&self) {
        self.queue().window.last_commit = Instant::now();
    }

    fn enter(&self, bytes: usize) -> Result<(Place<'_>, Entered), Unavailable> {
        // A very large command must leave room for others.
        let bytes = bytes.min(self.bytes_max / 2);
        let mut queue = self.queue();
        if self.calls_max <= queue.calls {
            return Err(Unavailable::Overloaded { limit: self.calls_max as u64 });
        }
        if UNIT < bytes && self.bytes_max < queue.bytes.saturating_add(bytes) {
            return Err(Unavailable::Overloaded { limit: self.bytes_max as u64 });
        }
        let units = units(bytes);
        let number = queue.number;
        let served = queue.served;
        queue.number += 1;
        queue.calls += 1;
        queue.bytes += bytes;
        let place = Place { admission: self, number, units, bytes };
        let is_queue_empty = queue.classes.iter().all(|class| class.waiting.is_empty());
        let at = class(units);
        let class = &mut queue.classes[at];
        if class.waiting.is_empty() {
            class.served = class.served.max(served);
        }
        if is_queue_empty && queue.in_progress < queue.window.units {
            queue.serve(at, units);
            return Ok((place, Entered::Admitted(Instant::now())));
        }
        let (admit, admitted) = oneshot::channel();
        queue.classes[at].waiting.insert(number, Waiting { units, admit });
        queue.admit();
        Ok((place, Entered::Waits(admitted)))
    }

    fn queue(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock()
    }
}

/// The size of a command in units.
fn units(bytes: usize) -> u64 {
    1 + (bytes.saturating_sub(1) / UNIT) as u64
}

/// The class of a command of this size. Small commands have class 0.
pub(crate) fn class_of(bytes: usize) -> usize {
    class(units(bytes))
}

fn class(units: u64) -> usize {
    (units.max(1).ilog2() as usize).min(CLASSES - 1)
}

impl Queue {
    /// Admits as many of the waiting commands as the window allows.
    fn admit(&mut self) {
        while self.in_progress < self.window.units {
            let waits = (0..CLASSES).filter(|class| !self.classes[*class].waiting.is_empty());
            let Some(class) = waits.min_by_key(|class| self.classes[*class].served) else { return };
            let Some((_, Waiting { units, admit })) = self.classes[class].waiting.pop_first() else { return };
            self.serve(class, units);
            // If the caller was cancelled, its `Place` is dropped and makes way for the next.
            let _ = admit.send(Instant::now());
        }
        self.window.was_full |= self.classes.iter().any(|class| !class.waiting.is_empty());
    }

    /// Counts an admitted command.
    fn serve(&mut self, class: usize, units: u64) {
        let class = &mut self.classes[class];
        self.served = class.served;
        class.served += units;
        self.in_progress += units;
    }
}

impl Drop for Place<'_> {
    fn drop(&mut self) {
        let mut queue = self.admission.queue();
        if queue.classes[class(self.units)].waiting.remove(&self.number).is_none() {
            queue.in_progress -= self.units;
        }
        queue.calls -= 1;
        queue.bytes -= self.bytes;
        queue.admit();
    }
}

impl Admitted<'_> {
    /// Notes that the command was committed and applied.
    pub(crate) fn committed(self) {
        self.place.admission.queue().window.committed(self.since, Instant::now());
    }
}

impl Window {
    fn committed(&mut self, admitted: Instant, now: Instant) {
        let latency = now.duration_since(admitted);
        self.last_commit = now;
        self.shortest = self.shortest.min(latency);
        if admitted < self.round_began {
            return;
        }
        // Grows slowly, to follow a disk or a network that gets slower.
        self.shortest += self.shortest / 1_024;
        let target = (self.shortest * LATENCY_FACTOR).clamp(LATENCY_MIN, LATENCY_MAX);
        if target < latency {
            let reduced = u128::from(self.units) * target.as_micros() / latency.as_micros();
            self.units = (reduced as u64).max(self.units / 2);
        } else if self.was_full {
            self.units += self.units / 4;
        }
        self.units = self.units.max(WINDOW_MIN).min(self.units_max);
        self.round_began = now;
        self.was_full = false;
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]
mod tests {
    use std::sync::Arc;

    use super::*;

    const LONG: Duration = Duration::from_secs(60);

    fn admission(calls: usize, bytes: usize) -> Arc<Admission> {
        Arc::new(Admission::new(&Limits { proposals_max: calls, proposal_bytes_max: bytes, ..Limits::default() }))
    }

    /// Commits in order, with a limited rate and a minimum latency, like a log on a slow disk.
    struct Disk {
        bytes_per_second: usize,
        sync: Duration,
        free_at: Mutex<Instant>,
    }

    impl Disk {
        fn new(bytes_per_second: usize, sync: Duration) -> Arc<Self> {
            Arc::new(Self { bytes_per_second, sync, free_at: Mutex::new(Instant::now()) })
        }

        async fn write(&self, bytes: usize) {
            let done = {
                let mut free_at = self.free_at.lock();
                let time = Duration::from_nanos((bytes as u64 * 1_000_000_000) / self.bytes_per_second as u64);
                *free_at = (*free_at).max(Instant::now()) + time;
                *free_at + self.sync
            };
            tokio::time::sleep_until(done).await;
        }
    }

    /// The result of many clients that each send the next command when they have the answer to the last.
    #[derive(Debug, Default)]
    struct Outcome {
        committed_bytes: usize,
        refused: usize,
        /// The longest time from admission to commit after the first seconds.
        slowest: Duration,
        /// The longest time that a small command of another client took, from its arrival to its commit.
        slowest_small: Duration,
    }

    /// For `seconds`, `clients` send commands of `bytes`, and another client sends small ones.
    async fn saturate(disk: Arc<Disk>, clients: usize, bytes: usize, seconds: u64) -> Outcome {
        let admission = admission(8_192, 64 << 20);
        let outcome: Arc<Mutex<Outcome>> = Arc::default();
        let began = Instant::now();
        let end = began + Duration::from_secs(seconds);
        let settled = began + Duration::from_secs(seconds / 2);
        let client = |bytes: usize, pause: Duration| {
            let (admission, disk, outcome) = (admission.clone(), disk.clone(), outcome.clone());
            async move {
                while Instant::now() < end {
                    let came = Instant::now();
                    let Ok(admitted) = admission.admit(bytes, Duration::from_secs(1)).await else {
                        outcome.lock().refused += 1;
                        assert!(came < Instant::now() || UNIT < bytes, "a small command is not refused");
                        tokio::time::sleep(Duration::from_millis(100)).await;
                        continue;
                    };
                    let since = admitted.since;
                    disk.write(bytes).await;
                    admitted.committed();
                    {
                        let mut outcome = outcome.lock();
                        outcome.committed_bytes += bytes;
                        if settled < came {
                            outcome.slowest = outcome.slowest.max(since.elapsed());
                            if bytes <= UNIT {
                                outcome.slowest_small = outcome.slowest_small.max(came.elapsed());
                            }
                        }
                    }
                    tokio::time::sleep(pause).await;
                }
            }
        };
        let mut tasks: Vec<_> = (0..clients).map(|_| tokio::spawn(client(bytes, Duration::ZERO))).collect();
        tasks.push(tokio::spawn(client(100, Duration::from_millis(7))));
        for task in tasks {
            task.await.unwrap();
        }
        let outcome = std::mem::take(&mut *outcome.lock());
        let queue = admission.queue();
        assert_eq!((queue.calls, queue.bytes, queue.in_progress), (0, 0, 0), "nothing is left in the queue");
        outcome
    }

    #[tokio::test(start_paused = true)]
    async fn proposals_are_committed_soon_and_small_commands_pass() {
        // Five times as much as the disk writes within the second that each command waits, and more than may wait at
        // all.
        for (mib_per_second, sync_ms) in [(20, 5), (60, 5), (60, 100), (400, 1)] {
            let rate = mib_per_second << 20;
            let disk = Disk::new(rate, Duration::from_millis(sync_ms));
            let outcome = saturate(disk, 1_000, 5 * rate / 1_000, 10).await;
            let case = format!("{mib_per_second} MiB/s, {sync_ms} ms: {outcome:?}");
            assert!(0 < outcome.refused, "{case}");
            assert!(10 * rate / 10 * 8 <= outcome.committed_bytes, "80 % of what the disk can write: {case}");
            assert!(outcome.slowest < Duration::from_millis(500), "{case}");
            assert!(outcome.slowest_small < Duration::from_millis(500), "{case}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_command_that_waits_too_long_is_refused_without_effect() {
        let admission = admission(10, 8 << 20);
        let (first, second) = (admission.admit(4 << 20, LONG).await.unwrap(), Duration::from_secs(1));
        let came = Instant::now();
        let refused = admission.admit(1 << 20, second).await.err();
        assert_eq!((refused, came.elapsed()), (Some(Unavailable::Overloaded { limit: 8 << 20 }), second));
        drop(first);
        assert!(admission.admit(4 << 20, Duration::ZERO).await.is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn calls_and_bytes_are_bounded() {
        let admission = admission(3, 1 << 20);
        let larger_than_all = admission.admit(2 << 20, LONG).await.unwrap();
        let second = admission.enter(1 << 20).unwrap();
        assert_eq!(admission.enter(UNIT + 1).err(), Some(Unavailable::Overloaded { limit: 1 << 20 }));
        let small = admission.enter(UNIT).unwrap();
        assert_eq!(admission.enter(1).err(), Some(Unavailable::Overloaded { limit: 3 }));
        drop((small, second, larger_than_all));
        assert!(admission.admit(2 << 20, LONG).await.is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn small_commands_keep_their_order_and_pass_large_ones() {
        let admission = admission(1_000, 64 << 20);
        let full = admission.admit(4 << 20, LONG).await.unwrap();
        let order: Arc<Mutex<Vec<&str>>> = Arc::default();
        let mut tasks = Vec::new();
        for (name, bytes) in [("large", 4 << 20), ("first", 900), ("second", 10), ("third", UNIT), ("larger", 5 << 20)]
        {
            let (admission, order) = (admission.clone(), order.clone());
            tasks.push(tokio::spawn(async move {
                let admitted = admission.admit(bytes, LONG).await.unwrap();
                order.lock().push(name);
                tokio::time::sleep(Duration::from_millis(10)).await;
                admitted.committed();
            }));
            tokio::task::yield_now().await;
        }
        drop(full);
        for task in tasks {
            task.await.unwrap();
        }
        assert_eq!(*order.lock(), ["first", "second", "third", "large", "larger"]);
    }

    #[tokio::test(start_paused = true)]
    async fn large_commands_get_as_much_as_small_ones() {
        let admission = admission(1_000, 64 << 20);
        admission.queue().window.units = 1;
        let mut small = admission.enter(UNIT).unwrap();
        let waits = admission.clone();
        let large = tokio::spawn(async move {
            drop(waits.admit(1 << 20, LONG).await.unwrap());
            waits.admit(1 << 20, LONG).await.is_ok()
        });
        tokio::task::yield_now().await;
        let mut count = 0;
        while !large.is_finished() {
            assert!(count < 1_000, "the large command starves");
            // There is always another small command.
            small = admission.enter(UNIT).unwrap();
            tokio::task::yield_now().await;
            count += 1;
        }
        assert!(large.await.unwrap());
        assert!((250..=260).contains(&count), "{count}: the first large command counts as much as 256 small ones");
        drop(small);
    }

    #[tokio::test(start_paused = true)]
    async fn only_commits_count_as_progress() {
        let admission = admission(10, 1 << 20);
        tokio::time::advance(LONG).await;
        admission.admit(1, LONG).await.unwrap().committed();
        assert_eq!(admission.since_commit(), Duration::ZERO);
        tokio::time::advance(LONG).await;
        drop(admission.admit(1, LONG).await);
        assert_eq!(admission.since_commit(), LONG, "it was not committed");
    }
}
