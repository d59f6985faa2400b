//! One attempt to examine or copy one key: its connections, the size of its pages, and its writes.

use std::rc::Rc;

use millstream_streams::EntryId;
use tokio::sync::{OnceCell, OwnedSemaphorePermit};
use xxhash_rust::xxh3::xxh3_128_with_seed;

use crate::context::{Context, Database};
use crate::error::{Error, Result};
use crate::mark::Mark;
use crate::net::commands::{Commands, command, words};
use crate::net::link::Link;
use crate::net::reply::Reply;
use crate::report::{Finding, Subject};
use crate::writer::now_ms;

/// Bytes of a page that any key may read.
pub(crate) const SMALL_PAGE_BYTES: usize = 64 << 10;
/// Bytes of a large page.
pub(crate) const PAGE_BYTES: usize = 1 << 20;
/// Bytes of a page whose items are larger than expected. Beyond it, the page is read again with one item.
const REPLY_BYTES_MAX: usize = 8 * PAGE_BYTES;
/// Items of a page. The server does nothing else while it reads them.
const PAGE_ITEMS_MAX: usize = 4_000;
/// The time for reading a hash on both sides, and for the difference of their clocks, in milliseconds.
const FIELD_TOLERANCE_MS: i64 = 10_000;
/// Streams whose compared part is remembered. Further ones are compared as a whole in each pass.
const COMPARED_MAX: usize = 400_000;

pub(crate) struct Key<'a, 'out> {
    pub(crate) name: &'a [u8],
    pub(crate) context: &'a Context<'out>,
    pub(crate) database: &'a Database,
    pub(crate) source: Rc<Link>,
    pub(crate) target: &'a Link,
    /// A field of a hash that expires up to this Unix time, in milliseconds, may be gone on one side before both are read.
    pub(crate) settled_ms: i64,
    large_pages: OnceCell<Option<OwnedSemaphorePermit>>,
}

impl<'a, 'out> Key<'a, 'out> {
    pub(crate) fn new(name: &'a [u8], context: &'a Context<'out>, database: &'a Database) -> Self {
        let source = database.source.link_for(name);
        let target = &database.target;
        Self {
            name,
            context,
            database,
            source,
            target,
            settled_ms: now_ms() + FIELD_TOLERANCE_MS,
            large_pages: OnceCell::new(),
        }
    }

    pub(crate) fn subject(&self) -> Subject<'a> {
        Subject::Key(self.database.number, self.name)
    }

    pub(crate) fn report(&self, finding: Finding, reason: &str) -> Result<()> {
        self.context.report.finding(finding, self.subject(), reason)
    }

    /// Whether either side is Redis 6. The counters of streams are then left out, and an expiry is calculated from PTTL.
    pub(crate) fn has_redis_6(&self) -> bool {
        self.source.is_redis_6() || self.target.is_redis_6()
    }

    /// What a mark records about an expiry. In Redis 6 each read may give another time, so only its presence counts.
    pub(crate) fn expiry_in_mark(&self, expiry_ms: Option<i64>) -> Option<i64> {
        expiry_ms.map(|time| if self.target.is_redis_6() { 0 } else { time })
    }

    /// Waits until this key may hold a page of this size.
    pub(crate) async fn reserve(&self, bytes: usize) {
        if SMALL_PAGE_BYTES < bytes {
            self.large_pages
                .get_or_init(|| async { self.context.large_pages.clone().acquire_owned().await.ok() })
                .await;
        }
    }

    /// The number of items for the next page, after one with `items` items of `bytes` bytes together.
    pub(crate) async fn next_count(&self, items: usize, bytes: usize) -> usize {
        let item_bytes = (bytes / items.max(1)).max(1);
        // The number grows in steps, because the size of a few items says little about that of the others.
        let count = (PAGE_BYTES / item_bytes).min(16 * items).clamp(1, PAGE_ITEMS_MAX);
        self.reserve(count * item_bytes).await;
        count
    }

    /// The id up to which the entries of the stream were found equal.
    pub(crate) fn compared(&self) -> EntryId {
        self.context.compared.borrow().get(&self.hash()).copied().unwrap_or_default()
    }

    pub(crate) fn set_compared(&self, id: EntryId) {
        let mut compared = self.context.compared.borrow_mut();
        let hash = self.hash();
        if id.is_zero() {
            compared.remove(&hash);
        } else if compared.len() < COMPARED_MAX || compared.contains_key(&hash) {
            compared.insert(hash, id);
        }
    }

    fn hash(&self) -> u128 {
        xxh3_128_with_seed(self.name, self.database.number.into())
    }

    /// The command that stores a mark.
    pub(crate) fn mark(&self, mark: Mark) -> Commands {
        command!["HSET", self.database.record, self.name, mark.to_string()]
    }

    /// Deletes the key and its mark in the target.
    pub(crate) async fn delete(&self) -> Result<()> {
        self.set_compared(EntryId::MIN);
        let commands = command!["UNLINK", self.name].and(&command!["HDEL", self.database.record, self.name]);
        self.database.writer.write(commands).await.map(drop)
    }
}

/// Reads a page of at most `count` items. If the reply is refused, which may be for its size, it sets `count` to 1.
pub(crate) async fn read_page(link: &Link, count: &mut usize, read: impl Fn(usize) -> Commands) -> Result<Reply> {
    let mut first = read(*count);
    first.reply_bytes_max = (1 < *count).then_some(REPLY_BYTES_MAX);
    let [page] = match link.call(first).await {
        Err(Error::Rejected(_)) if 1 < *count => {
            *count = 1;
            link.call(read(1)).await?
        }
        outcome => outcome?,
    };
    Ok(page)
}

/// Whether further commands need another transaction. The commands for a page of entries are a little longer than the page.
pub(crate) fn fills_transaction(commands: &Commands) -> bool {
    PAGE_BYTES * 3 / 2 <= commands.bytes().len() || PAGE_ITEMS_MAX <= commands.work()
}

/// Collects the writes to one key. The first transaction marks the key as incomplete.
pub(crate) struct Writes<'a> {
    database: &'a Database,
    name: &'a [u8],
    /// Taken by the first transaction.
    first_mark: Option<Commands>,
    pub(crate) commands: Commands,
}

impl<'a> Writes<'a> {
    /// `bound` is the greatest id that will be appended.
    pub(crate) fn new(key: &Key<'a, '_>, bound: EntryId) -> Self {
        let first_mark = Some(key.mark(Mark::Copying(bound)));
        Self { database: key.database, name: key.name, first_mark, commands: Commands::default() }
    }

    /// Whether any command has been added.
    pub(crate) fn is_used(&self) -> bool {
        self.first_mark.is_none() || 0 < self.commands.count()
    }

    /// `expiry_ms` is a Unix time.
    pub(crate) fn set_expiry(&mut self, expiry_ms: Option<i64>) {
        match expiry_ms {
            Some(time) => self.commands.add(words!["PEXPIREAT", self.name, time]),
            None => self.commands.add(words!["PERSIST", self.name]),
        }
    }

    /// Executes the commands as one transaction, and returns their replies.
    pub(crate) async fn flush(&mut self) -> Result<Vec<Reply>> {
        if self.commands.count() == 0 {
            return Ok(Vec::new());
        }
        let commands = std::mem::take(&mut self.commands);
        let Some(mark) = self.first_mark.take() else { return self.database.writer.write(commands).await };
        Ok(self.database.writer.write(mark.and(&commands)).await?.split_off(1))
    }

    pub(crate) fn is_full(&self) -> bool {
        fills_transaction(&self.commands)
    }

    pub(crate) async fn flush_if_full(&mut self) -> Result<()> {
        if self.is_full() {
            self.flush().await?;
        }
        Ok(())
    }
}
