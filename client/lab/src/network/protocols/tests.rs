use millstream_proto::v1::batch_operation::Operation;
use millstream_proto::v1::{self as proto, SettleAction, consume_request, consume_response};

use super::*;

/// The kinds of the writes in data that arrives byte by byte.
fn kinds(data: impl AsRef<[u8]>, mut read: impl FnMut(&[u8]) -> Vec<(Position, Sent)>) -> Vec<String> {
    data.as_ref().chunks(1).flat_map(&mut read).map(|(_, sent)| sent.write.kind).collect()
}

fn commands(lines: &[&str]) -> String {
    let encode = |line: &&str| {
        let words: Vec<_> = line.split(' ').map(|word| format!("${}\r\n{word}\r\n", word.len())).collect();
        format!("*{}\r\n{}", words.len(), words.concat())
    };
    lines.iter().map(encode).collect()
}

#[test]
fn each_redis_reply_belongs_to_its_command() {
    let mut reader = Reader::new(Service::Redis);
    let pipeline = commands(&["xrange orders - +", "set seen:1 1 NX", "XADD orders * a 1", "XACK orders g 1-0"]);
    assert_eq!(kinds(pipeline, |part| reader.requests(part)), ["SET seen:*", "XADD orders", "XACK orders"]);
    let replies = "*1\r\n%1\r\n$3\r\n-\r\n\r\n:1\r\n>1\r\n+pushed\r\n$-1\r\n-UNKNOWN no leader\r\n:1\r\n";
    assert_eq!(kinds(replies, |part| reader.replies(part)), ["XACK orders"]);
}

#[test]
fn a_transaction_and_a_script_are_one_write_each() {
    let mut reader = Reader::new(Service::Redis);
    let pipeline = commands(&["MULTI", "XADD invoices * a 1", "XACK orders g 1-0", "EXEC", "FCALL f 1 orders 7"]);
    let expected = ["MULTI(XACK orders, XADD invoices)", "FCALL f orders"];
    assert_eq!(kinds(pipeline, |part| reader.requests(part)), expected);
    assert_eq!(kinds("+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n+1-0\r\n:1\r\n_\r\n", |part| reader.replies(part)), expected);
}

#[test]
fn scripts_on_the_same_keys_are_told_apart_by_their_whole_text() {
    let mut reader = Reader::new(Service::Redis);
    let mut kind = |end: &str, key: &str| {
        let command = commands(&[&format!("EVAL {}{end} 1 {key}", "-".repeat(2_000))]);
        kinds(command, |part| reader.requests(part)).concat()
    };
    let first = kind("mark", "order:1");
    assert!(first.starts_with("EVAL ") && first.ends_with(" order:*"), "{first}");
    assert_eq!(first, kind("mark", "order:2"));
    assert_ne!(first, kind("bill", "order:1"));
}

#[test]
fn a_write_has_the_position_of_its_last_byte() {
    let mut reader = Reader::new(Service::Redis);
    assert!(reader.requests(b"PING\r\nINC").is_empty());
    let positions: Vec<_> = reader.requests(b"R a\r\nDEL b\r\nGET").into_iter().map(|(it, _)| it.last_byte).collect();
    assert_eq!(positions, [4, 11]);
}

#[test]
fn absurd_lengths_are_ignored() {
    for data in ["*1\r\n$18446744073709551615\r\na\r\n", "%18446744073709551615\r\n", "\r\n\n", "*x\r\n"] {
        let mut reader = Reader::new(Service::Redis);
        assert!(reader.requests(data.as_bytes()).is_empty() && reader.replies(data.as_bytes()).is_empty());
    }
}

#[test]
fn http_has_json_with_a_length_or_in_chunks() {
    let mut reader = Reader::new(Service::Api);
    let body = r#"{"operations": [{"set_string": {"key": "seen:1"}}, {"range": {"stream": "orders"}}]}"#;
    let batch =
        format!("POST /millstream.v1.BatchService/Batch HTTP/1.1\r\nContent-Length: {}\r\n\r\n{body}", body.len());
    assert_eq!(kinds(batch, |part| reader.requests(part)), ["Batch(SetString seen:*)"]);
    assert!(reader.replies(b"HTTP/1.1 503 Service Unavailable\r\n\r\n").is_empty());
    let append = "POST /millstream.v1.StreamService/Append HTTP/1.1\r\ntransfer-encoding: chunked\r\n\r\n\
                  a\r\n{\"stream\":\r\n9\r\n\"orders\"}\r\n0\r\n\r\n";
    assert_eq!(kinds(append, |part| reader.requests(part)), ["Append orders"]);
    assert_eq!(reader.replies(b"HTTP/1.1 200 OK\r\n\r\n").len(), 1);
}

fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    [&(payload.len() as u32).to_be_bytes()[1..], &[kind, flags], &stream.to_be_bytes(), payload].concat()
}

/// The headers of a POST with this path.
fn call(stream: u32, path: &str) -> Vec<u8> {
    frame(1, 4, stream, &[&[0x83, 0x86, 0x04, path.len() as u8], path.as_bytes()].concat())
}

fn message(stream: u32, message: &impl prost::Message) -> Vec<u8> {
    let body = message.encode_to_vec();
    frame(0, 0, stream, &[&[0][..], &(body.len() as u32).to_be_bytes(), &body].concat())
}

fn grpc_reader() -> Reader {
    let mut reader = Reader::new(Service::Api);
    assert!(kinds(grpc::PREFACE, |part| reader.requests(part)).is_empty());
    reader
}

#[test]
fn the_reply_to_a_grpc_read_confirms_no_append() {
    let mut reader = grpc_reader();
    let append = proto::AppendRequest { stream: "orders".into(), ..Default::default() };
    let range = proto::RangeRequest { stream: "orders".into(), ..Default::default() };
    // More calls than a server of h2 lets wait or fail.
    for stream in (1..8_000).step_by(4) {
        let calls = [call(stream, "/s/Append"), call(stream + 2, "/s/Range")].concat();
        let requests = [calls, message(stream, &append), message(stream + 2, &range)].concat();
        assert_eq!(reader.requests(&requests).len(), 1);
        assert!(reader.replies(&message(stream + 2, &())).is_empty());
        assert_eq!(kinds(message(stream, &()), |part| reader.replies(part)), ["Append orders"]);
    }
    let operations = vec![proto::BatchOperation { operation: Some(Operation::Append(append)) }];
    let batch = [call(9_001, "/s/Batch"), message(9_001, &proto::BatchRequest { operations, ..Default::default() })];
    assert_eq!(kinds(batch.concat(), |part| reader.requests(part)), ["Batch(Append orders)"]);
}

#[test]
fn a_grpc_call_is_separable_if_its_last_frame_lies_in_one_part() {
    let mut last = message(1, &proto::AppendRequest::default());
    last[4] = 1; // END_STREAM
    let headers = call(1, "/s/Append");
    let data = [&headers[..], &last].concat();
    assert_eq!(grpc_reader().requests(&data)[0].0.separable_from, Some(headers.len()));
    let (mut reader, (first, second)) = (grpc_reader(), data.split_at(headers.len() + 1));
    assert!(reader.requests(first).is_empty());
    assert_eq!(reader.requests(second)[0].0, Position { last_byte: second.len() - 1, separable_from: None });
}

#[test]
fn only_an_acknowledgement_is_a_write_of_consume() {
    let mut reader = grpc_reader();
    let request = |it| message(1, &proto::ConsumeRequest { message: Some(it) });
    let settle = |action: SettleAction| {
        let settlements = vec![proto::Settlement { action: action.into(), ..Default::default() }];
        request(consume_request::Message::Settle(proto::Settlements { settlements }))
    };
    let settled = |action: SettleAction| {
        let results = vec![proto::SettlementResult { action: action.into(), ..Default::default() }];
        let settled = consume_response::Message::Settled(proto::SettlementResults { results });
        message(1, &proto::ConsumeResponse { message: Some(settled) })
    };
    let start =
        request(consume_request::Message::Start(proto::ConsumeStart { stream: "orders".into(), ..Default::default() }));
    let requests = [call(1, "/s/Consume"), start, settle(SettleAction::Extend), settle(SettleAction::Ack)];
    assert_eq!(kinds(requests.concat(), |part| reader.requests(part)), ["Settle orders"]);
    assert!(reader.replies(&settled(SettleAction::Extend)).is_empty());
    assert_eq!(reader.replies(&settled(SettleAction::Ack)).len(), 1);
}
