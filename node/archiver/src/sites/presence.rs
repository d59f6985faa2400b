//! Each node of a standby regularly asks the others. They follow the archive by themselves, so nothing else would notice a missing
//! one before a release needs it.

use std::time::Duration;

use super::agreement::check_node;
use crate::handle::Archiver;

/// The time between two questions to a node.
const INTERVAL: Duration = Duration::from_secs(1);

/// Runs a task for each other initial member, so that a silent one delays no other.
pub(crate) fn watch_other_nodes(archiver: &Archiver) {
    for address in archiver.config().other_initial_members().map(str::to_owned) {
        archiver.missing_nodes.lock().insert(address.clone(), "it has not answered yet".to_owned());
        archiver.spawn_until_stopping(|archiver| async move {
            let missing = &archiver.missing_nodes;
            loop {
                match check_node(&archiver, &address).await {
                    Ok(()) => missing.lock().remove(&address),
                    Err(reason) => missing.lock().insert(address.clone(), reason),
                };
                tokio::time::sleep(INTERVAL).await;
            }
        });
    }
}
