//! The commands of Redis: their parsers, and the encoders of their replies. Nothing here executes a command.
//!
//! [`dispatch`] finds the command of a request in the [`table`], whose row has the parser and the encoder. The result is a
//! [`call`].
//!
//! - [`streams`], [`keys`]: the commands on streams, and on keys, all of which are streams.
//! - [`arguments`], [`encode`], [`pages`]: what their parsers and encoders share.
//! - [`describe`], [`syntax`]: COMMAND, which describes the table.

pub(super) mod arguments;
pub(super) mod call;
pub(super) mod describe;
pub(super) mod dispatch;
pub(super) mod encode;
pub(super) mod keys;
pub(super) mod pages;
pub(super) mod streams;
mod syntax;
mod table;
