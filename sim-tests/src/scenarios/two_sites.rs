//! Two sites of three spare machines each, with producers that write to both all the time.
//!
//! The witness follows one log, and each switch begins a new one. So these scenarios check what their own producers have seen.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use futures::future::RemoteHandle;
use futures::{FutureExt, TryStreamExt};
use millstream_client::{Append, Client, ClientOptions, Entry, Error, Range, SwitchError, Switched};
use millstream_node::replica::HoldKind;

use super::tools::*;
use crate::checks::Check;
use crate::cluster::{ArchiveView, Cluster, Failure, Life, SITE_STREAM, Setup, failure};

pub(super) type Site = [&'static str; 3];

const PRODUCERS: usize = 3;
/// The time limit of each wait.
const LIMIT: Duration = secs(120);

pub(super) fn setup(setup: &mut Setup) {
    coarse(setup);
    setup.nodes.spares = 6;
    setup.nodes.transfer_bytes_kept = 64 << 20;
}

/// What the producers have seen.
#[derive(Default)]
struct Ledger {
    jobs: u64,
    /// The jobs by their log indexes.
    acknowledged: BTreeMap<u64, u64>,
    refused: BTreeSet<u64>,
    /// A job that the earlier cluster has accepted, although it began after the later cluster had accepted one.
    late: Option<u64>,
    is_hurried: bool,
}

async fn produce(options: ClientOptions, ledger: Rc<RefCell<Ledger>>) -> Result<(), Error> {
    let random = options.random.clone();
    let client = Client::connect(options)?;
    loop {
        ledger.borrow_mut().jobs += 1;
        let (job, newest) = (ledger.borrow().jobs, ledger.borrow().acknowledged.keys().next_back().copied());
        let mut pause_ms_max = 800;
        match client.append(Append::to(SITE_STREAM).field("job", job.to_string())).await {
            Ok(appended) => {
                let (mut ledger, index) = (ledger.borrow_mut(), appended.receipt.log_index);
                ledger.acknowledged.insert(index, job);
                ledger.late = ledger.late.or((Some(index) < newest).then_some(job));
                if ledger.is_hurried {
                    pause_ms_max = 10;
                }
            }
            Err(error) => ledger.borrow_mut().refused.extend(error.has_no_side_effects().then_some(job)),
        }
        tokio::time::sleep(ms(random() % pause_ms_max)).await;
    }
}

/// A run of `millstream cluster switch`. Dropping it interrupts it.
pub(super) struct Switching {
    /// How many steps it has begun.
    pub(super) steps: Rc<Cell<u64>>,
    pub(super) result: RemoteHandle<Result<Result<Switched, SwitchError>, Error>>,
}

pub(super) struct TwoSites<'a> {
    pub(super) cluster: &'a mut Cluster,
    /// The site that accepts writes, and the other one.
    pub(super) first: Site,
    pub(super) second: Site,
    /// Each node that changes its role loses its power during that.
    pub(super) crashes_conversions: bool,
    ledger: Rc<RefCell<Ledger>>,
    producers: Vec<RemoteHandle<Result<(), Error>>>,
}

impl<'a> TwoSites<'a> {
    /// Starts the first site, and the producers.
    pub(super) fn start(cluster: &'a mut Cluster) -> Result<Self, Failure> {
        boot(cluster)?;
        cluster.suspend_clients(true);
        let (first, second) = (["n4", "n5", "n6"], ["n7", "n8", "n9"]);
        cluster.start_site(&first, |_| {})?;
        let mut sites =
            Self { cluster, first, second, crashes_conversions: false, ledger: Rc::default(), producers: Vec::new() };
        sites.start_producers();
        sites.writes_go_on()?;
        Ok(sites)
    }

    pub(super) fn start_standby(&mut self) -> Result<(), Failure> {
        self.cluster.start_site(&self.second, |options| options.source = options.store.clone())?;
        self.standby_follows()
    }

    pub(super) fn start_producers(&mut self) {
        for site in [self.first, self.second].repeat(PRODUCERS) {
            let options = self.cluster.site_client(&site);
            self.producers.push(self.cluster.spawn_client(produce(options, self.ledger.clone())));
        }
    }

    pub(super) fn stop_producers(&mut self) {
        self.producers.clear();
    }

    /// Lets the producers write without pauses, or with them again.
    pub(super) fn hurry(&mut self, is_hurried: bool) {
        self.ledger.borrow_mut().is_hurried = is_hurried;
    }

    pub(super) fn acknowledged(&self) -> usize {
        self.ledger.borrow().acknowledged.len()
    }

    /// Makes a step, restarts nodes as their program or their supervisor would, and checks that only one site accepts writes.
    fn step(&mut self) -> Result<(), Failure> {
        self.cluster.step()?;
        for node in self.first.into_iter().chain(self.second) {
            let (restarts, has_crashed) = (self.cluster.take_restart(node), self.cluster.disk(node).has_crashed());
            if self.cluster.life(node) == Life::Runs && (restarts || has_crashed) {
                set(self.cluster, &[node], if has_crashed { Life::PoweredOff } else { Life::Dead })?;
                self.cluster.disk(node).cancel_crash();
                set(self.cluster, &[node], Life::Runs)?;
                if restarts && self.crashes_conversions {
                    let nth = 1 + self.cluster.rng.below(60);
                    self.cluster.disk(node).crash_at(nth);
                }
            }
            if self.cluster.is_check_due() && self.cluster.archive_view(node).has_write_after_stop {
                return Err(failure(
                    Check::OneSiteWrites,
                    format!("{node} has applied a write for which the standby does not wait"),
                ));
            }
        }
        match self.ledger.borrow().late {
            Some(job) => {
                Err(failure(Check::OneSiteWrites, format!("the first site has accepted job {job} after the second")))
            }
            None => Ok(()),
        }
    }

    pub(super) fn run_for(&mut self, time: Duration) -> Result<(), Failure> {
        let end = self.cluster.elapsed() + time;
        self.until(Check::SituationOccurs, |sites| (end <= sites.cluster.elapsed()).then_some(()))
    }

    /// Runs until `result` returns something, and fails `check` if that takes too long.
    pub(super) fn until<T>(
        &mut self,
        check: Check,
        mut result: impl FnMut(&mut Self) -> Option<T>,
    ) -> Result<T, Failure> {
        let end = self.cluster.elapsed() + LIMIT;
        while self.cluster.elapsed() < end {
            if let Some(result) = result(self) {
                self.cluster.record_check(check);
                return Ok(result);
            }
            self.step()?;
        }
        let views = [self.first, self.second].map(|site| site.map(|node| self.cluster.archive_view(node)));
        Err(failure(check, format!("not within {LIMIT:?}: {views:?}")))
    }

    /// Waits for the result of a task of the clients' host.
    pub(super) fn join<T: 'static>(&mut self, mut task: RemoteHandle<T>) -> Result<T, Failure> {
        self.until(Check::ServiceReturns, |_| (&mut task).now_or_never())
    }

    pub(super) fn writes_go_on(&mut self) -> Result<(), Failure> {
        let goal = self.ledger.borrow().acknowledged.len() + 3 * PRODUCERS;
        self.until(Check::ServiceReturns, |sites| (goal <= sites.ledger.borrow().acknowledged.len()).then_some(()))
    }

    /// Waits until all nodes of the second site are a standby with all that is acknowledged now.
    pub(super) fn standby_follows(&mut self) -> Result<(), Failure> {
        let index = self.ledger.borrow().acknowledged.keys().next_back().copied();
        let behind = move |sites: &Self| {
            let follows = |view: ArchiveView| view.hold == Some(HoldKind::Standby) && index <= Some(view.applied_index);
            sites.second.into_iter().filter(|node| !follows(sites.cluster.archive_view(node))).collect::<Vec<_>>()
        };
        self.until(Check::StandbyFollows, |sites| (behind(sites).len() < 2).then_some(()))?;
        let patience = self.cluster.elapsed() + secs(20);
        self.until(Check::StandbyFollows, |sites| {
            (behind(sites).is_empty() || patience <= sites.cluster.elapsed()).then_some(())
        })?;
        // A node that was down during the whole switch knows of no hold. The manual tells the operator to replace its data.
        if let [node] = behind(self)[..]
            && self.cluster.archive_view(node).hold.is_none()
        {
            self.cluster.restart_empty(node, self.cluster.archive_view(self.first[0]).cluster_id)?;
        }
        self.until(Check::StandbyFollows, |sites| behind(sites).is_empty().then_some(()))
    }

    pub(super) fn begin_switch(&mut self) -> Switching {
        let [first, second] = [self.first, self.second].map(|site| self.cluster.site_client(&site));
        let (steps, ledger) = (Rc::new(Cell::new(0)), self.ledger.clone());
        let counted = steps.clone();
        let on_step = move |_| {
            counted.set(counted.get() + 1);
            // Some writes must be in progress when they are stopped.
            ledger.borrow_mut().is_hurried = counted.get() <= 2;
        };
        let switch = async move { Ok(Client::connect(first)?.switch_to(&Client::connect(second)?, on_step).await) };
        Switching { steps, result: self.cluster.spawn_client(switch) }
    }

    /// Repeats the command until it succeeds. The sites then have exchanged their roles.
    pub(super) fn complete_switch(&mut self, mut switching: Switching) -> Result<Switched, Failure> {
        let switched = self.until(Check::SwitchCompletes, |sites| match (&mut switching.result).now_or_never()? {
            Ok(Ok(switched)) => Some(switched),
            failed => {
                sites.cluster.nemesis(format_args!("the operator repeats the switch after {failed:?}"));
                switching = sites.begin_switch();
                None
            }
        })?;
        self.ledger.borrow_mut().is_hurried = false;
        (self.first, self.second) = (self.second, self.first);
        Ok(switched)
    }

    /// Checks that the nodes of the first site have one state, with each acknowledged job once and no refused one.
    pub(super) fn check_jobs(&mut self, check: Check) -> Result<(), Failure> {
        self.writes_go_on()?;
        self.stop_producers();
        let views = self.until(Check::NodesCatchUp, |sites| {
            let views = sites.first.map(|node| sites.cluster.archive_view(node));
            views.iter().all(|it| it.hold.is_none() && it.applied_index == views[0].applied_index).then_some(views)
        })?;
        let are_equal = views.iter().all(|view| view.state_digest == views[0].state_digest);
        ensure(check, "the nodes of the new cluster have equal states", are_equal, self.cluster)?;
        let options = self.cluster.site_client(&self.first);
        let read = async move {
            Client::connect(options)?.range_all(Range::of(SITE_STREAM)).try_collect::<Vec<Entry>>().await
        };
        let entries =
            self.join(self.cluster.spawn_client(read))?.map_err(|error| failure(Check::ServiceReturns, error))?;
        let stored: BTreeSet<u64> =
            entries.iter().filter_map(|it| str::from_utf8(it.get("job")?).ok()?.parse().ok()).collect();
        ensure(check, "no job is stored twice", stored.len() == entries.len(), self.cluster)?;
        let lost: Vec<_> =
            self.ledger.borrow().acknowledged.values().copied().filter(|job| !stored.contains(job)).collect();
        ensure(check, &format!("the acknowledged jobs {lost:?} are stored"), lost.is_empty(), self.cluster)?;
        ensure(check, "no refused job is stored", self.ledger.borrow().refused.is_disjoint(&stored), self.cluster)?;
        self.start_producers();
        Ok(())
    }

    pub(super) fn finish(mut self) -> Result<(), Failure> {
        self.stop_producers();
        set(self.cluster, &[self.first, self.second].concat(), Life::Dead)?;
        self.cluster.suspend_clients(false);
        repair_and_verify(self.cluster)
    }
}
