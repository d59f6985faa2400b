//! Users and permissions, with the rules of Redis's ACL.
//!
//! [`Users`] is a copy of the users in the replicated state, made for fast checks. A [`Caller`] is the user behind a call or a
//! connection. Its permission is checked when a request arrives. A command is then applied only if the users have not changed
//! until its place in the log; otherwise the service asks [`Caller::renewed`] and repeats it.
//!
//! An *action* is a row of the [command table](millstream_streams::redis::table) for which a user can have a permission.
//!
//! - [`rules`]: the rules of ACL SETUSER. [`redis_commands`]: further names that they accept.
//! - [`updates`]: how callers share the work of bringing the users up to date before a refusal.
//! - [`attempts`]: limits wrong passwords.
//! - [`redis_logins`]: finds the Redis connections whose password was removed.
//! - [`connections`]: the connections of both protocols. [`usage`]: what each user does. [`throttle`] delays a user at its limits.
//! - [`log`]: what was refused, for ACL LOG.
//! - [`node`]: what the servers of a node share.

mod action_set;
mod attempts;
mod connections;
mod log;
mod node;
mod redis_commands;
mod redis_logins;
mod rules;
mod sites;
mod throttle;
mod updates;
mod usage;
mod users;

pub use connections::{ClientConnection, Connections, Meter, NoRoom, Protocol, Registered};
pub use log::{Refused, RefusedBecause, RefusedIn};
pub use node::Access;
pub use redis_logins::RedisLogin;
pub use rules::{channels_text, hash, hex, limits_text, patterns_text, unrestricted, user_text};
pub use sites::Sites;
pub use throttle::{Throttle, WAITING_BYTES_MAX};
pub use usage::{Traffic, Usage};
pub use users::{Account, Caller, Denied, Origin, Users};
