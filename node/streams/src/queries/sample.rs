//! A sample of the state, selected by a log index, to compare replicas.
//!
//! The digest of the history shows whether replicas have made the same *decisions*. It does not show that an entry or a
//! pending entry was changed later by a fault of memory or storage. A sample shows that if it includes the damaged
//! data; over time, samples include everything: one wrong block of b is found after about 200 × b commands.
//! The hash covers what clients can read, and not how it is stored: it
//! does not depend on which entries are in memory, on the parts of bodies, or on optional fields that a later version
//! adds to rows.
//!
//! Sessions and idempotency keys are not sampled: a difference shows in the digest as soon as it affects a decision.

use std::ops::ControlFlow;

use xxhash_rust::xxh3::{Xxh3Default, xxh3_64};

use super::entries::{EntryPlan, RangeQuery};
use crate::encoding::block::{BlockError, Blocks};
use crate::keyspace::object::Object;
use crate::limits::CURSOR_BITS;
use crate::state::State;
use crate::stream::Stream;
use crate::stream::entries::Entries;
use crate::stream::group::Group;
use crate::types::entry::{Entry, Fields};
use crate::types::entry_id::EntryId;
use crate::types::key_hash::KeyHash;
use crate::types::key_info::KeyInfo;
use crate::types::names::ALL_DATABASES;
use crate::value::record::Value;

/// The version of the sampling method. Increase it with every change that gives the same state a different hash:
/// samples of different versions are not compared.
pub const SAMPLE_VERSION: u32 = 1;

/// Streams in a sample, each with one range of entries and one group. The same stream can be selected twice.
const STREAMS: u64 = 4;
/// Maximum number of entries of a range.
const ENTRIES: u32 = 100;
/// Maximum packed bytes of a range.
const BYTES: usize = 256 << 10;
/// Maximum number of keys of a range whose newest ids are looked up in the key index.
const KEYS: usize = 4;
/// Maximum number of items of a collection.
const VALUE_ITEMS: usize = 16;
/// Maximum number of pending entries of a group.
const PENDING: usize = 100;

/// A sample with the data in memory already hashed, and the stored ranges still to be read.
pub struct SamplePlan {
    hash: Hash,
    ranges: Vec<EntryPlan>,
    /// The ranges of streams with a key field, by their positions, and clones of those streams' entries.
    indexed: Vec<(usize, Entries)>,
}

impl SamplePlan {
    /// Reads blocks and returns the hash. Not under the lock of the state. [`BlockError::Missing`]: the plan is stale,
    /// and there is no sample for this index.
    pub fn finish(mut self, blocks: &dyn Blocks) -> Result<u128, BlockError> {
        for (position, range) in self.ranges.iter().enumerate() {
            let page = range.run(blocks, BYTES)?;
            if let Some((_, entries)) = self.indexed.iter().find(|(of_range, _)| *of_range == position) {
                sample_index(entries, &page.entries, blocks, &mut self.hash)?;
            }
            self.hash.number(page.entries.len() as u64);
            for entry in &page.entries {
                self.hash.id(entry.id);
                self.hash.bytes(entry.fields.packed());
            }
        }
        Ok(self.hash.0.digest128())
    }
}

impl State {
    /// Starts the sample of a log index. Replicas that have applied the log up to this index have equal samples.
    pub fn sample(&self, index: u64) -> SamplePlan {
        let mut plan = SamplePlan { hash: Hash(Xxh3Default::new()), ranges: Vec::new(), indexed: Vec::new() };
        plan.hash.number(self.clock_ms());
        for nth in 0..STREAMS {
            let mut rng = Rng { index, nth, draws: 0 };
            let incarnation = rng.below(self.keyspace.incarnations());
            if let Some(Object { info, stream, .. }) = self.keyspace.nearest(incarnation) {
                self.sample_stream(info, stream, &mut rng, &mut plan);
            }
        }
        self.sample_values(&mut Rng { index, nth: STREAMS, draws: 0 }, &mut plan.hash);
        plan
    }

    /// Adds one value of each database. States of earlier versions have none, so their hash is unchanged.
    fn sample_values(&self, rng: &mut Rng, hash: &mut Hash) {
        let values = &self.keyspace.values;
        for db in 0..ALL_DATABASES as u8 {
            let Some((_, name, record)) = values.scan(db, rng.below(1 << CURSOR_BITS)).chain(values.scan(db, 0)).next()
            else {
                continue;
            };
            hash.bytes(name);
            hash.number(record.last_change_index);
            hash.option(record.expires_at_ms.map(u64::from));
            if let Value::String(bytes) = &record.value {
                hash.bytes(bytes.get(..BYTES).unwrap_or(bytes));
            }
            if let Some(collection) = record.value.collection() {
                let first = rng.below(collection.len() as u64) as usize;
                hash.number(collection.len() as u64);
                for (name, value) in collection.items.range(first..first + VALUE_ITEMS, false) {
                    [name, value].iter().for_each(|bytes| hash.bytes(bytes.get(..BYTES).unwrap_or(bytes)));
                }
            }
        }
    }

    fn sample_stream(&self, info: &KeyInfo, stream: &Stream, rng: &mut Rng, plan: &mut SamplePlan) {
        let name = &info.key;
        let hash = &mut plan.hash;
        let counters = stream.entries.counters();
        hash.bytes(name.as_bytes());
        for number in [counters.length, counters.entries_added, counters.bytes, info.last_change_index] {
            hash.number(number);
        }
        hash.id(counters.last_id);
        hash.id(counters.max_deleted_id);

        // In both directions: otherwise the oldest entries would hardly ever be sampled.
        let place = rng.between(counters.first_id, counters.last_id);
        let reverse = rng.below(2) == 1;
        let (start, end) = if reverse { (EntryId::MIN, place) } else { (place, EntryId::MAX) };
        let query = RangeQuery { stream: name.clone(), start, end, reverse, count: ENTRIES, key: None };
        let mut range = self.range(&query);
        // The replicas share the segments.
        range.parts.retain(|part| part.segment.is_none());
        plan.ranges.push(range);
        // Streams of earlier versions have no key field, so their hash is unchanged.
        if let Some(field) = stream.entries.key_field() {
            plan.hash.bytes(field);
            plan.indexed.push((plan.ranges.len() - 1, stream.entries.clone()));
        }

        let groups = stream.groups.len() as u64;
        let nth = usize::try_from(rng.below(groups)).unwrap_or_default();
        if let Some((name, group)) = stream.groups.iter().nth(nth) {
            plan.hash.bytes(name.as_str().as_bytes());
            let from = rng.between(counters.first_id, group.position().last_id());
            sample_group(group, from, &mut plan.hash);
        }
    }
}

/// Adds what the key index has for the keys of some sampled entries.
fn sample_index(entries: &Entries, sampled: &[Entry], blocks: &dyn Blocks, hash: &mut Hash) -> Result<(), BlockError> {
    let key_of = |entry| Fields::find_packed(Fields::packed(entry), entries.key_field()?);
    for key in sampled.iter().filter_map(|entry| key_of(&entry.fields)).take(KEYS) {
        let mut left = ENTRIES;
        entries.visit_key(KeyHash::of(key), (EntryId::MIN, EntryId::MAX), true, blocks, |id| {
            hash.id(id);
            left -= 1;
            if left == 0 { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })?;
    }
    Ok(())
}

fn sample_group(group: &Group, from: EntryId, hash: &mut Hash) {
    hash.id(group.position().last_id());
    hash.option(group.position().entries_read());
    hash.number(group.consumers().count());
    // Groups of earlier versions have no policy, so their hash is unchanged.
    if group.policy().is_some() {
        let index = group.queue().index();
        [index.ready.len(), index.backoff.len(), index.dead.len()].into_iter().for_each(|len| hash.number(len as u64));
        hash.number(index.held);
    }
    for pending in group.pending().iter_from(from).take(PENDING) {
        hash.id(pending.id);
        let owner = group.consumers().owner_name(pending).map_or("", |name| name.as_str());
        hash.bytes(owner.as_bytes());
        hash.option(pending.consumer);
        hash.number(pending.delivered_ms);
        hash.number(pending.delivery_count);
    }
}

/// Pseudo-random numbers that are equal on all replicas.
struct Rng {
    index: u64,
    nth: u64,
    draws: u64,
}

impl Rng {
    /// A number less than `end`; 0 if that is 0.
    fn below(&mut self, end: u64) -> u64 {
        self.draws += 1;
        let seed = [self.index, self.nth, self.draws].map(u64::to_le_bytes);
        xxh3_64(seed.as_flattened()).checked_rem(end).unwrap_or_default()
    }

    /// An id from `first` to `last`.
    fn between(&mut self, first: EntryId, last: EntryId) -> EntryId {
        let ms = first.ms + self.below(last.ms.saturating_sub(first.ms).saturating_add(1));
        let seq = if first.ms == last.ms { first.seq + self.below(last.seq.saturating_sub(first.seq)) } else { 0 };
        EntryId::new(ms, seq)
    }
}

/// A hash of values with unambiguous boundaries.
struct Hash(Xxh3Default);

impl Hash {
    fn number(&mut self, number: u64) {
        self.0.update(&number.to_le_bytes());
    }

    fn option(&mut self, number: Option<u64>) {
        self.number(number.is_some().into());
        self.number(number.unwrap_or_default());
    }

    fn id(&mut self, id: EntryId) {
        self.number(id.ms);
        self.number(id.seq);
    }

    fn bytes(&mut self, bytes: &[u8]) {
        self.number(bytes.len() as u64);
        self.0.update(bytes);
    }
}
