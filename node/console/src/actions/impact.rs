//! Says how many entries an action affects, before it is executed.

use millstream_node_admin::Amount;
use millstream_streams::limits::ERASED_ENTRIES_MAX;
use millstream_streams::{
    Answer, Command, ConfigureStream, EntryId, EraseKey, GroupPosition, Query, RangeQuery, References, Retention,
    SetCompaction, SetGroupPosition, StreamName, Trim, TrimThreshold,
};

use super::action::Action;
use super::form::{Control, Form};
use super::letters::Selection;
use super::pending;
use crate::failure::{Failure, Result};
use crate::text;
use crate::visit::Visit;

/// Adds the number to the form of an action whose address says what it applies to.
pub(super) async fn add(visit: &Visit, action: Action, form: &mut Form) -> Result<()> {
    match action {
        Action::Redrive | Action::Discard => {
            let selection = Selection::find(visit, EntryId::MAX).await?;
            form.impact.push(affects(selection.count(), "dead letter", "dead letters"));
            // Dead letters that arrive after this form must not be affected.
            form.controls.push(Control::Hidden { name: "last", value: selection.last.to_string() });
            if let Some(next) = selection.examined.next {
                let examined = text::counted(selection.examined.count, "entry", "entries");
                form.impact
                    .push(format!("One action examines {examined} of the dead-letter stream. Repeat it for the rest."));
                let kept = ["do", "stream", "group", "id", "reason", "text", "to"];
                form.later = Some(visit.parameters.link("/action", &kept, &[("from", &next.to_string())]));
            }
        }
        Action::Acknowledge | Action::Release => {
            let entry = pending::entry(visit).await?;
            let is_affected =
                entry.as_ref().is_some_and(|entry| action == Action::Acknowledge || entry.consumer.is_some());
            form.impact.push(affects(is_affected.into(), "entry", "entries"));
            if entry.is_none() {
                form.impact
                    .push("The entry is not pending: it is finished, or waits for its first delivery.".to_owned());
            }
        }
        Action::ReleaseAll => {
            let (ids, has_more) = pending::of_consumer(visit).await?;
            form.impact.push(affects(ids.len() as u64, "entry", "entries"));
            if has_more {
                form.impact.push("That is the most for one action. Repeat it for the rest.".to_owned());
            }
        }
        Action::Run | Action::Cancel => {
            form.impact.push(affects(still_scheduled(visit).await?, "scheduled entry", "scheduled entries"));
        }
        Action::Append | Action::Pause | Action::Resume | Action::Policy | Action::KeyField => {}
        Action::Repeat | Action::PauseSchedule | Action::ResumeSchedule | Action::TriggerSchedule => {}
        Action::DeleteSchedule | Action::CancelJob => {}
        Action::Erase | Action::Trim | Action::Retention | Action::Compaction | Action::Move => {}
    }
    Ok(())
}

fn affects(count: u64, singular: &str, plural: &str) -> String {
    format!("This affects {}.", text::counted(count, singular, plural))
}

async fn still_scheduled(visit: &Visit) -> Result<u64> {
    let mut count = 0;
    for ticket in visit.parameters.ids()? {
        let query = Query::Scheduled { stream: visit.parameters.stream()?, start: ticket, count: 1 };
        let Answer::Scheduled(page) = visit.admin.answer_for(&visit.caller, &query).await?.answer else {
            return Err(Failure::mismatched());
        };
        if page.entries.first().is_some_and(|(found, _)| *found == ticket) {
            count += 1;
        }
    }
    Ok(count)
}

/// The sentences for an action whose input says what it applies to.
pub(super) async fn of_command(visit: &Visit, command: &Command) -> Result<Vec<String>> {
    match command {
        Command::Trim(Trim { stream, policy }) => {
            let none = Retention { references: policy.references, ..Retention::default() };
            let limits = match policy.threshold {
                TrimThreshold::MaxLength(length) => Retention { max_length: Some(length), ..none },
                TrimThreshold::MinId(id) => Retention { min_id: Some(id), ..none },
            };
            deletion(visit, stream, &limits).await
        }
        Command::ConfigureStream(ConfigureStream { stream, retention: Some(limits), .. }) => {
            if limits.references != References::Acked || visit.admin.read_by_all(stream).is_some() {
                return deletion(visit, stream, limits).await;
            }
            let (info, _) = visit.admin.stream_for(&visit.caller, stream)?;
            Ok(vec![
                format!("This deletes 0 entries of {}.", text::number(info.length)),
                "With acked, nothing is deleted until the stream has a group. Choose keep if it will have none."
                    .to_owned(),
            ])
        }
        Command::EraseKey(EraseKey { stream, key, last_id }) => {
            let (stream, key, count) = (stream.clone(), Some(*key), ERASED_ENTRIES_MAX as u32);
            let query =
                Query::Range(RangeQuery { stream, start: EntryId::MIN, end: *last_id, reverse: false, count, key });
            let Answer::Entries { ids, more } = visit.admin.answer_for(&visit.caller, &query).await?.answer else {
                return Err(Failure::mismatched());
            };
            let found = ids.len() as u64;
            Ok(vec![format!(
                "The key has {}.",
                entries(if more { Amount::MoreThan(found) } else { Amount::Exactly(found) })
            )])
        }
        Command::SetCompaction(SetCompaction { compaction: None, .. }) => {
            Ok(vec!["The stream keeps all entries from now on.".to_owned()])
        }
        Command::SetCompaction(SetCompaction { stream, compaction: Some(compaction) }) => {
            let (info, _) = visit.admin.stream_for(&visit.caller, stream)?;
            let (length, keep) = (entries(Amount::Exactly(info.length)), text::number(compaction.keep));
            Ok(vec![format!("The stream has {length}. This deletes all but the last {keep} of each key.")])
        }
        Command::SetGroupPosition(command) => movement(visit, command).await,
        _ => Err(Failure::mismatched()),
    }
}

fn entries(amount: Amount) -> String {
    let entries = text::counted(amount.number(), "entry", "entries");
    match amount {
        Amount::Exactly(_) => entries,
        Amount::About(_) => format!("about {entries}"),
        Amount::MoreThan(_) => format!("more than {entries}"),
    }
}

async fn deletion(visit: &Visit, stream: &StreamName, limits: &Retention) -> Result<Vec<String>> {
    let Visit { admin, caller, frame, .. } = visit;
    let (info, _) = admin.stream_for(caller, stream)?;
    let mut amounts = vec![Amount::Exactly(limits.max_length.map_or(0, |length| info.length.saturating_sub(length)))];
    let by_age = limits.max_age_ms.map(|age_ms| EntryId::new(frame.now_ms.saturating_sub(age_ms), 0));
    if let Some(end) = limits.min_id.max(by_age).and_then(EntryId::prev) {
        amounts.push(admin.count_entries(stream, EntryId::MIN, end).await?);
    }
    if let Some(bytes) = limits.max_bytes.filter(|bytes| *bytes < info.bytes) {
        let mean_bytes = (info.bytes / info.length.max(1)).max(1);
        amounts.push(Amount::About((info.bytes - bytes).div_ceil(mean_bytes).min(info.length)));
    }
    let beyond = amounts.into_iter().max_by_key(|amount| amount.number()).unwrap_or(Amount::Exactly(0));
    let length = text::number(info.length);
    let mut sentences = vec![format!("This deletes {} of {length}.", entries(beyond))];
    let Some(position) = admin.read_by_all(stream).filter(|_| 0 < beyond.number()) else { return Ok(sentences) };
    let read = admin.count_entries(stream, EntryId::MIN, position).await?;
    let is_unread = read.number() < beyond.number() && !matches!(read, Amount::MoreThan(_));
    let spares = matches!(limits.references, References::Acked | References::Spare);
    if is_unread && admin.have_all_passed(stream, position) {
        // A group has read ahead, so only the fields of each entry would tell whether it was delivered.
        if spares {
            sentences = vec![format!(
                "This deletes {} of {length}, except for those that are unread or pending.",
                entries(beyond)
            )];
        } else {
            sentences.push("A group may not have read some of these, which wait for their keys or turns.".to_owned());
        }
    } else if spares {
        let bound = if is_unread { read } else { beyond };
        sentences = vec![format!("This deletes {} of {length}, except for those that are pending.", entries(bound))];
    } else if is_unread {
        let unread = beyond.number() - read.number();
        let is_exact = matches!((beyond, read), (Amount::Exactly(_), Amount::Exactly(_)));
        let unread = if is_exact { Amount::Exactly(unread) } else { Amount::About(unread) };
        sentences.push(format!("Of these, a group has not read {}.", entries(unread)));
    }
    Ok(sentences)
}

async fn movement(visit: &Visit, command: &SetGroupPosition) -> Result<Vec<String>> {
    let Visit { admin, caller, frame, .. } = visit;
    let report = admin.group_for(caller, &command.stream, &command.group).await?;
    let old = report.position;
    let new = match command.position {
        GroupPosition::After(id) => id,
        GroupPosition::End => admin.stream_for(caller, &command.stream)?.0.last_id,
    };
    let between = match old.min(new).next() {
        Some(start) => admin.count_entries(&command.stream, start, old.max(new)).await?,
        None => Amount::Exactly(0),
    };
    let mut sentences = Vec::new();
    // These are before the position, and a move forgets them.
    let unread = report.waiting.saturating_add(report.deferred);
    let waiting = text::counted(unread, "entry that still waits", "entries that still wait");
    if new < old {
        sentences.push(format!("The group reads {} again.", entries(between)));
        sentences.extend(
            (0 < unread)
                .then(|| format!("It has passed {waiting}, and never delivers those that are before the new place.")),
        );
    } else {
        sentences.push(format!("The group skips {}.", entries(between.plus(unread))));
        sentences.extend((0 < unread).then(|| format!("That includes {waiting} for a key or a turn.")));
    }
    if frame.now_ms < new.ms && command.position != GroupPosition::End {
        sentences
            .push(format!("This place is in the future: it also skips all new entries until {}.", text::date(new.ms)));
    }
    Ok(sentences)
}
