//! XQUOTA, which is Millstream's own.

use super::capacity::take_limit;
use super::policy::optional;
use crate::commands::{Answer, Command, Outcome, Query, Reply, SetQuota};
use crate::redis::arguments::{Arguments, ErrorReply, Parsed};
use crate::redis::call::{Call, Encoder};
use crate::redis::encode::{self, Payloads, integer};
use crate::redis::resp::Resp;
use crate::types::quota::{Quota, QuotaInfo};

/// The limits replace all earlier ones of the prefix.
pub(crate) fn set(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    let prefix = arguments.next()?.into();
    let mut quota = Quota::default();
    let Quota { max_bytes, max_memory_bytes, max_keys } = &mut quota;
    let mut limits = [("MAXBYTES", max_bytes), ("MAXMEMORY", max_memory_bytes), ("MAXKEYS", max_keys)];
    while take_limit(arguments, &mut limits)? {}
    if !arguments.is_empty() {
        return Err(ErrorReply::err("syntax error, expected MAXBYTES, MAXMEMORY or MAXKEYS with a number"));
    }
    Ok(Call::command(SetQuota { prefix, quota: Some(quota) }, encode))
}

pub(crate) fn delete(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    Ok(Call::command(SetQuota { prefix: arguments.next()?.into(), quota: None }, encode))
}

pub(crate) fn list(_: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    Ok(Call::command(Query::Quotas {}, encode))
}

pub(crate) fn list_reply(_: &Command, outcome: &Outcome, _: &mut Payloads) -> Resp {
    match outcome {
        Ok(Reply::Answer(Answer::Quotas(quotas))) => Resp::Array(quotas.iter().map(describe).collect()),
        Ok(_) => encode::mismatched(),
        Err(refusal) => encode::refused(refusal),
    }
}

fn describe(QuotaInfo { prefix, quota, usage, is_counting }: &QuotaInfo) -> Resp {
    encode::map(vec![
        ("prefix", Resp::Bulk(prefix.into())),
        ("bytes", integer(usage.bytes)),
        ("max-bytes", optional(quota.max_bytes)),
        ("memory", integer(usage.memory_bytes)),
        ("max-memory", optional(quota.max_memory_bytes)),
        ("keys", integer(usage.keys)),
        ("max-keys", optional(quota.max_keys)),
        ("counting", integer((*is_counting).into())),
    ])
}
