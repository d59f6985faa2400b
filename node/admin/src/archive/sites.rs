//! The release of a held cluster or a standby, and the steps of a planned switch.

use std::time::Duration;

use millstream_node_archive::ArchiveError;
use millstream_node_archiver::{Released, Site};
use millstream_node_replica::{Freshness, HoldKind, is_planned};
use millstream_streams::{ClusterHold, HoldSet, Reply, SetHold, Switch, mutant};

use crate::{Admin, Caller, Error, Result, Unavailable};
use millstream_node_service::audit::{Action, Effect};

/// How long a forced abort looks at the archive of the second site, which may be lost.
const SEARCH_TIME: Duration = Duration::from_secs(5);

/// A step of a planned switch. `archive_service.proto` describes them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SwitchStep {
    Stop,
    CatchUp,
    HandOver,
    TakeOver,
    Abort,
    ForceAbort,
}

fn invalid(problem: impl Into<String>) -> Error {
    ArchiveError::Invalid(problem.into()).into()
}

fn check_abort(switch: &Switch) -> Result<()> {
    if !is_planned(switch) {
        return Err(invalid(format!(
            "the cluster {} at the other site has replaced this one, and may accept writes; if it is lost or was a test, stop it, \
             and use `millstream cluster release --force`",
            switch.successor_id
        )));
    }
    if switch.is_final && !mutant!(FinalSwitchAborted) {
        return Err(invalid(
            "this cluster has switched to its standby, which may accept writes; repeat `millstream cluster switch`, or, if the \
             standby is lost or you split the cluster (docs/operations/split.md), use `millstream cluster release --force`",
        ));
    }
    Ok(())
}

impl Admin {
    /// Ends the hold of this node or of its cluster, if there is one.
    pub async fn release(&self, caller: &Caller) -> Result<Released> {
        let mut released = self.archiver.release().await?;
        if released.kind.is_none()
            && let Some(hold) = self.cluster_hold().await?
        {
            if let ClusterHold::Switch(switch) = &hold {
                check_abort(switch)?;
            }
            released.kind = self.replica.hold();
            if released.kind == Some(HoldKind::Empty) {
                return Err(invalid(
                    "this cluster began empty beside the archive of an earlier one; restore that archive, or, if the new start is \
                     intended, run `millstream cluster accept empty-start`",
                ));
            }
            self.set_hold(Some(hold), None).await?;
        }
        if let Some(kind) = released.kind {
            self.service.records().audit(
                caller,
                Action::administrative("cluster|release", kind.name()),
                Effect::Done(None),
            );
        }
        Ok(released)
    }

    /// The site of this node. For a cluster, this is a linearizable read.
    pub async fn site(&self) -> Result<Site> {
        if !self.is_standby() {
            self.replica.reads().barrier(Freshness::Linearizable).await?;
        }
        Ok(self.archiver.site())
    }

    /// Makes a step of the switch that leaves the cluster `cluster_id`.
    pub async fn switch_site(
        &self,
        caller: &Caller,
        step: SwitchStep,
        cluster_id: &str,
        switch: Switch,
    ) -> Result<Site> {
        let site = self.site().await?;
        let is_for_standby = matches!(step, SwitchStep::CatchUp | SwitchStep::TakeOver);
        if is_for_standby && site.standby.is_none() && site.cluster_id == switch.successor_id {
            return Ok(site);
        }
        if site.cluster_id != cluster_id || site.standby.is_some() != is_for_standby {
            let role = if is_for_standby { "standby" } else { "member" };
            return Err(invalid(format!("this node is no {role} of the cluster {cluster_id}")));
        }
        // Only before the writes are stopped.
        if let Some(problem) = self.archiver.future_archive_problem().filter(|_| switch.successor_id.is_empty()) {
            return Err(invalid(problem));
        }
        let done = match step {
            SwitchStep::CatchUp => {
                return self
                    .archiver
                    .wait_for_standby(switch.stopped_at)
                    .await
                    .map(|()| self.archiver.site())
                    .map_err(Error::from);
            }
            SwitchStep::Stop => self.stop_writes(&switch.standby).await.map(|()| "stop the writes"),
            SwitchStep::TakeOver => self.take_over(&switch).await.map(|()| "take over"),
            SwitchStep::HandOver | SwitchStep::Abort | SwitchStep::ForceAbort => {
                self.decide(step, site.switch.filter(|it| it.successor_id == switch.successor_id)).await
            }
        }?;
        self.service.records().audit(
            caller,
            Action::administrative("cluster|switch", format!("{done}; standby {}", switch.standby)),
            Effect::Done(None),
        );
        self.site().await
    }

    async fn stop_writes(&self, standby: &str) -> Result<()> {
        self.archive()?;
        match self.cluster_hold().await? {
            _ if standby.is_empty() => Err(invalid("the name of the standby is missing")),
            None => {
                let successor_id = self.archiver.new_cluster_id();
                let switch = Switch {
                    successor_id,
                    standby: standby.to_owned(),
                    stopped_at: 0,
                    is_final: false,
                    found_by: None,
                };
                self.set_hold(None, Some(ClusterHold::Switch(switch))).await
            }
            Some(ClusterHold::Switch(switch)) if switch.standby == standby => Ok(()),
            Some(ClusterHold::Switch(switch)) if is_planned(&switch) => {
                Err(invalid(format!("the cluster has begun a switch to another standby: {}", switch.standby)))
            }
            Some(_) => Err(invalid("the cluster is held")),
        }
    }

    /// Makes a switch final, or aborts it. `present` is `None` if it was aborted before. Returns the words for the audit log.
    async fn decide(&self, step: SwitchStep, present: Option<Switch>) -> Result<&'static str> {
        if step == SwitchStep::HandOver {
            let present = present.ok_or_else(|| invalid("the switch was aborted"))?;
            let hold = ClusterHold::Switch(Switch { is_final: true, ..present.clone() });
            self.set_hold(Some(ClusterHold::Switch(present)), Some(hold)).await?;
            return Ok("hand over");
        }
        if let Some(present) = present {
            if step == SwitchStep::Abort {
                check_abort(&present)?;
            } else if present.found_by.is_some() {
                return Err(invalid(
                    "this site is becoming the standby of the second one; start all its nodes with --standby-of, and release it then",
                ));
            } else if is_planned(&present)
                && let Ok(Ok(true)) =
                    tokio::time::timeout(SEARCH_TIME, self.archiver.has_found_successor(&present)).await
            {
                return Err(invalid(
                    "this site is becoming the standby of the second one; release it when it has caught up",
                ));
            }
            self.set_hold(Some(ClusterHold::Switch(present.clone())), None).await?;
            if present.is_final && self.replica.reads().barrier(Freshness::Linearizable).await.is_ok() {
                // The leader records this by itself too, but a crash before that would let the successor hold the cluster again.
                let _ = self.set_expectations(self.replica.health().overruling(present.successor_id)).await;
            }
        }
        Ok(if step == SwitchStep::Abort { "abort" } else { "abort by force" })
    }

    async fn take_over(&self, switch: &Switch) -> Result<()> {
        if self.archiver.site().log_index < switch.stopped_at {
            self.archiver.wait_for_standby(switch.stopped_at).await?;
        }
        let site = self.archiver.site();
        let is_named =
            |it: &Switch| it.successor_id == switch.successor_id && Some(&it.standby) == site.standby.as_ref();
        let Some(logged) = site.switch.filter(is_named).filter(|_| switch.is_final) else {
            return Err(invalid("the cluster has not switched to this standby"));
        };
        self.archiver.release_standby(logged.successor_id, logged.stopped_at).await?;
        Ok(())
    }

    async fn cluster_hold(&self) -> Result<Option<ClusterHold>> {
        self.replica.reads().barrier(Freshness::Linearizable).await?;
        Ok(self.replica.with_state(|state| state.hold().cloned()))
    }

    pub(crate) async fn set_hold(&self, expected: Option<ClusterHold>, hold: Option<ClusterHold>) -> Result<()> {
        match self.service.internal().execute_for_node(&SetHold { expected, hold }.into()).await?.outcome? {
            Reply::HoldSet(HoldSet { is_set: true }) => Ok(()),
            // Another call has changed the hold. The client repeats this one, which then sees that.
            _ => Err(Unavailable::NotReady.into()),
        }
    }
}
