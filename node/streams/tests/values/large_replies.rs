//! The limit of a reply, and the replicas that have no client for it.

use millstream_streams::limits::{RECORDED_BYTES_MAX, REPLY_ELEMENT_BYTES};
use millstream_streams::redis::call;
use millstream_streams::*;

use super::{Machine, parse};

fn machine(reply_bytes_max: u64, member: &str) -> Machine {
    let mut machine = Machine::new();
    machine.limit(ClusterLimit::Reply, reply_bytes_max);
    for request in ["SADD s", "HSET h f", "ZADD z 1", "SET k", "RPUSH l"] {
        assert!(!machine.ask(&format!("{request} {member}")).starts_with('-'));
    }
    machine
}

#[test]
fn each_element_counts_in_the_limit_of_a_reply() {
    let (mut machine, element) = (machine(1 << 20, "a"), REPLY_ELEMENT_BYTES);
    for (request, bytes) in [
        ("SRANDMEMBER s -#", element + 1),
        ("HRANDFIELD h -#", element + 1),
        ("HRANDFIELD h -# WITHVALUES", 2 * element + 2),
        ("ZRANDMEMBER z -#", element + 1),
        ("ZRANDMEMBER z -# WITHSCORES", 2 * element + 1),
    ] {
        let mut ask = |count: u64| machine.ask(&request.replace('#', &count.to_string()));
        let most = (1 << 20) / bytes;
        assert!(ask(most).starts_with(&format!("*{most} ")), "{request}");
        for count in [most + 1, 1 << 61] {
            assert!(ask(count).ends_with("reply-max-bytes"), "{request}");
        }
    }
    assert_eq!(machine.ask("SRANDMEMBER missing -1000000000"), "*0");
}

/// Applies a transaction twice under one request id, with and without a client, and compares the states. Returns whether the replica
/// without the client has built the reply, and whether the session has recorded it.
fn is_built_and_recorded(machine: &mut Machine, requests: &[&str]) -> (bool, bool) {
    assert!(machine.apply(OpenSession::default().into()).0.is_ok());
    let request = Some(RequestId { session: machine.index, sequence: 1, completed_below: 0 });
    let operations: Vec<_> = requests.iter().map(|line| parse(line).expect("valid")).collect();
    let command = call::transaction(operations.iter(), Vec::new());
    let proposal = Proposal { at_ms: machine.now_ms, request, command, bytes_max: 0, users_at: 0 }.encode();
    let [leader, follower] = [true, false].map(|serve| {
        let mut state = machine.state.clone();
        let first = state.apply(machine.index + 1, &proposal, &NoBlocks, serve).expect("applied").outcome;
        let retried = state.apply(machine.index + 2, &proposal, &NoBlocks, true).expect("applied").outcome;
        (first, retried, state.logical_hash(&NoBlocks).expect("no block is read"))
    });
    assert!(leader.0.is_ok() && leader.1 == follower.1 && leader.2 == follower.2, "{requests:?}");
    let is_recorded = encode_outcome(&leader.0).len() <= RECORDED_BYTES_MAX;
    assert!(leader.1 == if is_recorded { leader.0.clone() } else { Err(Refusal::ReplyNotKept) }, "{requests:?}");
    (leader.0 == follower.0, is_recorded)
}

#[test]
fn a_replica_without_the_client_builds_only_what_the_session_records() {
    let mut machine = machine(384 << 20, &"x".repeat(1 << 20));
    for (count, fits) in [(20, true), (25, false)] {
        for request in [
            format!("SRANDMEMBER s -{count}"),
            format!("HRANDFIELD h -{count} WITHVALUES"),
            format!("ZRANDMEMBER z -{count} WITHSCORES"),
            format!("MGET missing{}", " k".repeat(count)),
            format!("HMGET h missing{}", " f".repeat(count)),
            format!("HGETEX h EX 9 FIELDS {count}{}", " f".repeat(count)),
        ] {
            let requests = [&request, "INCR n", "LMOVE l m LEFT LEFT", "SPOP s 1", "ZMPOP 1 z MIN", "LPOP l"];
            assert_eq!(is_built_and_recorded(&mut machine, &requests), (fits, fits), "{request}");
        }
        assert_eq!(is_built_and_recorded(&mut machine, &vec!["GETEX k"; count]), (fits, fits));
    }
}

/// If the size of an element were overestimated, the session would lose a reply that fits.
#[test]
fn a_reply_of_short_elements_is_recorded_up_to_the_limit() {
    let mut machine = machine(384 << 20, &"x".repeat(22));
    for request in ["SRANDMEMBER s -#", "HRANDFIELD h -# WITHVALUES"] {
        let request = request.replace('#', &(RECORDED_BYTES_MAX / 26 - 2).to_string());
        assert_eq!(is_built_and_recorded(&mut machine, &[&request]), (true, true));
    }
}
