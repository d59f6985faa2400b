//! TLS, the cluster secret, and users.

mod rotation;
mod teams;
pub(crate) mod tls;
mod users;
