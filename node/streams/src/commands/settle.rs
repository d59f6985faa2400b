use minicbor::{Decode, Encode};

use super::common::apply::{Apply, Context, Stop};
use super::nack::NackMode;
use crate::encoding::digest::Summary;
use crate::limits::{IDS_MAX, POLICY_MS_MAX, REASON_BYTES_AT_QUOTA, REASON_BYTES_MAX};
use crate::stream::group::moves::retries::Retry;
use crate::stream::group::note::RELEASED;
use crate::stream::group::policy::Policy;
use crate::types::change::Change;
use crate::types::entry_id::EntryId;
use crate::types::names::{ConsumerName, GroupName, StreamName};
use crate::types::refusal::Refusal;

/// Reports the results of deliveries to one consumer, or extends their leases (XFAIL, XEXTEND). Unlike [`Ack`](crate::Ack) and
/// [`Nack`](crate::Nack), it has no effect on an entry that the consumer no longer has.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Settle {
    #[n(0)]
    pub stream: StreamName,
    #[n(1)]
    pub group: GroupName,
    #[n(2)]
    pub consumer: ConsumerName,
    /// 1 to [`IDS_MAX`] settlements, applied in this order.
    #[n(3)]
    pub settlements: Vec<Settlement>,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Settlement {
    #[n(0)]
    pub id: EntryId,
    /// Identifies one delivery of the entry, so the settlement also fails if the same consumer has got the entry again. `None`:
    /// any delivery to the consumer.
    #[n(1)]
    pub token: Option<u64>,
    #[n(2)]
    pub action: SettleAction,
    /// The milliseconds until the next delivery: at most [`POLICY_MS_MAX`], and only in a group with a policy. With
    /// [`SettleAction::Fail`] it replaces the backoff. [`SettleAction::Wait`] needs it.
    #[n(3)]
    pub delay_ms: Option<u64>,
}

/// A reason has at most [`REASON_BYTES_MAX`] bytes.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum SettleAction {
    /// The entry is processed.
    #[n(0)]
    Ack,
    /// The lease starts again.
    #[n(1)]
    Extend,
    /// The consumer has not tried the entry: the delivery does not count, and there is no backoff.
    #[n(2)]
    Release,
    /// The delivery has failed for this reason.
    #[n(3)]
    Fail(#[n(0)] String),
    /// The delivery has failed for this reason, and the entry must not be delivered again.
    #[n(4)]
    Reject(#[n(0)] String),
    /// The entry cannot be processed yet. The delivery does not count, and is no failure.
    #[n(5)]
    Wait {
        #[n(0)]
        reason: String,
        /// The other entries of its tenant wait as long. The policy must have a field for tenants.
        #[n(1)]
        holds_tenant: bool,
    },
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Settled {
    /// For each settlement: false if the consumer did not have that delivery, so that nothing changed. The acknowledgement of a
    /// delivery from before a move of the group is false too, although it ends that delivery.
    #[n(0)]
    pub accepted: Vec<bool>,
}

/// Cuts the reason for a failure to [`REASON_BYTES_MAX`] bytes. The failure must be recorded even if its traceback is long.
pub fn shortened_reason(reason: &str) -> String {
    beginning(reason, REASON_BYTES_MAX).to_owned()
}

fn beginning(text: &str, bytes_max: usize) -> &str {
    text.get(..text.floor_char_boundary(bytes_max)).unwrap_or_default()
}

impl Settle {
    pub(crate) fn needs_newest_level(&self) -> bool {
        self.has_wait()
    }

    pub(crate) fn has_wait(&self) -> bool {
        self.settlements.iter().any(|settlement| matches!(settlement.action, SettleAction::Wait { .. }))
    }

    /// Refuses what the group's policy cannot do.
    fn check_policy(&self, policy: Option<&Policy>) -> Result<(), Refusal> {
        let has_tenants = policy.is_some_and(|policy| policy.turn_field().is_some());
        for Settlement { action, delay_ms, .. } in &self.settlements {
            if delay_ms.is_some() && policy.is_none() {
                return Err(Refusal::invalid("settlements.delay_ms", "needs a group with a policy"));
            }
            if matches!(action, SettleAction::Wait { holds_tenant: true, .. }) && !has_tenants {
                let problem = "needs a policy with a field for tenants: fairness, or a rate limit for each value";
                return Err(Refusal::invalid("settlements.hold_tenant", problem));
            }
        }
        Ok(())
    }
}

impl SettleAction {
    fn reason(&self) -> &str {
        match self {
            SettleAction::Ack | SettleAction::Extend => "",
            SettleAction::Release => RELEASED,
            SettleAction::Fail(reason) | SettleAction::Reject(reason) | SettleAction::Wait { reason, .. } => reason,
        }
    }
}

impl Apply for Settle {
    type Reply = Settled;

    fn keys(&self) -> Vec<&StreamName> {
        vec![&self.stream]
    }

    fn byte_len(&self) -> usize {
        self.settlements.iter().map(|settlement| size_of::<EntryId>() + 8 + settlement.action.reason().len()).sum()
    }

    fn check(&self) -> Result<(), Refusal> {
        let longest = self.settlements.iter().map(|settlement| settlement.action.reason().len()).max();
        let longest = longest.ok_or_else(|| Refusal::invalid("settlements", "at least one is needed"))?;
        Refusal::check_limit("settlements.reason", longest as u64, REASON_BYTES_MAX as u64)?;
        for Settlement { action, delay_ms, .. } in &self.settlements {
            match (action, delay_ms) {
                (SettleAction::Wait { .. }, None) => {
                    return Err(Refusal::invalid("settlements.delay_ms", "is required for a wait"));
                }
                (SettleAction::Wait { .. } | SettleAction::Fail(_), _) | (_, None) => {}
                _ => {
                    return Err(Refusal::invalid("settlements.delay_ms", "only for a failure that is retried"));
                }
            }
            Refusal::check_limit("settlements.delay_ms", delay_ms.unwrap_or(0), POLICY_MS_MAX)?;
        }
        Refusal::check_limit("settlements", self.ids(), IDS_MAX as u64)
    }

    fn ids(&self) -> u64 {
        self.settlements.len() as u64
    }

    fn summarize(&self, reply: &Settled, summary: &mut Summary) {
        reply.accepted.iter().for_each(|accepted| summary.number((*accepted).into()));
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<Settled, Stop> {
        let (now_ms, rules) = (context.now_ms, context.state.rule_set());
        // A quota never refuses a failure, so the reasons must not grow far beyond it.
        let is_at_quota = context.state.keyspace.room_in_quota(&self.stream) == Some(0);
        let reason_bytes_max = if is_at_quota { REASON_BYTES_AT_QUOTA } else { REASON_BYTES_MAX };
        let (_, group) = context.state.keyspace.find_group_mut(&self.stream, &self.group)?;
        self.check_policy(group.policy())?;
        let consumer = group.consumers().number(&self.consumer);
        let (mut released, mut has_outdated) = (0, false);
        let settle = |Settlement { id, token, action, delay_ms }: &Settlement| {
            let Some(&pending) = group.pending().get(*id) else { return false };
            if consumer.is_none()
                || pending.consumer != consumer
                || token.is_some_and(|token| token != pending.put_number && !crate::mutant!(StaleTokenAccepted))
            {
                return false;
            }
            let reason = beginning(action.reason(), reason_bytes_max);
            let mode = match action {
                SettleAction::Ack => {
                    let is_outdated = rules.outdates_deliveries && group.queue().replays(*id);
                    has_outdated |= is_outdated;
                    return group.remove_pending(*id) && !is_outdated;
                }
                SettleAction::Extend => {
                    (rules.extend_lease)(group, pending, now_ms);
                    return true;
                }
                SettleAction::Wait { holds_tenant, .. } => {
                    // HTTP allows a Retry-After of 0. Like any other wait, it ends by a timer.
                    group.postpone(pending, reason, delay_ms.unwrap_or(0).max(1), *holds_tenant, now_ms);
                    released += 1;
                    return true;
                }
                SettleAction::Release => NackMode::Silent,
                SettleAction::Fail(_) => NackMode::Fail,
                SettleAction::Reject(_) => NackMode::Fatal,
            };
            let retry = delay_ms.map_or(mode.retry(), Retry::After);
            (rules.fail_by_report)(group, *id, mode.count(pending.delivery_count), reason, retry, now_ms);
            released += 1;
            true
        };
        let accepted: Vec<bool> = self.settlements.iter().map(settle).collect();
        if has_outdated || accepted.contains(&true) {
            context.state.keyspace.touch(&self.stream, context.index);
        }
        if 0 < released {
            let stream = self.stream.clone();
            let group = self.group.clone();
            context.changes.push(Change::Released { stream, group, entries: released });
        }
        Ok(Settled { accepted })
    }
}
