//! The ports of the nodes, and the proxies in front of them.

pub(crate) mod links;
pub(crate) mod owner;
pub(crate) mod ports;
pub(crate) mod protocols;
pub(crate) mod proxy;
mod tap;
pub(crate) mod writes;
