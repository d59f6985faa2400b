//! A client for RESP2 that pipelines the calls of concurrent tasks, and leaves replies in their encoded form.
//!
//! The fields of an entry are encoded alike in a reply and in a request. So they are copied and compared as one slice.

pub(super) mod commands;
pub(super) mod connection;
pub(super) mod continuity;
mod framer;
pub(super) mod info;
pub(super) mod link;
pub(super) mod reply;
