//! The recorded outcomes of requests that have a key instead of a session.
//!
//! No client says when such a request is finished, so outcomes expire by time. They are stored in pages in the order of their
//! requests: a checkpoint writes the newest pages, and deletes the oldest.

use std::num::NonZeroU32;
use std::sync::Arc;

use bytes::Bytes;
use minicbor::{Decode, Encode};

use crate::encoding::codec::{self, DecodeError};
use crate::encoding::freeze::Piece;
use crate::encoding::row::row_kind;
use crate::limits::{REQUEST_KEY_MS, SESSION_PAGE_REPLIES};
use crate::types::blob::Blob;
use crate::types::cow_map::CowMap;

/// The memory of a record and of its place in the index, besides its outcome.
const RECORD_BYTES: u64 = 88;
/// A page with this many bytes gets no further record, because a checkpoint writes a changed page as a whole.
const PAGE_BYTES_MAX: u64 = 64 << 10;
/// A page gets records for this many milliseconds at most, because they expire together.
const PAGE_MS: u64 = 5_000;
/// In a cluster with several users, the results of one take at most this multiple of the free memory. So one user gets up to 80 % of the
/// limit, and a second one up to 80 % of the rest. Unlike equal shares, this needs no number of active users.
const SHARE_PER_FREE_BYTE: u64 = 4;

/// A hash of the user and the key.
pub(super) type KeyHash = (u64, u64);
/// A hash of the user. `None` before the rules of 0.6.0, and for a request that a node of an earlier version has received.
pub(super) type Owner = Option<NonZeroU32>;

/// See [`State::request_key_memory`](crate::State::request_key_memory).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RequestKeyMemory {
    /// The approximate memory of the kept results.
    pub bytes: u64,
    /// New keys are refused from this size on.
    pub bytes_max: u64,
    /// When the oldest results expire, in milliseconds since the Unix epoch. No memory becomes free before that.
    pub next_expiry_ms: Option<u64>,
}

row_kind! {
    27 "RequestKeys" RequestKeysKey { page: u64 } => SharedPage,
    ["expires_ms", "bytes", "records"]
}

/// A clone takes constant time.
#[derive(Debug, Clone, Default)]
pub(crate) struct RequestKeys {
    /// By the log index of their first record.
    pages: CowMap<u64, SharedPage>,
    /// The page of each key.
    index: CowMap<KeyHash, u64>,
    /// Of all pages.
    bytes: u64,
    bytes_by_owner: CowMap<NonZeroU32, u64>,
    /// The pages that were changed or deleted since the last freeze, with their bytes.
    dirty: CowMap<u64, u64>,
    dirty_bytes: u64,
}

#[derive(Debug, Clone)]
pub(crate) struct SharedPage(Arc<Page>);

#[derive(Debug, Clone, Encode, Decode)]
struct Page {
    /// In milliseconds of the state's clock.
    #[n(0)]
    expires_ms: u64,
    /// The approximate memory of the records.
    #[n(1)]
    bytes: u64,
    #[n(2)]
    records: Vec<Record>,
}

#[derive(Debug, Clone, Encode, Decode)]
struct Record {
    #[n(0)]
    key: KeyHash,
    /// A hash of the command.
    #[n(1)]
    fingerprint: u64,
    /// Encoded.
    #[n(2)]
    outcome: Blob,
    #[n(3)]
    owner: Owner,
}

impl Record {
    fn bytes(&self) -> u64 {
        RECORD_BYTES + self.outcome.len() as u64
    }
}

impl Encode<()> for SharedPage {
    fn encode<W: minicbor::encode::Write>(
        &self,
        e: &mut minicbor::Encoder<W>,
        context: &mut (),
    ) -> Result<(), minicbor::encode::Error<W::Error>> {
        self.0.encode(e, context)
    }
}

impl Page {
    fn has_room_at(&self, now_ms: u64) -> bool {
        (self.records.len() as u64) < SESSION_PAGE_REPLIES
            && self.bytes < PAGE_BYTES_MAX
            && now_ms.saturating_add(REQUEST_KEY_MS) < self.expires_ms
    }
}

impl RequestKeys {
    /// The fingerprint of the command that has used a key, and its outcome.
    pub(super) fn get(&self, key: KeyHash) -> Option<(u64, Bytes)> {
        let SharedPage(page) = self.pages.get(self.index.get(&key)?)?;
        page.records
            .iter()
            .find(|record| record.key == key)
            .map(|record| (record.fingerprint, (&record.outcome).into()))
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Returns true if a new key must be refused. With an `owner`, it also applies that user's share.
    pub(super) fn is_full(&self, bytes_max: u64, owner: Owner) -> bool {
        let own = owner.and_then(|owner| self.bytes_by_owner.get(&owner)).copied().unwrap_or(0);
        bytes_max.saturating_sub(self.bytes).saturating_mul(SHARE_PER_FREE_BYTE) <= own
    }

    fn count(&mut self, owner: Owner, bytes: u64, is_added: bool) {
        let Some(owner) = owner else { return };
        match self.bytes_by_owner.get_mut(&owner) {
            Some(own) if is_added => *own += bytes,
            Some(own) if bytes < *own => *own -= bytes,
            None if is_added => _ = self.bytes_by_owner.insert(owner, bytes),
            _ => _ = self.bytes_by_owner.remove(&owner),
        }
    }

    /// Records the outcome of the command at this log index.
    pub(super) fn insert(
        &mut self,
        key: KeyHash,
        owner: Owner,
        fingerprint: u64,
        outcome: &[u8],
        index: u64,
        now_ms: u64,
    ) {
        let open = self.pages.last_key_value().filter(|(_, page)| page.0.has_room_at(now_ms));
        let number = open.map(|(number, _)| *number).unwrap_or_else(|| {
            let expires_ms = now_ms.saturating_add(REQUEST_KEY_MS + PAGE_MS);
            self.pages.insert(index, SharedPage(Arc::new(Page { expires_ms, bytes: 0, records: Vec::new() })));
            index
        });
        let Some(SharedPage(page)) = self.pages.get_mut(&number) else { return };
        let page = Arc::make_mut(page);
        let record = Record { key, fingerprint, outcome: outcome.into(), owner };
        let bytes = record.bytes();
        page.records.push(record);
        page.bytes += bytes;
        let page_bytes = page.bytes;
        self.bytes += bytes;
        self.count(owner, bytes, true);
        self.index.insert(key, number);
        self.mark_dirty(number, page_bytes);
    }

    /// When the oldest page expires, in milliseconds of the state's clock.
    pub(crate) fn next_expiry_ms(&self) -> Option<u64> {
        self.pages.first_key_value().map(|(_, page)| page.0.expires_ms)
    }

    /// Deletes at most `pages_max` expired pages. Returns false if others remain.
    pub(super) fn expire(&mut self, now_ms: u64, mut pages_max: u64) -> bool {
        while self.next_expiry_ms().is_some_and(|expires_ms| expires_ms <= now_ms) {
            let Some((number, SharedPage(page))) = (0 < pages_max).then(|| self.pages.pop_first()).flatten() else {
                return false;
            };
            pages_max -= 1;
            for record in &page.records {
                self.index.remove(&record.key);
                self.count(record.owner, record.bytes(), false);
            }
            self.bytes = self.bytes.saturating_sub(page.bytes);
            self.mark_dirty(number, RECORD_BYTES);
        }
        true
    }

    fn mark_dirty(&mut self, page: u64, bytes: u64) {
        self.dirty_bytes = self.dirty_bytes + bytes - self.dirty.insert(page, bytes).unwrap_or(0);
    }

    /// The approximate size of the rows that the next freeze takes.
    pub(super) fn dirty_bytes(&self) -> u64 {
        self.dirty_bytes
    }

    /// Takes the changes since the last freeze.
    pub(super) fn freeze(&mut self, frozen: &mut Piece) {
        self.dirty_bytes = 0;
        for &page in std::mem::take(&mut self.dirty).keys() {
            frozen.set(RequestKeysKey { page }, self.pages.get(&page).cloned());
        }
    }

    pub(super) fn all_rows(&self, frozen: &mut Piece) {
        self.pages.iter().for_each(|(&page, records)| frozen.put(RequestKeysKey { page }, records.clone()));
    }

    pub(super) fn restore(
        &mut self,
        RequestKeysKey { page: number }: RequestKeysKey,
        row: &[u8],
    ) -> Result<(), DecodeError> {
        let page: Page = codec::decode(row)?;
        for record in &page.records {
            self.index.insert(record.key, number);
            self.count(record.owner, record.bytes(), true);
        }
        self.bytes = self.bytes.saturating_add(page.bytes);
        self.pages.insert(number, SharedPage(Arc::new(page)));
        Ok(())
    }
}
