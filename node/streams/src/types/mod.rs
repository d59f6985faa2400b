//! The basic types: ids, entries, names, keys and refusals.

pub(crate) mod budget;
pub(crate) mod change;
pub(crate) mod entry;
pub(crate) mod entry_id;
pub(crate) mod key;
pub(crate) mod names;
pub(crate) mod refusal;
pub(crate) mod varint;
