//! Fires the timers of the state: the leader sleeps until the first deadline, and proposes a command for the timers that are due.
//!
//! An idle cluster without deadlines writes nothing to the log. A new leader continues from the timers of its own state.

use std::io;
use std::time::Duration;

use millstream_node_world::spawn;
use millstream_streams::limits::TIMERS_MAX;
use millstream_streams::{Command, FireTimers, State, Timer};
use tokio::time::Instant;

use crate::handle::Replica;
use crate::outcome::{Leadership, Unavailable};

/// The longest sleep before a deadline, because the state's clock may not run yet. It is also the pause after a failure.
const SLEEP_MAX: Duration = Duration::from_secs(1);
/// The longest sleep while rewrites are paused. A paused timer keeps the first deadline, so a new timer wakes nobody.
const PAUSED_SLEEP_MAX: Duration = Duration::from_millis(10);

/// Fires timers while the replica runs and leads.
pub(crate) fn fire_timers(replica: &Replica) {
    let replica = replica.clone();
    let mut ready = replica.inner.ready.subscribe();
    let mut first_deadline = replica.inner.shared.first_deadline_ms.subscribe();
    spawn(async move {
        let mut appends_wait_until = Instant::now();
        let backpressure = &replica.inner.shared.checkpoints.backpressure;
        loop {
            let leadership_changed = replica.leader().changed();
            first_deadline.mark_unchanged();
            let may_rewrite = !backpressure.pauses_rewrites();
            let mut sleep = fire_due(&replica, may_rewrite, &mut appends_wait_until).await;
            if !may_rewrite {
                sleep = Some(sleep.unwrap_or(PAUSED_SLEEP_MAX).min(PAUSED_SLEEP_MAX));
            }
            tokio::select! {
                biased;
                stopping = ready.wait_for(|ready| !ready) => { drop(stopping); return }
                () = leadership_changed => {}
                _ = first_deadline.changed(), if matches!(replica.leader().current(), Leadership::Leader { .. }) => {}
                () = tokio::time::sleep(sleep.unwrap_or_default()), if sleep.is_some() => {}
            }
        }
    });
}

/// Proposes one command if timers are due. Returns how long to sleep; `None`: until the timers or the leader change.
///
/// While disks are full, timers that append are left out until `appends_wait_until`, so that they do not delay the others.
async fn fire_due(replica: &Replica, may_rewrite: bool, appends_wait_until: &mut Instant) -> Option<Duration> {
    let Leadership::Leader { .. } = replica.leader().current() else { return None };
    let may_append = *appends_wait_until <= Instant::now();
    let may_fire = |(_, timer): &(u64, &Timer)| (may_append || !timer.appends()) && (may_rewrite || !timer.rewrites());
    let first_ms = replica.with_state(|state| state.timers().find(may_fire).map(|(deadline_ms, _)| deadline_ms));
    let Some(first_ms) = first_ms else { return (!may_append).then_some(SLEEP_MAX) };
    let now_ms = replica.time().stamp_ms();
    if now_ms < first_ms {
        return Some(Duration::from_millis(first_ms - now_ms).min(SLEEP_MAX));
    }
    let due = replica.with_state(|state| {
        let due =
            state.timers().take_while(|(deadline_ms, _)| *deadline_ms <= now_ms).filter(may_fire).take(TIMERS_MAX);
        due.map(|(_, timer)| timer.clone()).collect()
    });
    let Ok(fire) = plan(replica, due, now_ms).await else { return Some(SLEEP_MAX) };
    let appends = fire.timers.iter().any(Timer::appends);
    let command = Command::from(fire);
    // The list is empty if the timers are gone meanwhile.
    if command.check().is_err() {
        return Some(SLEEP_MAX);
    }
    replica.mark("retention_due");
    match replica.writes().propose(None, command).await {
        Ok(committed) if committed.outcome.is_ok() => Some(Duration::ZERO),
        Err(Unavailable::DiskFull { .. }) if appends => {
            *appends_wait_until = Instant::now() + SLEEP_MAX;
            Some(Duration::ZERO)
        }
        failed => {
            tracing::debug!(?failed, "timers are delayed");
            Some(SLEEP_MAX)
        }
    }
}

/// The command for timers that are due. Another thread computes the ticks of cron expressions, of which there can be thousands.
async fn plan(replica: &Replica, due: Vec<Timer>, now_ms: u64) -> io::Result<FireTimers> {
    let has_names = |state: &State, timer: &Timer| match timer {
        Timer::Schedule(stream) => 0 < state.named_schedule_count(stream),
        _ => false,
    };
    if !replica.with_state(|state| due.iter().any(|timer| has_names(state, timer))) {
        return Ok(FireTimers::new(due));
    }
    let state = replica.with_state(State::clone_keys);
    replica.world().blocking(move || Ok(state.plan_timers(due, now_ms))).await
}
