//! Starts and stops the archiver with its replica, and answers the replica's calls.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use millstream_node_archive::ArchiveError;
use millstream_node_config::Config;
use millstream_node_replica::{
    ArchiveStatus, ArchivedIndex, ArchiverCalls, HoldKind, Leadership, Locations, Replica, ReplicaParts, StartError,
    is_planned,
};
use millstream_node_storage::DataDir;
use millstream_node_world::World;
use millstream_proto::admin::v1::HealthFacts;
use millstream_streams::State;
use tokio::sync::watch;

use crate::handle::{Archiver, Shared};
use crate::progress::Subject;
use crate::segments::cache::SegmentCache;
use crate::segments::{offload, repair};
use crate::sites::record::Record;
use crate::sites::{hold_file, other, presence, release, replaced, switch};
use crate::{earlier, restore_at_start, standby, tasks, upload};

/// How long a stopping node waits for the first upload after a start of all nodes, which takes 4 s and a dozen requests.
const FIRST_UPLOAD_MAX: Duration = Duration::from_secs(10);
/// How long a node that has stopped uploads the rest of its log.
const FLUSH_MAX: Duration = Duration::from_secs(5);
const MAY_LACK_WRITES: &str = "the archive may lack the last writes until a leader uploads them";

impl Archiver {
    /// Starts a replica as a member of its cluster or as a standby, and the tasks for that role.
    pub async fn start(parts: ReplicaParts) -> Result<Self, StartError> {
        let record = Record::load(&parts.world, &parts.data_dir).map_err(|error| StartError::Store(error.into()))?;
        let successors = replaced::find_at_start(&parts, &record).await;
        let shared = Arc::new(Shared {
            progress: Default::default(),
            segments: Arc::new(SegmentCache::new(parts.config.archive.cache_bytes)),
            record: watch::Sender::new(record),
            source_seen: Default::default(),
            missing_nodes: Default::default(),
            restarts: Default::default(),
            turn: Default::default(),
            proposing: Default::default(),
        });
        let replica = Replica::start(parts, Some(Arc::new(Calls(shared.clone())))).await?;
        let archiver = Self { replica, shared };
        if archiver.is_standby() {
            standby::follow_archive(&archiver);
            release::complete_release(&archiver);
            presence::watch_other_nodes(&archiver);
        } else {
            replaced::hold_when_replaced(&archiver, successors);
            earlier::check_start(&archiver);
            tasks::run_archive(&archiver);
            offload::offload_segments(&archiver);
            restore_at_start::release_when_formed(&archiver);
            release::elect_founder(&archiver);
            switch::watch_hold(&archiver);
            other::watch_first_site(&archiver);
        }
        repair::watch_unreadable(&archiver);
        Ok(archiver)
    }

    /// [Stops the replica](Replica::shutdown), and uploads the rest of its log, because no other node may be left to do that.
    pub async fn shutdown(&self) -> io::Result<()> {
        // A node that has failed may have a damaged log.
        let archive = self.archive().filter(|_| self.replica.hold().is_none() && self.replica.is_ready());
        let Some(archive) = archive else { return self.replica.shutdown().await };
        // Only a leader with a majority can find out that the archive belongs to its cluster, so its followers must stay too.
        let may_find_out =
            self.progress.problem(Subject::Copy).is_none() && !self.replica.standby().awaits_start_check();
        if self.progress.index() == 0 && may_find_out && self.replica.leader().current() != Leadership::NoLeader {
            self.flush_archive(FIRST_UPLOAD_MAX).await;
        }
        let stopped = self.replica.shutdown().await;
        if self.progress.index() == 0 {
            tracing::warn!("{MAY_LACK_WRITES}");
        } else if self.progress.index() < self.complete_index() {
            let uploaded = tokio::time::timeout(FLUSH_MAX, upload::upload_rest(self, &archive)).await;
            let late = |_| Err(ArchiveError::Unavailable("the upload takes too long".to_owned()));
            if let Err(error) = uploaded.unwrap_or_else(late) {
                tracing::warn!(%error, "{MAY_LACK_WRITES}");
            }
        }
        stopped
    }
}

struct Calls(Arc<Shared>);

impl Calls {
    fn archiver(&self, replica: &Replica) -> Archiver {
        Archiver { replica: replica.clone(), shared: self.0.clone() }
    }
}

#[async_trait::async_trait]
impl ArchiverCalls for Calls {
    fn archived_index(&self) -> ArchivedIndex {
        self.0.progress.archived.clone()
    }

    fn hold_at_start(
        &self,
        parts: &ReplicaParts,
        state: &State,
        is_empty: bool,
    ) -> Result<Option<HoldKind>, StartError> {
        let (ReplicaParts { world, config, data_dir, .. }, record) = (parts, self.0.record.borrow());
        let hold = read_hold(world, config, data_dir, is_empty && record.chosen.is_none());
        let hold = hold.map_err(|error| StartError::Store(error.into()))?;
        // A cluster that has switched accepts no writes, and becomes the standby when it finds its successor.
        if hold != Some(HoldKind::Standby) && !state.switch().is_some_and(is_planned) {
            check_standby_flag(world, config, data_dir, &record, state.is_restored())?;
        }
        Ok(hold)
    }

    fn status(&self, replica: &Replica, has_segments: bool) -> Option<ArchiveStatus> {
        self.archiver(replica).archive_status(has_segments)
    }

    fn add_facts(&self, replica: &Replica, facts: &mut HealthFacts) {
        let archiver = self.archiver(replica);
        if archiver.is_standby() {
            facts.standby_nodes = replica.config().other_initial_members().count() as u32 + 1;
            facts.missing_standby_nodes.clone_from(&archiver.missing_nodes.lock());
        } else {
            facts.former_cluster_id = archiver.former_cluster().unwrap_or_default();
        }
    }

    async fn agree_on_release(&self, replica: &Replica, message: &str) -> Result<String, String> {
        self.archiver(replica).answer_standby(message).await
    }
}

/// Reads the hold of the data directory. Only an empty node becomes a standby, so that a released one can keep its flags.
fn read_hold(world: &World, config: &Config, data_dir: &DataDir, is_empty: bool) -> io::Result<Option<HoldKind>> {
    if is_empty && config.archive.source.is_some() {
        if config.joins() {
            // It replaces a node of a released standby, or is added to it.
            Locations::new(config).store(world, data_dir)?;
        } else {
            hold_file::store(world, data_dir, Some(HoldKind::Standby))?;
        }
    }
    let kind = hold_file::load(world, data_dir)?;
    if let Some(kind) = kind {
        tracing::warn!(hold = kind.name(), "this node accepts no writes; `millstream cluster health` says why");
    }
    Ok(kind)
}

/// Refuses `--standby-of` for a node with its own data, unless the node was that standby. Otherwise a site that should follow its
/// successor would accept writes on outdated data.
///
/// With the flags of its release, a node starts even if a successor exists, which [holds](replaced) it. Only a changed flag shows that
/// the operator wants a standby.
fn check_standby_flag(
    world: &World,
    config: &Config,
    data_dir: &DataDir,
    record: &Record,
    is_restored: bool,
) -> Result<(), StartError> {
    let Some(source) = &config.archive.source else { return Ok(()) };
    let locations = Locations::load(world, data_dir).map_err(|error| StartError::Store(error.into()))?;
    // A standby that version 0.4.0 has released looks like any restored node.
    if locations.as_ref().map_or(is_restored, |it| it.standby_of.as_deref() == Some(source.location())) {
        if let Some(id) = &config.archive.source_cluster
            && locations.is_some_and(|it| it.source_cluster.as_ref() != Some(id))
            && record.chosen.as_ref().is_none_or(|it| it.source_id != *id)
        {
            return Err(StartError::Config(format!(
                "{} has the data of a cluster, which may have writes that the cluster {id} lacks: give the standby an empty \
                 --data-dir, or remove --source-cluster to run the old cluster",
                config.data_dir.display()
            )));
        }
        tracing::warn!("this node does not follow the archive of --standby-of, because it was released");
        return Ok(());
    }
    Err(StartError::Config(format!(
        "{} has the data of a cluster, and never was a standby of {}: give the standby an empty --data-dir, or remove --standby-of \
         to run that cluster",
        config.data_dir.display(),
        source.location()
    )))
}
