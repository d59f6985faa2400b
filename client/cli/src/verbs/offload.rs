//! `offload`: how much of a stream stays on the nodes.

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt;
use std::time::Duration;

use clap::Args;
use millstream_client::Client;
use millstream_client::proto::admin as pb;
use millstream_text::{duration, size};
use serde_json::json;

use super::archive::call;
use crate::error::CliError;
use crate::output::Output;

/// Moves the old entries of a stream to the object store of the archive, where they stay readable. The flags replace both limits;
/// without flags, it shows where the entries are
#[derive(Args)]
pub(crate) struct Offload {
    /// The stream
    stream: OsString,
    /// The Redis database of the stream
    #[arg(long, value_name = "N", default_value_t = 0)]
    db: u32,
    /// Keep the newest entries up to this size on the nodes, such as 256MiB
    #[arg(long, value_name = "SIZE", value_parser = size::parse)]
    keep_bytes: Option<u64>,
    /// Keep the entries up to this age on the nodes, such as 7d
    #[arg(long, value_name = "TIME", value_parser = crate::parse::milliseconds)]
    keep_age: Option<Duration>,
    /// Bring all entries back to the nodes
    #[arg(long, conflicts_with_all = ["keep_bytes", "keep_age"])]
    off: bool,
}

impl Offload {
    pub(crate) async fn run(self, client: &Client, out: &mut Output) -> Result<(), CliError> {
        let max_age_ms = self.keep_age.map(|age| u64::try_from(age.as_millis()).unwrap_or(u64::MAX));
        let limits = pb::LocalLimits { max_age_ms, max_bytes: self.keep_bytes };
        let limits = (self.off || limits != pb::LocalLimits::default()).then_some(limits);
        let request = pb::ConfigureOffloadRequest { stream: self.stream.into_vec().into(), database: self.db, limits };
        let pb::OffloadInfo { limits, local_entries, local_bytes, offloaded_entries, offloaded_bytes, segments } =
            call(client, request).await?;
        let pb::LocalLimits { max_age_ms, max_bytes } = limits.unwrap_or_default();
        let kept: Vec<_> = max_bytes.map(size::format).into_iter().chain(max_age_ms.map(duration::exact)).collect();
        let setting = match (kept.is_empty(), segments) {
            (true, 0) => "offloading is off".to_owned(),
            (true, _) => "offloading is off, and the entries are returning to the nodes".to_owned(),
            (false, _) => format!("entries beyond the newest {} move to the object store", kept.join(" or ")),
        };
        let (local, offloaded) = (size::format(local_bytes), size::format(offloaded_bytes));
        let text = format!(
            "{setting}\nlocal: {local_entries} entries, {local}\noffloaded: {offloaded_entries} entries, {offloaded}"
        );
        let json = json!({
            "keep_bytes": max_bytes,
            "keep_age_ms": max_age_ms,
            "local_entries": local_entries,
            "local_bytes": local_bytes,
            "offloaded_entries": offloaded_entries,
            "offloaded_bytes": offloaded_bytes,
            "segments": segments,
        });
        Ok(out.result(text, json)?)
    }
}
