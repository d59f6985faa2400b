//! TLS, the cluster secret, and users.

pub(crate) mod tls;
mod users;
