//! Linearizable reads: the read barrier, and the confirmation of leadership that it needs.

pub(super) mod barrier;
pub(super) mod confirmation;
