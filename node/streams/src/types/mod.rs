//! The basic types: ids, entries, names, keys and refusals.

pub(crate) mod blob;
pub(crate) mod budget;
mod calendar;
pub(crate) mod capacity;
pub(crate) mod change;
pub(crate) mod channel;
pub(crate) mod cluster_limits;
pub(crate) mod cow_map;
pub(crate) mod datum;
pub(crate) mod entry;
pub(crate) mod entry_id;
pub(crate) mod events;
pub mod glob;
pub(crate) mod id_ranges;
pub(crate) mod key_hash;
pub(crate) mod key_info;
pub(crate) mod names;
pub(crate) mod number;
pub(crate) mod pair_order;
pub(crate) mod quota;
pub(crate) mod recurrence;
pub(crate) mod refusal;
pub(crate) mod rules;
pub(crate) mod segment;
pub(crate) mod time_offset;
pub(crate) mod value_type;
pub(crate) mod varint;
