//! The steps and limits in which releases differ.
//!
//! Today's code does not ask which [`Rules`](crate::Rules) apply. It takes these items from `State::rule_set`, which returns
//! [`RuleSet::CURRENT`] unless the log is that of an earlier release.

use super::apply::{Context, Stop};
use super::quota_check::{Checked, Used};
use crate::cluster::sessions::{Admission, RequestId};
use crate::commands::{Command, Delivered, Outcome, ReadGroup, Reply, RetentionEnforced, enforce_retention};
use crate::encoding::block::BlockError;
use crate::keyspace::Keyspace;
use crate::limits::{
    FIRED_ENTRIES_MAX, PIPELINE_ELEMENTS_MAX, REPLY_ELEMENT_BYTES, SHORT_ITEM_BYTES_MAX, SKIPS_PER_WORK,
};
use crate::quotas::QuotaState;
use crate::state::State;
use crate::stream::Stream;
use crate::stream::append::FieldsFrom;
use crate::stream::config::StreamDefaults;
use crate::stream::dead_letter;
use crate::stream::entries::Entries;
use crate::stream::group::Group;
use crate::stream::group::moves::retries::{Retry, RetryOfLost};
use crate::stream::group::pending::Pending;
use crate::stream::group::policy::{Class, Policy};
use crate::stream::recurring::TickCounters;
use crate::stream::removal::Trimming;
use crate::stream::trim::TrimPolicy;
use crate::types::blob::Blob;
use crate::types::cluster_limits::ClusterLimit;
use crate::types::entry::Fields;
use crate::types::entry_id::EntryId;
use crate::types::names::{ConsumerName, StreamName};
use crate::types::quota::{QuotaLimit, QuotaPart, QuotaReached};
use crate::types::refusal::Refusal;

type Trim = fn(&mut Stream, &TrimPolicy, bool, &mut u64, Trimming<'_>) -> Result<u64, BlockError>;
type ExceededPart = fn(&Used, &QuotaState, (QuotaLimit, u64)) -> Option<QuotaPart>;

/// The functions and constants in [`RuleSet::CURRENT`] document their items.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RuleSet {
    pub(crate) apply: fn(&Command, &mut Context<'_>) -> Result<Reply, Stop>,
    pub(crate) naming_limit: fn(&Command, Refusal, &State) -> Refusal,
    pub(crate) key_fingerprint: fn(&Command, u64) -> u64,
    pub(crate) admit_key: fn(&mut State, RequestId, u64) -> Admission,
    pub(crate) record_key: fn(&mut State, RequestId, u64, &Outcome, u64),

    pub(crate) append: fn(&mut Stream, EntryId, &Fields, FieldsFrom),
    pub(crate) trim: Trim,
    pub(crate) enforce_retention: fn(&StreamName, &mut Context<'_>, &mut RetentionEnforced) -> Result<(), BlockError>,
    pub(crate) skips_per_work: u64,
    /// See [`Trimming::trims_scattered`].
    pub(crate) trims_scattered: bool,
    /// The settings of a new stream whose command names none.
    pub(crate) stream_defaults: StreamDefaults,
    /// An append is refused if its id is already beyond the maximum age of the retention.
    pub(crate) refuses_expired_ids: bool,
    /// Whether a first group at `$` is refused, at a Unix time in milliseconds.
    pub(crate) has_waiting_entries: fn(&Stream, u64) -> bool,
    /// A transaction is [checked](super::conditions) for a repetition, and for conditions that it breaks itself.
    pub(crate) checks_conditions: bool,

    /// Returns true if a tick that finds its stream full is dropped. Otherwise it waits for room.
    pub(crate) skip_tick_when_full: fn(&mut TickCounters) -> bool,
    /// Recurring schedules store when they have moved, which reveals a clock that was ahead, and the ticks that they skip in a row.
    pub(crate) tracks_ticks: bool,

    pub(crate) complete_policy: fn(Policy) -> Policy,
    /// A move of a group with a policy makes all deliveries after the new position outdated, and their acknowledgements count as refused.
    pub(crate) outdates_deliveries: bool,
    pub(crate) is_delivery_without_fields: fn(&Group, EntryId, u64) -> bool,
    pub(crate) has_just_claimed: fn(&Group, &Pending, u64) -> bool,
    /// In a read of the pending entries of several streams, a last delivery counts only at the start of the reply.
    pub(crate) spares_later_streams: bool,
    /// See [`DeadlineClock::zero_is_none`](crate::stream::group::policy::expiry::DeadlineClock::zero_is_none).
    pub(crate) zero_is_no_deadline: bool,
    pub(crate) set_policy: fn(&mut Group, Option<&Policy>, u64) -> Result<(), Refusal>,
    pub(crate) acknowledge_read: fn(&ReadGroup, &Delivered, &mut Context<'_>),
    pub(crate) extend_lease: fn(&mut Group, Pending, u64),
    pub(crate) may_be_late: fn(&Group, &Pending, Option<&ConsumerName>) -> bool,
    pub(crate) fail_by_report: fn(&mut Group, EntryId, u64, &str, Retry, u64),
    pub(crate) join_dead_letter: dead_letter::Join,
    pub(crate) names_in_origin: dead_letter::Names,
    pub(crate) stream_in_origin: dead_letter::ParseStream,
    pub(crate) may_redrive: fn(&Group, EntryId, &Entries) -> bool,
    pub(crate) redrive: fn(&mut Group, EntryId, Class, Fields),
    pub(crate) end_backoffs: fn(&mut Stream, EntryId),
    /// Whether XDELEX with DELREF counts an entry as deleted although the stream lacks it.
    pub(crate) is_kept: fn(&Stream, EntryId) -> bool,
    pub(crate) retry_of_lost: RetryOfLost,
    /// The deliveries that the deletion of a consumer fails at once.
    pub(crate) failed_at_once_max: u64,
    /// The last delivered id in the answer to a query, which can be a part of the log.
    pub(crate) reported_id: fn(&Group) -> EntryId,
    /// Queries report that a retention waits for a group, and a merge keeps that mark.
    pub(crate) tracks_wait_for_group: bool,
    /// A merge gives a group the lost entries before those that wait or are deferred.
    pub(crate) merge_rewinds: bool,

    /// Quotas also count the groups and the indexes of a stream.
    pub(crate) quotas_count_everything: bool,
    pub(crate) checked_by_quota: fn(&Command, &Blob, &Keyspace) -> Checked,
    pub(crate) takes_work: fn(&Command) -> bool,
    pub(crate) reached_quota: fn(&Command, &Keyspace) -> Option<QuotaReached>,
    pub(crate) exceeded_part: ExceededPart,

    /// The memory that one transaction may add.
    pub(crate) transaction_bytes_max: fn(&State) -> u64,
    /// Notifications for single fields count in that memory.
    pub(crate) counts_notifications: bool,
    /// Sessions record only outcomes of a limited size.
    pub(crate) limits_records: bool,
    pub(crate) reply_element_bytes: u64,
    pub(crate) pipeline_elements_max: u64,
    pub(crate) short_item_bytes_max: usize,
    /// More distinct random items than this are always chosen in one pass over their collection.
    pub(crate) single_choices_max: usize,
    /// Long strings are stored in chunks.
    pub(crate) has_chunks: bool,
}

impl RuleSet {
    pub(crate) const CURRENT: RuleSet = RuleSet {
        apply: Command::apply,
        naming_limit: Command::naming_limit,
        key_fingerprint: Command::fingerprint_without_traces,
        admit_key: State::admit_key,
        record_key: State::record_key,

        append: Stream::append,
        trim: Stream::trim,
        enforce_retention: enforce_retention::enforce,
        skips_per_work: SKIPS_PER_WORK,
        trims_scattered: true,
        stream_defaults: StreamDefaults::BUILT_IN,
        refuses_expired_ids: true,
        has_waiting_entries: |stream, _| stream.has_waiting_entries(),
        checks_conditions: true,

        skip_tick_when_full: |_| false,
        tracks_ticks: true,

        complete_policy: Policy::with_default_backoff,
        outdates_deliveries: true,
        is_delivery_without_fields: Group::is_delivery_without_fields,
        has_just_claimed: Group::has_just_claimed,
        spares_later_streams: true,
        zero_is_no_deadline: true,
        set_policy: Group::set_policy,
        acknowledge_read: ReadGroup::acknowledge,
        extend_lease: Group::extend_lease,
        may_be_late: Group::may_be_late,
        fail_by_report: Group::fail_by_report,
        join_dead_letter: dead_letter::join,
        names_in_origin: dead_letter::names,
        stream_in_origin: |_, value| dead_letter::parse_name(value),
        may_redrive: Group::may_redrive,
        redrive: Group::redrive,
        end_backoffs: Stream::end_backoffs,
        is_kept: Stream::is_kept,
        retry_of_lost: |_, _| Retry::Lost,
        failed_at_once_max: FIRED_ENTRIES_MAX,
        reported_id: Group::last_delivered_id,
        tracks_wait_for_group: true,
        merge_rewinds: true,

        quotas_count_everything: true,
        checked_by_quota: Command::checked_by_quota,
        takes_work: Command::takes_work,
        reached_quota: Command::reached_quota,
        exceeded_part: Used::exceeded_part,

        transaction_bytes_max: |state| state.limits().get(ClusterLimit::Transaction),
        counts_notifications: true,
        limits_records: true,
        reply_element_bytes: REPLY_ELEMENT_BYTES,
        pipeline_elements_max: PIPELINE_ELEMENTS_MAX,
        short_item_bytes_max: SHORT_ITEM_BYTES_MAX,
        single_choices_max: usize::MAX,
        has_chunks: true,
    };
}
