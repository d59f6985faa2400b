//! The streams in the key space.

use std::ops::{Bound, Deref, DerefMut};

use super::changes::Changes;
use super::defaults::Defaults;
use super::object::Object;
use super::{Keyspace, object_mut};
use crate::quotas::Quotas;
use crate::stream::Stream;
use crate::stream::config::{StreamConfig, StreamDefaults};
use crate::stream::entries::Entries;
use crate::stream::group::Group;
use crate::types::blob::Blob;
use crate::types::key_info::KeyInfo;
use crate::types::names::{GroupName, StreamName};
use crate::types::refusal::Refusal;
use crate::types::segment::LocalLimits;

/// A stream that a command may change.
pub(crate) struct StreamMut<'a> {
    object: &'a mut Object,
    changes: &'a mut Changes,
    quotas: &'a mut Quotas,
}

impl StreamMut<'_> {
    /// Must be called after the command at log index `index` has changed the stream or one of its groups.
    pub(crate) fn touch(&mut self, index: u64) {
        self.changes.touch(self.object, index, self.quotas);
    }
}

impl Deref for StreamMut<'_> {
    type Target = Stream;

    fn deref(&self) -> &Stream {
        &self.object.stream
    }
}

impl DerefMut for StreamMut<'_> {
    fn deref_mut(&mut self) -> &mut Stream {
        &mut self.object.stream
    }
}

impl Keyspace {
    pub(crate) fn stream(&self, name: &StreamName) -> Option<&Stream> {
        self.get(name).map(|object| &object.stream)
    }

    /// Refuses with `StreamNotFound`.
    pub(crate) fn find_stream(&self, name: &StreamName) -> Result<&Stream, Refusal> {
        self.stream(name).ok_or_else(|| Refusal::StreamNotFound { stream: name.clone() })
    }

    /// The streams in the order of their keys, starting at `from`.
    pub(crate) fn streams_from<'a>(
        &'a self,
        from: Bound<&StreamName>,
    ) -> impl Iterator<Item = (&'a StreamName, &'a Stream)> + use<'a> {
        let names = self.names.range((from, Bound::Unbounded));
        names.filter_map(|(name, incarnation)| Some((name, &self.objects.get(incarnation)?.stream)))
    }

    pub(crate) fn stream_mut(&mut self, name: &StreamName) -> Option<StreamMut<'_>> {
        let incarnation = self.incarnation(name)?;
        let object = object_mut(&mut self.objects, incarnation)?;
        self.changes.open(object);
        Some(StreamMut { object, changes: &mut self.changes, quotas: &mut self.values.quotas })
    }

    /// Refuses with `StreamNotFound`.
    pub(crate) fn find_stream_mut(&mut self, name: &StreamName) -> Result<StreamMut<'_>, Refusal> {
        self.stream_mut(name).ok_or_else(|| Refusal::StreamNotFound { stream: name.clone() })
    }

    /// Creates a missing stream with `defaults`, or with the built-in settings.
    pub(crate) fn stream_or_create(&mut self, name: &StreamName, defaults: Option<StreamDefaults>) -> StreamMut<'_> {
        let incarnation = self.incarnation(name).unwrap_or_else(|| {
            debug_assert!(self.values.get(name).is_none(), "{name:?} would be both a stream and a value");
            let incarnation = self.next_incarnation();
            self.link(name, incarnation);
            let info = KeyInfo { key: name.clone(), incarnation, last_change_index: 0, expires_at_ms: None };
            let config = StreamConfig::from(defaults.unwrap_or(self.built_in));
            self.objects.insert(incarnation, Object::new(info, Stream::new(incarnation, config)));
            incarnation
        });
        let object = object_mut(&mut self.objects, incarnation).expect("each name has an object");
        self.changes.open(object);
        StreamMut { object, changes: &mut self.changes, quotas: &mut self.values.quotas }
    }

    /// The same, but a new stream also gets the [settings for its name](super::defaults::Patterns::for_stream).
    pub(crate) fn stream_or_create_with_defaults(
        &mut self,
        name: &StreamName,
        defaults: Option<StreamDefaults>,
        source: Option<&StreamName>,
    ) -> StreamMut<'_> {
        if 0 < self.defaults.len() && self.incarnation(name).is_none() {
            let mut settings = self.defaults.for_stream(name, source);
            settings.offload.take_if(|limits| *limits == LocalLimits::default());
            self.stream_or_create(name, defaults);
            self.configure(name, &settings);
        }
        self.stream_or_create(name, defaults)
    }

    /// Must be called before a dead letter from `source` is appended. Nothing shows what an empty stream is for, so it may
    /// have the default retention that was meant for its source. It then loses that retention.
    pub(crate) fn protect_dead_letters(&mut self, name: &StreamName, source: &StreamName) {
        if let Some(stream) = self.stream(name).filter(|stream| stream.entries.counters().length == 0)
            && !stream.extensions().has_own_retention
            && self.defaults.for_stream(name, None).retention == Some(stream.config().retention)
        {
            let retention = Some(self.defaults.for_stream(name, Some(source)).retention.unwrap_or_default());
            self.configure(name, &Defaults { retention, ..Defaults::default() });
        }
    }

    /// Gives an existing stream all settings but the policy. The caller touches it.
    pub(crate) fn configure(&mut self, name: &StreamName, settings: &Defaults) {
        let Some(mut stream) = self.stream_mut(name) else { return };
        settings.configure(&mut stream);
        let incarnation = stream.object.info.incarnation;
        if settings.offload.is_some() {
            self.offloading.insert(incarnation);
        }
        if let Some(field) = &settings.key_field {
            self.set_key_field(name, Some(field).filter(|field| !field.is_empty()));
        }
    }

    /// Gives a stream a key field, or removes it. Returns false if nothing changes. The caller has
    /// [checked](Stream::check_indexable) the stream, and touches it.
    pub(crate) fn set_key_field(&mut self, name: &StreamName, field: Option<&Blob>) -> bool {
        if self.stream(name).is_none_or(|stream| stream.entries.key_field() == field) {
            return false;
        }
        let new = field.map(|field| (field.clone(), self.next_incarnation()));
        self.stream_mut(name).map(|mut stream| stream.set_key_field(new)).is_some()
    }

    /// Refuses with `GroupNotFound` if the stream or the group does not exist.
    pub(crate) fn find_group(&self, stream: &StreamName, group: &GroupName) -> Result<(&Stream, &Group), Refusal> {
        self.stream(stream)
            .and_then(|found| Some((found, &**found.groups.get(group)?)))
            .ok_or_else(|| Refusal::group_not_found(stream, group))
    }

    /// The entries, and a group to change. Refuses with `GroupNotFound` if the stream or the group does not exist.
    pub(crate) fn find_group_mut(
        &mut self,
        stream: &StreamName,
        group: &GroupName,
    ) -> Result<(&Entries, &mut Group), Refusal> {
        self.stream_mut(stream)
            .and_then(|StreamMut { object, .. }| object.stream.with_group(group))
            .ok_or_else(|| Refusal::group_not_found(stream, group))
    }

    /// The same for a group read.
    pub(crate) fn group_to_read(
        &mut self,
        stream: &StreamName,
        group: &GroupName,
    ) -> Result<(&Entries, &mut Group), Refusal> {
        let found = self.stream_mut(stream).and_then(|StreamMut { object, .. }| {
            object.stream.prepare_acked_retention(group);
            object.stream.with_group(group)
        });
        found.ok_or_else(|| Refusal::group_not_found(stream, group))
    }

    /// Must be called after the command at log index `index` has changed a group from [`Keyspace::find_group_mut`].
    pub(crate) fn touch(&mut self, name: &StreamName, index: u64) {
        let incarnation = self.incarnation(name);
        if let Some(object) = incarnation.and_then(|incarnation| object_mut(&mut self.objects, incarnation)) {
            self.changes.touch(object, index, &mut self.values.quotas);
        }
    }
}
