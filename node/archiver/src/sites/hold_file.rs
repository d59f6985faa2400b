//! The file `state/HOLD`, which has the hold of a single node: the node is a standby, changes its role at the next start, or was restored
//! with `--hold` by version 0.4.0.

use std::io;
use std::path::PathBuf;

use millstream_node_replica::HoldKind;
use millstream_node_storage::DataDir;
use millstream_node_world::World;

fn path(data_dir: &DataDir) -> PathBuf {
    data_dir.state_path().join("HOLD")
}

/// Reads the file. Blocks.
pub(crate) fn load(world: &World, data_dir: &DataDir) -> io::Result<Option<HoldKind>> {
    let path = path(data_dir);
    if !world.fs.exists(&path)? {
        return Ok(None);
    }
    let content = world.fs.read_durably(&path)?;
    let kinds = [HoldKind::Held, HoldKind::Standby, HoldKind::Promoted, HoldKind::Switched];
    let kind = kinds.into_iter().find(|kind| kind.name().as_bytes() == content.trim_ascii());
    kind.map(Some).ok_or_else(|| io::Error::other(format!("{} is damaged", path.display())))
}

/// Replaces or removes the file durably. Blocks.
pub(crate) fn store(world: &World, data_dir: &DataDir, kind: Option<HoldKind>) -> io::Result<()> {
    let path = path(data_dir);
    if let Some(kind) = kind {
        return world.fs.write_atomically(&path, format!("{}\n", kind.name()).as_bytes());
    }
    if world.fs.exists(&path)? {
        world.fs.remove_file(&path)?;
    }
    world.fs.sync_dir(&data_dir.state_path())
}
