//! Finds the edits that turn the list in the target into that in the source, while the source is read once.

use std::collections::HashMap;

use xxhash_rust::xxh3::xxh3_64;

/// After a difference, the lists continue together where this many elements are equal.
const RUN: usize = 3;
/// Memory for elements of the source whose place is not known yet. Beyond it, the rest of the list is written again.
const UNMATCHED_BYTES_MAX: usize = 8 << 20;
/// The bytes that each such element counts in addition to its content.
const ELEMENT_BYTES: usize = 48;
/// Elements that are inserted or removed in the middle. For each, the server may have to search the whole list.
const RESIZED_MAX: usize = 100;

/// A change of a list. Its index refers to the list after all earlier edits.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Edit {
    DropHead(usize),
    Prepend(Vec<Vec<u8>>),
    /// Turns `old` elements from `index` on into `new` elements of any content. Neither number is 0.
    Resize {
        index: usize,
        old: usize,
        new: usize,
    },
    Set(usize, Vec<u8>),
    /// Keeps this many elements.
    Truncate(usize),
    Append(Vec<Vec<u8>>),
}

pub(super) fn hash(element: &[u8]) -> u64 {
    xxh3_64(element)
}

fn hash_run(hashes: &[u64]) -> u64 {
    hashes.iter().fold(0, |run, hash| run.rotate_left(21) ^ hash)
}

/// After the edits so far, the list consists of `done` elements of the source, and those of `target` from `next` on.
pub(super) struct Editor {
    /// The hashes of the elements before any edit.
    target: Vec<u64>,
    /// The first index in `target` of each run of elements.
    runs: HashMap<u64, usize>,
    done: usize,
    next: usize,
    /// The elements of the source after the first `done`.
    unmatched: Vec<Vec<u8>>,
    unmatched_bytes: usize,
    resized: usize,
    edits: Vec<Edit>,
}

impl Editor {
    /// `target` has the [`hash`] of each element.
    pub(super) fn new(target: Vec<u64>) -> Self {
        let runs = target.windows(RUN).map(hash_run).zip(0..target.len().saturating_sub(RUN - 1)).rev().collect();
        Self {
            target,
            runs,
            done: 0,
            next: 0,
            unmatched: Vec::new(),
            unmatched_bytes: 0,
            resized: 0,
            edits: Vec::new(),
        }
    }

    /// Takes the next elements of the source, and returns the edits that are certain by now.
    pub(super) fn push(&mut self, elements: &[&[u8]]) -> Vec<Edit> {
        for element in elements {
            if self.unmatched.is_empty() && self.target.get(self.next) == Some(&hash(element)) {
                self.done += 1;
                self.next += 1;
                continue;
            }
            self.unmatched.push(element.to_vec());
            self.unmatched_bytes += ELEMENT_BYTES + element.len();
            if let Some(start) = self.find_run() {
                self.replace_before(start);
            } else if UNMATCHED_BYTES_MAX < self.unmatched_bytes {
                self.replace_rest();
            }
        }
        if self.next == self.target.len() {
            self.replace_rest();
        }
        std::mem::take(&mut self.edits)
    }

    /// Returns the last edits, after the end of the source.
    pub(super) fn finish(mut self) -> Vec<Edit> {
        self.replace_rest();
        self.edits
    }

    /// Where the rest of the target has the last unmatched elements.
    fn find_run(&self) -> Option<usize> {
        let hashes = self.unmatched.last_chunk::<RUN>()?.each_ref().map(|element| hash(element));
        let start = *self.runs.get(&hash_run(&hashes))?;
        (self.next <= start && self.target[start..start + RUN] == hashes).then_some(start)
    }

    /// Replaces the elements of the target before a run by those of the source before it.
    fn replace_before(&mut self, start: usize) {
        let old = start - self.next;
        let new = self.unmatched.len() - RUN;
        if 0 < self.done && RESIZED_MAX < self.resized + old.abs_diff(new) {
            return self.replace_rest();
        }
        let mut elements = self.take_unmatched();
        if self.done == 0 {
            elements.truncate(new);
            if 0 < old {
                self.edits.push(Edit::DropHead(old));
            }
            if 0 < new {
                self.edits.push(Edit::Prepend(elements));
            }
        } else {
            // An insertion needs an element to start from, so a resized range includes the first one of the run.
            elements.truncate(if old == new { new } else { new + 1 });
            if old != new {
                self.edits.push(Edit::Resize { index: self.done, old: old + 1, new: new + 1 });
            }
            self.edits.extend((self.done..).zip(elements).map(|(index, element)| Edit::Set(index, element)));
            self.resized += old.abs_diff(new);
        }
        self.done += new + RUN;
        self.next = start + RUN;
    }

    /// Replaces the rest of the target by the unmatched elements.
    fn replace_rest(&mut self) {
        if self.next < self.target.len() {
            self.edits.push(Edit::Truncate(self.done));
            self.next = self.target.len();
        }
        let elements = self.take_unmatched();
        self.done += elements.len();
        if !elements.is_empty() {
            self.edits.push(Edit::Append(elements));
        }
    }

    fn take_unmatched(&mut self) -> Vec<Vec<u8>> {
        self.unmatched_bytes = 0;
        std::mem::take(&mut self.unmatched)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks that the edits give the source, and returns the number of elements that they write.
    fn written(target: &[Vec<u8>], source: &[Vec<u8>]) -> usize {
        let mut editor = Editor::new(target.iter().map(|element| hash(element)).collect());
        let source_slices: Vec<&[u8]> = source.iter().map(Vec::as_slice).collect();
        let mut edits: Vec<Edit> = source_slices.chunks(4).flat_map(|page| editor.push(page)).collect();
        edits.extend(editor.finish());
        let mut list = target.to_vec();
        let mut written = 0;
        for edit in edits {
            let (range, elements) = match edit {
                Edit::DropHead(count) => (0..count, Vec::new()),
                Edit::Prepend(elements) => (0..0, elements),
                Edit::Resize { index, old, new } => (index..index + old, vec![b"?".to_vec(); new]),
                Edit::Set(index, element) => (index..index + 1, vec![element]),
                Edit::Truncate(length) => (length..list.len(), Vec::new()),
                Edit::Append(elements) => (list.len()..list.len(), elements),
            };
            written += elements.iter().filter(|element| *element != b"?").count();
            list.splice(range, elements);
        }
        assert_eq!(list, source, "from {target:?}");
        written
    }

    fn list(ranges: &[(u32, u32)]) -> Vec<Vec<u8>> {
        ranges.iter().flat_map(|(from, to)| *from..*to).map(|number| number.to_string().into_bytes()).collect()
    }

    #[test]
    fn only_the_changed_part_is_written() {
        for (ranges, expected) in [
            (&[(1_000, 2_000)][..], 0),
            (&[(1_300, 2_005)], 5),
            (&[(993, 1_700)], 7),
            (&[(0, 2), (1_010, 1_990), (5, 8)], 5),
            (&[(1_000, 1_500), (0, 1), (1_501, 2_000)], 1),
            (&[(1_000, 1_500), (1_510, 2_000)], 1),
            (&[(1_000, 1_500), (0, 2), (1_500, 2_000)], 3),
            (&[(1_000, 1_500), (1_601, 2_000)], 399),
        ] {
            assert_eq!(written(&list(&[(1_000, 2_000)]), &list(ranges)), expected, "{ranges:?}");
        }
    }

    #[test]
    fn the_edits_are_right_for_all_short_lists_with_repeated_elements() {
        let of_length =
            |length: u8| (0..1u8 << length).map(move |bits| (0..length).map(|at| vec![bits >> at & 1]).collect());
        let lists: Vec<Vec<Vec<u8>>> = (0..8).flat_map(of_length).collect();
        for target in &lists {
            for source in &lists {
                assert!(written(target, source) <= source.len());
            }
        }
    }
}
