//! Executes a request to its end where nothing else changes the state meanwhile: in a script, or in a transaction that runs like one.
//!
//! A command returns a limited number of entries or rows. A connection continues a longer read page by page, and this does the same
//! without waiting, so that a request has the same reply in both places.

use super::call::{Executed, Operation, first_page};
use super::pages;
use super::resp::Resp;
use crate::commands::{
    Answer, Claim, Claimed, Command, GroupRead, GroupReadFrom, Query, ReadGroup, ReadStreams, Reply,
};
use crate::limits::COUNT_MAX;
use crate::queries::RangeQuery;
use crate::types::entry::Entry;
use crate::types::entry_id::EntryId;

type Entries = Vec<Option<Entry>>;
/// Executes one command. It must fail when the results together become too large.
pub type Execute<'a, E> = dyn FnMut(&Command) -> Result<Executed, E> + 'a;

impl Operation {
    /// Executes the commands of a request and those that continue them, and returns the reply.
    pub fn execute_completely<E>(mut self, execute: &mut Execute<'_, E>) -> Result<Resp, E> {
        let wanted = self.wanted_entries();
        let mut results = Vec::with_capacity(self.commands.len());
        while let Some(command) = self.commands.get(results.len()) {
            let (mut outcome, mut entries) = match command {
                Command::Query(Query::Pending(_) | Query::Groups { .. } | Query::Consumers { .. }) => {
                    execute(&first_page(command))?
                }
                command => execute(command)?,
            };
            match (command, &mut outcome, wanted) {
                (
                    Command::Query(Query::Range(range)),
                    Ok(Reply::Answer(Answer::Entries { ids, more: true })),
                    Some(count),
                ) => {
                    rest_of_range(range, count.unwrap_or(u64::MAX), ids, &mut entries, execute)?;
                }
                (Command::Query(Query::Read(read)), Ok(Reply::Answer(answer)), Some(count)) => {
                    entries = rest_of_read(read, count.unwrap_or(u64::MAX), answer, entries, execute)?;
                }
                (Command::Query(query), Ok(Reply::Answer(answer)), _) => rest_of_rows(query, answer, execute)?,
                (Command::ReadGroup(read), Ok(reply), Some(Some(count))) if read.claim_min_idle_ms.is_none() => {
                    entries = rest_of_group_read(read, count, reply, entries, execute)?;
                }
                (Command::Claim(claim), Ok(Reply::Claimed(claimed)), _) => {
                    if let Some(rest) = rest_of_claim(claim, claimed) {
                        self.commands.insert(results.len() + 1, rest.into());
                    }
                }
                _ => {}
            }
            results.push((outcome, entries));
        }
        Ok(self.reply(results))
    }
}

/// The count of the next command, or `None` if `found` entries are enough.
fn next_count(wanted: u64, found: usize) -> Option<u32> {
    Some(wanted.saturating_sub(found as u64).min(COUNT_MAX.into()) as u32).filter(|count| 0 < *count)
}

fn rest_of_range<E>(
    range: &RangeQuery,
    wanted: u64,
    ids: &mut Vec<EntryId>,
    entries: &mut Entries,
    execute: &mut Execute<'_, E>,
) -> Result<(), E> {
    while let Some(count) = next_count(wanted, ids.len()) {
        let (start, end) = match ids.last() {
            None => (Some(range.start), Some(range.end)),
            Some(last) if range.reverse => (Some(range.start), last.prev()),
            Some(last) => (last.next(), Some(range.end)),
        };
        let Some((start, end)) = start.zip(end) else { break };
        let next = Query::Range(RangeQuery { start, end, count, ..range.clone() });
        let (Ok(Reply::Answer(Answer::Entries { ids: found, more })), payloads) = execute(&next.into())? else { break };
        let is_last = !more || found.is_empty();
        ids.extend(found);
        entries.extend(payloads);
        if is_last {
            break;
        }
    }
    Ok(())
}

fn rest_of_read<E>(
    read: &ReadStreams,
    wanted: u64,
    answer: &mut Answer,
    first: Entries,
    execute: &mut Execute<'_, E>,
) -> Result<Entries, E> {
    let Answer::Read(pages) = answer else { return Ok(first) };
    let mut first = first.into_iter();
    let mut entries = Vec::new();
    for (read, found) in read.streams.iter().zip(pages) {
        entries.extend(first.by_ref().take(found.ids.len()));
        if let Some(start) = found.next_after.next().filter(|_| found.more) {
            let range = RangeQuery { stream: read.stream.clone(), start, end: EntryId::MAX, reverse: false, count: 0 };
            rest_of_range(&range, wanted, &mut found.ids, &mut entries, execute)?;
        }
    }
    Ok(entries)
}

fn rest_of_rows<E>(query: &Query, answer: &mut Answer, execute: &mut Execute<'_, E>) -> Result<(), E> {
    let mut left = pages::rest(query, answer);
    while let Some(query) = left {
        let (Ok(Reply::Answer(next)), _) = execute(&pages::first(query.clone()).into())? else { break };
        left = pages::rest(&query, &next);
        pages::extend(answer, next);
    }
    Ok(())
}

fn rest_of_group_read<E>(
    read: &ReadGroup,
    wanted: u64,
    reply: &mut Reply,
    first: Entries,
    execute: &mut Execute<'_, E>,
) -> Result<Entries, E> {
    let Reply::Delivered(delivered) = reply else { return Ok(first) };
    let mut first = first.into_iter();
    let mut entries = Vec::new();
    for (GroupRead { stream, from }, delivery) in read.streams.iter().zip(&mut delivered.streams) {
        entries.extend(first.by_ref().take(delivery.ids.len()));
        let mut may_have_more = delivered.more || delivery.ids.len() == read.count as usize;
        while may_have_more && let Some(count) = next_count(wanted, delivery.ids.len()) {
            let from = match (from, delivery.ids.last()) {
                (GroupReadFrom::PendingAfter(_), Some(last)) => GroupReadFrom::PendingAfter(*last),
                (from, _) => *from,
            };
            let next = ReadGroup { streams: vec![GroupRead { stream: stream.clone(), from }], count, ..read.clone() };
            let (Ok(Reply::Delivered(found)), payloads) = execute(&next.into())? else { break };
            may_have_more = !payloads.is_empty() && (found.more || payloads.len() == count as usize);
            delivery.ids.extend(found.streams.into_iter().flat_map(|it| it.ids));
            entries.extend(payloads);
        }
    }
    Ok(entries)
}

/// Returns a claim of the remaining ids if the reply has reached its limit.
pub fn rest_of_claim(claim: &Claim, claimed: &Claimed) -> Option<Claim> {
    let last = claimed.ids.last().filter(|_| claimed.more)?;
    let position = claim.ids.iter().rposition(|id| id == last)?;
    let ids = claim.ids.get(position + 1..).filter(|ids| !ids.is_empty())?.to_vec();
    Some(Claim { ids, ..claim.clone() })
}
