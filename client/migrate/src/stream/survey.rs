//! Finds the size of a stream, and the parts of it that cannot be copied.

use millstream_streams::EntryId;
use millstream_streams::limits::{IDEMPOTENCY_DURATION_S_DEFAULT, IDEMPOTENCY_KEYS_DEFAULT};

use super::info::{StreamInfo, consumers};
use super::{entries, retries, schedule};
use crate::error::{Error, Result};
use crate::key::Key;
use crate::limits::Limits;
use crate::net::commands::command;
use crate::net::link::Link;
use crate::report::Finding;

/// Reads the whole stream from one side, and passes the outcome of each check to `handle`. Returns the bytes of its fields.
pub(crate) async fn check_limits(
    key: &Key<'_, '_>,
    link: &Link,
    stream: &StreamInfo,
    limits: &Limits,
    handle: impl Fn(Result<()>) -> Result<()>,
) -> Result<u64> {
    for group in stream.groups.keys() {
        handle(limits.check_name("group", group))?;
        for consumer in consumers(link, key.name, group).await? {
            handle(limits.check_name("consumer", &consumer))?;
        }
    }
    let mut pages = entries::Pages::new(link, stream, EntryId::MIN..=stream.last_id);
    let mut bytes = 0;
    while let Some(page) = pages.next(key).await? {
        let entries = entries::parse(&page)?;
        for entry in &entries {
            handle(limits.check_entry(entry.id, &entry.fields))?;
            bytes += entry.fields.clone().map(|string| Ok(string.bytes()?.len() as u64)).sum::<Result<u64>>()?;
        }
        key.context.report.advance(|progress| progress.entries += entries.len() as u64);
    }
    Ok(bytes)
}

/// Reads the whole stream, reports everything that exceeds a limit, and prints its size. Returns the bytes of its fields.
pub(crate) async fn survey(key: &Key<'_, '_>, source: &StreamInfo) -> Result<u64> {
    let report_limit = |outcome| match outcome {
        Err(Error::Limit(reason)) => key.report(Finding::NotCopied, &reason),
        outcome => outcome,
    };
    let bytes = check_limits(key, &key.source, source, &key.context.limits, report_limit).await?;

    let entries = source.length;
    let groups = source.groups.len();
    let pending: u64 = source.groups.values().map(|group| group.pending).sum();
    let (prefix, mut json) = key.subject().describe();
    for (name, number) in [("entries", entries), ("bytes", bytes), ("groups", groups as u64), ("pending", pending)] {
        json[name] = number.into();
    }
    let text = format!("stream {prefix}{entries} entries, {bytes} bytes, {groups} groups, {pending} pending entries");
    key.context.report.event("stream", &text, json)?;
    Ok(bytes)
}

/// Reports what a copy of the stream lacks.
pub(crate) async fn report_omissions(key: &Key<'_, '_>, source: &StreamInfo) -> Result<()> {
    if 0 < source.idempotency_keys {
        key.report(Finding::Note, "no command reads the keys of XADD IDMP, so the target accepts a repeated append")?;
    }
    let default = (IDEMPOTENCY_DURATION_S_DEFAULT.into(), IDEMPOTENCY_KEYS_DEFAULT.into());
    if !key.context.limits.has_xcfgset && source.idempotency.is_some_and(|settings| settings != default) {
        key.report(Finding::NotCopied, "the settings of XCFGSET")?;
    }
    if key.context.source_limits.is_millstream() {
        report_capacity(key).await?;
        report_key_field(key).await?;
        schedule::report(key).await?;
        schedule::report_recurring(key).await?;
        retries::plan(key, source).await?;
    }
    Ok(())
}

async fn report_key_field(key: &Key<'_, '_>) -> Result<()> {
    let [info] = match key.source.call(command!["XINFO", "KEYFIELD", key.name]).await {
        Err(Error::Rejected(cause)) => {
            return key.report(Finding::Note, &format!("cannot read its key field: {cause}"));
        }
        outcome => outcome?,
    };
    let mut items = info.element().items()?;
    while let (Some(name), Some(value)) = (items.next(), items.next()) {
        if name.bytes()? == b"field" && !value.is_null() {
            return key.report(
                Finding::NotCopied,
                "the key field, so the target has no histories, conditions or compaction by key",
            );
        }
    }
    Ok(())
}

async fn report_capacity(key: &Key<'_, '_>) -> Result<()> {
    let [capacity] = match key.source.call(command!["XINFO", "CAPACITY", key.name]).await {
        Err(Error::Rejected(cause)) => return key.report(Finding::Note, &format!("cannot read its capacity: {cause}")),
        outcome => outcome?,
    };
    let mut items = capacity.element().items()?;
    while let (Some(name), Some(value)) = (items.next(), items.next()) {
        if name.bytes()?.starts_with(b"max-") && !value.is_null() {
            return key.report(Finding::NotCopied, "the capacity, so the target accepts any number of entries");
        }
    }
    Ok(())
}
