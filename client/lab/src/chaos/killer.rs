//! Kills and restarts the user's program at its worst moments: between its work and the acknowledgement, and just after an acknowledgement.
//!
//! To find such a moment with any client and protocol, the program runs for a millisecond at a time. While it is stopped, the number of
//! its pending entries shows what it has just done.

use std::cmp::Ordering;
use std::collections::BTreeSet;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;
use std::time::Duration;

use millstream_client::Client;
use millstream_timeline::{Fault, FaultKind};
use millstream_workload::entropy::Rng;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::activity::Activity;
use crate::cluster::{Cluster, POLL_INTERVAL};
use crate::error::Error;
use crate::fault::Fault as Injection;
use crate::program::{Group, Program, Stopped};

/// The descriptions of all kills begin with this.
pub(super) const KILL: &str = "kill the program";
const AFTER_DELIVERY: &str = " after a delivery";
/// The time for which the program runs after a delivery, while its requests are lost.
const WORK: Duration = Duration::from_millis(200);
/// The time for which the program runs between two looks.
const SLICE: Duration = Duration::from_millis(1);
/// The time for the cluster to apply what the program has sent in a slice.
const SETTLE: Duration = Duration::from_millis(8);
/// After this time, the program runs at its full speed until it has made progress.
const SEARCH_MAX: Duration = Duration::from_millis(1_500);
/// A search fails while a fault of the cluster blocks the program. After this many, the program is killed at any moment.
const SEARCHES_MAX: usize = 3;
/// The streams whose groups are read at each look.
const STREAMS_MAX: usize = 8;

pub(super) struct Killer<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) client: &'a Client,
    pub(super) activity: &'a Mutex<Activity>,
    pub(super) rng: Rng,
    /// False if the user has chosen the faults of the cluster.
    pub(super) loses_requests: bool,
    pub(super) kills: Vec<Fault>,
}

impl Killer<'_> {
    /// Replaces the program by a new one from `start`, every few seconds until `end`. Returns its status if it exits by itself.
    pub(super) async fn run(
        &mut self,
        program: &mut Program,
        start: impl Fn() -> Result<Program, Error>,
        end: Instant,
    ) -> Result<Option<ExitStatus>, Error> {
        loop {
            let group = program.group();
            let (stopped, moment) = tokio::select! {
                biased;
                exit = program.wait() => return Ok(Some(exit?)),
                found = timeout_at(end, self.next_moment(group)) => match found {
                    Ok(found) => found,
                    Err(_) => return Ok(None),
                },
            };
            let (start_ms, exit) = if moment == AFTER_DELIVERY && self.loses_requests {
                // The program does its work, and dies before the cluster learns of that.
                let loss = self.cluster.inject(&Injection::LoseRequests).await?;
                drop(stopped);
                sleep(WORK).await;
                let killed = (self.cluster.now_ms(), program.kill().await?);
                self.cluster.end_faults(|fault| loss.ids.contains(&fault.id)).await?;
                killed
            } else {
                (self.cluster.now_ms(), program.kill().await?)
            };
            if exit.signal() != Some(libc::SIGKILL) {
                return Ok(Some(exit));
            }
            let description = format!("{KILL}{moment}");
            self.cluster.say(&description);
            *program = start()?;
            let end_ms = self.cluster.now_ms();
            self.kills.push(Fault { start_ms, end_ms, kind: FaultKind::Process, description, nodes: Vec::new() });
        }
    }

    /// Returns the stopped program, and what it has just done.
    async fn next_moment(&mut self, group: Group) -> (Stopped, &'static str) {
        // A program with a slow start must get to its work. The first samples still show that of its predecessor.
        self.until_progress_after(self.cluster.now_ms() + 500).await;
        sleep(self.rng.duration(Duration::from_millis(200), Duration::from_secs(1))).await;
        // Every third kill follows a delivery. A search that has failed is repeated.
        let deliveries = self.kills.iter().filter(|kill| kill.description.ends_with(AFTER_DELIVERY)).count();
        let (change, moment) = match 3 * deliveries < self.kills.len() {
            true => (Ordering::Greater, AFTER_DELIVERY),
            false => (Ordering::Less, " after an acknowledgement"),
        };
        for _ in 0..SEARCHES_MAX {
            match timeout(SEARCH_MAX, self.search(&group.with_descendants(), change)).await {
                Ok(Some(stopped)) => return (stopped, moment),
                Ok(None) => break,
                // A program that hangs for good must be killed too.
                Err(_) => _ = timeout(SEARCH_MAX, self.until_progress_after(self.cluster.now_ms())).await,
            }
        }
        (group.with_descendants().stop(), "")
    }

    async fn until_progress_after(&self, ms: u64) {
        while !self.activity.lock().has_progress_after(ms) {
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Runs the program until the number of its pending entries changes in this way. `None`: it has no groups.
    async fn search(&self, group: &Group, change: Ordering) -> Option<Stopped> {
        let streams: BTreeSet<_> = self.activity.lock().groups().map(|(stream, _)| stream.clone()).collect();
        streams.first()?;
        let mut before = None;
        loop {
            let stopped = group.stop();
            sleep(SETTLE).await;
            let now = self.pending(&streams).await;
            if now.zip(before).is_some_and(|(now, before): (u64, u64)| now.cmp(&before) == change) {
                return Some(stopped);
            }
            before = now;
            drop(stopped);
            sleep(SLICE).await;
        }
    }

    async fn pending(&self, streams: &BTreeSet<String>) -> Option<u64> {
        let mut pending = 0;
        for stream in streams.iter().take(STREAMS_MAX) {
            pending +=
                self.client.list_groups(stream, None).await.ok()?.groups.iter().map(|it| it.pending).sum::<u64>();
        }
        Some(pending)
    }
}
