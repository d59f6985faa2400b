//! A key with its value.

use crate::encoding::block::{BlockError, Blocks};
use crate::encoding::freeze::{Piece, Rows};
use crate::stream::Stream;
use crate::types::key::KeyInfo;

#[derive(Debug)]
pub(crate) struct Object {
    pub(crate) info: KeyInfo,
    pub(crate) value: Value,
    /// The number of the freeze that will take its changes; `None`: there are none.
    pub(super) dirty_for: Option<u64>,
    /// The deadline of its timer; `None`: it has none.
    pub(super) timer_ms: Option<u64>,
    /// How often its timer has fired without effect since the last change.
    pub(super) idle_firings: u8,
}

/// The value of a key. The key space reaches all types through the methods of [`Object`].
#[derive(Debug)]
pub(crate) enum Value {
    Stream(Stream),
}

impl Object {
    pub(super) fn new(info: KeyInfo, value: Value) -> Box<Object> {
        Box::new(Object { info, value, dirty_for: None, timer_ms: None, idle_firings: 0 })
    }

    /// Returns false if the object has no deadline. It is faster than computing one.
    pub(super) fn may_have_deadline(&self) -> bool {
        self.info.expires_at_ms.is_some()
            || match &self.value {
                Value::Stream(stream) => stream.can_expire() || stream.has_timers(),
            }
    }

    /// The time from which something within the value has expired.
    pub(crate) fn value_deadline_ms(&self) -> Option<u64> {
        match &self.value {
            Value::Stream(stream) => stream.deadline_ms(),
        }
    }

    /// Marks the row that contains the [`KeyInfo`] for the next freeze, and returns the dirty bytes since the last call.
    pub(super) fn mark_changed(&mut self) -> u64 {
        match &mut self.value {
            Value::Stream(stream) => {
                stream.mark_head();
                std::mem::take(&mut stream.dirty_bytes)
            }
        }
    }

    /// Starts to record how to undo changes of the value. Returns false if it does so already.
    pub(super) fn begin(&mut self) -> bool {
        match &mut self.value {
            Value::Stream(stream) => stream.begin(),
        }
    }

    pub(super) fn commit(&mut self) {
        match &mut self.value {
            Value::Stream(stream) => stream.commit(),
        }
    }

    pub(super) fn rollback(&mut self) {
        match &mut self.value {
            Value::Stream(stream) => stream.rollback(),
        }
    }

    /// Takes the changes since the last freeze.
    pub(super) fn freeze(&mut self, frozen: &mut Piece) {
        self.dirty_for = None;
        match &mut self.value {
            Value::Stream(stream) => stream.freeze(&self.info, frozen),
        }
    }

    pub(super) fn all_rows(&self, blocks: &dyn Blocks, frozen: &mut Piece) -> Result<(), BlockError> {
        match &self.value {
            Value::Stream(stream) => stream.all_rows(&self.info, blocks, frozen),
        }
    }

    pub(super) fn delete_rows(&self, rows: &mut Rows) {
        match &self.value {
            Value::Stream(stream) => stream.delete_rows(&self.info, rows),
        }
    }
}
