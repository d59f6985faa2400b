//! The request to end `--follow` with the final step.

use std::io::{self, BufRead, IsTerminal};

use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::oneshot;

/// SIGUSR1, or a line on stdin.
pub(super) struct Finish {
    signal: Signal,
    line: oneshot::Receiver<()>,
}

impl Finish {
    /// A request that arrives before [`Finish::requested`] is called is remembered.
    pub(super) fn listen() -> io::Result<Self> {
        let signal = signal(SignalKind::user_defined1())?;
        let (sender, line) = oneshot::channel();
        // The thread ends with the process.
        std::thread::spawn(move || {
            if !is_in_background() && io::stdin().lock().skip_until(b'\n').is_ok_and(|bytes| 0 < bytes) {
                let _ = sender.send(());
            }
        });
        Ok(Self { signal, line })
    }

    /// The end of stdin is no request: a service has no input.
    pub(super) async fn requested(mut self) {
        tokio::select! {
            _ = self.signal.recv() => {}
            Ok(()) = self.line => {}
        }
    }
}

/// Reading the terminal would stop a background job.
fn is_in_background() -> bool {
    // SAFETY: neither function accesses memory of the caller.
    io::stdin().is_terminal() && unsafe { libc::tcgetpgrp(libc::STDIN_FILENO) != libc::getpgrp() }
}
