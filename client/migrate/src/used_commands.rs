//! Finds the commands that the clients of the source have used, and that Millstream lacks.

use std::collections::BTreeMap;

use millstream_streams::redis::{CommandSpec, Execution, table};
use serde_json::json;

use crate::error::{Error, Result, printable};
use crate::migration::Migration;
use crate::net::commands::command;
use crate::net::info::Info;
use crate::net::link::Link;
use crate::report::{Finding, Subject};
use crate::retry::retry;

/// The nodes of a cluster exchange this command, so no application needs it.
const IGNORED: &str = "restore-asking";

/// Finds a command of Millstream by its name in INFO or CLIENT LIST, such as `xadd` or `xgroup|create`.
pub(crate) fn find(name: &str) -> Option<&'static CommandSpec> {
    let found = match name.split_once('|') {
        Some((command, subcommand)) => table::find(command.as_bytes(), Some(subcommand.as_bytes())),
        None => table::find(name.as_bytes(), None),
    };
    found.filter(|spec| !matches!(spec.execution, Execution::GrpcOnly))
}

/// Prints each command, and returns their number. They do not affect the exit code, because the statistics also count other
/// applications, and calls that were made long ago.
pub(crate) async fn report_unsupported(migration: &Migration<'_>) -> Result<usize> {
    let report = &migration.context.report;
    let commands = match retry(migration.context.timeout, async |_| unsupported(migration).await).await {
        Err(Error::Rejected(cause)) => {
            report.finding(Finding::Note, Subject::Server, &format!("cannot read INFO commandstats: {cause}"))?;
            return Ok(0);
        }
        outcome => outcome?,
    };
    for (name, calls) in &commands {
        let name = printable(name.replace('|', " ").to_uppercase().as_bytes());
        let text =
            format!("unsupported command: Millstream lacks {name}, and the source has counted {calls} calls of it");
        report.event("unsupported_command", &text, json!({ "command": name, "calls": calls }))?;
    }
    Ok(commands.len())
}

/// The number of calls, by the name of the command.
async fn unsupported(migration: &Migration<'_>) -> Result<BTreeMap<String, u64>> {
    let mut commands = BTreeMap::<String, u64>::new();
    for server in migration.writable_servers().await? {
        let [statistics] = server.call(command!["INFO", "commandstats"]).await?;
        for (name, calls) in Info::of(&statistics)?.command_calls() {
            if 0 < calls && find(name).is_none() && name != IGNORED && !is_administrative(&server, name).await? {
                let total = commands.entry(name.to_owned()).or_default();
                *total = total.saturating_add(calls);
            }
        }
    }
    Ok(commands)
}

/// Whether the command is for operators, replicas or the provider of the service. False if the server does not say.
async fn is_administrative(server: &Link, name: &str) -> Result<bool> {
    let has_flag = async {
        let [reply] = server.call(command!["COMMAND", "INFO", name]).await?;
        let [description] = reply.element().first()?;
        let [_, _, flags] = description.first()?;
        Ok(flags.items()?.strings()?.contains(&b"admin".as_slice()))
    };
    match has_flag.await {
        Err(Error::Rejected(_)) => Ok(false),
        outcome => outcome,
    }
}
