//! The fields of an entry that stands for a JSON object (docs/reference/libraries.md, "JSON entries").

use std::collections::BTreeMap;

use bytes::Bytes;
use serde_json::value::RawValue;

use crate::v1::Field;

/// The field that names the fields whose values are JSON. All others are text. A name without a field is null.
pub const JSON_FIELDS: &str = "json-fields";
/// The fields that the libraries and the server add.
pub const NOT_PROPERTIES: [&str; 12] = [
    JSON_FIELDS,
    "traceparent",
    "tracestate",
    "schedule-name",
    "schedule-planned",
    "schedule-missed",
    "dead-letter-stream",
    "dead-letter-id",
    "dead-letter-group",
    "dead-letter-consumer",
    "dead-letter-deliveries",
    "dead-letter-reason",
];

/// The value of a property.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Property {
    /// It is stored as it is.
    Text(Bytes),
    /// It is stored as this text, which is JSON.
    Json(String),
    /// It gets no field, because filters, ordering keys and deadlines would take the text `null` for a value.
    Null,
}

impl Property {
    pub fn of(json: &RawValue) -> serde_json::Result<Self> {
        Ok(match json.get() {
            "null" => Self::Null,
            text if text.starts_with('"') => Self::Text(serde_json::from_str::<String>(text)?.into()),
            text => Self::Json(text.to_owned()),
        })
    }
}

/// The fields are in the order of their names, so that equal values are equal requests. The error describes a reserved name.
pub fn encode(properties: BTreeMap<String, Property>) -> Result<Vec<Field>, String> {
    if let Some(name) = NOT_PROPERTIES.iter().find(|name| properties.contains_key(**name)) {
        return Err(format!("the name {name} is reserved"));
    }
    let (mut fields, mut json_fields) = (Vec::new(), Vec::new());
    for (name, property) in properties {
        if !matches!(property, Property::Text(_)) {
            json_fields.push(name.clone());
        }
        match property {
            Property::Text(value) => fields.push(Field { name: name.into(), value }),
            Property::Json(text) => fields.push(Field { name: name.into(), value: text.into() }),
            Property::Null => {}
        }
    }
    if !json_fields.is_empty() || fields.is_empty() {
        let names = serde_json::Value::from(json_fields).to_string();
        fields.push(Field { name: JSON_FIELDS.into(), value: names.into() });
    }
    Ok(fields)
}
