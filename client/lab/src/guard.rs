//! Cleans up after this process, even after SIGKILL.
//!
//! A shell waits for the end of a pipe that only this process has open. Unlike Linux's signal on the death of a parent, that also
//! reaches the children of a user's program.

use std::io::{self, Read};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};

/// A shell that acts when this value is dropped or this process ends.
pub(crate) struct Guard(Child);

impl Guard {
    /// Kills a process group. `leader` is a child that leads one and was not waited for, or 0 for a new group with the guard's id. The
    /// guard is a member, so the system cannot give the group's id to other processes.
    pub(crate) fn of_group(leader: u32) -> io::Result<Self> {
        Self::start("kill -KILL 0", Path::new(""), leader)
    }

    /// Removes a directory. The second attempt is for files that a dying node has still written.
    pub(crate) fn of_directory(path: &Path) -> io::Result<Self> {
        Self::start(r#"sleep 0.2; rm -rf -- "$1" || { sleep 2; rm -rf -- "$1"; }"#, path, 0)
    }

    fn start(action: &str, argument: &Path, group: u32) -> io::Result<Self> {
        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", &format!("trap '' HUP INT TERM TTIN TTOU; echo; read _; {action}"), "guard"]).arg(argument);
        shell.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).process_group(group as i32);
        let mut guard = Self(shell.spawn()?);
        // The line proves that the signals are ignored.
        guard.0.stdout.take().map_or(Ok(()), |mut line| line.read_exact(&mut [0]))?;
        Ok(guard)
    }

    pub(crate) fn id(&self) -> u32 {
        self.0.id()
    }

    /// Ends the shell without its action.
    pub(crate) fn dismiss(mut self) {
        let _ = self.0.kill();
    }
}

impl Drop for Guard {
    fn drop(&mut self) {
        // This closes the pipe first.
        let _ = self.0.wait();
    }
}

/// Sends a signal to this process, to a child that was not waited for, or to a guarded group by its negative id.
pub(crate) fn signal(id: i32, signal: libc::c_int) {
    // SAFETY: the call takes no pointer. It fails only if the process has ended, which its owner notices.
    unsafe { libc::kill(id, signal) };
}
