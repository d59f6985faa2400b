//! Runs `millstream-node verify` and measures its memory.

use std::fs::File;
use std::io;
use std::os::unix::process::ExitStatusExt;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use millstream_process_tests::node::NodeSpec;
use millstream_process_tests::{Outcome, wait_for};

/// Verifies the data directory of a stopped node, and fails if it is damaged. Returns the peak resident memory of the
/// process in bytes. Linux includes the time before `exec` in it, so it is at least the memory of this program.
pub(crate) async fn peak_memory(spec: &NodeSpec, timeout: Duration) -> Outcome<u64> {
    let scratch = spec.data_dir.with_file_name("verify");
    std::fs::create_dir_all(&scratch)?;
    let log_path = spec.log.with_file_name("verify.log");
    let log = File::create(&log_path)?;
    let mut command = Command::new(&spec.program);
    command.arg("verify").arg("--data-dir").arg(&spec.data_dir).arg("--scratch").arg(&scratch);
    command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log).env("NO_COLOR", "1");
    let mut process = Process { child: command.spawn()?, exited: false };
    let (status, peak) = wait_for("end of verify", timeout, async || Ok(process.try_wait()?)).await?;
    if status.success() {
        Ok(peak)
    } else {
        Err(format!("verify failed ({status}):\n{}", std::fs::read_to_string(&log_path)?).into())
    }
}

/// A process that is killed on drop.
struct Process {
    child: Child,
    /// After the exit, the process id may belong to another process.
    exited: bool,
}

impl Process {
    /// Like [`Child::try_wait`], and also returns the peak resident memory in bytes.
    fn try_wait(&mut self) -> io::Result<Option<(ExitStatus, u64)>> {
        let mut status = 0;
        // SAFETY: `rusage` consists of integers.
        let mut usage: libc::rusage = unsafe { std::mem::zeroed() };
        // SAFETY: both pointers are valid during the call.
        match unsafe { libc::wait4(self.child.id() as libc::pid_t, &mut status, libc::WNOHANG, &mut usage) } {
            -1 => Err(io::Error::last_os_error()),
            0 => Ok(None),
            _ => {
                self.exited = true;
                Ok(Some((ExitStatus::from_raw(status), (usage.ru_maxrss as u64) << 10)))
            }
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        if !self.exited {
            let _ = self.child.kill();
            let _ = self.child.wait();
        }
    }
}
