//! `millstream.v1.QuotaService`.

use bytes::Bytes;
use millstream_node_config::Limits;
use millstream_proto::v1 as pb;
use millstream_streams::{Answer, Blob, Command, Query, Quota, QuotaInfo, Reply, SetQuota};

use super::call::{Call, Rpcs, call, query_call, write_call};
use super::errors::{ApiError, Result};
use super::parse::required;
use super::response::Payloads;

pub(super) const RPCS: Rpcs = &[
    ("SetQuota", call::<pb::SetQuotaRequest>),
    ("DeleteQuota", call::<pb::DeleteQuotaRequest>),
    ("ListQuotas", call::<pb::ListQuotasRequest>),
];

impl Call for pb::SetQuotaRequest {
    write_call!("set_quota", pb::SetQuotaResponse);

    fn command(self, _: &Limits) -> Result<Command> {
        let pb::Quota { max_bytes, max_memory_bytes, max_keys } = required("quota", self.quota)?;
        let quota = Some(Quota { max_bytes, max_memory_bytes, max_keys });
        Ok(SetQuota { prefix: Blob::from(&self.prefix), quota }.into())
    }

    fn response(_: &Command, reply: Reply, _: &mut Payloads) -> Result<pb::SetQuotaResponse> {
        let Reply::QuotaSet(set) = reply else { return Err(ApiError::mismatched()) };
        Ok(pb::SetQuotaResponse { replaced: set.existed, ..Default::default() })
    }
}

impl Call for pb::DeleteQuotaRequest {
    write_call!("delete_quota", pb::DeleteQuotaResponse);

    fn command(self, _: &Limits) -> Result<Command> {
        Ok(SetQuota { prefix: Blob::from(&self.prefix), quota: None }.into())
    }

    fn response(_: &Command, reply: Reply, _: &mut Payloads) -> Result<pb::DeleteQuotaResponse> {
        let Reply::QuotaSet(set) = reply else { return Err(ApiError::mismatched()) };
        Ok(pb::DeleteQuotaResponse { deleted: set.existed, ..Default::default() })
    }
}

impl Call for pb::ListQuotasRequest {
    query_call!("list_quotas", pb::ListQuotasResponse);

    fn command(self, _: &Limits) -> Result<Command> {
        Ok(Query::Quotas {}.into())
    }

    fn response(_: &Command, reply: Reply, _: &mut Payloads) -> Result<pb::ListQuotasResponse> {
        let Reply::Answer(Answer::Quotas(quotas)) = reply else { return Err(ApiError::mismatched()) };
        Ok(pb::ListQuotasResponse { header: None, quotas: quotas.into_iter().map(message).collect() })
    }
}

fn message(QuotaInfo { prefix, quota, usage, is_counting }: QuotaInfo) -> pb::QuotaInfo {
    let Quota { max_bytes, max_memory_bytes, max_keys } = quota;
    pb::QuotaInfo {
        prefix: Bytes::from(&prefix),
        quota: Some(pb::Quota { max_bytes, max_memory_bytes, max_keys }),
        bytes: usage.bytes,
        memory_bytes: usage.memory_bytes,
        keys: usage.keys,
        counting: is_counting,
    }
}
