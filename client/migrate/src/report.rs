//! Counts what a migration finds, and prints it.

use std::cell::{Cell, RefCell, RefMut};
use std::collections::{BTreeMap, HashSet};
use std::io;

use indicatif::ProgressBar;
use millstream_text::escape::{bytes_as_json, bytes_as_text};
use serde_json::{Value, json};
use xxhash_rust::xxh3::xxh3_128;

use crate::error::{Error, Result};

/// How many findings are remembered, so that later passes do not print them again.
const REMEMBERED_MAX: usize = 100_000;
/// How many keys that exist only in the target and stay there are printed. Further ones are only counted, because the
/// target may serve other applications.
const ONLY_IN_TARGET_MAX: u64 = 100;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Finding {
    /// A key, or a part of it, that the target cannot store.
    NotCopied,
    /// The target has other data under this name, which the migration does not overwrite.
    Conflict,
    /// The comparison has found a difference.
    Different,
    /// The target has a selected key that the source lacks, and that the migration has not written.
    OnlyInTarget,
    /// The migration deletes a key that it has not written. It is printed first, so that no interruption can hide it.
    Deleting,
    /// The migration would delete a key, and that needs another option.
    DeletionRefused,
    /// Does not affect the verdict.
    Note,
}

impl Finding {
    fn name(self) -> &'static str {
        match self {
            Finding::NotCopied => "not_copied",
            Finding::Conflict => "conflict",
            Finding::Different => "different",
            Finding::OnlyInTarget => "only_in_target",
            Finding::Deleting => "deleting",
            Finding::DeletionRefused => "deletion_refused",
            Finding::Note => "note",
        }
    }
}

/// What a finding is about.
#[derive(Clone, Copy)]
pub(crate) enum Subject<'a> {
    Server,
    Database(u32),
    Key(u32, &'a [u8]),
}

impl Subject<'_> {
    /// The text before a message, and the members of an object.
    pub(crate) fn describe(self) -> (String, Value) {
        match self {
            Subject::Server => (String::new(), json!({})),
            Subject::Database(database) => (format!("database {database}: "), json!({ "database": database })),
            Subject::Key(database, key) => {
                let place = if database == 0 { String::new() } else { format!(" in database {database}") };
                (format!("{}{place}: ", bytes_as_text(key)), json!({ "database": database, "key": bytes_as_json(key) }))
            }
        }
    }
}

/// The size of the keys of one type.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Size {
    pub(crate) keys: u64,
    /// Entries of streams, or elements of collections.
    pub(crate) elements: u64,
    /// Bytes of names and values. A pass knows those of streams only if it is a dry run.
    pub(crate) bytes: u64,
}

/// The results of one pass over all keys.
#[derive(Debug, Clone, Default)]
pub(crate) struct Tally {
    /// Of the source, by type.
    pub(crate) sizes: BTreeMap<&'static str, Size>,
    /// The selected keys that the scans of the source have listed, including those that cannot be copied.
    pub(crate) selected: u64,
    /// Keys that the pass has written, or that changed too often to be copied.
    pub(crate) keys_behind: u64,
    /// Keys that the pass has deleted, or that a dry run would delete.
    pub(crate) deleted: u64,
    pub(crate) deletions_refused: u64,
    /// Entries that the source had and the target lacked.
    pub(crate) entries_behind: u64,
    pub(crate) not_copied: u64,
    pub(crate) conflicts: u64,
    pub(crate) different: u64,
    pub(crate) only_in_target: u64,
}

impl Tally {
    pub(crate) fn keys(&self) -> u64 {
        self.sizes.values().map(|size| size.keys).sum()
    }

    pub(crate) fn entries(&self) -> u64 {
        self.sizes.get("stream").map_or(0, |size| size.elements)
    }

    pub(crate) fn add(&mut self, kind: &'static str, elements: u64, bytes: u64) {
        let size = self.sizes.entry(kind).or_default();
        *size = Size { keys: size.keys + 1, elements: size.elements + elements, bytes: size.bytes + bytes };
    }
}

/// The work of the current pass.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Progress {
    pub(crate) keys: u64,
    /// Entries that were copied, compared or examined.
    pub(crate) entries: u64,
    /// Entries of the streams that have been started, and that are not copied yet.
    pub(crate) entries_left: u64,
}

/// Receives the findings, the progress and the verdict of a migration.
pub trait Events {
    /// Prints one event at once, either as its line of `text` or as its `json` object.
    ///
    /// # Errors
    ///
    /// An error ends the migration with [`Error::Usage`].
    fn print(&mut self, text: &str, json: Value) -> io::Result<()>;
}

pub(crate) struct Report<'a> {
    out: RefCell<&'a mut dyn Events>,
    /// indicatif draws it on stderr, and only if that is a terminal.
    bar: ProgressBar,
    tally: RefCell<Tally>,
    progress: Cell<Progress>,
    printed: RefCell<HashSet<u128>>,
}

impl<'a> Report<'a> {
    pub(crate) fn new(out: &'a mut dyn Events) -> Self {
        Self {
            out: RefCell::new(out),
            bar: ProgressBar::new_spinner(),
            tally: RefCell::default(),
            progress: Cell::default(),
            printed: RefCell::default(),
        }
    }

    pub(crate) fn tally(&self) -> RefMut<'_, Tally> {
        self.tally.borrow_mut()
    }

    pub(crate) fn advance(&self, change: impl FnOnce(&mut Progress)) {
        let mut progress = self.progress.get();
        change(&mut progress);
        self.progress.set(progress);
    }

    /// Counts a finding, and prints it unless it has been printed before.
    pub(crate) fn finding(&self, finding: Finding, subject: Subject<'_>, reason: &str) -> Result<()> {
        match finding {
            Finding::NotCopied => self.tally().not_copied += 1,
            Finding::Conflict => self.tally().conflicts += 1,
            Finding::Different => self.tally().different += 1,
            Finding::OnlyInTarget => self.tally().only_in_target += 1,
            Finding::DeletionRefused => self.tally().deletions_refused += 1,
            Finding::Deleting | Finding::Note => {}
        }
        let staying = match finding {
            Finding::OnlyInTarget => self.tally().only_in_target,
            Finding::DeletionRefused => self.tally().deletions_refused,
            _ => 0,
        };
        if ONLY_IN_TARGET_MAX < staying {
            return Ok(());
        }
        let (prefix, mut json) = subject.describe();
        let text = format!("{}: {prefix}{reason}", finding.name().replace('_', " "));
        let mut printed = self.printed.borrow_mut();
        let hash = xxh3_128(text.as_bytes());
        if printed.contains(&hash) {
            return Ok(());
        }
        if printed.len() < REMEMBERED_MAX {
            printed.insert(hash);
        }
        json["reason"] = reason.into();
        self.event(finding.name(), &text, json)
    }

    /// Prints a line. In JSON, `event` becomes its first member.
    ///
    /// # Errors
    ///
    /// [`Error::Usage`], also for a closed pipe: exit code 0 must mean that the sides are equal.
    pub(crate) fn event(&self, event: &str, text: &str, mut json: Value) -> Result<()> {
        if let Value::Object(object) = &mut json {
            object.shift_insert(0, "event".to_owned(), event.into());
        }
        let mut out = self.out.borrow_mut();
        let written = self.bar.suspend(|| out.print(text, json));
        written.map_err(|error| Error::Usage(format!("cannot write: {error}")))
    }

    /// Shows the progress on a terminal. Without one, prints it as a line if `may_print` is set.
    pub(crate) fn show_progress(&self, step: &str, may_print: bool) -> Result<()> {
        let Progress { keys, entries, entries_left } = self.progress.get();
        let left = if entries_left == 0 { String::new() } else { format!(", at least {entries_left} entries left") };
        let text = format!("{step}: {keys} keys and {entries} entries done{left}");
        if !self.bar.is_hidden() {
            self.bar.set_message(text);
            self.bar.tick();
        } else if may_print {
            let json = json!({ "step": step, "keys": keys, "entries": entries, "entries_left": entries_left });
            self.event("progress", &text, json)?;
        }
        Ok(())
    }

    /// Returns the results of the pass, and starts the next one.
    pub(crate) fn end_pass(&self) -> Tally {
        self.progress.take();
        self.bar.set_message("");
        self.tally.take()
    }
}

impl Drop for Report<'_> {
    fn drop(&mut self) {
        self.bar.finish_and_clear();
    }
}
