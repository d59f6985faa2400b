//! What the form of each action says and asks.

use millstream_streams::{Policy, StreamName};

use super::action::Action;
use crate::console::failure::Result;
use crate::console::pages::heads::policy_info;
use crate::console::parameters::Parameters;
use crate::console::position::exact_duration;
use crate::console::visit::Visit;
use crate::console::{links, text};

/// The fields of an entry that the form offers without scripts, and the most that it shows again after an error.
const PAIRS_MIN: usize = 3;
const PAIRS_MAX: usize = 1_000;

pub(super) struct Form {
    pub(super) title: &'static str,
    /// The labels and names of what the action concerns.
    pub(super) subjects: Vec<(&'static str, String)>,
    /// What will happen.
    pub(super) effect: &'static str,
    pub(super) controls: Vec<Control>,
    pub(super) button: &'static str,
    /// The action can lose entries.
    pub(super) is_destructive: bool,
    /// The page to return to.
    pub(super) back: String,
}

pub(super) enum Control {
    Text {
        name: &'static str,
        label: &'static str,
        hint: &'static str,
        value: String,
    },
    /// Values with their labels.
    Choice {
        name: &'static str,
        label: &'static str,
        options: &'static [(&'static str, &'static str)],
        value: String,
    },
    /// The names and values of an entry.
    Pairs(Vec<(String, String)>),
}

impl Form {
    /// Replaces the values by those that the user has sent.
    pub(super) fn filled_from(mut self, sent: &Parameters) -> Self {
        for control in &mut self.controls {
            match control {
                Control::Text { name, value, .. } | Control::Choice { name, value, .. } => {
                    sent.text(name).clone_into(value)
                }
                Control::Pairs(pairs) => {
                    let sent = sent.all("name").zip(sent.all("value")).take(PAIRS_MAX);
                    *pairs = sent.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
                    pairs.resize(pairs.len().max(PAIRS_MIN), Default::default());
                }
            }
        }
        self
    }
}

fn input(name: &'static str, label: &'static str, hint: &'static str, value: Option<String>) -> Control {
    Control::Text { name, label, hint, value: value.unwrap_or_default() }
}

fn choice(name: &'static str, label: &'static str, options: &'static [(&'static str, &'static str)]) -> Control {
    Control::Choice {
        name,
        label,
        options,
        value: options.first().map(|(value, _)| (*value).to_owned()).unwrap_or_default(),
    }
}

pub(super) async fn form(visit: &Visit) -> Result<Form> {
    let parameters = &visit.parameters;
    let action = Action::of(parameters)?;
    let (stream, group) = match action {
        Action::Append => return Ok(append(parameters.optional_key("stream")?)),
        Action::Trim => return Ok(trim(&parameters.stream()?)),
        _ => parameters.stream_and_group()?,
    };
    let mut subjects = vec![("Stream", text::name(&stream)), ("Group", text::name(&group))];
    let (mut back, mut controls) = (links::group("/group", &stream, &group), Vec::new());
    if let Action::Acknowledge | Action::Release = action {
        subjects.push(("Entry", parameters.id()?.to_string()));
        back = links::explained(&stream, &group, &parameters.id()?);
    }
    let (title, effect, button) = match action {
        Action::Acknowledge => (
            "Acknowledge this entry?",
            "The group counts the entry as processed and does not deliver it again, even if no consumer has finished it.",
            "Acknowledge",
        ),
        Action::Release => (
            "Release this entry?",
            "The consumer loses the entry, and the delivery does not count. With a policy, the next reader gets it at once; \
             without one, a consumer must claim it. If the first consumer still works on it, it is processed twice.",
            "Release",
        ),
        Action::Redrive => {
            let id = parameters.optional_id("id")?;
            subjects.push((
                "Dead letter",
                id.map_or_else(|| "all, up to 10,000 at a time".to_owned(), |id| id.to_string()),
            ));
            back = links::group("/group/dead-letters", &stream, &group);
            (
                if id.is_some() { "Redrive this dead letter?" } else { "Redrive all dead letters?" },
                "Each entry leaves the dead-letter stream and is delivered to this group again, with a delivery count of 0. \
                 Other groups do not get it again.",
                "Redrive",
            )
        }
        Action::Pause => (
            "Pause this group?",
            "The group delivers nothing until it is resumed. Consumers can still finish the entries that they have.",
            "Pause",
        ),
        Action::Resume => ("Resume this group?", "The group delivers entries again.", "Resume"),
        Action::Policy => {
            controls = policy(policy_info(visit, &stream, &group).await?.policy);
            back = links::group("/group/policy", &stream, &group);
            (
                "Change the policy",
                "This replaces the whole policy. A setting that is empty does not apply.",
                "Save the policy",
            )
        }
        // The first two have returned already.
        Action::Append | Action::Trim | Action::Move => {
            let places =
                &[("place", "A time or an id"), ("start", "The first entry"), ("end", "The end of the stream")];
            controls = vec![choice("to", "Move to", places), input("place", "Time or id", PLACE, None)];
            (
                "Move this group?",
                "The group continues with the entry at this place. Moving back delivers entries again, and moving ahead skips \
                 entries. Pending entries stay pending.",
                "Move the group",
            )
        }
    };
    let is_destructive = matches!(action, Action::Acknowledge | Action::Move);
    Ok(Form { title, subjects, effect, controls, button, is_destructive, back })
}

const PLACE: &str = "An id, a duration such as 10m, or a date such as 2030-01-31 12:00 in UTC";

/// Without a stream in the address, the form asks for one.
fn append(stream: Option<StreamName>) -> Form {
    let name = stream.is_none().then(|| input("stream", "Stream", "A missing stream is created", None));
    Form {
        title: "Append an entry",
        subjects: stream.iter().map(|stream| ("Stream", text::name(stream))).collect(),
        effect: "The entry gets a new id, and every group of the stream receives it.",
        controls: name.into_iter().chain([Control::Pairs(vec![Default::default(); PAIRS_MIN])]).collect(),
        button: "Append",
        is_destructive: false,
        back: stream.map_or_else(|| "/streams".to_owned(), |stream| links::stream("/stream", &stream)),
    }
}

fn trim(stream: &StreamName) -> Form {
    let references =
        &[("acknowledged", "Only entries that all groups have acknowledged"), ("all", "Also unprocessed entries")];
    Form {
        title: "Trim this stream?",
        subjects: vec![("Stream", text::name(stream))],
        effect: "This deletes the oldest entries for good. Enter either a length or a time.",
        controls: vec![
            input("length", "Entries to keep", "The number of newest entries that stay", None),
            input("before", "Delete entries before", PLACE, None),
            choice("delete", "Delete", references),
        ],
        button: "Delete entries",
        is_destructive: true,
        back: links::stream("/stream", stream),
    }
}

fn policy(policy: Option<Policy>) -> Vec<Control> {
    let modes = &[("set", "Use the settings below"), ("remove", "Remove the policy")];
    let mode = policy.is_some().then(|| choice("mode", "Policy", modes));
    let policy = policy.unwrap_or_default();
    let number = |number: Option<u64>| number.map(|number| number.to_string());
    let letters = policy.dead_letter_stream.map(|name| links::form_value(name.db(), name.as_str(), name.as_bytes()));
    let field = policy.ordering_key.map(|field| text::line(&field, field.len()));
    let settings = [
        input(
            "lease",
            "Lease",
            "A delivery fails if it is not acknowledged in this time, such as 30s",
            policy.lease_ms.map(exact_duration),
        ),
        input(
            "backoff-min",
            "First backoff",
            "The pause after a failure, such as 1s",
            policy.backoff.map(|it| exact_duration(it.min_ms)),
        ),
        input(
            "backoff-max",
            "Longest backoff",
            "The pause doubles up to this time",
            policy.backoff.map(|it| exact_duration(it.max_ms)),
        ),
        input("deliveries", "Maximum deliveries", "Needs a dead-letter stream", number(policy.max_deliveries)),
        input("dead-letters", "Dead-letter stream", "It is created when it is needed", letters),
        input(
            "ordering-key",
            "Ordering key",
            "Entries with the same value in this field are delivered in order",
            field,
        ),
        input("in-flight", "Maximum in flight", "For all consumers together", number(policy.max_in_flight)),
        input(
            "in-flight-each",
            "Maximum for each consumer",
            "Entries in flight",
            number(policy.max_in_flight_per_consumer),
        ),
    ];
    mode.into_iter().chain(settings).collect()
}
