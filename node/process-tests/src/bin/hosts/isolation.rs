//! Namespaces of this process for network and mounts.
//!
//! Everything that the program creates, such as interfaces, packet filters and mounted disks, belongs to these
//! namespaces. The kernel removes it when the last process in them has exited, and the machine is never affected.

use std::process::Command;

use millstream_process_tests::{Outcome, disk, linux, until_interrupted};

/// Programs that this one starts, and the Debian package of each.
const TOOLS: [(&str, &str); 3] = [("ip", "iproute2"), ("nft", "nftables"), ("nsenter", "util-linux")];

/// Why this machine cannot run the program, or `None` if it can.
pub(crate) fn missing() -> Option<String> {
    let tool = || {
        let tool = TOOLS.iter().find(|(tool, _)| !is_installed(tool));
        tool.map(|(tool, package)| format!("{tool} is not installed (Debian: apt-get install {package})"))
    };
    // A container may have root and lack the permission.
    let forbidden = || {
        let allowed = run(Command::new("unshare").args(["--net", "--mount", "true"]));
        allowed.err().map(|error| format!("this machine allows no namespaces: {error}"))
    };
    linux::missing().or_else(disk::missing).or_else(tool).or_else(forbidden)
}

fn is_installed(tool: &str) -> bool {
    Command::new(tool).arg("--version").output().is_ok()
}

/// Runs `work` in new namespaces. Each cluster needs its own, because the names of its interfaces are fixed.
pub(crate) fn isolated<T>(work: impl Future<Output = Outcome<T>>) -> Outcome<T> {
    enter()?;
    tokio::runtime::Runtime::new()?.block_on(until_interrupted(work))
}

/// Moves this process into new namespaces. Must be called before other threads start, since it affects only threads
/// that the calling one starts later.
fn enter() -> Outcome<()> {
    linux::unshare()?;
    run(Command::new("mount").args(["--make-rprivate", "/"]))?;
    // `ip netns` keeps its namespaces in this directory.
    run(Command::new("mount").args(["-t", "tmpfs", "millstream-hosts", "/run"]))
}

/// Runs a program to its end.
pub(crate) fn run(command: &mut Command) -> Outcome<()> {
    let output = command.output()?;
    if output.status.success() {
        return Ok(());
    }
    let problem = String::from_utf8_lossy(&output.stderr);
    Err(format!("{command:?}: {}: {}", output.status, problem.trim()).into())
}
