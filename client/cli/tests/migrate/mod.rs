//! `migrate` before it copies anything. `node/interop/migrate` tests it with real servers.

use std::io::{Read, Write};
use std::net::TcpListener;

use super::millstream;

/// Starts a server that answers each request with `reply`, and returns its address.
fn server(reply: String) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = listener.local_addr().expect("an address").to_string();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let reply = reply.clone();
            std::thread::spawn(move || {
                while stream.read(&mut [0; 4096]).is_ok_and(|bytes| 0 < bytes) {
                    let _ = stream.write_all(reply.as_bytes());
                }
            });
        }
    });
    address
}

fn server_with_info(info: &str) -> String {
    server(format!("${}\r\n{info}\r\n", info.len()))
}

/// The exit code and stderr of a migration that prints no result.
fn migrate(args: &[&str]) -> (i32, String) {
    let (code, stdout, stderr) = millstream(&server(String::new()), &[&["migrate"], args].concat());
    assert_eq!(stdout, "");
    (code, stderr)
}

#[test]
fn invalid_options_of_a_migration_are_refused_without_showing_passwords() {
    let valid = format!("redis://:s3cret@{}", server(String::new()));
    for (from, option, expected) in [
        ("http://u:s3cret@localhost", "--replace", "expected redis://"),
        ("redis://u:s3cret", "--replace", "expected a port"),
        ("redis://u:s3cret@localhost/zero", "--replace", "number of a database"),
        (&valid.replace(":s3cret", "u"), "--replace", "MILLSTREAM_FROM_PASSWORD"),
        (&valid, "--from-tls-ca=ca.pem", "rediss://"),
        (&valid, "--to-password-file=/does/not/exist", "/does/not/exist"),
        (&valid, "--delete-others", "--replace"),
        (&valid, "--quick-finish", "--follow"),
        (&valid, &valid, "a URL needs --from or --to"),
    ] {
        let (code, stderr) = migrate(&["--from", from, "--to", &valid, option]);
        assert!(code == 2 && stderr.contains(expected) && !stderr.contains("s3cret"), "{code} {stderr}");
    }
    assert_eq!(migrate(&[]).0, 2);
}

#[test]
fn a_server_that_repeats_the_password_does_not_reveal_it() {
    let address = server("-ERR unknown command 'AUTH', with args beginning with: 's3cret'\r\n".to_owned());
    let url = format!("redis://:s3cret@{address}");
    let expected = format!("millstream: source {address}: the user or the password was refused\n");
    assert_eq!(migrate(&["--from", &url, "--to", &url]), (1, expected));
}

#[test]
fn each_address_of_a_side_is_tried_and_reported() {
    let web = server("HTTP/1.1 400 Bad Request\r\n\r\n".to_owned());
    let replica = server_with_info("redis_version:7.0.0\r\nrole:slave\r\n");
    let url = format!("redis://{web},{replica}");
    let (code, stderr) = migrate(&["--from", &url, "--to", &url]);
    assert_eq!(code, 3);
    assert!(stderr.contains(&format!("{web}: the answer is not in the Redis protocol")), "{stderr}");
    assert!(stderr.contains(&format!("{replica}: it is a replica")), "{stderr}");
}

#[test]
fn only_a_source_that_follows_its_primary_may_be_a_replica() {
    let replica = |link: &str| {
        format!(
            "redis://{}",
            server_with_info(&format!("redis_version:7.0.0\r\nrole:slave\r\nmaster_link_status:{link}\r\n"))
        )
    };
    for (link, side, expected) in
        [("down", "source", "not connected to its primary"), ("up", "target", "it is a replica")]
    {
        let (code, stderr) = migrate(&["--from", &replica(link), "--from-replica", "--to", &replica("up")]);
        assert!(
            code == 3 && stderr.contains(&format!("connect to {side}")) && stderr.contains(expected),
            "{code} {stderr}"
        );
    }
}

#[test]
fn sides_that_do_not_fit_together_are_refused() {
    let url = |info: &str| format!("redis://{}", server_with_info(info));
    let node = |run_id: u8| url(&format!("redis_version:8.8.0\r\nrun_id:{run_id}\r\nmillstream_cluster_id:c\r\n"));
    let redis = url("redis_version:7.0.0\r\nrun_id:a\r\n");
    for (from, to, expected) in [
        (&redis, &redis, "are the same"),
        (&node(1), &node(2), "are the same"),
        (&redis, &format!("{redis}/1"), "--from must name one"),
        (&redis, &url("redis_version:7.0.0\r\ncluster_enabled:1\r\n"), "not the target"),
        (&url("redis_version:5.0.14\r\n"), &redis, "the source must have the commands of Redis 6.0"),
        (&redis, &url("redis_version:6.0.16\r\n"), "the target must have the commands of Redis 6.2"),
    ] {
        let (code, stderr) = migrate(&["--from", from, "--to", to]);
        assert!(code == 2 && stderr.contains(expected), "{code} {stderr}");
    }
}
