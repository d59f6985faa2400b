//! Executes a request to its end.
//!
//! A command returns a limited number of entries or rows, so that it does not delay others for long. Redis has no such limit, so a
//! longer request continues with further commands. Connections and scripts both use [`Progress`] for that, and only execute its
//! commands differently.

use std::borrow::Cow;

use super::call::{Executed, Operation, first_page};
use super::listings::{self, Search};
use super::ranges::Ranges;
use super::resp::Resp;
use super::{encode, pages};
use crate::commands::{Answer, Claim, Claimed, Command, GroupRead, GroupReadFrom, Query, ReadGroup, Reply};
use crate::limits::{COUNT_MAX, ENTRY_REPLY_BYTES_MAX};

/// Who gets the reply.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Recipient {
    /// XREAD, XREADGROUP and XCLAIM end at [`ENTRY_REPLY_BYTES_MAX`], and leave the rest for the next call. `bytes_max` is the
    /// cluster's limit for a reply.
    Client { bytes_max: u64 },
    /// The caller must stop when the results together become too large.
    Script,
}

/// A request with the results of its commands so far.
pub struct Progress {
    operation: Operation,
    recipient: Recipient,
    /// One for each executed command of the operation.
    results: Vec<Executed>,
    /// The command that continues the last of those.
    rest: Option<Command>,
    /// It replaces the result of XRANGE or XREAD.
    ranges: Option<Ranges>,
    /// The position of the stream that a group read continues.
    stream: usize,
    /// The packed bytes of the entries in `results`.
    entry_bytes: usize,
    /// What `results` counts in the limit of a reply, in bytes.
    counted_bytes: u64,
}

impl Progress {
    pub fn new(operation: Operation, recipient: Recipient) -> Self {
        let results = Vec::with_capacity(operation.commands.len());
        Self { operation, recipient, results, rest: None, ranges: None, stream: 0, entry_bytes: 0, counted_bytes: 0 }
    }

    /// The command whose result [`add`](Self::add) needs. `None`: the request is complete.
    pub fn next_command(&self) -> Option<Cow<'_, Command>> {
        let unexecuted = || self.operation.commands.get(self.results.len()).filter(|_| self.ranges.is_none());
        Some(match self.rest.as_ref().or_else(unexecuted)? {
            rows @ Command::Query(Query::Pending(_) | Query::Groups { .. } | Query::Consumers { .. }) => {
                Cow::Owned(first_page(rows))
            }
            command => Cow::Borrowed(command),
        })
    }

    /// Adds the result of the [next command](Self::next_command).
    pub fn add(&mut self, executed: Executed) {
        if let [Command::Query(query)] = &self.operation.commands[..]
            && let Some(wanted) = self.operation.wanted_entries()
            && let (Ok(Reply::Answer(answer)), entries) = executed
        {
            let is_for_client = self.recipient != Recipient::Script;
            let ranges = self.ranges.get_or_insert_with(|| Ranges::new(query, wanted, is_for_client));
            self.rest = ranges.add(query, answer, entries).map(|range| Query::Range(range).into());
            return;
        }
        self.entry_bytes += executed.1.iter().flatten().map(|entry| entry.fields.packed_len()).sum::<usize>();
        self.counted_bytes += encode::entry_bytes(&executed.1);
        self.rest = match self.rest.take() {
            None => self.add_first(executed),
            Some(command) => self.add_rest(&command, executed),
        };
    }

    /// The approximate size of the reply so far, in bytes.
    pub fn bytes(&self) -> usize {
        self.ranges.as_ref().map_or(self.counted_bytes as usize, Ranges::bytes)
    }

    /// Returns true if the reply to a query exceeds the cluster's limit.
    pub fn is_too_large(&self) -> bool {
        matches!(self.recipient, Recipient::Client { bytes_max } if bytes_max < self.bytes() as u64)
            && !matches!(
                self.operation.commands[..],
                [Command::Query(Query::Read(_) | Query::Stream(_) | Query::Details { .. })]
            )
    }

    /// The reply, from the results so far.
    pub fn reply(self) -> Resp {
        match self.ranges {
            Some(ranges) => ranges.reply(),
            None => self.operation.reply(self.results),
        }
    }

    fn has_enough_entries(&self) -> bool {
        self.recipient != Recipient::Script && ENTRY_REPLY_BYTES_MAX <= self.entry_bytes
    }

    /// Adds the result of a command of the operation, and returns the command that continues it.
    fn add_first(&mut self, executed: Executed) -> Option<Command> {
        let position = self.results.len();
        self.results.push(executed);
        match (self.operation.commands.get(position)?, self.results.last()?.0.as_ref().ok()?) {
            (random, Reply::Answer(Answer::Values(result))) => {
                if let Search::Step(step) = listings::search(random, random, result)? {
                    return Some(step);
                }
            }
            (Command::Query(query), Reply::Answer(answer)) => return pages::rest(query, answer).map(Command::from),
            // All steps of a script would be in one log entry.
            (erase, Reply::KeyErased(done)) if done.more && self.recipient != Recipient::Script => {
                return Some(erase.clone());
            }
            (Command::ReadGroup(_), _) => return self.rest_of_group_read(false),
            (Command::Claim(_), Reply::Claimed(claimed)) if claimed.is_suspect || self.has_enough_entries() => {
                self.operation.commands.truncate(position + 1);
            }
            (Command::Claim(claim), Reply::Claimed(claimed)) if !claimed.ids.is_empty() => {
                if let Some(rest) = rest_of_claim(claim, claimed) {
                    self.operation.commands.insert(position + 1, rest.into());
                }
                for later in self.operation.commands.iter_mut().skip(position + 1) {
                    if let Command::Claim(claim) = later {
                        claim.is_continuation = true;
                    }
                }
            }
            _ => {}
        }
        None
    }

    /// Merges a result into the last one, and returns the next command. A refusal ends the request with the results before it.
    fn add_rest(&mut self, command: &Command, (outcome, entries): Executed) -> Option<Command> {
        let (all, all_entries) = self.results.last_mut()?;
        match (command, all.as_mut().ok()?, outcome.ok()?) {
            (step, Reply::Answer(Answer::Values(key)), Reply::Answer(Answer::Values(page))) => {
                match listings::search(self.operation.commands.first()?, step, &page)? {
                    Search::Step(next) => return Some(next),
                    Search::Done(found) => *key = found,
                }
                None
            }
            (Command::Query(query), Reply::Answer(all), Reply::Answer(page)) => {
                let rest = pages::rest(query, &page);
                self.counted_bytes += pages::extend(all, page) as u64;
                rest.map(Command::from)
            }
            (erase, Reply::KeyErased(all), Reply::KeyErased(step)) => {
                (all.erased, all.more) = (all.erased + step.erased, step.more);
                step.more.then(|| erase.clone())
            }
            (Command::ReadGroup(read), Reply::Delivered(all), Reply::Delivered(mut page)) => {
                let new = page.streams.pop()?;
                let has_more = !new.ids.is_empty() && (page.more || new.ids.len() == read.count as usize);
                let end: usize = all.streams.iter().take(self.stream + 1).map(|it| it.ids.len()).sum();
                let end = end.min(all_entries.len());
                all_entries.splice(end..end, entries);
                let delivery = all.streams.get_mut(self.stream)?;
                delivery.ids.extend(new.ids);
                // Earlier rules ignore that the command is a continuation.
                delivery.is_suspect = new.is_suspect;
                self.stream += usize::from(!has_more);
                self.rest_of_group_read(has_more)
            }
            _ => None,
        }
    }

    /// The next command of a group read that wants more entries than one command delivers. `has_more`: the last command has reached a
    /// limit in the current stream.
    fn rest_of_group_read(&mut self, mut has_more: bool) -> Option<Command> {
        let ([Command::ReadGroup(read)], [(Ok(Reply::Delivered(all)), entries)]) =
            (&self.operation.commands[..], &self.results[..])
        else {
            return None;
        };
        let wanted = self.operation.wanted_entries()??;
        if read.claim_min_idle_ms.is_some() || read.bytes_max != 0 || self.has_enough_entries() || self.is_too_large() {
            return None;
        }
        let total_left =
            if read.total_max == 0 { u64::MAX } else { u64::from(read.total_max).saturating_sub(entries.len() as u64) };
        for (GroupRead { stream, from }, delivery) in read.streams.iter().zip(&all.streams).skip(self.stream) {
            let count = wanted.saturating_sub(delivery.ids.len() as u64).min(total_left).min(COUNT_MAX.into()) as u32;
            let is_new = *from == GroupReadFrom::New;
            let is_complete = if is_new { all.has_suspect() } else { delivery.is_suspect };
            if 0 < count && !is_complete && (has_more || all.more || delivery.ids.len() == read.count as usize) {
                let from = match (from, delivery.ids.last()) {
                    (GroupReadFrom::PendingAfter(_), Some(last)) => GroupReadFrom::PendingAfter(*last),
                    (from, _) => *from,
                };
                let streams = vec![GroupRead { stream: stream.clone(), from }];
                return Some(
                    ReadGroup {
                        streams,
                        count,
                        group: read.group.clone(),
                        consumer: read.consumer.clone(),
                        is_continuation: is_new || !delivery.ids.is_empty(),
                        ..*read
                    }
                    .into(),
                );
            }
            has_more = false;
            self.stream += 1;
        }
        None
    }
}

/// Returns a claim of the remaining ids if the reply has reached its limit.
fn rest_of_claim(claim: &Claim, claimed: &Claimed) -> Option<Claim> {
    let last = claimed.ids.last().filter(|_| claimed.more)?;
    let position = claim.ids.iter().rposition(|id| id == last)?;
    let ids = claim.ids.get(position + 1..).filter(|ids| !ids.is_empty())?.to_vec();
    Some(Claim { ids, ..claim.clone() })
}
