//! Repeats a call that a full stream has refused.

use std::time::Duration;

use bytes::Bytes;
use tokio::time::Instant;

use super::backoff::Backoff;
use super::message::Request;
use super::session::Lane;
use crate::{Client, Error};

/// The last attempt has a tenth of the deadline for its answer, up to this time. Without an answer, its outcome would be unknown.
const LAST_ATTEMPT_MAX: Duration = Duration::from_secs(1);

impl Client {
    /// Repeats a call after its refusal `full`, until shortly before the deadline. With a `lane`, each attempt gets a new number,
    /// because the session has recorded the refusal.
    pub(crate) async fn wait_for_room(
        &self,
        mut full: Error,
        lane: Option<&Lane>,
        request: &mut dyn Request,
        deadline: Instant,
    ) -> Result<Bytes, Error> {
        let has_callers_number =
            lane.is_none() && matches!(request.identity(), Some(Some(identity)) if identity.key.is_empty());
        if has_callers_number {
            return Err(full);
        }
        let mut delays = Backoff::new(&*self.shared.random);
        loop {
            let resume = Instant::now() + delays.next().unwrap_or_default();
            if deadline <= resume + LAST_ATTEMPT_MAX.min(self.deadline / 10) {
                return Err(full);
            }
            self.report_full_stream(&full);
            tokio::time::sleep_until(resume).await;
            match self.call_in(lane, request, deadline).await {
                Err(again @ Error::StreamFull { .. }) => full = again,
                outcome => return outcome,
            }
        }
    }

    pub(crate) fn report_full_stream(&self, full: &Error) {
        tracing::debug!(error = %full, "waiting for room in a stream");
        if let Some(callback) = &self.on_full_stream {
            callback(full);
        }
    }
}
