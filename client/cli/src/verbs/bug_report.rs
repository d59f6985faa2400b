//! `bug-report`: collects the facts of all nodes in one text file.

use std::fs::OpenOptions;
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use clap::Args;
use futures::future::join_all;
use millstream_client::Client;
use millstream_text::escape;
use serde_json::json;

use crate::error::CliError;
use crate::output::{Output, warn};
use crate::reach::Reach;
use crate::verbs::health::Health;
use crate::view::View;

/// Collects the status, configuration, metrics and recent log of all nodes in a text file, without secrets or entries
#[derive(Args)]
#[command(
    after_help = "The file has addresses, and the names of streams and groups. The exit code is 1 if it lacks a node."
)]
pub(crate) struct BugReport {
    /// The file, which must not exist; - is stdout
    file: PathBuf,
}

impl BugReport {
    pub(crate) async fn run(self, client: &Client, reach: &Reach, out: &mut Output) -> Result<(), CliError> {
        let view = View::when_reachable(client, reach).await?;
        view.require_status()?;
        let (text, missing) = collect(client, &view).await;
        if self.file == Path::new("-") {
            io::stdout().write_all(text.as_bytes())?;
        } else {
            let name = self.file.display().to_string();
            let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&self.file);
            let mut file = file.map_err(|error| CliError::Usage(format!("cannot create {name}: {error}")))?;
            file.write_all(text.as_bytes())?;
            let summary = format!("wrote {name}; it has addresses, and the names of streams and groups");
            out.result(summary, json!({ "file": name, "missing": missing }))?;
            out.flush()?;
        }
        for problem in &missing {
            warn(format_args!("the report lacks {}", escape::line(problem)));
        }
        if missing.is_empty() { Ok(()) } else { Err(CliError::Reported { exit_code: 1 }) }
    }
}

/// Returns the report, and each node that it lacks with the reason.
async fn collect(client: &Client, view: &View) -> (String, Vec<String>) {
    let nodes = view.lines();
    let answers = join_all(nodes.iter().map(async |node| match &node.report {
        Some(_) => client.bug_report(&node.address).await.map_err(|error| error.to_string()),
        None => Err(node.error.clone().unwrap_or_default()),
    }))
    .await;
    let mut text = section("command line", concat!("millstream ", env!("CARGO_PKG_VERSION")));
    text += &section("problems", &Health::problems(view).join("\n"));
    let mut missing = Vec::new();
    for (node, answer) in nodes.iter().zip(answers) {
        let name = match node.node_id {
            Some(id) => format!("node {id} at {}", node.address),
            None => format!("the node at {}", node.address),
        };
        if let Some(status) = &node.report {
            text += &section(&format!("{name}: status"), &format!("{status:#?}"));
        }
        match answer {
            Ok(sections) => {
                text.extend(sections.iter().map(|(title, body)| section(&format!("{name}: {title}"), body)))
            }
            Err(error) => missing.push(format!("{name}: {error}")),
        }
    }
    text += &section("missing nodes", &missing.join("\n"));
    (text, missing)
}

fn section(title: &str, body: &str) -> String {
    let body = if body.is_empty() { "none" } else { body.trim_end() };
    format!("===== {} =====\n{}\n\n", escape::line(title), escape::lines(body))
}
