//! The parts of the state that are not in the key space: nodes, sessions and users.

pub(crate) mod nodes;
pub(crate) mod sessions;
pub(crate) mod users;
