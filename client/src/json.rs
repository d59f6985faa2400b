//! Entries from and to the types of serde, in the form that all our libraries share (docs/reference/libraries.md, "JSON entries").

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use bytes::Bytes;
use millstream_proto::v1 as pb;
use serde::Serialize;
use serde::de::{DeserializeOwned, Error as _};
use serde_json::value::RawValue;

use crate::{Append, Delivery, Entry, EntryId, Failure, RecurringSchedule, Schedule};

/// The field that names the fields whose values are JSON. All others are text.
const JSON_FIELDS: &str = "json-fields";
const NOT_PROPERTIES: [&str; 3] = [JSON_FIELDS, "traceparent", "tracestate"];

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

/// The fields are in the order of their names, so that equal values are equal requests.
fn encode(value: &impl Serialize) -> serde_json::Result<Vec<pb::Field>> {
    let json = serde_json::to_string(value)?;
    let properties: BTreeMap<String, &RawValue> = serde_json::from_str(&json)?;
    if let Some(name) = NOT_PROPERTIES.iter().find(|name| properties.contains_key(**name)) {
        return Err(serde_json::Error::custom(format_args!("the name {name} is reserved")));
    }
    let field = |name: &str, value: String| pb::Field { name: Bytes::from(name.to_owned()), value: value.into() };
    let (mut fields, mut json_fields) = (Vec::new(), Vec::new());
    for (name, value) in &properties {
        if value.get().starts_with('"') {
            fields.push(field(name, serde_json::from_str(value.get())?));
        } else {
            fields.push(field(name, value.get().to_owned()));
            json_fields.push(name);
        }
    }
    if !json_fields.is_empty() || fields.is_empty() {
        fields.push(field(JSON_FIELDS, serde_json::to_string(&json_fields)?));
    }
    Ok(fields)
}

fn decode<T: DeserializeOwned>(entry: &Entry) -> Result<T, String> {
    let json_fields: BTreeSet<String> = match entry.get(JSON_FIELDS) {
        Some(names) => serde_json::from_slice(names).map_err(|_| format!("{JSON_FIELDS} is not a list of names"))?,
        None => BTreeSet::new(),
    };
    let mut properties = BTreeMap::new();
    for (name, value) in &entry.fields {
        let name = String::from_utf8_lossy(name);
        if NOT_PROPERTIES.contains(&&*name) || properties.contains_key(&name) {
            continue;
        }
        let text = str::from_utf8(value).map_err(|_| format!("the field {name} is not UTF-8"))?;
        let is_json = json_fields.contains(&*name);
        let value =
            if is_json { RawValue::from_string(text.to_owned()) } else { serde_json::value::to_raw_value(text) };
        let value = value.map_err(|_| format!("the field {name} is not JSON"))?;
        properties.insert(name, value);
    }
    let json = serde_json::to_string(&properties).map_err(|error| error.to_string())?;
    let decoded = serde_path_to_error::deserialize(&mut serde_json::Deserializer::from_str(&json));
    // The position is in a text that the caller does not have.
    decoded.map_err(|error| error.to_string().replace(&format!(" at line 1 column {}", error.inner().column()), ""))
}

macro_rules! json_methods {
    ($($request:ident)*) => {$(
        impl $request {
            /// Replaces the fields by those of a struct or map, so that filters and ordering keys see each of them.
            ///
            /// # Errors
            ///
            /// The value cannot be serialised, is no JSON object, or has a field `json-fields`, `traceparent` or `tracestate`.
            pub fn json(mut self, value: &impl Serialize) -> serde_json::Result<Self> {
                self.0.fields = encode(value)?;
                Ok(self)
            }
        }
    )*};
}

json_methods!(Append Schedule RecurringSchedule);

impl Entry {
    /// Returns the value that [`Append::json`] or another of our libraries has stored. The fields of other entries count as strings.
    pub fn decode<T: DeserializeOwned>(&self) -> Result<T, DecodeError> {
        decode(self).map_err(|problem| DecodeError { id: self.id, problem })
    }
}

impl Delivery {
    /// [`Entry::decode`] for a handler. The error is a [rejection](Failure::reject), so `?` makes the entry a dead letter that says why.
    pub fn decode<T: DeserializeOwned>(&self) -> Result<T, Failure> {
        self.entry.decode().map_err(Failure::reject)
    }
}
