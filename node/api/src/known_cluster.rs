//! Keeps a client with its cluster, and with the successors of that cluster.
//!
//! A library sends what it knows with each call, at first `new`. The node refuses the call unless that names its cluster, so no call
//! is executed before the client has committed itself. If the client may continue here, the refusal has the value with which it
//! repeats the call. A value in a successful response would come too late for concurrent first calls, and for a lost response.
//!
//! The value is `LINEAGE.INDEX`, and means nothing to clients. The index is that of the restore or promotion, and grows with each
//! of them. So a client never returns to a cluster that lacks what it has written to a later one.

use http::{HeaderMap, HeaderName};
use millstream_node_service::{HoldKind, Service, Unavailable};
use millstream_streams::lineage;

use super::errors::ApiError;

const CLUSTER: HeaderName = HeaderName::from_static("millstream-cluster");
/// The value of a client that has used no cluster yet.
const NEW: &str = "new";

/// What the node does with a call.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Serve,
    /// The client must go elsewhere. That precedes the login, because the users of another cluster would end the call for good.
    Refuse(ApiError),
    /// The client must repeat the call. That follows the login, so that no client commits itself to a cluster that it cannot use.
    Repeat(ApiError),
}

/// The cluster of this node.
struct Own<'a> {
    /// Empty until known.
    id: &'a str,
    restored_at: u64,
    /// The cluster may still get the hold of an empty start.
    may_be_empty_start: bool,
    /// With its advice.
    hold: Option<(HoldKind, &'a str)>,
}

pub(super) fn check(service: &Service, headers: &HeaderMap, path: &str) -> Verdict {
    let Some(known) = headers.get(CLUSTER) else { return Verdict::Serve };
    let node = service.node();
    let (id, restored_at) = node.cluster();
    // Before the hold is read, because the check ends after it has set the hold.
    let may_be_empty_start = node.may_be_empty_start();
    let own = Own { id: &id, restored_at, may_be_empty_start, hold: node.hold().zip(node.hold_advice()) };
    judge(&own, known.to_str().unwrap_or_default(), path)
}

fn judge(own: &Own<'_>, known: &str, path: &str) -> Verdict {
    let own_lineage = lineage(own.id);
    let repeat_with = |index: u64| Verdict::Repeat(ApiError::repeat_with_cluster(format!("{own_lineage}.{index}")));
    if known == NEW {
        let is_admin = path.starts_with("/millstream.admin.");
        return match (own.id.is_empty(), own.hold) {
            // An operator must reach a node that has no cluster yet, and a hold explains itself.
            (true, Some(_)) => Verdict::Serve,
            // The client must be free to use the earlier cluster, which the operator will probably restore.
            (false, Some((HoldKind::Empty, _))) => Verdict::Serve,
            (true, None) if is_admin => Verdict::Serve,
            (true, None) => Verdict::Repeat(Unavailable::NoLeader.into()),
            (false, None) if own.may_be_empty_start && is_admin => Verdict::Serve,
            (false, None) if own.may_be_empty_start => Verdict::Repeat(ApiError::start_not_checked()),
            // A held copy may never be released, so it must not keep the client from the original.
            (false, Some(_)) => repeat_with(0),
            (false, None) => repeat_with(own.restored_at),
        };
    }
    let parsed = known.rsplit_once('.').and_then(|(lineage, index)| Some((lineage, index.parse::<u64>().ok()?)));
    let Some((known_lineage, known_index)) = parsed else {
        let problem = "must be \"new\", or the metadata \"cluster\" of an error";
        return Verdict::Refuse(ApiError::invalid(CLUSTER.as_str(), problem));
    };
    let is_related = known_lineage == own_lineage;
    match own.hold {
        Some((kind, advice)) if own.id.is_empty() || is_related && own.restored_at < known_index => {
            Verdict::Refuse(ApiError::held(kind, advice))
        }
        None if own.id.is_empty() => Verdict::Refuse(Unavailable::NoLeader.into()),
        _ if !is_related => Verdict::Refuse(ApiError::unrelated_cluster()),
        None if own.restored_at < known_index => Verdict::Refuse(ApiError::earlier_cluster()),
        None if known_index < own.restored_at => repeat_with(own.restored_at),
        _ => Verdict::Serve,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: &str = "00000000000000aa0000000000000001";
    const APPEND: &str = "/millstream.v1.StreamService/Append";
    const STANDBY: Option<(HoldKind, &str)> = Some((HoldKind::Standby, "advice"));

    #[test]
    fn a_client_is_served_by_its_cluster_and_follows_only_successors() {
        let repeat = |value: &str| Verdict::Repeat(ApiError::repeat_with_cluster(value.to_owned()));
        let held = || Verdict::Refuse(ApiError::held(HoldKind::Standby, "advice"));
        for (id, hold, known, expected) in [
            (ID, None, "new", repeat("00000000000000aa.7")),
            (ID, None, "00000000000000aa.7", Verdict::Serve),
            (ID, None, "00000000000000aa.6", repeat("00000000000000aa.7")),
            (ID, None, "00000000000000aa.8", Verdict::Refuse(ApiError::earlier_cluster())),
            (ID, None, "00000000000000bb.7", Verdict::Refuse(ApiError::unrelated_cluster())),
            (ID, STANDBY, "new", repeat("00000000000000aa.0")),
            (ID, STANDBY, "00000000000000aa.6", Verdict::Serve),
            (ID, STANDBY, "00000000000000aa.7", Verdict::Serve),
            (ID, STANDBY, "00000000000000aa.8", held()),
            (ID, STANDBY, "00000000000000bb.7", Verdict::Refuse(ApiError::unrelated_cluster())),
            (ID, Some((HoldKind::Empty, "advice")), "new", Verdict::Serve),
            ("", None, "new", Verdict::Repeat(Unavailable::NoLeader.into())),
            ("", None, "00000000000000aa.7", Verdict::Refuse(Unavailable::NoLeader.into())),
            ("", STANDBY, "new", Verdict::Serve),
            ("", STANDBY, "00000000000000aa.7", held()),
        ] {
            assert_eq!(
                judge(&Own { id, restored_at: 7, may_be_empty_start: false, hold }, known, APPEND),
                expected,
                "{id:?} {hold:?} {known}"
            );
        }
    }

    #[test]
    fn an_operator_reaches_a_node_without_a_cluster() {
        let own = Own { id: "", restored_at: 0, may_be_empty_start: false, hold: None };
        assert_eq!(judge(&own, "new", "/millstream.admin.v1.ClusterService/GetStatus"), Verdict::Serve);
    }

    #[test]
    fn no_client_is_bound_to_a_cluster_that_may_be_an_empty_start() {
        let own = Own { id: ID, restored_at: 0, may_be_empty_start: true, hold: None };
        assert_eq!(judge(&own, "new", APPEND), Verdict::Repeat(ApiError::start_not_checked()));
        assert_eq!(judge(&own, "new", "/millstream.admin.v1.ClusterService/GetStatus"), Verdict::Serve);
    }

    #[test]
    fn a_malformed_value_is_invalid() {
        for known in ["", "00000000000000aa", "00000000000000aa.", "00000000000000aa.-1"] {
            let verdict = judge(&Own { id: ID, restored_at: 0, may_be_empty_start: false, hold: None }, known, APPEND);
            let is_invalid = matches!(verdict, Verdict::Refuse(error) if error.details().1 == Some(CLUSTER.as_str()));
            assert!(is_invalid, "{known:?}");
        }
    }
}
