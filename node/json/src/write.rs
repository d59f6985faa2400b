//! Writes a message in [`Format::Text`](crate::Format::Text). It includes zeros and empty lists, so that scripts need no defaults.

use std::collections::BTreeMap;

use millstream_proto::v1 as pb;
use millstream_text::escape::bytes_as_json;
use prost_reflect::{DynamicMessage, Kind, MapKey, ReflectMessage, Value};
use serde::ser::{Error, SerializeMap};
use serde::{Serialize, Serializer};

use crate::fields;
use crate::values::{ENTRY_ID, FIELD, WELL_KNOWN, id_text};

pub(crate) struct AsText<'a>(pub(crate) &'a DynamicMessage);

impl Serialize for AsText<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let (message, descriptor) = (self.0, self.0.descriptor());
        if descriptor.full_name() == ENTRY_ID {
            return serializer.serialize_str(&id_text(message.transcode_to().map_err(S::Error::custom)?));
        }
        if descriptor.package_name() == WELL_KNOWN {
            return message.serialize(serializer);
        }
        let mut object = serializer.serialize_map(None)?;
        for field in descriptor.fields().filter(|field| !field.supports_presence() || message.has_field(field)) {
            object.serialize_entry(field.json_name(), &Typed(&field.kind(), &message.get_field(&field)))?;
        }
        object.end()
    }
}

/// A value with its type, or a list with the type of its elements.
struct Typed<'a>(&'a Kind, &'a Value);

impl Serialize for Typed<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self(kind, value) = *self;
        match value {
            Value::Message(message) => AsText(message).serialize(serializer),
            Value::List(values) if kind.as_message().is_some_and(|it| it.full_name() == FIELD) => {
                let fields = values.iter().filter_map(Value::as_message).map(DynamicMessage::transcode_to::<pb::Field>);
                let pairs = fields.map(|field| field.map(|field| (field.name, field.value)));
                fields::AsText(pairs.collect::<Result<_, _>>().map_err(S::Error::custom)?).serialize(serializer)
            }
            Value::List(values) => serializer.collect_seq(values.iter().map(|value| Typed(kind, value))),
            Value::Map(values) => {
                let pair = kind.as_message().ok_or_else(|| S::Error::custom("a map without its type"))?;
                let kind = pair.map_entry_value_field().kind();
                let sorted: BTreeMap<_, _> =
                    values.iter().map(|(key, value)| (key_text(key), Typed(&kind, value))).collect();
                serializer.collect_map(sorted)
            }
            Value::EnumNumber(number) => match kind.as_enum().and_then(|it| it.get_value(*number)) {
                Some(value) => serializer.serialize_str(value.name()),
                None => serializer.serialize_i32(*number),
            },
            Value::Bytes(bytes) => bytes_as_json(bytes).serialize(serializer),
            Value::String(text) => serializer.serialize_str(text),
            Value::Bool(value) => serializer.serialize_bool(*value),
            // JavaScript and jq would round larger numbers.
            Value::U64(number) => serializer.collect_str(number),
            Value::I64(number) => serializer.collect_str(number),
            Value::U32(number) => serializer.serialize_u32(*number),
            Value::I32(number) => serializer.serialize_i32(*number),
            Value::F32(number) => serializer.serialize_f32(*number),
            Value::F64(number) => serializer.serialize_f64(*number),
        }
    }
}

fn key_text(key: &MapKey) -> String {
    match key {
        MapKey::String(text) => text.clone(),
        MapKey::Bool(value) => value.to_string(),
        MapKey::I32(number) => number.to_string(),
        MapKey::I64(number) => number.to_string(),
        MapKey::U32(number) => number.to_string(),
        MapKey::U64(number) => number.to_string(),
    }
}
