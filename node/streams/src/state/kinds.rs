//! The list of all kinds of rows. Each kind is declared beside the type that it stores; node/storage/README.md shows their keys.
//!
//! Kind 239 is reserved for the node's store.

use std::fmt;

use bytes::Bytes;

use super::State;
use super::garbage::ObsoleteBlocksKey;
use super::meta::{MetaKey, RulesKey, VersionKey};
use crate::cluster::expectations::ExpectationsKey;
use crate::cluster::nodes::NodeKey;
use crate::cluster::origin::OriginKey;
use crate::cluster::request_keys::RequestKeysKey;
use crate::cluster::sessions::{RepliesKey, SessionKey};
use crate::cluster::users::UserKey;
use crate::encoding::block::BodyKey;
use crate::encoding::codec::DecodeError;
use crate::encoding::row::{DeletedKey, RowError, RowKey, RowKind};
use crate::keyspace::defaults::DefaultsKey;
use crate::keyspace::restore::KeyspaceBuilder;
use crate::quotas::QuotaKey;
use crate::stream::entries::BlockIndexKey;
use crate::stream::entries::key_index::{JournalKey, ObsoleteKey, PageKey};
use crate::stream::entries::segment_records::SegmentKey;
use crate::stream::finished_ranges::FinishedKey;
use crate::stream::group::limits::PolicyKey;
use crate::stream::group::note::NoteKey;
use crate::stream::group::pending::PendingKey;
use crate::stream::group::turns::BucketKey;
use crate::stream::group::unread::deferred_ids::DeferredIdsKey;
use crate::stream::group::unread::{DeferredKey, WaitingKey};
use crate::stream::group::{ConsumerKey, GroupKey};
use crate::stream::producers::ProducersKey;
use crate::stream::rows::StreamKey;
use crate::stream::schedule::{NamedKey, ScheduledKey};
use crate::value::rows::{HeadKey, PartKey, ValueKey, ValuesKey};

/// A state that is being restored, after its meta row.
pub(super) struct Builder {
    pub(super) state: State,
    pub(super) keyspace: KeyspaceBuilder,
}

macro_rules! kinds {
    ($($kind:ident => $restore:expr;)*) => {
        /// The names of the fields of a kind; see [`RowKind::FIELDS`].
        #[deny(unreachable_patterns, reason = "two kinds must not have the same number")]
        pub(super) fn field_names(kind: u8) -> &'static [&'static str] {
            match kind {
                $($kind::NUMBER => $kind::FIELDS,)*
                _ => &[],
            }
        }

        /// Decodes the key of a row and passes the row to `builder`, if there is one. Returns `None` if the key is not valid.
        pub(super) fn restore(builder: Option<&mut Builder>, key: &RowKey, row: Bytes) -> Option<Result<(), RowError>> {
            match key.kind() {
                $($kind::NUMBER => {
                    let restore: fn(&mut Builder, $kind, Bytes) -> Result<(), RowError> = $restore;
                    let key = $kind::decode(key)?;
                    Some(builder.map_or(Ok(()), |builder| restore(builder, key, row)))
                })*
                _ => None,
            }
        }

        impl fmt::Debug for RowKey {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                $(if let Some(key) = $kind::decode(self) {
                    return key.fmt(f);
                })*
                write!(f, "RowKey({:02x?})", self.as_bytes())
            }
        }
    };
}

kinds! {
    MetaKey => |_, _, _| Err("a second meta row".to_owned().into());
    NodeKey => |builder, key, row| Ok(builder.state.nodes.restore(key, &row)?);
    StreamKey => |builder, key, row| builder.keyspace.add_stream(key, &row);
    BlockIndexKey => |builder, key, row| builder.keyspace.add_block(key, &row);
    GroupKey => |builder, key, row| builder.keyspace.add_group(key, &row);
    ConsumerKey => |builder, key, row| builder.keyspace.add_consumer(key, &row);
    PendingKey => |builder, key, row| builder.keyspace.add_pending(key, &row);
    SessionKey => |builder, key, row| within("session", key.session, builder.state.sessions.restore(key, &row));
    RepliesKey => |builder, key, row| within("session", key.session, builder.state.sessions.restore_page(key, &row));
    ProducersKey => |builder, key, row| builder.keyspace.add_producers(key, row);
    DeletedKey => |builder, key, _| builder.keyspace.add_deleted(key);
    ObsoleteBlocksKey => |_, _, _| Ok(());
    UserKey => |builder, key, row| within("user", key.name.clone(), builder.state.users.restore(key, &row));
    PolicyKey => |builder, key, row| builder.keyspace.add_policy(key, &row);
    NoteKey => |builder, key, row| builder.keyspace.add_note(key, &row);
    ScheduledKey => |builder, key, row| builder.keyspace.add_scheduled(key, &row);
    ValueKey => |builder, key, row| Ok(builder.keyspace.values.add_value(key, &row)?);
    OriginKey => |builder, _, row| {
        builder.state.origin = Some(OriginKey::decode_value(&row)?);
        Ok(())
    };
    ValuesKey => |builder, _, row| Ok(builder.keyspace.values.add_settings(&row)?);
    HeadKey => |builder, key, row| Ok(builder.keyspace.values.add_head(key, &row)?);
    PartKey => |builder, key, row| Ok(builder.keyspace.values.add_part(key, &row)?);
    BucketKey => |builder, key, row| builder.keyspace.add_bucket(key, &row);
    SegmentKey => |builder, key, row| builder.keyspace.add_segment(key, &row);
    RulesKey => |builder, _, row| {
        builder.state.stored_rules = Some(RulesKey::decode_value(&row)?.rules);
        Ok(())
    };
    RequestKeysKey => |builder, key, row| Ok(builder.state.sessions.restore_keys(key, &row)?);
    WaitingKey => |builder, key, row| builder.keyspace.add_waiting(key, &row);
    DeferredKey => |builder, key, row| builder.keyspace.add_deferred(key, &row);
    DefaultsKey => |builder, key, row| builder.keyspace.add_defaults(key, &row);
    ExpectationsKey => |builder, _, row| {
        builder.state.expectations = Some(ExpectationsKey::decode_value(&row)?.into());
        Ok(())
    };
    FinishedKey => |builder, key, row| builder.keyspace.add_finished(key, &row);
    DeferredIdsKey => |builder, key, row| builder.keyspace.add_deferred_ids(key, &row);
    VersionKey => |builder, _, row| {
        builder.state.version = Some(VersionKey::decode_value(&row)?.version);
        Ok(())
    };
    PageKey => |builder, key, row| builder.keyspace.add_key_page(key, &row);
    JournalKey => |builder, key, row| builder.keyspace.add_key_journal(key, &row);
    NamedKey => |builder, key, row| builder.keyspace.add_named_schedule(key, &row);
    QuotaKey => |builder, key, row| {
        builder.keyspace.quotas.insert(key.prefix, QuotaKey::decode_value(&row)?);
        Ok(())
    };
    ObsoleteKey => |builder, key, row| builder.keyspace.add_obsolete_ids(key, &row);
    BodyKey => |_, _, _| Ok(());
}

/// Adds the object to which a row belongs to an error.
fn within(what: &str, name: impl fmt::Debug, restored: Result<(), DecodeError>) -> Result<(), RowError> {
    restored.map_err(|error| format!("{what} {name:?}: {error}").into())
}
