//! Saved profiles.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::Command;

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::support::Cluster;

/// `ada:secret` in the metadata `authorization`.
const ADA: &str = "Basic YWRhOnNlY3JldA==";

/// A home directory with the file `password`.
struct Home(TempDir);

impl Home {
    fn new() -> Self {
        let home = tempfile::tempdir().expect("a directory");
        fs::write(home.path().join("password"), "secret\n").expect("written");
        Self(home)
    }

    fn file(&self) -> PathBuf {
        self.0.path().join(".config/millstream/profiles.toml")
    }

    /// Exit code, stdout and stderr of a command in this directory, with only these variables and HOME.
    fn run_with(&self, variables: &[(&str, &str)], arguments: &str) -> (i32, String, String) {
        let mut command = Command::new(env!("CARGO_BIN_EXE_millstream"));
        command.env_clear().env("HOME", self.0.path()).envs(variables.iter().copied()).current_dir(self.0.path());
        let output = command.args(arguments.split(' ')).output().expect("the binary runs");
        let text = |bytes| String::from_utf8(bytes).expect("text");
        (output.status.code().expect("an exit code"), text(output.stdout), text(output.stderr))
    }

    /// The stdout of a command that succeeds.
    fn run(&self, arguments: &str) -> String {
        let (code, stdout, stderr) = self.run_with(&[], arguments);
        assert_eq!((code, stderr.as_str()), (0, ""), "{arguments}");
        stdout
    }
}

#[test]
fn profiles_are_saved_privately_without_passwords() {
    let home = Home::new();
    assert!(home.run("profile list --output text").starts_with("no profiles"));
    let save = "profile save prod --endpoints localhost,127.0.0.1:1 --password-file password";
    assert_eq!(home.run_with(&[("MILLSTREAM_USER", "ada"), ("MILLSTREAM_PASSWORD", "secret")], save).0, 0);
    home.run("profile save dev");
    home.run("profile use prod");
    assert_eq!(fs::metadata(home.file()).expect("a file").permissions().mode() & 0o777, 0o600);
    assert!(!fs::read_to_string(home.file()).expect("readable").contains("secret"));
    let expected = json!({
        "profile": "prod", "default": true, "endpoints": ["localhost:7420", "127.0.0.1:1"], "user": "ada",
        "password_file": home.0.path().canonicalize().expect("it exists").join("password"),
        "tls_ca": null, "tls_cert": null, "tls_key": null,
    });
    assert_eq!(serde_json::from_str::<Value>(&home.run("profile show")).expect("JSON"), expected);
    assert_eq!(
        home.run("profile list --output text"),
        "profile  default  endpoints                   user  tls\n\
         dev      -        127.0.0.1:7420              -     -\n\
         prod     yes      localhost:7420,127.0.0.1:1  ada   -\n"
    );

    let before = fs::read(home.file()).expect("readable");
    for refused in [
        "profile save x --endpoints ada:secret@localhost",
        "profile save x --endpoints localhost:0",
        "profile save x --user ada --password-file missing",
        "profile save x --tls-ca password",
        "profile save ../x",
        "profile use x",
        "profile show x",
        "profile remove x",
    ] {
        let (code, _, stderr) = home.run_with(&[], refused);
        assert_eq!((code, stderr.contains("secret")), (2, false), "{refused}: {stderr}");
    }
    assert_eq!(fs::read(home.file()).expect("readable"), before);

    home.run("profile remove prod");
    assert!(home.run_with(&[], "profile show").2.contains("no default profile"));
    let elsewhere = home.0.path().join("elsewhere");
    assert_eq!(home.run_with(&[("XDG_CONFIG_HOME", elsewhere.to_str().expect("UTF-8"))], "profile save x").0, 0);
    assert!(elsewhere.join("millstream/profiles.toml").exists());
}

#[test]
fn concurrent_commands_keep_all_profiles() {
    let home = &Home::new();
    std::thread::scope(|scope| (0..8).for_each(|n| drop(scope.spawn(move || home.run(&format!("profile save p{n}"))))));
    assert_eq!(home.run("profile list").lines().count(), 8);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_credentials_of_the_default_profile_go_only_to_its_endpoints() {
    let (home, ours, theirs) = (Home::new(), Cluster::default(), Cluster::default());
    let (our_node, their_node) = (ours.start_tcp().await, theirs.start_tcp().await);
    home.run(&format!("profile save ours --endpoints {our_node} --user ada --password-file password"));
    home.run(&format!("profile save theirs --endpoints {their_node}"));
    home.run("profile use ours");
    home.run("report");
    assert_eq!(ours.report_logins(), [ADA]);

    home.run(&format!("report --endpoints {their_node}"));
    home.run(&format!("--endpoints {their_node} report"));
    home.run("report --profile theirs");
    for variable in [("MILLSTREAM_ENDPOINTS", their_node.as_str()), ("MILLSTREAM_PROFILE", "theirs")] {
        assert_eq!(home.run_with(&[variable], "report"), (0, String::new(), String::new()));
    }
    assert_eq!(theirs.report_logins(), [""; 5]);

    let (code, _, stderr) = home.run_with(&[("MILLSTREAM_ENDPOINTS", &their_node)], "report --profile ours");
    assert_eq!((code, stderr.contains("name different nodes"), theirs.report_logins().len()), (2, true, 5), "{stderr}");
    // A profile that the command names is completed and replaced by other options.
    home.run(&format!("report --profile ours --endpoints {their_node}"));
    assert_eq!(theirs.report_logins()[5], ADA);
    assert_eq!(home.run_with(&[("MILLSTREAM_PASSWORD", "x")], "report").0, 0);
    assert_eq!(ours.report_logins()[1], "Basic YWRhOng=");
    assert!(home.run_with(&[], "report --user bob").2.contains("a user needs a password"));
    assert_eq!(
        [home.run_with(&[("MILLSTREAM_PROFILE", "")], "report").0, home.run_with(&[], "report --profile=").0],
        [0, 2]
    );
    assert!(home.run_with(&[], "report --profile x").2.contains("there is no profile \"x\""));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_file_is_named_and_kept() {
    let (home, node) = (Home::new(), Cluster::default().start_tcp().await);
    home.run("profile save a");
    fs::write(home.file(), "[profiles").expect("written");
    for arguments in ["profile list", "profile save b", "report --profile a"] {
        let (code, _, stderr) = home.run_with(&[], arguments);
        assert_eq!((code, stderr.contains("profiles.toml: line 1: ")), (2, true), "{stderr}");
    }
    assert_eq!(fs::read_to_string(home.file()).expect("readable"), "[profiles");
    home.run(&format!("report --endpoints {node}"));
}
