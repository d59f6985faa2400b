//! The two sides of a migration, and the passes over all their databases.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use millstream_text::escape::bytes_as_text;

use crate::context::{Context, Database};
use crate::error::{Error, Result};
use crate::mark::record_name;
use crate::net::commands::command;
use crate::net::info::Info;
use crate::net::link::Link;
use crate::net::reply::Element;
use crate::pass;
use crate::report::{Finding, Subject, Tally};
use crate::retry::retry;
use crate::side::Side;
use crate::source::Source;
use crate::stream::handover;
use crate::visit::Step;
use crate::writer::{Writer, clock_offset_ms};

const PROGRESS_INTERVAL: Duration = Duration::from_millis(200);
/// Without a terminal, one of this many updates of the progress is printed.
const UPDATES_PER_LINE: u32 = 10;
/// A greater difference between the clocks of the sides is reported, in milliseconds.
const CLOCK_TOLERANCE_MS: u64 = 1_000;

/// A side with the INFO of one of its servers.
pub(crate) struct Probed {
    pub(crate) side: Side,
    pub(crate) info: Info,
}

impl Probed {
    /// Fails if no server answers, or if it lacks the commands of a major and minor version of Redis.
    pub(crate) async fn new(mut side: Side, (major, minor): (u32, u32)) -> Result<Self> {
        let info = side.servers.probe().await?;
        if info.version() < (major, minor) {
            return Err(Error::Usage(format!(
                "the {} must have the commands of Redis {major}.{minor}",
                side.servers.settings.side
            )));
        }
        Ok(Self { side, info })
    }
}

pub(crate) struct Migration<'a> {
    pub(crate) context: Context<'a>,
    source: Probed,
    target: Probed,
    /// For what belongs to no database.
    target_server: Link,
    /// By their numbers in the source. They keep their connections between passes.
    databases: RefCell<BTreeMap<u32, Rc<Database>>>,
    /// The numbers of the databases in which the migration has taken the lock.
    written: RefCell<BTreeSet<u32>>,
}

impl<'a> Migration<'a> {
    /// Fails with [`Error::Usage`] if the sides do not fit together.
    pub(crate) fn new(context: Context<'a>, source: Probed, target: Probed) -> Result<Self> {
        let usage = |problem: &str| Err(Error::Usage(problem.to_owned()));
        if target.info.is_cluster() {
            return usage("a Redis Cluster can be the source, but not the target");
        }
        let from = source.side.database;
        let to = target.side.database;
        if from.is_none() && to.is_some() {
            return usage("--to names a database, so --from must name one, too");
        }
        if source.info.is_cluster() && !source.info.is_valkey() && from.is_some_and(|number| number != 0) {
            return usage("a Redis Cluster has only the database 0");
        }
        if (context.retries.is_some() || context.appends_scheduled) && !source.info.is_millstream() {
            return usage("--retries and --append-scheduled need Millstream as the source");
        }
        if source.info.is_same_server(&target.info) && to.is_none_or(|to| Some(to) == from) {
            return usage("the source and the target are the same");
        }
        let target_server = Link::new(target.side.servers.clone(), 0);
        Ok(Self { context, source, target, target_server, databases: RefCell::default(), written: RefCell::default() })
    }

    /// Applies a step to all selected keys, and shows its progress.
    pub(crate) async fn pass(&self, step: Step) -> Result<Tally> {
        let report = &self.context.report;
        // An earlier pass may have been cancelled.
        report.end_pass();
        let name = match step {
            Step::DryRun => "reading",
            Step::Check => "checking the target",
            Step::Copy => "copying",
            Step::Compare => "comparing",
        };
        let progress = async {
            for update in (1..=UPDATES_PER_LINE).cycle() {
                tokio::time::sleep(PROGRESS_INTERVAL).await;
                report.show_progress(name, update == UPDATES_PER_LINE)?;
            }
            Ok(())
        };
        tokio::select! {
            outcome = self.pass_databases(step) => outcome?,
            outcome = progress => outcome?,
        }
        Ok(report.end_pass())
    }

    async fn pass_databases(&self, step: Step) -> Result<()> {
        let context = &self.context;
        if matches!(step, Step::DryRun | Step::Copy) && self.target.info.is_millstream() {
            retry(context.timeout, async |_| context.defaults.refresh(&self.target_server, &context.report).await)
                .await?;
        }
        for number in retry(context.timeout, async |_| self.database_numbers().await).await? {
            let database = self.database(number);
            if let Some(reason) = retry(context.timeout, async |_| refusal(&database.target).await).await? {
                context.report.finding(Finding::NotCopied, Subject::Database(number), &reason)?;
                continue;
            }
            if step == Step::Copy {
                self.written.borrow_mut().insert(number);
            }
            pass::run(context, &database, step).await?;
        }
        if matches!(step, Step::DryRun | Step::Compare) && !self.source.side.servers.are_redis_6 {
            retry(context.timeout, async |_| self.report_libraries().await).await?;
        }
        Ok(())
    }

    /// The selected databases that have keys in the source, or that may have copies in the target.
    async fn database_numbers(&self) -> Result<BTreeSet<u32>> {
        if let Some(number) = self.source.side.database {
            return Ok([number].into());
        }
        let database = self.database(0);
        database.source.refresh().await?;
        // The pass over database 0 notices slots that move, which could hide a database from the loop below.
        let mut numbers = BTreeSet::from_iter(self.source.info.is_cluster().then_some(0));
        for reader in database.source.readers() {
            numbers.extend(used_databases(&reader).await?);
        }
        numbers.extend(self.written.borrow().iter());
        for number in &used_databases(&database.target).await? - &numbers {
            let source = &self.database(number).source;
            source.refresh().await?;
            if refusal(&source.link_for(b"")).await?.is_none() {
                numbers.insert(number);
            }
        }
        Ok(numbers)
    }

    fn first_number(&self) -> u32 {
        self.source.side.database.unwrap_or(0)
    }

    fn database(&self, number: u32) -> Rc<Database> {
        let new = || {
            let source = &self.source.side.servers;
            let target = &self.target.side;
            let link = || Link::new(target.servers.clone(), target.database.unwrap_or(number));
            let record = record_name(&self.source.side.identity, number);
            Rc::new(Database {
                number,
                source: Source::new(source.clone(), number, self.source.info.is_cluster()),
                target: link(),
                writer: Writer::start(link(), format!("{record}:lock")),
                record,
                source_is_empty: Cell::new(false),
                retries: RefCell::default(),
                snapshots: RefCell::default(),
            })
        };
        self.databases.borrow_mut().entry(number).or_insert_with(new).clone()
    }

    /// Reports the function libraries that the target lacks. They belong to no key, so they affect only the verdict of a
    /// migration without --key.
    async fn report_libraries(&self) -> Result<()> {
        let report = &self.context.report;
        let database = self.database(self.first_number());
        database.source.refresh().await?;
        let source = match libraries(&database.source.link_for(b"")).await {
            Err(Error::Rejected(cause)) => {
                return report.finding(
                    Finding::Note,
                    Subject::Server,
                    &format!("cannot list function libraries: {cause}"),
                );
            }
            outcome => outcome?,
        };
        let target = match libraries(&database.target).await {
            Err(Error::Rejected(_)) => BTreeSet::new(),
            outcome => outcome?,
        };
        let finding = if self.context.selection.included.is_empty() { Finding::NotCopied } else { Finding::Note };
        for (name, _) in source.difference(&target) {
            let reason = format!("the function library {}; load it with FUNCTION LOAD", bytes_as_text(name));
            report.finding(finding, Subject::Server, &reason)?;
        }
        Ok(())
    }

    /// Reports if the clocks differ, because an expiry is copied as a point in time.
    pub(crate) async fn check_clocks(&self) -> Result<()> {
        let offset = async |side: &Side| clock_offset_ms(&Link::new(side.servers.clone(), 0).connection()).await;
        // A user may lack the permission for TIME, and other failures show in the passes.
        let (Ok(source), Ok(target)) = (offset(&self.source.side).await, offset(&self.target.side).await) else {
            return Ok(());
        };
        let difference = source.abs_diff(target);
        if difference <= CLOCK_TOLERANCE_MS {
            return Ok(());
        }
        let reason = format!("the clocks differ by {difference} ms, so keys expire that much earlier or later");
        self.context.report.finding(Finding::Note, Subject::Server, &reason)
    }

    /// Reports if the passes change which keys the source evicts.
    pub(crate) async fn check_eviction(&self) -> Result<()> {
        let Probed { side, info } = &self.source;
        let policy = info.get("maxmemory_policy").unwrap_or_default();
        if info.is_millstream()
            || side.servers.settings.accepts_replicas
            || !(policy.ends_with("lru") || policy.ends_with("lfu"))
        {
            return Ok(());
        }
        let link = Link::new(side.servers.clone(), 0);
        if info.has_no_touch()
            && !matches!(link.call::<1>(command!["CLIENT", "NO-TOUCH", "ON"]).await, Err(Error::Rejected(_)))
        {
            return Ok(());
        }
        let reason = "the source lacks or refuses CLIENT NO-TOUCH, so each pass makes all selected keys look recently used to \
                      its eviction policy; --from-replica avoids that";
        self.context.report.finding(Finding::Note, Subject::Server, reason)
    }

    /// Whether the keys may be read from replicas.
    pub(crate) fn reads_replicas(&self) -> bool {
        let Probed { side, info } = &self.source;
        side.servers.settings.accepts_replicas && (info.is_replica() || info.is_cluster())
    }

    /// Whether an application moves from another server to Millstream.
    pub(crate) fn is_way_in(&self) -> bool {
        self.target.info.is_millstream() && !self.source.info.is_millstream()
    }

    /// The database that the URL of the source names.
    pub(crate) fn source_database(&self) -> Option<u32> {
        self.source.side.database
    }

    /// The servers of the source to which an application writes.
    pub(crate) async fn writable_servers(&self) -> Result<Vec<Rc<Link>>> {
        if self.source.info.is_millstream() {
            return Ok(self.source.side.servers.links().into_iter().map(Rc::new).collect());
        }
        let database = self.database(self.first_number());
        database.source.refresh().await?;
        Ok(database.source.primaries())
    }

    /// Makes the next pass read all entries again.
    pub(crate) fn forget_comparisons(&self) {
        self.context.compared.take();
    }

    /// Gives retries and scheduled entries to the groups of the target. Returns the number of streams for which that has failed.
    pub(crate) async fn hand_over(&self) -> Result<u64> {
        let databases: Vec<Rc<Database>> = self.databases.borrow().values().cloned().collect();
        for database in databases {
            handover::run(&self.context, &database).await?;
        }
        Ok(self.context.report.end_pass().not_copied)
    }

    /// Removes the migration's own keys from the target. Afterwards, the copies are protected like any other data.
    pub(crate) async fn remove_records(&self) -> Result<()> {
        for number in self.written.take() {
            pass::remove_record(&self.context, &self.database(number)).await?;
        }
        Ok(())
    }
}

/// The numbers of the databases that have keys.
async fn used_databases(link: &Link) -> Result<BTreeSet<u32>> {
    // A node of Millstream answers INFO from its own state, which the read before it brings up to date.
    link.call::<1>(command!["SCAN", "0", "COUNT", "1"]).await?;
    let [info] = link.call(command!["INFO", "keyspace"]).await?;
    Ok(Info::of(&info)?.databases().collect())
}

/// Why the server refuses the database of a link, if it does.
async fn refusal(link: &Link) -> Result<Option<String>> {
    match link.call::<1>(command!["INFO", "keyspace"]).await {
        Ok(_) => Ok(None),
        Err(Error::Rejected(reason)) => Ok(Some(reason)),
        Err(error) => Err(error),
    }
}

/// The name and the code of each function library.
async fn libraries(link: &Link) -> Result<BTreeSet<(Vec<u8>, Vec<u8>)>> {
    let [list] = link.call(command!["FUNCTION", "LIST", "WITHCODE"]).await?;
    let library = |library: Element<'_>| {
        Ok((library.field("library_name")?.bytes()?.to_vec(), library.field("library_code")?.bytes()?.to_vec()))
    };
    list.element().items()?.map(library).collect()
}
