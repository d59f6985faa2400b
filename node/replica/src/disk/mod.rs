//! What a replica does when its disk is nearly full, is slow, or hangs, and how it removes deleted data.

pub(crate) mod compact;
pub(crate) mod data_size;
pub(crate) mod finalization;
pub(crate) mod finalize;
pub(crate) mod latency;
pub(crate) mod pressure;
pub(crate) mod space;
pub(crate) mod watchdog;
