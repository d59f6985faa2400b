//! What only the rules of earlier releases do. A log must replay as it was applied, including the faults of its release.
//!
//! Each constant below lists how a release differs from the next one. To change the outcome of a command, add a variant to [`Rules`],
//! move the present code here, and name it in the constant of the last release. `tests/earlier_logs` checks the result.
//!
//! No other module imports this one. They call only [`State::rule_set`], [`Group::convert_rows_of_0_4`], and the methods in `levels`.

mod acked_trim;
mod claims;
mod commands;
mod groups;
mod history;
mod levels;
mod look_ahead_0_4;
mod look_ahead_0_5;
mod quotas;
mod read_group;
mod request_keys;
mod rows;
mod selection;
mod trims;

use crate::commands::common::rule_set::RuleSet;
use crate::limits::{REPLY_ITEM_BYTES, VALUE_GROWTH_BYTES_MAX};
use crate::state::State;
use crate::stream::Stream;
use crate::stream::config::StreamDefaults;
use crate::stream::group::Group;
use crate::stream::group::moves::retries::Retry;
use crate::types::names::StreamName;
use crate::types::rules::Rules;

impl State {
    /// The steps and limits by which the next command is applied.
    #[inline]
    pub(crate) fn rule_set(&self) -> &'static RuleSet {
        match self.rules() {
            Rules::V0_8 => &RuleSet::CURRENT,
            Rules::V0_7 => &V0_7,
            Rules::V0_6 => &V0_6,
            Rules::V0_5 => &V0_5,
            Rules::V0_4 => &V0_4,
            Rules::V0_3 => &V0_3,
        }
    }
}

const V0_7: RuleSet = RuleSet {
    apply: commands::apply_of_0_7,
    stream_defaults: StreamDefaults { idempotency_keys_max: 100, ..StreamDefaults::BUILT_IN },
    refuses_expired_ids: false,
    has_waiting_entries: groups::keeps_backlog_of_deleted_group,
    checks_conditions: false,
    skip_tick_when_full: |counters| {
        counters.skipped_full += 1;
        true
    },
    tracks_ticks: false,
    complete_policy: |policy| policy,
    outdates_deliveries: false,
    is_delivery_without_fields: |_, _, _| false,
    has_just_claimed: |_, _, _| false,
    spares_later_streams: false,
    zero_is_no_deadline: false,
    join_dead_letter: groups::join_within_limits_of_entry,
    // Dead letters have always had the text form of names, but their readers expected the bytes.
    names_in_origin: |stream, group| [stream.as_bytes(), group.as_bytes()],
    stream_in_origin: |db, value| StreamName::from_bytes(db, value).ok(),
    quotas_count_everything: false,
    checked_by_quota: quotas::checked,
    takes_work: quotas::takes_work,
    reached_quota: quotas::reached,
    exceeded_part: quotas::exceeded_part,
    ..RuleSet::CURRENT
};

const V0_6: RuleSet = RuleSet {
    apply: commands::apply,
    key_fingerprint: |_, whole| whole,
    record_key: request_keys::record_unless_full,
    trims_scattered: false,
    set_policy: groups::set_policy_of_0_6,
    // The read did that itself, except for the entries that were no longer in the stream.
    acknowledge_read: |_, _, _| {},
    may_redrive: |group, id, _| group.position().has_passed(id),
    redrive: Group::enqueue_dead_letter,
    end_backoffs: |_, _| {},
    is_kept: |_, _| false,
    ..V0_7
};

const V0_5: RuleSet = RuleSet {
    admit_key: request_keys::admit_without_user,
    record_key: request_keys::record_without_user,
    trim: |stream, policy, is_local, passes, trimming| {
        trims::trim(stream, policy, is_local, passes, trimming, Rules::V0_5)
    },
    enforce_retention: trims::enforce_retention,
    set_policy: Group::change_policy,
    extend_lease: Group::restart_lease,
    fail_by_report: Group::fail,
    retry_of_lost: groups::retry_with_batch,
    reported_id: |group| group.position().last_id(),
    tracks_wait_for_group: false,
    merge_rewinds: false,
    ..V0_6
};

const V0_4: RuleSet = RuleSet {
    admit_key: request_keys::admit_as_session,
    append: Stream::store_entry,
    trim: |stream, policy, is_local, passes, trimming| {
        trims::trim(stream, policy, is_local, passes, trimming, Rules::V0_4)
    },
    skips_per_work: 1,
    set_policy: groups::set_policy_of_0_4,
    may_be_late: groups::may_be_late_without_sender,
    retry_of_lost: |_, _| Retry::AfterBackoff,
    failed_at_once_max: u64::MAX,
    counts_notifications: false,
    reply_element_bytes: REPLY_ITEM_BYTES,
    ..V0_5
};

const V0_3: RuleSet = RuleSet {
    naming_limit: |_, refusal, _| refusal,
    trim: |stream, policy, is_local, passes, trimming| {
        trims::trim(stream, policy, is_local, passes, trimming, Rules::V0_3)
    },
    may_be_late: |_, _, _| false,
    transaction_bytes_max: |_| VALUE_GROWTH_BYTES_MAX,
    limits_records: false,
    pipeline_elements_max: u64::MAX,
    short_item_bytes_max: usize::MAX,
    single_choices_max: 256,
    has_chunks: false,
    ..V0_4
};
