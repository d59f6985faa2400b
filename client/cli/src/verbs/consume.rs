//! `consume`: runs a command for each entry of a group.

use std::ops::Bound::Included;
use std::os::unix::process::ExitStatusExt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use clap::Args;
use millstream_client::{Client, Consumer, ConsumerEvent, ConsumerTotals, Delivery, Failure, Range, SettleAction};
use millstream_text::duration::{self, Unit};
use serde_json::json;
use tokio::sync::Notify;

use crate::error::CliError;
use crate::exec::{Ended, ShellCommand};
use crate::output::{entry_as_json, say};
use crate::parse;
use crate::signals::Signals;

/// EX_DATAERR of sysexits.h.
const EXIT_REJECT: i32 = 65;
/// EX_TEMPFAIL of sysexits.h.
const EXIT_RETRY_LATER: i32 = 75;
/// The shell's exit codes for a program that is not executable, and for one that is not found.
const EXIT_CANNOT_RUN: [i32; 2] = [126, 127];
/// A signal that follows within this time is the same one: npm and other launchers forward what the terminal has sent to all of them.
const SIGNAL_ECHO: Duration = Duration::from_secs(1);
/// How long the consumer may take to release the entries of killed commands.
const RELEASE_TIME: Duration = Duration::from_secs(2);
/// The time between two reports of a lasting failure to connect.
const REPORT_INTERVAL: Duration = Duration::from_secs(10);

const AFTER_HELP: &str = "\
The command reads one line of JSON from stdin:
  {\"stream\":\"orders\",\"group\":\"billing\",\"id\":\"1-0\",\"fields\":[[\"item\",\"tea\"]],\"delivery_count\":1}
Its exit code decides:
  0         acknowledges the entry
  65        rejects it: it is not delivered again, and goes to the dead-letter stream if the policy has one
  75        fails the delivery; if the last line of stderr is like `Retry-After: 30`, the entry waits that many seconds.
            With `Wait: 30` instead, the delivery does not count; `Hold-Tenant: 30` also holds back the entry's tenant
  126, 127  the shell cannot run a program: the entry is returned, and the consumer stops
  others    fail the delivery, with the exit code and the end of stderr as the reason; the policy decides about a retry
Ctrl-C or SIGTERM lets the running commands finish; a second signal after more than a second kills them, and returns
their entries. The command of an entry is also killed if `millstream cancel` deletes that entry.";

/// Runs a command for each entry of a group, until interrupted
///
/// `queue declare` creates the group. The lease of an entry is extended while the command runs. The consumer continues at another
/// node if its node fails. Only the command writes to stdout.
#[derive(Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct Consume {
    /// The stream of the group
    stream: String,
    /// The group, which must exist
    group: String,
    /// The command, as one argument for /bin/sh -c. The entry is never a part of it
    #[arg(long, value_name = "COMMAND")]
    exec: String,
    /// Run up to N commands at the same time
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    concurrency: u32,
    /// Kill a command and fail its delivery after this time, such as 5m [default: no limit]
    #[arg(long, value_name = "TIME", value_parser = exec_timeout)]
    exec_timeout: Option<Duration>,
    /// The name of the consumer; created if it does not exist [default: the host name, which is deleted at the end]
    #[arg(long, value_name = "NAME")]
    consumer: Option<String>,
}

fn exec_timeout(text: &str) -> Result<Duration, String> {
    Some(parse::duration(text)?).filter(|time| !time.is_zero()).ok_or_else(|| "expected more than 0".to_owned())
}

impl Consume {
    pub(crate) async fn run(self, client: &Client) -> Result<(), CliError> {
        let Self { stream, group, exec, concurrency, exec_timeout, consumer } = self;
        let command = ShellCommand::new(exec).await.map_err(|problem| CliError::Usage(format!("--exec: {problem}")))?;
        let mut signals = Signals::new()?;
        let consumer = match consumer {
            Some(name) => Consumer::new(client, &stream, &group, name),
            None => Consumer::new(client, &stream, &group, host_name()).temporary(),
        };
        let mut consumer = consumer.concurrency(concurrency).prefetch(0).on_event(reporter());
        if let Some(timeout) = exec_timeout {
            consumer = consumer.handler_timeout(timeout);
        }
        let worker = Arc::new(Worker {
            client: client.clone(),
            stream,
            group,
            command,
            stop: Notify::new(),
            is_killing: false.into(),
            problem: OnceLock::new(),
        });
        let handler = {
            let worker = worker.clone();
            move |delivery| worker.clone().handle(delivery)
        };
        let second_signal = async {
            signals.next().await;
            say("millstream: stopping after the running commands; a second signal kills them");
            worker.stop.notify_one();
            let echoes = async {
                loop {
                    signals.next().await;
                }
            };
            let _ = tokio::time::timeout(SIGNAL_ECHO, echoes).await;
            signals.next().await;
            worker.is_killing.store(true, Ordering::Relaxed);
            worker.command.kill_all();
            tokio::time::sleep(RELEASE_TIME).await;
        };
        let totals = tokio::select! {
            biased;
            () = second_signal => return Err(CliError::Interrupted),
            totals = consumer.run_until(worker.stop.notified(), handler) => totals,
        };
        if worker.is_killing.load(Ordering::Relaxed) {
            return Err(CliError::Interrupted);
        }
        let totals = totals?;
        say(format_args!("millstream: {}", summary(totals)));
        worker.problem.get().map_or(Ok(()), |problem| Err(CliError::Usage(format!("--exec: {problem}"))))
    }
}

/// The last three counts are rare, and are left out if they are 0.
fn summary(totals: ConsumerTotals) -> String {
    let mut text =
        format!("{} acknowledged, {} failed, {} rejected", totals.acknowledged, totals.failed, totals.rejected);
    for (count, name) in [
        (totals.waited, "returned to wait"),
        (totals.leases_lost, "with a lost lease"),
        (totals.outcomes_unknown, "unconfirmed"),
    ] {
        if 0 < count {
            text.push_str(&format!(", {count} {name}"));
        }
    }
    text
}

/// What the handlers share.
struct Worker {
    client: Client,
    stream: String,
    group: String,
    command: ShellCommand,
    stop: Notify,
    /// A second signal has arrived, so the end of a command says nothing about its entry.
    is_killing: AtomicBool,
    /// Why the command cannot run.
    problem: OnceLock<String>,
}

impl Worker {
    async fn handle(self: Arc<Self>, delivery: Delivery) -> Result<(), Failure> {
        let mut entry = entry_as_json(&delivery.entry);
        let input = json!({
            "stream": self.stream,
            "group": self.group,
            "id": entry["id"].take(),
            "fields": entry["fields"].take(),
            "delivery_count": delivery.delivery_count,
        });
        let input = format!("{input}\n");
        let ended = tokio::select! {
            biased;
            ended = self.command.run(input.as_bytes()) => ended,
            () = self.cancellation(&delivery) => {
                say(format_args!("millstream: {} was cancelled, so its command is killed", delivery.entry.id));
                return Err(Failure::release());
            }
        };
        let Ended { status, stderr } =
            ended.map_err(|error| self.give_up(format!("cannot start the command: {error}")))?;
        let reason = |cause: String| if stderr.is_empty() { cause } else { format!("{cause}: {stderr}") };
        match status.code() {
            Some(0) => Ok(()),
            _ if self.is_killing.load(Ordering::Relaxed) => Err(Failure::release()),
            Some(EXIT_REJECT) => Err(Failure::reject(reason(format!("exit code {EXIT_REJECT}")))),
            Some(EXIT_RETRY_LATER) => Err(try_later(&stderr, reason(format!("exit code {EXIT_RETRY_LATER}")))),
            Some(code) if EXIT_CANNOT_RUN.contains(&code) => Err(self.give_up(format!(
                "exit code {code} means that a program is missing or not executable; check its path and permissions"
            ))),
            Some(code) => Err(Failure::retry(reason(format!("exit code {code}")))),
            None => Err(Failure::retry(reason(format!("killed by signal {}", status.signal().unwrap_or_default())))),
        }
    }

    /// Returns when the entry is cancelled. If it is still in the stream, the command has acknowledged it, and may finish.
    async fn cancellation(&self, delivery: &Delivery) {
        delivery.cancelled().await;
        let id = delivery.entry.id;
        match self.client.range(Range::of(&self.stream).start(Included(id)).end(Included(id))).await {
            Ok(page) if page.entries.is_empty() => return,
            Ok(_) => {}
            Err(error) => say(format_args!("millstream: cannot check whether {id} was cancelled: {error}")),
        }
        std::future::pending().await
    }

    /// Stops the consumer. It would otherwise use up the deliveries of all entries.
    fn give_up(&self, problem: String) -> Failure {
        let _ = self.problem.set(problem);
        self.stop.notify_one();
        Failure::release()
    }
}

/// What a command asks for in a last line such as `Retry-After: TIME`. As in HTTP, case is ignored and a plain number is seconds.
fn try_later(stderr: &str, reason: String) -> Failure {
    let (name, time) = stderr.lines().next_back().and_then(|line| line.split_once(':')).unwrap_or_default();
    match (name.trim().to_ascii_lowercase().as_str(), duration::parse_or(time.trim(), Unit::Seconds)) {
        ("retry-after", Ok(delay)) => Failure::retry_after(delay, reason),
        ("wait", Ok(delay)) => Failure::wait(delay, reason),
        ("hold-tenant", Ok(delay)) => Failure::hold_tenant(delay, reason),
        _ => Failure::retry(reason),
    }
}

/// Writes failures and changes of the node to stderr.
fn reporter() -> impl Fn(&ConsumerEvent) + Send + Sync {
    // When the present outage was last reported. One line for each attempt to connect would be too many.
    let reported = parking_lot::Mutex::new(None::<Instant>);
    move |event| match event {
        ConsumerEvent::Connected { address, .. } => {
            let had_outage = reported.lock().take().is_some();
            if had_outage {
                say(format_args!("millstream: consuming at {address}"));
            }
        }
        ConsumerEvent::Disconnected { address, error, .. } => {
            let mut reported = reported.lock();
            if reported.is_none_or(|at| REPORT_INTERVAL <= at.elapsed()) {
                *reported = Some(Instant::now());
                say(format_args!("millstream: {address}: {error}; retrying"));
            }
        }
        ConsumerEvent::Settled { id, action: SettleAction::Fail(reason), .. } => {
            say(format_args!("millstream: {id} failed: {}", cause(reason)));
        }
        ConsumerEvent::Settled { id, action: SettleAction::FailWithDelay(reason, delay), .. } => {
            say(format_args!("millstream: {id} failed: {}; it asks for a delay of {delay:?}", cause(reason)));
        }
        ConsumerEvent::Settled { id, action: SettleAction::Reject(_), .. } => {
            say(format_args!("millstream: {id} rejected"));
        }
        // A node gives the same answer in all cases.
        ConsumerEvent::LeaseLost { id, .. } => {
            say(format_args!(
                "millstream: {id}: the lease is lost, or the command has acknowledged the entry itself, or it was cancelled"
            ));
        }
        _ => {}
    }
}

/// A reason without the command's stderr, which has been printed.
fn cause(reason: &str) -> &str {
    reason.split_once(": ").map_or(reason, |(cause, _)| cause)
}

/// The name stays the same after a crash, so the group does not collect unused consumers. Processes can share a name,
/// because settlements carry the token of their delivery.
fn host_name() -> String {
    let mut name = [0_u8; 256];
    // SAFETY: the pointer and the length are those of `name`, which outlives the call. After a failure it stays empty.
    unsafe { libc::gethostname(name.as_mut_ptr().cast(), name.len()) };
    let name = name.split(|byte| *byte == 0).next().filter(|name| !name.is_empty());
    name.map_or("millstream".into(), String::from_utf8_lossy).into_owned()
}
