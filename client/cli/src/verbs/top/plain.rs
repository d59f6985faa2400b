//! The output of `top` for pipes and files.

use std::io;

use futures::StreamExt;
use millstream_text::time::{self, Zone};

use super::overview::Overview;
use super::source::Source;
use crate::clock;
use crate::error::CliError;
use crate::output::{Format, Output};

/// Prints an update after each interval, `iterations` times or without end.
///
/// # Errors
///
/// Those of [`Overview::record`] and of writing, and the error of the last update.
pub(super) async fn run(
    source: &Source<'_>,
    mut overview: Overview,
    iterations: Option<u64>,
    format: Format,
    out: &mut Output,
) -> Result<(), CliError> {
    let mut ticks = source.ticks();
    for _ in 0..iterations.unwrap_or(u64::MAX) {
        ticks.next().await;
        let (nodes, users, groups) = tokio::join!(source.nodes(), source.users(), source.groups());
        overview.nodes = nodes;
        overview.users.record(users);
        overview.record(groups)?;
        match format {
            Format::Text => print_text(&overview, out)?,
            Format::Json => out.json(overview.as_json())?,
        }
        out.flush()?;
    }
    overview.error.map_or(Ok(()), |error| Err(error.into()))
}

fn print_text(overview: &Overview, out: &mut Output) -> io::Result<()> {
    let mut head = vec![time::format(clock::now_ms(), Zone::Local)];
    head.extend(overview.summary());
    head.extend(overview.problems().into_iter().map(|problem| format!("WARNING: {problem}")));
    let groups = match overview.no_groups() {
        Some(line) => vec![line],
        None => overview.groups.as_ref().map(|groups| groups.table().lines().collect()).unwrap_or_default(),
    };
    let mut parts =
        [head, overview.node_lines(), overview.users.lines(), groups].into_iter().filter(|lines| !lines.is_empty());
    parts.try_for_each(|lines| out.text(&format!("{}\n", lines.join("\n"))))
}
