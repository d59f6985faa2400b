//! The layout of the help: verbs and connection options stand under headings.

use std::fmt::Write as _;

use clap::builder::StyledStr;
use clap::{Arg, Command};

const SECTIONS: &[(&str, &[&str])] = &[
    ("Entries", &["append", "range", "read", "tail", "delete", "cancel", "erase", "trim", "schedule", "batch"]),
    (
        "Streams",
        &[
            "streams",
            "info",
            "configure",
            "capacity",
            "key-field",
            "compact",
            "offload",
            "defaults",
            "set-last-id",
            "record-idempotency",
            "delete-stream",
            "delete-all",
        ],
    ),
    ("Groups", &["queue", "group", "policy", "pause", "resume", "redrive"]),
    ("Consumers", &["consume", "read-group", "ack", "nack", "pending", "claim", "autoclaim"]),
    ("Diagnosis", &["top", "report", "explain", "bug-report", "bench"]),
    ("Backup and migration", &["backup", "archive", "history", "recover", "migrate"]),
    ("Cluster and security", &["cluster", "users", "quota", "audit", "deletions", "certs"]),
    ("Testing", &["dev"]),
    ("This program", &["profile", "completions"]),
];

const CONNECTION_HEADING: &str = "Connection options";
/// After the options of any verb, and before --help, which clap puts at 999.
const OUTPUT_POSITION: usize = 998;

/// Arranges the help of the program and of its verbs. The accepted arguments stay the same.
pub(crate) fn with_headings(command: Command) -> Command {
    let command = command.mut_args(|option| match option.get_id() == "output" {
        true => option.display_order(OUTPUT_POSITION),
        false => option.help_heading(CONNECTION_HEADING),
    });
    let connection: Vec<Arg> =
        command.get_arguments().filter(|it| it.get_help_heading() == Some(CONNECTION_HEADING)).cloned().collect();
    with_list_of_verbs(command.mut_subcommands(|verb| hide_unused(verb, &[], &connection)))
}

/// The ids of the connection options that have an effect on a verb; `None` means all.
fn used_options(path: &[&str]) -> Option<&'static [&'static str]> {
    match path {
        // The nodes may require a login, which `dev` needs to ask for their status.
        ["dev"] => Some(&["user", "password_file", "tls_ca", "tls_cert", "tls_key"]),
        ["profile", "save"] => Some(&["endpoints", "user", "password_file", "tls_ca", "tls_cert", "tls_key"]),
        ["profile", "show"] => Some(&["profile"]),
        ["certs" | "completions" | "dev" | "man-pages" | "profile", ..] => Some(&[]),
        _ => None,
    }
}

/// Gives `verb` and those below it their own copies of the global options, which clap then prefers. A hidden copy still
/// parses, as in `millstream certs DIR --profile NAME`.
fn hide_unused(verb: Command, parents: &[&str], connection: &[Arg]) -> Command {
    let name = verb.get_name().to_owned();
    let path = [parents, &[name.as_str()]].concat();
    let Some(used) = used_options(&path) else { return verb };
    let copies = connection.iter().map(|option| option.clone().hide(!used.contains(&option.get_id().as_str())));
    verb.args(copies).mut_subcommands(|below| hide_unused(below, &path, connection))
}

/// clap has only one heading for all subcommands.
fn with_list_of_verbs(command: Command) -> Command {
    let (header, literal) = (command.get_styles().get_header(), command.get_styles().get_literal());
    let width = command.get_subcommands().map(|verb| verb.get_name().len()).max().unwrap_or(0);
    let mut template = StyledStr::from("{about-with-newline}\n{usage-heading} {usage}\n");
    for (heading, names) in SECTIONS {
        let _ = write!(template, "\n{header}{heading}:{header:#}\n");
        for verb in names.iter().filter_map(|name| command.find_subcommand(name)) {
            let (name, about) = (verb.get_name(), verb.get_about().cloned().unwrap_or_default());
            let _ = writeln!(template, "  {literal}{name:width$}{literal:#}  {about}");
        }
    }
    // clap adds this verb later.
    let _ =
        writeln!(template, "  {literal}{:width$}{literal:#}  Prints this message, or the help of a command", "help");
    let _ = write!(template, "\n{header}Options:{header:#}\n{{options}}{{after-help}}");
    command.help_template(template)
}
