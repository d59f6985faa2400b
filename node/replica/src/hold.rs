//! A held node serves reads, but accepts no writes, and its clock stands still. So retention, expiry and schedules do not run.
//!
//! The file `state/HOLD` keeps that across restarts. A held node is the only member of its cluster, so nothing is replicated.

use std::io;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};

use millstream_node_storage::DataDir;
use millstream_node_world::World;
use millstream_streams::{Command, Offload};

/// Why a node is held.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HoldKind {
    /// It was restored with `--hold`.
    Held,
    /// It has the state of another cluster, and applies the archive of that cluster.
    Standby,
    /// It is a standby that becomes a new cluster at its next start.
    Promoted,
}

impl HoldKind {
    /// The word in the file and in the status.
    pub fn name(self) -> &'static str {
        match self {
            Self::Held => "held",
            Self::Standby => "standby",
            Self::Promoted => "promoted",
        }
    }
}

fn path(data_dir: &DataDir) -> PathBuf {
    data_dir.state_path().join("HOLD")
}

/// Reads the file. Blocks.
pub(super) fn load(world: &World, data_dir: &DataDir) -> io::Result<Option<HoldKind>> {
    let path = path(data_dir);
    if !world.fs.exists(&path)? {
        return Ok(None);
    }
    let content = world.fs.read_durably(&path)?;
    let kinds = [HoldKind::Held, HoldKind::Standby, HoldKind::Promoted];
    let kind = kinds.into_iter().find(|kind| kind.name().as_bytes() == content.trim_ascii());
    kind.map(Some).ok_or_else(|| io::Error::other(format!("{} is damaged", path.display())))
}

/// Replaces or removes the file durably. Blocks.
pub(super) fn store(world: &World, data_dir: &DataDir, kind: Option<HoldKind>) -> io::Result<()> {
    let path = path(data_dir);
    if let Some(kind) = kind {
        return world.fs.write_atomically(&path, format!("{}\n", kind.name()).as_bytes());
    }
    if world.fs.exists(&path)? {
        world.fs.remove_file(&path)?;
    }
    world.fs.sync_dir(&data_dir.state_path())
}

/// The hold of a running node.
pub(crate) struct Hold {
    at_start: Option<HoldKind>,
    is_released: AtomicBool,
    /// Becomes true when a standby must restart as a new cluster.
    pub(super) promoted: tokio::sync::watch::Sender<bool>,
    /// Held while a standby applies a part of the archive, and during a release.
    pub(super) turn: tokio::sync::Mutex<()>,
}

impl Hold {
    pub(super) fn new(at_start: Option<HoldKind>) -> Self {
        Self { at_start, is_released: false.into(), promoted: Default::default(), turn: Default::default() }
    }

    pub(crate) fn kind(&self) -> Option<HoldKind> {
        self.at_start.filter(|_| !self.is_released.load(Ordering::Acquire))
    }

    pub(crate) fn is_standby(&self) -> bool {
        self.at_start == Some(HoldKind::Standby)
    }

    pub(super) fn release(&self) {
        self.is_released.store(true, Ordering::Release);
    }

    /// Returns true if a command may enter the log.
    pub(super) fn permits(&self, command: &Command) -> bool {
        match self.kind() {
            None => true,
            Some(HoldKind::Held) => command.operations().all(|operation| {
                matches!(
                    operation,
                    Command::Query(_)
                        | Command::OpenSession(_)
                        | Command::CloseSession(_)
                        | Command::RegisterNode(_)
                        | Command::RegisterRedisAddress(_)
                        | Command::ReportSubscribers(_)
                        | Command::ChangeUsers(_)
                        | Command::Offload(Offload::Load(..))
                )
            }),
            Some(HoldKind::Standby | HoldKind::Promoted) => false,
        }
    }
}
