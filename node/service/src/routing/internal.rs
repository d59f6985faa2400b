//! Executes commands without metrics and audit records. The node uses that for its own commands, such as the steps of an undo.
//! [`Service::execute`] adds both for the command of a client.

use std::future::Pending;
use std::pin::Pin;

use millstream_node_access::Caller;
use millstream_node_network::Committed;
use millstream_streams::levels::VERSION_0_8;
use millstream_streams::{Command, RequestId};
use tokio::time::Instant;

use super::retries::Routed;
use super::waiting::{Wait, nothing_delivered};
use crate::{Error, Freshness, Result, Service};

const NO_OUTCOME: Error = Error::Internal("a command without an outcome");

/// Executes commands without metrics and audit records.
#[derive(Clone, Copy)]
pub struct InternalCommands<'a>(pub(crate) &'a Service);

impl Service {
    pub fn internal(&self) -> InternalCommands<'_> {
        InternalCommands(self)
    }
}

impl InternalCommands<'_> {
    /// Executes a command like [`Service::execute`], in a log entry of its own, and without metrics or an audit record.
    pub async fn execute_permitted(
        self,
        request: Option<RequestId>,
        caller: &Caller,
        command: &Command,
    ) -> Result<Committed> {
        let declared = (command.declares_schedules() && VERSION_0_8 <= self.0.replica.members().feature_level())
            .then(|| Box::new(command.clone().declared_by(&caller.account.user)));
        let command = declared.as_deref().unwrap_or(command);
        let mut never = std::future::pending();
        let wait = match command {
            Command::ReadGroup(_) => Some(Wait::new(Instant::now(), Pin::new(&mut never), &|| {})),
            _ => None,
        };
        let mut routed = self.0.route(request, caller, command, wait).await;
        // Only the leader knows for sure that the upgrade is not finished.
        if let Ok(Some(Committed { outcome: Err(refusal), .. })) | Err(Error::Refused(refusal)) = &routed
            && refusal.is_unsupported()
        {
            Box::pin(self.0.barrier(Freshness::Linearizable)).await?;
            if let Some(named) = self.0.replica.with_state(|state| state.with_named_references(command)) {
                routed = Box::pin(self.0.route(request, caller, &named, None::<Wait<'_, Pending<()>>>)).await;
            }
        }
        match (routed?, command) {
            (Some(committed), _) => Ok(committed),
            (None, Command::ReadGroup(read)) => Ok(nothing_delivered(read)),
            (None, _) => Err(NO_OUTCOME),
        }
    }

    /// Executes a command of this node that needs no permission. It has no request id, so its outcome may remain
    /// unknown.
    pub async fn execute_for_node(self, command: &Command) -> Result<Committed> {
        command.check()?;
        self.0.send_with_retries(&mut Routed::new(None, command, 0), Instant::now()).await?.ok_or(NO_OUTCOME)
    }
}
