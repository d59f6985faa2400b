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
mod wire;
mod write;

use std::collections::BTreeMap;

use bytes::Bytes;
pub use compact::DEPTH_MAX;
pub use invalid::Invalid;
use millstream_proto::v1 as pb;
use prost::Message;
use prost_reflect::{DescriptorPool, DynamicMessage, FieldDescriptor, MessageDescriptor};
use serde_json::value::RawValue;
pub use values::{id_text, parse_id};

const PACKAGE: &str = "millstream.v1";
const IDENTITY: &str = "millstream.v1.RequestIdentity";
/// Each object of the standard form takes some 700 bytes. A batch may have 10,000 operations with 100,000 ids.
const STANDARD_OBJECTS_MAX: usize = 150_000;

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
        let encoded = match format {
            Format::Protobuf => body,
            Format::Standard => read::standard(&self.input, &compact_json(&body, STANDARD_OBJECTS_MAX)?)?.into(),
            Format::Text => read::message(&self.input, &compact_json(&body, usize::MAX)?)?.into(),
        };
        match key {
            Some(key) => self.with_request_key(encoded, key),
            None => Ok(encoded),
        }
    }

    /// A read has no request key, and needs none.
    fn with_request_key(&self, request: Bytes, key: &str) -> Result<Bytes, Invalid> {
        let is_identity =
            |field: &FieldDescriptor| field.kind().as_message().is_some_and(|it| it.full_name() == IDENTITY);
        let Some(field) = self.input.fields().find(is_identity) else { return Ok(request) };
        for part in wire::parts(request.clone()) {
            if part?.number == field.number() {
                return Err(Invalid::new("cannot be combined with the header Idempotency-Key").within(field.name()));
            }
        }
        let identity = pb::RequestIdentity { key: key.to_owned(), ..Default::default() };
        let mut request = Vec::from(request);
        wire::put_message(field.number(), &identity.encode_to_vec(), &mut request);
        Ok(request.into())
    }

    /// Converts a response from protobuf.
    pub fn response(&self, format: Format, encoded: Bytes) -> Result<Bytes, Invalid> {
        let json = match format {
            Format::Protobuf => return Ok(encoded),
            Format::Standard => {
                serde_json::to_vec(&DynamicMessage::decode(self.output.clone(), encoded).map_err(Invalid::new)?)
            }
            Format::Text => serde_json::to_vec(&write::AsText(&self.output, encoded)),
        };
        let mut json = json.map_err(Invalid::new)?;
        // A shell's prompt then begins on a new line.
        json.push(b'\n');
        Ok(json.into())
    }
}

/// An entry in [`Format::Text`], on one line.
pub fn entry_as_text(entry: &pb::Entry) -> Result<String, Invalid> {
    let fields = serde_json::to_string(&fields::AsText(&entry.fields, fields::Owner::Entry)).map_err(Invalid::new)?;
    Ok(format!(r#"{{"id":"{}","fields":{fields}}}"#, id_text(entry.id.unwrap_or_default())))
}

/// Checks a body, and removes its white space. An empty body is an empty object.
fn compact_json(body: &[u8], objects_max: usize) -> Result<Box<RawValue>, Invalid> {
    let (text, _, has_errors) = encoding_rs::UTF_8.decode(body);
    if has_errors {
        return Err(Invalid::new(r#"is not UTF-8; write other bytes as {"$base64": "..."}"#));
    }
    // Braces in strings count too, but this form has base64 for all values.
    if objects_max < text.len() && objects_max < text.matches('{').count() {
        return Err(Invalid::new(format!("has more than {objects_max} objects")));
    }
    compact::compact(if text.trim().is_empty() { "{}" } else { &text })
}
