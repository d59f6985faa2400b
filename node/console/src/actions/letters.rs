//! Finds the dead letters that an action applies to, the oldest first.

use std::time::Duration;

use millstream_node_admin::Examined;
use millstream_streams::{Entry, EntryId, RangeQuery, StreamName};

use crate::failure::Result;
use crate::filters::LetterFilter;
use crate::pages::heads::dead_letter_stream;
use crate::visit::Visit;

/// Usually the limits of a search end the pass earlier, so the form and its execution find the same dead letters.
const EXAMINE_TIME_MAX: Duration = Duration::from_secs(10);
/// The size of one command. It is well within the limits of a redrive, and keeps other commands from waiting long.
const PART_LETTERS_MAX: usize = 1_000;
const PART_BYTES_MAX: usize = 1 << 20;

pub(super) struct Selection {
    pub(super) source: StreamName,
    pub(super) parts: Vec<Part>,
    pub(super) examined: Examined,
    /// The id of the last dead letter; 0-0 if there is none.
    pub(super) last: EntryId,
}

/// The dead letters for one command.
#[derive(Default)]
pub(super) struct Part {
    pub(super) ids: Vec<EntryId>,
    /// The same dead letters as ranges that contain no other entry.
    pub(super) ranges: Vec<(EntryId, EntryId)>,
    bytes: usize,
}

impl Selection {
    /// Selects by the ids or the filter in the address. `last` leaves out the dead letters after it.
    pub(super) async fn find(visit: &Visit, last: EntryId) -> Result<Self> {
        let Visit { admin, caller, parameters, .. } = visit;
        let source = dead_letter_stream(visit).await?;
        let filter = LetterFilter::of(parameters)?;
        let ids = parameters.ids()?;
        let start = ids.first().copied().max(parameters.optional_id("from")?).unwrap_or(EntryId::MIN);
        let end = ids.last().copied().or(parameters.optional_id("to")?).unwrap_or(EntryId::MAX).min(last);
        let query = RangeQuery { stream: source.clone(), start, end, reverse: false, count: 0, key: None };
        let mut selection = Self { source, parts: Vec::new(), examined: Examined::default(), last: EntryId::MIN };
        let mut follows_selected = false;
        let pass = admin.examine_for(caller, query, EXAMINE_TIME_MAX, |entry| {
            let is_selected =
                (ids.is_empty() || ids.binary_search(&entry.id).is_ok()) && filter.letter(entry).is_some();
            if is_selected {
                selection.add(entry, follows_selected);
            }
            follows_selected = is_selected;
        });
        let examined = pass.await?;
        Ok(Self { examined, ..selection })
    }

    fn add(&mut self, letter: &Entry, follows_selected: bool) {
        if self.parts.last().is_none_or(|part| PART_LETTERS_MAX <= part.ids.len() || PART_BYTES_MAX <= part.bytes) {
            self.parts.push(Part::default());
        }
        let Some(part) = self.parts.last_mut() else { return };
        part.ids.push(letter.id);
        part.bytes += letter.fields.packed_len();
        match part.ranges.last_mut() {
            Some((_, end)) if follows_selected => *end = letter.id,
            _ => part.ranges.push((letter.id, letter.id)),
        }
        self.last = letter.id;
    }

    pub(super) fn count(&self) -> u64 {
        self.parts.iter().map(|part| part.ids.len() as u64).sum()
    }
}
