//! `append --jsonl`: appends one entry for each line of a file of JSON objects.
//!
//! A thread reads and parses lines ahead. The lines that arrive while a batch is being sent form the next batch: a file
//! is sent in large batches, and a single line at once.

use std::collections::VecDeque;
use std::fmt;
use std::fs::File;
use std::io::{self, ErrorKind, Read, Write};
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::time::{Duration, Instant};

use futures::StreamExt;
use futures::stream::FuturesOrdered;
use indicatif::{ProgressBar, ProgressStyle};
use millstream_client::{Append, Appended, Batch, BatchMode, Client, EntryId, Error, OperationResult};
use serde_json::json;
use tokio::sync::mpsc;

use crate::error::CliError;
use crate::full_stream;
use crate::lines::{Line, Lines};
use crate::output::{Output, say};
use crate::record::{JSON_ARRAY, Record};
use crate::signals::Signals;
use crate::verb::mismatch;

/// Bytes of lines that the reading thread passes on together.
const GROUP_BYTES: usize = 256 << 10;
const GROUPS_AHEAD: usize = 4;
/// nginx accepts requests of 1 MiB by default, and an entry can be larger in a request than as JSON.
const BATCH_BYTES_MAX: usize = 512 << 10;
/// Bytes of all concurrent batches. A server accepts 64 MiB from all its clients together.
const BYTES_UNDER_WAY_MAX: usize = 16 << 20;
/// Upper bound for the bytes of an append without its stream and fields.
const APPEND_BYTES: usize = 64;
/// A server accepts 10,000 operations, but other clients wait while a batch is applied.
const BATCH_ENTRIES_MAX: usize = 5_000;
/// The size of a batch whose appends trim and may scan entries that groups refer to. The operations of a batch share
/// one limit for their work, which is enough for this many such appends.
const BATCH_SCANS_MAX: usize = 100;
/// Ranges of line numbers in a message.
const RANGES_SHOWN: usize = 10;
/// How long an interrupted import waits for the results of the lines that it has sent. A full stream could delay them without end.
const GRACE: Duration = Duration::from_secs(5);

pub(crate) struct Import {
    /// `-` is stdin.
    pub(crate) file: PathBuf,
    /// The append without its id and fields.
    pub(crate) template: Append,
    /// Bytes of the stream's name.
    pub(crate) template_bytes: usize,
    /// Each append may scan entries that groups refer to.
    pub(crate) scans: bool,
    /// Entries keep the ids that were printed.
    pub(crate) keep_ids: bool,
    /// Number of concurrent batches.
    pub(crate) in_flight: usize,
    /// Receives the refused lines.
    pub(crate) rejected: Option<PathBuf>,
}

impl Import {
    /// Appends the entry of each line. Refused lines are reported and skipped. Any other error ends the import, since
    /// later lines could otherwise be appended out of order.
    pub(crate) async fn run(self, client: &Client, out: &mut Output) -> Result<(), CliError> {
        let Self { file, template, template_bytes, scans, keep_ids, in_flight, rejected } = self;
        let (input, bytes) = open(&file)?;
        let mut tally = Tally::new(progress_bar(bytes), Refused::new(rejected)?);
        let mut batches = Batches {
            items: read_ahead(input, template, keep_ids),
            ahead: VecDeque::new(),
            next_number: 1,
            entries_max: if scans { BATCH_SCANS_MAX } else { BATCH_ENTRIES_MAX },
            bytes_max: BATCH_BYTES_MAX.min(BYTES_UNDER_WAY_MAX / in_flight),
            item_bytes: APPEND_BYTES + template_bytes,
        };
        let started = Instant::now();
        let mut under_way = FuturesOrdered::new();
        let mut at_end = false;
        let mut signals = Signals::new()?;
        let mut grace = pin!(tokio::time::sleep(GRACE));
        let mut is_interrupted = false;
        while !under_way.is_empty() || (!at_end && tally.failure.is_none()) {
            tokio::select! {
                batch = batches.next(), if !at_end && tally.failure.is_none() && under_way.len() < in_flight => {
                    match batch {
                        Some(items) => under_way.push_back(append_items(client, items)),
                        None => at_end = true,
                    }
                }
                // After a failure, concurrent batches are still awaited.
                Some((items, outcomes)) = under_way.next() => tally.add(&items, outcomes),
                () = signals.next(), if !is_interrupted => {
                    is_interrupted = true;
                    grace.as_mut().reset(tokio::time::Instant::now() + GRACE);
                    tally.failure.get_or_insert(CliError::Reported { exit_code: 130 });
                }
                () = &mut grace, if is_interrupted => {
                    let (first, last) = (tally.last_number + 1, batches.next_number - 1);
                    tally.report(format_args!("lines {first}-{last}: outcome unknown: interrupted before the answer"));
                    break;
                }
            }
        }
        tally.progress.finish_and_clear();
        if tally.failure.is_some() && !at_end {
            say(format_args!("line {} and those after it have not been sent", batches.next_number));
        }
        if tally.failure.is_some() && !keep_ids && 1 < batches.next_number {
            say(
                "hint: a repeated import would store lines twice. Pass only the missing ones, as with `tail -n +LINE FILE | millstream append \
                 STREAM --jsonl -`. After an unknown outcome, `millstream range STREAM --rev` shows which lines are stored",
            );
        }
        tally.print(started.elapsed().as_secs_f64(), out)?;
        tally.outcome()
    }
}

/// A non-empty line.
struct Item {
    number: u64,
    line: Line,
    /// The append, or why the line is invalid.
    entry: Result<Append, String>,
}

impl Item {
    fn bytes(&self) -> usize {
        if let Line::Text(text) = &self.line { text.len() } else { 0 }
    }
}

/// Splits the lines into batches.
struct Batches {
    items: mpsc::Receiver<Vec<Item>>,
    /// Received but not yet in a batch.
    ahead: VecDeque<Item>,
    /// The first line that is in no batch, or an empty line before it.
    next_number: u64,
    entries_max: usize,
    bytes_max: usize,
    /// Bytes of an append in addition to its line.
    item_bytes: usize,
}

impl Batches {
    /// Waits for a line and returns it with all lines that are available; `None` after the last. Cancel safe.
    async fn next(&mut self) -> Option<Vec<Item>> {
        if self.ahead.is_empty() {
            self.ahead = self.items.recv().await?.into();
        }
        let mut batch = Vec::new();
        let mut bytes = 0;
        loop {
            while let Some(item) = self.ahead.front() {
                bytes += item.bytes() + self.item_bytes;
                let is_full = self.bytes_max < bytes || self.entries_max <= batch.len();
                if is_full && !batch.is_empty() {
                    return Some(batch);
                }
                self.next_number = item.number + 1;
                batch.extend(self.ahead.pop_front());
            }
            match self.items.try_recv() {
                Ok(items) => self.ahead = items.into(),
                Err(_) => return Some(batch),
            }
        }
    }
}

/// Appends the entries in their order and returns the result of each. An error other than a refusal is the last result,
/// and applies to all entries from there on.
async fn append_items(client: &Client, items: Vec<Item>) -> (Vec<Item>, Vec<Result<Appended, Error>>) {
    let entries: Vec<&Append> = items.iter().filter_map(|item| item.entry.as_ref().ok()).collect();
    let mut outcomes = Vec::with_capacity(entries.len());
    let mut size = entries.len();
    while outcomes.len() < entries.len() {
        let start = outcomes.len();
        let part = &entries[start..entries.len().min(start + size)];
        if let [entry] = part {
            outcomes.push(full_stream::attempt(client, entry).await);
        } else {
            let batch = Batch::new().mode(BatchMode::ContinueOnError);
            let batch = part.iter().fold(batch, |batch, entry| batch.add((*entry).clone()));
            match client.batch(batch).await {
                Ok(done) => outcomes.extend(done.results.into_iter().map(|result| match result? {
                    OperationResult::Append(appended) => Ok(appended),
                    _ => Err(mismatch()),
                })),
                // One entry is malformed and nothing was appended: append those before it, then that one alone.
                Err(error) if concerns_entry(&error) => {
                    let place = error.metadata("operation").and_then(|place| place.parse().ok());
                    size = place.filter(|place| (1..part.len()).contains(place)).unwrap_or(1);
                    continue;
                }
                Err(error) => outcomes.push(Err(error)),
            }
        }
        if let Some(full) = outcomes.iter().skip(start).position(|it| matches!(it, Err(Error::StreamFull { .. }))) {
            // The entries after the first refused one are sent again when that has found room, unless one of them was appended.
            let appended = outcomes.iter().rposition(Result::is_ok);
            outcomes.truncate(1 + appended.unwrap_or(0).max(start + full));
            for (outcome, entry) in outcomes.iter_mut().skip(start).zip(part) {
                full_stream::repeat(client, entry, outcome).await;
            }
            size = 1;
        }
        if let Some(Err(error)) = outcomes.last()
            && !concerns_entry(error)
        {
            break;
        }
        size *= 2;
    }
    (items, outcomes)
}

/// Whether other entries may succeed after this error. A held cluster refuses all of them.
fn concerns_entry(error: &Error) -> bool {
    matches!(error, Error::Refused { .. }) && !error.is_retryable()
}

/// The results so far.
struct Tally {
    appended: u64,
    /// The last line that has a result.
    last_number: u64,
    last_id: Option<EntryId>,
    refused: Refused,
    /// The first error that ends the import.
    failure: Option<CliError>,
    progress: ProgressBar,
}

impl Tally {
    fn new(progress: ProgressBar, refused: Refused) -> Self {
        Self { appended: 0, last_number: 0, last_id: None, refused, failure: None, progress }
    }

    fn add(&mut self, items: &[Item], outcomes: Vec<Result<Appended, Error>>) {
        let mut outcomes = outcomes.into_iter();
        for (place, item) in items.iter().enumerate() {
            let outcome = item.entry.as_ref().map(|_| outcomes.next());
            match outcome {
                Ok(Some(Ok(done))) => {
                    self.appended += 1;
                    self.last_id = Some(done.id);
                }
                Ok(Some(Err(error))) if concerns_entry(&error) => self.refuse(item, &error),
                Err(problem) => self.refuse(item, problem),
                Ok(Some(Err(error))) => {
                    let mut lines = LineNumbers::default();
                    items[place..].iter().for_each(|item| lines.add(item.number));
                    self.report(format_args!("{lines}: {error}"));
                    self.failure.get_or_insert(CliError::Stopped(error));
                    break;
                }
                Ok(None) => {
                    self.failure.get_or_insert(mismatch());
                    break;
                }
            }
        }
        self.last_number = items.last().map_or(self.last_number, |item| item.number);
        self.progress.inc(items.iter().map(Item::bytes).sum::<usize>() as u64);
        self.progress.set_message(format!("{} appended", self.appended));
    }

    fn refuse(&mut self, item: &Item, problem: &dyn fmt::Display) {
        self.report(format_args!("line {}: {problem}", item.number));
        if let Err(error) = self.refused.add(item) {
            self.failure.get_or_insert(CliError::Io(error));
        }
    }

    fn report(&self, message: fmt::Arguments<'_>) {
        self.progress.suspend(|| say(message));
    }

    fn print(&self, seconds: f64, out: &mut Output) -> Result<(), CliError> {
        let Self { appended, last_id, refused: Refused { count: refused, .. }, .. } = self;
        let per_second = *appended as f64 / seconds.max(f64::EPSILON);
        let json = json!({
            "appended": appended,
            "duplicates": 0,
            "refused": refused,
            "seconds": (seconds * 1000.0).round() / 1000.0,
            "per_second": per_second.round(),
            "last_id": last_id.map(|id| id.to_string()),
        });
        let text = format!("appended {appended} entries in {seconds:.2} s ({per_second:.0}/s), refused {refused}");
        out.result(text, json)?;
        Ok(out.flush()?)
    }

    fn outcome(self) -> Result<(), CliError> {
        match self.failure {
            Some(failure) => Err(failure),
            None if 0 < self.refused.count => Err(CliError::LinesRefused(self.refused.advice())),
            None => Ok(()),
        }
    }
}

struct Refused {
    count: u64,
    lines: LineNumbers,
    /// Receives a copy of the lines.
    file: Option<(PathBuf, File)>,
    /// Some lines were too long to be copied.
    some_too_long: bool,
}

impl Refused {
    fn new(file: Option<PathBuf>) -> Result<Self, CliError> {
        let create = |path: PathBuf| match File::create_new(&path) {
            Ok(file) => Ok((path, file)),
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {
                Err(CliError::Usage(format!("{} already exists: choose another file for --rejected", path.display())))
            }
            Err(error) => Err(CliError::Usage(format!("cannot write {}: {error}", path.display()))),
        };
        Ok(Self { count: 0, lines: LineNumbers::default(), file: file.map(create).transpose()?, some_too_long: false })
    }

    fn add(&mut self, item: &Item) -> io::Result<()> {
        self.count += 1;
        self.lines.add(item.number);
        match (&mut self.file, &item.line) {
            (Some((_, file)), Line::Text(text)) => file.write_all(&[text, &b"\n"[..]].concat()),
            (_, Line::TooLong(_)) => {
                self.some_too_long = true;
                Ok(())
            }
            (None, Line::Text(_)) => Ok(()),
        }
    }

    /// How to append only the refused lines again.
    fn advice(&self) -> String {
        let Self { count, lines, file, some_too_long } = self;
        match file {
            Some((path, _)) => {
                let except = if *some_too_long { ", except what is too long" } else { "" };
                let path = path.display();
                format!("{count} refused; they are in {path}{except}: correct them there, then append --jsonl {path}")
            }
            None => format!(
                "{count} refused: {lines}. To append only these again, copy them to a file of their own; --rejected FILE \
                 does that"
            ),
        }
    }
}

/// Ascending line numbers, printed as `lines 3-5, 9`.
#[derive(Default)]
struct LineNumbers {
    ranges: Vec<(u64, u64)>,
    more: bool,
}

impl LineNumbers {
    fn add(&mut self, number: u64) {
        let is_full = self.ranges.len() == RANGES_SHOWN;
        match self.ranges.last_mut() {
            Some((_, last)) if !self.more && *last + 1 == number => *last = number,
            _ if is_full => self.more = true,
            _ => self.ranges.push((number, number)),
        }
    }
}

impl fmt::Display for LineNumbers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let range =
            |&(first, last): &(u64, u64)| if first == last { first.to_string() } else { format!("{first}-{last}") };
        let ranges: Vec<String> = self.ranges.iter().map(range).collect();
        let is_one = matches!(self.ranges[..], [(first, last)] if first == last) && !self.more;
        let more = if self.more { " and others" } else { "" };
        write!(f, "{} {}{more}", if is_one { "line" } else { "lines" }, ranges.join(", "))
    }
}

/// Opens the input, and returns its size in bytes if it is a file.
fn open(path: &Path) -> Result<(Box<dyn Read + Send>, Option<u64>), CliError> {
    if path == Path::new("-") {
        return Ok((Box::new(io::stdin()), None));
    }
    let cannot = |error| CliError::Usage(format!("cannot read {}: {error}", path.display()));
    let file = File::open(path).map_err(cannot)?;
    let bytes = file.metadata().map_err(cannot)?.len();
    Ok((Box::new(file), Some(bytes)))
}

/// Reads the non-empty lines of `input` in a thread of its own, since reading from stdin may block. The thread ends
/// with the input or with the process.
fn read_ahead(input: Box<dyn Read + Send>, template: Append, keep_ids: bool) -> mpsc::Receiver<Vec<Item>> {
    let (sender, receiver) = mpsc::channel(GROUPS_AHEAD);
    let cannot_read = |number, error: io::Error| Item {
        number,
        line: Line::Text(Vec::new()),
        entry: Err(format!("cannot read: {error}")),
    };
    std::thread::spawn(move || {
        let mut lines = match Lines::new(input) {
            Ok(lines) => lines,
            Err(error) => return drop(sender.blocking_send(vec![cannot_read(1, error)])),
        };
        let mut group = Vec::new();
        let mut bytes = 0;
        let mut is_first = true;
        for number in 1.. {
            match lines.next() {
                // Otherwise, only the last object of the array would be appended, because no comma follows it.
                Ok(Some(Line::Text(text))) if is_first && starts_long_array(&text) => {
                    let problem = format!("{JSON_ARRAY}. The other lines were not read");
                    group.push(Item { number, line: Line::Text(text), entry: Err(problem) });
                    break;
                }
                Ok(Some(line)) => {
                    let is_empty = matches!(&line, Line::Text(text) if text.trim_ascii().is_empty());
                    if !is_empty {
                        is_first = false;
                        let entry = line.text().and_then(|text| entry(text, &template, keep_ids));
                        let item = Item { number, line, entry };
                        bytes += item.bytes();
                        group.push(item);
                    }
                }
                Ok(None) => break,
                Err(error) => {
                    group.push(cannot_read(number, error));
                    break;
                }
            }
            // Lines that have been read are not delayed until more arrive.
            if !group.is_empty() && (GROUP_BYTES <= bytes || !lines.is_next_ready()) {
                bytes = 0;
                if sender.blocking_send(std::mem::take(&mut group)).is_err() {
                    return;
                }
            }
        }
        if !group.is_empty() {
            let _ = sender.blocking_send(group);
        }
    });
    receiver
}

/// Whether a JSON array starts in this line, and continues in the next one.
fn starts_long_array(line: &[u8]) -> bool {
    let line = line.trim_ascii();
    line == b"[" || (line.starts_with(b"[") && line[1..].trim_ascii().starts_with(b"{") && !line.ends_with(b"]"))
}

fn entry(line: &str, template: &Append, keep_ids: bool) -> Result<Append, String> {
    let Record { id, fields } = Record::parse(line)?;
    if fields.is_empty() {
        return Err("no fields: an entry needs at least one".to_owned());
    }
    let mut entry = template.clone();
    if keep_ids {
        entry = entry.id(id.ok_or("no id to keep: expected an entry as `range` prints it")?);
    }
    Ok(fields.into_iter().fold(entry, |entry, (name, value)| entry.field(name, value)))
}

/// indicatif draws it on stderr, and only if that is a terminal.
fn progress_bar(bytes: Option<u64>) -> ProgressBar {
    let (bar, template) = match bytes {
        Some(bytes) => (ProgressBar::new(bytes), "{bar:30} {bytes}/{total_bytes} {msg} ({eta} left)"),
        None => (ProgressBar::new_spinner(), "{spinner} {bytes} {msg}"),
    };
    match ProgressStyle::with_template(template) {
        Ok(style) => bar.with_style(style),
        Err(_) => bar,
    }
}

#[cfg(test)]
mod tests {
    use std::io::Cursor;

    use millstream_streams::limits;

    use super::*;

    fn batches(items: mpsc::Receiver<Vec<Item>>, entries_max: usize, bytes_max: usize) -> Batches {
        Batches { items, ahead: VecDeque::new(), next_number: 1, entries_max, bytes_max, item_bytes: 10 }
    }

    async fn numbers(batches: &mut Batches) -> Option<Vec<u64>> {
        Some(batches.next().await?.iter().map(|item| item.number).collect())
    }

    #[tokio::test]
    async fn batches_are_bounded_and_hold_every_line_that_is_not_empty() {
        let input = "{\"a\":1}\n\n{\"a\":2}\n[]\n{\"long\":\"12345678901234567890\"}\r\n \n{\"a\":3}";
        for (entries_max, bytes_max, expected) in [
            (2, 1000, vec![vec![1, 3], vec![4, 5], vec![7]]),
            // 17 bytes for a short line and 41 for the long one, which exceeds the limit and is sent alone.
            (9, 40, vec![vec![1, 3], vec![4], vec![5], vec![7]]),
        ] {
            let items = read_ahead(Box::new(Cursor::new(input)), Append::to("s"), false);
            // All lines are in one group, since the next one was always available.
            let mut batches = batches(items, entries_max, bytes_max);
            let mut got = Vec::new();
            while let Some(batch) = numbers(&mut batches).await {
                got.push(batch);
            }
            assert_eq!((got, batches.next_number), (expected, 8));
        }
    }

    #[tokio::test]
    async fn a_line_that_comes_alone_is_not_held_back() {
        let (reader, mut writer) = io::pipe().expect("a pipe");
        let mut batches = batches(read_ahead(Box::new(reader), Append::to("s"), false), 100, 1000);
        writer.write_all(b"{\"a\":1}\n{\"a\"").expect("written");
        assert_eq!(numbers(&mut batches).await, Some(vec![1]), "although the next line has begun");
        writer.write_all(b":2}\n").expect("written");
        assert_eq!(numbers(&mut batches).await, Some(vec![2]));
        drop(writer);
        assert_eq!(numbers(&mut batches).await, None);
    }

    #[test]
    fn batches_are_within_the_limits_of_the_store() {
        const { assert!(BATCH_ENTRIES_MAX <= limits::BATCH_OPERATIONS_MAX) };
        assert_eq!(BATCH_SCANS_MAX as u64, limits::WORK_MAX / limits::APPEND_SCAN_MAX);
    }

    #[test]
    fn line_numbers_are_ranges() {
        let text = |numbers: &[u64]| {
            let mut lines = LineNumbers::default();
            numbers.iter().for_each(|number| lines.add(*number));
            lines.to_string()
        };
        assert_eq!(text(&[3]), "line 3");
        assert_eq!(text(&[3, 4, 5, 9]), "lines 3-5, 9");
        let odd: Vec<u64> = (0..20).map(|number| 2 * number + 1).collect();
        assert_eq!(text(&odd), "lines 1, 3, 5, 7, 9, 11, 13, 15, 17, 19 and others");
    }

    #[test]
    fn ids_are_kept_if_there_are_any() {
        let template = Append::to("s");
        let printed = r#"{"id":"5-1","fields":[["a","b"]]}"#;
        let plain = template.clone().field("a", "b");
        assert_eq!(entry(printed, &template, false), Ok(plain.clone()));
        assert_eq!(entry(printed, &template, true), Ok(plain.clone().id(EntryId::new(5, 1))));
        assert_eq!(entry(r#"{"a":"b"}"#, &template, false), Ok(plain));
        assert!(entry(r#"{"a":"b"}"#, &template, true).expect_err("no id").starts_with("no id"));
        assert!(entry("{}", &template, false).expect_err("no fields").starts_with("no fields"));
    }
}
