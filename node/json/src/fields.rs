//! The fields of an entry or a hash.
//!
//! They are an object, whose values other than strings follow the [convention of the libraries](millstream_proto::json_fields). A list
//! of `[name, value]` pairs has the fields exactly as they are stored. A response has it if an object would lose something.

use std::collections::{BTreeMap, BTreeSet};

use millstream_proto::json_fields::{self, JSON_FIELDS, Property};
use millstream_proto::v1 as pb;
use millstream_text::escape::bytes_as_json;
use prost_reflect::FieldDescriptor;
use serde::{Serialize, Serializer};
use serde_json::Value;
use serde_json::value::RawValue;

use crate::compact::compact;
use crate::invalid::Invalid;
use crate::values::{base64_in, bytes, list, object};

/// What has the fields.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Owner {
    Entry,
    /// Its values have no types, because each write would replace the list of those that are JSON.
    Hash,
}

impl Owner {
    pub(crate) fn of(field: &FieldDescriptor) -> Self {
        if field.parent_message().name().contains("Hash") { Self::Hash } else { Self::Entry }
    }
}

pub(crate) fn read(json: &RawValue, owner: Owner) -> Result<Vec<pb::Field>, Invalid> {
    if json.get().starts_with('[') {
        return list(json, pair);
    }
    let mut properties = BTreeMap::new();
    for (name, json) in object(json)? {
        let property = match base64_in(json) {
            Some(_) => bytes(json).map(Property::Text),
            None => Property::of(json).map_err(Invalid::of_json),
        };
        let property = property.map_err(|error| error.within(&name))?;
        properties.insert(name, property);
    }
    if owner == Owner::Hash {
        return properties.into_iter().map(field_of_hash).collect();
    }
    json_fields::encode(properties).map_err(|problem| Invalid::new(format!("{problem}; a list of pairs may have it")))
}

fn field_of_hash((name, property): (String, Property)) -> Result<pb::Field, Invalid> {
    match property {
        Property::Text(value) => Ok(pb::Field { name: name.into(), value }),
        _ => Err(Invalid::new("must be a string, because a hash keeps no types").within(&name)),
    }
}

fn pair(json: &RawValue) -> Result<pb::Field, Invalid> {
    let wrong = || Invalid::new(r#"must be a pair such as ["name", "value"]"#);
    if !json.get().starts_with('[') {
        return Err(wrong());
    }
    let [name, value] = list(json, bytes)?.try_into().map_err(|_| wrong())?;
    Ok(pb::Field { name, value })
}

pub(crate) struct AsText<'a>(pub(crate) &'a [pb::Field], pub(crate) Owner);

#[derive(Serialize)]
#[serde(untagged)]
enum Shown {
    Stored(Value),
    Json(Box<RawValue>),
}

impl AsText<'_> {
    /// `None` if a name is repeated or binary, or if the entry does not follow the convention that it names.
    fn properties(&self) -> Option<Vec<(String, Shown)>> {
        let has_types = |name: &[u8]| self.1 == Owner::Entry && name == JSON_FIELDS.as_bytes();
        let mut json_names: BTreeSet<String> = match self.0.iter().find(|field| has_types(&field.name)) {
            Some(names) => serde_json::from_slice(&names.value).ok()?,
            None => BTreeSet::new(),
        };
        let (mut seen, mut properties) = (BTreeSet::new(), Vec::new());
        for pb::Field { name, value } in self.0 {
            let name = str::from_utf8(name).ok().filter(|name| seen.insert(*name))?;
            if has_types(name.as_bytes()) {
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

impl Serialize for AsText<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.properties() {
            Some(properties) => serializer.collect_map(properties),
            None => serializer
                .collect_seq(self.0.iter().map(|field| [bytes_as_json(&field.name), bytes_as_json(&field.value)])),
        }
    }
}
