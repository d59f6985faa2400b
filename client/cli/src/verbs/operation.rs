//! The verbs that are one operation of the store. They run alone or as lines of a batch.

use clap::Subcommand;
use millstream_client::Client;

use crate::error::CliError;
use crate::output::Output;
use crate::verb::Verb;
use crate::verbs::append;
use crate::verbs::groups;
use crate::verbs::info;
use crate::verbs::pending;
use crate::verbs::read;
use crate::verbs::settings;
use crate::verbs::streams;

#[derive(Subcommand)]
pub(crate) enum OperationVerb {
    Append(append::Append),
    Range(read::Range),
    Read(read::Read),
    Delete(streams::Delete),
    Cancel(streams::Cancel),
    Trim(streams::Trim),
    Info(info::Info),
    SetLastId(streams::SetLastId),
    Configure(settings::Configure),
    RecordIdempotency(streams::RecordIdempotency),
    DeleteStream(streams::DeleteStream),
    DeleteAll(streams::DeleteAll),
    /// Manages consumer groups
    #[command(subcommand)]
    Group(groups::Group),
    ReadGroup(groups::ReadGroup),
    #[command(flatten)]
    Pending(pending::PendingVerb),
}

impl OperationVerb {
    pub(crate) fn verb(&self) -> &dyn Verb {
        match self {
            Self::Append(verb) => verb,
            Self::Range(verb) => verb,
            Self::Read(verb) => verb,
            Self::Delete(verb) => verb,
            Self::Cancel(verb) => verb,
            Self::Trim(verb) => verb,
            Self::Info(verb) => verb,
            Self::SetLastId(verb) => verb,
            Self::Configure(verb) => verb,
            Self::RecordIdempotency(verb) => verb,
            Self::DeleteStream(verb) => verb,
            Self::DeleteAll(verb) => verb,
            Self::Group(verb) => verb,
            Self::ReadGroup(verb) => verb,
            Self::Pending(verb) => verb.verb(),
        }
    }

    /// Runs the verb alone, with all pages of a list.
    pub(crate) async fn run(self, client: &Client, out: &mut Output) -> Result<(), CliError> {
        match &self {
            Self::Append(append) if append.reads_file() => return append.append_lines(client, out).await,
            Self::Append(append) if append.is_conditional() => return append.append_conditionally(client, out).await,
            Self::Range(range) => return range.run(client, out).await,
            Self::Info(info) => return info.run(client, out).await,
            Self::Group(group) => {
                if let Some(list) = group.all_pages(client).await? {
                    return group.print(list, out);
                }
            }
            _ => {}
        }
        let verb = self.verb();
        verb.print(client.perform(verb.operation()?).await?, out)
    }
}
