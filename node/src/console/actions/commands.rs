//! Converts the form of an action to its command.

use millstream_streams::limits::COUNT_MAX;
use millstream_streams::{
    Ack, Append, Backoff, Command, EntryId, Fields, GroupPosition, Nack, NackMode, NewId, PauseGroup, Policy, Redrive,
    References, SetGroupPosition, SetPolicy, StreamName, Trim, TrimPolicy, TrimThreshold, age_ms,
};

use super::action::Action;
use crate::console::failure::{Failure, Result, if_permitted, sentence};
use crate::console::pages::heads::policy_info;
use crate::console::parameters::Parameters;
use crate::console::visit::Visit;
use crate::console::{position, text};

pub(super) async fn command(visit: &Visit) -> Result<Command> {
    let Visit { parameters, form, frame, .. } = visit;
    let action = Action::of(parameters)?;
    Ok(match action {
        Action::Append => append(visit)?.into(),
        Action::Trim => Trim { stream: parameters.stream()?, policy: trim_policy(form, frame.now_ms)? }.into(),
        Action::Acknowledge => {
            let (stream, group) = parameters.stream_and_group()?;
            Ack { stream, group, ids: vec![parameters.id()?] }.into()
        }
        Action::Release => {
            let (stream, group) = parameters.stream_and_group()?;
            let (ids, mode) = (vec![parameters.id()?], NackMode::Silent);
            Nack { stream, group, ids, mode, delivery_count: None, force: false, skip_released: Some(true) }.into()
        }
        Action::Redrive => {
            let (stream, group) = parameters.stream_and_group()?;
            let letters =
                policy_info(visit, &stream, &group).await?.policy.and_then(|policy| policy.dead_letter_stream);
            let dead_letter_stream = letters.ok_or_else(|| Failure::invalid("The group has no dead-letter stream."))?;
            let (start, end) = parameters.optional_id("id")?.map_or((EntryId::MIN, EntryId::MAX), |id| (id, id));
            Redrive { stream, group, dead_letter_stream, start, end, count: COUNT_MAX }.into()
        }
        Action::Pause | Action::Resume => {
            let (stream, group) = parameters.stream_and_group()?;
            PauseGroup { stream, group, paused: action == Action::Pause }.into()
        }
        Action::Policy => {
            let (stream, group) = parameters.stream_and_group()?;
            let old = policy_info(visit, &stream, &group).await?.policy.unwrap_or_default();
            let policy = (form.text("mode") != "remove").then(|| policy(form, old)).transpose()?;
            SetPolicy { stream, group, policy }.into()
        }
        Action::Move => {
            let (stream, group) = parameters.stream_and_group()?;
            let position = match (form.text("to"), form.get("place")) {
                ("start" | "end", Some(_)) => {
                    return Err(Failure::invalid("Choose \"A time or an id\", or leave that field empty."));
                }
                ("start", None) => GroupPosition::After(EntryId::MIN),
                ("end", None) => GroupPosition::End,
                _ => GroupPosition::After(place(visit, &stream)?.prev().unwrap_or(EntryId::MIN)),
            };
            SetGroupPosition { stream, group, position, entries_read: None }.into()
        }
    })
}

fn append(Visit { parameters, form, service, .. }: &Visit) -> Result<Append> {
    let stream = parameters.optional_key("stream")?.or(form.optional_key("stream")?);
    let stream = stream.ok_or_else(|| Failure::invalid("Enter the name of a stream."))?;
    let pairs = form.all("name").zip(form.all("value")).filter(|pair| *pair != ("", ""));
    // Browsers send every line end of a text area as CRLF.
    let pairs: Vec<_> = pairs.map(|(name, value)| (name, value.replace("\r\n", "\n"))).collect();
    if pairs.is_empty() || pairs.iter().any(|(name, _)| name.is_empty()) {
        return Err(Failure::invalid("An entry needs at least one field, and each field needs a name."));
    }
    let fields = Fields::from_pairs(pairs.iter().map(|(name, value)| (name, value)));
    let fields = fields.map_err(|error| Failure::invalid(sentence(error)))?;
    let bytes_max = service.limits.entry_bytes_max;
    if bytes_max < fields.byte_len() {
        return Err(Failure::invalid(format!("An entry can have at most {}.", text::size(bytes_max as u64))));
    }
    Ok(Append { stream, id: NewId::Auto, fields, no_create: false, trim: None, idempotency: None, defaults: None })
}

/// Returns the first id that a group reads after a move.
fn place(Visit { service, caller, form, frame, .. }: &Visit, stream: &StreamName) -> Result<EntryId> {
    let id = position::first_id(form.text("place"), frame.now_ms)?;
    let first = if_permitted(service.stream_for(caller, stream))?.and_then(|(info, _)| info.first);
    // `10` and `2030-01` are valid ids. They would move a group to the start, which is not what their author means.
    let is_time = |id: EntryId| age_ms(id, u64::MAX).is_some();
    if first.is_some_and(is_time) && !is_time(id) {
        return Err(Failure::invalid(
            "This is neither a recent time nor an id of this stream. A duration needs a unit, as in 10m.",
        ));
    }
    Ok(id)
}

fn trim_policy(form: &Parameters, now_ms: u64) -> Result<TrimPolicy> {
    let threshold = match (form.number("length", "The length")?, form.get("before")) {
        (Some(length), None) => TrimThreshold::MaxLength(length),
        (None, Some(before)) => TrimThreshold::MinId(position::first_id(before, now_ms)?),
        _ => return Err(Failure::invalid("Enter either the entries to keep, or a time before which to delete.")),
    };
    let references = if form.text("delete") == "all" { References::Keep } else { References::Acked };
    Ok(TrimPolicy { threshold, approximate: false, limit: None, references, node_size: None })
}

fn policy(form: &Parameters, old: Policy) -> Result<Policy> {
    let duration = |name, label| form.get(name).map(|text| position::duration_ms(text, label)).transpose();
    let backoff = match (duration("backoff-min", "The first backoff")?, duration("backoff-max", "The longest backoff")?)
    {
        (Some(min_ms), max_ms) => Some(Backoff { min_ms, max_ms: max_ms.unwrap_or(min_ms) }),
        (None, Some(_)) => return Err(Failure::invalid("The longest backoff needs a first backoff.")),
        (None, None) => None,
    };
    // The form shows a field name that is not plain text with escapes. It stays as it is unless the user changes it.
    let unchanged = old.ordering_key.filter(|field| text::line(field, field.len()) == form.text("ordering-key"));
    Ok(Policy {
        lease_ms: duration("lease", "The lease")?,
        backoff,
        max_deliveries: form.number("deliveries", "The maximum of deliveries")?,
        dead_letter_stream: form.optional_key("dead-letters")?,
        ordering_key: unchanged.or_else(|| form.get("ordering-key").map(|field| field.as_bytes().to_vec())),
        max_in_flight: form.number("in-flight", "The maximum in flight")?,
        max_in_flight_per_consumer: form.number("in-flight-each", "The maximum for each consumer")?,
    })
}
