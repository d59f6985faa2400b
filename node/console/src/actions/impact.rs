//! Counts and names the entries of an action whose address says what it applies to.

use millstream_node_admin::Amount;
use millstream_streams::{Answer, DeadLetter, Entry, EntryId, Query, RangeQuery, StreamName};

use super::action::Action;
use super::form::{Control, Form};
use super::letters::Selection;
use super::{job, pending};
use crate::failure::{Failure, Result, if_permitted};
use crate::text::{self, Preview};
use crate::visit::Visit;

/// The entries that a form names.
const NAMED_MAX: usize = 20;

pub(super) async fn add(visit: &Visit, action: Action, form: &mut Form) -> Result<()> {
    match action {
        Action::Redrive | Action::Discard => {
            let selection = Selection::find(visit, EntryId::MAX).await?;
            form.impact.push(affects(selection.count(), "dead letter", "dead letters"));
            name_letters(visit, &selection, form).await?;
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
            name_entries(visit, &[visit.parameters.id()?], form).await?;
            if entry.is_none() {
                form.impact
                    .push("The entry is not pending: it is finished, or waits for its first delivery.".to_owned());
            }
        }
        Action::ReleaseAll => {
            let (ids, has_more) = pending::of_consumer(visit).await?;
            form.impact.push(affects(ids.len() as u64, "entry", "entries"));
            name_entries(visit, &ids, form).await?;
            if has_more {
                form.impact.push("That is the most for one action. Repeat it for the rest.".to_owned());
            }
        }
        Action::Run | Action::Cancel => {
            let count = name_scheduled(visit, form).await?;
            form.impact.push(affects(count, "scheduled entry", "scheduled entries"));
        }
        Action::CancelJob => {
            job::check_unfinished(visit).await?;
            name_entries(visit, &[visit.parameters.id()?], form).await?;
        }
        Action::Append | Action::Pause | Action::Resume | Action::Policy | Action::KeyField => {}
        Action::Repeat | Action::PauseSchedule | Action::ResumeSchedule | Action::TriggerSchedule => {}
        Action::DeleteSchedule | Action::Erase => {}
        Action::Trim | Action::Retention | Action::Compaction | Action::Move => {}
    }
    Ok(())
}

pub(super) fn entries(amount: Amount) -> String {
    let entries = text::counted(amount.number(), "entry", "entries");
    match amount {
        Amount::Exactly(_) => entries,
        Amount::About(_) => format!("about {entries}"),
        Amount::MoreThan(_) => format!("more than {entries}"),
    }
}

fn affects(count: u64, singular: &str, plural: &str) -> String {
    format!("This affects {}.", text::counted(count, singular, plural))
}

/// The beginning of the fields of an entry, on one line.
pub(super) fn preview<'a>(fields: impl Iterator<Item = (&'a [u8], &'a [u8])>) -> String {
    let preview = Preview::of(fields);
    let shown: Vec<_> = preview.fields.iter().map(|(name, value)| format!("{name}={value}")).collect();
    shown.join(", ") + if 0 < preview.more { ", …" } else { "" }
}

/// Returns `None` if the entry is missing, or if the user may not read it.
async fn read(visit: &Visit, stream: &StreamName, id: EntryId) -> Result<Option<Entry>> {
    let query = RangeQuery { stream: stream.clone(), start: id, end: id, reverse: false, count: 1, key: None };
    let answered = if_permitted(visit.admin.answer_for(&visit.caller, &Query::Range(query)).await)?;
    Ok(answered.and_then(|mut answered| answered.entries.pop()))
}

async fn name_entries(visit: &Visit, ids: &[EntryId], form: &mut Form) -> Result<()> {
    let stream = visit.parameters.stream()?;
    for id in ids.iter().take(NAMED_MAX) {
        let fields = read(visit, &stream, *id).await?.map(|entry| preview(entry.fields.iter()));
        form.entries.push((id.to_string(), fields.unwrap_or_default()));
    }
    form.further_entries = ids.len().saturating_sub(NAMED_MAX) as u64;
    Ok(())
}

/// A dead letter is named by the id of its entry, as in the list from which it was selected.
async fn name_letters(visit: &Visit, selection: &Selection, form: &mut Form) -> Result<()> {
    let (stream, group) = visit.parameters.stream_and_group()?;
    let ids: Vec<_> = selection.parts.iter().flat_map(|part| &part.ids).take(NAMED_MAX).collect();
    for id in ids {
        if let Some(entry) = read(visit, &selection.source, *id).await?
            && let Some(letter) = DeadLetter::parse(entry.fields.iter(), &stream, &group)
        {
            form.entries.push((letter.id.to_string(), preview(letter.fields.into_iter())));
        }
    }
    form.further_entries = selection.count().saturating_sub(form.entries.len() as u64);
    Ok(())
}

/// Names the selected entries that are still scheduled, and returns their number.
async fn name_scheduled(visit: &Visit, form: &mut Form) -> Result<u64> {
    for ticket in visit.parameters.ids()? {
        let query = Query::Scheduled { stream: visit.parameters.stream()?, start: ticket, count: 1 };
        let Answer::Scheduled(page) = visit.admin.answer_for(&visit.caller, &query).await?.answer else {
            return Err(Failure::mismatched());
        };
        let Some((_, fields)) = page.entries.first().filter(|(found, _)| *found == ticket) else { continue };
        if form.entries.len() < NAMED_MAX {
            form.entries.push((ticket.to_string(), preview(fields.iter())));
        } else {
            form.further_entries += 1;
        }
    }
    Ok(form.entries.len() as u64 + form.further_entries)
}
