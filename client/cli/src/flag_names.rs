//! Replaces the field of a request in a refusal by the flag that has set it.

use clap::{ArgMatches, Command};
use millstream_client::{Error, ErrorReason};

use crate::error::CliError;

/// The flags that are not spelled like their fields.
const ALIASES: &[(&str, &str)] = &[
    ("backoff-min", "min-backoff"),
    ("backoff-max", "max-backoff"),
    ("capacity-max-length", "capacity-maxlen"),
    ("idempotency-keys-max", "idempotency-keys"),
    ("if-key-last-id", "key-last-id"),
    ("jitter-percent", "jitter"),
    ("max-length", "maxlen"),
    ("min-id", "minid"),
    ("no-overlap-group", "no-overlap"),
    ("offload-max-age", "keep-age"),
    ("offload-max-bytes", "keep-bytes"),
    ("page-size", "count"),
    ("producer-id", "producer"),
    ("unix", "at"),
    ("wait", "block"),
];

/// Leaves the message as it is if the verb has no such flag.
pub(crate) fn apply(failure: &mut CliError, program: &Command, matches: &ArgMatches) {
    let verb = match failure {
        // Each line of a batch has a verb of its own.
        CliError::Line { .. } => program,
        _ => verb_of(program, matches),
    };
    if let CliError::Client(error) | CliError::Stopped(error) | CliError::Line { error, .. } = failure
        && let Error::Refused { reason: ErrorReason::InvalidArgument | ErrorReason::LimitExceeded, message, metadata } =
            error
        && let Some(flag) = metadata.get("field").and_then(|field| flag_of(field, verb))
        && let Some(end) = message.find([':', ' '])
        && [": ", " exceeds "].iter().any(|problem| message[end..].starts_with(problem))
    {
        message.replace_range(..end, &format!("--{flag}"));
    }
}

fn verb_of<'a>(command: &'a Command, matches: &ArgMatches) -> &'a Command {
    let below = matches.subcommand().and_then(|(name, matches)| Some(verb_of(command.find_subcommand(name)?, matches)));
    below.unwrap_or(command)
}

/// For a path such as `policy.rate_limit.period_ms`, it tries `rate-limit-period`, `period` and `rate-limit`.
fn flag_of(field: &str, verb: &Command) -> Option<String> {
    let field = field.strip_suffix("_ms").or(field.strip_suffix("_s")).unwrap_or(field).replace('_', "-");
    let mut path = field.rsplit('.').map(|part| part.split_once('[').map_or(part, |(name, _)| name));
    let (last, parent) = (path.next()?, path.next().unwrap_or_default());
    [&format!("{parent}-{last}"), last, parent].into_iter().find_map(|name| {
        let alias = ALIASES.iter().find(|(field, _)| *field == name).map(|(_, flag)| *flag);
        alias.into_iter().chain([name]).find(|flag| has_flag(verb, flag)).map(str::to_owned)
    })
}

fn has_flag(command: &Command, flag: &str) -> bool {
    command.get_arguments().any(|option| option.get_long() == Some(flag))
        || command.get_subcommands().any(|verb| has_flag(verb, flag))
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn a_refusal_names_the_flag_of_the_verb() {
        for (arguments, field, expected) in [
            ("queue declare s g", "policy.lease_ms", "--lease"),
            ("policy set s g", "policy.backoff.max_ms", "--max-backoff"),
            ("policy set s g", "policy.circuit_breaker.pause_ms", "--circuit-breaker-pause"),
            ("policy set s g", "policy.rate_limit.period_ms", "--rate-limit"),
            ("policy set s g", "policy.filter[1].one_of", "--filter-one-of"),
            ("defaults set s", "capacity.max_bytes", "--capacity-max-bytes"),
            ("capacity s", "capacity.max_length", "--maxlen"),
            ("configure s --maxlen=1", "retention.max_age_ms", "--max-age"),
            ("configure s --maxlen=1", "idempotency_duration_s", "--idempotency-duration"),
            ("schedule add s a=b --delay=1s", "delay_ms", "--delay"),
            ("schedule add s a=b --delay=1s", "unix_ms", "--at"),
            ("append s a=b", "request.key", "--request-key"),
            ("append s a=b", "fields", "name"),
        ] {
            let program = crate::Cli::command();
            let matches = program.clone().get_matches_from(format!("millstream {arguments}").split(' '));
            let mut failure = CliError::Client(Error::Refused {
                reason: ErrorReason::LimitExceeded,
                message: "name exceeds the limit of 30 days".to_owned(),
                metadata: [("field".to_owned(), field.to_owned())].into(),
            });
            apply(&mut failure, &program, &matches);
            assert_eq!(
                failure.to_string(),
                format!("refused: {expected} exceeds the limit of 30 days (LIMIT_EXCEEDED)")
            );
        }
    }
}
