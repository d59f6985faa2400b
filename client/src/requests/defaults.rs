//! The settings that new streams and groups get, by patterns of the streams' names.

use std::time::Duration;

use bytes::Bytes;
use futures_util::Stream;
use millstream_proto::v1 as pb;

use super::{pages, policies};
use crate::types::{ms, receipt};
use crate::{Capacity, Client, Error, Policy, Receipt, Retention};

/// The settings for one pattern (XDEFAULTS). A stream gets each setting from the longest matching pattern that has it. A setting
/// without any limit or option therefore makes an exception from a shorter pattern.
///
/// All calls for defaults need administrative rights, and 0.5.0 on all members.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct Defaults {
    /// Which entries the server deletes by itself.
    pub retention: Option<Retention>,
    /// When the stream refuses new entries.
    pub capacity: Option<Capacity>,
    /// Which entries move to the object store. The nodes need an archive.
    pub offload: Option<OffloadLimits>,
    /// For new groups. The first `*` in the name of its dead-letter stream stands for the name of the group's stream.
    pub policy: Option<Policy>,
}

impl Defaults {
    /// No settings.
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets [`retention`](field@Self::retention).
    pub fn retention(self, retention: Retention) -> Self {
        Self { retention: Some(retention), ..self }
    }

    /// Sets [`capacity`](field@Self::capacity).
    pub fn capacity(self, capacity: Capacity) -> Self {
        Self { capacity: Some(capacity), ..self }
    }

    /// Sets [`offload`](field@Self::offload).
    pub fn offload(self, limits: OffloadLimits) -> Self {
        Self { offload: Some(limits), ..self }
    }

    /// Sets [`policy`](field@Self::policy).
    pub fn policy(self, policy: Policy) -> Self {
        Self { policy: Some(policy), ..self }
    }

    fn into_message(self) -> pb::Defaults {
        pb::Defaults {
            retention: self.retention.map(Into::into),
            capacity: self.capacity.map(Capacity::into_message),
            offload: self
                .offload
                .map(|it| pb::OffloadLimits { max_age_ms: it.max_age.map(ms), max_bytes: it.max_bytes }),
            policy: self.policy.map(policies::to_policy),
        }
    }

    fn from_message(defaults: pb::Defaults) -> Self {
        Self {
            retention: defaults.retention.map(Into::into),
            capacity: defaults.capacity.map(Capacity::from_message),
            offload: defaults
                .offload
                .map(|it| OffloadLimits { max_age: it.max_age_ms.map(Duration::from_millis), max_bytes: it.max_bytes }),
            policy: defaults.policy.map(policies::policy),
        }
    }
}

/// How much of a stream stays on the nodes. An entry moves to the object store when it is beyond one of the limits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct OffloadLimits {
    /// By the time in an entry's id, in whole milliseconds.
    pub max_age: Option<Duration>,
    /// The size of the newest entries in bytes.
    pub max_bytes: Option<u64>,
}

impl OffloadLimits {
    /// No limits: all entries stay on the nodes.
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets [`max_age`](field@Self::max_age).
    pub fn max_age(self, age: Duration) -> Self {
        Self { max_age: Some(age), ..self }
    }

    /// Sets [`max_bytes`](field@Self::max_bytes).
    pub fn max_bytes(self, bytes: u64) -> Self {
        Self { max_bytes: Some(bytes), ..self }
    }
}

/// The result of setting or deleting the defaults for a pattern.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct DefaultsChanged {
    /// The pattern had defaults before.
    pub existed: bool,
    /// The position of the command in the log.
    pub receipt: Receipt,
}

/// A setting of a stream or group that differs from the defaults.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct SettingChange {
    /// The name of the stream.
    pub stream: String,
    /// The field of [`Defaults`]: `retention`, `capacity`, `offload` or `policy`.
    pub setting: String,
    /// For a policy: the name of the group.
    pub group: Option<String>,
    /// For a retention: about this many entries are beyond its limits now.
    pub entries_beyond: Option<u64>,
    /// The stream or group has had another setting of this kind.
    pub replaces: bool,
    /// Why the setting stays as it is; `None` if it changes.
    pub problem: Option<String>,
}

/// The changes of one step, and the cursor of the next one.
fn step(changes: Vec<pb::SettingChange>, cursor: u64) -> (Vec<SettingChange>, Option<u64>) {
    let convert = |pb::SettingChange { stream, setting, group, entries_beyond, replaces, problem }| SettingChange {
        stream,
        setting,
        group,
        entries_beyond,
        replaces,
        problem,
    };
    (changes.into_iter().map(convert).collect(), (cursor != 0).then_some(cursor))
}

impl Client {
    /// Replaces the defaults for a pattern of 1 to 256 bytes, such as `jobs:*`. Existing streams and groups keep their settings.
    ///
    /// Errors: INVALID_ARGUMENT without a setting, or with an invalid one; LIMIT_EXCEEDED beyond 2,000 patterns.
    pub async fn set_defaults(&self, pattern: impl Into<Bytes>, defaults: Defaults) -> Result<DefaultsChanged, Error> {
        let defaults = Some(defaults.into_message());
        let done = self.call(pb::SetDefaultsRequest { pattern: pattern.into(), defaults, request: None }).await?;
        Ok(DefaultsChanged { existed: done.replaced, receipt: receipt(done.receipt) })
    }

    /// Deletes the defaults for a pattern. Existing streams and groups keep their settings.
    pub async fn delete_defaults(&self, pattern: impl Into<Bytes>) -> Result<DefaultsChanged, Error> {
        let done = self.call(pb::DeleteDefaultsRequest { pattern: pattern.into(), request: None }).await?;
        Ok(DefaultsChanged { existed: done.deleted, receipt: receipt(done.receipt) })
    }

    /// Returns all patterns in byte order, each with its defaults.
    pub async fn list_defaults(&self) -> Result<Vec<(Bytes, Defaults)>, Error> {
        let (mut all, mut page_token) = (Vec::new(), Bytes::new());
        loop {
            let page = self.call(pb::ListDefaultsRequest { page_token, options: None }).await?;
            for pb::PatternDefaults { pattern, defaults } in page.patterns {
                all.push((pattern, Defaults::from_message(defaults.unwrap_or_default())));
            }
            page_token = page.next_page_token;
            if page_token.is_empty() {
                return Ok(all);
            }
        }
    }

    /// Lists what [`apply_defaults`](Self::apply_defaults) would change. Errors: INVALID_ARGUMENT if the pattern has no defaults.
    pub fn preview_defaults(
        &self,
        pattern: impl Into<Bytes>,
    ) -> impl Stream<Item = Result<SettingChange, Error>> + Send {
        let pattern: Bytes = pattern.into();
        pages::items(0, move |cursor| {
            let request = pb::PreviewDefaultsRequest { pattern: pattern.clone(), cursor, request: None };
            async move { self.call(request).await.map(|done| step(done.changes, done.cursor)) }
        })
    }

    /// Gives existing streams and groups the settings that new ones would get from a pattern, instead of their own settings of those
    /// kinds. It works in steps while the result is read, so read that to its end. It can be repeated, and ignores a request key.
    ///
    /// Errors: INVALID_ARGUMENT if the pattern has no defaults. The steps before an error stay applied.
    pub fn apply_defaults(&self, pattern: impl Into<Bytes>) -> impl Stream<Item = Result<SettingChange, Error>> + Send {
        let pattern: Bytes = pattern.into();
        pages::items(0, move |cursor| {
            let request = pb::ApplyDefaultsRequest { pattern: pattern.clone(), cursor, request: None };
            let client = Client { request_key: None, ..self.clone() };
            async move { client.call(request).await.map(|done| step(done.changes, done.cursor)) }
        })
    }
}
