//! TLS, the cluster secret, and users.

mod rotation;
pub(crate) mod tls;
mod users;
