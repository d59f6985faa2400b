//! The program `millstream-node`: its help text and its log.

use std::io::{Read, Write};
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant, SystemTime};

use millstream_client::{Append, Client, ClientOptions, NodeRole};

use super::running::{ANY_PORTS, Running, in_directory};
use crate::security::tls::{Ca, DAY};
use crate::support::{TIMEOUT, free_port};

fn node(directory: &tempfile::TempDir, arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_millstream-node"));
    command.arg("--data-dir").arg(directory.path().join("data")).args(["--resp-listen", "none"]).args(arguments);
    command.env_remove("MILLSTREAM_LOG").stdin(Stdio::null()).stderr(Stdio::piped());
    command
}

#[test]
fn a_single_node_on_a_wildcard_address_advertises_a_usable_address() {
    let directory = tempfile::tempdir().expect("a directory");
    let (port, peer_port) = (free_port(), free_port());
    let (listen, peer_listen) = (format!("0.0.0.0:{port}"), format!("0.0.0.0:{peer_port}"));
    let mut running = node(&directory, &["--insecure", "--listen", &listen, "--peer-listen", &peer_listen])
        .spawn()
        .expect("it starts");
    let address = format!("127.0.0.1:{port}");
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    let status = runtime.block_on(async {
        let client = Client::connect(ClientOptions::new([address.clone()])).expect("sound options");
        let start = Instant::now();
        loop {
            match client.status(&address).await {
                Ok(status) if status.members.iter().any(|member| !member.client_address.is_empty()) => {
                    break Ok(status);
                }
                other if TIMEOUT < start.elapsed() => break Err(format!("{other:?}")),
                _ => tokio::time::sleep(Duration::from_millis(50)).await,
            }
        }
    });
    running.kill().expect("it runs");
    running.wait().expect("it ends");
    let mut log = String::new();
    running.stderr.take().expect("piped").read_to_string(&mut log).expect("text");

    let status = status.unwrap_or_else(|problem| panic!("{problem}\n{log}"));
    assert_eq!(status.role(), NodeRole::Leader);
    let member = &status.members[0];
    assert_eq!(member.client_address, address);
    assert_eq!(member.peer_address, format!("127.0.0.1:{peer_port}"));
    assert!(log.contains("--peer-advertise and --advertise"), "{log}");
    assert!(!log.contains('\u{1b}'), "colours are for terminals: {log}");
}

#[test]
fn a_member_on_a_wildcard_address_needs_an_advertised_address() {
    let directory = tempfile::tempdir().expect("a directory");
    let started = node(&directory, &["--join", "--node-id", "4", "--peer-listen", "0.0.0.0:7451"]).output();
    let started = started.expect("it ends");
    let said = String::from_utf8_lossy(&started.stderr);
    assert!(!started.status.success() && said.contains("--peer-advertise HOST:PORT"), "{said}");
    assert!(!directory.path().join("data").exists(), "nothing was begun");
}

#[test]
fn a_reachable_node_without_authentication_does_not_start() {
    let directory = tempfile::tempdir().expect("a directory");
    let flags = ["--listen", "0.0.0.0:0", "--peer-listen", "127.0.0.1:0"];
    let said = |more: &[&str]| {
        let started = node(&directory, &[&flags, more].concat()).output().expect("it ends");
        assert!(!started.status.success());
        String::from_utf8_lossy(&started.stderr).into_owned()
    };
    let open = said(&[]);
    assert!(open.contains("clients at 0.0.0.0:0: set --admin-file or --require-auth"), "{open}");
    assert!(open.contains("--insecure") && !directory.path().join("data").exists(), "{open}");
    let short = directory.path().join("secret");
    std::fs::write(&short, "short\n").expect("written");
    let short = said(&["--cluster-secret-file", short.to_str().expect("UTF-8")]);
    assert!(short.contains("the secret must have 16 bytes"), "{short}");
    let missing = said(&["--tls-cert", "nowhere.pem", "--tls-key", "nowhere.pem"]);
    assert!(missing.contains("nowhere.pem"), "{missing}");
}

#[test]
fn the_help_says_how_to_log() {
    let directory = tempfile::tempdir().expect("a directory");
    let help = node(&directory, &["--help"]).stdout(Stdio::piped()).output().expect("it ends");
    let help = String::from_utf8_lossy(&help.stdout);
    assert!(help.contains("MILLSTREAM_LOG") && help.contains("NO_COLOR"), "{help}");
}

#[test]
fn a_closed_pipe_does_not_change_the_exit_code() {
    let directory = tempfile::tempdir().expect("a directory");
    let file = directory.path().join("node.toml");
    for (content, code) in [("node-id = 4", 0), ("node-id = 'x'", 1)] {
        std::fs::write(&file, content).expect("written");
        let closed = || std::io::pipe().expect("a pipe").1;
        let mut command = Command::new(env!("CARGO_BIN_EXE_millstream-node"));
        let status = command.args(["config", "check"]).arg(&file).stdout(closed()).stderr(closed()).status();
        assert_eq!(status.expect("it ends").code(), Some(code), "{content}");
    }
}

#[test]
fn a_configuration_file_can_be_checked() {
    let directory = tempfile::tempdir().expect("a directory");
    let file = directory.path().join("node.toml");
    let check = |content: &str| {
        std::fs::write(&file, content).expect("written");
        let mut command = Command::new(env!("CARGO_BIN_EXE_millstream-node"));
        let ended = command.args(["config", "check"]).arg(&file).output().expect("it ends");
        (ended.status.code(), String::from_utf8_lossy(&[ended.stdout, ended.stderr].concat()).into_owned())
    };
    let (code, said) = check("node-id = 7\nlog-segment-bytes = \"16MiB\"\n");
    assert!(code == Some(0) && said.contains("is valid"), "{said}");
    let member = |port: u16| format!("node-id = 2\ninitial-members = '1=n1:{port},2=n2:{port},3=n3:{port}'\n");
    let open = "peer-listen = '0.0.0.0:7421'\ninsecure = true";
    for (content, warning) in [
        ("node-id = 4".to_owned(), "node 4 forms a new cluster by itself"),
        (member(7421), "at n2:7421, but it listens for them only at 127.0.0.1:7421"),
        (member(7420) + open, "at n2:7420, which has the port of --listen"),
        (member(7421) + open + "\nrequire-auth = true", "through the port for other nodes at 0.0.0.0:7421"),
        (member(7421) + open + "\nrequire-auth = true", "of a CA only for this cluster"),
    ] {
        let (code, said) = check(&content);
        assert!(code == Some(0) && said.contains(warning), "{content}: {said}");
    }
    for content in ["node-id = 1", "node-id = 4\njoin = true", &(member(7421) + open), &(member(9000) + open)] {
        let (code, said) = check(content);
        assert!(
            code == Some(0)
                && !said.contains("by itself")
                && !said.contains("other nodes call")
                && !said.contains("anybody"),
            "{content}: {said}"
        );
    }
    for content in ["node-id = \"x\"", "heartbeat-ms = 5000"] {
        let (code, said) = check(content);
        assert!(code == Some(1) && said.contains("node.toml: "), "{content}: {said}");
    }

    let verified = node(&directory, &["--config", "absent.toml", "verify"]).output().expect("it ends");
    assert_eq!(verified.status.code(), Some(2), "not the code for damage");
    std::fs::write(&file, "join = true\nnode-id = 4\npeer-listen = \"0.0.0.0:7451\"").expect("written");
    let started = node(&directory, &["--config", file.to_str().expect("text")]).output().expect("it ends");
    let said = String::from_utf8_lossy(&started.stderr);
    assert!(!started.status.success() && said.contains("--peer-advertise HOST:PORT"), "{said}");
}

#[test]
fn a_running_node_reports_its_health_and_changes_its_log_filter() {
    let directory = tempfile::tempdir().expect("a directory");
    let [listen, peers, redis, http] = [(); 4].map(|()| format!("127.0.0.1:{}", free_port()));
    let program = env!("CARGO_BIN_EXE_millstream-node");
    let health = |more: &[&str]| {
        let asked = Command::new(program).args(["health", &http]).args(more).output().expect("it ends");
        (asked.status.success(), String::from_utf8_lossy(&asked.stderr).into_owned())
    };
    let mut running = Command::new(program)
        .args(["--log-format", "json", "--listen", &listen, "--peer-listen", &peers, "--resp-listen", &redis])
        .args(["--http-listen", &http, "--data-dir"])
        .arg(directory.path().join("data"))
        .env_remove("MILLSTREAM_LOG")
        .stderr(Stdio::piped())
        .spawn()
        .expect("it starts");
    let start = Instant::now();
    while !health(&[]).0 && start.elapsed() < TIMEOUT {
        std::thread::sleep(Duration::from_millis(50));
    }
    assert_eq!((health(&[]), health(&["--live"])), ((true, String::new()), (true, String::new())));

    let mut client = std::net::TcpStream::connect(&redis).expect("it listens");
    let mut ask = |line: &str| {
        client.write_all(format!("{line}\r\n").as_bytes()).expect("sent");
        let mut reply = [0; 1_024];
        let length = client.read(&mut reply).expect("received");
        String::from_utf8_lossy(&reply[..length]).into_owned()
    };
    assert!(ask("CONFIG GET loglevel").contains("notice"));
    assert!(ask("CONFIG SET loglevel wrong").starts_with("-ERR"));
    assert_eq!(ask("CONFIG SET loglevel warning"), "+OK\r\n");
    assert!(ask("CONFIG GET loglevel").contains("warning"));
    assert_eq!(ask("CONFIG SET maxmemory-policy noeviction notify-keyspace-events Em"), "+OK\r\n");
    #[cfg(target_os = "linux")]
    {
        let status = std::fs::read_to_string(format!("/proc/{}/status", running.id())).expect("it runs");
        assert!(!status.contains("THP_enabled:\t1"), "huge pages would let its memory grow: {status}");
    }

    let stopped = Command::new("kill").arg(running.id().to_string()).status().expect("it ends");
    assert!(stopped.success() && running.wait().expect("it ends").success());
    let (is_healthy, problem) = health(&[]);
    assert!(!is_healthy && problem.contains(&http), "{problem}");
    let mut log = String::new();
    running.stderr.take().expect("piped").read_to_string(&mut log).expect("text");
    let lines: Vec<serde_json::Value> = log.lines().map(|line| serde_json::from_str(line).expect("JSON")).collect();
    let up = lines.iter().find(|line| line["message"] == "millstream-node is up").expect("it has started");
    assert_eq!((&up["node_id"], &up["engine"]), (&1.into(), &"sled".into()));
    let warnings = lines.iter().filter(|line| line["message"] == "CONFIG SET has no effect on this parameter");
    assert_eq!(warnings.map(|line| &line["parameter"]).collect::<Vec<_>>(), ["notify-keyspace-events"], "{log}");
    assert!(!log.contains("stopping"), "information is no longer logged: {log}");
}

/// Writes a configuration file for a node in `directory`. Returns whether `config check` accepts it, and what it prints.
fn check_file(directory: &Path, content: &str) -> (bool, String) {
    std::fs::write(directory.join("node.toml"), content).expect("written");
    let ended = in_directory(directory, &["config", "check", "node.toml"]).output().expect("it ends");
    (ended.status.success(), String::from_utf8_lossy(&[ended.stdout, ended.stderr].concat()).into_owned())
}

/// Lines of a configuration file with a certificate that expires then.
fn tls_until(ca: &Ca, not_after: SystemTime) -> String {
    let files = ca.sign("n1", true, not_after);
    format!("tls-cert = {:?}\ntls-key = {:?}\ntls-ca = {:?}\n", files.certificate, files.key, files.ca.expect("set"))
}

#[test]
fn config_check_refuses_what_a_start_refuses() {
    let (directory, ca) = (tempfile::tempdir().expect("a directory"), Ca::new("ours"));
    let directory = directory.path();
    assert!(check_file(directory, &format!("{ANY_PORTS}data-dir = 'used'")).0);
    Running::start(directory).logs("millstream-node is up");
    let member = TcpListener::bind("127.0.0.1:0").expect("a port");
    let members = format!("initial-members = '1={}'", member.local_addr().expect("bound"));
    let port = free_port();
    for (content, expected) in [
        (format!("{ANY_PORTS}node-id = 9\n{members}"), "node 9 is not among the initial members"),
        (
            format!("{ANY_PORTS}initial-members = '1=127.0.0.1:{port},2=127.0.0.1:{port}'"),
            "the initial members 1 and 2 both have the address",
        ),
        (format!("{ANY_PORTS}data-dir = 'used'\nnode-id = 2"), "belongs to node 1, not to node 2"),
        (format!("{ANY_PORTS}data-dir = 'used'\nengine = 'redb'"), "written by the engine sled, not redb"),
        (format!("{ANY_PORTS}data-dir = '.'"), "is not a data directory of Millstream"),
        (format!("{ANY_PORTS}heartbeat-ms = 5000"), "check the heartbeat and election times"),
        (format!("{ANY_PORTS}{}", tls_until(&ca, SystemTime::now() - DAY)), "n1.pem cannot be used: it expired at"),
        (
            ANY_PORTS.replace("peer-listen = '127.0.0.1", "data-dir = 'used'\npeer-listen = '0.0.0.0"),
            "it would accept connections without authentication",
        ),
        (ANY_PORTS.replace(":0", &format!(":{port}")), "--listen and --peer-listen both listen"),
    ] {
        let (is_valid, said) = check_file(directory, &content);
        assert!(!is_valid && said.contains(expected), "{content}: {said}");
        Running::start(directory).logs(expected);
        assert!(!directory.join("millstream-data").exists(), "{content}: nothing was begun");
    }
    // A multicast address with a scope that does not exist belongs to no machine.
    let (is_valid, said) = check_file(directory, "http-listen = '[ff02::1%999999]:7480'");
    assert!(!is_valid && said.contains("--http-listen: this machine cannot listen at"), "{said}");
}

#[test]
fn config_check_reports_expiry_and_refuses_tls_without_authentication() {
    let (directory, ca) = (tempfile::tempdir().expect("a directory"), Ca::new("ours"));
    let check = |days: u32, more: &str| {
        let content = format!("listen = '0.0.0.0:7420'\n{}{more}", tls_until(&ca, SystemTime::now() + days * DAY));
        let (is_valid, said) = check_file(directory.path(), &content);
        assert!(is_valid && said.contains("ca.pem expires at 4096-01-01T00:00:00Z"), "{said}");
        assert_eq!(said.matches("n1.pem expires at ").count(), 1, "{said}");
        said
    };
    for protection in ["require-auth = true", "tls-client-auth = 'required'"] {
        // Other warnings depend on this machine.
        let said = check(31, protection);
        assert!(!said.contains("warning: the"), "{said}");
    }
    let tls = tls_until(&ca, SystemTime::now() + 31 * DAY);
    for (port, expected) in [
        ("listen = '0.0.0.0:7420'", "clients at 0.0.0.0:7420: set --admin-file"),
        ("peer-listen = '0.0.0.0:7421'", "may be that of another service"),
    ] {
        let (is_valid, said) = check_file(directory.path(), &format!("{tls}{port}"));
        assert!(!is_valid && said.contains(expected), "{said}");
    }
    assert!(check(29, "require-auth = true").contains("n1.pem expires within 30 days"));
    assert!(!check(31, "require-auth = true\njoin = true\npeer-advertise = 'n1:7421'").contains("is not for"));
}

#[test]
fn config_check_fails_if_other_members_would_refuse_the_certificate() {
    let (directory, ca, other) = (tempfile::tempdir().expect("a directory"), Ca::new("ours"), Ca::new("other"));
    let until = SystemTime::now() + 31 * DAY;
    let tls = tls_until(&ca, until);
    let (is_valid, said) = check_file(directory.path(), &format!("{tls}join = true\npeer-advertise = 'n4:7421'"));
    assert!(!is_valid && said.contains("n1.pem is not for n4"), "{said}");

    let (files, other_ca) = (ca.sign("n1", true, until), other.sign("n1", true, until).ca.expect("set"));
    let tls = format!("tls-cert = {:?}\ntls-key = {:?}\ntls-ca = {other_ca:?}\n", files.certificate, files.key);
    let (is_valid, said) = check_file(directory.path(), &format!("{tls}join = true\npeer-advertise = 'n1:7421'"));
    assert!(!is_valid && said.contains("no CA in"), "{said}");
    let (is_valid, said) = check_file(directory.path(), &tls);
    assert!(is_valid && said.contains("no CA in"), "a node that is alone needs no other one: {said}");
}

#[test]
fn config_check_warns_of_each_relative_path_and_of_an_unreadable_archive() {
    let directory = tempfile::tempdir().expect("a directory");
    std::fs::write(directory.path().join("admin"), "admin:secret").expect("written");
    std::fs::write(directory.path().join("keys"), "aws_access_key_id=a\naws_secret_access_key=b\n").expect("written");
    let store = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = store.local_addr().expect("bound");
    // The store closes each connection without an answer.
    std::thread::spawn(move || store.incoming().for_each(drop));
    let content = format!(
        "admin-file = 'admin'\ndata-dir = 'data'\nsegments-from = 'old'\nsentinel-name = 'name'\n\
         archive = 's3://bucket/prefix?endpoint=http://{address}&credentials-file=keys'"
    );
    let (is_valid, said) = check_file(directory.path(), &content);
    let unreadable: Vec<_> = said.lines().filter(|line| line.contains(" cannot be read: ")).collect();
    assert!(matches!(unreadable[..], [only] if only.starts_with("warning: the archive at s3://bucket")), "{said}");
    let warned = said.lines().filter_map(|line| Some(line.strip_prefix("warning: ")?.split_once(" is relative")?.0));
    let expected = ["admin-file: admin", "archive: keys", "data-dir: data", "segments-from: old"];
    assert_eq!((is_valid, warned.collect()), (true, std::collections::BTreeSet::from(expected)), "{said}");
}

#[test]
fn a_tool_names_a_temporary_directory_that_it_cannot_write() {
    let directory = tempfile::tempdir().expect("a directory");
    std::fs::write(directory.path().join("backup"), "").expect("written");
    let mut command = in_directory(directory.path(), &["archive", "verify", "backup"]);
    let ended = command.env("TMPDIR", "backup/tmp").output().expect("it ends");
    let said = String::from_utf8_lossy(&ended.stderr);
    assert!(said.contains("no temporary files can be created in backup/tmp: ") && said.contains("--scratch"), "{said}");
    assert_eq!(ended.status.code(), Some(2), "not the code for damage");
}

#[test]
fn the_log_names_logins_changes_of_users_and_an_ignored_administrator() {
    let (directory, ca) = (tempfile::tempdir().expect("a directory"), Ca::new("ours"));
    let (directory, redis) = (directory.path(), format!("127.0.0.1:{}", free_port()));
    let tls =
        tls_until(&ca, SystemTime::now() + 29 * DAY).replace("tls-c", "peer-tls-c").replace("tls-key", "peer-tls-key");
    let content = format!("{}admin-file = 'admin'\n{tls}", ANY_PORTS.replace("none", &redis));
    std::fs::write(directory.join("node.toml"), content).expect("written");
    std::fs::write(directory.join("admin"), "\u{feff}admin:first-secret\r\n").expect("written");
    let mut node = Running::start(directory);
    node.logs("n1.pem expires within 30 days");
    node.logs("the cluster has the administrator of the configuration");
    let mut client = std::net::TcpStream::connect(&redis).expect("it listens");
    let requests = "AUTH admin wrong-secret\r\nAUTH swapped-secret admin\r\nAUTH admin first-secret\r\n\
                    ACL SETUSER ada on >ada-secret +xadd\r\nACL DELUSER ada\r\n";
    client.write_all(requests.as_bytes()).expect("sent");
    node.logs(r#"a login failed user="admin" address="127.0.0.1""#);
    node.logs(r#"a login failed user="(unknown)""#);
    node.logs(r#"a user was created or changed user="ada" by="admin" enabled=true"#);
    node.logs(r#"users were deleted users="ada" by="admin""#);
    assert!(!node.log.contains("-secret") && !node.log.contains("is ignored"), "{}", node.log);
    drop(node);
    let mode = |name: &str| directory.join(name).metadata().expect("it exists").permissions().mode() & 0o777;
    assert_eq!(
        ["millstream-data", "millstream-data/spool", "millstream-data/identity"].map(mode),
        [0o700, 0o700, 0o600]
    );

    std::fs::write(directory.join("admin"), "admin:second-secret\n").expect("written");
    Running::start(directory).logs("--admin-file or MILLSTREAM_ADMIN is ignored");
}

#[test]
fn a_cluster_of_one_warns_of_flags_that_came_too_late() {
    let directory = tempfile::tempdir().expect("a directory");
    let [listen, own, other] = [(); 3].map(|()| format!("127.0.0.1:{}", free_port()));
    let log = directory.path().join("log");
    let runs_until = |more: &[&str], is_done: &dyn Fn() -> bool| {
        let mut command = node(&directory, &["--node-id", "4", "--listen", &listen, "--peer-listen", &own]);
        let mut running =
            command.args(more).stderr(std::fs::File::create(&log).expect("created")).spawn().expect("it starts");
        let start = Instant::now();
        while !is_done() && start.elapsed() < TIMEOUT {
            std::thread::sleep(Duration::from_millis(50));
        }
        let is_done = is_done();
        running.kill().expect("it runs");
        running.wait().expect("it ends");
        assert!(is_done, "{:?}", std::fs::read_to_string(&log));
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    runs_until(&[], &|| {
        runtime.block_on(async {
            let client = Client::connect(ClientOptions::new([listen.clone()])).expect("sound options");
            client.append(Append::to("s").field("n", "1")).await.is_ok()
        })
    });
    let has_logged = |text| std::fs::read_to_string(&log).expect("text").contains(text);
    assert!(has_logged("node 4 forms a new cluster by itself"));
    for flags in [&["--initial-members", &format!("4={own},5={other}")][..], &["--join"]] {
        runs_until(flags, &|| has_logged("the only member of its cluster"));
    }
}
