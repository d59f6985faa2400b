//! What a user must see between entering a form and its execution: the entries that it deletes or skips, and what else it changes.

use millstream_node_admin::Amount;
use millstream_streams::limits::ERASED_ENTRIES_MAX;
use millstream_streams::{
    Answer, Command, ConfigureStream, EntryId, EraseKey, Fields, GroupPosition, Query, RangeQuery, Recurrence,
    References, Retention, SetCompaction, SetGroupPosition, SetKeyField, SetRecurring, StreamName, Trim, TrimThreshold,
    age_ms,
};

use super::form::checksum;
use super::impact::{self, entries};
use super::{policy_review, schedules};
use crate::failure::{Failure, Result};
use crate::parameters::Parameters;
use crate::position::exact_duration;
use crate::text;
use crate::visit::Visit;

/// The hidden field in which a form returns the receipt of its review.
pub(super) const REVIEWED: &str = "reviewed";

pub(super) struct Review {
    pub(super) sentences: Vec<String>,
    pub(super) receipt: String,
}

/// Returns `None` if the user has confirmed the command for these `values` of its form, or if there is nothing to confirm.
pub(super) async fn needed(visit: &Visit, command: &Command, values: &Parameters) -> Result<Option<Review>> {
    let replaced = match command {
        Command::SetRecurring(new) => schedules::replaced_by(visit, new).await?,
        _ => None,
    };
    let key_field = match command {
        Command::SetCompaction(new) => key_field_of(visit, &new.stream),
        _ => None,
    };
    // A review is for one input, and for the schedule that it replaces or the key field by which it deletes. If one of those changes
    // afterwards, it takes another review.
    let receipt = checksum(&(values, &replaced, key_field));
    if visit.form.text(REVIEWED) == receipt {
        return Ok(None);
    }
    let mut sentences = effects(visit, command).await?;
    sentences.extend(replaced.as_ref().map(replacement));
    Ok((!sentences.is_empty()).then_some(Review { sentences, receipt }))
}

async fn effects(visit: &Visit, command: &Command) -> Result<Vec<String>> {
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
            let (info, _) = visit.admin.stream_for(&visit.caller, stream)?;
            let mut sentences = if limits.references == References::Acked && visit.admin.read_by_all(stream).is_none() {
                vec![
                    format!("This deletes 0 entries of {}.", text::number(info.length)),
                    "With acked, nothing is deleted until the stream has a group. Choose keep if it will have none."
                        .to_owned(),
                ]
            } else {
                deletion(visit, stream, limits).await?
            };
            sentences.extend(limits.min_id.and_then(|id| loss_of_new_entries(id, info.last_id, visit.frame.now_ms)));
            Ok(sentences)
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
            let mut sentences =
                vec![format!("The stream has {length}. This deletes all but the last {keep} of each key.")];
            sentences.extend(key_field_of(visit, stream).map(|field| format!("The key field is {field}.")));
            if let Some(tombstone) = &compaction.tombstone {
                let (field, value) = (text::line(&tombstone.field, 200), text::line(&tombstone.value, 200));
                let lifetime = exact_duration(tombstone.lifetime_ms);
                sentences.push(format!("A last entry with {field}={value} is deleted too, after {lifetime}."));
            }
            Ok(sentences)
        }
        Command::SetGroupPosition(command) => movement(visit, command).await,
        Command::SetKeyField(SetKeyField { stream, field, .. }) => {
            let is_compacted = visit.admin.key_field_of(stream).is_some_and(|info| info.compaction.is_some());
            let warning = "The stream is compacted by its key field, so this also turns compaction off.";
            Ok(if is_compacted && field.is_empty() { vec![warning.to_owned()] } else { Vec::new() })
        }
        Command::SetPolicy(command) => policy_review::effects(visit, command).await,
        Command::SetRecurring(schedule) => Ok(stray_spaces(&schedule.fields)),
        Command::Append(append) => Ok(stray_spaces(&append.fields)),
        _ => Ok(Vec::new()),
    }
}

fn key_field_of(visit: &Visit, stream: &StreamName) -> Option<String> {
    let field = visit.admin.key_field_of(stream)?.field?;
    Some(text::line(&field, 200))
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
    if beyond.number() == 0 {
        return Ok(sentences);
    }
    let Some(position) = admin.read_by_all(stream) else { return Ok(sentences) };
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
        sentences = vec![format!("This deletes up to {} of {length}. Those that are pending stay.", entries(bound))];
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

/// A retention applies to new entries too, which the count of the present ones does not show.
fn loss_of_new_entries(first_id: EntryId, last_id: EntryId, now_ms: u64) -> Option<String> {
    if now_ms < first_id.ms {
        let date = text::date(first_id.ms);
        return Some(format!("The first id to keep is in the future: this also deletes all new entries until {date}."));
    }
    // The ids that the server chooses are times, and so follow any id of the past. Those that clients choose may not.
    let is_ahead = age_ms(first_id, now_ms).is_none() && last_id.next().is_some_and(|next| next < first_id);
    is_ahead.then(|| {
        format!("The last id of the stream is {last_id}: this also deletes all new entries before {first_id}.")
    })
}

fn replacement(old: &SetRecurring) -> String {
    let times = match &old.recurrence {
        Recurrence::EveryMs(interval_ms) => format!("every {}", exact_duration(*interval_ms)),
        Recurrence::Cron(cron) => format!("at {} in {}", cron.expression(), cron.time_zone()),
    };
    let (name, fields) = (text::name(&old.name), impact::preview(old.fields.iter()));
    format!("This replaces the schedule {name}, which appends {fields} {times}.")
}

/// Values are stored as they were entered, so the user decides whether their spaces are meant.
fn stray_spaces(fields: &Fields) -> Vec<String> {
    let is_padded = |value: &[u8]| std::str::from_utf8(value).is_ok_and(|text| text != text.trim());
    let padded = fields.iter().filter(|(_, value)| is_padded(value));
    let warning = |name| format!("The value of {} begins or ends with a space or a line end.", text::line(name, 200));
    padded.map(|(name, _)| warning(name)).collect()
}
