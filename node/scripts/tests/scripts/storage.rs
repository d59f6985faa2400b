//! Scripts and libraries are in the host's database, and not in the interpreter.

use millstream_scripts::EVALUATED_SCRIPTS_MAX;
use millstream_streams::redis::Resp;

use crate::server::Server;

/// The SHA-1 of `return 1`.
const SHA: &str = "e0e1f9fabfc9d4800c877a703b823ac0578ff8db";

fn load(server: &mut Server, library: &str, function: &str, result: u8) {
    let code = format!("#!lua name={library}\nredis.register_function('{function}', function() return {result} end)");
    assert_eq!(server.send(&["FUNCTION", "LOAD", "REPLACE", &code]), format!("$1 {library}"));
}

#[test]
fn another_interpreter_runs_the_stored_code() {
    let (mut first, mut second) = (Server::new(), Server::new());
    first.eval("return 1");
    load(&mut first, "a", "f", 2);
    second.host = first.host;
    assert_eq!(second.send(&["EVALSHA", SHA, "0"]), ":1");
    assert_eq!(second.send(&["FCALL", "f", "0"]), ":2");
}

#[test]
fn discarded_code_is_not_run() {
    let mut server = Server::new();
    load(&mut server, "a", "f", 1);
    let before = server.host.internal.clone();
    server.eval("return 1");
    load(&mut server, "a", "f", 2);
    server.host.internal = before;
    assert!(server.send(&["EVALSHA", SHA, "0"]).starts_with("-NOSCRIPT"));
    assert_eq!(server.send(&["FCALL", "f", "0"]), ":1");
}

#[test]
fn stored_code_is_not_written_again() {
    let mut server = Server::new();
    let writes = [(); 2].map(|()| {
        server.eval("return 1");
        load(&mut server, "a", "f", 1);
        server.host.internal.writes
    });
    assert_eq!(writes[0], writes[1]);
}

#[test]
fn the_oldest_script_of_eval_is_removed_unless_it_was_loaded() {
    let mut server = Server::new();
    server.eval("return 0");
    let loaded = server.send(&["SCRIPT", "LOAD", "return 0"]).replace("$40 ", "");
    for number in 1..=EVALUATED_SCRIPTS_MAX {
        server.eval(&format!("return {number}"));
    }
    assert_eq!(server.send(&["SCRIPT", "EXISTS", &loaded, SHA]), "*2 :1 :1");
    server.eval("return -1");
    assert_eq!(server.send(&["SCRIPT", "EXISTS", &loaded, SHA]), "*2 :1 :0");
}

#[test]
fn a_script_of_eval_stays_while_it_is_in_use() {
    let mut server = Server::new();
    server.eval("return 1");
    for number in 0..3 * EVALUATED_SCRIPTS_MAX {
        server.eval(&format!("return -{number}"));
        if number % 400 == 0 {
            assert_eq!(server.send(&["EVALSHA", SHA, "0"]), ":1", "after {number} other scripts");
        }
    }
}

#[test]
fn restore_checks_the_payload_and_follows_its_policy() {
    let mut server = Server::new();
    load(&mut server, "a", "f", 1);
    load(&mut server, "b", "g", 2);
    let Ok(Resp::Bulk(payload)) = server.execute(&["FUNCTION", "DUMP"]) else { panic!("no payload") };
    let restore = |server: &mut Server, payload: &[u8], policy: &str| {
        server.send(&[b"FUNCTION", &b"RESTORE"[..], payload, policy.as_bytes()])
    };
    let mut damaged = payload.to_vec();
    damaged[50] ^= 1;
    assert_eq!(restore(&mut server, &damaged, "FLUSH"), "-ERR DUMP payload version or checksum are wrong");
    assert_eq!(restore(&mut server, &payload, "APPEND"), "-ERR Library a already exists");

    load(&mut server, "a", "f", 3);
    load(&mut server, "b", "h", 4);
    load(&mut server, "c", "g", 5);
    assert_eq!(restore(&mut server, &payload, "REPLACE"), "-ERR Function g already exists");
    assert_eq!(server.send(&["FCALL", "f", "0"]), ":3");
    assert_eq!(restore(&mut server, &payload, "FLUSH"), "+OK");
    assert_eq!(["f", "g", "h"].map(|name| server.send(&["FCALL", name, "0"])), [":1", ":2", "-ERR Function not found"]);

    // The function g moves from the library a back to b, and f from b back to a.
    load(&mut server, "b", "h", 6);
    load(&mut server, "a", "g", 7);
    load(&mut server, "b", "f", 8);
    assert_eq!(restore(&mut server, &payload, "REPLACE"), "+OK");
    assert_eq!(["f", "g"].map(|name| server.send(&["FCALL", name, "0"])), [":1", ":2"]);
}
