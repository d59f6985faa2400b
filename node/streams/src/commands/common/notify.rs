//! Publishes keyspace notifications.
//!
//! An event is a message like that of PUBLISH. So every node delivers it to its own subscribers when it applies the log entry, and a
//! command that is undone publishes nothing. Operations on values name their events themselves;
//! [`stream_events`](super::stream_events) finds those of the commands on streams.

use std::sync::Arc;

use super::apply::Context;
use crate::limits::DATABASES;
use crate::types::blob::Blob;
use crate::types::change::Change;
use crate::types::channel::Message;
use crate::types::events::EventFlag;
use crate::types::names::Key;

/// The memory of a message besides its channel, in bytes.
const MESSAGE_BYTES: u64 = 160;

/// The bytes after their number and a colon.
fn with_length(bytes: &[u8]) -> Vec<u8> {
    [itoa::Buffer::new().format(bytes.len()).as_bytes(), b":", bytes].concat()
}

impl Context<'_> {
    /// Returns false if no event is published.
    #[inline]
    pub(crate) fn notifies(&self) -> bool {
        self.state.keyspace_events().is_on()
    }

    /// Publishes an event, if its class is selected.
    #[inline]
    pub(crate) fn notify(&mut self, class: EventFlag, event: &str, key: &Key) {
        if self.notifies() {
            self.publish_event(class, event, key, &[]);
        }
    }

    /// Publishes an event for a collection that a command has changed, and `del` if that has become empty.
    #[inline]
    pub(crate) fn notify_edit<'f>(
        &mut self,
        class: EventFlag,
        event: &str,
        key: &Key,
        fields: impl IntoIterator<Item = &'f Blob>,
    ) {
        if !self.notifies() {
            return;
        }
        self.publish_event(class, event, key, &fields.into_iter().collect::<Vec<_>>());
        if self.state.value_type(key).is_none() {
            self.publish_event(EventFlag::Generic, "del", key, &[]);
        }
    }

    /// `fields` are those of a hash that the event concerns.
    #[cold]
    fn publish_event(&mut self, class: EventFlag, event: &str, key: &Key, fields: &[&Blob]) {
        let events = self.state.keyspace_events();
        if !events.has(class) || DATABASES <= key.db() {
            return;
        }
        let mut publish = |flag: EventFlag, prefix: &str, channel: &[&[u8]], payload: &[&[u8]]| {
            if events.has(flag) {
                let channel = [format!("__{prefix}@{}__:", key.db()).into_bytes(), channel.concat()].concat();
                // Each field repeats the name of the key, so these messages can be much larger than their command.
                if matches!(flag, EventFlag::SubkeyspaceItem) && self.state.rule_set().counts_notifications {
                    let bytes = MESSAGE_BYTES + channel.len() as u64;
                    self.state.uncounted_bytes = self.state.uncounted_bytes.wrapping_add(bytes);
                }
                let message = Message {
                    index: self.index,
                    channel: channel[..].into(),
                    is_sharded: false,
                    payload: payload.concat()[..].into(),
                    key: Some(key.clone()),
                };
                self.changes.push(Change::Published(Arc::new(message)));
            }
        };
        let name = key.as_bytes();
        let event = event.as_bytes();
        publish(EventFlag::Keyspace, "keyspace", &[name], &[event]);
        publish(EventFlag::Keyevent, "keyevent", &[event], &[name]);
        if fields.is_empty() {
            return;
        }
        let list = fields.iter().map(|field| with_length(field)).collect::<Vec<_>>().join(&b',');
        publish(EventFlag::Subkeyspace, "subkeyspace", &[name], &[event, b"|", &list]);
        publish(EventFlag::Subkeyevent, "subkeyevent", &[event], &[&with_length(name), b"|", &list]);
        // A line feed ends the name of the key in these channels.
        if !name.contains(&b'\n') {
            for field in fields {
                publish(EventFlag::SubkeyspaceItem, "subkeyspaceitem", &[name, b"\n", field], &[event]);
            }
        }
        publish(EventFlag::SubkeyspaceEvent, "subkeyspaceevent", &[event, b"|", name], &[&list]);
    }
}
