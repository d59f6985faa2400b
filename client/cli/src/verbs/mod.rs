//! The verbs of the command line. Each module has the options of its verbs, runs them, and prints their results.

pub(crate) mod append;
pub(crate) mod archive;
pub(crate) mod backup;
pub(crate) mod batch;
pub(crate) mod bench;
pub(crate) mod certs;
pub(crate) mod cluster;
pub(crate) mod consume;
pub(crate) mod explain;
pub(crate) mod groups;
pub(crate) mod health;
pub(crate) mod info;
pub(crate) mod migrate;
pub(crate) mod offload;
pub(crate) mod operation;
pub(crate) mod pending;
pub(crate) mod policy;
mod policy_options;
pub(crate) mod profile;
pub(crate) mod read;
pub(crate) mod recover;
pub(crate) mod report;
pub(crate) mod schedule;
pub(crate) mod settings;
pub(crate) mod streams;
pub(crate) mod top;
pub(crate) mod users;
