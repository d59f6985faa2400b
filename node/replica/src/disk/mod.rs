//! What a replica does when its disk is nearly full, is slow, or hangs.

pub(crate) mod compact;
pub(crate) mod data_size;
pub(crate) mod latency;
pub(crate) mod pressure;
pub(crate) mod space;
pub(crate) mod watchdog;
