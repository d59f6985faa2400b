//! Clusters of several nodes: failures, membership and load.

mod compare;
mod disks;
mod dismissal;
mod failover;
mod health;
mod large_commands;
mod membership;
mod no_majority;
mod overload;
mod preferred;
mod problems;
mod recovery;
mod snapshots;
mod timers;
mod unreachable;
pub(crate) mod upgrade;
