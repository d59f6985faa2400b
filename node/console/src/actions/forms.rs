//! What the form of each action says and asks.

use millstream_streams::StreamName;

use super::action::Action;
use super::conflict::watched;
use super::form::{Control, Form, PAIRS_MIN, choice, empty_input, text_input};
use super::{compaction, policy, retention, schedules};
use crate::failure::{Failure, Result};
use crate::input::{Input, Kind};
use crate::pages::heads::policy_info;
use crate::parameters::Parameters;
use crate::visit::Visit;
use crate::{links, text};

pub(super) const STREAM: Input = Input::new("stream", "Stream", Kind::Stream);
pub(super) const KEPT: Input =
    Input::new("length", "Entries to keep", Kind::Count).called("the number of entries to keep");
pub(super) const BEFORE: Input = Input::new("before", "Delete entries before", Kind::Text);
pub(super) const KEY_FIELD: Input = Input::new("field", "Key field", Kind::Field).sets("key_field");
pub(super) const KEY: Input = Input::new("key", "Key", Kind::Text);
pub(super) const PLACE: Input = Input::new("place", "Time or id", Kind::Text);

const PLACE_HINT: &str = "An id, a duration such as 10m, or a date such as 2030-01-31 12:00 in UTC";

pub(super) async fn form(visit: &Visit, action: Action) -> Result<Form> {
    let parameters = &visit.parameters;
    Ok(match action {
        Action::Append => append(parameters.optional_key("stream")?),
        Action::Trim => Form {
            title: "Trim this stream?",
            effect: "This deletes the oldest entries for good. Enter either a length or a time.",
            controls: trim_controls(),
            needs_review: true,
            button: "Delete entries",
            is_destructive: true,
            ..of_stream(parameters, "/stream")?
        },
        Action::Retention => {
            let (info, _) = visit.admin.stream_for(&visit.caller, &parameters.stream()?)?;
            Form {
                title: "Change the retention",
                effect: "The cluster deletes the oldest entries for good, now and from now on, until all limits hold. \
                         A limit that is empty does not apply.",
                controls: watched(retention::controls(&info.config.retention)),
                needs_review: true,
                button: "Save the retention",
                is_destructive: true,
                ..of_stream(parameters, "/stream")?
            }
        }
        Action::KeyField => {
            let stream = parameters.stream()?;
            visit.admin.stream_for(&visit.caller, &stream)?;
            let field = visit.admin.key_field_of(&stream).and_then(|info| info.field);
            Form {
                title: "Change the key field",
                effect: "The stream indexes all its entries by this field. Until that is done, it refuses lookups by key and \
                         conditional appends. Without a field, it refuses them for good.",
                controls: watched(vec![text_input(KEY_FIELD, "The name of a field, such as order", field.as_deref())]),
                button: "Save the key field",
                ..of_stream(parameters, "/stream")?
            }
        }
        Action::Compaction => {
            let stream = parameters.stream()?;
            visit.admin.stream_for(&visit.caller, &stream)?;
            let info = visit.admin.key_field_of(&stream).and_then(|info| info.compaction);
            Form {
                title: "Change the compaction",
                effect: "The cluster deletes all but the last entries of each key for good, now and from now on, once all groups have \
                         finished them. A tombstone is an entry that marks its key as deleted.",
                controls: watched(compaction::controls(info.as_ref().map(|info| &info.settings))),
                needs_review: true,
                button: "Save the compaction",
                is_destructive: true,
                ..of_stream(parameters, "/stream")?
            }
        }
        Action::Erase => Form {
            title: "Erase a key?",
            effect: "This deletes all entries of the key, with its dead letters, scheduled entries and recurring schedules. Their \
                     text stays in the files of the nodes until an administrator runs \"millstream deletions finalize\".",
            controls: vec![text_input(KEY, "The value of the key field", parameters.get("key").map(str::as_bytes))],
            needs_review: true,
            button: "Erase the key",
            is_destructive: true,
            ..of_stream(parameters, "/stream")?
        },
        Action::Run => Form {
            title: "Run these scheduled entries now?",
            effect: "They are appended before they are due, and every group of the stream receives them.",
            button: "Run now",
            ..of_scheduled(parameters)?
        },
        Action::Cancel => Form {
            title: "Cancel these scheduled entries?",
            effect: "They are deleted for good, and are never appended.",
            button: "Delete entries",
            is_destructive: true,
            ..of_scheduled(parameters)?
        },
        Action::Repeat => Form {
            title: "Add a recurring schedule",
            effect: "The cluster appends an entry with these fields at each tick, until you pause or delete the schedule.",
            controls: schedules::controls(),
            button: "Save the schedule",
            ..of_stream(parameters, "/stream/scheduled")?
        },
        Action::PauseSchedule => Form {
            title: "Pause this schedule?",
            effect: "It appends nothing until you resume it. The ticks in that time are not made up.",
            button: "Pause",
            ..of_schedule(parameters)?
        },
        Action::ResumeSchedule => Form {
            title: "Resume this schedule?",
            effect: "It continues with its next tick.",
            button: "Resume",
            ..of_schedule(parameters)?
        },
        Action::TriggerSchedule => Form {
            title: "Run this schedule now?",
            effect: "Its entry is appended, and every group of the stream receives it. A recurring schedule keeps its next tick.",
            button: "Run now",
            ..of_schedule(parameters)?
        },
        Action::DeleteSchedule => Form {
            title: "Delete this schedule?",
            effect: "It is deleted for good, and appends nothing more.",
            button: "Delete the schedule",
            is_destructive: true,
            ..of_schedule(parameters)?
        },
        Action::CancelJob => Form {
            title: "Cancel this job?",
            effect: "The entry is deleted for all groups, also for those that have finished it, and so are its dead letters. A running \
                     handler is told to stop, and its result is not stored.",
            button: "Delete the entry",
            is_destructive: true,
            ..of_stream(parameters, "/stream")?
        },
        Action::Acknowledge => Form {
            title: "Acknowledge this entry?",
            effect: "The group counts the entry as processed and does not deliver it again, even if no consumer has finished it.",
            button: "Acknowledge",
            is_destructive: true,
            ..of_entry(parameters)?
        },
        Action::Release => Form {
            title: "Release this entry?",
            effect: "The consumer loses the entry, and the delivery does not count. With a policy, the next reader gets it at \
                     once; without one, a consumer must claim it. If the first consumer still works on it, it is processed twice.",
            button: "Release",
            ..of_entry(parameters)?
        },
        Action::ReleaseAll => {
            let mut form = of_group(parameters, "/group")?;
            form.subjects.push(("Consumer", text::name(&parameters.consumer()?)));
            Form {
                title: "Release all entries of this consumer?",
                effect: "The consumer loses its entries, and their deliveries do not count. With a policy, the next readers get \
                         them at once; without one, a consumer must claim them. If the consumer still works, they are processed \
                         twice.",
                button: "Release",
                ..form
            }
        }
        Action::Redrive => Form {
            title: "Redrive dead letters?",
            effect: "Each entry leaves the dead-letter stream and is delivered to this group again, with a delivery count of 0. \
                     Other groups do not get it again.",
            button: "Redrive",
            ..of_letters(parameters)?
        },
        Action::Discard => Form {
            title: "Discard dead letters?",
            effect: "They are deleted from the dead-letter stream for good, and can no longer be redriven.",
            button: "Discard",
            is_destructive: true,
            ..of_letters(parameters)?
        },
        Action::Pause => Form {
            title: "Pause this group?",
            effect: "The group delivers nothing until it is resumed. Consumers can still finish the entries that they have.",
            button: "Pause",
            ..of_group(parameters, "/group")?
        },
        Action::Resume => Form {
            title: "Resume this group?",
            effect: "The group delivers entries again. An open circuit breaker is closed, and the holds of tenants end.",
            button: "Resume",
            ..of_group(parameters, "/group")?
        },
        Action::Policy => {
            let (stream, group) = parameters.stream_and_group()?;
            Form {
                title: "Change the policy",
                effect: "This replaces the whole policy. A setting that is empty does not apply, except for the backoff. If you \
                         remove the policy, readers first get the waiting entries and the retries, regardless of keys, limits and \
                         backoffs.",
                controls: watched(policy::controls(policy_info(visit, &stream, &group).await?.policy)),
                button: "Save the policy",
                is_wide: true,
                ..of_group(parameters, "/group/policy")?
            }
        }
        Action::Move => {
            let places =
                &[("place", "A time or an id"), ("start", "The first entry"), ("end", "The end of the stream")];
            Form {
                title: "Move this group?",
                effect: "The group continues with the entry at this place. Moving back delivers entries again, and moving ahead \
                         skips entries. Pending entries stay pending, but those with an ordering key after the new place \
                         are delivered again in their order.",
                controls: vec![choice("to", "Move to", places), empty_input(PLACE, PLACE_HINT)],
                needs_review: true,
                button: "Move the group",
                is_destructive: true,
                ..of_group(parameters, "/group")?
            }
        }
    })
}

/// `path` is that of the page to return to.
fn of_stream(parameters: &Parameters, path: &str) -> Result<Form> {
    let stream = parameters.stream()?;
    Ok(Form { subjects: vec![("Stream", text::name(&stream))], back: links::stream(path, &stream), ..Form::default() })
}

fn of_group(parameters: &Parameters, path: &str) -> Result<Form> {
    let (stream, group) = parameters.stream_and_group()?;
    let subjects = vec![("Stream", text::name(&stream)), ("Group", text::name(&group))];
    Ok(Form { subjects, back: links::group(path, &stream, &group), ..Form::default() })
}

fn of_entry(parameters: &Parameters) -> Result<Form> {
    let (stream, group) = parameters.stream_and_group()?;
    let id = parameters.id()?;
    Ok(Form { back: links::explained(&stream, &group, &id), ..of_group(parameters, "/group")? })
}

fn of_scheduled(parameters: &Parameters) -> Result<Form> {
    if parameters.ids()?.is_empty() {
        return Err(nothing_selected());
    }
    of_stream(parameters, "/stream/scheduled")
}

fn of_schedule(parameters: &Parameters) -> Result<Form> {
    let mut form = of_stream(parameters, "/stream/scheduled")?;
    form.subjects.push(("Schedule", text::name(&parameters.schedule("schedule")?)));
    Ok(form)
}

fn of_letters(parameters: &Parameters) -> Result<Form> {
    // Without ids the action applies to all dead letters, which an empty selection must not mean.
    if parameters.get("selected").is_some() && parameters.ids()?.is_empty() {
        return Err(nothing_selected());
    }
    let mut form = of_group(parameters, "/group/dead-letters")?;
    let reason = parameters.get("reason").map(str::to_owned);
    for (label, value) in [("Reason", reason), ("Contains", parameters.search("text"))] {
        if let Some(value) = value {
            form.subjects.push((label, text::line(value.as_bytes(), 300)));
        }
    }
    Ok(form)
}

fn nothing_selected() -> Failure {
    Failure::invalid("Nothing is selected. Go back, and select at least one row.")
}

/// Without a stream in the address, the form asks for one.
fn append(stream: Option<StreamName>) -> Form {
    let name = stream.is_none().then(|| empty_input(STREAM, "A missing stream is created"));
    Form {
        title: "Append an entry",
        subjects: stream.iter().map(|stream| ("Stream", text::name(stream))).collect(),
        effect: "The entry gets a new id, and every group of the stream receives it.",
        controls: name.into_iter().chain([Control::Pairs(vec![Default::default(); PAIRS_MIN])]).collect(),
        button: "Append",
        back: stream.map_or_else(|| "/streams".to_owned(), |stream| links::stream("/stream", &stream)),
        ..Form::default()
    }
}

fn trim_controls() -> Vec<Control> {
    let references = &[
        ("acknowledged", "Only entries that all groups have acknowledged: unread and pending ones stay"),
        ("all", "Also unprocessed entries: unread ones are lost, and pending ones stay pending"),
    ];
    vec![
        empty_input(KEPT, "The number of newest entries that stay"),
        empty_input(BEFORE, PLACE_HINT),
        choice("delete", "Delete", references),
    ]
}
