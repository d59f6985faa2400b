//! `cluster release` and `cluster switch`.

use std::io::{self, IsTerminal};
use std::time::Duration;

use clap::Args;
use indicatif::ProgressBar;
use millstream_client::proto::admin::{self as pb, SwitchStep};
use millstream_client::{Client, ClientOptions, Error, Switched};
use millstream_escape as escape;
use serde_json::json;

use super::archive::{call, point_json, point_text};
use crate::error::CliError;
use crate::login::Login;
use crate::output::{Output, warn};
use crate::parse;

/// Lets a held cluster accept writes, aborts a switch, or turns a standby into a new cluster after the loss of the first site
#[derive(Args)]
pub(crate) struct Release {
    /// Do not ask for confirmation if the cluster that the standby follows may still accept writes
    #[arg(long)]
    yes: bool,
    /// Let a cluster accept writes although it has switched to its standby. Use this only if that standby is lost
    #[arg(long)]
    force: bool,
}

impl Release {
    pub(super) async fn run(self, client: &Client, out: &mut Output) -> Result<(), CliError> {
        let site = match client.site().await {
            // Version 0.4.0 lacks this call. The release repeats any other refusal.
            Err(Error::Refused { .. }) => pb::Site::default(),
            site => site?,
        };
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

    /// Without a terminal this only warns, because a script for the loss of a site must not stop here.
    fn confirm(&self, seen_ms: u64) -> Result<(), CliError> {
        warn(format_args!(
            "the cluster that this standby follows may have been alive {} s ago. If it still runs, both sites will accept writes; `millstream \
             cluster switch` avoids that, and loses nothing",
            seen_ms / 1_000
        ));
        if self.yes || !io::stdin().is_terminal() || !io::stderr().is_terminal() {
            return Ok(());
        }
        eprint!("Release the standby? [y/N] ");
        let mut answer = String::new();
        io::stdin().read_line(&mut answer)?;
        match answer.trim().to_ascii_lowercase().as_str() {
            "y" | "yes" => Ok(()),
            _ => Err(CliError::Usage("the standby was not released".to_owned())),
        }
    }
}

/// Moves the cluster to its standby without losing a write: stops the writes, waits for the standby, and releases it. Repeat the
/// command after an interruption, or abort it with `cluster release`
#[derive(Args)]
pub(crate) struct Switch {
    /// The nodes of the standby, separated by commas. The user and the TLS files are those for the cluster
    #[arg(long, required = true, value_delimiter = ',', value_parser = parse::endpoint, value_name = "HOST[:PORT]")]
    to: Vec<String>,
}

impl Switch {
    pub(super) async fn run(
        self,
        client: &Client,
        login: &Login,
        timeout: Duration,
        out: &mut Output,
    ) -> Result<(), CliError> {
        let connector = login.connector(&self.to)?;
        let standby = Client::connect(login.apply(ClientOptions {
            deadline: timeout,
            connector,
            ..ClientOptions::new(self.to)
        })?)?;
        let spinner = ProgressBar::new_spinner();
        let result = client.switch_to(&standby, |step| spinner.set_message(step_text(step))).await;
        spinner.finish_and_clear();
        let Switched { cluster_id, pause, .. } = result.map_err(|failure| {
            if failure.may_be_stopped {
                warn(format_args!(
                    "it may be that no site accepts writes: repeat this command, or abort it with `millstream cluster release` at the \
                     first site"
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

fn step_text(step: SwitchStep) -> &'static str {
    match step {
        SwitchStep::Unspecified | SwitchStep::CatchUp => "waiting for the standby",
        SwitchStep::Stop => "stopping the writes",
        SwitchStep::HandOver | SwitchStep::TakeOver => "releasing the standby",
        SwitchStep::Abort | SwitchStep::ForceAbort => "aborting the switch",
    }
}
