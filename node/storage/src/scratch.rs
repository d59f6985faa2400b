//! Temporary directories.

use std::io;
use std::path::{Path, PathBuf};

use millstream_node_world::World;

/// A temporary directory, removed when it is dropped.
pub struct Scratch {
    world: World,
    path: PathBuf,
}

impl Scratch {
    /// Creates a directory with a new name within `parent`. Blocks on files.
    pub fn create(world: &World, parent: &Path) -> io::Result<Self> {
        let path = parent.join(format!("millstream-scratch-{:016x}", world.random.next_u64()));
        world.fs.create_dir_all(&path)?;
        Ok(Self { world: world.clone(), path })
    }

    pub fn path(&self) -> &Path {
        &self.path
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        // If the removal fails, a directory with a unique name stays among the temporary files, which does no harm.
        let _ = self.world.fs.remove_dir_all(&self.path);
    }
}
