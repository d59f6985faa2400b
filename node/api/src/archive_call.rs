//! What the methods of `ArchiveService` share.

use bytes::Bytes;
use millstream_node_admin::{Admin, OnProgress};
use millstream_node_archive::{Point, Window};
use millstream_node_service::Caller;
use millstream_proto::admin::v1 as pb;
use millstream_streams::Key;
use millstream_streams::limits::DATABASES;

use super::errors::{ApiError, Result};

pub(super) struct Call {
    pub(super) admin: Admin,
    pub(super) caller: Caller,
    pub(super) request: Bytes,
    pub(super) on_progress: OnProgress,
}

pub(super) fn point(Point { log_index, unix_ms }: Point) -> Option<pb::RestorePoint> {
    Some(pb::RestorePoint { log_index, unix_ms })
}

pub(super) fn window(Window { first, last }: Window) -> pb::RestoreWindow {
    pb::RestoreWindow { first: point(first), last: point(last) }
}

pub(super) fn key(field: &str, database: u32, name: &[u8]) -> Result<Key> {
    let db = u8::try_from(database).ok().filter(|db| *db < DATABASES);
    let db = db.ok_or_else(|| ApiError::invalid("database", format!("must be less than {DATABASES}")))?;
    Key::from_bytes(db, name).map_err(|error| ApiError::invalid(field, error.to_string()))
}
