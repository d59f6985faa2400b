//! The pages. Each reads what it needs within fixed limits, and renders the template with its name.

pub(super) mod cluster;
pub(super) mod dead_letters;
pub(super) mod entries;
pub(super) mod entry;
pub(super) mod group;
mod group_table;
pub(super) mod groups;
pub(super) mod heads;
pub(super) mod key;
pub(super) mod keys;
pub(super) mod login;
mod origin;
pub(super) mod overview;
pub(super) mod policy;
mod redis;
pub(super) mod scheduled;
mod sorted_list;
pub(super) mod streams;
pub(super) mod usage;

/// The rows of a list on one page.
const ROWS: usize = 50;

/// Takes a list with up to one row more than a page has. Removes that row, and returns it.
fn take_next<T>(rows: &mut Vec<T>) -> Option<T> {
    (ROWS < rows.len()).then(|| rows.pop()).flatten()
}
