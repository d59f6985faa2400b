//! Runs a shell command with some input, in a process group of its own.
//!
//! A terminal sends Ctrl-C only to its foreground process group, so the command can finish while the consumer drains. The
//! group also makes it possible to kill the command together with the processes that it has started.

use std::collections::BTreeSet;
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::pin::pin;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::process::{Child, ChildStderr, Command};

const SHELL: &str = "/bin/sh";
/// Leaves space for the exit status in a reason of 1,024 bytes.
const STDERR_TAIL_BYTES: usize = 900;
/// How long stderr is read after the command has ended. A process that it left behind may keep the pipe open.
const STDERR_WAIT: Duration = Duration::from_secs(1);

pub(crate) struct ShellCommand {
    text: String,
    /// The process groups of the running commands. `None` after [`ShellCommand::kill_all`].
    groups: Mutex<Option<BTreeSet<libc::pid_t>>>,
}

/// How a command has ended.
pub(crate) struct Ended {
    pub(crate) status: ExitStatus,
    /// The end of what it wrote to stderr.
    pub(crate) stderr: String,
}

impl ShellCommand {
    /// Checks the syntax of the command, and that its first program exists, without running it. The error says what is
    /// wrong.
    pub(crate) async fn new(text: String) -> Result<Self, String> {
        let first_word = text.split_whitespace().next().ok_or("the command is empty")?;
        let syntax = shell(&["-n", "-c", "--", &text]).await?;
        if !syntax.status.success() {
            return Err(format!("the command is not valid: {}", String::from_utf8_lossy(&syntax.stderr).trim()));
        }
        // Quotes, variables and assignments would need the shell's parser.
        if first_word.chars().all(|c| c.is_alphanumeric() || "/._-+".contains(c)) {
            check_program(first_word).await?;
        }
        Ok(Self { text, groups: Mutex::new(Some(BTreeSet::new())) })
    }

    /// Runs the command with `input` on its stdin. It shares stdout and stderr with this process. Cancelling this kills
    /// its process group.
    pub(crate) async fn run(&self, input: &[u8]) -> io::Result<Ended> {
        let mut running = self.spawn()?;
        let stdin = running.child.stdin.take();
        let stderr = running.child.stderr.take();
        let (Some(mut stdin), Some(stderr)) = (stdin, stderr) else { return Err(io::Error::other("no pipes")) };
        let mut tail = Vec::new();
        let status = {
            // The command need not read its input.
            let mut writing = pin!(async move { drop(stdin.write_all(input).await) });
            let mut forwarding = pin!(forward(stderr, &mut tail));
            let mut is_written = false;
            let mut is_forwarded = false;
            let status = loop {
                tokio::select! {
                    status = running.child.wait() => break status?,
                    () = &mut writing, if !is_written => is_written = true,
                    () = &mut forwarding, if !is_forwarded => is_forwarded = true,
                }
            };
            drop(running);
            if !is_forwarded {
                let _ = tokio::time::timeout(STDERR_WAIT, forwarding).await;
            }
            status
        };
        Ok(Ended { status, stderr: text_of_tail(&tail) })
    }

    /// Kills the running commands. No further one starts.
    pub(crate) fn kill_all(&self) {
        self.groups.lock().take().into_iter().flatten().for_each(kill_group);
    }

    fn spawn(&self) -> io::Result<Running<'_>> {
        let mut groups = self.groups.lock();
        let groups = groups.as_mut().ok_or(io::ErrorKind::Interrupted)?;
        let mut command = Command::new(SHELL);
        command.args(["-c", "--", &self.text]).stdin(Stdio::piped()).stderr(Stdio::piped()).process_group(0);
        let child = command.spawn()?;
        let group = child.id().and_then(|id| id.try_into().ok()).ok_or_else(|| io::Error::other("no process id"))?;
        groups.insert(group);
        Ok(Running { command: self, child, group })
    }
}

/// Kills the process group when it is dropped, unless the command has ended.
struct Running<'a> {
    command: &'a ShellCommand,
    child: Child,
    group: libc::pid_t,
}

impl Drop for Running<'_> {
    fn drop(&mut self) {
        let was_listed = self.command.groups.lock().as_mut().is_some_and(|groups| groups.remove(&self.group));
        // A child has its id until its end was awaited, so the id cannot belong to another process yet.
        if was_listed && self.child.id().is_some() {
            kill_group(self.group);
        }
    }
}

fn kill_group(group: libc::pid_t) {
    // SAFETY: the call has no pointers. It fails only if the group has ended.
    unsafe { libc::killpg(group, libc::SIGKILL) };
}

async fn shell(arguments: &[&str]) -> Result<std::process::Output, String> {
    let output = Command::new(SHELL).args(arguments).stdin(Stdio::null()).output().await;
    output.map_err(|error| format!("cannot run {SHELL}: {error}"))
}

async fn check_program(program: &str) -> Result<(), String> {
    if !program.contains('/') {
        let is_found = shell(&["-c", r#"command -v -- "$1""#, SHELL, program]).await?.status.success();
        let problem = || format!("{program} is not in PATH; for a file in this directory, write ./{program}");
        return is_found.then_some(()).ok_or_else(problem);
    }
    match std::fs::metadata(program) {
        Ok(file) if file.is_file() && file.permissions().mode() & 0o111 != 0 => Ok(()),
        Ok(_) => Err(format!("{program} is not an executable file; use chmod +x, or name its interpreter")),
        Err(error) => Err(format!("cannot run {program}: {error}; check its path")),
    }
}

/// Copies the command's stderr to that of this process, and keeps its end.
async fn forward(mut stderr: ChildStderr, tail: &mut Vec<u8>) {
    let mut buffer = vec![0; 8 << 10];
    let mut ours = tokio::io::stderr();
    while let Ok(length @ 1..) = stderr.read(&mut buffer).await {
        tail.extend_from_slice(&buffer[..length]);
        tail.drain(..tail.len().saturating_sub(STDERR_TAIL_BYTES));
        // The command continues if our stderr is closed.
        let _ = ours.write_all(&buffer[..length]).await;
        let _ = ours.flush().await;
    }
}

/// At most [`STDERR_TAIL_BYTES`], although replacement characters are longer than the bytes that they replace.
fn text_of_tail(tail: &[u8]) -> String {
    let text = String::from_utf8_lossy(tail);
    text[text.ceil_char_boundary(text.len().saturating_sub(STDERR_TAIL_BYTES))..].trim().to_owned()
}
