//! `explain`: why an entry or a group is where it is.

use clap::Args;
use millstream_client::{Client, EntryId, Explanation};
use millstream_text::escape;
use serde_json::json;

use crate::error::CliError;
use crate::output::Output;
use crate::parse;

/// Explains why an entry is not processed, or whether a group is catching up, and names the next step
///
/// The wording can change; programs should use `finding` in the JSON output.
#[derive(Args)]
pub(crate) struct Explain {
    /// The stream
    stream: String,
    /// The consumer group
    group: String,
    /// The entry [default: explain the group]
    #[arg(value_parser = parse::id)]
    id: Option<EntryId>,
}

impl Explain {
    pub(crate) async fn run(self, client: &Client, out: &mut Output) -> Result<(), CliError> {
        let Self { stream, group, id } = self;
        let explanation = match id {
            Some(id) => client.explain_entry(&stream, &group, id).await?,
            None => client.explain_group(&stream, &group).await?,
        };
        let json = json!({
            "stream": stream,
            "group": group,
            "id": id.map(|id| id.to_string()),
            "finding": explanation.finding.name(),
            "sentences": explanation.sentences,
            "next_step": explanation.next_step,
            "consumer": explanation.consumer,
            "related_id": explanation.related_id.map(|id| id.to_string()),
            "delivery_count": explanation.delivery_count,
        });
        Ok(out.result(lines(&explanation).join("\n"), json)?)
    }
}

/// An escaped line for each sentence, then the next step after an empty line.
pub(crate) fn lines(explanation: &Explanation) -> Vec<String> {
    let mut lines: Vec<String> = explanation.sentences.iter().map(|text| escape::line(text).into_owned()).collect();
    if !explanation.next_step.is_empty() {
        lines.extend([String::new(), format!("Next step: {}", escape::line(&explanation.next_step))]);
    }
    lines
}
