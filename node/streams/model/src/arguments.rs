//! Checks the arguments of a command, without regard to the state.

use millstream_streams::limits::*;
use millstream_streams::*;

use crate::outcome::{invalid, too_large};

/// The refusals that are correct for the command in every state. Empty if its arguments are valid.
pub(crate) fn check(command: &Command) -> Vec<Refusal> {
    let mut wrong = Vec::new();
    let mut require = |holds: bool, refusal: Refusal| {
        if !holds {
            wrong.push(refusal);
        }
    };
    let ids_fit = |ids: &[EntryId]| ids.len() <= IDS_MAX;
    match command {
        Command::Append(Append { id, trim, idempotency, .. }) => {
            require(*id != NewId::Explicit(EntryId::MIN), Refusal::IdZero);
            require(trim.is_none_or(|policy| is_well_formed(&policy)), invalid());
            require(idempotency.is_none() || *id == NewId::Auto, invalid());
        }
        Command::Trim(Trim { policy, .. }) => require(is_well_formed(policy), invalid()),
        Command::DeleteEntries(DeleteEntries { ids, .. })
        | Command::Ack(Ack { ids, .. })
        | Command::CancelScheduled(CancelScheduled { tickets: ids, .. })
        | Command::RunScheduled(RunScheduled { tickets: ids, .. })
        | Command::AckAndDelete(AckAndDelete { ids, .. }) => {
            require(!ids.is_empty(), invalid());
            require(ids_fit(ids), too_large(IDS_MAX as u64));
        }
        Command::Nack(Nack { ids, delivery_count, .. }) => {
            require(!ids.is_empty(), invalid());
            require(ids_fit(ids), too_large(IDS_MAX as u64));
            require(delivery_count.unwrap_or(0) <= DELIVERY_COUNT_MAX, too_large(DELIVERY_COUNT_MAX));
        }
        Command::Claim(Claim { ids, delivery_count, .. }) => {
            require(ids_fit(ids), too_large(IDS_MAX as u64));
            require(delivery_count.unwrap_or(0) <= DELIVERY_COUNT_MAX, too_large(DELIVERY_COUNT_MAX));
        }
        Command::AutoClaim(AutoClaim { count, .. }) => {
            require(*count > 0, invalid());
            require(*count <= COUNT_MAX, too_large(COUNT_MAX.into()));
        }
        Command::ReadGroup(ReadGroup { streams, count, total_max, .. }) => {
            // MAXCOUNT is not smaller than COUNT.
            require(*total_max == 0 || count <= total_max, invalid());
            require(!streams.is_empty(), invalid());
            require(streams.len() <= GROUP_READ_STREAMS_MAX, too_large(GROUP_READ_STREAMS_MAX as u64));
            require(*count <= COUNT_MAX, too_large(COUNT_MAX.into()));
        }
        Command::SetLastId(SetLastId { entries_added, .. }) => {
            require(entries_added.unwrap_or(0) <= ENTRIES_ADDED_MAX, too_large(ENTRIES_ADDED_MAX));
        }
        Command::ConfigureStream(ConfigureStream {
            idempotency_duration_s: duration,
            idempotency_keys_max: keys,
            retention,
            ..
        }) => {
            require(duration.is_some() || keys.is_some() || retention.is_some(), invalid());
            require(duration.is_none_or(|duration| duration >= 1), invalid());
            require(keys.is_none_or(|keys| keys >= 1), invalid());
            let max_age_ms = retention.and_then(|retention| retention.max_age_ms);
            require(max_age_ms.is_none_or(|age| age >= 1), invalid());
            for (value, limit) in [(duration, IDEMPOTENCY_DURATION_S_MAX), (keys, IDEMPOTENCY_KEYS_MAX)] {
                require(value.is_none_or(|value| value <= limit), too_large(limit.into()));
                require(value.is_none_or(|value| value <= limit), invalid());
            }
        }
        Command::SetCapacity(SetCapacity { capacity, .. }) => {
            require(![capacity.max_length, capacity.max_bytes, capacity.max_unfinished].contains(&Some(0)), invalid());
        }
        Command::SetKeyField(SetKeyField { field, .. }) => {
            require(field.len() <= NAME_BYTES_MAX, too_large(NAME_BYTES_MAX as u64));
        }
        Command::SetCompaction(SetCompaction { compaction: Some(Compaction { keep, tombstone }), .. }) => {
            require(0 < *keep, invalid());
            require(*keep <= KEPT_PER_KEY_MAX, too_large(KEPT_PER_KEY_MAX));
            if let Some(Tombstone { field, value, lifetime_ms }) = tombstone {
                require(*keep == 1 && !field.is_empty() && 0 < *lifetime_ms, invalid());
                require(field.len().max(value.len()) <= NAME_BYTES_MAX, too_large(NAME_BYTES_MAX as u64));
                require(*lifetime_ms <= TOMBSTONE_MS_MAX, too_large(TOMBSTONE_MS_MAX));
            }
        }
        Command::EnforceRetention(EnforceRetention { streams }) => {
            require(!streams.is_empty(), invalid());
            require(streams.len() <= RETENTION_STREAMS_MAX, too_large(RETENTION_STREAMS_MAX as u64));
        }
        Command::FireTimers(FireTimers { timers, .. }) => {
            require(!timers.is_empty(), invalid());
            require(timers.len() <= limits::TIMERS_MAX, too_large(limits::TIMERS_MAX as u64));
        }
        Command::SetPolicy(SetPolicy { policy: None, update, .. }) => require(update.is_none(), invalid()),
        Command::SetPolicy(SetPolicy { stream, policy: Some(policy), .. })
        | Command::DeclareQueue(DeclareQueue { stream, options: policy, .. }) => {
            let pauses = policy.backoff.filter(|backoff| 0 < backoff.min_ms || 0 < backoff.max_ms);
            let (min_ms, max_ms) = pauses.map(|backoff| (backoff.min_ms, backoff.max_ms)).unzip();
            let counts = [policy.max_deliveries, policy.max_in_flight, policy.max_in_flight_per_consumer];
            for (numbers, limit) in [([policy.lease_ms, min_ms, max_ms], POLICY_MS_MAX), (counts, DELIVERY_COUNT_MAX)] {
                require(!numbers.contains(&Some(0)), invalid());
                require(numbers.iter().all(|number| *number <= Some(limit)), too_large(limit));
            }
            require(min_ms <= max_ms, invalid());
            let is_whole = matches!(command, Command::SetPolicy(SetPolicy { update: None, .. }));
            require(!is_whole || crate::flow::is_coherent(policy), invalid());
            let rate = policy.rate_limit.as_ref();
            for (number, limit) in [
                (policy.max_in_flight_per_tenant, DELIVERY_COUNT_MAX),
                (policy.max_wait_ms, POLICY_MS_MAX),
                (policy.jitter_percent, 100),
                (policy.circuit_breaker.map(|breaker| breaker.failures), DELIVERY_COUNT_MAX),
                (policy.circuit_breaker.map(|breaker| breaker.pause_ms), POLICY_MS_MAX),
                (rate.map(|rate| rate.entries), limits::RATE_ENTRIES_MAX),
                (rate.map(|rate| rate.period_ms), POLICY_MS_MAX),
                (rate.and_then(|rate| rate.burst), rate.map_or(0, |rate| rate.entries)),
                (policy.lookahead, limits::LOOKAHEAD_MAX),
            ] {
                require(number != Some(0), invalid());
                require(number <= Some(limit), too_large(limit));
            }
            require(policy.dead_letter_stream.as_ref() != Some(stream), invalid());
            let key_bytes = policy.ordering_key.as_ref().map(Vec::len);
            require(key_bytes != Some(0), invalid());
            require(key_bytes <= Some(NAME_BYTES_MAX), too_large(NAME_BYTES_MAX as u64));
        }
        Command::ScheduleEntry(ScheduleEntry { debounce: Some(Debounce { name, .. }), .. }) => {
            require(!name.as_bytes().is_empty(), invalid());
        }
        Command::SetRecurring(SetRecurring { name, recurrence, .. }) => {
            require(!name.as_bytes().is_empty(), invalid());
            if let Recurrence::EveryMs(interval_ms) = recurrence {
                require(1_000 <= *interval_ms, invalid());
                require(*interval_ms <= limits::SCHEDULE_MS_MAX, too_large(limits::SCHEDULE_MS_MAX));
            }
        }
        Command::Settle(Settle { settlements, .. }) => {
            require(!settlements.is_empty(), invalid());
            require(settlements.len() <= IDS_MAX, too_large(IDS_MAX as u64));
            for settlement in settlements {
                match settlement.action {
                    SettleAction::Wait { .. } => require(settlement.delay_ms.is_some(), invalid()),
                    SettleAction::Fail(_) => {}
                    _ => require(settlement.delay_ms.is_none(), invalid()),
                }
                require(settlement.delay_ms <= Some(POLICY_MS_MAX), too_large(POLICY_MS_MAX));
                if let SettleAction::Fail(reason) | SettleAction::Reject(reason) | SettleAction::Wait { reason, .. } =
                    &settlement.action
                {
                    require(reason.len() <= REASON_BYTES_MAX, too_large(REASON_BYTES_MAX as u64));
                }
            }
        }
        Command::Redrive(Redrive { stream, dead_letter_stream, count, .. }) => {
            require(stream != dead_letter_stream && *count > 0, invalid());
            require(*count <= COUNT_MAX, too_large(COUNT_MAX.into()));
        }
        Command::Batch(Batch { operations, guards, mode }) => {
            require(!operations.is_empty(), invalid());
            let is_transaction = matches!(mode, BatchMode::Transaction { .. });
            require(is_transaction || operations.len() <= BATCH_OPERATIONS_MAX, too_large(BATCH_OPERATIONS_MAX as u64));
            require(guards.len() <= BATCH_GUARDS_MAX, too_large(BATCH_GUARDS_MAX as u64));
            require(operations.iter().all(may_be_in_batch), invalid());
            // With `ContinueOnError`, an invalid operation is refused on its own; otherwise it refuses the batch before
            // anything is applied.
            if *mode == BatchMode::AllOrNothing {
                for (operation, number) in operations.iter().zip(0..) {
                    for refusal in check(operation) {
                        require(false, Refusal::OperationRefused { operation: number, refusal: Box::new(refusal) });
                    }
                }
            }
        }
        Command::Pipeline(Pipeline { requests, .. }) => {
            require(!requests.is_empty(), invalid());
            require(requests.len() <= BATCH_OPERATIONS_MAX, too_large(BATCH_OPERATIONS_MAX as u64));
            require(requests.iter().all(|it| matches!(it, Command::Batch(_)) || may_be_in_batch(it)), invalid());
        }
        Command::Query(query) => {
            if let Query::Read(ReadStreams { streams, count, total_max, .. }) = query {
                require(*total_max == 0 || count <= total_max, invalid());
                require(!streams.is_empty(), invalid());
                require(streams.len() <= READ_STREAMS_MAX, too_large(READ_STREAMS_MAX as u64));
            }
            require(count_of(query) <= COUNT_MAX, too_large(COUNT_MAX.into()));
        }
        _ => {}
    }
    wrong
}

/// The requested maximum of rows or entries.
fn count_of(query: &Query) -> u32 {
    match query {
        Query::Range(RangeQuery { count, .. })
        | Query::Read(ReadStreams { count, .. })
        | Query::Details { count, .. }
        | Query::Pending(PendingQuery { count, .. })
        | Query::Groups { count, .. }
        | Query::Scheduled { count, .. }
        | Query::Schedules { count, .. }
        | Query::Waiting { count, .. }
        | Query::Consumers { count, .. } => *count,
        Query::Stream(_)
        | Query::Length(_)
        | Query::PendingSummary { .. }
        | Query::Policy { .. }
        | Query::Capacity(_)
        | Query::KeyField(_)
        | Query::Defaults { .. }
        | Query::Quotas {}
        | Query::Values(_) => 0,
    }
}

/// LIMIT requires `~`.
fn is_well_formed(policy: &TrimPolicy) -> bool {
    policy.approximate || policy.limit.is_none()
}

/// Commands that only the leader proposes are not allowed in a batch.
fn may_be_in_batch(command: &Command) -> bool {
    !matches!(
        command,
        Command::Batch(_)
            | Command::Pipeline(_)
            | Command::EnforceRetention(_)
            | Command::FireTimers(_)
            | Command::OpenSession(_)
            | Command::CloseSession(_)
            | Command::CreateCluster(_)
            | Command::SetClusterId(_)
            | Command::SetTimeOffset(_)
            | Command::SetHold(_)
            | Command::SetExpectations(_)
            | Command::FinishUpgrade(_)
            | Command::FinalizeDeletions(_)
            | Command::RecordRefusal(_)
            | Command::Import(_)
            | Command::Offload(_)
            | Command::RegisterNode(_)
            | Command::ChangeUsers(_)
    )
}
