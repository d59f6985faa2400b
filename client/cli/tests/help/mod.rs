//! The layout of the help, and the hints for verbs that do not exist.

use std::process::Command;

const LOGIN: &str = "--user --password-file --tls-ca --tls-cert --tls-key";

/// Exit code, stdout and stderr of a command in an empty home directory.
fn run(arguments: &str) -> (i32, String, String) {
    let home = tempfile::tempdir().expect("a directory");
    let mut command = Command::new(env!("CARGO_BIN_EXE_millstream"));
    command.env_clear().env("HOME", home.path()).current_dir(home.path());
    let output = command.args(arguments.split(' ')).output().expect("the binary runs");
    let text = |bytes| String::from_utf8(bytes).expect("text");
    (output.status.code().expect("an exit code"), text(output.stdout), text(output.stderr))
}

/// The flags under a heading in the short help of a verb, separated by spaces.
fn flags(verb: &str, heading: &str) -> String {
    let (code, help, _) = run(&format!("{verb} -h"));
    assert_eq!(code, 0, "{verb}");
    let section = help.lines().skip_while(|line| *line != heading).skip(1).take_while(|line| !line.is_empty());
    let flags = section.filter_map(|line| line.split_whitespace().take(2).find(|word| word.starts_with("--")));
    flags.collect::<Vec<_>>().join(" ")
}

#[test]
fn connection_options_have_their_own_heading() {
    for verb in ["append", "policy set", "consume", "read-group", "cluster status", "bench append"] {
        assert_eq!(flags(verb, "Connection options:"), format!("--endpoints --profile --timeout {LOGIN}"), "{verb}");
    }
    assert_eq!(
        flags("read-group", "Options:"),
        "--count --total-count --max-bytes --claim --block --no-ack --output --help"
    );
}

#[test]
fn a_verb_lists_only_the_connection_options_that_it_uses() {
    assert_eq!(flags("dev", "Connection options:"), LOGIN);
    assert_eq!(flags("profile save", "Connection options:"), format!("--endpoints {LOGIN}"));
    assert_eq!(flags("profile show", "Connection options:"), "--profile");
    for verb in ["certs", "completions", "dev chaos", "dev kill", "dev stop", "profile", "profile list"] {
        let (code, help, _) = run(&format!("{verb} --help"));
        assert!(code == 0 && !help.contains("Connection options") && !help.contains("--tls-ca <"), "{help}");
    }
}

#[test]
fn connection_options_that_are_not_listed_still_parse() {
    for arguments in ["profile list --endpoints x --timeout 1s --user ada", "--endpoints x --user ada profile list"] {
        assert_eq!(run(arguments), (0, String::new(), String::new()), "{arguments}");
    }
    for arguments in ["dev --endpoints x", "--endpoints x dev", "dev stop --profile x", "dev --endpoints x status"] {
        let (code, _, stderr) = run(arguments);
        assert!(code == 2 && stderr.starts_with("millstream: `dev` acts only on its own nodes"), "{stderr}");
    }
}

#[test]
fn a_wrong_guess_names_the_right_verb_and_no_other() {
    for (guess, right) in [
        ("status", "hint: `millstream cluster status`"),
        ("--output json policy get orders billing", "hint: `millstream policy show STREAM GROUP`"),
        ("group delete orders billing", "hint: `millstream group destroy STREAM GROUP`"),
        ("read-group orders billing", "`millstream read-group GROUP CONSUMER 'STREAM=>'`"),
        ("read-group orders billing ada", "`millstream read-group GROUP CONSUMER 'STREAM=>'`"),
    ] {
        let (code, _, stderr) = run(guess);
        assert!(code == 2 && stderr.contains(right) && !stderr.contains("similar"), "{stderr}");
    }
}

#[test]
fn other_mistakes_keep_the_suggestion_by_spelling() {
    let (code, _, stderr) = run("apend orders");
    assert!(code == 2 && stderr.contains("'append'") && !stderr.contains("hint:"), "{stderr}");
    let (code, _, stderr) = run("users status");
    assert!(code == 2 && !stderr.contains("hint:"), "{stderr}");
}
