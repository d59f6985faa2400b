//! What a user must know before a change of a policy, because the group acts on it at its next read.

use millstream_streams::{EntryId, Policy, SetPolicy};

use super::impact::entries;
use crate::failure::{Result, if_permitted};
use crate::pages::heads::policy_info;
use crate::text;
use crate::visit::Visit;

pub(super) async fn effects(visit: &Visit, command: &SetPolicy) -> Result<Vec<String>> {
    let old = policy_info(visit, &command.stream, &command.group).await?.policy.unwrap_or_default();
    let new = command.policy.as_deref().cloned().unwrap_or_default();
    let mut sentences = Vec::new();
    if new.filter != old.filter
        && let Some(warning) = visit.admin.explain_filter(&visit.caller, &command.stream, Some(&new)).await
    {
        sentences.extend(warning.sentences);
        sentences
            .push("The group skips the entries that do not match, and a retention may then delete them.".to_owned());
    }
    if let Some(wait_ms) = new.max_wait_ms
        && old.max_wait_ms.is_none_or(|old_ms| wait_ms < old_ms)
    {
        sentences.extend(expired_entries(visit, command, wait_ms).await?);
    }
    if new.deadline_field.is_some() && new.deadline_field != old.deadline_field {
        sentences.push(
            "An entry becomes a dead letter if this field has a past time, or anything but Unix milliseconds. That includes the \
             backlog."
                .to_owned(),
        );
    }
    sentences.extend(hidden_dead_letters(visit, command, &old, &new).await?);
    Ok(sentences)
}

async fn expired_entries(visit: &Visit, command: &SetPolicy, wait_ms: u64) -> Result<Option<String>> {
    let Visit { admin, caller, frame, .. } = visit;
    let Some(report) = if_permitted(admin.group_for(caller, &command.stream, &command.group).await)? else {
        return Ok(Some("Unread entries that have waited longer become dead letters.".to_owned()));
    };
    let end = EntryId::new(frame.now_ms.saturating_sub(wait_ms), 0);
    let mut sentences = Vec::new();
    if let Some(start) = report.position.next().filter(|start| *start <= end) {
        let amount = admin.count_entries(&command.stream, start, end).await?;
        if 0 < amount.number() {
            sentences.push(format!("This makes dead letters of {} that the group has not read.", entries(amount)));
        }
    }
    // These are before the position, and only their ids would tell their age.
    let waiting = report.waiting.saturating_add(report.deferred);
    if 0 < waiting {
        let waiting = text::counted(waiting, "entry that waits", "entries that wait");
        sentences.push(format!("It can expire {waiting} for a key or a turn."));
    }
    Ok((!sentences.is_empty()).then(|| sentences.join(" ")))
}

/// A group finds its dead letters only in the dead-letter stream of its present policy.
async fn hidden_dead_letters(visit: &Visit, command: &SetPolicy, old: &Policy, new: &Policy) -> Result<Option<String>> {
    let Some(name) = &old.dead_letter_stream else { return Ok(None) };
    if old.dead_letter_stream == new.dead_letter_stream {
        return Ok(None);
    }
    let letters = match if_permitted(visit.admin.group_for(&visit.caller, &command.stream, &command.group).await)? {
        Some(report) if report.dead_letters == 0 => return Ok(None),
        Some(report) => format!("has {}", text::counted(report.dead_letters, "dead letter", "dead letters")),
        None => "may have dead letters".to_owned(),
    };
    Ok(Some(format!(
        "The group {letters} in {}. Dead letters stay there, but the group shows and counts only those in its present dead-letter \
         stream. Redrive or discard them first, or set this stream again later.",
        text::name(name)
    )))
}
