//! The typed requests and their results, with the methods of the client that send them.

pub(crate) mod archive;
pub(crate) mod backup;
pub(crate) mod batch;
mod capacity;
pub(crate) mod cluster;
pub(crate) mod dead_letters;
pub(crate) mod defaults;
pub(crate) mod deliveries;
pub(crate) mod describe;
pub(crate) mod diagnostics;
pub(crate) mod groups;
mod key_field;
mod messages;
mod pages;
pub(crate) mod pending;
pub(crate) mod policies;
pub(crate) mod policy_options;
pub(crate) mod reads;
pub(crate) mod scheduled;
pub(crate) mod schedules;
pub(crate) mod settings;
pub(crate) mod settlements;
pub(crate) mod streams;
pub(crate) mod switch;
pub(crate) mod tail;
mod users;
mod values;
