//! The messages and enums of the public API, as the writers of all languages need them.

use prost_reflect::{DescriptorPool, FieldDescriptor, FileDescriptor};

const COLUMNS: usize = 120;

pub(super) struct Model(DescriptorPool);

pub(super) struct Message {
    pub(super) name: String,
    pub(super) comment: String,
    /// Without the header of a response and the identity of a request, which a library handles itself.
    pub(super) fields: Vec<Field>,
}

pub(super) struct Field {
    pub(super) name: String,
    pub(super) number: u32,
    pub(super) comment: String,
    pub(super) kind: Kind,
    pub(super) presence: Presence,
}

#[derive(PartialEq)]
pub(super) enum Kind {
    Bool,
    U32,
    U64,
    /// A `uint64` whose name ends in `_ms`.
    Milliseconds,
    /// A `uint32` whose name ends in `_s`.
    Seconds,
    Text,
    Bytes,
    Enum(String),
    Message(String),
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Presence {
    Required,
    /// A field with the label `optional`, or a message.
    Optional,
    Repeated,
}

pub(super) struct Enum {
    pub(super) comment: String,
    /// Without the value 0.
    pub(super) values: Vec<Value>,
}

pub(super) struct Value {
    /// In lower case, and without the name of the enum.
    pub(super) name: String,
    pub(super) number: u32,
    pub(super) comment: String,
}

impl Model {
    pub(super) fn compile() -> Self {
        let mut compiler = protox::Compiler::new(["."]).expect("the folder exists");
        compiler.include_source_info(true).open_files(crate::generated::FILES).expect("valid files");
        Self(compiler.descriptor_pool())
    }

    pub(super) fn message(&self, name: &str) -> Message {
        let message = self.0.get_message_by_name(&format!("millstream.v1.{name}")).expect(name);
        let fields = message.fields().filter(|field| !["header", "request"].contains(&field.name()));
        let comment = comment(&message.parent_file(), message.path());
        Message { name: name.to_owned(), comment, fields: fields.map(Field::new).collect() }
    }

    /// A message as a type of Python and Node.js.
    pub(super) fn plain_message(&self, name: &str) -> Message {
        let mut message = self.message(name);
        if name == "ConfigureStreamRequest" {
            // These are arguments of the method.
            message.fields.retain(|field| !["stream", "create_stream"].contains(&&field.name[..]));
        }
        for field in &mut message.fields {
            // Each node sends it, also if it is empty.
            if name == "StreamConfig" && field.name == "retention" {
                field.presence = Presence::Required;
            }
            field.comment = field.comment.replace("StreamConfig", "StreamSettings");
        }
        message
    }

    pub(super) fn enumeration(&self, name: &str) -> Enum {
        let descriptor = self.0.get_enum_by_name(&format!("millstream.v1.{name}")).expect(name);
        let (file, prefix) = (descriptor.parent_file(), snake_case(name) + "_");
        let values = descriptor.values().filter(|value| value.number() != 0).map(|value| Value {
            name: value.name().to_lowercase().replacen(&prefix, "", 1),
            number: value.number().unsigned_abs(),
            comment: comment(&file, value.path()),
        });
        Enum { values: values.collect(), comment: comment(&file, descriptor.path()) }
    }
}

impl Field {
    fn new(field: FieldDescriptor) -> Self {
        use prost_reflect::Kind as Wire;
        let kind = match field.kind() {
            Wire::Bool => Kind::Bool,
            Wire::Uint32 if field.name().ends_with("_s") => Kind::Seconds,
            Wire::Uint32 => Kind::U32,
            Wire::Uint64 if field.name().ends_with("_ms") => Kind::Milliseconds,
            Wire::Uint64 => Kind::U64,
            Wire::String => Kind::Text,
            Wire::Bytes => Kind::Bytes,
            Wire::Enum(it) => Kind::Enum(it.name().to_owned()),
            Wire::Message(it) if it.package_name() == "millstream.v1" && !field.is_map() => {
                Kind::Message(it.name().to_owned())
            }
            _ => panic!("the libraries do not support the type of {}", field.full_name()),
        };
        let is_alternative = field.containing_oneof().is_some_and(|oneof| !oneof.is_synthetic());
        assert!(!is_alternative, "{} is in a oneof, which needs a handwritten type", field.full_name());
        let presence = if field.is_list() {
            Presence::Repeated
        } else if field.supports_presence() {
            Presence::Optional
        } else {
            Presence::Required
        };
        let comment = comment(&field.parent_file(), field.path());
        Self { name: field.name().to_owned(), number: field.number(), comment, kind, presence }
    }

    /// The name in a language whose type for durations determines the unit.
    pub(super) fn name_without_unit(&self) -> &str {
        match self.kind {
            Kind::Milliseconds => self.name.trim_end_matches("_ms"),
            Kind::Seconds => self.name.trim_end_matches("_s"),
            _ => &self.name,
        }
    }
}

/// The comment above an item, as one line. It names the messages of an RPC by the method of the libraries.
fn comment(file: &FileDescriptor, path: &[i32]) -> String {
    let locations = &file.file_descriptor_proto().source_code_info.as_ref().expect("comments").location;
    let location = locations.iter().find(|location| location.path == path).expect("a location");
    let text = location.leading_comments().split_whitespace().collect::<Vec<_>>().join(" ");
    match text.splitn(3, '.').collect::<Vec<_>>()[..] {
        [start, rpc, rest] if start.starts_with("Response of ") => {
            format!("The result of `{}`.{rest}", snake_case(rpc))
        }
        [start, rpc, rest] if start.starts_with("Request of ") => {
            format!("The settings for `{}`.{rest}", snake_case(rpc))
        }
        _ => text,
    }
}

/// Breaks a text into lines that start with `prefix`.
pub(super) fn wrap(prefix: &str, text: &str) -> String {
    let (mut lines, mut line) = (String::new(), prefix.to_owned());
    for word in text.split(' ') {
        if line.len() + word.len() > COLUMNS {
            lines += &format!("{}\n", line.trim_end());
            line = prefix.to_owned();
        }
        line += &format!("{word} ");
    }
    format!("{lines}{}\n", line.trim_end())
}

pub(super) fn snake_case(name: &str) -> String {
    let mut result = String::new();
    for letter in name.chars() {
        if letter.is_uppercase() && !result.is_empty() {
            result.push('_');
        }
        result.push(letter.to_ascii_lowercase());
    }
    result
}

pub(super) fn pascal_case(name: &str) -> String {
    name.split('_').map(|word| word[..1].to_uppercase() + &word[1..]).collect()
}
