//! Lists the processes of the machine.

use std::fs;
use std::process::Command;

/// The ids of a process, of its parent and of its process group.
pub(crate) struct Process {
    pub(crate) id: u32,
    pub(crate) parent: u32,
    pub(crate) group: u32,
}

impl Process {
    /// Whether it was started with this `NAME=VALUE`. Always false without `/proc`.
    pub(crate) fn has_variable(&self, variable: &str) -> bool {
        let environment = fs::read(format!("/proc/{}/environ", self.id)).unwrap_or_default();
        environment.split(|byte| *byte == 0).any(|it| it == variable.as_bytes())
    }
}

/// All processes that have not ended. A minimal Linux has no `ps`, and other systems have no `/proc`.
pub(crate) fn running() -> Vec<Process> {
    if !fs::exists("/proc/self/stat").unwrap_or(false) {
        let listing =
            Command::new("ps").args(["-A", "-o", "pid=", "-o", "stat=", "-o", "ppid=", "-o", "pgid="]).output();
        let listing = listing.map(|output| output.stdout).unwrap_or_default();
        return String::from_utf8_lossy(&listing).lines().filter_map(|line| parse(line.split_whitespace())).collect();
    }
    let read = |entry: fs::DirEntry| {
        let stat = fs::read(entry.path().join("stat")).ok()?;
        let stat = String::from_utf8_lossy(&stat);
        // The name after the id may contain anything.
        parse(stat.split(' ').take(1).chain(stat.rsplit_once(')')?.1.split_whitespace()))
    };
    fs::read_dir("/proc").into_iter().flatten().flatten().filter_map(read).collect()
}

/// Reads the id, the state, the parent and the group. `None` for a process that has ended.
fn parse<'a>(mut fields: impl Iterator<Item = &'a str>) -> Option<Process> {
    let id = fields.next()?.parse().ok()?;
    fields.next().filter(|state| !state.starts_with('Z'))?;
    Some(Process { id, parent: fields.next()?.parse().ok()?, group: fields.next()?.parse().ok()? })
}
