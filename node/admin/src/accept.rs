//! An operator declares that the cause of a problem is intended.

use millstream_node_archive::ArchiveError;
use millstream_node_replica::{AcceptableProblem, Freshness, HoldKind};
use millstream_streams::{ClusterHold, ExpectationsSet, Reply, SetExpectations};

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
        let name = match problem {
            AcceptableProblem::FewerVoters => format!("fewer-voters: {}", self.replica.members().voters().len()),
            AcceptableProblem::NoArchive => "no-archive".to_owned(),
            AcceptableProblem::EmptyStart => "empty-start".to_owned(),
            AcceptableProblem::NewAddress => "new-address".to_owned(),
            AcceptableProblem::BothSites => "both-sites".to_owned(),
        };
        let result = self.accept(problem).await;
        let effect = match result {
            Ok(true) => Effect::Done(None),
            Err(Error::Unavailable(Unavailable::CommitUnknown(_))) => Effect::Unknown,
            _ => return result,
        };
        self.service.records().audit(caller, Action::administrative("cluster|accept", name), effect);
        result
    }

    async fn accept(&self, problem: AcceptableProblem) -> Result<bool> {
        let health = self.replica.health();
        let acceptance = || health.acceptance(problem).map_err(ArchiveError::Invalid);
        match problem {
            AcceptableProblem::NewAddress => Ok(self.archiver.accept_new_address().await?),
            AcceptableProblem::BothSites => {
                self.set_expectations(self.archiver.former_cluster().and_then(|id| health.overruling(id))).await
            }
            AcceptableProblem::EmptyStart if self.replica.hold() == Some(HoldKind::Empty) => {
                // The leader is about to record the earlier clusters, which would then be a problem again.
                if health.is_new() {
                    return Err(Unavailable::NotReady.into());
                }
                self.set_expectations(acceptance()?).await?;
                self.set_hold(Some(ClusterHold::Restored), None).await?;
                Ok(true)
            }
            AcceptableProblem::EmptyStart | AcceptableProblem::FewerVoters | AcceptableProblem::NoArchive => {
                self.set_expectations(acceptance()?).await
            }
        }
    }

    /// Returns false if there is no command.
    pub(crate) async fn set_expectations(&self, command: Option<SetExpectations>) -> Result<bool> {
        let Some(command) = command else { return Ok(false) };
        match self.service.internal().execute_for_node(&command.into()).await?.outcome? {
            Reply::ExpectationsSet(ExpectationsSet { is_set: true }) => Ok(true),
            // The record has changed meanwhile. The client repeats the call, which then sees that.
            _ => Err(Unavailable::NotReady.into()),
        }
    }
}
