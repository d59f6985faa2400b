//! The cluster's time.
//!
//! The state has a clock for durations, and an offset from that clock to Unix time (see
//! [`TimeOffset`](millstream_streams::TimeOffset)).
//!
//! - The leader advances the state's clock with its monotonic clock. Followers learn the clock from its messages, and continue it
//!   when they are elected. So no wall clock can end a lock or a lease early.
//! - Only when no running node knows the state's clock, after a restart of all of them, does the leader take the time that has
//!   passed from the wall clocks. It uses the latest time that a majority of them has reached.
//! - When the wall clocks of a majority are ahead of the cluster's Unix time, or behind it, the leader changes the offset. The
//!   clocks of a minority have no effect.
//!
//! [`majority`] has the arithmetic, [`cluster_clock`] what a node knows about clocks, and [`steps`] the actions of the leader.
//! [`now`] returns the current time to the services.

pub(super) mod cluster_clock;
mod majority;
mod now;
pub(super) mod steps;
