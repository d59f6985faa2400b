//! Entries from and to the types of serde, in the form that all our libraries share (docs/reference/libraries.md, "JSON entries").

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use millstream_proto::json_fields::{self, JSON_FIELDS, NOT_PROPERTIES, Property};
use millstream_proto::v1 as pb;
use serde::Serialize;
use serde::de::{DeserializeOwned, Error as _, Unexpected};
use serde_json::value::{RawValue, to_raw_value};
use serde_path_to_error::Segment;

use crate::{Append, Delivery, Entry, EntryId, Failure, RecurringSchedule, Schedule};

/// Why an entry does not fit a type.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DecodeError {
    id: EntryId,
    problem: String,
}

impl fmt::Display for DecodeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "cannot decode entry {}: {}", self.id, self.problem)
    }
}

impl std::error::Error for DecodeError {}

fn encode(value: &impl Serialize) -> serde_json::Result<Vec<pb::Field>> {
    let json = serde_json::to_string(value)?;
    let properties: BTreeMap<String, &RawValue> = serde_json::from_str(&json)?;
    let mut values = BTreeMap::new();
    for (name, json) in properties {
        values.insert(name, Property::of(json)?);
    }
    json_fields::encode(values).map_err(serde_json::Error::custom)
}

type Properties = BTreeMap<String, Box<RawValue>>;

/// Returns the properties of an entry, and the other reading of those strings that are valid JSON too.
fn properties(entry: &Entry) -> Result<(Properties, Properties), String> {
    let json_fields: BTreeSet<String> = match entry.get(JSON_FIELDS) {
        Some(names) => serde_json::from_slice(names).map_err(|_| format!("{JSON_FIELDS} is not a list of names"))?,
        None => BTreeSet::new(),
    };
    let (mut properties, mut as_json) = (Properties::new(), Properties::new());
    let present = entry.fields.iter().map(|(name, value)| (String::from_utf8_lossy(name), &value[..]));
    // The first value of a name counts.
    for (name, value) in present.chain(json_fields.iter().map(|name| (name.into(), &b"null"[..]))) {
        if NOT_PROPERTIES.contains(&&*name) || properties.contains_key(&*name) {
            continue;
        }
        let text = str::from_utf8(value).map_err(|_| format!("the field {name} is not UTF-8"))?;
        let json = serde_json::from_str::<Box<RawValue>>(text).ok();
        let value = if json_fields.contains(&*name) {
            json.ok_or_else(|| format!("the field {name} is not JSON"))?
        } else {
            as_json.extend(json.filter(|json| !json.get().starts_with('"')).map(|json| (name.to_string(), json)));
            to_raw_value(text).map_err(|error| error.to_string())?
        };
        properties.insert(name.into_owned(), value);
    }
    Ok((properties, as_json))
}

/// serde has no description of a type, so a string is read as JSON after the type has refused it.
fn decode<T: DeserializeOwned>(entry: &Entry) -> Result<T, String> {
    let (mut properties, mut as_json) = properties(entry)?;
    loop {
        let json = serde_json::to_string(&properties).map_err(|error| error.to_string())?;
        let error = match serde_path_to_error::deserialize(&mut serde_json::Deserializer::from_str(&json)) {
            Ok(value) => return Ok(value),
            Err(error) => error,
        };
        // The position is in a text that the caller does not have.
        let position = format!(" at line {} column {}", error.inner().line(), error.inner().column());
        let problem = error.to_string().replace(&position, "");
        let refused = match error.path().iter().next() {
            Some(Segment::Map { key } | Segment::Enum { variant: key }) => as_json.remove_entry(key),
            // Flattened structs and internally tagged enums lose the path, but their error quotes the string.
            _ => {
                let is_quoted = |name: &String| {
                    let text = entry.get(name).map(|text| String::from_utf8_lossy(text));
                    text.is_some_and(|text| problem.contains(&Unexpected::Str(&text).to_string()))
                };
                as_json.keys().find(|name| is_quoted(name)).cloned().and_then(|name| as_json.remove_entry(&name))
            }
        };
        let (name, value) = refused.ok_or(problem)?;
        properties.insert(name, value);
    }
}

macro_rules! json_methods {
    ($($request:ident)*) => {$(
        impl $request {
            /// Replaces the fields by those of a struct or map, so that filters and ordering keys see each of them. `None` gets no field.
            ///
            /// # Errors
            ///
            /// The value cannot be serialised, is no JSON object, or has a field that the library or the server adds, such as
            /// `json-fields`, `traceparent`, `schedule-name` or `dead-letter-id`.
            pub fn json(mut self, value: &impl Serialize) -> serde_json::Result<Self> {
                self.0.fields = encode(value)?;
                Ok(self)
            }
        }
    )*};
}

json_methods!(Append Schedule RecurringSchedule);

impl Entry {
    /// Returns the value that [`Append::json`] or another of our libraries has stored, without the fields that the server adds.
    ///
    /// The fields of other entries are strings. Where `T` accepts no such string, a field is read as JSON, such as `250` or `[1, 2]`.
    pub fn decode<T: DeserializeOwned>(&self) -> Result<T, DecodeError> {
        decode(self).map_err(|problem| DecodeError { id: self.id, problem })
    }
}

impl Delivery {
    /// [`Entry::decode`] for a handler. The error is a [rejection](Failure::reject), so `?` makes the entry a dead letter that says why.
    /// A bulk handler passes it to [`fail`](Self::fail), or it is called again until it has that entry alone.
    pub fn decode<T: DeserializeOwned>(&self) -> Result<T, Failure> {
        self.entry.decode().map_err(Failure::reject)
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]
mod tests;
