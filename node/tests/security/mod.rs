//! TLS, the cluster secret, and users.

mod code_quota;
mod rotation;
mod teams;
pub(crate) mod tls;
mod users;
