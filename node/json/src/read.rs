//! Reads a message in [`Format::Text`](crate::Format::Text).

use std::str::FromStr;

use prost::Message;
use prost_reflect::{DynamicMessage, EnumDescriptor, FieldDescriptor, Kind, MessageDescriptor, Value};
use serde_json::value::RawValue;

use crate::fields::{self, Owner};
use crate::invalid::Invalid;
use crate::values::{ENTRY_ID, FIELD, WELL_KNOWN, bytes, list, object, parse_id, string};
use crate::wire::put_message;

/// Returns the encoded message. `json` must be [compact](crate::compact), which limits this recursion.
pub(crate) fn message(descriptor: &MessageDescriptor, json: &RawValue) -> Result<Vec<u8>, Invalid> {
    if descriptor.full_name() == ENTRY_ID {
        return Ok(parse_id(&string(json).unwrap_or_default())?.encode_to_vec());
    }
    if descriptor.full_name() == "google.protobuf.Duration" {
        return standard(descriptor, json).map_err(|_| Invalid::new(r#"must be a number of seconds such as "1.5s""#));
    }
    if descriptor.package_name() == WELL_KNOWN {
        return standard(descriptor, json);
    }
    if !json.get().starts_with('{') {
        return Err(Invalid::new(format!("must be an object; {}", properties_of(descriptor))));
    }
    let (mut encoded, mut scalars) = (Vec::new(), DynamicMessage::new(descriptor.clone()));
    let mut given: Vec<FieldDescriptor> = Vec::new();
    for (name, json) in object(json)? {
        let field = descriptor.get_field_by_json_name(&name).or_else(|| descriptor.get_field_by_name(&name));
        let field =
            field.ok_or_else(|| Invalid::new(format!("is unknown; {}", properties_of(descriptor))).within(&name))?;
        if json.get() != "null" {
            let read = check_conflicts(&field, &given).and_then(|()| add(&field, json, &mut encoded, &mut scalars));
            read.map_err(|error| error.within(&name))?;
            given.push(field);
        }
    }
    scalars.encode(&mut encoded).map_err(Invalid::new)?;
    Ok(encoded)
}

/// Reads protobuf's standard JSON.
pub(crate) fn standard(descriptor: &MessageDescriptor, json: &RawValue) -> Result<Vec<u8>, Invalid> {
    let mut deserializer = serde_json::Deserializer::from_str(json.get());
    Ok(DynamicMessage::deserialize(descriptor.clone(), &mut deserializer).map_err(Invalid::of_json)?.encode_to_vec())
}

fn properties_of(descriptor: &MessageDescriptor) -> String {
    let names: Vec<String> = descriptor.fields().map(|field| field.json_name().to_owned()).collect();
    format!("{} has: {}", descriptor.name(), names.join(", "))
}

fn check_conflicts(field: &FieldDescriptor, given: &[FieldDescriptor]) -> Result<(), Invalid> {
    if given.contains(field) {
        return Err(Invalid::new("occurs twice"));
    }
    let rival = field.containing_oneof().and_then(|oneof| oneof.fields().find(|other| given.contains(other)));
    rival.map_or(Ok(()), |other| Err(Invalid::new(format!("cannot be combined with {}", other.json_name()))))
}

/// Adds messages to `encoded`, and other values to `scalars`.
fn add(
    field: &FieldDescriptor,
    json: &RawValue,
    encoded: &mut Vec<u8>,
    scalars: &mut DynamicMessage,
) -> Result<(), Invalid> {
    let kind = field.kind();
    let mut put = |message: Vec<u8>| put_message(field.number(), &message, encoded);
    let value = match kind.as_message() {
        Some(pair) if field.is_map() => map(pair, json)?,
        Some(descriptor) => {
            if !field.is_list() {
                put(message(descriptor, json)?);
            } else if descriptor.full_name() == FIELD {
                fields::read(json, Owner::of(field))?.iter().for_each(|field| put(field.encode_to_vec()));
            } else {
                list(json, |json| message(descriptor, json).map(&mut put))?;
            }
            return Ok(());
        }
        None if field.is_list() => Value::List(list(json, |json| single(&kind, json))?),
        None => single(&kind, json)?,
    };
    scalars.try_set_field(field, value).map_err(Invalid::new)
}

fn map(pair: &MessageDescriptor, json: &RawValue) -> Result<Value, Invalid> {
    let (key_kind, value_kind) = (pair.map_entry_key_field().kind(), pair.map_entry_value_field().kind());
    let convert = |name: &str, json| {
        let key = single(&key_kind, &serde_json::value::to_raw_value(name).map_err(Invalid::new)?)?;
        Ok((key.into_map_key().ok_or_else(|| Invalid::new("cannot be a key"))?, single(&value_kind, json)?))
    };
    let properties = object(json)?.into_iter();
    let pairs = properties.map(|(name, json)| convert(&name, json).map_err(|error: Invalid| error.within(&name)));
    Ok(Value::Map(pairs.collect::<Result<_, _>>()?))
}

fn single(kind: &Kind, json: &RawValue) -> Result<Value, Invalid> {
    Ok(match kind {
        Kind::Message(descriptor) => Value::Message(
            DynamicMessage::decode(descriptor.clone(), &message(descriptor, json)?[..]).map_err(Invalid::new)?,
        ),
        Kind::Enum(descriptor) => Value::EnumNumber(enum_number(descriptor, json)?),
        Kind::String => Value::String(string(json)?),
        Kind::Bytes => Value::Bytes(bytes(json)?),
        Kind::Bool => Value::Bool(scalar(json, "true or false")?),
        Kind::Uint32 | Kind::Fixed32 => Value::U32(scalar(json, "a whole number from 0 to 4294967295")?),
        Kind::Uint64 | Kind::Fixed64 => Value::U64(scalar(json, "a whole number of 64 bits that is not negative")?),
        Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => Value::I32(scalar(json, "a whole number of 32 bits")?),
        Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 => Value::I64(scalar(json, "a whole number of 64 bits")?),
        Kind::Float => Value::F32(scalar(json, "a number")?),
        Kind::Double => Value::F64(scalar(json, "a number")?),
    })
}

/// It may be within quotes, as responses have numbers of 64 bits.
fn scalar<T: FromStr>(json: &RawValue, expected: &str) -> Result<T, Invalid> {
    json.get().trim_matches('"').parse().map_err(|_| Invalid::new(format!("must be {expected}")))
}

fn enum_number(descriptor: &EnumDescriptor, json: &RawValue) -> Result<i32, Invalid> {
    let value = match string(json) {
        Ok(name) => descriptor.get_value_by_name(&name),
        Err(_) => json.get().parse().ok().and_then(|number| descriptor.get_value(number)),
    };
    value.map(|value| value.number()).ok_or_else(|| {
        let names: Vec<String> = descriptor.values().map(|value| value.name().to_owned()).collect();
        Invalid::new(format!("must be one of: {}", names.join(", ")))
    })
}
