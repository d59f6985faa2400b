//! Writes structs, enums, builder methods and conversions.

use std::collections::BTreeSet;
use std::io::Write;
use std::process::{Command, Stdio};

use super::model::{Field, Kind, Model, Presence, pascal_case, wrap};
use super::rust_types::{HANDWRITTEN, HANDWRITTEN_SETTERS, STRUCTS, Struct, result, setting};

pub(super) fn types(model: &Model) -> String {
    let mut code = format!(
        "use std::time::Duration;\n\nuse bytes::Bytes;\nuse millstream_proto::v1 as pb;\n\n\
         use crate::types::{{Response, from_seconds, ms, seconds}};\nuse crate::{{ConfigureStream, References, Removal, {}}};\n\n",
        HANDWRITTEN.join(", ")
    );
    let mut written = BTreeSet::new();
    for row in STRUCTS {
        code += &structure(model, *row, &mut written);
    }
    code += &configure_stream(model, &mut written);
    code += &policy_option(model);
    code += &named_enum(model, "Finding");
    code += &named_enum(model, "GroupHealth");
    rustfmt(&code)
}

/// A field as a member of a struct.
struct Member {
    field: Field,
    name: String,
    /// The type of one value.
    element: String,
    /// The functions that convert one value from and to its form in a message, if the forms differ.
    conversions: Option<(String, String)>,
    /// Unlike the field, a message in a result is usually required.
    presence: Presence,
}

fn members(model: &Model, row: Struct) -> Vec<Member> {
    let mut fields = model.message(row.message).fields;
    fields.retain(|field| row.last_field.is_none_or(|last| field.number <= last));
    fields.sort_by_key(|field| field.name == "receipt");
    fields.into_iter().map(|field| Member::new(row, field)).collect()
}

impl Member {
    fn new(row: Struct, field: Field) -> Self {
        let mut presence = field.presence;
        let (element, conversions) = match &field.kind {
            Kind::Bool => ("bool", None),
            Kind::Seconds if row.has_durations => ("Duration", Some(("from_seconds".into(), "seconds".into()))),
            Kind::U32 | Kind::Seconds => ("u32", None),
            Kind::Milliseconds if row.has_durations => {
                ("Duration", Some(("Duration::from_millis".into(), "ms".into())))
            }
            Kind::U64 | Kind::Milliseconds => ("u64", None),
            Kind::Text => ("String", None),
            Kind::Bytes => ("Bytes", None),
            Kind::Enum(name) => (&name[..], Some((format!("{name}::from_number"), format!("{name}::into_number")))),
            Kind::Message(message) => {
                if presence == Presence::Optional && !row.is_setting && !row.optional.contains(&&field.name[..]) {
                    presence = Presence::Required;
                }
                let name = STRUCTS.iter().find(|row| row.message == message).map_or(&message[..], |row| row.name);
                (name, Some((format!("{name}::from_message"), format!("{name}::into_message"))))
            }
        };
        let name = if row.has_durations { field.name_without_unit() } else { &field.name };
        Self { name: name.to_owned(), element: element.to_owned(), conversions, presence, field }
    }

    /// Applies a function to each value in the expression `value`.
    fn map(&self, value: &str, function: Option<&String>) -> String {
        match (function, self.presence) {
            (None, _) => value.to_owned(),
            (Some(function), Presence::Optional) => format!("{value}.map({function})"),
            (Some(function), Presence::Repeated) => format!("{value}.into_iter().map({function}).collect()"),
            (Some(function), Presence::Required) if self.field.presence == Presence::Optional => {
                format!("{function}({value}.unwrap_or_default())")
            }
            (Some(function), Presence::Required) => format!("{function}({value})"),
        }
    }

    /// A parameter for one value, and the expression that turns it into that value.
    fn parameter(&self) -> (String, String) {
        let Self { name, element, .. } = self;
        match self.field.kind {
            Kind::Text | Kind::Bytes => (format!("{name}: impl Into<{element}>"), format!("{name}.into()")),
            _ => (format!("{name}: {element}"), name.clone()),
        }
    }

    /// A builder method that stores `value` in `place`. It is empty if the method is handwritten.
    fn setter(&self, row: Struct, doc: &str, place: &str, value: &str) -> String {
        if HANDWRITTEN_SETTERS.contains(&&format!("{}.{}", row.message, self.field.name)[..]) {
            return String::new();
        }
        let statement = match self.presence {
            Presence::Required => format!("{place} = {value}"),
            Presence::Optional => format!("{place} = Some({value})"),
            Presence::Repeated => format!("{place}.push({value})"),
        };
        format!("{doc}pub fn {}(mut self, {}) -> Self {{ {statement}; self }}\n\n", self.name, self.parameter().0)
    }
}

fn structure(model: &Model, row: Struct, written: &mut BTreeSet<String>) -> String {
    let Struct { message, name, .. } = row;
    let members = members(model, row);
    let (mut declarations, mut received, mut sent) = (String::new(), String::new(), String::new());
    for member in &members {
        let Member { field, name, element, .. } = member;
        declarations += &doc("    ", &field.comment);
        declarations += &match member.presence {
            Presence::Required => format!("pub {name}: {element},\n"),
            Presence::Optional => format!("pub {name}: Option<{element}>,\n"),
            Presence::Repeated => format!("pub {name}: Vec<{element}>,\n"),
        };
        let (from, into) = member.conversions.clone().unzip();
        received += &format!("{name}: {},", member.map(&format!("message.{}", field.name), from.as_ref()));
        sent += &format!("{}: {},", field.name, member.map(&format!("self.{name}"), into.as_ref()));
    }
    let whole = model.message(message);
    if members.len() < whole.fields.len() {
        sent += "..Default::default()";
    }

    let copy = if row.is_copy { "Copy, " } else { "" };
    let default = if row.is_default { ", Default" } else { "" };
    let mut code = format!("{}#[derive(Debug, Clone, {copy}PartialEq, Eq{default})]\n", doc("", &whole.comment));
    if row.last_field.is_none() {
        code += "#[non_exhaustive]\n";
    }
    code += &format!("pub struct {name} {{\n{declarations}}}\n\nimpl {name} {{\n");
    if row.is_setting && row.last_field.is_none() {
        code += &builder(row, &members);
    }
    if row.is_setting {
        code += &format!("pub(crate) fn into_message(self) -> pb::{message} {{ pb::{message} {{ {sent} }} }}\n\n");
    }
    code += &format!("pub(crate) fn from_message(message: pb::{message}) -> Self {{ Self {{ {received} }} }}\n}}\n\n");
    if message.ends_with("Response") {
        code += &format!(
            "impl Response for pb::{message} {{
                type Value = {name};\n
                fn value(self) -> {name} {{ {name}::from_message(self) }}
            }}\n\n"
        );
    }
    code + &inner_structures(model, row, &members, written)
}

/// The structs for the messages in these members that have no row of their own.
fn inner_structures(model: &Model, outer: Struct, members: &[Member], written: &mut BTreeSet<String>) -> String {
    let mut code = String::new();
    for member in members {
        if let Kind::Message(name) = &member.field.kind
            && !HANDWRITTEN.contains(&&name[..])
            && !STRUCTS.iter().any(|row| row.message == name)
            && written.insert(name.clone())
        {
            let Struct { is_setting, has_durations, is_copy, .. } = outer;
            let row = Struct { is_setting, has_durations, is_copy, ..result(name, name) };
            code += &structure(model, Struct { is_default: true, ..row }, written);
        }
    }
    code
}

/// `new` takes the required members, and each other one has a method.
fn builder(row: Struct, members: &[Member]) -> String {
    let (mut parameters, mut values, mut setters) = (String::new(), String::new(), String::new());
    for member in members {
        let (name, (parameter, value)) = (&member.name, member.parameter());
        let (initial, verb) = match member.presence {
            Presence::Required => {
                parameters += &format!("{parameter},");
                values += &format!("{name}: {value},");
                continue;
            }
            Presence::Optional => ("None", "Sets"),
            Presence::Repeated => ("Vec::new()", "Adds to"),
        };
        values += &format!("{name}: {initial},");
        let doc = format!("/// {verb} [`{name}`](field@Self::{name}).\n");
        setters += &member.setter(row, &doc, &format!("self.{name}"), &value);
    }
    format!(
        "/// Creates the settings. Those that have no parameter here are unset.\npub fn new({parameters}) -> Self {{ Self {{ {values} }} }}\n\n{setters}"
    )
}

fn configure_stream(model: &Model, written: &mut BTreeSet<String>) -> String {
    let row = setting("ConfigureStreamRequest", "ConfigureStream");
    let members = members(model, row);
    let mut setters = String::new();
    for member in &members {
        let (_, mut value) = member.parameter();
        if let Some((_, into)) = &member.conversions {
            value = format!("{into}({value})");
        }
        let place = format!("self.0.{}", member.field.name);
        setters += &member.setter(row, &doc("    ", &member.field.comment), &place, &value);
    }
    format!("impl ConfigureStream {{\n{setters}}}\n\n{}", inner_structures(model, row, &members, written))
}

fn policy_option(model: &Model) -> String {
    let (mut variants, mut arms, mut tests) = (String::new(), String::new(), String::new());
    for (value, field) in model.enumeration("PolicyOption").values.iter().zip(model.message("Policy").fields) {
        let (variant, name) = (pascal_case(&value.name), field.name_without_unit());
        variants += &format!("/// [`Policy::{name}`](field@Policy::{name}).\n{variant},\n");
        arms += &format!("Self::{variant} => pb::PolicyOption::{variant},\n");
        let is_set = match field.presence {
            Presence::Repeated => format!("!self.{name}.is_empty()"),
            _ => format!("self.{name}.is_some()"),
        };
        tests += &format!("if {is_set} {{ options.push(PolicyOption::{variant}); }}\n");
    }
    format!(
        "/// Names a field of [`Policy`].
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
        #[non_exhaustive]
        pub enum PolicyOption {{\n{variants}}}\n
        impl PolicyOption {{
            pub(crate) fn message(self) -> pb::PolicyOption {{ match self {{ {arms} }} }}
        }}\n
        impl Policy {{
            /// The options that are set.
            pub fn options(&self) -> Vec<PolicyOption> {{ let mut options = Vec::new(); {tests} options }}
        }}\n\n"
    )
}

/// An enum in results, with a name for each variant.
fn named_enum(model: &Model, name: &str) -> String {
    let source = model.enumeration(name);
    let (mut variants, mut names, mut arms) = (String::new(), String::new(), String::new());
    for value in &source.values {
        let variant = pascal_case(&value.name);
        variants += &format!("{}{variant},\n", doc("    ", &value.comment));
        names += &format!("Self::{variant} => \"{}\",\n", value.name);
        arms += &format!("pb::{name}::{variant} => Self::{variant},\n");
    }
    doc("", &source.comment)
        + &format!(
            "#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
            #[non_exhaustive]
            pub enum {name} {{
                /// A value of a newer server that this version does not know.
                #[default]
                Unknown,\n{variants}
            }}\n
            impl {name} {{
                /// The name of the variant in snake case. It does not change between versions.
                pub fn name(self) -> &'static str {{ match self {{ Self::Unknown => \"unknown\", {names} }} }}\n
                fn from_number(number: i32) -> Self {{ pb::{name}::try_from(number).unwrap_or_default().into() }}
            }}\n
            impl From<pb::{name}> for {name} {{
                fn from(value: pb::{name}) -> Self {{
                    match value {{ pb::{name}::Unspecified => Self::Unknown, {arms} }}
                }}
            }}\n\n"
        )
}

/// A comment with the names of this library.
fn doc(indent: &str, comment: &str) -> String {
    let mut text = comment.replace("Absent", "`None`");
    for row in STRUCTS {
        text = text.replace(row.message, row.name);
    }
    if let Some((method, rest)) = text.strip_prefix("The result of `").and_then(|text| text.split_once('`')) {
        text = format!("The result of [`{method}`](crate::Client::{method}){rest}");
    }
    wrap(&format!("{indent}/// "), &text)
}

fn rustfmt(code: &str) -> String {
    let mut command = Command::new("rustfmt");
    command.args(["--edition=2024", "--config=use_field_init_shorthand=true"]);
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("rustfmt is installed");
    child.stdin.take().expect("piped").write_all(code.as_bytes()).expect("written");
    let output = child.wait_with_output().expect("rustfmt ends");
    assert!(output.status.success(), "the generated code is not valid Rust");
    String::from_utf8(output.stdout).expect("UTF-8")
}
