//! Which messages become structs of the Rust library.

pub(super) const STRUCTS: &[Struct] = &[
    setting("Capacity", "Capacity").copy().default(),
    setting("Retention", "Retention").copy().default().exhaustive(5),
    setting("OffloadLimits", "OffloadLimits").copy().default(),
    setting("Compaction", "Compaction").default(),
    setting("Tombstone", "Tombstone"),
    setting("Defaults", "Defaults").default(),
    setting("Policy", "Policy").default(),
    setting("Backoff", "PolicyBackoff").copy(),
    setting("CircuitBreaker", "CircuitBreaker").copy(),
    setting("RateLimit", "RateLimit"),
    result("StreamConfig", "StreamSettings").durations(),
    result("Receipt", "Receipt").copy().default(),
    result("AppendResponse", "Appended").copy(),
    result("RangeResponse", "RangePage"),
    result("StreamEntries", "StreamEntries").optional(&["trimmed_id"]),
    result("DeleteEntriesResponse", "EntriesDeleted"),
    result("TrimResponse", "Trimmed").copy(),
    result("GetStreamResponse", "StreamInfo").optional(&["first_entry", "last_entry"]),
    result("ProducerInfo", "ProducerInfo").copy().default(),
    result("GroupDetails", "GroupDetails"),
    result("ConsumerDetails", "ConsumerDetails"),
    result("PendingDetails", "PendingDetails"),
    result("ConfigureStreamResponse", "StreamConfigured"),
    result("GetCapacityResponse", "CapacityInfo").copy(),
    result("GetCompactionResponse", "CompactionInfo").optional(&["compaction"]),
    result("RecordIdempotencyResponse", "IdempotencyRecorded").copy(),
    result("StreamSummary", "StreamSummary"),
    result("DeleteAllResponse", "AllDeleted").copy(),
    result("GroupInfo", "GroupInfo"),
    result("CreateConsumerResponse", "ConsumerCreated").copy(),
    result("DeleteConsumerResponse", "ConsumerDeleted").copy(),
    result("AckResponse", "Acked").copy(),
    result("AckAndDeleteResponse", "AckedAndDeleted"),
    result("NackResponse", "Nacked").copy(),
    result("ClaimResponse", "Claimed"),
    result("AutoClaimResponse", "AutoClaimed"),
    result("PendingEntry", "PendingEntry"),
    result("ListPendingResponse", "PendingPage").optional(&["next_start"]),
    result("GetPolicyResponse", "PolicyInfo").optional(&["policy"]),
    result("RedriveResponse", "Redriven").copy().optional(&["next_start"]),
    result("ScheduleResponse", "Scheduled").copy(),
    result("ListScheduledResponse", "ScheduledPage").optional(&["next_start"]),
    result("CancelScheduledResponse", "ScheduledCancelled").copy(),
    result("RunScheduledResponse", "ScheduledAppended"),
    result("SettingChange", "SettingChange"),
    result("ExplainResponse", "Explanation").default().optional(&["related_id"]),
    result("GroupReport", "GroupReport").default().optional(&["oldest_pending_id"]),
    result("ReportTotals", "ReportTotals").copy().default(),
    result("ReportResponse", "ReportPage").default().optional(&["totals", "next"]),
];

/// These have the names of their messages, and `from_message`. Any other message in a field gets a struct.
pub(super) const HANDWRITTEN: [&str; 5] = ["Entry", "EntryId", "FieldCondition", "ReportCursor", "ScheduledEntry"];

/// The fields whose methods take other arguments than the value of the field.
pub(super) const HANDWRITTEN_SETTERS: [&str; 4] = [
    "Policy.backoff",
    "Policy.circuit_breaker",
    "ConfigureStreamRequest.stream",
    "ConfigureStreamRequest.create_stream",
];

#[derive(Clone, Copy)]
pub(super) struct Struct<'a> {
    pub(super) message: &'a str,
    pub(super) name: &'a str,
    /// A setting is also sent, and has builder methods.
    pub(super) is_setting: bool,
    /// It has a `Duration` for a number of seconds or milliseconds, and no unit in the name of that member.
    pub(super) has_durations: bool,
    pub(super) is_copy: bool,
    pub(super) is_default: bool,
    /// For a struct that programs write as a literal: its highest field number. It gets no later fields.
    pub(super) last_field: Option<u32>,
    /// The messages in a result that can be absent. Any other absent one is read as empty.
    pub(super) optional: &'a [&'a str],
}

pub(super) const fn result<'a>(message: &'a str, name: &'a str) -> Struct<'a> {
    Struct {
        message,
        name,
        is_setting: false,
        has_durations: false,
        is_copy: false,
        is_default: false,
        last_field: None,
        optional: &[],
    }
}

pub(super) const fn setting<'a>(message: &'a str, name: &'a str) -> Struct<'a> {
    Struct { is_setting: true, ..result(message, name).durations() }
}

impl<'a> Struct<'a> {
    const fn copy(self) -> Self {
        Self { is_copy: true, ..self }
    }

    const fn durations(self) -> Self {
        Self { has_durations: true, ..self }
    }

    const fn default(self) -> Self {
        Self { is_default: true, ..self }
    }

    const fn exhaustive(self, last_field: u32) -> Self {
        Self { last_field: Some(last_field), ..self }
    }

    const fn optional(self, optional: &'a [&'a str]) -> Self {
        Self { optional, ..self }
    }
}
