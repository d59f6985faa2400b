mod deliveries;
mod ticks;

use minicbor::{Decode, Encode};

pub use self::deliveries::DeliveriesFired;
use self::deliveries::Firing;
use super::common::apply::{Apply, Context, Stop};
use super::enforce_retention::RetentionEnforced;
use crate::encoding::digest::Summary;
use crate::limits::{DELIVERY_INTERVAL_MS, EXPIRIES_MAX, SESSION_EXPIRIES_MAX, TIMERS_MAX};
use crate::state::State;
use crate::stream::Stream;
use crate::timers::Timer;
use crate::types::events::EventFlag;
use crate::types::names::{Key, StreamName};
use crate::types::recurrence::CronTicks;
use crate::types::refusal::Refusal;

/// Acts on deadlines that have passed by the state's clock. The leader proposes it for the [timers](crate::State::timers)
/// that are due. Its work is limited; timers that it cannot finish stay due.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct FireTimers {
    /// 1 to [`TIMERS_MAX`] timers. Those whose deadlines have not passed have no effect.
    #[n(0)]
    pub timers: Vec<Timer>,
    /// Sorted by time and expression. A schedule with a cron expression stays due unless its ticks are here; see [`State::plan_timers`].
    #[n(1)]
    pub cron_ticks: Option<Vec<CronTicks>>,
}

impl FireTimers {
    /// For timers without cron expressions.
    pub fn new(timers: Vec<Timer>) -> FireTimers {
        FireTimers { timers, cron_ticks: None }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct TimersFired {
    /// What was removed from streams.
    #[n(0)]
    pub retention: RetentionEnforced,
    /// Number of deleted keys and fields of hashes.
    #[n(1)]
    pub keys: u64,
    /// Number of closed sessions, at most [`SESSION_EXPIRIES_MAX`].
    #[n(2)]
    pub sessions: u64,
    /// `None` if nothing of it happened.
    #[n(3)]
    pub deliveries: Option<DeliveriesFired>,
}

impl Apply for FireTimers {
    type Reply = TimersFired;

    fn keys(&self) -> Vec<&StreamName> {
        Vec::new()
    }

    fn byte_len(&self) -> usize {
        0
    }

    fn check(&self) -> Result<(), Refusal> {
        if self.timers.is_empty() {
            return Err(Refusal::invalid("timers", "at least one timer is needed"));
        }
        Refusal::check_limit("timers", self.timers.len() as u64, TIMERS_MAX as u64)
    }

    fn summarize(&self, reply: &TimersFired, summary: &mut Summary) {
        for number in [reply.retention.trimmed, reply.retention.expired, reply.keys, reply.sessions] {
            summary.number(number);
        }
        if let Some(DeliveriesFired { backoffs, leases, dead_letters, scheduled, recurring }) = reply.deliveries {
            [backoffs, leases, dead_letters, scheduled]
                .into_iter()
                .chain(recurring)
                .for_each(|number| summary.number(number));
        }
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<TimersFired, Stop> {
        let mut fired = TimersFired {
            retention: RetentionEnforced { trimmed: 0, expired: 0 },
            keys: 0,
            sessions: 0,
            deliveries: None,
        };
        let mut deliveries = Firing::default();
        for timer in &self.timers {
            match timer {
                Timer::Key(key) => fire_key(key, context, &mut fired)?,
                Timer::Retries { stream, group } => deliveries.retry(stream, group, context),
                Timer::DeadLetters { stream, group } => deliveries.move_dead_letters(timer, stream, group, context)?,
                Timer::Schedule(stream) => {
                    deliveries.append_scheduled(timer, stream, context);
                    deliveries.fire_recurring(
                        timer,
                        stream,
                        self.cron_ticks.as_deref().unwrap_or_default(),
                        context,
                    )?;
                }
                Timer::KeyIndex(stream) | Timer::Cleaning(stream) | Timer::Tombstones(stream) => {
                    fire_key_index(timer, stream, context)?;
                }
                Timer::Quotas => context.state.keyspace.continue_counting(),
                Timer::Values => fired.keys += context.expire_values(EXPIRIES_MAX.saturating_sub(fired.keys)),
                Timer::Sessions => {
                    let state = &mut *context.state;
                    fired.sessions += state.sessions.expire(context.now_ms, SESSION_EXPIRIES_MAX - fired.sessions);
                    if state.sessions.expire_keys(context.now_ms) && fired.sessions < SESSION_EXPIRIES_MAX {
                        state.sessions.schedule(&mut state.timers, context.now_ms);
                    }
                }
            }
        }
        Ok(TimersFired { deliveries: deliveries.finish(), ..fired })
    }
}

fn fire_key(key: &Key, context: &mut Context<'_>, fired: &mut TimersFired) -> Result<(), Stop> {
    match context.expire_key(key) {
        true => fired.keys += 1,
        false => (context.state.rule_set().enforce_retention)(key, context, &mut fired.retention)?,
    }
    Ok(())
}

/// Takes one step of a key index, or of its cleaner. If the command has no work left, the timer stays due.
fn fire_key_index(timer: &Timer, name: &StreamName, context: &mut Context<'_>) -> Result<(), Stop> {
    let Context { index, now_ms, blocks, .. } = *context;
    let State { keyspace, timers, .. } = &mut *context.state;
    let has_work = |stream: &Stream| match timer {
        Timer::KeyIndex(_) => stream.entries.needs_index_step(),
        _ => stream.entries.key_index().is_some(),
    };
    let due = keyspace.get(name).filter(|object| has_work(&object.stream));
    let Some(last_change_index) = due.map(|object| object.info.last_change_index) else { return Ok(()) };
    if context.budget.is_exhausted() {
        return Ok(());
    }
    let mut stream = keyspace.find_stream_mut(name)?;
    let length = stream.entries.counters().length;
    context.budget.spend_work(match timer {
        Timer::Cleaning(_) => stream.clean(now_ms, blocks)?,
        Timer::Tombstones(_) => stream.expire_tombstones(now_ms, blocks)?,
        _ => stream.entries.index_step(blocks)?,
    });
    // WATCH and guards must take only a deletion for a change.
    let has_deleted = stream.entries.counters().length < length;
    stream.touch(if has_deleted { index } else { last_change_index });
    // Other streams and commands get their turn before the next step.
    keyspace.postpone(name, timer, timers, now_ms.saturating_add(DELIVERY_INTERVAL_MS));
    if has_deleted {
        context.notify(EventFlag::Stream, "xdel", name);
    }
    Ok(())
}

#[cfg(test)]
mod tests;
