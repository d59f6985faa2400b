//! The cluster with which a client stays. The client sends it with each call, and the node decides.

use http::HeaderValue;
use millstream_proto::reasons;
use tonic_types::StatusExt;

use crate::lock::Mutex;
use crate::transport::grpc::CallError;

/// In the metadata of a refusal by a node of a cluster that this client must not use.
pub(crate) const OTHER_CLUSTER: &str = "other_cluster";

/// A value that a node has given, or `new`.
pub(crate) struct KnownCluster(Mutex<HeaderValue>);

impl KnownCluster {
    pub(crate) fn new() -> Self {
        Self(Mutex::new(HeaderValue::from_static("new")))
    }

    /// The value for the next attempt.
    pub(crate) fn get(&self) -> HeaderValue {
        self.0.lock().clone()
    }

    /// Returns true if the node has refused an attempt with the value `sent` only to name its cluster. The attempt must then be
    /// repeated at once. Of concurrent attempts, the first one decides.
    pub(crate) fn learn(&self, sent: &HeaderValue, error: &CallError) -> bool {
        let CallError::Status(status) = error else { return false };
        let info = status.get_details_error_info().filter(|info| info.domain == reasons::DOMAIN);
        let named = info.and_then(|info| HeaderValue::from_str(info.metadata.get("cluster")?).ok());
        let Some(named) = named.filter(|named| named != sent) else { return false };
        let mut known = self.0.lock();
        if *known == *sent {
            *known = named;
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use tonic::{Code, Status};
    use tonic_types::ErrorDetails;

    use super::*;

    fn refusal(key: &str, value: &str) -> CallError {
        let details = ErrorDetails::with_error_info("NOT_READY", reasons::DOMAIN, [(key.to_owned(), value.to_owned())]);
        Status::with_error_details(Code::Unavailable, "", details).into()
    }

    #[test]
    fn the_first_answer_to_concurrent_attempts_decides() {
        let known = KnownCluster::new();
        let sent = known.get();
        assert!(known.learn(&sent, &refusal("cluster", "a.0")) && known.learn(&sent, &refusal("cluster", "b.0")));
        assert_eq!(known.get(), "a.0");
        assert!(known.learn(&known.get(), &refusal("cluster", "a.7")));
        for (key, value) in [("cluster", "a.7"), ("cluster", "\n"), (OTHER_CLUSTER, "unrelated")] {
            assert!(!known.learn(&known.get(), &refusal(key, value)), "{key} {value:?}");
        }
        assert_eq!(known.get(), "a.7");
    }
}
