//! Runs the program as a node.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::mpsc::RecvTimeoutError;

use crate::support::TIMEOUT;

pub(super) fn in_directory(directory: &Path, arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_millstream-node"));
    command.current_dir(directory).args(arguments).env_remove("MILLSTREAM_LOG");
    command
}

/// A node that runs with `node.toml` until this is dropped.
pub(super) struct Running {
    process: std::process::Child,
    lines: std::sync::mpsc::Receiver<String>,
    pub(super) log: String,
}

impl Running {
    pub(super) fn start(directory: &Path) -> Self {
        Self::spawn(&mut in_directory(directory, &["--config", "node.toml"]))
    }

    pub(super) fn spawn(command: &mut Command) -> Self {
        let mut process = command.stderr(Stdio::piped()).spawn().expect("it starts");
        let (stderr, (sender, lines)) = (process.stderr.take().expect("piped"), std::sync::mpsc::channel());
        std::thread::spawn(move || {
            BufReader::new(stderr).lines().map_while(Result::ok).try_for_each(|line| sender.send(line))
        });
        Self { process, lines, log: String::new() }
    }

    /// Waits until the node ends, completes the log, and returns the exit code.
    pub(super) fn ends(&mut self) -> Option<i32> {
        loop {
            match self.lines.recv_timeout(TIMEOUT) {
                Ok(line) => self.log += &(line + "\n"),
                Err(RecvTimeoutError::Disconnected) => return self.process.wait().expect("it ends").code(),
                Err(RecvTimeoutError::Timeout) => panic!("it still runs:\n{}", self.log),
            }
        }
    }

    /// Sends SIGTERM, and then waits as [`Self::ends`] does.
    pub(super) fn stop(&mut self) -> Option<i32> {
        assert!(Command::new("kill").arg(self.process.id().to_string()).status().expect("it ends").success());
        self.ends()
    }

    /// Waits until the log contains a text.
    pub(super) fn logs(&mut self, text: &str) {
        while !self.log.contains(text) {
            let line = self.lines.recv_timeout(TIMEOUT).unwrap_or_else(|_| panic!("no {text:?} in:\n{}", self.log));
            self.log += &(line + "\n");
        }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// Lines of a configuration file that let the system choose the ports.
pub(super) const ANY_PORTS: &str = "listen = '127.0.0.1:0'\npeer-listen = '127.0.0.1:0'\nresp-listen = 'none'\n";
