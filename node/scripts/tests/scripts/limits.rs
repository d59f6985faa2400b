//! The limits of time, memory, size and depth.

use std::panic::{AssertUnwindSafe, catch_unwind};

use millstream_scripts::SOURCE_BYTES_MAX;

use crate::server::Server;

/// The ways to catch an error of the function `f`.
const CATCHERS: [&str; 6] = [
    "f()",
    "pcall(f)",
    "xpcall(f, function() return 1 end)",
    "xpcall(error, f)",
    "coroutine.resume(coroutine.create(f))",
    "pcall(coroutine.wrap(f))",
];

/// Checks that `work` aborts its script however it is called, and that the next script runs.
fn assert_aborts(server: &mut Server, work: &str, polls: Option<u32>, expected: &str) {
    for catcher in CATCHERS {
        let script = format!("local function f() {work} end {catcher} redis.call('hset', 'h', 'a', 1)");
        server.send(&["SCRIPT", "LOAD", &script]);
        server.host.polls_left = polls;
        let reply = server.eval(&script);
        assert!(reply.starts_with(&format!("aborted: ERR {expected}")), "{script}: {reply}");
        assert_eq!(server.host.public.writes, 0, "{script}");
        server.host.polls_left = None;
        assert_eq!(server.eval("return #('x'):rep(4e6)"), ":4000000");
    }
}

#[test]
fn the_time_limit_cannot_be_caught() {
    let mut server = Server::new();
    for work in [
        "while true do end",
        "string.find(('a'):rep(200), '.-.-.-.-.-.-.-b')",
        "local function r() pcall(r) pcall(r) end r()",
        "local t = {} for i = 1, 40 do t = {t, t} end cjson.encode(t)",
        "local t = {} for i = 1, 40 do t = {t, t, t, t, t} end cmsgpack.pack(t)",
        "cjson.decode('[' .. ('1,'):rep(4e5) .. '1]') while true do end",
    ] {
        assert_aborts(&mut server, work, Some(1), "time limit");
    }
}

#[test]
fn the_time_limit_applies_while_the_stack_is_full() {
    let mut server = Server::new();
    // Luau allows 20,000 nested calls, and 200 through C. The loop runs at the greatest depth that does not overflow.
    for (depth, recursion) in [(20_000, "r(n - 1)"), (200, "string.gsub('a', 'a', function() r(n - 1) end)")] {
        server.host.polls_left = Some(40);
        let reply = server.eval(&format!(
            "local function r(n) while n == 0 do end {recursion} end for n = {depth}, 0, -1 do pcall(r, n) end"
        ));
        assert_eq!(reply, "aborted: ERR time limit", "{recursion}");
    }
}

#[test]
fn an_abort_of_a_command_cannot_be_caught() {
    assert_aborts(&mut Server::new(), "redis.pcall('abort')", None, "by the host");
}

#[test]
fn a_panic_of_the_host_cannot_be_caught_and_reaches_the_caller() {
    let mut server = Server::new();
    for catcher in CATCHERS {
        let script = format!("local function f() redis.pcall('panic') end {catcher} redis.call('hset', 'h', 'a', 1)");
        let panic = catch_unwind(AssertUnwindSafe(|| server.eval(&script))).expect_err(catcher);
        assert!(panic.downcast_ref::<String>().is_some_and(|text| text.contains("a fault of the host")), "{catcher}");
        assert_eq!(server.host.public.writes, 0, "{catcher}");
        assert_eq!(server.eval("return #('x'):rep(4e6)"), ":4000000");
    }
}

#[test]
fn the_memory_limit_cannot_be_caught() {
    let mut server = Server::new();
    for work in [
        "string.rep('x', 1e8)",
        "local t, s = {}, ('x'):rep(1e5) for i = 1, 1e9 do t[i] = s .. i end",
        "local s = ('x'):rep(6e6) redis.call('echo', s, s, s)",
        "local s = ('x'):rep(6e6) cmsgpack.pack({s, s, s, s})",
        "local s = ('x'):rep(6e6) struct.pack('sssss', s, s, s, s, s)",
    ] {
        assert_aborts(&mut server, work, None, "the script needs too much memory");
    }
}

/// Luau reports these as other errors than a lack of memory.
#[test]
fn the_memory_limit_cannot_be_caught_when_a_stack_grows() {
    for work in [
        "local s = ('x'):rep(8e6) unpack({}, 1, 9e5)",
        "local s = ('x'):rep(8e6) s:byte(1, 9e5)",
        "local s, kept = ('x'):rep(1e5), {}
        for i = 1, 100 do kept[i] = coroutine.create(coroutine.yield) coroutine.resume(kept[i], s:byte(1, -1)) end",
    ] {
        assert_aborts(&mut Server::new(), work, None, "the script needs too much memory");
    }
}

#[test]
fn the_memory_limit_aborts_while_an_error_is_described() {
    let reply = Server::new().eval("error(('x'):rep(9e6), 0)");
    assert!(reply.starts_with("aborted: ERR the script needs too much memory"), "{reply}");
}

#[test]
fn a_large_reply_aborts() {
    let reply = Server::new().eval("local t = ('x'):rep(1e4) for i = 1, 60 do t = {t, t} end return t");
    assert!(reply.starts_with("aborted: ERR reply limit"), "{reply}");
}

#[test]
fn deep_nesting_gives_errors() {
    // The size that `Interpreter::execute` documents.
    let thread = std::thread::Builder::new().stack_size(4 << 20).spawn(nest_deeply).expect("a thread");
    thread.join().expect("each script gives its error");
}

fn nest_deeply() {
    let mut server = Server::new();
    let cycle = "local t = {} t[1] = t";
    for (script, expected) in [
        (format!("{cycle} return t"), "reached lua stack limit"),
        ("local t = {} t.map = {t} return t".into(), "reached lua stack limit"),
        (format!("{cycle} cjson.encode_max_depth(1e6) cjson.encode(t)"), "excessive nesting (201)"),
        ("cjson.decode(('['):rep(1e5))".into(), "too many nested"),
        ("cmsgpack.unpack(('\\145'):rep(1e5))".into(), "nested deeper"),
        ("local function f() return f() + 1 end f()".into(), "stack overflow"),
        ("local function f() string.gsub('a', 'a', f) end f()".into(), "stack overflow"),
        ("local function f() coroutine.wrap(f)() end f()".into(), "stack overflow"),
        (
            "local t = {} t.a = t local function f(n) if n == 0 then cjson.encode(t) end \
             string.gsub('a', 'a', function() f(n - 1) end) end f(190)"
                .into(),
            "excessive nesting",
        ),
        (format!("return {}", "{".repeat(5000)), "Error compiling"),
        (format!("return {}", "function() return ".repeat(5000)), "Error compiling"),
        (" ".repeat(SOURCE_BYTES_MAX + 1), "longer than"),
    ] {
        let reply = server.eval(&script);
        assert!(
            !reply.starts_with("aborted") && reply.contains("ERR ") && reply.contains(expected),
            "{script:.80}: {reply}"
        );
    }
}

/// Returns an expression of about `bytes` bytes, in which a long chain of `link` follows each closing bracket.
fn chains(open: &str, close: &str, link: &str, bytes: usize) -> String {
    // The parser refuses more than 1,000 levels of brackets and links together.
    let mut expression = "a".to_owned();
    for _ in 0..bytes / (700 * link.len() + open.len() + close.len()) {
        expression = format!("{open}{expression}{close}{}", link.repeat(700));
    }
    expression
}

#[test]
fn the_deepest_syntax_trees_give_errors() {
    let mut server = Server::new();
    let reply = server.eval(&format!("return {}", chains("(", ")", ".b", 100_000)));
    assert!(reply.contains("code of this size needs a script-max-memory of"), "{reply}");

    server.host.memory_bytes_max = Some(1 << 30);
    let condition =
        server.eval(&format!("local a if {} then return 1 end return 2", chains("(", ")", " and a", 420_000)));
    assert_eq!(condition, ":2");
    for link in [".b", "()", "''", "{}", "[1]", ":b()", "+1", "<a", " or a"] {
        let script = format!("return {}", chains("(", ")", link, 280 * 700 * link.len()));
        let reply = server.eval(&script);
        assert!(
            reply.contains("nonexistent global variable 'a'") || reply.contains("Out of registers"),
            "{link}: {reply}"
        );
    }
    let deep = chains("(", ")", ".b", 390_000);
    let library = format!("#!lua name=deep\nredis.register_function('f', function() return {deep} end)");
    assert_eq!(server.send(&["FUNCTION", "LOAD", &library]), "$4 deep");
    let built = "return type(loadstring('return ' .. ('('):rep(250) .. 'a' .. (('.b'):rep(700) .. ')'):rep(250)))";
    assert_eq!(server.eval(built), "$8 function");
}

#[test]
fn flags_decide_whether_a_script_starts_without_free_memory() {
    let mut server = Server::new();
    server.host.is_out_of_memory = true;
    assert!(server.eval("#!lua\nreturn 1").starts_with("-OOM "));
    for shebang in ["", "#!lua flags=allow-oom", "#!lua flags=no-writes"] {
        assert_eq!(server.eval(&format!("{shebang}\nreturn 1")), ":1");
    }
    assert_eq!(server.host.internal.writes, 0);
}
