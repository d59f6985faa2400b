//! `range`, `read`, `tail`.

use std::ops::Bound;
use std::time::Duration;

use clap::Args;
use futures::{FutureExt, StreamExt, TryStreamExt};
use millstream_client::{Client, EntryId, Operation, OperationResult};

use crate::error::CliError;
use crate::filter::Filter;
use crate::hint;
use crate::output::{Output, Source, reader_gone, say};
use crate::parse::{self, From, ReadFrom};
use crate::period::Period;
use crate::verb::{Verb, mismatch};

/// How long one call of `tail` waits: less than the idle timeout of load balancers and firewalls.
const TAIL_WAIT: Duration = Duration::from_secs(30);
/// The store's default page size.
const PAGE: u64 = 1000;
/// The store's maximum page size.
const PAGE_MAX: u64 = 10_000;

/// Prints entries between two ids or times (XRANGE, XREVRANGE, XHISTORY)
#[derive(Args)]
pub(crate) struct Range {
    /// The stream; one that does not exist is empty
    stream: String,
    /// Start of the range: -, an id or a time; ( before it excludes it
    #[arg(default_value = "-", value_parser = parse::start, requires = "end")]
    start: Bound<EntryId>,
    /// End of the range: +, an id or a time; ( before it excludes it
    #[arg(default_value = "+", value_parser = parse::end)]
    end: Bound<EntryId>,
    #[command(flatten)]
    period: Period,
    /// Print in descending order; START is still the lower id
    #[arg(long)]
    rev: bool,
    /// Only the entries with this value in the stream's key field. Unlike --where, it reads no other entries
    #[arg(long, value_name = "VALUE")]
    key: Option<String>,
    #[command(flatten)]
    filter: Filter,
    /// At most N entries; with --where, N that match
    #[arg(long, value_name = "N")]
    count: Option<u64>,
}

impl Range {
    fn range(&self) -> Result<millstream_client::Range, CliError> {
        let (start, end) = self.period.or(self.start, self.end)?;
        let range = millstream_client::Range::of(&self.stream).start(start).end(end);
        let page = self.count.filter(|_| !self.filter.is_given()).map_or(PAGE, |count| count.min(PAGE));
        let range = range.page_size(u32::try_from(page).unwrap_or(0));
        Ok(if self.rev { range.reverse() } else { range })
    }

    /// Prints all pages.
    pub(crate) async fn run(&self, client: &Client, out: &mut Output) -> Result<(), CliError> {
        tokio::select! {
            biased;
            outcome = self.print_pages(client, out) => outcome,
            // A search may have nothing more to print, and would not notice the closed pipe.
            () = reader_gone(), if self.filter.is_given() => Ok(()),
        }
    }

    async fn print_pages(&self, client: &Client, out: &mut Output) -> Result<(), CliError> {
        let mut entries = match self.key.clone() {
            Some(key) => client.history_all(key, self.range()?).boxed(),
            None => client.range_all(self.range()?).boxed(),
        };
        let mut left = self.count.unwrap_or(u64::MAX);
        while 0 < left {
            let next = match entries.try_next().now_or_never() {
                Some(next) => next,
                None => {
                    // The next match may be many pages away.
                    out.flush()?;
                    entries.try_next().await
                }
            };
            let Some(entry) = next? else { break };
            if self.filter.matches(&entry) {
                out.entry(None, &entry)?;
                left -= 1;
            }
        }
        Ok(())
    }
}

impl Verb for Range {
    fn operation(&self) -> Result<Operation, CliError> {
        if self.filter.is_given() || self.key.is_some() {
            return Err(CliError::Usage("--where and --key cannot be used in a batch".to_owned()));
        }
        if self.count.is_some_and(|count| !(1..=PAGE_MAX).contains(&count)) {
            return Err(CliError::Usage(format!("a range in a batch is one page: --count 1 to {PAGE_MAX}")));
        }
        let page = self.count.and_then(|count| u32::try_from(count).ok());
        Ok(self.range()?.page_size(page.unwrap_or(0)).into())
    }

    fn print(&self, result: OperationResult, out: &mut Output) -> Result<(), CliError> {
        let OperationResult::Range(page) = result else { return Err(mismatch()) };
        for entry in &page.entries {
            out.entry(None, entry)?;
        }
        let asked_for_less = self.count.is_some_and(|count| count <= page.entries.len() as u64);
        if page.more && !asked_for_less {
            out.more()?;
        }
        Ok(())
    }
}

/// Prints entries after given ids (XREAD)
#[derive(Args)]
pub(crate) struct Read {
    /// Entries with greater ids, or from a time on, as in orders=10m; $ selects entries appended after this call,
    /// + the last entry
    #[arg(value_name = "STREAM=ID", required = true, value_parser = parse::read_from)]
    streams: Vec<ReadFrom>,
    /// At most N entries of each stream [default: 1000]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    count: Option<u32>,
    /// At most N entries of all streams together, not fewer than --count [default: no limit]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=640_000))]
    total_count: Option<u32>,
    /// At most this many bytes of fields in total, but at least one entry [default: the server's limit]
    #[arg(long, value_name = "BYTES", value_parser = parse::positive_bytes)]
    max_bytes: Option<u64>,
    /// If there are no entries, wait up to this long, such as 6s; 0 is an hour
    #[arg(long, value_name = "TIME", value_parser = parse::block)]
    block: Option<Duration>,
}

impl Verb for Read {
    fn operation(&self) -> Result<Operation, CliError> {
        let mut read = millstream_client::Read::new().count(self.count.unwrap_or(0));
        for ReadFrom { stream, from } in &self.streams {
            read = match from {
                From::After(id) => read.after(stream, *id),
                From::New => read.new_entries(stream),
                From::Last => read.last_entry(stream),
            };
        }
        if let Some(block) = self.block {
            read = read.wait(block);
        }
        Ok(read.total_count(self.total_count.unwrap_or(0)).max_bytes(self.max_bytes.unwrap_or(0)).into())
    }

    fn print(&self, result: OperationResult, out: &mut Output) -> Result<(), CliError> {
        let OperationResult::Read(answers) = result else { return Err(mismatch()) };
        for answer in &answers {
            let source = Some(Source { stream: &answer.stream, one_of_several: 1 < self.streams.len() });
            for entry in &answer.entries {
                out.entry(source, entry)?;
            }
            let asked_for_less = self.count.is_some_and(|count| count as usize <= answer.entries.len());
            if answer.more && !asked_for_less {
                out.more_of(source)?;
            }
        }
        Ok(())
    }
}

/// Prints entries as they are appended, until interrupted
///
/// It fails if entries were trimmed before it has read them.
#[derive(Args)]
pub(crate) struct Tail {
    /// The stream; it need not exist yet
    stream: String,
    /// Start after this id instead of with new entries; 0 starts with the oldest entry that the stream has
    #[arg(long, value_name = "ID", value_parser = parse::position)]
    after: Option<EntryId>,
    /// Start at this time: 10m is ten minutes ago; 2026-12-26 and 2026-12-26T09:15 are local time
    #[arg(long, value_name = "TIME", value_parser = parse::since, conflicts_with = "after")]
    since: Option<EntryId>,
    #[command(flatten)]
    filter: Filter,
    /// End after N entries; with --where, N that match
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    count: Option<u64>,
    /// Continue after entries that were trimmed before they were read
    #[arg(long)]
    skip_trims: bool,
}

impl Tail {
    /// Runs until --count is reached or the reader of stdout closes it, even if there is nothing to print.
    pub(crate) async fn run(self, client: &Client, out: &mut Output) -> Result<(), CliError> {
        tokio::select! {
            biased;
            outcome = self.follow(client, out) => outcome,
            () = reader_gone() => Ok(()),
        }
    }

    async fn follow(self, client: &Client, out: &mut Output) -> Result<(), CliError> {
        let Self { stream, after, since, filter, count, skip_trims } = self;
        let mut left = count.unwrap_or(u64::MAX);
        let mut after = since.map(parse::before).or(after);
        // A tail from the oldest entry has not missed what was trimmed before it began.
        let (mut begins_with_oldest, mut trimmed_before) = (after == Some(EntryId::MIN), None);
        loop {
            let read = match after {
                Some(id) => millstream_client::Read::new().after(&stream, id).wait(TAIL_WAIT),
                // Does not wait, but returns the last id, so that no entry is missed between two calls.
                None => millstream_client::Read::new().new_entries(&stream),
            };
            let answers = match client.read(read).await {
                Ok(answers) => answers,
                // Probably an election. The position in the stream is kept.
                Err(error) if error.is_retryable() => {
                    say(format_args!("millstream: {error}; retrying"));
                    if let Some(hint) = hint::for_outage(&error) {
                        say(format_args!("hint: {hint}"));
                    }
                    tokio::time::sleep(Duration::from_secs(1)).await;
                    continue;
                }
                Err(error) => return Err(error.into()),
            };
            for answer in answers {
                if std::mem::take(&mut begins_with_oldest) {
                    trimmed_before = answer.trimmed_id;
                }
                if let Some(trimmed_id) = answer.trimmed_id.filter(|id| !skip_trims && trimmed_before < Some(*id)) {
                    return Err(CliError::Trimmed(trimmed_id));
                }
                for entry in answer.entries.iter().filter(|entry| filter.matches(entry)) {
                    out.entry(None, entry)?;
                    left -= 1;
                    if left == 0 {
                        return Ok(());
                    }
                }
                after = Some(answer.next_after);
            }
            out.flush()?;
        }
    }
}
