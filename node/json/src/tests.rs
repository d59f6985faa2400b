#![allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]

use std::sync::LazyLock;

use super::*;

static METHODS: LazyLock<BTreeMap<String, Method>> = LazyLock::new(|| methods().unwrap());

fn method(name: &str) -> &'static Method {
    METHODS.iter().find(|(path, _)| path.ends_with(&format!("/{name}"))).unwrap().1
}

fn request<M: Message + Default>(name: &str, json: &str) -> M {
    M::decode(method(name).request(Format::Text, json.to_owned().into(), None).unwrap()).unwrap()
}

fn refusal(name: &str, json: &str) -> String {
    let invalid = method(name).request(Format::Text, json.to_owned().into(), None).unwrap_err();
    format!("{}: {}", invalid.field(), invalid.problem)
}

fn fields(pairs: &[(&[u8], &[u8])]) -> Vec<pb::Field> {
    pairs.iter().map(|(name, value)| pb::Field { name: name.to_vec().into(), value: value.to_vec().into() }).collect()
}

fn stored(json: &str) -> Vec<pb::Field> {
    request::<pb::AppendRequest>("Append", &format!(r#"{{"fields": {json}}}"#)).fields
}

fn shown(fields: Vec<pb::Field>) -> String {
    let entry = entry_as_text(&pb::Entry { id: None, fields }).unwrap();
    entry.strip_prefix(r#"{"id":"0-0","fields":"#).unwrap().strip_suffix('}').unwrap().to_owned()
}

#[test]
fn an_object_is_stored_as_the_libraries_store_it() {
    let json = "{\"id\": \"7\", \"cents\": 2.50, \"note\": null, \"big\": 123456789012345678901234567890,
        \"items\": [ {\"z\": \"a \\\" b\",\n \"a\": 1} ]}";
    let expected = fields(&[
        (b"big", b"123456789012345678901234567890"),
        (b"cents", b"2.50"),
        (b"id", b"7"),
        (b"items", br#"[{"z":"a \" b","a":1}]"#),
        (b"json-fields", br#"["big","cents","items","note"]"#),
    ]);
    assert_eq!(stored(json), expected);
    let text =
        r#"{"big":123456789012345678901234567890,"cents":2.50,"id":"7","items":[{"z":"a \" b","a":1}],"note":null}"#;
    assert_eq!(shown(expected), text);
}

#[test]
fn a_hash_has_only_strings() {
    let request: pb::SetHashFieldsRequest = request("SetHashFields", r#"{"fields": {"a": "1"}}"#);
    assert_eq!(request.fields, fields(&[(b"a", b"1")]));
    assert!(refusal("SetHashFields", r#"{"fields": {"a": 1}}"#).starts_with("fields.a: must be a string"));
    let fields = fields(&[(b"a", b"1"), (b"json-fields", br#"["a","deleted"]"#)]);
    let response = pb::GetHashFieldsResponse { fields, ..Default::default() }.encode_to_vec();
    let json = method("GetHashFields").response(Format::Text, response.into()).unwrap();
    assert!(json.starts_with(br#"{"fields":{"a":"1","json-fields":"[\"a\",\"deleted\"]"}"#), "{json:?}");
}

#[test]
fn the_standard_form_has_a_limit_of_objects() {
    let convert =
        |ids| method("Ack").request(Format::Standard, format!(r#"{{"ids":[{}{{}}]}}"#, "{},".repeat(ids)).into(), None);
    assert_eq!(convert(9).unwrap().len(), 20);
    assert_eq!(convert(STANDARD_OBJECTS_MAX).unwrap_err().problem, "has more than 150000 objects");
}

#[test]
fn what_an_object_would_lose_is_a_list_of_pairs() {
    for (pairs, text) in [
        (fields(&[(b"a", b"\xff")]), r#"{"a":{"$base64":"/w=="}}"#),
        (fields(&[(b"a", b"1"), (b"a", b"2")]), r#"[["a","1"],["a","2"]]"#),
        (fields(&[(b"\xff", b"1")]), r#"[[{"$base64":"/w=="},"1"]]"#),
        (fields(&[(b"a", b"x"), (b"json-fields", b"a")]), r#"[["a","x"],["json-fields","a"]]"#),
        (fields(&[(b"a", b"1 2"), (b"json-fields", br#"["a"]"#)]), r#"[["a","1 2"],["json-fields","[\"a\"]"]]"#),
        (
            fields(&[(b"a", br#"{"$base64":""}"#), (b"json-fields", br#"["a"]"#)]),
            r#"[["a","{\"$base64\":\"\"}"],["json-fields","[\"a\"]"]]"#,
        ),
    ] {
        assert_eq!((shown(pairs.clone()).as_str(), stored(text)), (text, pairs));
    }
}

#[test]
fn stored_json_is_shown_on_one_line() {
    assert_eq!(
        shown(fields(&[(b"a", b"[1,\r\n\n2]"), (b"json-fields", br#"["a"]"#), (b"b", b"\n")])),
        r#"{"a":[1,2],"b":"\n"}"#
    );
}

#[test]
fn other_types_are_those_of_the_standard() {
    let json = r#"{"streams": [{"stream": "s", "after": "18446744073709551615-2"}], "wait": "1.5s", "max_bytes": "7",
        "totalCount": 3, "count": null, "options": {"consistency": "CONSISTENCY_LOCAL"}}"#;
    let read: pb::ReadRequest = request("Read", json);
    assert_eq!(
        read.streams[0].position,
        Some(pb::read_position::Position::After(pb::EntryId { ms: u64::MAX, seq: 2 }))
    );
    assert_eq!((read.max_bytes, read.total_count, read.wait.unwrap().nanos), (7, 3, 500_000_000));
    assert_eq!(read.options.unwrap().consistency(), pb::Consistency::Local);

    let response = pb::AppendResponse { id: Some(pb::EntryId { ms: 1, seq: 0 }), ..Default::default() };
    let convert = |format| method("Append").response(format, response.encode_to_vec().into()).unwrap();
    assert_eq!(convert(Format::Text), "{\"id\":\"1-0\",\"trimmed\":\"0\",\"duplicate\":false}\n");
    assert_eq!(convert(Format::Standard), "{\"id\":{\"ms\":\"1\"}}\n");
}

#[test]
fn a_refusal_names_the_wrong_part() {
    let deep = format!(r#"{{"fields": {{"a": {}{}}}}}"#, "[".repeat(100_000), "]".repeat(100_000));
    for (name, json, expected) in [
        ("Append", r#"{"steam": "s"}"#, "steam: is unknown; AppendRequest has: stream, fields, id, noCreate,"),
        ("Append", r#"{"stream": "s", "stream": "t"}"#, "stream: occurs twice"),
        ("Append", r#"{"noCreate": true, "no_create": false}"#, "no_create: occurs twice"),
        ("Append", r#"{"fields": {"a": 1, "a": 2}}"#, "fields.a: occurs twice"),
        ("Append", r#"{"fields": {"a": {"$base64": "?"}}}"#, "fields.a: is not base64"),
        ("Append", r#"{"fields": {"json-fields": "x"}}"#, "fields: the name json-fields is reserved"),
        ("Append", r#"{"fields": [{"name": "YQ=="}]}"#, "fields[0]: must be a pair"),
        ("Append", r#"{"fields": [["a", 1]]}"#, "fields[0][1]: must be a string"),
        ("Append", r#"{"id": {"explicit": "1-0", "ms": 1}}"#, "id.ms: cannot be combined with explicit"),
        ("Append", r#"{"ifKeyLastId": "5"}"#, "ifKeyLastId: must be an id such as"),
        ("Append", "{\n  \"stream\": 'a'}", "message: is not JSON: expected value at line 2 column 13"),
        ("Append", "[]", "message: must be an object"),
        ("Append", &deep, "message: has more than 64 objects or lists"),
        ("Range", r#"{"start": "0-0"}"#, "start: must be an object; IdBound has: inclusive, exclusive"),
        ("Read", r#"{"wait": 5}"#, "wait: must be a number of seconds such as"),
        ("Range", r#"{"count": -1}"#, "count: must be a whole number from 0"),
        ("Settle", r#"{"settlements": [{"action": "ack"}]}"#, "settlements[0].action: must be one of: SETTLE_ACTION_"),
        (
            "Batch",
            r#"{"operations": [{}, {"append": {"stream": 1}}]}"#,
            "operations[1].append.stream: must be a string",
        ),
    ] {
        let refusal = refusal(name, json);
        assert!(refusal.starts_with(expected), "{refusal}");
    }
}

#[test]
fn a_file_with_a_byte_order_mark_is_read_and_another_encoding_is_named() {
    let json = "\u{feff}{\"stream\": \"é\"}\r\n";
    let convert = |body: Vec<u8>| method("Append").request(Format::Text, body.into(), None);
    for body in [json.into(), json.encode_utf16().flat_map(u16::to_le_bytes).collect()] {
        assert_eq!(pb::AppendRequest::decode(convert(body).unwrap()).unwrap().stream, "é");
    }
    assert!(convert(b"{\"stream\": \"\xe9\"}".into()).unwrap_err().problem.starts_with("is not UTF-8"));
}

#[test]
fn a_key_becomes_the_request_key_of_a_write() {
    for (format, body) in [(Format::Text, ""), (Format::Standard, "{}"), (Format::Protobuf, "")] {
        let encoded = method("Append").request(format, body.into(), Some("k")).unwrap();
        assert_eq!(pb::AppendRequest::decode(encoded).unwrap().request.unwrap().key, "k");
        assert_eq!(method("Range").request(format, body.into(), Some("k")), Ok(Bytes::new()));
    }
    let both = method("Append").request(Format::Text, r#"{"request": {"key": "a"}}"#.into(), Some("b"));
    assert_eq!(both.unwrap_err().field(), "request");
}
