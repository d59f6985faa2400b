//! Very long and deeply nested inputs of cjson, cmsgpack and struct, which a fuzzer rarely builds.

use millstream_scripts::{CALL_VALUES_MAX, DEPTH_MAX};

use crate::server::Server;

fn server() -> Server {
    let mut server = Server::new();
    server.host.memory_bytes_max = Some(256 << 20);
    server
}

#[test]
fn too_many_results_are_an_error_that_a_script_can_catch() {
    let mut server = server();
    let bytes = format!("('\\1'):rep({CALL_VALUES_MAX})");
    for call in [format!("cmsgpack.unpack, {bytes}"), format!("struct.unpack, ('b'):rep({CALL_VALUES_MAX}), {bytes}")] {
        let reply = server.eval(&format!("return redis.status_reply(select(2, pcall({call})))"));
        assert_eq!(reply, "+too many results: a call can have at most 1000000 arguments and results");
    }
    for (call, expected) in [
        ("unpack, {}, 1, 2e6", "too many results to unpack"),
        ("string.byte, ('x'):rep(2e6), 1, -1", "stack overflow (string slice too long)"),
    ] {
        let reply = server.eval(&format!("return redis.status_reply(select(2, pcall({call})))"));
        assert!(reply.starts_with('+') && reply.ends_with(expected), "{reply}");
    }
    // The argument takes one place.
    let most = CALL_VALUES_MAX - 1;
    assert_eq!(server.eval(&format!("return select('#', cmsgpack.unpack(('\\1'):rep({most})))")), format!(":{most}"));
}

#[test]
fn a_handler_that_nests_too_deeply_is_no_lack_of_memory() {
    for recursion in ["return f() + 1", "string.gsub('a', 'a', f)"] {
        let reply = server().eval(&format!("local function f() {recursion} end return select(2, xpcall(f, f))"));
        assert!(reply.ends_with("error in error handling"), "{recursion}: {reply}");
    }
}

#[test]
fn long_and_deep_inputs_give_their_result_or_an_error() {
    let mut server = server();
    for (expression, expected) in [
        (format!("#cjson.encode(cjson.decode(('['):rep({DEPTH_MAX}) .. (']'):rep({DEPTH_MAX})))"), ":400"),
        (format!("#cmsgpack.pack(cmsgpack.unpack(('\\145'):rep({DEPTH_MAX}) .. '\\1'))"), ":17"),
        ("cjson.decode(('{\"a\":'):rep(1e5))".into(), "too many nested data structures (201)"),
        ("cjson.decode(('9'):rep(1e6)) == 1 / 0".into(), ":1"),
        ("#cjson.decode('\"' .. ('\\\\u00e9'):rep(1e5) .. '\"')".into(), ":200000"),
        ("cjson.decode('\"' .. ('a'):rep(1e6))".into(), "unexpected end of string at character 1000002"),
        ("cmsgpack.unpack(('\\129'):rep(1e5))".into(), "nested deeper than 200"),
        ("cmsgpack.unpack('\\221\\255\\255\\255\\255')".into(), "Missing bytes"),
        ("cmsgpack.unpack('\\219\\255\\255\\255\\255')".into(), "Missing bytes"),
        ("struct.size('c' .. ('9'):rep(1e6))".into(), "integral size overflow"),
        ("struct.size(('c2147483647'):rep(1e5))".into(), ":214748364700000"),
        ("struct.unpack('dc0', struct.pack('d', 1e300))".into(), "data string too short"),
    ] {
        let reply = server.eval(&format!("return {expression}"));
        let is_expected = if expected.starts_with(':') { reply == expected } else { reply.contains(expected) };
        assert!(is_expected, "{expression}: {reply}");
    }
}
