//! Streams with their groups. They are copied incrementally: a copy changes only what differs.

pub(super) mod compare;
pub(super) mod copy;
pub(super) mod defaults;
mod entries;
mod groups;
pub(super) mod handover;
pub(super) mod info;
mod pending;
pub(super) mod retries;
pub(super) mod schedule;
pub(super) mod survey;
