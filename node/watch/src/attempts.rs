//! Calls that wait for the same request.
//!
//! A client repeats a call whose connection has failed, and the node may notice the failure later. So the first call may
//! get the entries while the second one waits: then the second one is woken, and finds them on record.

use std::sync::Arc;

use millstream_streams::RequestId;
use tokio::sync::watch;

use super::registry::Watch;

/// A waiting call. Registered until dropped.
#[derive(Debug)]
pub struct Attempt {
    watch: Arc<Watch>,
    request: (u64, u64),
    recorded: watch::Receiver<()>,
}

impl Watch {
    /// Registers a call of this request.
    pub fn attempt(self: &Arc<Self>, request: &RequestId) -> Attempt {
        let request = (request.session, request.sequence);
        let recorded = self.waiting().attempts.entry(request).or_insert_with(|| watch::Sender::new(())).subscribe();
        Attempt { watch: self.clone(), request, recorded }
    }
}

impl Attempt {
    /// Wakes the other calls of the request, as its outcome is on record now.
    pub fn record(&self) {
        if let Some(calls) = self.watch.waiting().attempts.get(&self.request) {
            calls.send_replace(());
        }
    }

    /// Resolves when another call has recorded the outcome since this one was registered or woken.
    pub async fn recorded(&mut self) {
        // The sender remains until this call is dropped.
        let _ = self.recorded.changed().await;
    }
}

impl Drop for Attempt {
    fn drop(&mut self) {
        let attempts = &mut self.watch.waiting().attempts;
        if attempts.get(&self.request).is_some_and(|calls| calls.receiver_count() <= 1) {
            attempts.remove(&self.request);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[test]
    fn a_record_wakes_the_calls_of_its_request_once() {
        let watch = Watch::new(9);
        let request = |sequence| RequestId { session: 1, sequence, completed_below: 0 };
        let (first, mut second, mut other) =
            (watch.attempt(&request(1)), watch.attempt(&request(1)), watch.attempt(&request(2)));
        assert_eq!(second.recorded().now_or_never(), None);
        first.record();
        assert_eq!(second.recorded().now_or_never(), Some(()));
        assert_eq!(second.recorded().now_or_never(), None);
        assert_eq!(other.recorded().now_or_never(), None);
        drop((first, other));
        assert_eq!(watch.waiting().attempts.len(), 1);
        drop(second);
        assert!(watch.waiting().attempts.is_empty());
    }
}
