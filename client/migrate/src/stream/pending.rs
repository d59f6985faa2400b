//! Reads pending entries, and compares those of both sides.

use std::ops::RangeInclusive;

use futures::future::try_join;
use millstream_streams::EntryId;

use crate::error::Result;
use crate::key::Key;
use crate::net::commands::command;
use crate::net::link::Link;
use crate::writer::now_ms;

/// Idle times that differ by at most this many milliseconds, besides the time for reading them, are equal.
const IDLE_TOLERANCE_MS: i64 = 1_000;
const FIRST_COUNT: usize = 256;
/// A slow read is repeated this often, since it leaves the delivery times uncertain.
const READ_ATTEMPTS: usize = 3;
/// Owns the entries without a consumer, in a target that cannot store those.
pub(super) const SUBSTITUTE_CONSUMER: &str = "millstream-released";

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Pending {
    pub(super) id: EntryId,
    /// `None`: the entry has been released by XNACK, or waits for a retry.
    pub(super) consumer: Option<Vec<u8>>,
    pub(super) deliveries: u64,
    /// The earliest and latest possible time of the last delivery, in Unix milliseconds of the local clock. `None` if the
    /// source has released the entry.
    pub(super) delivered_ms: Option<(i64, i64)>,
}

impl Pending {
    fn is_copied_by(&self, copy: &Pending) -> bool {
        let is_close = self.delivered_ms.zip(copy.delivered_ms).is_none_or(|(own, other)| {
            own.0.saturating_sub(other.1).max(other.0.saturating_sub(own.1)) <= IDLE_TOLERANCE_MS
        });
        self.consumer == copy.consumer && self.deliveries == copy.deliveries && is_close
    }
}

/// The first pending entries of a range, and the bytes of the reply.
pub(super) async fn read(
    link: &Link,
    stream: &[u8],
    group: &[u8],
    ids: &RangeInclusive<EntryId>,
    count: usize,
) -> Result<(Vec<Pending>, usize)> {
    let mut attempts = 0;
    let (page, sent_ms, received_ms) = loop {
        let sent_ms = now_ms();
        let [page] = link.call(command!["XPENDING", stream, group, ids.start(), ids.end(), count]).await?;
        attempts += 1;
        if now_ms() - sent_ms <= IDLE_TOLERANCE_MS / 2 || attempts == READ_ATTEMPTS {
            break (page, sent_ms, now_ms());
        }
    };
    let rows = page.element().items()?.map(|row| {
        let [id, consumer, idle_ms, deliveries] = row.first()?;
        let consumer = consumer.bytes()?;
        let idle_ms = idle_ms.parse::<i64>()?;
        let is_owned = !consumer.is_empty() || 0 <= idle_ms;
        Ok(Pending {
            id: id.parse()?,
            consumer: is_owned.then(|| consumer.to_vec()),
            deliveries: deliveries.parse()?,
            delivered_ms: is_owned.then(|| (sent_ms.saturating_sub(idle_ms), received_ms.saturating_sub(idle_ms))),
        })
    });
    Ok((rows.collect::<Result<_>>()?, page.0.len()))
}

/// The differences in one page, in ascending order.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Differences {
    /// Pending entries of the source that the target lacks, or has with another consumer, time or count.
    pub(super) wrong: Vec<Pending>,
    pub(super) only_in_target: Vec<EntryId>,
}

/// Compares the pending entries of a group within a range of ids.
pub(super) struct Comparison<'a> {
    group: &'a [u8],
    /// The ids that have not been compared.
    ids: Option<RangeInclusive<EntryId>>,
    count: usize,
    /// Some entry of the source is expected to belong to [`SUBSTITUTE_CONSUMER`].
    pub(super) has_substituted: bool,
}

impl<'a> Comparison<'a> {
    pub(super) fn new(group: &'a [u8], ids: RangeInclusive<EntryId>) -> Self {
        Self { group, ids: Some(ids), count: FIRST_COUNT, has_substituted: false }
    }

    /// Compares the next page. `None`: the range has ended.
    pub(super) async fn next(&mut self, key: &Key<'_, '_>) -> Result<Option<Differences>> {
        let Some(ids) = self.ids.take() else { return Ok(None) };
        let read = |link| read(link, key.name, self.group, &ids, self.count);
        let ((mut source, source_bytes), (target, target_bytes)) =
            try_join(read(&key.source), read(key.target)).await?;
        for pending in source.iter_mut().filter(|it| it.consumer.is_none() && !key.context.limits.has_xnack) {
            pending.consumer = Some(SUBSTITUTE_CONSUMER.into());
            self.has_substituted = true;
        }
        // A full page says nothing about the ids above its last one.
        let end = |page: &[Pending]| page.get(self.count - 1).map_or(*ids.end(), |pending| pending.id);
        let end = end(&source).min(end(&target));
        self.ids = end.next().filter(|next| next <= ids.end()).map(|next| next..=*ids.end());
        if self.ids.is_some() {
            self.count = key.next_count(self.count, source_bytes.max(target_bytes)).await;
        }
        Ok(Some(differences(source, &target, end)))
    }
}

/// Compares the pending entries up to `highest`. Both lists are in ascending order.
fn differences(source: Vec<Pending>, target: &[Pending], highest: EntryId) -> Differences {
    let mut target = target.iter().take_while(|copy| copy.id <= highest).peekable();
    let mut differences = Differences::default();
    for pending in source.into_iter().take_while(|pending| pending.id <= highest) {
        while let Some(extra) = target.next_if(|copy| copy.id < pending.id) {
            differences.only_in_target.push(extra.id);
        }
        if !target.next_if(|copy| copy.id == pending.id).is_some_and(|copy| pending.is_copied_by(copy)) {
            differences.wrong.push(pending);
        }
    }
    differences.only_in_target.extend(target.map(|copy| copy.id));
    differences
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pending(ms: u64, consumer: &str, deliveries: u64, time_ms: i64) -> Pending {
        let id = EntryId::new(ms, 0);
        let delivered_ms = Some((time_ms, time_ms + 10));
        Pending { id, consumer: Some(consumer.into()), deliveries, delivered_ms }
    }

    #[test]
    fn consumer_count_and_time_of_pending_entries_are_compared() {
        let source: Vec<Pending> = [1, 2, 3, 4, 5, 9].map(|ms| pending(ms, "a", 1, 0)).into();
        let target =
            [(1, "a", 1, 1_010), (2, "b", 1, 0), (3, "a", 2, 0), (4, "a", 1, -1_011), (6, "a", 1, 0), (8, "a", 1, 0)];
        let target = target.map(|(ms, consumer, deliveries, time_ms)| pending(ms, consumer, deliveries, time_ms));
        let expected = Differences { wrong: source[1..5].to_vec(), only_in_target: vec![EntryId::new(6, 0)] };
        assert_eq!(differences(source, &target, EntryId::new(7, 0)), expected);
    }
}
