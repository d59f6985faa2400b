//! Old entries in the object store.
//!
//! The leader moves blocks into segments and back ([`offload`]), and compares the records of the state with the objects ([`sweep`]).
//! Both [`repair`] a segment that the store has lost.
//! Each node [reads](read) segments for its queries, through a [`cache`]. Applying a command never reads one.

pub(in crate::replica) mod cache;
pub(in crate::replica) mod offload;
pub(in crate::replica) mod read;
pub(in crate::replica) mod repair;
pub(super) mod sweep;
