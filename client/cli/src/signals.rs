//! Ctrl-C and SIGTERM, for the verbs that finish their work before they end.

use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::error::CliError;

pub(crate) struct Signals {
    interrupt: Signal,
    terminate: Signal,
}

impl Signals {
    pub(crate) fn new() -> Result<Self, CliError> {
        let handle = |kind| signal(kind).map_err(|error| CliError::Usage(format!("cannot handle signals: {error}")));
        Ok(Self { interrupt: handle(SignalKind::interrupt())?, terminate: handle(SignalKind::terminate())? })
    }

    pub(crate) async fn next(&mut self) {
        tokio::select! {
            _ = self.interrupt.recv() => {}
            _ = self.terminate.recv() => {}
        }
    }
}
