//! Policies of consumer groups and scheduled entries, on running nodes. The state machine's scripts test the rules in detail.

mod calls;
mod consume;
mod redis;
