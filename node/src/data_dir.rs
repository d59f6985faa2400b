//! Binds the process to the directory that `--data-dir` names at its start.
//!
//! A disk may be mounted there later. The process must not write among the files on that disk, and must not go on acknowledging writes
//! that its next start would not find.

use std::io::Write;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use millstream_node::world::{PinnedFs, World};

use crate::systemd;

/// Time between two checks of the path.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Returns a world that stays in the directory, which must exist. Ends the process with the exit code 1 when the path
/// no longer leads there.
pub(crate) fn pin_for_node(world: World, path: &Path) -> Result<World, String> {
    let failed = |error| format!("the data directory {} cannot be used: {error}", path.display());
    let fs = Arc::new(PinnedFs::new(path).map_err(failed)?);
    let problem = format!(
        "the data directory {} is no longer the directory that this node has locked: it was moved or removed, or a file \
         system was mounted over it. Writes since the start are only in the former directory. Start the node again, after \
         its disk is mounted",
        path.display()
    );
    let watched = fs.clone();
    // A thread, because a start blocks the runtime, and a disk that hangs would block the check.
    let watch = move || {
        while !watched.is_replaced() {
            std::thread::sleep(CHECK_INTERVAL);
        }
        tracing::error!(reason = problem, "fatal error: the node stops");
        let _ = writeln!(std::io::stderr(), "millstream-node: {problem}");
        systemd::failed(&problem);
        // An orderly stop would serve and upload for some more seconds.
        std::process::exit(1);
    };
    std::thread::Builder::new().name("data-dir".into()).spawn(watch).map_err(failed)?;
    Ok(World { fs, ..world })
}

/// Runs a tool in a world that stays in the directory. If that is missing, a restore creates it, so the world stays in the nearest
/// one above it. Fails afterwards if the path no longer leads there.
pub(crate) fn pin_for_tool<T>(path: &Path, tool: impl FnOnce(&World) -> T) -> Result<T, String> {
    // Without any, the path is relative to the working directory, which is pinned too.
    let Some(fs) = path.ancestors().find_map(|path| PinnedFs::new(path).ok()).map(Arc::new) else {
        return Ok(tool(&World::real()));
    };
    let result = tool(&World { fs: fs.clone(), ..World::real() });
    if fs.is_replaced() {
        return Err(format!(
            "{} was moved, or a file system was mounted over it, so the result concerns the former directory: repeat the command",
            path.display()
        ));
    }
    Ok(result)
}
