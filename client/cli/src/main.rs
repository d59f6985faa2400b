//! `millstream`: the command line of Millstream.
//!
//! Output is text on terminals and one JSON object per line for programs; errors go to stderr. Bytes that are not UTF-8
//! are escaped in text, and written as `{"$base64": "…"}` in JSON.
//!
//! [`verbs`] has the options and the code of each verb. The other modules are the utilities that the verbs use.

mod clock;
mod confirm;
mod cpu;
mod dangers;
mod error;
mod exec;
mod filter;
mod first_byte;
mod flag_names;
mod full_stream;
mod help;
mod hint;
mod jsonl;
mod lines;
mod login;
mod output;
mod parse;
mod period;
mod port;
mod reach;
mod record;
mod signals;
mod table;
mod text_form;
mod verb;
mod verbs;
mod view;

use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use clap::error::ContextKind;
use clap::parser::ValueSource;
use clap::{ArgMatches, Args, CommandFactory, FromArgMatches, Parser, Subcommand};
use millstream_client::ClientOptions;
use millstream_man_pages::Manual;

use crate::error::CliError;
use crate::login::Login;
use crate::output::{Format, Output, say};
use crate::reach::Reach;
use crate::verbs::profile::Target;
use crate::verbs::{
    archive, audit, backup, batch, bench, bug_report, capacity, certs, cluster, compact, consume, defaults, deletions,
    dev, explain, history, key_field, migrate, offload, operation, policy, profile, queue, quota, read, recover,
    report, schedule, streams, top, users,
};

const AFTER_HELP: &str = "\
Exit codes: 0 done, 1 refused by the store, 2 usage, 3 unavailable or outcome unknown.
Times have a unit: 500ms, 10s, 5m, 12h, 7d.
A point in time is 10m (ago), 2026-12-26 or 2026-12-26T09:15:30; it is local time unless Z or an offset follows.
In JSON, bytes that are not UTF-8 are written {\"$base64\": \"...\"}, and fields are [name, value] pairs in their order.";

/// Client of a Millstream cluster.
#[derive(Parser)]
#[command(name = "millstream", version, after_help = AFTER_HELP)]
struct Cli {
    #[command(flatten)]
    global: Global,
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Args)]
struct Global {
    /// Some nodes of the cluster, separated by commas; the client discovers the others through one that runs. The default port is 7420
    #[arg(
        long,
        global = true,
        env = "MILLSTREAM_ENDPOINTS",
        // They may contain a password.
        hide_env_values = true,
        default_value = "127.0.0.1:7420",
        value_delimiter = ',',
        value_parser = parse::endpoint,
        value_name = "HOST[:PORT]"
    )]
    endpoints: Vec<String>,
    /// Saved endpoints, user and TLS files; other options and their variables take precedence [default: that of
    /// `profile use`, unless endpoints are given]
    #[arg(long, global = true, env = "MILLSTREAM_PROFILE", value_name = "NAME")]
    profile: Option<String>,
    /// Output format; json by default when stdout is not a terminal
    #[arg(long, global = true, value_enum)]
    output: Option<Format>,
    /// Time limit of a call with all its retries, in addition to --block. Within it, a command
    /// waits up to 30s for a node that is just starting
    #[arg(long, global = true, value_name = "TIME", default_value = "10s", value_parser = parse::duration)]
    timeout: Duration,
    #[command(flatten)]
    login: Login,
}

#[derive(Subcommand)]
enum Verb {
    #[command(flatten)]
    Operation(operation::OperationVerb),
    Batch(batch::Batch),
    Tail(read::Tail),
    Streams(streams::Streams),
    Report(report::Report),
    Top(top::Top),
    Explain(explain::Explain),
    BugReport(bug_report::BugReport),
    /// Declares a queue of jobs
    #[command(subcommand)]
    Queue(Box<queue::QueueVerb>),
    #[command(flatten)]
    Policy(policy::PolicyVerb),
    /// Manages entries that are appended later, once or again and again
    #[command(subcommand)]
    Schedule(schedule::Schedule),
    Consume(consume::Consume),
    /// Shows and changes the members of the cluster
    #[command(subcommand)]
    Cluster(cluster::Cluster),
    Backup(backup::Backup),
    /// Shows and checks the continuous backup of the cluster
    #[command(subcommand)]
    Archive(archive::Archive),
    Audit(audit::Audit),
    History(history::History),
    Recover(recover::Recover),
    Offload(offload::Offload),
    Capacity(capacity::CapacityVerb),
    KeyField(key_field::KeyField),
    Compact(compact::Compact),
    Erase(key_field::Erase),
    /// Removes deleted data from the files of the nodes
    #[command(subcommand)]
    Deletions(deletions::Deletions),
    /// Manages the settings that new streams and groups get, by patterns of the streams' names
    #[command(subcommand)]
    Defaults(defaults::DefaultsVerb),
    Migrate(Box<migrate::Migrate>),
    /// Shows and changes users and their permissions
    #[command(subcommand)]
    Users(users::Users),
    /// Limits the size and the number of the keys with a prefix
    #[command(subcommand)]
    Quota(quota::QuotaVerb),
    Certs(certs::Certs),
    Dev(Box<dev::Dev>),
    /// Saves and selects endpoints, user and TLS files, in $XDG_CONFIG_HOME/millstream or ~/.config/millstream
    #[command(subcommand)]
    Profile(profile::ProfileVerb),
    /// Runs benchmarks
    #[command(subcommand)]
    Bench(bench::Bench),
    #[command(flatten)]
    Manual(Manual),
}

/// Imports and benchmarks allocate for every entry.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    millstream_lab::run_if_guard();
    let matches = match help::with_headings(Cli::command()).try_get_matches() {
        Ok(matches) => matches,
        Err(mut error) => {
            let Some(hint) = hint::for_usage(&error) else { error.exit() };
            // clap suggests verbs by their spelling, such as `pause` for `status`.
            error.remove(ContextKind::SuggestedSubcommand);
            let _ = error.print();
            say(format_args!("hint: {hint}"));
            return ExitCode::from(2);
        }
    };
    let cli = Cli::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
    // The calls of a connection share its locks, so more threads would mostly wait for each other.
    let threads = std::thread::available_parallelism().map_or(1, |cores| cores.get().div_ceil(2));
    let runtime = match tokio::runtime::Builder::new_multi_thread().worker_threads(threads).enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => {
            say(format_args!("millstream: cannot start: {error}"));
            return ExitCode::from(2);
        }
    };
    let outcome = runtime.block_on(run(cli, &matches));
    // A thread may still be blocked reading stdin.
    runtime.shutdown_background();
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(mut failure) => {
            flag_names::apply(&mut failure, &Cli::command(), &matches);
            let code = failure.exit_code();
            if code != 0 && !matches!(failure, CliError::BackupNotRead | CliError::Reported { .. }) {
                say(format_args!("millstream: {failure}"));
                if let Some(hint) = hint::for_call(&failure, &matches) {
                    say(format_args!("hint: {hint}"));
                }
            }
            ExitCode::from(code)
        }
    }
}

async fn run(cli: Cli, matches: &ArgMatches) -> Result<(), CliError> {
    let Global { endpoints, profile, output, timeout, login } = cli.global;
    let source = |option| matches.value_source(option).unwrap_or(ValueSource::DefaultValue);
    // An empty variable counts as unset, but `--profile "$MISSING"` must not select the default profile.
    let profile = profile.filter(|name| !name.is_empty() || source("profile") == ValueSource::CommandLine);
    let target = Target { endpoints, source: source("endpoints"), login, profile };
    let mut out = Output::new(output);
    if let Verb::Certs(verb) = cli.verb {
        verb.run(&mut out)?;
        return Ok(out.flush()?);
    }
    if let Verb::Manual(verb) = cli.verb {
        return Ok(verb.run(help::with_headings(Cli::command()))?);
    }
    if let Verb::Profile(verb) = cli.verb {
        verb.run(target, &mut out)?;
        return Ok(out.flush()?);
    }
    if let Verb::Dev(verb) = cli.verb {
        if ["endpoints", "profile"].into_iter().any(|option| source(option) == ValueSource::CommandLine) {
            return Err(CliError::Usage(
                "`dev` acts only on its own nodes: choose them with --data-dir, not with --endpoints or --profile"
                    .to_owned(),
            ));
        }
        return Box::pin(verb.run(&target.login, &mut out)).await;
    }
    let (endpoints, login) = target.resolve()?;
    let reach = Reach::new(&endpoints, login.connector(&endpoints)?, timeout);
    let connector = Arc::new(reach.clone());
    let options =
        login.apply(ClientOptions { deadline: timeout, connector, ..ClientOptions::new(endpoints.clone()) })?;
    let client = login.connect(options.clone())?.with_full_stream_callback(full_stream::report);
    let client = client.with_discovery().failing_if_held();
    // These report each unreachable endpoint themselves, and do not wait for it.
    let is_status = matches!(cli.verb, Verb::Cluster(cluster::Cluster::Status | cluster::Cluster::Health(_)));
    let verb = async {
        match cli.verb {
            Verb::Operation(verb) => verb.run(&client, &mut out).await,
            Verb::Batch(verb) => verb.run(&client, &mut out).await,
            Verb::Tail(verb) => verb.run(&client, &mut out).await,
            Verb::Streams(verb) => verb.run(&client, &mut out).await,
            Verb::Report(verb) => verb.run(&client, &mut out).await,
            Verb::Top(verb) => verb.run(&client, &options, &login, &reach, output, &mut out).await,
            Verb::Explain(verb) => verb.run(&client, &mut out).await,
            Verb::BugReport(verb) => verb.run(&client, &reach, &mut out).await,
            Verb::Queue(verb) => verb.run(&client, &mut out).await,
            Verb::Policy(verb) => verb.run(&client, &mut out).await,
            Verb::Schedule(verb) => verb.run(&client, &mut out).await,
            Verb::Consume(verb) => verb.run(&client).await,
            Verb::Cluster(verb) => verb.run(&client, &reach, &login, timeout, &mut out).await,
            Verb::Archive(verb) => verb.run(&client, &mut out).await,
            Verb::Audit(verb) => verb.run(&client, &mut out).await,
            Verb::History(verb) => verb.run(&client, &mut out).await,
            Verb::Recover(verb) => verb.run(&client, &mut out).await,
            Verb::Offload(verb) => verb.run(&client, &mut out).await,
            Verb::Capacity(verb) => verb.run(&client, &mut out).await,
            Verb::Compact(verb) => verb.run(&client, &mut out).await,
            Verb::KeyField(verb) => verb.run(&client, &mut out).await,
            Verb::Erase(verb) => verb.run(&client, &mut out).await,
            Verb::Deletions(verb) => verb.run(&client, &mut out).await,
            Verb::Defaults(verb) => verb.run(&client, &mut out).await,
            Verb::Backup(verb) => verb.run(&client, &mut out).await,
            Verb::Migrate(verb) => {
                verb.run(
                    migrate::Cluster { client: &client, reach: &reach, endpoints: &endpoints, login: &login, timeout },
                    &mut out,
                )
                .await
            }
            Verb::Quota(verb) => verb.run(&client, &mut out).await,
            Verb::Users(verb) => verb.run(&client, &mut out).await,
            // These need no connection, and have run above.
            Verb::Certs(_) | Verb::Dev(_) | Verb::Manual(_) | Verb::Profile(_) => Ok(()),
            Verb::Bench(verb) => verb.run(&options, &mut out).await,
        }
    };
    let outcome = tokio::select! {
        biased;
        outcome = verb => outcome,
        error = reach.give_up(), if !is_status => return Err(error),
    };
    match outcome {
        // The library knows only the last failure, and not its cause.
        Err(error) if error.exit_code() == 3 && !is_status => return Err(reach.error().await.unwrap_or(error)),
        outcome => outcome?,
    }
    out.flush()?;
    // Otherwise the cluster keeps the session until it expires.
    let _ = client.with_deadline(Duration::from_secs(1)).close().await;
    Ok(())
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    #[test]
    fn the_help_lists_each_verb_once_under_a_heading() {
        let mut command = super::help::with_headings(super::Cli::command());
        let help = command.render_help().to_string();
        assert!(help.contains("\nEntries:\n  append "), "{help}");
        for verb in command.get_subcommands().filter(|verb| !verb.is_hide_set()) {
            assert_eq!(help.matches(&format!("\n  {} ", verb.get_name())).count(), 1, "{verb}");
        }
    }

    #[test]
    fn the_command_line_is_consistent() {
        super::help::with_headings(super::Cli::command()).debug_assert();
    }
}
