//! Finding damage in the state and the log, and rebuilding a state that is corrupt.

pub(crate) mod compare;
pub(crate) mod digests;
pub(crate) mod failure;
pub mod inspect;
pub(crate) mod recover;
pub(crate) mod scrub;
