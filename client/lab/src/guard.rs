//! Cleans up after this process, even after SIGKILL.
//!
//! A second process of this program waits for the end of a pipe that only this process has open. Unlike Linux's signal on the death of a
//! parent, that also reaches the children of a user's program. It is not a shell, because the container image has none.

use std::io::{self, Read, Write};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

/// The first word of a guard's command line. It differs from the program's name, so that `pkill millstream` spares the guard.
const NAME: &str = "lab-guard";
/// The pause before each attempt to remove a directory. The second attempt is for files that a dying node has still written.
const REMOVAL_PAUSES: [Duration; 2] = [Duration::from_millis(200), Duration::from_secs(2)];

/// A process that acts when this value is dropped or this process ends.
pub(crate) struct Guard(Child);

impl Guard {
    /// Kills a process group. `leader` is a child that leads one and was not waited for, or 0 for a new group with the guard's id. The
    /// guard is a member, so the system cannot give the group's id to other processes.
    pub(crate) fn of_group(leader: u32) -> io::Result<Self> {
        Self::start(None, leader)
    }

    /// Removes a directory.
    pub(crate) fn of_directory(path: &Path) -> io::Result<Self> {
        Self::start(Some(path), 0)
    }

    fn start(directory: Option<&Path>, group: u32) -> io::Result<Self> {
        // Linux's name still works after a build has replaced the file.
        let own = Path::new("/proc/self/exe");
        let mut command = Command::new(if own.exists() { own.to_owned() } else { std::env::current_exe()? });
        command.arg0(NAME).args(directory).process_group(group as i32);
        let mut guard = Self(command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn()?);
        // The line proves that the signals are ignored.
        guard.0.stdout.take().map_or(Ok(()), |mut line| line.read_exact(&mut [0]))?;
        Ok(guard)
    }

    pub(crate) fn id(&self) -> u32 {
        self.0.id()
    }

    /// Ends the process without its action.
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

/// Does the work of a guard and exits, if the lab has started this process as one. A program that starts a
/// [`Cluster`](crate::Cluster) must call this first in `main`.
pub fn run_if_guard() {
    let mut words = std::env::args_os();
    if words.next().is_none_or(|name| name != NAME) {
        return;
    }
    for ignored in [libc::SIGHUP, libc::SIGINT, libc::SIGTERM, libc::SIGTTIN, libc::SIGTTOU] {
        // SAFETY: SIG_IGN is no function that could be called.
        unsafe { libc::signal(ignored, libc::SIG_IGN) };
    }
    // Either fails only if the lab has ended.
    let _ = writeln!(io::stdout());
    let _ = io::stdin().read_to_end(&mut Vec::new());
    match words.next() {
        Some(directory) => {
            for pause in REMOVAL_PAUSES {
                std::thread::sleep(pause);
                let _ = std::fs::remove_dir_all(&directory);
                if !Path::new(&directory).exists() {
                    break;
                }
            }
        }
        None => signal(0, libc::SIGKILL),
    }
    std::process::exit(0);
}

/// Sends a signal to this process or its group, to a child that was not waited for, or to a guarded group by its negative id.
pub(crate) fn signal(id: i32, signal: libc::c_int) {
    // SAFETY: the call takes no pointer. It fails only if the process has ended, which its owner notices.
    unsafe { libc::kill(id, signal) };
}
