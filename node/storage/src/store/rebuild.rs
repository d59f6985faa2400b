//! The mark of a corrupt or incomplete state. It stays on disk until the state is rebuilt.
//!
//! ```text
//! state/REBUILD    "suspect <crc32c> <reason>\n"            the store is corrupt: the next start replaces it
//!                  "<least index> <crc32c> <reason>\n"      the store is new and incomplete
//! ```
//! The checksum has eight hexadecimal digits and covers the rest of the line, with one space between its two parts.

use std::path::Path;

use millstream_node_world::World;

use super::error::StoreError;

const MARK: &str = "REBUILD";
const CORRUPT: &str = "suspect";

/// Why a state is incomplete, and when it is complete. Until then the node does not take part in the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rebuild {
    /// For the operator. One line.
    pub reason: String,
    /// The state is complete when it has applied the log up to this index: earlier entries are purged. 0 if none are
    /// purged.
    pub least_index: u64,
}

pub(super) enum Mark {
    /// The store must not be used any more.
    Corrupt { reason: String },
    /// The store is new and incomplete.
    Rebuilding(Rebuild),
}

impl Mark {
    pub(super) fn read(world: &World, state: &Path) -> Result<Option<Self>, StoreError> {
        let path = state.join(MARK);
        if !world.fs.exists(&path)? {
            // The removal of the mark may not be durable yet.
            world.fs.sync_dir(state)?;
            return Ok(None);
        }
        let content = world.fs.read_durably(&path)?;
        let damaged = || StoreError::corrupt("the file REBUILD of the state is damaged");
        let line = std::str::from_utf8(&content).ok().and_then(|line| line.strip_suffix('\n')).ok_or_else(damaged)?;
        let mut parts = line.splitn(3, ' ');
        let (Some(kind), Some(check), Some(reason)) = (parts.next(), parts.next(), parts.next()) else {
            return Err(damaged());
        };
        if check != checksum(kind, reason) {
            return Err(damaged());
        }
        let reason = reason.to_owned();
        if kind == CORRUPT {
            return Ok(Some(Self::Corrupt { reason }));
        }
        let least_index = kind.parse().map_err(|_| damaged())?;
        Ok(Some(Self::Rebuilding(Rebuild { reason, least_index })))
    }

    /// The mark is durable when this returns.
    pub(super) fn write(&self, world: &World, state: &Path) -> Result<(), StoreError> {
        let (kind, reason) = match self {
            Self::Corrupt { reason } => (CORRUPT.to_owned(), reason),
            Self::Rebuilding(Rebuild { reason, least_index }) => (least_index.to_string(), reason),
        };
        let reason = reason.replace(['\n', '\r'], " ");
        let line = format!("{kind} {} {reason}\n", checksum(&kind, &reason));
        Ok(world.fs.write_atomically(&state.join(MARK), line.as_bytes())?)
    }

    /// The removal is durable when this returns.
    pub(super) fn remove(world: &World, state: &Path) -> Result<(), StoreError> {
        world.fs.remove_file(&state.join(MARK))?;
        Ok(world.fs.sync_dir(state)?)
    }
}

fn checksum(kind: &str, reason: &str) -> String {
    format!("{:08x}", crc32c::crc32c(format!("{kind} {reason}").as_bytes()))
}
