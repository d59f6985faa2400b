//! The planned switch from a cluster to its standby.
//!
//! The two sites need no connection to each other, so the client directs the steps. It keeps no state: the log of the first site records
//! how far the switch has come, and decides between its completion and an abort.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use millstream_proto::admin::v1::{Site, SiteSwitch, SwitchSiteRequest, SwitchStep};
use millstream_proto::v1::ErrorReason;
use tokio::time::Instant;

use crate::{Client, Error};

/// How long the nodes of the standby may take to restart and to elect a leader.
const RESTART_MAX: Duration = Duration::from_secs(60);
/// The time between two questions meanwhile.
const POLL: Duration = Duration::from_millis(50);

/// The result of [`Client::switch_to`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Switched {
    /// The id of the cluster that the standby has become.
    pub cluster_id: String,
    /// For how long no site has accepted writes. `None` if an earlier call had begun the switch.
    pub pause: Option<Duration>,
}

/// Why a switch is not complete.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct SwitchError {
    /// The error of the step that has failed.
    pub error: Error,
    /// It may be that no site accepts writes, until the switch is repeated or aborted.
    pub may_be_stopped: bool,
}

impl std::error::Error for SwitchError {}

impl fmt::Display for SwitchError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.error.fmt(f)
    }
}

fn refused(message: &str) -> Error {
    Error::Refused { reason: ErrorReason::InvalidArgument, message: message.to_owned(), metadata: BTreeMap::new() }
}

fn failed(may_be_stopped: bool) -> impl Fn(Error) -> SwitchError {
    move |error| SwitchError { error, may_be_stopped }
}

/// Adds the site to the message of an error, because both sites can give the same ones.
fn at(site: &'static str) -> impl Fn(Error) -> Error {
    move |mut error| {
        if let Error::Refused { message, .. } | Error::Unavailable { message, .. } | Error::OutcomeUnknown { message } =
            &mut error
        {
            message.push_str(&format!(" (at the {site} site)"));
        }
        error
    }
}

impl Client {
    /// Stops the writes of this cluster, waits until `standby` has all of them, and turns it into a cluster. Calls `on_step` before each
    /// step. If the standby does not catch up, this cluster accepts writes again. The call can be repeated after any interruption.
    pub async fn switch_to(&self, standby: &Client, on_step: impl Fn(SwitchStep)) -> Result<Switched, SwitchError> {
        let first = self.site().await.map_err(at("first")).map_err(failed(false))?;
        let was_begun = first.site_switch.is_some();
        let second = standby.site().await.map_err(at("second")).map_err(failed(was_begun))?;
        let is_successor = first.site_switch.as_ref().is_some_and(|it| it.successor_id == second.cluster_id);
        let is_followed = !first.standby.is_empty() && first.cluster_id == second.cluster_id;
        if second.standby.is_empty() && second.site_switch.is_none() && (is_successor || is_followed) {
            return Ok(Switched { cluster_id: second.cluster_id, pause: None });
        }
        if !first.standby.is_empty() || second.standby.is_empty() || first.cluster_id != second.cluster_id {
            return Err(failed(was_begun)(refused(
                "the second site is no standby of the first, or has not loaded its data yet",
            )));
        }
        let request = |step: SwitchStep, switch: &SiteSwitch| {
            on_step(step);
            SwitchSiteRequest {
                step: step.into(),
                cluster_id: first.cluster_id.clone(),
                site_switch: Some(switch.clone()),
            }
        };
        let wanted = SiteSwitch { standby: second.standby, log_index: first.log_index, ..SiteSwitch::default() };
        if !was_begun {
            // A standby that is far behind, or lacks its majority, causes no pause.
            standby.step(request(SwitchStep::CatchUp, &wanted)).await.map_err(at("second")).map_err(failed(false))?;
        }

        let began = Instant::now();
        let stopped = self.step(request(SwitchStep::Stop, &wanted)).await.map_err(at("first"));
        let stopped = stopped.map_err(|error| failed(was_begun || error.is_retryable())(error))?;
        let mut switch = stopped.site_switch.ok_or_else(|| failed(false)(refused("the switch was aborted")))?;
        if !switch.is_final {
            let caught_up = standby.step(request(SwitchStep::CatchUp, &switch)).await.map_err(at("second"));
            if let Err(error) = caught_up.and_then(|site| check_stop_arrived(&site, &switch)) {
                let aborted = self.step(request(SwitchStep::Abort, &switch)).await;
                return Err(failed(aborted.is_err())(error));
            }
            self.step(request(SwitchStep::HandOver, &switch)).await.map_err(at("first")).map_err(failed(true))?;
            switch.is_final = true;
        }
        standby.step(request(SwitchStep::TakeOver, &switch)).await.map_err(at("second")).map_err(failed(true))?;
        standby.wait_for_cluster(&switch.successor_id).await.map_err(at("second")).map_err(failed(true))?;
        Ok(Switched { cluster_id: switch.successor_id, pause: (!was_begun).then(|| began.elapsed()) })
    }

    /// Describes the cluster or the standby at the endpoints.
    pub async fn site(&self) -> Result<Site, Error> {
        self.step(SwitchSiteRequest::default()).await
    }

    async fn step(&self, request: SwitchSiteRequest) -> Result<Site, Error> {
        self.archive(request, |_| {}).await
    }

    async fn wait_for_cluster(&self, cluster_id: &str) -> Result<(), Error> {
        let end = Instant::now() + RESTART_MAX;
        while Instant::now() < end {
            match self.site().await {
                Ok(site) if site.cluster_id == cluster_id => return Ok(()),
                Ok(site) if site.standby.is_empty() => return Err(refused("another command has released the standby")),
                Err(error) if !error.is_retryable() => return Err(error),
                _ => tokio::time::sleep(POLL).await,
            }
        }
        Err(Error::OutcomeUnknown { message: "the standby is released, but has no leader yet".to_owned() })
    }
}

/// The log index alone proves nothing, because the standby may follow a copy of the cluster.
fn check_stop_arrived(standby: &Site, switch: &SiteSwitch) -> Result<(), Error> {
    let known = standby.site_switch.as_ref().map_or(&standby.cluster_id, |it| &it.successor_id);
    if *known == switch.successor_id {
        return Ok(());
    }
    Err(refused("the switch was aborted, or the standby follows a copy of the cluster"))
}
