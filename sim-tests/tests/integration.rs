//! The integration tests as one program, so that the node is linked once.

mod crash_points;
mod durable_log;
mod stores_lose_power;
