//! The list of verbs in the help, under headings. clap has only one heading for all subcommands.

use std::fmt::Write as _;

use clap::Command;
use clap::builder::StyledStr;

const SECTIONS: &[(&str, &[&str])] = &[
    ("Entries", &["append", "range", "read", "tail", "delete", "trim", "schedule", "batch"]),
    (
        "Streams",
        &[
            "streams",
            "info",
            "configure",
            "capacity",
            "offload",
            "defaults",
            "set-last-id",
            "record-idempotency",
            "delete-stream",
            "delete-all",
        ],
    ),
    ("Groups", &["group", "policy", "pause", "resume", "redrive"]),
    ("Consumers", &["consume", "read-group", "ack", "nack", "pending", "claim", "autoclaim"]),
    ("Diagnosis", &["top", "report", "explain", "bench"]),
    ("Backup and migration", &["backup", "archive", "history", "recover", "migrate"]),
    ("Cluster and security", &["cluster", "users", "audit", "certs"]),
    ("Testing", &["dev"]),
    ("This program", &["profile", "completions"]),
];

/// Replaces the list of verbs in the help of `command`.
pub(crate) fn with_headings(command: Command) -> Command {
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
