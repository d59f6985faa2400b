//! The methods of `ArchiveService` that lead from a mistake back to the data.

use bytes::Bytes;
use millstream_node_admin::{HistoryEvent, Recovery, Source, Undo, Undone, UndoneKey};
use millstream_node_archive::Until;
use millstream_proto::admin::v1 as pb;
use millstream_proto::admin::v1::key_selection::Keys;
use millstream_proto::admin::v1::recover_key_request::Before;
use millstream_streams::undo::Selection;
use prost::Message;

use super::archive_call::{Call, key, point, window};
use super::call::Encoded;
use super::codec::decode;
use super::errors::{ApiError, Result};

fn archive(source: Option<pb::ArchiveSource>) -> Source {
    let pb::ArchiveSource { location, cluster_id } = source.unwrap_or_default();
    let [location, cluster_id] = [location, cluster_id].map(|text| Some(text).filter(|text| !text.is_empty()));
    Source { location, cluster_id }
}

fn selection_message(selection: Selection) -> pb::KeySelection {
    let (db, keys) = match selection {
        Selection::Key(key) => (key.db(), Keys::Key(Bytes::copy_from_slice(key.as_bytes()))),
        Selection::Pattern(db, pattern) => (db, Keys::Pattern(Bytes::copy_from_slice(&pattern))),
        Selection::Command => (0, Keys::OfCommand(true)),
    };
    pb::KeySelection { database: db.into(), keys: Some(keys) }
}

pub(super) async fn get_history(call: Call) -> Result<Encoded> {
    let pb::GetHistoryRequest { key: name, database, since_unix_ms, all_keys, source } = decode(call.request)?;
    let key = (!all_keys).then(|| key("key", database, &name)).transpose()?;
    let (history, records) =
        call.admin.history(&call.caller, key, since_unix_ms, &archive(source), call.on_progress).await?;
    let events = history.events.into_iter().zip(records).map(|(event, record)| {
        let undo = event.undo().map(selection_message);
        let HistoryEvent { at, command, effect, key, keys, removed, commands, .. } = event;
        let (user, address) = record.map(|record| (record.user, record.address)).unwrap_or_default();
        let (key, database) = (Bytes::copy_from_slice(key.as_bytes()), key.db().into());
        pb::HistoryEvent {
            at: point(at),
            command,
            effect: effect.to_owned(),
            removed,
            commands,
            user,
            address,
            key,
            database,
            keys,
            undo,
        }
    });
    let result = pb::History {
        events: events.collect(),
        omitted: history.omitted,
        searched: history.searched.into_iter().map(window).collect(),
        problems: history.problems,
        exists: history.last.is_some(),
        all_keys,
    };
    Ok(pb::GetHistoryResponse { progress: None, result: Some(result) }.encode_to_vec())
}

pub(super) async fn recover_key(call: Call) -> Result<Encoded> {
    let pb::RecoverKeyRequest { key: name, database, target, before, source: location } = decode(call.request)?;
    let source = key("key", database, &name)?;
    let target = key("target", database, &target.unwrap_or(name))?;
    let until = match before.ok_or_else(|| ApiError::invalid("before", "a time or a log index is needed"))? {
        Before::BeforeUnixMs(unix_ms) => Until::BeforeTime(unix_ms),
        Before::BeforeLogIndex(index) => Until::BeforeIndex(index),
    };
    let Recovery { from, summary, was_present, notes } =
        call.admin.recover(&call.caller, source, &target, until, &archive(location), call.on_progress).await?;
    let key_type = summary.kind.name().to_owned();
    let result = pb::Recovery {
        from: point(from),
        key_type,
        length: summary.length,
        groups: summary.groups,
        was_present,
        notes,
    };
    Ok(pb::RecoverKeyResponse { progress: None, result: Some(result) }.encode_to_vec())
}

pub(super) async fn undo(call: Call) -> Result<Encoded> {
    let pb::UndoRequest { selection, before, merge, dry_run, source } = decode(call.request)?;
    let pb::KeySelection { database, keys } = selection.unwrap_or_default();
    let selection = match keys {
        Some(Keys::Key(name)) => Selection::Key(key("key", database, &name)?),
        Some(Keys::Pattern(pattern)) => {
            Selection::Pattern(key("pattern", database, &pattern)?.db(), pattern[..].into())
        }
        Some(Keys::OfCommand(true)) => Selection::Command,
        Some(Keys::OfCommand(false)) | None => {
            return Err(ApiError::invalid("selection", "a key, a pattern or of_command is needed"));
        }
    };
    let before = match before.ok_or_else(|| ApiError::invalid("before", "a time or a log index is needed"))? {
        pb::undo_request::Before::BeforeUnixMs(unix_ms) => Until::BeforeTime(unix_ms),
        pb::undo_request::Before::BeforeLogIndex(index) => Until::BeforeIndex(index),
    };
    let undo = Undo { selection, before, may_merge: merge, is_dry_run: dry_run, source: archive(source) };
    let Undone { keys, recovered, merged, unchanged, conflicts, .. } =
        call.admin.undo(&call.caller, undo, call.on_progress).await?;
    let keys = keys.into_iter().map(|UndoneKey { key, kind, log_index, outcome, restored, notes }| pb::UndoneKey {
        key: Bytes::copy_from_slice(key.as_bytes()),
        database: key.db().into(),
        key_type: kind.name().to_owned(),
        log_index,
        outcome: outcome.name().to_owned(),
        restored,
        notes,
    });
    let result = pb::Undone { keys: keys.collect(), recovered, merged, unchanged, conflicts };
    Ok(pb::UndoResponse { progress: None, result: Some(result) }.encode_to_vec())
}
