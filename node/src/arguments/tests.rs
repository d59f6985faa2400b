//! Tests of flags and configuration files, from their text to the configuration.

use std::time::Duration;

use clap::{CommandFactory, FromArgMatches};
use millstream_node::config::{Administrator, Config, Secret};

use super::Arguments;
use crate::config_file;

/// The configuration from a file and flags, without the environment.
fn read(content: &str, flags: &[&str]) -> Result<Config, String> {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), content).unwrap();
    let command = config_file::apply(config_file::without_environment(Arguments::command()), file.path())?;
    let matches = command.try_get_matches_from([&[""], flags].concat()).map_err(|error| error.to_string())?;
    Arguments::from_arg_matches(&matches).map_err(|error| error.to_string())?.config()
}

#[test]
fn flags_take_precedence_over_the_configuration_file() {
    const FILE: &str = r#"
        node-id = 2
        data-dir = "/var/lib/millstream"
        peer-listen = "10.0.0.2:7421"
        checkpoint-log-bytes = "16MiB"
        heartbeat-ms = 100
        election-ms = "1s-2s"
        tcp-keepalive = "1min"

        [initial-members]
        1 = "10.0.0.1:7421"
        2 = "10.0.0.2:7421"
    "#;
    let config = read(FILE, &["--heartbeat-ms", "200ms"]).unwrap();
    assert_eq!((config.node_id, config.data_dir), (2, "/var/lib/millstream".into()));
    assert_eq!(config.checkpoint.log_bytes, 16 << 20);
    let times = config.raft;
    assert_eq!((times.heartbeat_ms, times.election_ms_min, times.election_ms_max), (200, 1_000, 2_000));
    assert_eq!(config.tcp_keepalive, Some(Duration::from_secs(60)));
    let members = [(1, "10.0.0.1:7421".to_owned()), (2, "10.0.0.2:7421".to_owned())];
    assert_eq!(config.initial_members, members.into());
    let tls = read("tls-cert = \"a\"\ntls-key = \"b\"\ntls-ca = \"c\"", &[]).unwrap().security;
    assert!(tls.client_tls.is_some() && tls.peer_tls == tls.client_tls && tls.trusts_other_services());
    let own_ca = read("tls-cert = \"a\"\ntls-key = \"b\"\ntls-ca = \"c\"\npeer-tls-ca = \"c\"", &[]).unwrap().security;
    assert!(own_ca.peer_tls == tls.peer_tls && !own_ca.trusts_other_services());
    for hosts in [r#"["a.example", "b.example"]"#, r#""a.example, b.example""#] {
        assert_eq!(read(&format!("console-host = {hosts}"), &[]).unwrap().console.hosts, ["a.example", "b.example"]);
    }
    assert!(read("join = true\nnode-id = 4", &[]).unwrap().initial_members.is_empty());
    assert!(read(FILE, &["--join", "--node-id", "4"]).unwrap().initial_members.is_empty());
    assert!(read(FILE, &["--join", "--node-id", "auto"]).unwrap_err().contains("exclude each other"));
}

#[test]
fn the_leader_timeout_has_no_default_beside_other_raft_times() {
    for (file, expected) in [
        ("", Some(700)),
        ("election-ms = \"500-1000\"", None),
        ("heartbeat-ms = 400", None),
        ("heartbeat-ms = 400\nleader-timeout-ms = \"1s\"", Some(1_000)),
    ] {
        assert_eq!(read(file, &[]).unwrap().raft.leader_timeout_ms, expected, "{file}");
    }
}

#[test]
fn every_duration_takes_units() {
    let flags =
        "--resp-wait-ms 1m --tcp-keepalive 2000ms --heartbeat-ms 1s --election-ms 5s-1min --compare-interval-ms 1d";
    let config = read("", &flags.split(' ').collect::<Vec<_>>()).unwrap();
    let durations = [config.resp.wait, config.tcp_keepalive.unwrap(), config.checks.compare_interval];
    assert_eq!(durations.map(|duration| duration.as_secs()), [60, 2, 86_400]);
    let times = config.raft;
    assert_eq!((times.heartbeat_ms, times.election_ms_min, times.election_ms_max), (1_000, 5_000, 60_000));
}

#[test]
fn secret_files_exclude_byte_order_mark_and_line_end() {
    let security = |flag: &str, content: &[u8]| {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), content).unwrap();
        read("", &[flag, file.path().to_str().unwrap()]).map(|config| config.security)
    };
    let administrator = security("--admin-file", b"\xef\xbb\xbfadmin:secret\r\n").unwrap().administrator;
    assert_eq!(administrator, Some(Administrator { name: "admin".into(), password: Secret::new("secret") }));
    let secret = security("--cluster-secret-file", b"\xef\xbb\xbfsixteen letters! \r\n").unwrap().cluster_secret;
    assert_eq!(secret, Some(Secret::new("sixteen letters!")));
    let utf16: Vec<u8> = "\u{feff}admin:sixteen letters!".encode_utf16().flat_map(u16::to_le_bytes).collect();
    assert_eq!(
        security("--cluster-secret-file", &utf16).unwrap().cluster_secret,
        Some(Secret::new("admin:sixteen letters!"))
    );
    assert_eq!(
        security("--admin-file", &utf16).unwrap().administrator.unwrap().password,
        Secret::new("sixteen letters!")
    );
    for (content, expected) in [(&b"admin:secret \n"[..], "trailing spaces"), (b"admin:gr\xfcn", "not valid UTF-8")] {
        let problem = security("--admin-file", content).unwrap_err();
        assert!(problem.contains(expected), "{problem}");
    }
}

#[test]
fn a_node_has_1_to_1024_threads() {
    let threads = |value| {
        let command = config_file::without_environment(Arguments::command());
        let matches = command.try_get_matches_from(["", "--threads", value]).ok()?;
        Some(Arguments::from_arg_matches(&matches).unwrap().threads())
    };
    assert_eq!(["0", "1", "1024", "1025"].map(threads), [None, Some(1), Some(1_024), None]);
}

#[test]
fn an_error_names_the_key() {
    for (content, expected) in [
        ("node-id = 0", "node-id: expected a number from 1, or auto"),
        ("heartbeat-ms = \"fast\"", "heartbeat-ms: expected a number of milliseconds"),
        ("engine = \"rocksdb\"", "engine: "),
        ("heartbeat-ms = 1.5", "heartbeat-ms: expected a string or a whole number"),
        ("listen = [\"a:1\"]", "listen: expected a string or a whole number"),
        ("console-host = [\"https://a.example\"]", "console-host: expected a host name"),
        ("join = 1", "join: expected true or false"),
        ("rejoin = true", "rejoin needs node-id auto"),
        ("node_id = 1", "unknown key node_id; the key is node-id"),
        ("colour = 1", "unknown key colour"),
        ("config = \"other.toml\"", "unknown key config"),
        ("listen = ", "line 1"),
        ("tls-cert = \"node.pem\"", "tls-cert and tls-key must be set together"),
        ("metrics-token-file = \"/dev/null\"", "the secret must have 16 bytes"),
        ("tls-client-auth = \"required\"", "tls-client-auth needs tls-cert"),
        ("peer-tls-ca = \"ca.pem\"", "need tls-cert or peer-tls-cert"),
        ("join = true\n[initial-members]\n1 = \"a:1\"", "exclude each other"),
    ] {
        let problem = read(content, &[]).unwrap_err();
        assert!(problem.contains(expected), "{content}: {problem}");
    }
}
