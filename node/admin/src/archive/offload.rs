//! Sets how much of a stream stays local.

use millstream_node_replica::Freshness;
use millstream_node_service::audit::{Action, Effect};
use millstream_streams::redis::table;
use millstream_streams::{Key, LocalLimits, Offload, OffloadInfo, Refusal};

use crate::archive::check_readable;
use crate::{Admin, Caller, Result};

impl Admin {
    /// Replaces the limits of a stream if there are new ones, and returns where its entries are.
    pub async fn configure_offload(
        &self,
        caller: &Caller,
        stream: &Key,
        limits: Option<LocalLimits>,
    ) -> Result<OffloadInfo> {
        check_readable(caller, stream)?;
        if let Some(limits) = limits {
            caller.check(const { table::named("xcfgset") }, [stream.as_bytes()].into_iter())?;
            let detail = if limits == LocalLimits::default() { "off" } else { self.archive().map(|_| "on")? };
            let committed =
                self.service.internal().execute_for_node(&Offload::Configure(stream.clone(), limits).into()).await?;
            let action = Action::administrative("offload", detail).on_key(stream.clone());
            self.service.records().audit(caller, action, Effect::Done(Some(committed.log_index)));
        }
        self.service.barrier(Freshness::Linearizable).await?;
        Ok(self.offload_info(stream).ok_or_else(|| Refusal::StreamNotFound { stream: stream.clone() })?)
    }

    /// Where the entries of a stream are, in the state as it is.
    pub fn offload_info(&self, stream: &Key) -> Option<OffloadInfo> {
        self.replica.with_state(|state| state.offload_info(stream))
    }
}
