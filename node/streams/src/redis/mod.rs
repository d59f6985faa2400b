//! The commands of Redis: their descriptions, their parsers, and the encoders of their replies.
//!
//! Nothing here needs a connection or executes a command. [`dispatch::find`] finds the [`CommandSpec`] of a request, and
//! [`dispatch::parse`] converts the request to a [`call::Call`]. That contains typed commands, and converts their outcomes to a
//! [`Resp`].
//!
//! - [`table`]: the Redis commands of the command table, and their lookup.
//! - [`streams`], [`keys`], `values`, `scripts`, [`pubsub`]: the parsers and encoders. They share [`arguments`], [`encode`] and [`pages`].
//! - [`local`]: the commands that a node executes itself. `others` has their rows, and [`topology`] the rows of
//!   those with which clients find the nodes.
//! - [`permissions`]: which Redis commands a user must be allowed for a typed command.
//! - [`listings`]: which names of keys and channels a user gets.
//! - [`describe`]: COMMAND, which describes the table.

pub mod arguments;
pub mod call;
pub mod complete;
pub mod describe;
pub mod dispatch;
pub mod encode;
pub mod keys;
pub mod listings;
pub mod local;
mod option_words;
mod others;
pub mod pages;
pub mod permissions;
pub mod pubsub;
mod ranges;
mod resp;
pub mod scripts;
mod spec;
pub mod streams;
mod syntax;
pub mod table;
pub mod topology;
mod values;

pub use crate::types::glob;
pub use resp::{Resp, Version, Written};
pub use spec::{CATEGORIES, CommandSpec, Execution, Flag, KeyAccess, KeyPositions};
pub use values::to_resp;
