//! Ends background tasks when the replica stops.

use tokio::sync::watch;

/// Runs `task` until it ends, or until `ready` becomes false or is closed. The task is then dropped wherever it waits, so one
/// that must complete its current step checks `ready` itself instead.
pub(super) async fn until_stopping(mut ready: watch::Receiver<bool>, task: impl Future<Output = ()>) {
    tokio::select! {
        biased;
        stopping = ready.wait_for(|ready| !ready) => drop(stopping),
        () = task => {}
    }
}
