//! Strings, hashes, lists, sets and sorted sets. They stay in memory.
//!
//! A [`Value`](record::Value) is cheap to clone: a clone shares its pages, and a change replaces only the pages that it concerns. So a rollback
//! keeps the previous value, a checkpoint compares two versions, and a read of a large value needs no lock.

pub(crate) mod collection;
mod database;
mod field_expiry;
mod page_tree;
pub(crate) mod pages;
pub(crate) mod record;
pub(crate) mod restore;
pub(crate) mod rows;
pub(crate) mod sizes;
mod sorted_set;
mod store;
pub(crate) mod string;

pub(crate) use store::{Expired, Values};
