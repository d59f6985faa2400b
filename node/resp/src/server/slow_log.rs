//! Slow commands, for SLOWLOG. Each node has its own log, about the commands of its clients.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use millstream_streams::redis::Resp;
use millstream_streams::redis::arguments::{Arguments, ErrorReply, Parsed, is_word};
use millstream_streams::redis::encode;
use millstream_streams::redis::local::SlowLogCommand;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

use super::clients::Client;

/// Arguments that an entry keeps, and bytes of each of them, as in Redis.
const ARGUMENTS_MAX: usize = 32;
const ARGUMENT_BYTES_MAX: usize = 128;
/// Entries that SLOWLOG GET returns by default.
const COUNT_DEFAULT: i64 = 10;
/// A full log keeps up to this many older commands that have worked for at least this time.
const KEPT_MAX: usize = 64;
const WORK_MIN: Duration = Duration::from_millis(10);
const COUNT_ERROR: &str = "count should be greater than or equal to -1";

/// What a connection learns about the time of its current request.
#[derive(Debug, Default)]
pub(crate) struct Timing {
    /// How long the leader has worked on its commands. `None`: it has sent none.
    pub(crate) leader_work: Option<Duration>,
    pub(crate) barrier_ended: Option<Instant>,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Times {
    work: Duration,
    /// For other commands, disks, other nodes and its user's write rate.
    wait: Duration,
}

impl Timing {
    /// Divides the time of a request that has just ended.
    pub(crate) fn divide(&self, total: Duration) -> Times {
        let work = self.leader_work.or(self.barrier_ended.map(|at| at.elapsed())).unwrap_or(total).min(total);
        Times { work, wait: total - work }
    }
}

#[derive(Debug)]
struct SlowCommand {
    number: u64,
    /// Unix time in seconds.
    at: u64,
    times: Times,
    request: Vec<Bytes>,
    address: String,
    name: String,
    user: String,
}

#[derive(Debug, Default)]
pub(crate) struct SlowLog(Mutex<Entries>);

#[derive(Debug, Default)]
struct Entries {
    next_number: u64,
    /// The last finalization of deletions that came before the entries.
    finalization_index: u64,
    /// The newest first.
    entries: VecDeque<SlowCommand>,
}

impl SlowLog {
    /// Adds a command that ended at `at`, a Unix time in seconds. The log keeps `entries_max` entries.
    pub(crate) fn add(&self, request: &[Bytes], times: Times, at: u64, client: &Client, entries_max: usize) {
        let request = shortened(request);
        let address = client.address();
        let (name, user) = client.with_info(|info| (info.name.clone(), info.user().to_owned()));
        let mut log = self.entries();
        let number = log.next_number;
        log.next_number += 1;
        log.entries.push_front(SlowCommand { number, at, times, request, address, name, user });
        if entries_max < log.entries.len() {
            // The many commands that have waited for a slow one must not displace it.
            let has_worked = |entry: &SlowCommand| WORK_MIN <= entry.times.work;
            let kept = log.entries.iter().rev().take(KEPT_MAX + 1).take_while(|entry| has_worked(entry)).count();
            if kept <= KEPT_MAX.min(entries_max / 2) {
                let position = log.entries.len() - 1 - kept;
                log.entries.remove(position);
            }
        }
        log.entries.truncate(entries_max);
    }

    /// Empties the log if deletions were finalized since the last call, because its arguments can have deleted text.
    pub(crate) fn follow_finalization(&self, log_index: u64) {
        let mut log = self.entries();
        if log.finalization_index < log_index {
            log.finalization_index = log_index;
            log.entries.clear();
        }
    }

    /// Executes a subcommand of SLOWLOG. `may_see` says whether the client may see the arguments of a user's commands.
    pub(crate) fn answer(
        &self,
        subcommand: SlowLogCommand,
        left: &mut Arguments<'_>,
        may_see: impl Fn(&str) -> bool,
    ) -> Parsed<Resp> {
        match subcommand {
            SlowLogCommand::Get => {
                let count = match left.peek() {
                    Some(word) if !is_word(word, "WITHWAIT") => left.integer_or(COUNT_ERROR)?,
                    _ => COUNT_DEFAULT,
                };
                let with_wait = left.take_word("WITHWAIT");
                let count = match usize::try_from(count) {
                    Ok(count) => count,
                    Err(_) if count == -1 => usize::MAX,
                    Err(_) => return Err(ErrorReply::err(COUNT_ERROR)),
                };
                let reply = |command: &SlowCommand| command.reply(with_wait, may_see(&command.user));
                Ok(Resp::Array(self.entries().entries.iter().take(count).map(reply).collect()))
            }
            SlowLogCommand::Len => Ok(encode::integer(self.entries().entries.len() as u64)),
            SlowLogCommand::Reset => {
                self.entries().entries.clear();
                Ok(Resp::OK)
            }
        }
    }

    fn entries(&self) -> MutexGuard<'_, Entries> {
        self.0.lock()
    }
}

impl SlowCommand {
    /// The further fields need an option, because some clients cannot read more than Redis has.
    fn reply(&self, with_wait: bool, with_arguments: bool) -> Resp {
        let words = if with_arguments { self.request.len() } else { 1 };
        let micros = |time: Duration| encode::integer(u64::try_from(time.as_micros()).unwrap_or(u64::MAX));
        let mut fields = vec![
            encode::integer(self.number),
            encode::integer(self.at),
            micros(self.times.work),
            Resp::Array(self.request.iter().take(words).cloned().map(Resp::Bulk).collect()),
            Resp::text(&*self.address),
            Resp::text(&*self.name),
        ];
        if with_wait {
            fields.extend([micros(self.times.wait), Resp::text(&*self.user)]);
        }
        Resp::Array(fields)
    }
}

/// Copies the beginnings of the first arguments, so that the log does not keep large requests in memory.
fn shortened(request: &[Bytes]) -> Vec<Bytes> {
    let kept = if ARGUMENTS_MAX < request.len() { ARGUMENTS_MAX - 1 } else { request.len() };
    let shorten = |argument: &Bytes| match argument.len().checked_sub(ARGUMENT_BYTES_MAX) {
        None | Some(0) => Bytes::copy_from_slice(argument),
        Some(more) => {
            let mut beginning = argument[..ARGUMENT_BYTES_MAX].to_vec();
            beginning.extend_from_slice(format!("... ({more} more bytes)").as_bytes());
            beginning.into()
        }
    };
    let mut shortened: Vec<Bytes> = request[..kept].iter().map(shorten).collect();
    if kept < request.len() {
        shortened.push(format!("... ({} more arguments)", request.len() - kept).into());
    }
    shortened
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_requests_are_shortened() {
        let text = |bytes: &Bytes| String::from_utf8(bytes.to_vec()).expect("text");
        let request: Vec<Bytes> = (0..33).map(|n| Bytes::from("x".repeat(100 + n))).collect();
        let short = shortened(&request);
        assert_eq!((short.len(), &short[28]), (32, &request[28]));
        assert_eq!(text(&short[30]), format!("{}... (2 more bytes)", "x".repeat(128)));
        assert_eq!(text(&short[31]), "... (2 more arguments)");
        assert_eq!(shortened(&request[..20]), request[..20]);
    }
}
