//! The idempotency keys of a stream: which producer appended which entry with which key.

use std::collections::BTreeMap;

use bytes::Bytes;
use minicbor::{Decode, Encode};

use super::idempotency::{IdempotencyKey, ProducerId};
use crate::encoding::codec::DecodeError;
use crate::encoding::freeze::Piece;
use crate::encoding::row::{RowKind, row_kind};
use crate::limits::{IDEMPOTENCY_KEY_MEMORY_BYTES, IDEMPOTENCY_PAGE_KEYS, WEBHOOK_KEYS_MAX};
use crate::types::cow_map::{CowMap, CowSet};
use crate::types::entry_id::EntryId;

row_kind! {
    /// Idempotency keys. `page` is their number divided by [`IDEMPOTENCY_PAGE_KEYS`].
    10 "Producers" ProducersKey { stream: u64, page: u64 } => Vec<Record>, [".number", ".producer", ".key", ".id"]
}

/// Counters that are never reset. Part of the stream's head row.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct ProducerCounters {
    /// Number of appends with a key.
    #[n(0)]
    pub(crate) added: u64,
    /// Number of appends rejected as duplicates.
    #[n(1)]
    pub(crate) duplicates: u64,
}

/// The idempotency keys of one stream.
///
/// Each key has a number: the value of [`ProducerCounters::added`] when it was recorded. If a producer has too many
/// keys, those with the smallest numbers are removed.
#[derive(Debug, Clone, Default)]
pub(crate) struct Producers {
    counters: ProducerCounters,
    /// By number.
    records: CowMap<u64, Record>,
    /// The producers with at least one key.
    by_producer: CowMap<ProducerId, Keys>,
    /// Entry and number of each key: the order in which they expire. By [`Lifetime`].
    by_id: [CowSet<(EntryId, u64)>; 2],
    /// What a quota counts for the keys.
    memory_bytes: u64,
    /// Pages that changed since the last freeze, including deleted ones.
    dirty: CowSet<u64>,
    /// The approximate size of those pages.
    dirty_bytes: u64,
}

/// What decides how long a key is remembered.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Lifetime {
    /// The settings of the stream.
    Configured,
    /// See [`ProducerId::WEBHOOKS`].
    OfWebhooks,
}

impl Lifetime {
    pub(crate) const ALL: [Lifetime; 2] = [Lifetime::Configured, Lifetime::OfWebhooks];

    pub(crate) fn of(producer: &ProducerId) -> Lifetime {
        if producer.is_of_webhooks() { Lifetime::OfWebhooks } else { Lifetime::Configured }
    }
}

/// The keys of one producer, at least one.
#[derive(Debug, Clone, Default)]
struct Keys {
    numbers: CowMap<IdempotencyKey, u64>,
    /// The same numbers in ascending order.
    oldest_first: CowSet<u64>,
}

/// A recorded key, as a page contains it.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Record {
    #[n(0)]
    number: u64,
    #[n(1)]
    producer: ProducerId,
    #[n(2)]
    key: IdempotencyKey,
    /// The entry that was appended with the key. It may have been deleted.
    #[n(3)]
    id: EntryId,
}

/// The approximate size of the key of a page, and that of a record besides its producer and its key.
const OVERHEAD_BYTES: u64 = 20;

impl Record {
    fn memory_bytes(&self) -> u64 {
        IDEMPOTENCY_KEY_MEMORY_BYTES + (self.producer.as_bytes().len() + self.key.as_bytes().len()) as u64
    }

    fn stored_bytes(&self) -> u64 {
        OVERHEAD_BYTES + (self.producer.as_bytes().len() + self.key.as_bytes().len()) as u64
    }
}

fn page_of(number: u64) -> u64 {
    number / IDEMPOTENCY_PAGE_KEYS
}

/// Those of a stream that has never had a key.
pub(super) static NO_PRODUCERS: Producers = Producers::with_counters(ProducerCounters { added: 0, duplicates: 0 });

impl Producers {
    /// Creates the producers of a stream without keys.
    pub(crate) const fn with_counters(counters: ProducerCounters) -> Producers {
        Producers {
            counters,
            records: CowMap::new(),
            by_producer: CowMap::new(),
            by_id: [CowSet::new(), CowSet::new()],
            memory_bytes: 0,
            dirty: CowSet::new(),
            dirty_bytes: 0,
        }
    }

    /// Number of producers with at least one key.
    pub(crate) fn len(&self) -> usize {
        self.by_producer.len()
    }

    /// Number of keys.
    pub(crate) fn keys(&self) -> usize {
        self.records.len()
    }

    /// What a quota counts for the keys.
    pub(crate) fn memory_bytes(&self) -> u64 {
        self.memory_bytes
    }

    pub(crate) fn counters(&self) -> ProducerCounters {
        self.counters
    }

    /// All keys with their producers and entries, the oldest first.
    pub(crate) fn export(&self) -> impl Iterator<Item = (ProducerId, IdempotencyKey, EntryId)> {
        self.records.values().map(|record| (record.producer.clone(), record.key.clone(), record.id))
    }

    /// The entry that the producer appended with this key; `None` if the key is not recorded.
    pub(crate) fn find(&self, producer: &ProducerId, key: &IdempotencyKey) -> Option<EntryId> {
        let number = self.by_producer.get(producer)?.numbers.get(key)?;
        Some(self.records.get(number)?.id)
    }

    /// Records a key for an entry, and removes the oldest keys of its producer beyond `keys_max`.
    pub(crate) fn record(&mut self, producer: &ProducerId, key: &IdempotencyKey, id: EntryId, keys_max: u32) {
        let keys_max = if producer.is_of_webhooks() { WEBHOOK_KEYS_MAX } else { keys_max };
        // An expired key that was not removed yet.
        if let Some(&stale) = self.by_producer.get(producer).and_then(|keys| keys.numbers.get(key)) {
            self.remove(stale);
        }
        self.counters.added += 1;
        let number = self.counters.added;
        self.add(Record { number, producer: producer.clone(), key: key.clone(), id });
        while let Some(Keys { oldest_first, .. }) = self.by_producer.get(producer)
            && oldest_first.len() > keys_max as usize
            && let Some(&oldest) = oldest_first.first()
        {
            self.remove(oldest);
        }
    }

    pub(crate) fn count_duplicate(&mut self) {
        self.counters.duplicates += 1;
    }

    /// The millisecond part of the smallest id that has a key; `None` if there are no keys.
    pub(crate) fn oldest_ms(&self, lifetime: Lifetime) -> Option<u64> {
        self.by_id[lifetime as usize].first().map(|(id, _)| id.ms)
    }

    /// Removes at most `limit` keys of entries whose ids have the millisecond part `ms` or less; returns their number.
    pub(crate) fn expire(&mut self, lifetime: Lifetime, ms: u64, limit: u64) -> u64 {
        let mut expired = 0;
        while let Some(&(id, number)) = self.by_id[lifetime as usize].first()
            && id.ms <= ms
            && expired < limit
        {
            self.remove(number);
            expired += 1;
        }
        expired
    }

    /// Removes all keys. The counters are kept.
    pub(crate) fn clear(&mut self) {
        while let Some((&number, _)) = self.records.first_key_value() {
            self.remove(number);
        }
    }

    /// False if the producer already has the key.
    fn add(&mut self, mut record: Record) -> bool {
        let number = record.number;
        // Shares the memory of the producer's id between all its keys.
        match self.by_producer.get_key_value(&record.producer) {
            Some((known, _)) => record.producer = known.clone(),
            None => drop(self.by_producer.insert(record.producer.clone(), Keys::default())),
        }
        let Some(keys) = self.by_producer.get_mut(&record.producer) else { return false };
        let is_new = keys.numbers.insert(record.key.clone(), number).is_none();
        keys.oldest_first.insert(number);
        self.by_id[Lifetime::of(&record.producer) as usize].insert((record.id, number));
        self.mark_dirty(page_of(number));
        self.dirty_bytes += record.stored_bytes();
        self.memory_bytes += record.memory_bytes();
        self.records.insert(number, record);
        is_new
    }

    fn remove(&mut self, number: u64) -> Option<Record> {
        let record = self.records.remove(&number)?;
        if let Some(keys) = self.by_producer.get_mut(&record.producer) {
            keys.numbers.remove(&record.key);
            keys.oldest_first.remove(&number);
            if keys.oldest_first.is_empty() {
                self.by_producer.remove(&record.producer);
            }
        }
        self.by_id[Lifetime::of(&record.producer) as usize].remove(&(record.id, number));
        self.memory_bytes -= record.memory_bytes();
        if !self.mark_dirty(page_of(number)) {
            self.dirty_bytes -= record.stored_bytes();
        }
        Some(record)
    }

    /// Returns false if the page is dirty already. Otherwise it counts the records that the page has now.
    fn mark_dirty(&mut self, page: u64) -> bool {
        let is_new = self.dirty.insert(page);
        if is_new {
            self.dirty_bytes += OVERHEAD_BYTES + self.records_of(page).map(Record::stored_bytes).sum::<u64>();
        }
        is_new
    }

    fn records_of(&self, page: u64) -> impl Iterator<Item = &Record> {
        let from = page.saturating_mul(IDEMPOTENCY_PAGE_KEYS);
        self.records.range(from..from.saturating_add(IDEMPOTENCY_PAGE_KEYS)).map(|(_, record)| record)
    }
}

/// Rows: pages of keys by number. The counters are in the stream's head row.
impl Producers {
    /// Builds the keys from the head row's counters and the pages by number.
    pub(crate) fn restore(counters: ProducerCounters, pages: BTreeMap<u64, Bytes>) -> Result<Producers, DecodeError> {
        let malformed = |problem: &str| DecodeError::Malformed { problem: problem.to_owned() };
        let mut producers = Producers { counters, ..Producers::default() };
        for (page, row) in pages {
            let records = ProducersKey::decode_value(&row)?;
            let is_ascending = records.is_sorted_by(|a, b| a.number < b.number);
            let is_given = |record: &Record| (1..=counters.added).contains(&record.number);
            let is_in_place = records.iter().all(|record| page_of(record.number) == page && is_given(record));
            if records.is_empty() || !is_ascending || !is_in_place {
                return Err(malformed("invalid page of idempotency keys"));
            }
            for record in records {
                if !producers.add(record) {
                    return Err(malformed("duplicate idempotency key"));
                }
            }
        }
        producers.dirty = CowSet::default();
        producers.dirty_bytes = 0;
        Ok(producers)
    }

    fn page(&self, page: u64) -> Vec<Record> {
        self.records_of(page).cloned().collect()
    }

    /// The approximate size of the rows that the next freeze takes.
    pub(crate) fn dirty_bytes(&self) -> u64 {
        self.dirty_bytes
    }

    /// Takes the pages that changed since the last freeze. `stream` is the stream's incarnation.
    pub(crate) fn freeze(&mut self, stream: u64, frozen: &mut Piece) {
        self.dirty_bytes = 0;
        for &page in std::mem::take(&mut self.dirty).iter() {
            frozen.set(ProducersKey { stream, page }, Some(self.page(page)).filter(|records| !records.is_empty()));
        }
    }

    pub(crate) fn all_rows(&self, stream: u64, frozen: &mut Piece) {
        let mut next = self.records.first_key_value().map(|(number, _)| page_of(*number));
        while let Some(page) = next {
            frozen.put(ProducersKey { stream, page }, self.page(page));
            let behind = (page + 1).saturating_mul(IDEMPOTENCY_PAGE_KEYS);
            next = self.records.range(behind..).next().map(|(number, _)| page_of(*number));
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::encoding::codec;
    use crate::encoding::freeze::Frozen;
    use crate::encoding::row::RowKey;

    fn producer(name: &str) -> ProducerId {
        ProducerId::new(name.to_owned()).unwrap()
    }

    fn key(name: &str) -> IdempotencyKey {
        IdempotencyKey::new(name.to_owned()).unwrap()
    }

    fn id(ms: u64) -> EntryId {
        EntryId::new(ms, 0)
    }

    #[test]
    fn forgets_the_oldest_of_its_producer() {
        let mut producers = Producers::default();
        // The ids are descending: the order of recording matters, and other producers do not.
        for (n, name) in ["a", "b", "c"].into_iter().enumerate() {
            producers.record(&producer("p"), &key(name), id(9 - n as u64), 2);
        }
        producers.record(&producer("q"), &key("a"), id(1), 2);
        let found = |name| producers.find(&producer("p"), &key(name));
        assert_eq!([found("a"), found("b"), found("c")], [None, Some(id(8)), Some(id(7))]);
        assert_eq!((producers.len(), producers.keys(), producers.counters().added), (2, 3, 4));
    }

    #[test]
    fn expires_by_entry() {
        let mut producers = Producers::default();
        for (name, ms) in [("a", 5), ("b", 3), ("c", 4)] {
            producers.record(&producer(name), &key("k"), id(ms), 10);
        }
        assert_eq!(producers.oldest_ms(Lifetime::Configured), Some(3));
        assert_eq!(
            (
                producers.expire(Lifetime::Configured, 2, 9),
                producers.expire(Lifetime::Configured, 4, 1),
                producers.expire(Lifetime::Configured, 4, 9)
            ),
            (0, 1, 1)
        );
        assert_eq!((producers.len(), producers.find(&producer("a"), &key("k"))), (1, Some(id(5))));
        producers.clear();
        assert_eq!((producers.len(), producers.keys(), producers.counters().added), (0, 0, 3));
        assert_eq!(producers.oldest_ms(Lifetime::Configured), None);
    }

    #[test]
    fn restores_only_what_fits_together() {
        let record = |number, name: &str| Record { number, producer: producer("p"), key: key(name), id: id(1) };
        let counters = ProducerCounters { added: 200, duplicates: 0 };
        let cases = [
            (vec![(0, vec![record(1, "a"), record(2, "b")]), (1, vec![record(200, "c")])], true),
            (vec![(0, vec![])], false),
            (vec![(0, vec![record(0, "a")])], false),
            (vec![(0, vec![record(128, "a")])], false),
            (vec![(1, vec![record(201, "a")])], false),
            (vec![(0, vec![record(2, "a"), record(1, "b")])], false),
            (vec![(0, vec![record(1, "a"), record(2, "a")])], false),
        ];
        for (pages, fits) in cases {
            let rows = pages.iter().map(|(page, records)| (*page, codec::encode(records).into())).collect();
            assert_eq!(Producers::restore(counters, rows).is_ok(), fits, "{pages:?}");
        }
    }

    #[derive(Debug, Clone)]
    enum Step {
        Record(u8, u8, u64),
        Expire(u64),
        Clear,
        Freeze,
        Begin,
        Rollback,
    }

    fn step() -> impl Strategy<Value = Step> {
        prop_oneof![
            40 => (0u8..3, any::<u8>(), 0u64..1000).prop_map(|(p, k, ms)| Step::Record(p, k, ms)),
            2 => (0u64..1000).prop_map(Step::Expire),
            1 => Just(Step::Clear),
            2 => Just(Step::Freeze),
            2 => Just(Step::Begin),
            2 => Just(Step::Rollback),
        ]
    }

    fn all_rows(producers: &Producers) -> BTreeMap<RowKey, Bytes> {
        let mut rows = Piece::default();
        producers.all_rows(1, &mut rows);
        Frozen::from(rows).into_rows().rows.into_iter().map(|(key, value)| (key, value.unwrap())).collect()
    }

    proptest! {
        /// Incremental freezes write the same rows as the whole has, these restore the same keys, and a rollback undoes
        /// all changes.
        #[test]
        fn rows_are_the_keys(steps in prop::collection::vec(step(), 0..600)) {
            let (mut producers, mut stored, mut begun) = (Producers::default(), BTreeMap::new(), None);
            for step in steps {
                match step {
                    Step::Record(p, k, ms) => {
                        let (p, k) = (producer(&p.to_string()), key(&k.to_string()));
                        if producers.find(&p, &k).is_none() {
                            producers.record(&p, &k, id(ms), 100);
                        }
                    }
                    Step::Expire(ms) => {
                        let expired = producers.expire(Lifetime::Configured, ms, u64::MAX);
                        prop_assert!(producers.oldest_ms(Lifetime::Configured).is_none_or(|oldest| ms < oldest));
                        prop_assert!(expired as usize + producers.keys() <= 300);
                    }
                    Step::Clear => producers.clear(),
                    Step::Freeze if begun.is_some() => {
                        begun = None;
                    }
                    Step::Freeze => {
                        let mut rows = Piece::default();
                        producers.freeze(1, &mut rows);
                        for (key, value) in Frozen::from(rows).into_rows().rows {
                            match value {
                                Some(value) => stored.insert(key, value),
                                None => stored.remove(&key),
                            };
                        }
                        prop_assert_eq!(&stored, &all_rows(&producers));
                    }
                    Step::Begin if begun.is_none() => {
                        begun = Some((producers.clone(), (producers.counters(), all_rows(&producers))));
                    }
                    Step::Begin => {}
                    Step::Rollback => {
                        if let Some((saved, before)) = begun.take() {
                            producers = saved;
                            prop_assert_eq!(before, (producers.counters(), all_rows(&producers)));
                        }
                    }
                }
            }
            let pages = all_rows(&producers).into_iter().map(|(key, row)| match ProducersKey::decode(&key) {
                Some(ProducersKey { stream: 1, page }) => (page, row),
                other => panic!("row of another kind: {other:?}"),
            });
            let restored = Producers::restore(producers.counters(), pages.collect()).unwrap();
            prop_assert!(restored.records.iter().eq(&producers.records));
            prop_assert!(restored.by_id.iter().flat_map(CowSet::iter).eq(producers.by_id.iter().flat_map(CowSet::iter)));
            prop_assert_eq!(restored.len(), producers.len());
        }
    }
}
