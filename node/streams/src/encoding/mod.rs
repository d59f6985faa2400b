//! The bytes of the log and of rows. Nothing here names a part of the state: each part encodes itself with these tools.

pub(crate) mod block;
pub(crate) mod codec;
pub(crate) mod digest;
pub(crate) mod freeze;
pub(crate) mod outline;
pub(crate) mod row;
pub(crate) mod tracked;
