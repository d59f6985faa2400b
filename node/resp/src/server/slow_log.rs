//! Slow commands, for SLOWLOG. Each node has its own log, about the commands of its clients.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use millstream_streams::redis::Resp;
use millstream_streams::redis::arguments::{Arguments, ErrorReply, Parsed};
use millstream_streams::redis::encode;
use millstream_streams::redis::local::SlowLogCommand;
use parking_lot::{Mutex, MutexGuard};

use super::clients::Client;

/// Arguments that an entry keeps, and bytes of each of them, as in Redis.
const ARGUMENTS_MAX: usize = 32;
const ARGUMENT_BYTES_MAX: usize = 128;
/// Entries that SLOWLOG GET returns by default.
const COUNT_DEFAULT: i64 = 10;
const COUNT_ERROR: &str = "count should be greater than or equal to -1";

#[derive(Debug)]
struct SlowCommand {
    number: u64,
    /// Unix time in seconds.
    at: u64,
    time: Duration,
    request: Vec<Bytes>,
    address: String,
    name: String,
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
    /// Adds a command that took `time` and ended at `at`, a Unix time in seconds. The log keeps `entries_max` entries.
    pub(crate) fn add(&self, request: &[Bytes], time: Duration, at: u64, client: &Client, entries_max: usize) {
        let request = shortened(request);
        let address = client.address();
        let name = client.with_info(|info| info.name.clone());
        let mut log = self.entries();
        let number = log.next_number;
        log.next_number += 1;
        log.entries.push_front(SlowCommand { number, at, time, request, address, name });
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

    /// Executes a subcommand of SLOWLOG.
    pub(crate) fn answer(&self, subcommand: SlowLogCommand, left: &mut Arguments<'_>) -> Parsed<Resp> {
        match subcommand {
            SlowLogCommand::Get => {
                let count = match left.peek() {
                    Some(_) => left.integer_or(COUNT_ERROR)?,
                    None => COUNT_DEFAULT,
                };
                let count = match usize::try_from(count) {
                    Ok(count) => count,
                    Err(_) if count == -1 => usize::MAX,
                    Err(_) => return Err(ErrorReply::err(COUNT_ERROR)),
                };
                Ok(Resp::Array(self.entries().entries.iter().take(count).map(SlowCommand::reply).collect()))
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
    fn reply(&self) -> Resp {
        let micros = u64::try_from(self.time.as_micros()).unwrap_or(u64::MAX);
        Resp::Array(vec![
            encode::integer(self.number),
            encode::integer(self.at),
            encode::integer(micros),
            Resp::Array(self.request.iter().cloned().map(Resp::Bulk).collect()),
            Resp::text(&*self.address),
            Resp::text(&*self.name),
        ])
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
