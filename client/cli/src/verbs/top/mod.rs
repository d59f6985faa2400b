//! `top`: the nodes, the busiest users and the worst groups, again and again.
//!
//! `source` asks the cluster, `nodes`, `users` and `groups` turn the answers into rows and rates, and `overview` holds the latest
//! ones. `plain` prints them. On a terminal, `live` runs the loop, `screen` handles keys, and `draw` draws.

mod draw;
mod groups;
mod live;
mod nodes;
mod overview;
mod plain;
mod screen;
mod source;
mod terminal;
mod users;

use std::io::{self, IsTerminal};
use std::time::Duration;

use clap::Args;
use millstream_client::{Client, ClientOptions};

use self::overview::Overview;
use self::source::Source;
use crate::error::CliError;
use crate::login::Login;
use crate::output::{Format, Output, reader_gone};
use crate::parse;
use crate::reach::Reach;

const AFTER_HELP: &str = "\
Keys: arrows, PgUp, PgDn, Home and End select a group, Enter explains it, and q, Esc or Ctrl-C quit.
Without a terminal, or with --iterations, it prints plain text after each interval; with --output json, one object.
in/s counts appended entries. out/s counts the entries that a group completes: acknowledged, dead-lettered or skipped.
The users need the permission client|list. scripts is their share of the leader's time, and throttled the time
for which max-write-rate delays them, as a sum of all nodes.";

/// Shows the nodes, the busiest users, and the worst groups with their rates, until interrupted
#[derive(Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct Top {
    /// Time between two updates, at least 100ms
    #[arg(long, value_name = "TIME", default_value = "2s", value_parser = interval)]
    interval: Duration,
    /// Only streams whose names have this prefix
    #[arg(long, default_value = "")]
    prefix: String,
    /// Show the N worst groups, at most 10,000
    #[arg(long, value_name = "N", default_value_t = 200, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    count: u32,
    /// Print N updates and end, with the exit code of the last one. Rates appear in the second
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    iterations: Option<u64>,
}

fn interval(text: &str) -> Result<Duration, String> {
    let interval = parse::duration(text)?;
    if interval < Duration::from_millis(100) { Err("expected at least 100ms".to_owned()) } else { Ok(interval) }
}

impl Top {
    /// `format` is the value of --output. Unlike other verbs, `top` prints text to a pipe by default.
    pub(crate) async fn run(
        self,
        client: &Client,
        options: &ClientOptions,
        login: &Login,
        reach: &Reach,
        format: Option<Format>,
        out: &mut Output,
    ) -> Result<(), CliError> {
        let Self { interval, prefix, count, iterations } = self;
        let request = millstream_client::Report::worst_first().prefix(&prefix).count(count);
        let source = Source::new(client, options, login, reach, request, interval);
        let overview = Overview::new(prefix);
        let format = format.unwrap_or(Format::Text);
        let is_live = format == Format::Text && iterations.is_none() && has_terminal();
        let run = async {
            match is_live {
                true => live::run(&source, overview).await,
                false => plain::run(&source, overview, iterations, format, out).await,
            }
        };
        tokio::select! {
            biased;
            outcome = run => outcome,
            () = reader_gone() => Ok(()),
        }
    }
}

fn has_terminal() -> bool {
    io::stdout().is_terminal()
        && io::stdin().is_terminal()
        && std::env::var_os("TERM").is_none_or(|term| term != "dumb")
}
