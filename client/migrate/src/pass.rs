//! One pass over the keys of a database.

use std::cell::RefCell;
use std::collections::{BTreeSet, HashSet};
use std::sync::Arc;

use futures::{StreamExt, TryStreamExt, stream};
use xxhash_rust::xxh3::xxh3_128;

use crate::context::{Context, Database};
use crate::deletion;
use crate::error::{Error, Result};
use crate::net::commands::{Commands, command, words};
use crate::net::connection::Connection;
use crate::net::link::Link;
use crate::origin;
use crate::report::{Finding, Subject};
use crate::retry::retry;
use crate::visit::{Step, visit};

/// Keys that are in progress together. Their commands share round trips and transactions.
const CONCURRENT_KEYS: usize = 256;
const SCAN_COUNT: usize = 2_000;
/// Keys of the source that a pass remembers. It asks the source for further ones again when it finds them in the target.
const VISITED_MAX: usize = 400_000;

/// Applies a step to each selected key. If a scan fails, the pass starts again, since a cursor belongs to one server.
pub(crate) async fn run(context: &Context<'_>, database: &Database, step: Step) -> Result<()> {
    let before = context.report.tally().clone();
    retry(context.timeout, async |_| {
        *context.report.tally() = before.clone();
        Pass { context, database, step, visited: RefCell::default() }.run().await
    })
    .await
}

/// Removes the marks of the selected keys, the note of their origin, and the lock.
pub(crate) async fn remove_record(context: &Context<'_>, database: &Database) -> Result<()> {
    retry(context.timeout, async |_| {
        let mut scan = Scan::fields(&database.target, &database.record);
        while let Some(names) = scan.next(context).await? {
            if !names.is_empty() {
                let mut commands = Commands::default();
                commands.add_list(words!["HDEL", database.record], &names, &[]);
                database.writer.write(commands).await?;
            }
        }
        origin::remove(database).await?;
        database.writer.unlock().await
    })
    .await
}

struct Pass<'a, 'out> {
    context: &'a Context<'out>,
    database: &'a Database,
    step: Step,
    /// The hashes of the names that the scan of the source has covered.
    visited: RefCell<HashSet<u128>>,
}

impl Pass<'_, '_> {
    async fn run(&self) -> Result<()> {
        let Self { context, database, step, .. } = *self;
        database.source.refresh().await?;
        let slots = database.source.slots();
        // Fails here instead of at each key, if the user has no permission for the record.
        database.target.number::<u64>(command!["HLEN", database.record]).await?;
        match step {
            Step::DryRun | Step::Check => origin::check(database).await?,
            Step::Copy => {
                database.writer.settle().await?;
                origin::note(database).await?;
            }
            Step::Compare => {}
        }
        database.source_is_empty.set(false);
        let has_keys = self.scan_source().await?;
        database.source_is_empty.set(!has_keys);
        let may_refuse_deletions = !has_keys || (context.deletes_others && context.needs_selection);
        if step == Step::Check && context.replaces && !may_refuse_deletions {
            return Ok(());
        }
        let mut scans = Vec::new();
        if step != Step::Copy || context.deletes_others {
            scans.push(Scan::keys(&database.target));
        }
        if step == Step::Copy {
            scans.push(Scan::fields(&database.target, &database.record));
        }
        for mut scan in scans {
            while let Some(names) = scan.next(context).await? {
                database.source.check_replicas().await?;
                self.for_each(&names, async |name| self.visit_target_key(name).await).await?;
            }
        }
        match step {
            Step::DryRun | Step::Compare => database.source.check_unmoved(&slots).await,
            Step::Check | Step::Copy => Ok(()),
        }
    }

    /// Visits the selected keys of the source, and returns whether there are any. [`Step::Check`] needs only that answer.
    async fn scan_source(&self) -> Result<bool> {
        let Self { context, database, step, .. } = *self;
        let mut has_keys = false;
        for reader in database.source.readers() {
            let mut scan = Scan::keys(&reader);
            while let Some(names) = scan.next(context).await? {
                reader.check_replica().await?;
                has_keys |= !names.is_empty();
                if step == Step::Check && has_keys {
                    return Ok(true);
                }
                context.report.tally().selected += names.len() as u64;
                names.iter().for_each(|name| context.selection.note_found(name));
                if self.visited.borrow().len() < VISITED_MAX {
                    self.visited.borrow_mut().extend(names.iter().map(|name| xxh3_128(name)));
                }
                self.for_each(&names, async |name| visit(context, database, step, name).await).await?;
            }
        }
        Ok(has_keys)
    }

    async fn for_each(&self, names: &[Vec<u8>], action: impl AsyncFn(&[u8]) -> Result<()>) -> Result<()> {
        stream::iter(names).map(Ok).try_for_each_concurrent(CONCURRENT_KEYS, |name| action(name)).await
    }

    /// Handles a key of the target that the scan of the source has not covered.
    async fn visit_target_key(&self, name: &[u8]) -> Result<()> {
        let Self { context, database, step, .. } = *self;
        if self.visited.borrow().contains(&xxh3_128(name)) {
            return Ok(());
        }
        let subject = Subject::Key(database.number, name);
        if let Err(limit) = context.source_limits.check_key(name) {
            return context.report.finding(Finding::OnlyInTarget, subject, &deletion::kept_because(&limit.to_string()));
        }
        let is_in_source = match database.source.link_for(name).number::<u64>(command!["EXISTS", name]).await {
            Ok(count) => 0 < count,
            // The visit reports it.
            Err(Error::Rejected(_)) => return visit(context, database, step, name).await,
            Err(error) => return Err(error),
        };
        if is_in_source && (step != Step::Check || context.replaces) {
            return Ok(());
        }
        let is_marked = async || database.target.number::<u64>(command!["HEXISTS", database.record, name]).await;
        if is_in_source || context.deletes_others || 0 < is_marked().await? {
            return visit(context, database, step, name).await;
        }
        context.report.finding(Finding::OnlyInTarget, subject, "the source lacks it; it stays unchanged")
    }
}

/// Lists the keys of a server, or the fields of a hash.
struct Scan<'a> {
    connection: Arc<Connection>,
    hash: Option<&'a str>,
    /// `None` at the end.
    cursor: Option<u64>,
}

impl<'a> Scan<'a> {
    fn keys(link: &Link) -> Self {
        Self { connection: link.connection(), hash: None, cursor: Some(0) }
    }

    fn fields(link: &Link, hash: &'a str) -> Self {
        Self { hash: Some(hash), ..Self::keys(link) }
    }

    /// The selected names of the next page. Each occurs once, so no two tasks work on the same key.
    async fn next(&mut self, context: &Context<'_>) -> Result<Option<Vec<Vec<u8>>>> {
        let Some(cursor) = self.cursor else { return Ok(None) };
        let (read, width) = match self.hash {
            Some(hash) => (command!["HSCAN", hash, cursor, "COUNT", SCAN_COUNT], 2),
            None => (command!["SCAN", cursor, "COUNT", SCAN_COUNT], 1),
        };
        let replies = self.connection.call(read).await?;
        let [cursor, names] = replies[0].element().first()?;
        self.cursor = Some(cursor.parse()?).filter(|cursor| *cursor != 0);
        let names = names.items()?.strings()?.into_iter().step_by(width);
        let names: BTreeSet<&[u8]> = names.filter(|name| context.selection.contains(name)).collect();
        Ok(Some(names.into_iter().map(<[u8]>::to_vec).collect()))
    }
}
