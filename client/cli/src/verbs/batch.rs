//! `batch`: several operations as one command.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use clap::{Args, Parser};
use millstream_client::{BatchMode, Client, EntryId, Error};
use millstream_proto::reasons;
use millstream_text::escape;
use serde_json::{Value, json};

use crate::error::CliError;
use crate::lines::Lines;
use crate::output::Output;
use crate::verbs::operation::OperationVerb;

/// Executes several operations atomically: all or none, without other commands in between (MULTI, EXEC, WATCH)
///
/// Each line of FILE is a verb of this command line with its arguments: words separated by spaces, or a JSON array of
/// strings if a word contains spaces, quotes or backslashes. Empty lines and lines that begin with # are skipped. At
/// most 10,000 operations.
#[derive(Args)]
pub(crate) struct Batch {
    /// The file with the operations; - is stdin
    file: PathBuf,
    /// Execute the other operations if one is refused
    #[arg(long)]
    continue_on_error: bool,
    /// Execute nothing unless the last command that changed STREAM or one of its groups has this log index, which
    /// `info` prints
    #[arg(long, value_name = "STREAM=INDEX", value_parser = crate::parse::unchanged)]
    unchanged: Vec<(String, u64)>,
    /// Execute nothing if STREAM exists
    #[arg(long, value_name = "STREAM")]
    absent: Vec<String>,
    /// Execute nothing unless ID is the last id of STREAM; 0 if the stream has never had an entry
    #[arg(long, value_name = "STREAM=ID", value_parser = last_id)]
    last_id: Vec<(String, EntryId)>,
    /// Execute the batch once, even if this command is repeated within 5 minutes. A repetition prints the first results
    #[arg(long, value_name = "KEY", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    request_key: Option<String>,
}

fn last_id(text: &str) -> Result<(String, EntryId), String> {
    let (stream, id) = text.rsplit_once('=').ok_or("expected STREAM=ID")?;
    Ok((stream.to_owned(), crate::parse::id(id)?))
}

#[derive(Parser)]
#[command(no_binary_name = true)]
struct Line {
    #[command(subcommand)]
    verb: OperationVerb,
}

impl Batch {
    pub(crate) async fn run(self, client: &Client, out: &mut Output) -> Result<(), CliError> {
        let Self { file, continue_on_error, unchanged, absent, last_id, request_key } = self;
        let lines = read(&file)?;
        let mut batch = millstream_client::Batch::new();
        if continue_on_error {
            batch = batch.mode(BatchMode::ContinueOnError);
        }
        for (stream, index) in unchanged {
            batch = batch.unchanged(stream, index);
        }
        for stream in absent {
            batch = batch.absent(stream);
        }
        for (stream, id) in last_id {
            batch = batch.last_id(stream, id);
        }
        for (number, verb) in &lines {
            let operation = verb.verb().operation();
            batch = batch.add(operation.map_err(|problem| CliError::Usage(format!("line {number}: {problem}")))?);
        }
        let done = match request_key {
            Some(key) => client.batch_with_key(key, batch).await,
            None => client.batch(batch).await.map(|done| (done, false)),
        };
        let (done, is_repeated) = done.map_err(|error| at_line(error, &lines))?;
        let mut refused = 0;
        for ((operation, (number, verb)), result) in lines.iter().enumerate().zip(done.results) {
            let json = json!({ "operation": operation, "line": number });
            match result {
                Ok(result) => out.part(&format!("line {number}:"), json, |out| verb.verb().print(result, out))?,
                Err(error) => {
                    refused += 1;
                    print_refusal(*number, json, &error, out)?;
                }
            }
        }
        let mut json = json!({ "log_index": done.receipt.log_index, "term": done.receipt.term });
        let mut text = format!("done, at log index {}", done.receipt.log_index);
        if is_repeated {
            json["repeated"] = true.into();
            text = "repeated: nothing was executed, and these are the first results".to_owned();
        }
        out.result(text, json)?;
        out.flush()?;
        if 0 < refused { Err(CliError::SomeRefused(refused)) } else { Ok(()) }
    }
}

fn print_refusal(number: u64, mut json: Value, error: &Error, out: &mut Output) -> io::Result<()> {
    json["error"] = match error {
        Error::Refused { reason, message, metadata } => {
            let reason = reason.as_str_name().trim_start_matches("ERROR_REASON_");
            json!({ "reason": reason, "message": message, "metadata": metadata })
        }
        Error::StreamFull { message, metadata, .. } => {
            json!({ "reason": reasons::STREAM_FULL.name, "message": message, "metadata": metadata })
        }
        other => json!({ "message": other.to_string() }),
    };
    out.result(format!("line {number}: {}", escape::line(&error.to_string())), json)
}

/// The error of a refused batch, with the line of the refused operation if the server names one.
fn at_line(error: Error, lines: &[(u64, OperationVerb)]) -> CliError {
    let operation = error.metadata("operation").and_then(|operation| operation.parse::<usize>().ok());
    match operation.and_then(|operation| lines.get(operation)) {
        Some((line, _)) => CliError::Line { line: *line, error },
        None => CliError::Client(error),
    }
}

/// Reads the operations of a file, each with its line number, counted from 1.
fn read(path: &Path) -> Result<Vec<(u64, OperationVerb)>, CliError> {
    let cannot = |error| CliError::Usage(format!("cannot read {}: {error}", path.display()));
    let lines = match path == Path::new("-") {
        true => Lines::new(io::stdin()),
        false => File::open(path).and_then(Lines::new),
    };
    let mut lines = lines.map_err(cannot)?;
    let mut verbs = Vec::new();
    for number in 1.. {
        let Some(line) = lines.next().map_err(cannot)? else { break };
        let wrong = |problem: String| CliError::Usage(format!("line {number}: {problem}"));
        let words = line.text().and_then(|line| words(line.trim())).map_err(wrong)?;
        if words.is_empty() {
            continue;
        }
        let parsed = Line::try_parse_from(words).map_err(|error| wrong(error.to_string().trim_end().to_owned()))?;
        verbs.push((number, parsed.verb));
    }
    if verbs.is_empty() {
        return Err(CliError::Usage(format!("{}: no operations", path.display())));
    }
    Ok(verbs)
}

/// Splits a line into words. An empty line or a comment has none.
fn words(line: &str) -> Result<Vec<String>, String> {
    if line.starts_with('#') {
        return Ok(Vec::new());
    }
    if line.starts_with('[') {
        return serde_json::from_str(line).map_err(|error| format!("not a JSON array of strings: {error}"));
    }
    if line.contains(['"', '\'', '\\']) {
        return Err("quotes and backslashes: write the line as a JSON array of strings".to_owned());
    }
    Ok(line.split_whitespace().map(str::to_owned).collect())
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn the_argument_definitions_of_batch_lines_are_valid() {
        Line::command().debug_assert();
    }

    #[test]
    fn lines_become_words() {
        for (line, expected) in [
            ("", &[][..]),
            ("# append orders a=b", &[]),
            ("append orders  a=b", &["append", "orders", "a=b"]),
            (r#"["append", "orders", "a=two words"]"#, &["append", "orders", "a=two words"]),
        ] {
            assert_eq!(words(line).expect(line), expected, "{line}");
        }
        for line in ["append orders a=\"b\"", "append orders 'a=b c'", "append orders a=\\n", "[\"append\"", "[1]"] {
            assert!(words(line).is_err(), "{line}");
        }
    }

    #[test]
    fn every_verb_can_be_a_batch_line() {
        for line in [
            "append orders item=tea --producer p --key k --maxlen ~10 --limit 5 --references acked",
            "append orders item=tea --id 5-* --minid 3",
            "range orders - + --count 5 --rev",
            "range orders --since 10m --until 5m",
            "group set-id orders g --since 2026-12-26T09:15Z",
            "pending orders g --until 1h",
            "trim orders --minid ~7d",
            "read orders=0 refunds=+ --count 5 --total-count 7 --max-bytes 100",
            "delete orders 1-1 1-2 --references delete",
            "trim orders --minid ~5 --limit 0 --references keep",
            "info orders",
            "info orders --full --count 3",
            "set-last-id orders 9-0 --entries-added 12 --max-deleted-id 8-0",
            "configure orders --create-stream --maxlen 5 --minid 1-1 --max-age 7d --max-bytes 9 --references acked",
            "configure orders --no-retention --idempotency-duration 100s --idempotency-keys 50",
            "record-idempotency orders p k 1-1",
            "delete-stream orders",
            "delete-all --yes",
            "group create orders g 0 --create-stream --entries-read 3",
            "group set-id orders g $",
            "group destroy orders g",
            "group create-consumer orders g ada",
            "group delete-consumer orders g ada",
            "group list orders",
            "group consumers orders g",
            "read-group g ada orders=> --count 5 --total-count 7 --max-bytes 100 --claim 1s --no-ack",
            "ack orders g 1-1",
            "ack orders g 1-1 --delete --references acked",
            "nack orders g 1-1 --mode fatal --retry-count 3 --force",
            "pending orders g",
            "pending orders g - + 10 --consumer ada --min-idle 5ms",
            "claim orders g ada 1s 1-1 --force",
            "autoclaim orders g ada 1s 0 --count 5",
        ] {
            let parsed =
                Line::try_parse_from(words(line).expect(line)).unwrap_or_else(|error| panic!("{line}: {error}"));
            assert!(parsed.verb.verb().operation().is_ok(), "{line}");
        }
    }

    #[test]
    fn a_time_gives_the_same_operation_as_its_id() {
        let operation = |line: &str| {
            let parsed = Line::try_parse_from(line.split(' ')).unwrap_or_else(|error| panic!("{line}: {error}"));
            format!("{:?}", parsed.verb.verb().operation().expect(line))
        };
        for (with_time, with_id) in [
            ("group create s g --since TIME", "group create s g BEFORE"),
            ("group set-id s g --since TIME", "group set-id s g BEFORE"),
            ("claim s g c 0 1 --last-id TIME", "claim s g c 0 1 --last-id BEFORE"),
            ("claim s g c 0 1 --time 2001-09-09T01:46:40Z", "claim s g c 0 1 --time 1000000000000"),
            ("autoclaim s g c 0 --since TIME", "autoclaim s g c 0 5000"),
            ("range s --since TIME --until TIME", "range s 5000 5000"),
            ("pending s g --since TIME --until TIME --count 9", "pending s g 5000 5000 9"),
            ("trim s --minid TIME", "trim s --minid 5000"),
            ("configure s --minid TIME", "configure s --minid 5000"),
        ] {
            let with_time = with_time.replace("TIME", "1970-01-01T00:00:05Z");
            let with_id = with_id.replace("BEFORE", &format!("4999-{}", u64::MAX));
            assert_eq!(operation(&with_time), operation(&with_id), "{with_time}");
        }
    }

    #[test]
    fn a_nack_names_its_consumer() {
        let parsed = Line::try_parse_from("nack s g 1-1 --consumer ada".split(' ')).expect("valid");
        let operation = format!("{:?}", parsed.verb.verb().operation().expect("valid"));
        assert!(operation.contains(r#"consumer: Some("ada")"#), "{operation}");
    }

    #[test]
    fn invalid_lines_are_refused() {
        for line in [
            "append orders",
            "append orders a=b --key k",
            "append orders a=b --producer p --id 5-1",
            "append orders a=b --limit 5",
            "append orders a=b --references acked",
            "append orders a=b --maxlen 1 --minid 1",
            "append orders a=b --maxlen 1 --references all",
            "trim orders",
            "trim orders --references acked",
            "info orders --count 3",
            "configure orders",
            "configure orders --create-stream",
            "configure orders --references acked",
            "configure orders --no-retention --maxlen 5",
            "configure orders --max-age 5",
            "delete-all",
            "ack orders g 1-1 --references acked",
            "nack orders g 1-1 --mode soft",
            "read orders=0 --total-count 0",
            "range orders - + --since 10m",
            "group set-id orders g",
            "group create orders g 0 --since 10m",
            "tail orders",
            "batch -",
            "bench append",
        ] {
            assert!(Line::try_parse_from(words(line).expect(line)).is_err(), "{line}");
        }
    }
}
