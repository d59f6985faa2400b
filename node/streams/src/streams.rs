//! All streams by name, and the changes that the next freeze takes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::block::{Block, BlockError, Blocks};
use crate::config::StreamDefaults;
use crate::entries::Entries;
use crate::error::Refusal;
use crate::freeze::{Frozen, FrozenBody, Piece};
use crate::group::Group;
use crate::names::{GroupName, StreamName};
use crate::stream::Stream;

/// What a changed stream adds to the dirty bytes, besides the size of the commands: the rows of its head and of its
/// open block.
const STREAM_DIRTY_BYTES: u64 = 384;

/// Streams per [`Piece`] of a freeze.
const PIECE_STREAMS: usize = 128;

#[derive(Debug, Default)]
pub(crate) struct Streams {
    /// By incarnation.
    streams: BTreeMap<u64, Box<Stream>>,
    /// Incarnations by name.
    numbers: BTreeMap<StreamName, u64>,
    /// The last incarnation: the next one is greater by one.
    incarnations: u64,
    changes: Changes,
    /// Streams with a retention or idempotency keys, so that entries or keys can expire.
    retained: BTreeSet<StreamName>,
    /// Streams that were deleted since the last freeze, as they were at that time.
    gone: Vec<BTreeMap<u64, Box<Stream>>>,
}

/// Tracks the changes of streams.
#[derive(Debug, Default)]
struct Changes {
    /// The number of the next freeze.
    freeze: u64,
    /// Incarnations of streams that may have changed since the last freeze, including deleted ones.
    dirty: Vec<u64>,
    /// Streams whose changes the current freeze has not taken yet.
    awaiting: Vec<u64>,
    /// The changes that the current freeze has taken.
    taken: Frozen,
    /// Dirty bytes since the last freeze, besides the size of the commands.
    dirty_bytes: u64,
    /// Undoes the changes since [`Streams::begin`].
    journal: Option<StreamsJournal>,
}

impl Changes {
    /// Must be called before a stream changes.
    fn open(&mut self, stream: &mut Stream) {
        // The current freeze must get the stream before this change, and before a journal records it.
        self.take(stream);
        if let Some(journal) = &mut self.journal
            && stream.begin()
        {
            journal.undo.push(StreamsUndo::Opened(stream.incarnation()));
        }
        if stream.dirty_for.is_none() {
            stream.dirty_for = Some(self.freeze);
            self.dirty.push(stream.incarnation());
            self.dirty_bytes += STREAM_DIRTY_BYTES;
        }
    }

    /// Passes the changes of a stream to the current freeze, if that has not taken them yet.
    fn take(&mut self, stream: &mut Stream) {
        if stream.dirty_for.is_some_and(|freeze| freeze < self.freeze) {
            if self.taken.pieces.last().is_none_or(|piece| piece.heads.len() == PIECE_STREAMS) {
                self.taken.pieces.push(Piece::default());
            }
            if let Some(piece) = self.taken.pieces.last_mut() {
                stream.freeze(piece);
            }
        }
    }
}

#[derive(Debug)]
struct StreamsJournal {
    incarnations: u64,
    /// In the order of the changes.
    undo: Vec<StreamsUndo>,
}

#[derive(Debug)]
enum StreamsUndo {
    /// The stream with this incarnation was created.
    Created(u64),
    /// The last element of `gone` was deleted.
    Deleted,
    /// The stream with this incarnation may have changed.
    Opened(u64),
}

impl Streams {
    pub(crate) fn len(&self) -> usize {
        self.numbers.len()
    }

    pub(crate) fn get(&self, name: &StreamName) -> Option<&Stream> {
        self.streams.get(self.numbers.get(name)?).map(|stream| &**stream)
    }

    /// Refuses with `StreamNotFound`.
    pub(crate) fn find(&self, name: &StreamName) -> Result<&Stream, Refusal> {
        self.get(name).ok_or_else(|| Refusal::StreamNotFound { stream: name.clone() })
    }

    pub(crate) fn get_mut(&mut self, name: &StreamName) -> Option<&mut Stream> {
        let stream = self.streams.get_mut(self.numbers.get(name)?)?;
        self.changes.open(stream);
        Some(stream)
    }

    /// Refuses with `StreamNotFound`.
    pub(crate) fn find_mut(&mut self, name: &StreamName) -> Result<&mut Stream, Refusal> {
        self.get_mut(name).ok_or_else(|| Refusal::StreamNotFound { stream: name.clone() })
    }

    /// Refuses with `GroupNotFound` if the stream or the group does not exist.
    pub(crate) fn find_group(&self, stream: &StreamName, group: &GroupName) -> Result<(&Stream, &Group), Refusal> {
        self.get(stream)
            .and_then(|found| Some((found, &**found.groups.get(group)?)))
            .ok_or_else(|| group_not_found(stream, group))
    }

    /// The entries, and a group to change. Refuses with `GroupNotFound` if the stream or the group does not exist.
    pub(crate) fn find_group_mut(
        &mut self,
        stream: &StreamName,
        group: &GroupName,
    ) -> Result<(&Entries, &mut Group), Refusal> {
        self.get_mut(stream).and_then(|found| found.with_group(group)).ok_or_else(|| group_not_found(stream, group))
    }

    /// Records that the command at `index` changed the stream or one of its groups.
    pub(crate) fn touch(&mut self, name: &StreamName, index: u64) {
        if let Some(stream) = self.numbers.get(name).and_then(|number| self.streams.get_mut(number)) {
            stream.touch(index);
            self.changes.dirty_bytes += std::mem::take(&mut stream.dirty_bytes);
        }
    }

    /// A number for a new stream or group that is never reused.
    pub(crate) fn next_incarnation(&mut self) -> u64 {
        self.incarnations += 1;
        self.incarnations
    }

    /// A missing stream is created with `defaults`, or with the built-in ones.
    pub(crate) fn get_or_create(&mut self, name: &StreamName, defaults: Option<StreamDefaults>) -> &mut Stream {
        let number = match self.numbers.get(name) {
            Some(number) => *number,
            None => {
                let number = self.next_incarnation();
                self.numbers.insert(name.clone(), number);
                if let Some(journal) = &mut self.changes.journal {
                    journal.undo.push(StreamsUndo::Created(number));
                }
                number
            }
        };
        let stream = self.streams.entry(number).or_insert_with(|| {
            let mut stream = Box::new(Stream::new(number, name.clone()));
            if let Some(defaults) = defaults {
                stream.set_config(defaults.into());
            }
            stream
        });
        self.changes.open(stream);
        stream
    }

    /// Deletes the stream and its groups; false if it does not exist.
    pub(crate) fn delete(&mut self, name: &StreamName) -> bool {
        let Some(number) = self.numbers.remove(name) else { return false };
        self.retained.remove(name);
        let stream = self.streams.remove(&number);
        self.keep_deleted(stream.into_iter().map(|stream| (number, stream)).collect());
        true
    }

    /// Deletes all streams and returns their number.
    pub(crate) fn delete_all(&mut self) -> u64 {
        let all = std::mem::take(&mut self.streams);
        let streams = all.len() as u64;
        self.numbers.clear();
        self.retained.clear();
        if streams > 0 {
            self.keep_deleted(all);
        }
        streams
    }

    fn keep_deleted(&mut self, mut streams: BTreeMap<u64, Box<Stream>>) {
        // The current freeze takes a single stream now, so that it need not search all deletions for it.
        if streams.len() == 1 {
            streams.values_mut().for_each(|stream| self.changes.take(stream));
        }
        if let Some(journal) = &mut self.changes.journal {
            journal.undo.push(StreamsUndo::Deleted);
        }
        self.gone.push(streams);
    }

    /// In byte order of their names, starting at `from`.
    pub(crate) fn iter_from<'a>(&'a self, from: &str) -> impl Iterator<Item = (&'a StreamName, &'a Stream)> {
        let numbers = self.numbers.range::<str, _>((std::ops::Bound::Included(from), std::ops::Bound::Unbounded));
        numbers.filter_map(|(name, number)| Some((name, &**self.streams.get(number)?)))
    }

    /// The streams after `after`, in byte order of their names, whose entries or idempotency keys can expire.
    pub(crate) fn retained_after(&self, after: Option<&StreamName>) -> impl Iterator<Item = (&StreamName, &Stream)> {
        let from = after.map_or(std::ops::Bound::Unbounded, std::ops::Bound::Excluded);
        let names = self.retained.range::<StreamName, _>((from, std::ops::Bound::Unbounded));
        names.filter_map(|name| Some((name, self.get(name)?)))
    }

    /// Updates the set of streams whose entries or idempotency keys can expire. Must be called by every command that
    /// changes the settings or producers of a stream.
    pub(crate) fn refresh_retained(&mut self, name: &StreamName) {
        match self.get(name) {
            Some(stream) if stream.is_retained() => self.retained.insert(name.clone()),
            _ => self.retained.remove(name),
        };
    }
}

/// Rollback, for atomic batches.
impl Streams {
    /// Starts to record how to undo changes.
    pub(crate) fn begin(&mut self) {
        self.changes.journal = Some(StreamsJournal { incarnations: self.incarnations, undo: Vec::new() });
    }

    /// Keeps the changes and stops recording.
    pub(crate) fn commit(&mut self) {
        for undo in self.changes.journal.take().map(|journal| journal.undo).unwrap_or_default() {
            if let StreamsUndo::Opened(number) = undo
                && let Some(stream) = self.streams.get_mut(&number)
            {
                stream.commit();
            }
        }
    }

    /// Undoes the changes since [`Streams::begin`].
    pub(crate) fn rollback(&mut self) {
        let Some(StreamsJournal { incarnations, undo }) = self.changes.journal.take() else { return };
        self.incarnations = incarnations;
        for undo in undo.into_iter().rev() {
            match undo {
                StreamsUndo::Created(number) => {
                    if let Some(stream) = self.streams.remove(&number) {
                        self.numbers.remove(stream.name());
                        self.retained.remove(stream.name());
                    }
                }
                StreamsUndo::Deleted => {
                    for (number, stream) in self.gone.pop().unwrap_or_default() {
                        let name = stream.name().clone();
                        self.numbers.insert(name.clone(), number);
                        self.streams.insert(number, stream);
                        self.refresh_retained(&name);
                    }
                }
                StreamsUndo::Opened(number) => {
                    if let Some(stream) = self.streams.get_mut(&number) {
                        stream.rollback();
                        let name = stream.name().clone();
                        self.refresh_retained(&name);
                    }
                }
            }
        }
    }
}

impl Streams {
    /// The last incarnation, which is stored in the meta row.
    pub(crate) fn incarnations(&self) -> u64 {
        self.incarnations
    }

    /// The stream with this incarnation or the next greater one, otherwise the first; `None`: there are no streams.
    pub(crate) fn nearest(&self, incarnation: u64) -> Option<&Stream> {
        let next = self.streams.range(incarnation..).next();
        next.or_else(|| self.streams.first_key_value()).map(|(_, stream)| &**stream)
    }

    /// Dirty bytes since the last freeze, besides the size of the commands.
    pub(crate) fn dirty_bytes(&self) -> u64 {
        self.changes.dirty_bytes
    }

    /// See [`crate::State::begin_freeze`].
    pub(crate) fn begin_freeze(&mut self, mut piece: Piece) {
        self.continue_freeze(usize::MAX);
        piece.gone_streams = std::mem::take(&mut self.gone);
        self.changes.taken = piece.into();
        self.changes.freeze += 1;
        self.changes.awaiting = std::mem::take(&mut self.changes.dirty);
        // Taken from the end, so the rows come in the order of their keys, and the streams in their order in memory.
        self.changes.awaiting.sort_unstable_by(|a, b| b.cmp(a));
        self.changes.dirty_bytes = 0;
    }

    /// See [`crate::State::continue_freeze`].
    pub(crate) fn continue_freeze(&mut self, streams_max: usize) -> Option<Frozen> {
        let from = self.changes.awaiting.len().saturating_sub(streams_max);
        let mut deleted_together: Vec<_> = self.gone.iter_mut().filter(|gone| 1 < gone.len()).collect();
        for number in self.changes.awaiting.split_off(from).into_iter().rev() {
            // A stream that was deleted during the freeze is as it was when the freeze started, or was taken before.
            let deleted = deleted_together.iter_mut().find_map(|gone| gone.get_mut(&number));
            if let Some(stream) = self.streams.get_mut(&number).or(deleted) {
                self.changes.take(stream);
            }
        }
        self.changes.awaiting.is_empty().then(|| std::mem::take(&mut self.changes.taken))
    }

    /// See [`crate::State::thaw`].
    pub(crate) fn thaw(&mut self, body: &FrozenBody) -> Option<Arc<Block>> {
        // This is not a change: the stream does not have to be written again.
        self.streams.get_mut(&body.key.stream)?.entries.thaw(body)
    }

    pub(crate) fn all_rows(&self, blocks: &dyn Blocks, frozen: &mut Piece) -> Result<(), BlockError> {
        self.streams.values().try_for_each(|stream| stream.all_rows(blocks, frozen))
    }

    /// Starts to restore with the meta row; streams are added later.
    pub(crate) fn restore(incarnations: u64) -> Streams {
        Streams { incarnations, ..Streams::default() }
    }

    /// Adds a restored stream; false if its name or incarnation already exists.
    pub(crate) fn restore_stream(&mut self, stream: Stream) -> bool {
        let (number, name) = (stream.incarnation(), stream.name().clone());
        if stream.is_retained() {
            self.retained.insert(name.clone());
        }
        number <= self.incarnations
            && self.streams.insert(number, Box::new(stream)).is_none()
            && self.numbers.insert(name, number).is_none()
    }

    /// A stream that is being restored.
    pub(crate) fn restoring(&mut self, incarnation: u64) -> Option<&mut Stream> {
        self.streams.get_mut(&incarnation).map(|stream| &mut **stream)
    }

    /// All streams, while they are being restored.
    pub(crate) fn all_restoring(&mut self) -> impl Iterator<Item = &mut Stream> {
        self.streams.values_mut().map(|stream| &mut **stream)
    }
}

pub(crate) fn group_not_found(stream: &StreamName, group: &GroupName) -> Refusal {
    Refusal::GroupNotFound { stream: stream.clone(), group: group.clone() }
}
