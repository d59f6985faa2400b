//! Sessions, which make requests safe to retry: the outcome of a request is recorded, and a repeated request gets the
//! recorded outcome.
//!
//! A session records the outcomes of all requests from its floor on. The client raises the floor (`completed_below`) as
//! it receives responses, which keeps sessions small. An unknown session is refused and never created implicitly:
//! otherwise a retry after the session's expiry would be applied a second time.
//!
//! A request with a [key](RequestId::for_key) needs no session. Its outcome is recorded [for some minutes](super::request_keys).

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::num::NonZeroU32;

use bytes::Bytes;
use minicbor::{Decode, Encode, Encoder, encode};

use super::request_keys::{KeyHash, Owner, RequestKeys, RequestKeysKey};
use crate::encoding::codec::{self, DecodeError};
use crate::encoding::freeze::Piece;
use crate::encoding::row::{RowKind, row_kind};
use crate::limits::{
    SESSION_EXPIRY_INTERVAL_MS, SESSION_IDLE_MS_MAX, SESSION_PAGE_REPLIES, SESSION_WINDOW, SESSIONS_MAX,
};
use crate::timers::{Timer, Timers, next_tick};
use crate::types::refusal::Refusal;

/// What a changed session adds to the dirty bytes. More than its rows need: this limits how many sessions a freeze
/// processes in one step.
const SESSION_DIRTY_BYTES: u64 = 2048;
/// The approximate size of the key of a row, and that of a record besides its outcome.
const OVERHEAD_BYTES: u64 = 20;
/// Marks the request id of a key. The id of a session is a log index, and never has this bit.
const KEY_BIT: u64 = 1 << 63;
/// Expired pages of keys that a request with a key deletes. It adds at most one, so the timer only needs to delete the last ones.
const KEY_PAGES_PER_REQUEST: u64 = 2;
/// Expired pages of keys that one firing of timers deletes.
const KEY_PAGES_PER_TIMER: u64 = 100;

/// Identifies a request, so that a retry is recognised.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct RequestId {
    /// The session's id, from [`OpenSession`](crate::OpenSession).
    #[n(0)]
    pub session: u64,
    /// The number of the request in its session, from 1. A retry has the number of the first attempt.
    #[n(1)]
    pub sequence: u64,
    /// All requests of the session with smaller sequences are finished and will not be retried. 0: none. A key has its
    /// [user](Self::of_user) here, which earlier versions ignore.
    #[n(2)]
    pub completed_below: u64,
}

impl RequestId {
    /// The id of a request with a key. `hash` is a cryptographic hash of the user and the key. Before [`Rules::V0_5`](crate::Rules),
    /// the request is refused like one of an unknown session, as earlier versions do.
    pub fn for_key(hash: u128) -> RequestId {
        RequestId { session: (hash >> 64) as u64 | KEY_BIT, sequence: hash as u64, completed_below: 0 }
    }

    /// The id of a key whose result counts against the share of the user with this hash.
    pub fn of_user(self, hash: NonZeroU32) -> RequestId {
        RequestId { completed_below: hash.get().into(), ..self }
    }

    /// Returns true for the `session` of [`RequestId::for_key`].
    pub fn is_key_session(session: u64) -> bool {
        KEY_BIT <= session
    }

    /// Returns true for an id from [`RequestId::for_key`].
    pub fn is_key(&self) -> bool {
        Self::is_key_session(self.session)
    }

    fn key(&self) -> KeyHash {
        (self.session, self.sequence)
    }

    fn owner(&self) -> Owner {
        NonZeroU32::new(self.completed_below as u32)
    }
}

row_kind! {
    8 "Session" SessionKey { session: u64 } => SessionHead, ["active_ms", "floor"]
}

row_kind! {
    /// Recorded outcomes. `page` is their sequence divided by [`SESSION_PAGE_REPLIES`].
    9 "Replies" RepliesKey { session: u64, page: u64 } => RepliesPage, [".sequence", ".fingerprint", ".outcome"]
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Sessions {
    sessions: BTreeMap<u64, Session>,
    keys: RequestKeys,
    /// Sessions by a time that is not later than that of their last request. It is only updated when the session
    /// becomes the first: keeping it exact would cost two map operations per request.
    by_age: BTreeSet<(u64, u64)>,
    /// The deadline of [`Timer::Sessions`].
    timer_ms: Option<u64>,
    /// Sessions that changed since the last freeze, including closed ones.
    dirty: BTreeSet<u64>,
    /// Pages of recorded outcomes that were deleted since the last freeze, with their sessions.
    deleted: BTreeSet<(u64, u64)>,
    /// Dirty bytes since the last freeze.
    dirty_bytes: u64,
}

#[derive(Debug, Clone)]
struct Session {
    head: SessionHead,
    /// The session's time in [`Sessions::by_age`].
    noted_ms: u64,
    /// Ascending by sequence. Requests arrive almost in order, so records are added near the end and removed at the front.
    replies: VecDeque<SessionRecord>,
    /// The session is in [`Sessions::dirty`].
    queued: bool,
    /// Pages that changed since the last freeze, including deleted ones.
    dirty_pages: BTreeSet<u64>,
    /// The page that was last added to them, which saves most lookups.
    last_dirty: Option<u64>,
}

#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct SessionHead {
    /// When its last request was applied, in milliseconds of the state's clock.
    #[n(0)]
    active_ms: u64,
    /// The smallest sequence that it accepts.
    #[n(1)]
    floor: u64,
    /// See [`OpenSession::owner`](crate::OpenSession::owner).
    #[n(2)]
    owner: Option<String>,
}

/// The recorded outcome of a request.
#[derive(Debug, Clone)]
struct Record {
    /// A hash of the command.
    fingerprint: u64,
    /// Encoded.
    outcome: Bytes,
}

impl Record {
    fn stored_bytes(&self) -> u64 {
        OVERHEAD_BYTES + self.outcome.len() as u64
    }
}

/// A record with its sequence.
type SessionRecord = (u64, Record);

#[derive(Debug, Encode, Decode)]
struct RecordRow {
    #[n(0)]
    sequence: u64,
    #[n(1)]
    fingerprint: u64,
    #[n(2)]
    #[cbor(with = "minicbor::bytes")]
    outcome: Vec<u8>,
}

/// What to do with a request.
#[derive(Debug)]
pub(crate) enum Admission {
    /// Apply it and record the outcome.
    New,
    /// Return this recorded outcome.
    Repeated(Bytes),
    /// Record nothing.
    Refused(Refusal),
}

impl Sessions {
    /// Opens a session. Closes all expired sessions, and the one that was idle longest if there are too many.
    pub(crate) fn open(&mut self, session: u64, now_ms: u64, owner: Option<String>) {
        while let Some(oldest) = self.oldest() {
            let is_idle = now_ms.saturating_sub(oldest.0) > SESSION_IDLE_MS_MAX || crate::mutant!(SessionsComeBack);
            if !is_idle && self.sessions.len() < SESSIONS_MAX {
                break;
            }
            self.close(oldest.1);
        }
        let head = SessionHead { active_ms: now_ms, floor: 1, owner };
        self.sessions.insert(session, Session { queued: true, ..Session::new(head) });
        self.by_age.insert((now_ms, session));
        debug_assert_eq!(self.by_age.len(), self.sessions.len(), "each session has exactly one age");
        self.dirty.insert(session);
        self.dirty_bytes += SESSION_DIRTY_BYTES;
    }

    /// Closes at most `limit` expired sessions, the oldest first, and returns their number.
    pub(crate) fn expire(&mut self, now_ms: u64, limit: u64) -> u64 {
        let mut closed = 0;
        while closed < limit
            && let Some((active_ms, session)) = self.oldest()
            && now_ms.saturating_sub(active_ms) > SESSION_IDLE_MS_MAX
        {
            closed += u64::from(self.close(session));
        }
        closed
    }

    /// Sets the timer for the next expiry. Must be called after sessions were opened or closed. A request only postpones
    /// the expiry of its session, so the timer may be early afterwards.
    pub(crate) fn schedule(&mut self, timers: &mut Timers, now_ms: u64) {
        let expiry_ms = self.by_age.first().map(|(active_ms, _)| active_ms.saturating_add(SESSION_IDLE_MS_MAX + 1));
        let expiry_ms = expiry_ms.into_iter().chain(self.keys.next_expiry_ms()).min();
        let tick_ms = expiry_ms.map(|expiry_ms| next_tick(expiry_ms, now_ms, SESSION_EXPIRY_INTERVAL_MS));
        timers.set(|| Timer::Sessions, &mut self.timer_ms, tick_ms);
    }

    /// The session with the oldest last request, and the time of that request.
    fn oldest(&mut self) -> Option<(u64, u64)> {
        loop {
            let &(noted_ms, id) = self.by_age.first()?;
            let session = self.sessions.get_mut(&id)?;
            if session.head.active_ms == noted_ms {
                return Some((noted_ms, id));
            }
            session.noted_ms = session.head.active_ms;
            self.by_age.pop_first();
            self.by_age.insert((session.head.active_ms, id));
        }
    }

    /// Closes a session; false if it does not exist.
    pub(crate) fn close(&mut self, session: u64) -> bool {
        let Some(mut closed) = self.sessions.remove(&session) else { return false };
        self.by_age.remove(&(closed.noted_ms, session));
        debug_assert_eq!(self.by_age.len(), self.sessions.len(), "each session has exactly one age");
        self.dirty.insert(session);
        self.dirty_bytes -= closed.dirty_pages.iter().map(|page| closed.page_bytes(*page)).sum::<u64>();
        closed.dirty_pages.extend(closed.replies.iter().map(|(sequence, _)| page_of(*sequence)));
        self.dirty_bytes += OVERHEAD_BYTES * (1 + closed.dirty_pages.len() as u64);
        for page in closed.dirty_pages {
            self.deleted.insert((session, page));
        }
        true
    }

    pub(crate) fn owner(&self, session: u64) -> Option<&str> {
        self.sessions.get(&session)?.head.owner.as_deref()
    }

    /// Whether the outcome of a request is recorded, so that applying it again only returns that.
    pub(crate) fn is_recorded(&self, request: &RequestId) -> bool {
        if request.is_key() {
            return self.keys.get(request.key()).is_some();
        }
        self.sessions.get(&request.session).is_some_and(|session| session.get(request.sequence).is_some())
    }

    #[inline(always)]
    pub(crate) fn admit(&mut self, request: RequestId, fingerprint: u64, now_ms: u64) -> Admission {
        let RequestId { session: id, sequence, completed_below } = request;
        if !self.sessions.contains_key(&id) && crate::mutant!(SessionsComeBack) {
            self.open(id, now_ms, None);
        }
        let Some(session) = self.sessions.get_mut(&id) else {
            return Admission::Refused(Refusal::SessionNotFound { session: id });
        };
        if !session.queued {
            session.queued = true;
            self.dirty.insert(id);
            self.dirty_bytes += SESSION_DIRTY_BYTES;
        }
        if session.head.active_ms + 1_000 < now_ms && crate::mutant!(DedupEvictedEarly) {
            session.replies.clear();
        }
        session.head.active_ms = now_ms;
        session.raise_floor(completed_below, &mut self.dirty_bytes);
        session.admission(sequence, session.head.floor, fingerprint)
    }

    /// What [`Sessions::admit`] would return. It changes nothing.
    pub(crate) fn peek(&self, request: RequestId, fingerprint: u64) -> Admission {
        match self.sessions.get(&request.session) {
            Some(session) => {
                session.admission(request.sequence, session.head.floor.max(request.completed_below), fingerprint)
            }
            None => Admission::Refused(Refusal::SessionNotFound { session: request.session }),
        }
    }

    /// Records the outcome of an admitted request, unless the session was closed in the meantime.
    #[inline(always)]
    pub(crate) fn record(&mut self, request: RequestId, fingerprint: u64, outcome: Bytes) {
        if let Some(session) = self.sessions.get_mut(&request.session) {
            let record = Record { fingerprint, outcome };
            self.dirty_bytes += session.mark_dirty(request.sequence) + record.stored_bytes();
            session.insert(request.sequence, record);
        }
    }
}

/// How much memory the results of request keys may take.
#[derive(Debug, Clone, Copy)]
pub(crate) struct KeyLimit {
    pub(crate) bytes_max: u64,
    /// The cluster has other users than the default one.
    pub(crate) is_shared: bool,
}

/// Requests with keys.
impl Sessions {
    pub(crate) fn keys(&self) -> &RequestKeys {
        &self.keys
    }

    pub(crate) fn recorded_fingerprint(&self, request: RequestId) -> Option<u64> {
        self.keys.get(request.key()).map(|(fingerprint, _)| fingerprint)
    }

    pub(crate) fn admit_key(
        &mut self,
        request: RequestId,
        fingerprint: u64,
        now_ms: u64,
        limit: KeyLimit,
    ) -> Admission {
        let owner = if limit.is_shared { request.owner() } else { None };
        self.keys.expire(now_ms, KEY_PAGES_PER_REQUEST);
        match self.keys.get(request.key()) {
            None if self.keys.is_full(limit.bytes_max, owner) => Admission::Refused(Refusal::TooManyRequestKeys),
            None => Admission::New,
            _ if crate::mutant!(DedupOff) => Admission::New,
            Some((first, outcome)) if first == fingerprint => Admission::Repeated(outcome),
            Some(_) => Admission::Refused(Refusal::SequenceReused { sequence: 0 }),
        }
    }

    /// Records the outcome of the admitted request at this log index. Returns true if the timer must be [set](Self::schedule).
    pub(crate) fn record_key(
        &mut self,
        request: RequestId,
        fingerprint: u64,
        outcome: &[u8],
        index: u64,
        now_ms: u64,
    ) -> bool {
        let is_first = self.keys.next_expiry_ms().is_none();
        self.keys.insert(request.key(), request.owner(), fingerprint, outcome, index, now_ms);
        is_first
    }

    /// Deletes some expired keys. Returns false if others remain.
    pub(crate) fn expire_keys(&mut self, now_ms: u64) -> bool {
        self.keys.expire(now_ms, KEY_PAGES_PER_TIMER)
    }

    pub(crate) fn restore_keys(&mut self, key: RequestKeysKey, row: &[u8]) -> Result<(), DecodeError> {
        self.keys.restore(key, row)
    }
}

fn page_of(sequence: u64) -> u64 {
    sequence / SESSION_PAGE_REPLIES
}

impl Session {
    fn admission(&self, sequence: u64, floor: u64, fingerprint: u64) -> Admission {
        if sequence < floor || sequence - floor >= SESSION_WINDOW {
            return Admission::Refused(Refusal::SequenceOutOfWindow { sequence, floor });
        }
        match self.get(sequence) {
            None => Admission::New,
            _ if crate::mutant!(DedupOff) => Admission::New,
            Some(record) if record.fingerprint == fingerprint => Admission::Repeated(record.outcome.clone()),
            Some(_) => Admission::Refused(Refusal::SequenceReused { sequence }),
        }
    }

    fn new(head: SessionHead) -> Self {
        Self {
            noted_ms: head.active_ms,
            head,
            replies: VecDeque::new(),
            queued: false,
            dirty_pages: BTreeSet::new(),
            last_dirty: None,
        }
    }

    /// The position of a sequence in the records, or where it would be.
    fn position(&self, sequence: u64) -> Result<usize, usize> {
        match self.replies.back() {
            Some((last, _)) if sequence <= *last => self.replies.binary_search_by_key(&sequence, |record| record.0),
            _ => Err(self.replies.len()),
        }
    }

    fn get(&self, sequence: u64) -> Option<&Record> {
        self.replies.get(self.position(sequence).ok()?).map(|(_, record)| record)
    }

    fn insert(&mut self, sequence: u64, record: Record) {
        match self.position(sequence) {
            Ok(at) => self.replies[at].1 = record,
            Err(at) => self.replies.insert(at, (sequence, record)),
        }
    }

    /// Must be called before a record is added or removed. Returns the size of its page, unless that is dirty already.
    #[inline]
    fn mark_dirty(&mut self, sequence: u64) -> u64 {
        let page = page_of(sequence);
        let is_new = self.last_dirty.replace(page) != Some(page) && self.dirty_pages.insert(page);
        if is_new { self.page_bytes(page) } else { 0 }
    }

    /// Updates `dirty_bytes`, the total of all sessions.
    fn raise_floor(&mut self, completed_below: u64, dirty_bytes: &mut u64) {
        if completed_below <= self.head.floor {
            return;
        }
        self.head.floor = completed_below;
        while let Some(&(sequence, _)) = self.replies.front()
            && sequence < completed_below
        {
            *dirty_bytes += self.mark_dirty(sequence);
            *dirty_bytes -= self.replies.pop_front().map_or(0, |(_, record)| record.stored_bytes());
        }
    }

    fn records_of(&self, page: u64) -> impl Iterator<Item = &SessionRecord> {
        let (Ok(from) | Err(from)) = self.position(page * SESSION_PAGE_REPLIES);
        self.replies.range(from..).take_while(move |(sequence, _)| page_of(*sequence) == page)
    }

    fn page_bytes(&self, page: u64) -> u64 {
        OVERHEAD_BYTES + self.records_of(page).map(|(_, record)| record.stored_bytes()).sum::<u64>()
    }

    /// Returns `None` if the page is empty.
    fn page(&self, page: u64) -> Option<RepliesPage> {
        Some(RepliesPage(self.records_of(page).cloned().collect())).filter(|page| !page.0.is_empty())
    }
}

/// A page that shares its outcomes with the session. It is encoded as a list of [`RecordRow`].
pub(crate) struct RepliesPage(Vec<SessionRecord>);

impl Encode<()> for RepliesPage {
    fn encode<W: encode::Write>(&self, e: &mut Encoder<W>, (): &mut ()) -> Result<(), encode::Error<W::Error>> {
        e.array(self.0.len() as u64)?;
        self.0.iter().try_for_each(|(sequence, Record { fingerprint, outcome })| {
            e.encode(RecordRow { sequence: *sequence, fingerprint: *fingerprint, outcome: outcome.to_vec() })?.ok()
        })
    }
}

/// Rows: a head per session, and pages of records.
impl Sessions {
    /// The approximate size of the rows that the next freeze takes.
    pub(crate) fn dirty_bytes(&self) -> u64 {
        self.dirty_bytes + self.keys.dirty_bytes()
    }

    /// Takes the changes since the last freeze.
    pub(crate) fn freeze(&mut self, frozen: &mut Piece) {
        self.dirty_bytes = 0;
        self.keys.freeze(frozen);
        // The ids of sessions are never reused, so these pages are not written in the same freeze.
        for (session, page) in std::mem::take(&mut self.deleted) {
            frozen.set(RepliesKey { session, page }, None);
        }
        for id in std::mem::take(&mut self.dirty) {
            let Some(session) = self.sessions.get_mut(&id) else {
                frozen.set(SessionKey { session: id }, None);
                continue;
            };
            session.queued = false;
            session.last_dirty = None;
            session.replies.shrink_to_fit();
            frozen.put(SessionKey { session: id }, session.head.clone());
            for page in std::mem::take(&mut session.dirty_pages) {
                if !crate::mutant!(DedupNotInCheckpoint) {
                    frozen.set(RepliesKey { session: id, page }, session.page(page));
                }
            }
        }
    }

    pub(crate) fn all_rows(&self, frozen: &mut Piece) {
        self.keys.all_rows(frozen);
        for (id, session) in &self.sessions {
            frozen.put(SessionKey { session: *id }, session.head.clone());
            let pages: BTreeSet<u64> = session.replies.iter().map(|(sequence, _)| page_of(*sequence)).collect();
            pages.into_iter().for_each(|page| frozen.set(RepliesKey { session: *id, page }, session.page(page)));
        }
    }

    /// Adds a session from its head row; its pages are added later.
    pub(crate) fn restore(&mut self, SessionKey { session: id }: SessionKey, row: &[u8]) -> Result<(), DecodeError> {
        let head = SessionKey::decode_value(row)?;
        self.by_age.insert((head.active_ms, id));
        self.sessions.insert(id, Session::new(head));
        Ok(())
    }

    /// Adds a page of records from its row, after the session's head.
    pub(crate) fn restore_page(
        &mut self,
        RepliesKey { session: id, page }: RepliesKey,
        row: &[u8],
    ) -> Result<(), DecodeError> {
        let malformed = |problem: &str| DecodeError::Malformed { problem: problem.to_owned() };
        let session = self
            .sessions
            .get_mut(&id)
            .ok_or_else(|| malformed("recorded outcomes of a session that does not exist"))?;
        for RecordRow { sequence, fingerprint, outcome } in codec::decode::<Vec<RecordRow>>(row)? {
            if page_of(sequence) != page {
                return Err(malformed("a recorded outcome is in the wrong page"));
            }
            session.insert(sequence, Record { fingerprint, outcome: outcome.into() });
        }
        Ok(())
    }
}
