//! Policies of consumer groups and scheduled entries, on running nodes. The state machine's scripts test the rules in detail.

mod calls;
mod capacity;
mod consume;
mod defaults;
mod early_reads;
mod group_reads;
mod redis;
mod schedules;
