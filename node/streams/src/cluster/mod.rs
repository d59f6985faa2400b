//! The parts of the state that are not in the key space: nodes, sessions, users, the hold, the expectations, and the origin of a
//! restored cluster.

pub(crate) mod expectations;
pub(crate) mod hold;
pub(crate) mod lineage;
pub(crate) mod nodes;
pub(crate) mod origin;
pub(crate) mod request_keys;
pub(crate) mod sessions;
pub(crate) mod users;
