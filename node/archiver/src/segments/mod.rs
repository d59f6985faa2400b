//! Old entries in the object store.
//!
//! The leader moves blocks into segments and back ([`offload`]), and compares the records of the state with the objects ([`sweep`]).
//! Both [`repair`] a segment that the store has lost. A standby keeps [`copies`] at a second location.
//! Each node [reads](read) segments for its queries, through a [`cache`]. Applying a command never reads one.

pub(crate) mod cache;
pub(crate) mod copies;
pub(crate) mod offload;
pub(crate) mod read;
mod records;
pub(crate) mod repair;
pub(super) mod sweep;
