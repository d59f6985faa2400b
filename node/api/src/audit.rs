//! `ArchiveService.ListAuditRecords`.

use millstream_node_admin::{AuditRecord, AuditRecords};
use millstream_proto::admin::v1 as pb;
use prost::Message;

use super::archive_call::Call;
use super::call::Encoded;
use super::codec::decode;
use super::errors::{ApiError, Result};

const COUNT_DEFAULT: u32 = 100;
const COUNT_MAX: u32 = 1_000;

pub(super) async fn list(call: Call) -> Result<Encoded> {
    let pb::ListAuditRecordsRequest { since_unix_ms, before_unix_ms, count } = decode(call.request)?;
    let count = match count {
        0 => COUNT_DEFAULT,
        1..=COUNT_MAX => count,
        _ => return Err(ApiError::invalid("count", format!("must be at most {COUNT_MAX}"))),
    };
    let period = since_unix_ms..if before_unix_ms == 0 { u64::MAX } else { before_unix_ms };
    if period.is_empty() {
        return Err(ApiError::invalid("before_unix_ms", "must be later than since_unix_ms"));
    }
    let AuditRecords { records, more_before_ms } =
        call.admin.audit_records(&call.caller, period, count as usize).await?;
    let result =
        pb::AuditRecords { records: records.into_iter().map(record).collect(), more: more_before_ms.is_some() };
    Ok(pb::ListAuditRecordsResponse { progress: None, result: Some(result) }.encode_to_vec())
}

fn record(record: AuditRecord) -> pb::AuditRecord {
    pb::AuditRecord {
        unix_ms: record.unix_ms,
        user: record.user,
        address: record.address,
        protocol: record.protocol,
        command: record.command,
        key: record.key,
        database: record.db.map(u32::from),
        detail: record.detail,
        removed: record.removed,
        log_index: record.log_index,
        outcome: record.outcome,
        omitted: record.omitted,
        keys: record.keys,
    }
}
