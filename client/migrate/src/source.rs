//! The connections to one database of the source, which may be a Redis Cluster.

use std::cell::RefCell;
use std::collections::HashMap;
use std::rc::Rc;
use std::time::{Duration, Instant};

use tokio::sync::Mutex;

use crate::error::{Error, Result};
use crate::net::commands::command;
use crate::net::link::{Link, Servers};
use crate::slots::Slots;

/// The slots are requested at most once in this time, so keys that fail together share one request.
const REFRESH_INTERVAL: Duration = Duration::from_millis(100);

pub(crate) enum Source {
    Single(Rc<Link>),
    Cluster(Box<Cluster>),
}

pub(crate) struct Cluster {
    seeds: Servers,
    /// Only a cluster of Valkey has other databases than 0.
    database: u32,
    /// Reaches any node, and is asked for the slots.
    any_node: RefCell<Rc<Link>>,
    slots: RefCell<Slots>,
    refreshed: Mutex<Option<Instant>>,
    /// By address.
    links: RefCell<HashMap<String, Rc<Link>>>,
}

impl Source {
    pub(crate) fn new(servers: Servers, database: u32, is_cluster: bool) -> Self {
        if !is_cluster {
            return Source::Single(Rc::new(Link::new(servers, database)));
        }
        Source::Cluster(Box::new(Cluster {
            any_node: RefCell::new(Rc::new(Link::new(servers.clone(), 0))),
            seeds: servers,
            database,
            slots: RefCell::default(),
            refreshed: Mutex::default(),
            links: RefCell::default(),
        }))
    }

    /// Learns which primary serves which keys. It must succeed once before the other methods are used.
    pub(crate) async fn refresh(&self) -> Result<()> {
        let Source::Cluster(cluster) = self else { return Ok(()) };
        let mut refreshed = cluster.refreshed.lock().await;
        if refreshed.is_none_or(|time| REFRESH_INTERVAL < time.elapsed()) {
            cluster.refresh().await?;
            *refreshed = Some(Instant::now());
        }
        Ok(())
    }

    pub(crate) fn link_for(&self, key: &[u8]) -> Rc<Link> {
        match self {
            Source::Single(link) => link.clone(),
            Source::Cluster(cluster) => cluster.reader(cluster.slots.borrow().primary_of(key)),
        }
    }

    /// The servers from which the keys are read. Together they have all keys.
    pub(crate) fn readers(&self) -> Vec<Rc<Link>> {
        match self {
            Source::Single(link) => vec![link.clone()],
            Source::Cluster(cluster) => {
                cluster.slots.borrow().primaries().into_iter().map(|address| cluster.reader(address)).collect()
            }
        }
    }

    /// Fails if a replica from which keys are read has lost its primary, or has got other data.
    pub(crate) async fn check_replicas(&self) -> Result<()> {
        for reader in self.readers() {
            reader.check_replica().await?;
        }
        Ok(())
    }

    /// The primaries of a cluster, or the only server.
    pub(crate) fn primaries(&self) -> Vec<Rc<Link>> {
        match self {
            Source::Single(link) => vec![link.clone()],
            Source::Cluster(cluster) => {
                cluster.slots.borrow().primaries().into_iter().map(|address| cluster.link(address)).collect()
            }
        }
    }

    /// The current slots of a cluster, for [`Source::check_unmoved`].
    pub(crate) fn slots(&self) -> Slots {
        match self {
            Source::Single(_) => Slots::default(),
            Source::Cluster(cluster) => cluster.slots.borrow().clone(),
        }
    }

    /// Fails with [`Error::Unavailable`] if keys may have moved between primaries since `before`: scans can miss them.
    pub(crate) async fn check_unmoved(&self, before: &Slots) -> Result<()> {
        let Source::Cluster(cluster) = self else { return Ok(()) };
        let moved = || Error::Unavailable("source: slots of the cluster are moving".to_owned());
        for primary in self.primaries() {
            // Each primary is asked, since the others learn of a move later. `[` starts a slot that is being moved.
            let [nodes, slots] = primary.call(command!["CLUSTER", "NODES"].and(&command!["CLUSTER", "SLOTS"])).await?;
            let is_moving = nodes.element().bytes()?.windows(2).any(|pair| pair == b" [");
            if is_moving || !Slots::parse(slots.element(), cluster.own_host())?.has_same_primaries(before) {
                return Err(moved());
            }
        }
        Ok(())
    }
}

impl Cluster {
    async fn refresh(&self) -> Result<()> {
        let any_node = self.any_node.borrow().clone();
        let [reply] = any_node.call(command!["CLUSTER", "SLOTS"]).await?;
        let slots = Slots::parse(reply.element(), self.own_host())?;
        if slots.nodes != self.slots.borrow().nodes {
            let addresses = slots.nodes.iter().chain(&self.seeds.addresses).cloned().collect();
            self.any_node.replace(Rc::new(Link::new(Servers { addresses, ..self.seeds.clone() }, 0)));
        }
        self.slots.replace(slots);
        Ok(())
    }

    fn own_host(&self) -> &str {
        self.seeds.addresses[0].rsplit_once(':').map_or("", |(host, _)| host)
    }

    /// The link for the keys of a primary.
    fn reader(&self, primary: &str) -> Rc<Link> {
        let slots = self.slots.borrow();
        let replica = slots.replica_of(primary).filter(|_| self.seeds.settings.accepts_replicas);
        self.link(replica.unwrap_or(primary))
    }

    fn link(&self, address: &str) -> Rc<Link> {
        let servers = || Servers { addresses: vec![address.to_owned()], are_seeds: false, ..self.seeds.clone() };
        let new = || Rc::new(Link::new(servers(), self.database));
        self.links.borrow_mut().entry(address.to_owned()).or_insert_with(new).clone()
    }
}
