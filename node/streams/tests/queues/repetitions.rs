//! Group reads that are repeated after a lost reply.

use millstream_streams::redis::Resp;
use millstream_streams::redis::streams::reads::xreadgroup_operation;
use millstream_streams::*;

use crate::merges::node::Node;
use crate::support::redis_command;

fn with_entries() -> Node {
    let mut node = Node::new();
    node.run("XADD s 1 n 1; XADD s 2 n 2; XGROUP CREATE s g 0");
    node
}

#[test]
fn a_reply_to_redis_has_no_new_entry_without_fields() {
    let reply = |node: &mut Node, request: &str| {
        let Command::ReadGroup(read) = redis_command(0, request) else { panic!() };
        let applied = node.apply_request(Some(RequestId::for_key(1)), read.clone().into());
        xreadgroup_operation(read, None).reply_to_command((applied.outcome, applied.entries))
    };
    for request in ["XREADGROUP GROUP g c STREAMS s >", "XREADGROUP GROUP g c NOACK STREAMS s >"] {
        let (mut node, mut without_entry) = (with_entries(), with_entries());
        reply(&mut node, request);
        node.run("XDEL s 1");
        without_entry.run("XDEL s 1");
        let repeated = reply(&mut node, request);
        if request.contains("NOACK") {
            assert!(matches!(&repeated, Resp::Error(text) if text.starts_with("UNKNOWN")), "{repeated:?}");
        } else {
            assert_eq!(repeated, reply(&mut without_entry, request));
        }
    }
}

#[test]
fn each_read_of_a_shared_entry_is_applied_once() {
    let mut node = with_entries();
    let read = redis_command(0, "XREADGROUP GROUP g c COUNT 1 STREAMS s >");
    let ids = [1, 1, 2].map(|key| Some(RequestId::for_key(key)));
    let shared = node.apply(Pipeline { requests: vec![read.clone(); 3], request_ids: Some(ids.into()) }.into());
    assert!(shared.entries.iter().flatten().map(|entry| entry.id.ms).eq([1, 2]));
    let [first, _, second] = ids.map(|id| node.apply_request(id, read.clone()));
    assert!(first.repeated && second.repeated);
    assert_eq!(
        shared.outcome,
        Ok(Pipelined { results: vec![first.outcome, Err(Refusal::Outdated), second.outcome] }.into())
    );
}
