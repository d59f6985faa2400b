//! The subsystems of a replica that openraft's state machine and network need, so that they exist before openraft
//! starts.
//!
//! Each subsystem owns its state. The files of the subsystems do not import this one; tasks that need several of them
//! do.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};

use millstream_node_access::Users;
use millstream_node_network::StateDigest;
use millstream_proto::admin::v1::HealthFacts;
use parking_lot::Mutex;

use super::archive::{ArchivedIndex, Observations};
use super::checkpoint::write::Checkpoints;
use super::disk::finalization::Finalization;
use super::disk::latency::SyncLatency;
use super::disk::space::FreeSpace;
use super::integrity::digests::Digests;
use super::integrity::scrub::Scrub;
use super::leader::busy::Busy;
use super::leader::contact::{Contact, OtherClusters, Removal};
use super::membership::feature_levels::FeatureLevels;
use super::shared::Shared;
use super::snapshot::receive::Incoming;
use super::snapshot::send::Outgoing;
use super::write::admission::Admission;
use super::write::proposed::Proposed;

/// Completes the facts of this node, given the present users.
pub(crate) type AddFacts = Box<dyn Fn(&Users, &mut HealthFacts) + Send + Sync>;

pub(crate) struct Subsystems {
    pub(crate) data: Arc<Shared>,
    pub(crate) admission: Arc<Admission>,
    pub(crate) proposed: Proposed,
    pub(crate) checkpoints: Arc<Checkpoints>,
    pub(crate) free_space: Arc<FreeSpace>,
    /// No sync of the log has returned for several seconds.
    pub(crate) disk_hangs: AtomicBool,
    pub(crate) sync_latency: SyncLatency,
    pub(crate) finalization: Finalization,
    pub(crate) outgoing: Arc<Outgoing>,
    pub(crate) incoming: Incoming,
    pub(crate) busy: Busy,
    pub(crate) contact: Contact,
    pub(crate) removal: Removal,
    pub(crate) other_clusters: OtherClusters,
    pub(crate) feature_levels: FeatureLevels,
    pub(crate) digests: Arc<Digests>,
    pub(crate) scrub: Arc<Scrub>,
    pub(crate) archive: Observations,
    /// By port, why the node does not use the present files of its certificate.
    pub(crate) ignored_certificates: Mutex<BTreeMap<&'static str, String>>,
    /// Adds the unfinished rotations, which only the layers above the replica know.
    pub(crate) rotation_facts: OnceLock<AddFacts>,
}

impl Subsystems {
    pub(crate) fn new(data: Arc<Shared>, archived: ArchivedIndex) -> Arc<Self> {
        let admission = Arc::new(Admission::new(&data.config.limits));
        let free_space = Arc::new(FreeSpace::new(data.config.log.reserve_bytes));
        let checkpoints = Checkpoints::new(data.clone(), free_space.clone());
        Arc::new(Self {
            outgoing: Arc::new(Outgoing::new(checkpoints.clone())),
            data,
            admission,
            proposed: Proposed::default(),
            checkpoints,
            free_space,
            disk_hangs: AtomicBool::new(false),
            sync_latency: SyncLatency::default(),
            finalization: Finalization::default(),
            incoming: Incoming::default(),
            busy: Busy::default(),
            contact: Contact::default(),
            removal: Removal::default(),
            other_clusters: OtherClusters::default(),
            feature_levels: FeatureLevels::default(),
            digests: Arc::default(),
            scrub: Arc::default(),
            archive: Observations { index: archived, ..Observations::default() },
            ignored_certificates: Mutex::default(),
            rotation_facts: OnceLock::new(),
        })
    }

    /// Compares this replica's digests with those of a majority of the voters: see [`Digests::check`].
    pub(crate) fn check_digests(&self, agreed: &[StateDigest]) {
        self.digests.check(&self.data.failure, agreed);
    }
}

/// All subsystems work on the shared data.
impl Deref for Subsystems {
    type Target = Shared;

    fn deref(&self) -> &Shared {
        &self.data
    }
}
