//! Work on the archive that can take longer than a request. It continues without its page, and ends with the console.

pub(super) mod listing;
pub(super) mod tasks;

use std::time::Duration;

/// How long a page waits for such work, before it shows that the work continues.
const WAIT: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct Background {
    pub(super) listing: listing::Listing,
    pub(super) tasks: tasks::Tasks,
}
