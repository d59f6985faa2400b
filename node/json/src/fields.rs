//! The fields of an entry or a hash.
//!
//! They are an object, whose values other than strings follow the [convention of the libraries](millstream_proto::json_fields). A list
//! of `[name, value]` pairs has the fields exactly as they are stored. A response has it if an object would lose something.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use millstream_proto::json_fields::{self, JSON_FIELDS, Property};
use millstream_proto::v1 as pb;
use millstream_text::escape::bytes_as_json;
use serde::{Serialize, Serializer};
use serde_json::Value;
use serde_json::value::RawValue;

use crate::compact::compact;
use crate::invalid::Invalid;
use crate::values::{base64_in, bytes, list, object};

/// `is_hash`: the fields replace earlier ones, so a null needs a field.
pub(crate) fn read(json: &RawValue, is_hash: bool) -> Result<Vec<pb::Field>, Invalid> {
    if json.get().starts_with('[') {
        return list(json, pair);
    }
    let mut properties = BTreeMap::new();
    for (name, json) in object(json)? {
        let property = match base64_in(json) {
            Some(_) => bytes(json).map(Property::Text),
            None if is_hash && json.get() == "null" => Ok(Property::Json("null".to_owned())),
            None => Property::of(json).map_err(Invalid::of_json),
        };
        let property = property.map_err(|error| error.within(&name))?;
        properties.insert(name, property);
    }
    json_fields::encode(properties).map_err(|problem| Invalid::new(format!("{problem}; a list of pairs may have it")))
}

fn pair(json: &RawValue) -> Result<pb::Field, Invalid> {
    let wrong = || Invalid::new(r#"must be a pair such as ["name", "value"]"#);
    if !json.get().starts_with('[') {
        return Err(wrong());
    }
    let [name, value] = list(json, bytes)?.try_into().map_err(|_| wrong())?;
    Ok(pb::Field { name, value })
}

/// Names and values.
pub(crate) struct AsText(pub(crate) Vec<(Bytes, Bytes)>);

#[derive(Serialize)]
#[serde(untagged)]
enum Shown {
    Stored(Value),
    Json(Box<RawValue>),
}

impl AsText {
    /// `None` if a name is repeated or binary, or if the entry does not follow the convention that it names.
    fn properties(&self) -> Option<Vec<(String, Shown)>> {
        let mut json_names: BTreeSet<String> = match self.0.iter().find(|(name, _)| name == JSON_FIELDS) {
            Some((_, names)) => serde_json::from_slice(names).ok()?,
            None => BTreeSet::new(),
        };
        let (mut seen, mut properties) = (BTreeSet::new(), Vec::new());
        for (name, value) in &self.0 {
            let name = str::from_utf8(name).ok().filter(|name| seen.insert(*name))?;
            if name == JSON_FIELDS {
                continue;
            }
            let shown = if json_names.remove(name) {
                let json = compact(str::from_utf8(value).ok()?).ok()?;
                // A reader would take it for bytes.
                if base64_in(&json).is_some() {
                    return None;
                }
                Shown::Json(json)
            } else {
                Shown::Stored(bytes_as_json(value))
            };
            properties.push((name.to_owned(), shown));
        }
        properties.extend(json_names.into_iter().map(|name| (name, Shown::Stored(Value::Null))));
        Some(properties)
    }
}

impl Serialize for AsText {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.properties() {
            Some(properties) => serializer.collect_map(properties),
            None => {
                serializer.collect_seq(self.0.iter().map(|(name, value)| [bytes_as_json(name), bytes_as_json(value)]))
            }
        }
    }
}
