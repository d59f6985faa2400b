//! An operator declares that the cause of a problem is intended.

use millstream_node_archive::ArchiveError;
use millstream_node_replica::{AcceptableProblem, Freshness};
use millstream_streams::{ExpectationsSet, Reply};

use crate::{Admin, Caller, Error, Result, Unavailable};
use millstream_node_service::audit::{Action, Effect};

impl Admin {
    /// Ends the report of a problem as it is now. Returns false if the cluster does not have it.
    pub async fn accept_problem(&self, caller: &Caller, problem: AcceptableProblem) -> Result<bool> {
        if self.is_standby() {
            let problem = "this node is a standby, which has no such problem; use the cluster that it follows";
            return Err(ArchiveError::Invalid(problem.to_owned()).into());
        }
        self.replica.reads().barrier(Freshness::Linearizable).await?;
        let Some(command) = self.replica.health().acceptance(problem).map_err(ArchiveError::Invalid)? else {
            return Ok(false);
        };
        let detail = match problem {
            AcceptableProblem::FewerVoters => format!("fewer-voters: {}", command.to.voters),
            AcceptableProblem::NoArchive => "no-archive".to_owned(),
            AcceptableProblem::EmptyStart => "empty-start".to_owned(),
        };
        let action = Action::administrative("cluster|accept", detail);
        let committed = self.service.internal().execute_for_node(&command.into()).await;
        if let Err(Error::Unavailable(Unavailable::CommitUnknown(_))) = committed {
            self.service.records().audit(caller, action.clone(), Effect::Unknown);
        }
        match committed?.outcome? {
            Reply::ExpectationsSet(ExpectationsSet { is_set: true }) => {
                self.service.records().audit(caller, action, Effect::Done(None))
            }
            // The record has changed meanwhile. The client repeats the call, which then sees that.
            _ => return Err(Unavailable::NotReady.into()),
        }
        Ok(true)
    }
}
