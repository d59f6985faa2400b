//! The settings that new streams and groups get, by patterns of the streams' names.

use std::sync::Arc;

use minicbor::{Decode, Encode};

use crate::encoding::freeze::Piece;
use crate::encoding::row::row_kind;
use crate::limits::TEMPORARY_PREFIX;
use crate::stream::Stream;
use crate::stream::config::{Retention, StreamConfig};
use crate::stream::group::policy::Policy;
use crate::stream::references::References;
use crate::types::blob::Blob;
use crate::types::capacity::Capacity;
use crate::types::cow_map::{CowMap, CowSet};
use crate::types::glob;
use crate::types::names::StreamName;
use crate::types::segment::LocalLimits;

row_kind! {
    30 "Defaults" DefaultsKey { pattern: Blob } => Defaults, ["retention", "capacity", "offload", "policy", "key_field"]
}

/// The settings for one pattern. A stream gets each setting from the longest matching pattern that has it. A setting without any limit
/// or option therefore makes an exception from a shorter pattern.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct Defaults {
    #[n(0)]
    pub retention: Option<Retention>,
    #[n(1)]
    pub capacity: Option<Capacity>,
    #[n(2)]
    pub offload: Option<LocalLimits>,
    /// For new groups. The first `*` in the name of its dead-letter stream stands for the name of the group's stream.
    #[n(3)]
    pub policy: Option<Policy>,
    /// See [`SetKeyField`](crate::SetKeyField). Empty: none.
    #[n(4)]
    pub key_field: Option<Blob>,
}

impl Defaults {
    fn dead_letter_name(&self) -> Option<&[u8]> {
        Some(self.policy.as_ref()?.dead_letter_stream.as_ref()?.as_bytes())
    }

    /// Gives a stream all settings but the policy and the key field. The caller registers a stream that is offloaded.
    pub(crate) fn configure(&self, stream: &mut Stream) {
        if let Some(retention) = self.retention {
            stream.set_config(StreamConfig { retention, ..*stream.config() });
            stream.change_extensions(|it| {
                it.waits_for_group = retention.references == References::Acked;
                it.has_own_retention = false;
            });
        }
        if let Some(capacity) = self.capacity {
            stream.change_extensions(|it| it.capacity = capacity);
        }
        if let Some(limits) = self.offload {
            stream.entries.set_local_limits(limits);
        }
    }
}

/// The defaults by their patterns, which apply in all databases.
#[derive(Debug, Clone, Default)]
pub(crate) struct Patterns {
    all: CowMap<Blob, Arc<Defaults>>,
    /// Changed or deleted since the last freeze.
    dirty: CowSet<Blob>,
}

impl Patterns {
    #[inline]
    pub(crate) fn len(&self) -> u64 {
        self.all.len() as u64
    }

    pub(crate) fn get(&self, pattern: &Blob) -> Option<&Defaults> {
        self.all.get(pattern).map(|defaults| &**defaults)
    }

    /// In byte order, from a pattern on.
    pub(crate) fn iter_from(&self, start: &Blob) -> impl Iterator<Item = (&Blob, &Defaults)> {
        self.all.range(start.clone()..).map(|(pattern, defaults)| (pattern, &**defaults))
    }

    pub(crate) fn set(&mut self, pattern: &Blob, defaults: Option<Defaults>) {
        self.dirty.insert(pattern.clone());
        match defaults {
            Some(defaults) => self.restore(pattern.clone(), defaults),
            None => _ = self.all.remove(pattern),
        }
    }

    /// The settings of a new stream. `source` is the stream whose dead letters it gets. Patterns that also match that stream are left
    /// out, so that the retention for `orders*` does not delete the dead letters in `orders:dead`.
    pub(crate) fn for_stream(&self, stream: &StreamName, source: Option<&StreamName>) -> Defaults {
        self.chosen_from(None, stream, source)
    }

    /// Those of these settings that come from the pattern `only`, if one is given.
    pub(crate) fn chosen_from(
        &self,
        only: Option<&Blob>,
        stream: &StreamName,
        source: Option<&StreamName>,
    ) -> Defaults {
        if self.all.is_empty() || stream.as_bytes().starts_with(TEMPORARY_PREFIX.as_bytes()) {
            return Defaults::default();
        }
        // A client may have appended a dead letter to its source again.
        let source = source.filter(|it| *it != stream).map(|it| it.as_bytes()).or_else(|| self.source_by_name(stream));
        let applies = |pattern: &Blob, defaults: &Defaults| {
            glob::matches(pattern, stream.as_bytes())
                && source.is_none_or(|source| !glob::matches(pattern, source))
                && defaults.dead_letter_name() != Some(stream.as_bytes())
        };
        let matching: Vec<_> = self.all.iter().filter(|(pattern, it)| applies(pattern, it)).collect();
        // Of patterns with the same length, the last one in byte order.
        let of_any = |has: fn(&Defaults) -> bool| {
            matching.iter().filter(|(_, it)| has(it)).max_by_key(|(pattern, _)| pattern.len())
        };
        let kept = of_any(|it| it.retention.is_some()).and_then(|(_, it)| it.retention).unwrap_or_default();
        let longest = |has: fn(&Defaults) -> bool| {
            let (pattern, defaults) = of_any(has)?;
            only.is_none_or(|only| only == *pattern).then_some(*defaults)
        };
        let retention = longest(|it| it.retention.is_some()).and_then(|it| it.retention);
        let capacity = longest(|it| it.capacity.is_some()).and_then(|it| it.capacity);
        let policy = longest(|it| it.policy.is_some()).and_then(|it| it.policy.clone());
        Defaults {
            retention,
            capacity: capacity.map(|capacity| above(capacity, kept)),
            offload: longest(|it| it.offload.is_some()).and_then(|it| it.offload),
            policy: policy.filter(|policy| *policy != Policy::default()).map(|policy| for_groups_of(stream, policy)),
            key_field: longest(|it| it.key_field.is_some()).and_then(|it| it.key_field.clone()),
        }
    }

    /// The stream whose dead letters the defaults send to this one, which a reader may create before the first of them.
    fn source_by_name<'a>(&self, stream: &'a StreamName) -> Option<&'a [u8]> {
        self.all.iter().find_map(|(pattern, defaults)| {
            let mut parts = defaults.dead_letter_name()?.splitn(2, |byte| *byte == b'*');
            let source = stream.as_bytes().strip_prefix(parts.next()?)?.strip_suffix(parts.next()?)?;
            glob::matches(pattern, source).then_some(source)
        })
    }

    /// Takes the changes since the last freeze.
    pub(super) fn freeze(&mut self, frozen: &mut Piece) {
        for pattern in std::mem::take(&mut self.dirty).iter() {
            frozen.set(DefaultsKey { pattern: pattern.clone() }, self.get(pattern).cloned());
        }
    }

    pub(super) fn all_rows(&self, frozen: &mut Piece) {
        for (pattern, defaults) in &self.all {
            frozen.put(DefaultsKey { pattern: pattern.clone() }, Defaults::clone(defaults));
        }
    }

    pub(super) fn restore(&mut self, pattern: Blob, defaults: Defaults) {
        self.all.insert(pattern, Arc::new(defaults));
    }
}

/// Adds what the retention of another pattern keeps to a limit at which the stream would stay full.
fn above(capacity: Capacity, retention: Retention) -> Capacity {
    let raise = |max: Option<u64>, kept: Option<u64>| {
        max.map(|max| max.saturating_add(kept.filter(|kept| max <= *kept).unwrap_or(0)))
    };
    Capacity {
        max_length: raise(capacity.max_length, retention.max_length),
        max_bytes: raise(capacity.max_bytes, retention.max_bytes),
        ..capacity
    }
}

/// Names the dead-letter stream. If that is not possible, the groups retry their entries without a maximum.
fn for_groups_of(stream: &StreamName, policy: Policy) -> Policy {
    let dead_letter_stream = policy.dead_letter_stream.as_ref().and_then(|template| {
        let name = template.as_bytes().splitn(2, |byte| *byte == b'*').collect::<Vec<_>>().join(stream.as_bytes());
        StreamName::from_bytes(stream.db(), &name).ok().filter(|name| name != stream)
    });
    Policy {
        max_deliveries: policy.max_deliveries.filter(|_| dead_letter_stream.is_some()),
        dead_letter_stream,
        ..policy
    }
}
