//! `cluster release` and `cluster switch`.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicI32, Ordering};
use std::time::{Duration, Instant};

use clap::Args;
use indicatif::ProgressBar;
use millstream_client::proto::admin::{self as pb, SwitchStep};
use millstream_client::{Client, ClientOptions, Error, Switched};
use millstream_proto::v1::ErrorReason;
use millstream_text::escape;
use serde_json::json;
use tokio::signal::unix::{SignalKind, signal};

use super::archive::{call, point_json, point_text};
use crate::confirm;
use crate::error::CliError;
use crate::login::Login;
use crate::output::{Output, warn};
use crate::parse;

/// How long a switch waits for the second site to become a standby.
const STANDBY_WAIT: Duration = Duration::from_secs(60);
/// The time between two questions meanwhile.
const POLL: Duration = Duration::from_millis(250);

/// Lets a held cluster accept writes, aborts a switch, or turns a standby into a new cluster after the loss of the first site
#[derive(Args)]
pub(crate) struct Release {
    /// Do not ask for confirmation if the cluster that the standby follows may still accept writes. Scripts need this
    #[arg(long)]
    yes: bool,
    /// Let a cluster accept writes although another site has replaced it. Use this only if that site is lost or was a test, or to
    /// split a cluster (docs/operations/split.md)
    #[arg(long)]
    force: bool,
}

impl Release {
    pub(super) async fn run(self, client: &Client, out: &mut Output) -> Result<(), CliError> {
        let site = client.site().await?;
        if let Some(seen_ms) = site.source_seen_ms {
            self.confirm(seen_ms)?;
        }
        let is_forced = self.force && site.standby.is_empty() && site.site_switch.is_some();
        if is_forced {
            let pb::Site { cluster_id, site_switch, .. } = site;
            call(client, pb::SwitchSiteRequest { step: SwitchStep::ForceAbort.into(), cluster_id, site_switch })
                .await?;
        }
        let pb::Released { was_held, was_standby, at, problem } = call(client, pb::ReleaseRequest {}).await?;
        let was_held = was_held || is_forced;
        if !problem.is_empty() {
            warn(format_args!("the standby may lack the end of the archive: {}", escape::line(&problem)));
        }
        let text = match (was_held, was_standby) {
            (false, _) => "the node is not held".to_owned(),
            (_, false) => "the cluster accepts writes, and its clock runs".to_owned(),
            (_, true) => format!(
                "the standby restarts as a new cluster with the data up to {}. Check `millstream cluster health`, and move the clients",
                point_text(at)
            ),
        };
        Ok(out.result(text, json!({ "was_held": was_held, "was_standby": was_standby, "at": point_json(at) }))?)
    }

    fn confirm(&self, seen_ms: u64) -> Result<(), CliError> {
        warn(format_args!(
            "the cluster that this standby follows, or a newer one at the same location, may have been alive {} s ago. If it still runs, \
             both sites will accept writes until it learns of the release and stops; `millstream cluster switch` loses nothing",
            seen_ms / 1_000
        ));
        if self.yes {
            return Ok(());
        }
        match confirm::ask("Release the standby?")? {
            Some(true) => Ok(()),
            Some(false) => Err(CliError::Usage("the standby was not released".to_owned())),
            None => Err(CliError::Usage("the standby was not released: use --yes to release it".to_owned())),
        }
    }
}

/// Moves the cluster to its standby without losing a write: stops the writes, waits for the standby, and promotes it. Repeat the
/// command after an interruption, or abort it with --abort
#[derive(Args)]
pub(crate) struct Switch {
    /// The nodes of the standby, separated by commas. The user and the TLS files are those for the cluster
    #[arg(long, required_unless_present = "abort", value_delimiter = ',', value_parser = parse::endpoint, value_name = "HOST[:PORT]")]
    to: Vec<String>,
    /// Let the first site accept writes again after an interrupted switch. Refused once the standby may accept writes
    #[arg(long)]
    abort: bool,
}

impl Switch {
    pub(super) async fn run(
        self,
        client: &Client,
        login: &Login,
        timeout: Duration,
        out: &mut Output,
    ) -> Result<(), CliError> {
        if self.abort {
            return abort(client, out).await;
        }
        let connector = login.connector(&self.to)?;
        let standby = login.connect(login.apply(ClientOptions {
            deadline: timeout,
            connector,
            ..ClientOptions::new(self.to)
        })?)?;
        let spinner = ProgressBar::new_spinner();
        spinner.set_message(step_text(SwitchStep::CatchUp));
        let usage = |error| CliError::Usage(format!("cannot handle signals: {error}"));
        let mut interrupt = signal(SignalKind::interrupt()).map_err(usage)?;
        let mut terminate = signal(SignalKind::terminate()).map_err(usage)?;
        let reached = AtomicI32::new(SwitchStep::Unspecified.into());
        let on_step = |step: SwitchStep| {
            spinner.set_message(step_text(step));
            // The wait for the standby changes nothing.
            if step != SwitchStep::CatchUp {
                reached.store(step.into(), Ordering::Relaxed);
            }
        };
        let switching = async {
            wait_for_standby(client, &standby).await?;
            Ok::<_, Error>(client.switch_to(&standby, on_step).await)
        };
        let result = tokio::select! {
            result = switching => Some(result),
            _ = interrupt.recv() => None,
            _ = terminate.recv() => None,
        };
        spinner.finish_and_clear();
        let Some(result) = result.transpose()? else {
            let step = SwitchStep::try_from(reached.load(Ordering::Relaxed)).unwrap_or_default();
            warn(format_args!("the switch was interrupted: {}", state_after(step)));
            return Err(CliError::Reported { exit_code: 130 });
        };
        let Switched { cluster_id, pause, .. } = result.map_err(|failure| {
            if failure.may_be_stopped {
                warn(format_args!(
                    "it may be that no site accepts writes: repeat this command, or abort the switch by adding --abort"
                ));
            }
            failure.error
        })?;
        let paused = pause.map(|pause| format!(" after a pause of {:.1} s", pause.as_secs_f64()));
        let paused = paused.unwrap_or_else(|| ", and this command has stopped no writes".to_owned());
        let text = format!(
            "the site of --to accepts writes as the cluster {}{paused}. Move the clients there",
            escape::line(&cluster_id)
        );
        Ok(out.result(
            text,
            json!({ "cluster_id": cluster_id, "pause_ms": pause.map(|pause| pause.as_millis() as u64) }),
        )?)
    }
}

/// Unlike a release, this cannot turn a first site that has become the standby meanwhile into a second cluster.
async fn abort(client: &Client, out: &mut Output) -> Result<(), CliError> {
    let pb::Site { cluster_id, site_switch, standby, .. } = client.site().await?;
    if !standby.is_empty() {
        let message = "this site is a standby, so it has no switch to abort; use the other site".to_owned();
        return Err(Error::Refused { reason: ErrorReason::InvalidArgument, message, metadata: BTreeMap::new() }.into());
    }
    let text = if site_switch.is_some() {
        "the switch is aborted, and this site accepts writes"
    } else {
        "this site has begun no switch"
    };
    let json = json!({ "cluster_id": cluster_id, "pause_ms": null });
    if site_switch.is_some() {
        call(client, pb::SwitchSiteRequest { step: SwitchStep::Abort.into(), cluster_id, site_switch }).await?;
    }
    Ok(out.result(text, json)?)
}

/// Waits while the second site is becoming a standby of the first, and says why if it is none.
async fn wait_for_standby(client: &Client, standby: &Client) -> Result<(), Error> {
    let first = client.site().await.inspect_err(|_| warn("cannot get the state of the first site (--endpoints)"))?;
    // The command may be a repetition, which the switch itself detects.
    if first.site_switch.is_some() || !first.standby.is_empty() {
        return Ok(());
    }
    let end = Instant::now() + STANDBY_WAIT;
    let name_second = |_: &Error| warn("cannot get the state of the second site (--to)");
    while let Some((message, may_end)) = obstacle(&first.cluster_id, &standby.site().await.inspect_err(name_second)?) {
        if !may_end || end <= Instant::now() {
            return Err(Error::Refused { reason: ErrorReason::InvalidArgument, message, metadata: BTreeMap::new() });
        }
        tokio::time::sleep(POLL).await;
    }
    Ok(())
}

/// Why `second` is no standby of the cluster `first_id`, and whether that may end by itself.
fn obstacle(first_id: &str, second: &pb::Site) -> Option<(String, bool)> {
    let id = &second.cluster_id;
    let may_end = id.is_empty() || second.site_switch.as_ref().is_some_and(|it| it.successor_id == first_id);
    let is_standby = !second.standby.is_empty();
    let problem = match (is_standby, may_end) {
        (true, _) if id == first_id => return None,
        (false, _) if id == first_id => "is the same cluster as the first; name the standby in --to".to_owned(),
        (true, true) => "has not loaded the data of the first yet; check its health, and repeat the command".to_owned(),
        (false, true) => "has not become a standby yet; check that its nodes have --standby-of".to_owned(),
        (true, false) => format!(
            "is a standby of another cluster, {id}; to follow the first site, it needs that site's archive in --standby-of, and \
             --source-cluster {first_id}"
        ),
        (false, false) => format!(
            "runs as the separate cluster {id}, as after a release; see \"Both sites accept writes\" in docs/operations/standby.md"
        ),
    };
    Some((format!("the second site {problem}"), may_end))
}

/// What an interruption leaves, if `step` is the last one that was sent, and what the operator must do.
fn state_after(step: SwitchStep) -> &'static str {
    match step {
        SwitchStep::Unspecified | SwitchStep::CatchUp => {
            "this command has stopped no writes, and both sites are as they were before it"
        }
        SwitchStep::Stop | SwitchStep::Abort | SwitchStep::ForceAbort => {
            "it may be that NO SITE ACCEPTS WRITES. Repeat this command, or abort the switch by adding --abort"
        }
        SwitchStep::HandOver | SwitchStep::TakeOver => {
            "the first site accepts no writes, and it may be that NO SITE DOES. Repeat this command to complete the switch"
        }
    }
}

fn step_text(step: SwitchStep) -> &'static str {
    match step {
        SwitchStep::Unspecified | SwitchStep::CatchUp => "waiting for the standby",
        SwitchStep::Stop => "stopping the writes",
        SwitchStep::HandOver | SwitchStep::TakeOver => "releasing the standby",
        SwitchStep::Abort | SwitchStep::ForceAbort => "aborting the switch",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_switch_waits_only_for_a_site_that_is_becoming_its_standby() {
        for (id, standby, successor, expected) in [
            ("a", "b:1", None, None),
            ("", "b:1", None, Some(true)),
            ("b", "b:1", Some("a"), Some(true)),
            ("b", "", Some("a"), Some(true)),
            ("b", "b:1", None, Some(false)),
            ("b", "", None, Some(false)),
        ] {
            let site_switch = successor.map(|id| pb::SiteSwitch { successor_id: id.into(), ..Default::default() });
            let site = pb::Site { cluster_id: id.into(), standby: standby.into(), site_switch, ..Default::default() };
            assert_eq!(obstacle("a", &site).map(|(_, may_end)| may_end), expected, "{site:?}");
        }
    }
}
