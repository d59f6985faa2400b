//! What the archive can restore. A week of objects takes hundreds of requests to list, so all pages share one result.

use std::time::Duration;

use millstream_node_admin::Admin;
use millstream_node_admin::Content;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use super::WAIT;
use crate::failure::{Failure, Result};

/// A result is reused for this time, or for a multiple of the time that it has taken.
const REUSE_TIME_MIN: Duration = Duration::from_secs(5);
const REUSE_FACTOR: u32 = 10;

#[derive(Default)]
pub(crate) struct Listing {
    result: watch::Sender<Option<Result<Content>>>,
    /// At most one task. It ends when its result is too old.
    task: Mutex<JoinSet<()>>,
}

impl Listing {
    /// Returns `None` while the objects are being listed.
    pub(crate) async fn content(&self, admin: &Admin) -> Option<Result<Content>> {
        self.refresh(admin.clone());
        let mut result = self.result.subscribe();
        timeout(WAIT, result.wait_for(Option::is_some)).await.ok()?.ok()?.clone()
    }

    fn refresh(&self, admin: Admin) {
        let mut task = self.task.lock();
        task.try_join_next();
        if !task.is_empty() {
            return;
        }
        let result = self.result.clone();
        result.send_replace(None);
        task.spawn(async move {
            let began = Instant::now();
            let content = admin.archive_content().await.map_err(Failure::from);
            let factor = if content.is_ok() { REUSE_FACTOR } else { 0 };
            result.send_replace(Some(content));
            sleep(REUSE_TIME_MIN.max(factor * began.elapsed())).await;
        });
    }
}
