//! Compares replies with those that Redis 8.8.0 gave.
//!
//! In the files, each request is followed by its reply in RESP3, indented. ` | ` separates arguments and `<LF>` is a
//! line end. A request with one argument is a script for EVAL.

use crate::server::Server;

fn compare(cases: &str) {
    let (mut server, mut differences) = (Server::new(), String::new());
    for [line, expected] in cases.lines().collect::<Vec<_>>().as_chunks().0 {
        let reply = match &line.replace("<LF>", "\n").split(" | ").collect::<Vec<_>>()[..] {
            [script] => server.eval(script),
            request => server.send(request),
        };
        if reply != expected.trim() {
            differences += &format!("{line}\n  Redis:{expected}\n  here:   {reply}\n");
        }
    }
    assert!(differences.is_empty(), "{differences}");
}

#[test]
fn values_are_converted_as_in_redis() {
    compare(include_str!("replies/values.txt"));
}

#[test]
fn errors_have_the_texts_of_redis() {
    compare(include_str!("replies/errors.txt"));
}

#[test]
fn cjson_cmsgpack_bit_and_struct_give_the_results_of_redis() {
    compare(include_str!("replies/libraries.txt"));
}

#[test]
fn script_and_function_commands_reply_as_in_redis() {
    compare(include_str!("replies/commands.txt"));
}

#[test]
fn a_number_has_one_text() {
    for text in ["n .. ''", "tostring(n)", "table.concat({n})", "string.format('%s', n)", "(string.gsub('x', 'x', n))"]
    {
        assert_eq!(Server::new().eval(&format!("local n = 19.99 * 100 return {text}")), "$4 1999", "{text}");
    }
}

#[test]
fn a_syntax_error_has_its_line() {
    let reply = Server::new().eval("\nreturn (");
    assert!(reply.starts_with("-ERR Error compiling script (new function): user_script:2: "), "{reply}");
}

#[test]
fn server_is_another_name_for_redis() {
    assert_eq!(Server::new().eval("return server.call('ping')"), "+PONG");
}

#[test]
fn log_messages_reach_the_host() {
    let mut server = Server::new();
    server.eval("redis.log(redis.LOG_WARNING, 'a', 1.5)");
    assert_eq!(server.host.log, [(3, "a 1.5".into())]);
}
