//! `quota set|list|delete`.

use clap::{ArgGroup, Subcommand};
use millstream_client::Client;
use millstream_proto::v1 as pb;
use millstream_text::escape::{bytes_as_json, bytes_as_text};
use millstream_text::{number, size};
use serde_json::json;

use crate::error::CliError;
use crate::output::{Format, Output};
use crate::table::Align::{Left, Right};
use crate::table::Table;

#[derive(Subcommand)]
pub(crate) enum QuotaVerb {
    /// Creates the quota for a prefix, or changes some of its limits; it deletes no data (XQUOTA SET)
    ///
    /// The limits that you omit stay as they are. The value none removes a limit.
    #[command(group(ArgGroup::new("limit").required(true).multiple(true)))]
    Set {
        /// The beginning of the keys, such as shop: (it also covers {shop:orders}, and applies in all databases)
        #[arg(value_parser = crate::text_form::of_all_databases)]
        prefix: String,
        /// The size of the values and of the streams with their groups and schedules, such as 10GiB
        #[arg(long, value_name = "SIZE", group = "limit", value_parser = |text: &str| limit(text, size::parse))]
        max_bytes: Option<Limit>,
        /// The size of all that stays in memory, which the entries of streams do not, such as 256MiB
        #[arg(long, value_name = "SIZE", group = "limit", value_parser = |text: &str| limit(text, size::parse))]
        max_memory: Option<Limit>,
        /// The number of keys of all types
        #[arg(long, value_name = "N", group = "limit", value_parser = |text: &str| limit(text, str::parse))]
        max_keys: Option<Limit>,
    },
    /// Lists the quotas, and what their keys use (XQUOTA LIST)
    List,
    /// Deletes the quota for a prefix (XQUOTA DEL)
    Delete {
        /// The prefix, as `quota list` prints it
        prefix: String,
    },
}

/// The value of a flag; `None` removes the limit.
#[derive(Clone, Copy)]
pub(crate) struct Limit(Option<u64>);

fn limit<E>(text: &str, parse: fn(&str) -> Result<u64, E>) -> Result<Limit, E> {
    Ok(Limit(if text == "none" { None } else { Some(parse(text)?) }))
}

impl QuotaVerb {
    pub(crate) async fn run(self, client: &Client, out: &mut Output) -> Result<(), CliError> {
        match self {
            Self::Set { prefix, max_bytes, max_memory, max_keys } => {
                let find = async || Ok::<_, CliError>(list(client).await?.into_iter().find(|it| it.prefix == prefix));
                let old = find().await?.and_then(|info| info.quota).unwrap_or_default();
                let quota = Some(pb::Quota {
                    max_bytes: max_bytes.map_or(old.max_bytes, |limit| limit.0),
                    max_memory_bytes: max_memory.map_or(old.max_memory_bytes, |limit| limit.0),
                    max_keys: max_keys.map_or(old.max_keys, |limit| limit.0),
                });
                client.call(pb::SetQuotaRequest { prefix: prefix.clone().into(), quota, request: None }).await?;
                print(find().await?.as_slice(), out)
            }
            Self::List => print(&list(client).await?, out),
            Self::Delete { prefix } => {
                let deleted =
                    client.call(pb::DeleteQuotaRequest { prefix: prefix.into(), request: None }).await?.deleted;
                let text = if deleted { "deleted" } else { "this prefix has no quota" };
                Ok(out.result(text, json!({ "deleted": deleted }))?)
            }
        }
    }
}

async fn list(client: &Client) -> Result<Vec<pb::QuotaInfo>, CliError> {
    Ok(client.call(pb::ListQuotasRequest::default()).await?.quotas)
}

fn print(quotas: &[pb::QuotaInfo], out: &mut Output) -> Result<(), CliError> {
    if out.format() == Format::Json {
        for info in quotas {
            let pb::Quota { max_bytes, max_memory_bytes, max_keys } = info.quota.unwrap_or_default();
            out.json(json!({
                "prefix": bytes_as_json(&info.prefix),
                "bytes": info.bytes,
                "max_bytes": max_bytes,
                "memory_bytes": info.memory_bytes,
                "max_memory_bytes": max_memory_bytes,
                "keys": info.keys,
                "max_keys": max_keys,
                "counting": info.counting,
            }))?;
        }
        return Ok(());
    }
    let amount = |used, max: Option<u64>, format: fn(u64) -> String| match max {
        Some(max) => format!("{} of {}", format(used), format(max)),
        None => format(used),
    };
    let row = |info: &pb::QuotaInfo| {
        let quota = info.quota.unwrap_or_default();
        [
            bytes_as_text(&info.prefix),
            amount(info.bytes, quota.max_bytes, size::format),
            amount(info.memory_bytes, quota.max_memory_bytes, size::format),
            amount(info.keys, quota.max_keys, number::grouped),
            if info.counting { "still counting" } else { "" }.to_owned(),
        ]
    };
    let titles = [("prefix", Left), ("size", Right), ("memory", Right), ("keys", Right), ("", Left)];
    Ok(out.text_table(&Table::new(titles, quotas.iter().map(row)))?)
}
