//! Which entries and dead letters an address asks for. A page, its download and its actions use the same filter.

use memchr::memmem::Finder;
use millstream_streams::{DeadLetter, Entry, GroupName, KeyHash, StreamName};

use super::failure::Result;
use super::parameters::Parameters;
use super::reason;

fn finder(parameters: &Parameters, name: &str) -> Option<Finder<'static>> {
    parameters.search(name).map(|text| Finder::new(&text).into_owned())
}

/// The value of the key field whose entries are meant.
pub(super) fn key_of(parameters: &Parameters) -> Option<KeyHash> {
    parameters.get("key").map(|key| KeyHash::of(key.as_bytes()))
}

/// Entries with a field, or with a value that contains a text.
pub(super) struct EntryFilter {
    field: Option<String>,
    value: Option<Finder<'static>>,
}

impl EntryFilter {
    pub(super) fn of(parameters: &Parameters) -> Self {
        Self { field: parameters.search("field"), value: finder(parameters, "value") }
    }

    pub(super) fn is_search(&self) -> bool {
        self.field.is_some() || self.value.is_some()
    }

    pub(super) fn matches(&self, entry: &Entry) -> bool {
        entry.fields.iter().any(|(name, value)| {
            self.field.as_ref().is_none_or(|field| field.as_bytes() == name)
                && self.value.as_ref().is_none_or(|wanted| wanted.find(value).is_some())
        })
    }
}

/// The dead letters of one group: all, those with one kind of reason, or those that contain a text.
pub(super) struct LetterFilter {
    stream: StreamName,
    group: GroupName,
    reason: Option<String>,
    text: Option<Finder<'static>>,
}

impl LetterFilter {
    pub(super) fn of(parameters: &Parameters) -> Result<Self> {
        let (stream, group) = parameters.stream_and_group()?;
        let reason = parameters.get("reason").map(str::to_owned);
        Ok(Self { stream, group, reason, text: finder(parameters, "text") })
    }

    pub(super) fn is_search(&self) -> bool {
        self.reason.is_some() || self.text.is_some()
    }

    /// Returns `None` unless the entry is a dead letter of the group that matches.
    pub(super) fn letter<'e>(&self, entry: &'e Entry) -> Option<DeadLetter<'e>> {
        let letter = DeadLetter::parse(entry.fields.iter(), &self.stream, &self.group)?;
        let has_reason = self.reason.as_ref().is_none_or(|wanted| *wanted == reason::kind(letter.reason));
        (has_reason && self.has_text(&letter)).then_some(letter)
    }

    fn has_text(&self, letter: &DeadLetter<'_>) -> bool {
        let Some(text) = &self.text else { return true };
        let contains = |value: &[u8]| text.find(value).is_some();
        contains(letter.reason)
            || contains(letter.consumer)
            || letter.fields.iter().any(|(_, value)| contains(value))
            || contains(letter.id.to_string().as_bytes())
    }
}
