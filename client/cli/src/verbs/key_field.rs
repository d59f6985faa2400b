//! `key-field` and `erase`: the field by which a stream indexes its entries, and the deletion of one key.

use std::time::Duration;

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use millstream_client::proto::{EraseKeyRequest, GetKeyFieldRequest, GetKeyFieldResponse, SetKeyFieldRequest};
use millstream_client::{Client, ErrorReason};
use millstream_text::escape::{self, bytes_as_json, bytes_as_text};
use millstream_text::size;
use serde_json::json;

use crate::confirm;
use crate::error::CliError;
use crate::output::{Output, say};

/// Time between two questions about the progress of an index, and how many of them lead to one message.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
const POLLS_PER_MESSAGE: u32 = 50;

/// Sets the field by which a stream indexes its entries, for `range --key`, `append --key-last-id` and `erase` (XKEYFIELD)
///
/// It creates a missing stream, and waits until an existing one is indexed; that continues if you interrupt the command. Without FIELD,
/// it shows the key field and the progress.
#[derive(Args)]
pub(crate) struct KeyField {
    /// The stream
    stream: String,
    /// The name of the field
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    field: Option<String>,
    /// Remove the key field and its index
    #[arg(long, conflicts_with = "field")]
    off: bool,
}

impl KeyField {
    pub(crate) async fn run(self, client: &Client, out: &mut Output) -> Result<(), CliError> {
        let Self { stream, field, off } = self;
        let is_set = field.is_some();
        if is_set || off {
            let key_field = field.unwrap_or_default().into();
            client
                .call(SetKeyFieldRequest { stream: stream.clone(), key_field, create_stream: is_set, request: None })
                .await?;
        }
        let mut polls = 0;
        loop {
            let info = client.call(GetKeyFieldRequest { stream: stream.clone(), options: None }).await?;
            let (true, Some(indexed)) = (is_set, info.indexed) else { return print(&info, out) };
            polls += 1;
            if polls % POLLS_PER_MESSAGE == 0 {
                say(format_args!("indexed {indexed} of {} entries", info.length));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

fn print(info: &GetKeyFieldResponse, out: &mut Output) -> Result<(), CliError> {
    let GetKeyFieldResponse { key_field, indexed, length, index_bytes, .. } = info;
    let field = Some(key_field).filter(|field| !field.is_empty());
    let mut lines =
        vec![format!("{:<16}{}", "key field", field.map_or_else(|| "none".to_owned(), |it| bytes_as_text(it)))];
    let state = match indexed {
        Some(indexed) => format!("not ready: {indexed} of {length} entries"),
        None => format!("ready, {}", size::format(*index_bytes)),
    };
    lines.extend(field.map(|_| format!("{:<16}{state}", "index")));
    let json = json!({
        "key_field": field.map(|field| bytes_as_json(field)),
        "ready": field.is_some() && indexed.is_none(),
        "indexed": indexed,
        "length": length,
        "index_bytes": index_bytes,
    });
    Ok(out.result(lines.join("\n"), json)?)
}

/// Deletes all entries with a value of the key field, with their retries, dead letters and scheduled entries (XERASE)
///
/// The text stays in the nodes' files until `deletions finalize`.
#[derive(Args)]
pub(crate) struct Erase {
    /// The stream, which must have a key field
    stream: String,
    /// The value of the key field
    key: String,
    /// Do not ask for confirmation
    #[arg(long)]
    yes: bool,
}

impl Erase {
    pub(crate) async fn run(self, client: &Client, out: &mut Output) -> Result<(), CliError> {
        let Self { stream, key, yes } = self;
        // The store treats a missing stream as empty, so a wrong name would look like a success.
        let found = client.call(GetKeyFieldRequest { stream: stream.clone(), options: None }).await;
        let missing = found.err().filter(|error| error.reason() == Some(ErrorReason::StreamNotFound));
        let question = format!("Erase all entries of the key {key} from {stream}?");
        match if yes { Some(true) } else { confirm::ask(&escape::line(&question))? } {
            Some(true) => {}
            Some(false) => return Err(CliError::Usage("nothing was erased".to_owned())),
            None => return Err(CliError::Usage("nothing was erased: use --yes to erase the key".to_owned())),
        }
        let request = EraseKeyRequest { stream, key: key.into(), request: None };
        let (mut erased, mut more) = (0, true);
        while more {
            let step = client.call(request.clone()).await?;
            (erased, more) = (erased + step.erased, step.more);
        }
        if let Some(error) = missing {
            say("if the stream was deleted by mistake, `recover --merge` now leaves the key out");
            return Err(error.into());
        }
        Ok(out.result(format!("erased {erased}"), json!({ "erased": erased }))?)
    }
}
