//! Objects, lists, bytes and ids in JSON.

use std::collections::BTreeMap;
use std::fmt;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use millstream_proto::v1 as pb;
use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

use crate::invalid::Invalid;

pub(crate) const ENTRY_ID: &str = "millstream.v1.EntryId";
pub(crate) const FIELD: &str = "millstream.v1.Field";
/// The types in this package have a JSON form of their own, such as `"1.5s"` for a duration.
pub(crate) const WELL_KNOWN: &str = "google.protobuf";

/// The properties of an object. A repeated name is refused, because one of its values would be lost.
pub(crate) fn object(json: &RawValue) -> Result<BTreeMap<String, &RawValue>, Invalid> {
    let Properties(properties) = serde_json::from_str(json.get()).map_err(|_| Invalid::new("must be an object"))?;
    let mut by_name = BTreeMap::new();
    for (name, value) in properties {
        if by_name.contains_key(&name) {
            return Err(Invalid::new("occurs twice").within(&name));
        }
        by_name.insert(name, value);
    }
    Ok(by_name)
}

struct Properties<'a>(Vec<(String, &'a RawValue)>);

impl<'a> Deserialize<'a> for Properties<'a> {
    fn deserialize<D: Deserializer<'a>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Properties(Vec::new()))
    }
}

impl<'a> Visitor<'a> for Properties<'a> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'a>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some(property) = map.next_entry()? {
            self.0.push(property);
        }
        Ok(self)
    }
}

/// Converts each element of a list.
pub(crate) fn list<T>(
    json: &RawValue,
    mut convert: impl FnMut(&RawValue) -> Result<T, Invalid>,
) -> Result<Vec<T>, Invalid> {
    let elements: Vec<&RawValue> = serde_json::from_str(json.get()).map_err(|_| Invalid::new("must be a list"))?;
    elements.into_iter().enumerate().map(|(index, json)| convert(json).map_err(|error| error.at(index))).collect()
}

pub(crate) fn string(json: &RawValue) -> Result<String, Invalid> {
    if !json.get().starts_with('"') {
        return Err(Invalid::new("must be a string"));
    }
    serde_json::from_str(json.get()).map_err(Invalid::of_json)
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Binary {
    #[serde(rename = "$base64")]
    base64: String,
}

/// The text in `{"$base64": "…"}`; `None` for any other value.
pub(crate) fn base64_in(json: &RawValue) -> Option<String> {
    // serde would also take a list for a struct.
    let text = Some(json.get()).filter(|text| text.starts_with('{'))?;
    serde_json::from_str::<Binary>(text).ok().map(|binary| binary.base64)
}

pub(crate) fn bytes(json: &RawValue) -> Result<Bytes, Invalid> {
    match base64_in(json) {
        Some(text) => {
            STANDARD.decode(text).map(Bytes::from).map_err(|error| Invalid::new(format!("is not base64: {error}")))
        }
        None => string(json).map(Bytes::from),
    }
}

/// Reads `1-0`. It refuses `1`, which Redis takes for the first or for the last id of that millisecond.
pub fn parse_id(text: &str) -> Result<pb::EntryId, Invalid> {
    let number = |digits: &str| digits.parse().ok().filter(|_| !digits.starts_with('+'));
    let id = text.split_once('-').and_then(|(ms, seq)| Some(pb::EntryId { ms: number(ms)?, seq: number(seq)? }));
    id.ok_or_else(|| Invalid::new(r#"must be an id such as "1767225600000-0" or "0-0""#))
}

pub fn id_text(id: pb::EntryId) -> String {
    format!("{}-{}", id.ms, id.seq)
}
