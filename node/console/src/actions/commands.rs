//! Converts the form of an action to its commands.

use millstream_streams::limits::COUNT_MAX;
use millstream_streams::{
    Ack, Append, Batch, BatchMode, CancelScheduled, Command, ConfigureStream, ConsumerName, DeleteEntries,
    DeleteSchedule, EntryId, EraseKey, Fields, GroupPosition, KeyHash, Nack, NackMode, NewId, PauseGroup,
    PauseSchedule, Redrive, References, RunScheduled, SetCompaction, SetGroupPosition, SetKeyField, SetPolicy,
    StreamName, TriggerSchedule, Trim, TrimPolicy, TrimThreshold, age_ms,
};

use super::action::Action;
use super::form::{self, PAIR_NAME, PAIR_VALUE};
use super::forms::{BEFORE, KEPT, KEY, KEY_FIELD, PLACE, STREAM};
use super::letters::{Part, Selection};
use super::{compaction, job, pending, policy, retention, schedules};
use crate::failure::{Failure, Result, if_permitted, sentence};
use crate::parameters::Parameters;
use crate::text;
use crate::visit::Visit;

/// What an action executes. It has no command if nothing is left to do.
#[derive(Default)]
pub(super) struct Plan {
    pub(super) commands: Vec<Command>,
    /// The commands leave out some entries that the user may have meant.
    pub(super) is_partial: bool,
}

/// `values` are those of the form's controls.
pub(super) async fn plan(visit: &Visit, action: Action, values: &Parameters) -> Result<Plan> {
    let Visit { admin, parameters, form, frame, .. } = visit;
    let command = match action {
        Action::Append => append(visit, values)?.into(),
        Action::Trim => Trim { stream: parameters.stream()?, policy: trim_policy(values, frame.now_ms)? }.into(),
        Action::Retention => {
            let stream = parameters.stream()?;
            let retention = retention::parse(values, admin.capacity_of(&stream).unwrap_or_default(), frame.now_ms)?;
            ConfigureStream {
                stream,
                create_stream: false,
                idempotency_duration_s: None,
                idempotency_keys_max: None,
                retention: Some(retention),
            }
            .into()
        }
        Action::KeyField => {
            let field = KEY_FIELD.bytes(values)?.unwrap_or_default();
            SetKeyField { stream: parameters.stream()?, field: field.as_slice().into(), create_stream: false }.into()
        }
        Action::Compaction => {
            SetCompaction { stream: parameters.stream()?, compaction: compaction::parse(values)? }.into()
        }
        Action::Erase => {
            let key = KEY.bytes(values)?.ok_or_else(|| KEY.invalid("enter the key to erase"))?;
            EraseKey { stream: parameters.stream()?, key: KeyHash::of(&key), last_id: EntryId::MAX }.into()
        }
        Action::Run => RunScheduled { stream: parameters.stream()?, tickets: parameters.ids()? }.into(),
        Action::Cancel => CancelScheduled { stream: parameters.stream()?, tickets: parameters.ids()? }.into(),
        Action::Repeat => schedules::parse(parameters.stream()?, values, || fields(visit, values))?.into(),
        Action::PauseSchedule | Action::ResumeSchedule => {
            let paused = action == Action::PauseSchedule;
            PauseSchedule { stream: parameters.stream()?, name: parameters.schedule("schedule")?, paused }.into()
        }
        Action::TriggerSchedule => {
            TriggerSchedule { stream: parameters.stream()?, name: parameters.schedule("schedule")? }.into()
        }
        Action::DeleteSchedule => {
            DeleteSchedule { stream: parameters.stream()?, name: parameters.schedule("schedule")? }.into()
        }
        Action::CancelJob => {
            job::check_unfinished(visit).await?;
            DeleteEntries { stream: parameters.stream()?, ids: vec![parameters.id()?], references: References::Delete }
                .into()
        }
        Action::Acknowledge => {
            let (stream, group) = parameters.stream_and_group()?;
            Ack { stream, group, ids: vec![parameters.id()?] }.into()
        }
        Action::Release => {
            let owner = pending::entry(visit).await?.and_then(|entry| entry.consumer);
            release(parameters, vec![parameters.id()?], owner)?
        }
        Action::ReleaseAll => {
            let (ids, is_partial) = pending::of_consumer(visit).await?;
            if ids.is_empty() {
                return Ok(Plan::default());
            }
            return Ok(Plan { commands: vec![release(parameters, ids, Some(parameters.consumer()?))?], is_partial });
        }
        Action::Redrive | Action::Discard => {
            let last = form.optional_id("last")?.unwrap_or(EntryId::MAX);
            let Selection { source, parts, examined, .. } = Selection::find(visit, last).await?;
            let mut commands = Vec::new();
            for part in parts {
                commands.push(match action {
                    Action::Redrive => redrive(parameters, &source, part)?,
                    _ => DeleteEntries { stream: source.clone(), ids: part.ids, references: References::Keep }.into(),
                });
            }
            return Ok(Plan { commands, is_partial: examined.next.is_some() });
        }
        Action::Pause | Action::Resume => {
            let (stream, group) = parameters.stream_and_group()?;
            PauseGroup { stream, group, paused: action == Action::Pause }.into()
        }
        Action::Policy => {
            let (stream, group) = parameters.stream_and_group()?;
            let policy = policy::parse(values)?;
            SetPolicy { stream, group, policy: policy.map(Box::new), update: None }.into()
        }
        Action::Move => {
            let (stream, group) = parameters.stream_and_group()?;
            let position = match (values.text("to"), PLACE.trimmed(values)) {
                ("start" | "end", Some(_)) => {
                    return Err(PLACE.invalid("choose \"A time or an id\", or leave this field empty"));
                }
                ("start", None) => GroupPosition::After(EntryId::MIN),
                ("end", None) => GroupPosition::End,
                _ => GroupPosition::After(place(visit, values, &stream)?.prev().unwrap_or(EntryId::MIN)),
            };
            SetGroupPosition { stream, group, position, entries_read: None }.into()
        }
    };
    Ok(Plan { commands: vec![command], is_partial: false })
}

/// A group with a policy releases a retried entry only in the name of its `owner`.
fn release(parameters: &Parameters, ids: Vec<EntryId>, owner: Option<ConsumerName>) -> Result<Command> {
    let (stream, group) = parameters.stream_and_group()?;
    let mode = NackMode::Silent;
    let skip_released = true;
    Ok(Nack { stream, group, ids, mode, delivery_count: None, force: false, skip_released, consumer: owner }.into())
}

/// A redrive takes a range and no ids, so scattered dead letters need one for each range.
fn redrive(parameters: &Parameters, source: &StreamName, part: Part) -> Result<Command> {
    let (stream, group) = parameters.stream_and_group()?;
    let mut operations = Vec::new();
    for (start, end) in part.ranges {
        let dead_letter_stream = source.clone();
        let redrive =
            Redrive { stream: stream.clone(), group: group.clone(), dead_letter_stream, start, end, count: COUNT_MAX };
        operations.push(redrive.into());
    }
    Ok(Batch { operations, guards: Vec::new(), mode: BatchMode::ContinueOnError }.into())
}

/// The fields of an entry in the form.
fn fields(visit: &Visit, form: &Parameters) -> Result<Fields> {
    const UNNAMED: &str = "an entry needs at least one field, and each field needs a name";
    let bytes_max = visit.admin.service.limits.entry_bytes_max;
    let (mut pairs, mut bytes) = (Vec::new(), 0);
    for (row, (name, value)) in form::pairs(form).enumerate().filter(|(_, pair)| *pair != ("", "")) {
        if name.is_empty() {
            return Err(PAIR_NAME.in_row(row).invalid(UNNAMED));
        }
        let name = PAIR_NAME.in_row(row).bytes_of(name)?;
        bytes += name.len() + value.len();
        if bytes_max < bytes {
            let problem = format!("an entry can have at most {}", text::size(bytes_max as u64));
            return Err(PAIR_VALUE.in_row(row).invalid(&problem));
        }
        pairs.push((name, value));
    }
    if pairs.is_empty() {
        return Err(PAIR_NAME.invalid(UNNAMED));
    }
    Fields::from_pairs(pairs).map_err(|error| Failure::invalid(sentence(error)))
}

fn append(visit: &Visit, form: &Parameters) -> Result<Append> {
    let stream = visit.parameters.optional_key("stream")?.or(STREAM.text_form(form, StreamName::new)?);
    Ok(Append {
        stream: stream.ok_or_else(|| STREAM.invalid("enter the name of a stream"))?,
        id: NewId::Auto,
        fields: fields(visit, form)?,
        no_create: false,
        trim: None,
        idempotency: None,
        defaults: None,
        if_key_last_id: None,
    })
}

/// Returns the first id that a group reads after a move.
fn place(Visit { admin, caller, frame, .. }: &Visit, form: &Parameters, stream: &StreamName) -> Result<EntryId> {
    let id = PLACE.place(form, frame.now_ms)?.ok_or_else(|| PLACE.invalid("enter an id or a time"))?;
    let first = if_permitted(admin.stream_for(caller, stream))?.and_then(|(info, _)| info.first);
    // `10` and `2030-01` are valid ids. They would move a group to the start, which is not what their author means.
    let is_time = |id: EntryId| age_ms(id, u64::MAX).is_some();
    if first.is_some_and(is_time) && !is_time(id) {
        let problem = "this is neither a recent time nor an id of this stream. A duration needs a unit, as in 10m";
        return Err(PLACE.invalid(problem));
    }
    Ok(id)
}

fn trim_policy(form: &Parameters, now_ms: u64) -> Result<TrimPolicy> {
    let threshold = match (KEPT.number(form)?, BEFORE.place(form, now_ms)?) {
        (Some(length), None) => TrimThreshold::MaxLength(length),
        (None, Some(before)) => TrimThreshold::MinId(before),
        _ => return Err(KEPT.invalid("enter either the entries to keep, or a time before which to delete")),
    };
    let references = if form.text("delete") == "all" { References::Keep } else { References::Acked };
    Ok(TrimPolicy { threshold, approximate: false, limit: None, references, node_size: None })
}
