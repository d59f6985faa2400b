//! Writes a message in [`Format::Text`](crate::Format::Text). It includes zeros and empty lists, so that scripts need no defaults.

use std::collections::BTreeMap;

use bytes::Bytes;
use millstream_proto::v1 as pb;
use millstream_text::escape::bytes_as_json;
use prost::Message;
use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, MapKey, MessageDescriptor, ReflectMessage, Value};
use serde::ser::{Error, SerializeMap};
use serde::{Serialize, Serializer};

use crate::fields::{self, Owner};
use crate::invalid::Invalid;
use crate::values::{ENTRY_ID, FIELD, WELL_KNOWN, id_text};
use crate::wire::parts;

/// An encoded message.
pub(crate) struct AsText<'a>(pub(crate) &'a MessageDescriptor, pub(crate) Bytes);

impl AsText<'_> {
    /// The encoded messages within this one by the numbers of their fields, and the other fields.
    fn split(&self) -> Result<(BTreeMap<u32, Vec<Bytes>>, DynamicMessage), Invalid> {
        let mut messages: BTreeMap<u32, Vec<Bytes>> = BTreeMap::new();
        let mut scalars = DynamicMessage::new(self.0.clone());
        for part in parts(self.1.clone()) {
            let part = part?;
            if self.0.get_field(part.number).is_some_and(|field| message_type(&field).is_some()) {
                messages.entry(part.number).or_default().push(part.content()?);
            } else {
                scalars.merge(part.encoded).map_err(Invalid::new)?;
            }
        }
        Ok((messages, scalars))
    }
}

fn message_type(field: &FieldDescriptor) -> Option<MessageDescriptor> {
    if field.is_map() { None } else { field.kind().as_message().cloned() }
}

impl Serialize for AsText<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self(descriptor, encoded) = self;
        if descriptor.full_name() == ENTRY_ID {
            return serializer.serialize_str(&id_text(pb::EntryId::decode(&encoded[..]).map_err(S::Error::custom)?));
        }
        if descriptor.package_name() == WELL_KNOWN {
            return DynamicMessage::decode((*descriptor).clone(), &encoded[..])
                .map_err(S::Error::custom)?
                .serialize(serializer);
        }
        let (mut messages, scalars) = self.split().map_err(|invalid| S::Error::custom(invalid.problem))?;
        let mut object = serializer.serialize_map(None)?;
        for field in descriptor.fields() {
            let (name, mut elements) = (field.json_name(), messages.remove(&field.number()).unwrap_or_default());
            match message_type(&field) {
                Some(kind) if field.is_list() && kind.full_name() == FIELD => {
                    let fields = elements.into_iter().map(pb::Field::decode).collect::<Result<Vec<_>, _>>();
                    object.serialize_entry(
                        name,
                        &fields::AsText(&fields.map_err(S::Error::custom)?, Owner::of(&field)),
                    )?;
                }
                Some(kind) if field.is_list() => {
                    let elements: Vec<AsText> = elements.into_iter().map(|encoded| AsText(&kind, encoded)).collect();
                    object.serialize_entry(name, &elements)?;
                }
                Some(kind) => {
                    elements.pop().map_or(Ok(()), |encoded| object.serialize_entry(name, &AsText(&kind, encoded)))?
                }
                None if field.supports_presence() && !scalars.has_field(&field) => {}
                None => object.serialize_entry(name, &Typed(&field.kind(), &scalars.get_field(&field)))?,
            }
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
            Value::Message(message) => {
                AsText(&message.descriptor(), message.encode_to_vec().into()).serialize(serializer)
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
