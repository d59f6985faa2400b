//! Converts the calls of `millstream.v1` between JSON and protobuf. It follows the descriptors, so a new call or field needs no code.
//!
//! Protobuf's standard JSON has base64 for all bytes. [`Format::Text`] differs from it in three types:
//!
//! - Bytes are a string, or `{"$base64": "…"}` if they are not UTF-8.
//! - An id is `"1-0"`.
//! - The fields of an entry are an object, as in the libraries: see `fields`.

mod compact;
mod fields;
mod invalid;
mod read;
#[cfg(test)]
mod tests;
mod values;
mod write;

use std::collections::BTreeMap;

use bytes::Bytes;
pub use compact::DEPTH_MAX;
pub use invalid::Invalid;
use millstream_proto::v1 as pb;
use prost::Message;
use prost_reflect::{DescriptorPool, DynamicMessage, MessageDescriptor, ReflectMessage, Value};
use serde_json::value::RawValue;
pub use values::{id_text, parse_id};

const PACKAGE: &str = "millstream.v1";

/// The form of a request and of its response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// JSON for people.
    Text,
    /// Protobuf's standard JSON, for generated clients.
    Standard,
    Protobuf,
}

/// A call of the API.
#[derive(Debug, Clone)]
pub struct Method {
    input: MessageDescriptor,
    output: MessageDescriptor,
    /// It has one request and one response.
    pub is_unary: bool,
}

/// All calls by their paths, such as `/millstream.v1.StreamService/Append`.
pub fn methods() -> Result<BTreeMap<String, Method>, String> {
    let pool = DescriptorPool::decode(millstream_proto::DESCRIPTORS).map_err(|error| error.to_string())?;
    let mut methods = BTreeMap::new();
    for service in pool.services().filter(|service| service.package_name() == PACKAGE) {
        for method in service.methods() {
            let is_unary = !method.is_client_streaming() && !method.is_server_streaming();
            let path = format!("/{}/{}", service.full_name(), method.name());
            methods.insert(path, Method { input: method.input(), output: method.output(), is_unary });
        }
    }
    Ok(methods)
}

impl Method {
    /// The request in protobuf. `key` becomes its request key, if the call has one.
    pub fn request(&self, format: Format, body: Bytes, key: Option<&str>) -> Result<Bytes, Invalid> {
        let mut message = match format {
            Format::Protobuf if key.is_none() => return Ok(body),
            Format::Protobuf => DynamicMessage::decode(self.input.clone(), body).map_err(Invalid::new)?,
            Format::Standard => {
                let json = compact_json(&body)?;
                let mut deserializer = serde_json::Deserializer::from_str(json.get());
                DynamicMessage::deserialize(self.input.clone(), &mut deserializer).map_err(Invalid::of_json)?
            }
            Format::Text => read::message(&self.input, &compact_json(&body)?)?,
        };
        if let Some(key) = key {
            set_request_key(&mut message, key)?;
        }
        Ok(message.encode_to_vec().into())
    }

    /// Converts a response from protobuf.
    pub fn response(&self, format: Format, encoded: Bytes) -> Result<Bytes, Invalid> {
        if format == Format::Protobuf {
            return Ok(encoded);
        }
        let message = DynamicMessage::decode(self.output.clone(), encoded).map_err(Invalid::new)?;
        let json = match format {
            Format::Text => serde_json::to_vec(&write::AsText(&message)),
            _ => serde_json::to_vec(&message),
        };
        let mut json = json.map_err(Invalid::new)?;
        // A shell's prompt then begins on a new line.
        json.push(b'\n');
        Ok(json.into())
    }
}

/// An entry in [`Format::Text`], on one line.
pub fn entry_as_text(entry: &pb::Entry) -> Result<String, Invalid> {
    let pairs = entry.fields.iter().map(|field| (field.name.clone(), field.value.clone())).collect();
    let fields = serde_json::to_string(&fields::AsText(pairs)).map_err(Invalid::new)?;
    Ok(format!(r#"{{"id":"{}","fields":{fields}}}"#, id_text(entry.id.unwrap_or_default())))
}

/// Checks a body, and removes its white space. An empty body is an empty object.
fn compact_json(body: &[u8]) -> Result<Box<RawValue>, Invalid> {
    let (text, _, has_errors) = encoding_rs::UTF_8.decode(body);
    if has_errors {
        return Err(Invalid::new(r#"is not UTF-8; write other bytes as {"$base64": "..."}"#));
    }
    compact::compact(if text.trim().is_empty() { "{}" } else { &text })
}

/// A read has no request key, and needs none.
fn set_request_key(message: &mut DynamicMessage, key: &str) -> Result<(), Invalid> {
    let is_identity = |descriptor: &MessageDescriptor| descriptor.full_name() == "millstream.v1.RequestIdentity";
    let identities = message.descriptor().fields().find_map(|field| {
        let descriptor = field.kind().as_message().filter(|descriptor| is_identity(descriptor))?.clone();
        Some((field, descriptor))
    });
    let Some((field, descriptor)) = identities else { return Ok(()) };
    if message.has_field(&field) {
        return Err(Invalid::new("cannot be combined with the header Idempotency-Key").within(field.name()));
    }
    let mut identity = DynamicMessage::new(descriptor);
    identity.try_set_field_by_name("key", Value::String(key.to_owned())).map_err(Invalid::new)?;
    message.try_set_field(&field, Value::Message(identity)).map_err(Invalid::new)
}
