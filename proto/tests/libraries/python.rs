//! Writes dataclasses. `_convert.py` converts them at run time, by the descriptors of the messages.

use super::model::{Field, Kind, Message, Model, Presence, wrap};

/// The messages in their fields get classes, too.
const ROOTS: [&str; 6] =
    ["Capacity", "GetPolicyResponse", "StreamConfig", "ConfigureStreamRequest", "Defaults", "GetCompactionResponse"];
/// The messages whose classes are handwritten.
const HANDWRITTEN: [&str; 2] = ["EntryId", "FieldCondition"];
/// The released classes that take positional arguments.
const POSITIONAL: [&str; 3] = ["Backoff", "CircuitBreaker", "RateLimit"];
/// The fields of `PolicyInfo` with higher numbers were added after its release, so they have defaults.
const POLICY_INFO_REQUIRED_MAX: u32 = 12;

pub(super) fn types(model: &Model) -> String {
    let classes: Vec<_> = messages(model).iter().map(class).collect();
    format!("\n{}\n\n{}", references(model), classes.join("\n\n"))
}

fn references(model: &Model) -> String {
    let source = model.enumeration("References");
    let mut code = format!("class References(Enum):\n{}\n", docstring(&source.comment));
    for value in &source.values {
        code += &format!("    {} = {}\n{}", value.name.to_uppercase(), value.number, docstring(&value.comment));
    }
    code
}

pub(super) fn exports(model: &Model) -> String {
    let (mut imports, mut all) = (String::new(), String::new());
    let messages = messages(model);
    for name in messages.iter().map(|message| class_name(&message.name)).chain(["References"]) {
        imports += &format!("    {name},\n");
        all += &format!("    \"{name}\",\n");
    }
    format!("from ._types import (\n{imports})\n\n__all__ += [\n{all}]\n")
}

/// Each message follows those that it contains.
fn messages(model: &Model) -> Vec<Message> {
    fn visit(model: &Model, name: &str, found: &mut Vec<Message>) {
        if HANDWRITTEN.contains(&name) || found.iter().any(|message| message.name == name) {
            return;
        }
        let message = model.plain_message(name);
        for field in &message.fields {
            if let Kind::Message(inner) = &field.kind {
                visit(model, inner, found);
            }
        }
        found.push(message);
    }
    let mut found = Vec::new();
    for name in ROOTS {
        visit(model, name, &mut found);
    }
    found
}

fn class_name(message: &str) -> &str {
    match message {
        "ConfigureStreamRequest" => "StreamChanges",
        "FieldCondition" => "Condition",
        "GetCompactionResponse" => "CompactionInfo",
        "GetPolicyResponse" => "PolicyInfo",
        "StreamConfig" => "StreamSettings",
        other => other,
    }
}

fn class(message: &Message) -> String {
    let name = class_name(&message.name);
    let keywords = if POSITIONAL.contains(&name) { "" } else { ", kw_only=True" };
    let mut code = format!("@dataclass(frozen=True{keywords})\nclass {name}:\n{}\n", docstring(&message.comment));
    for field in &message.fields {
        let (annotation, note) = match &field.kind {
            Kind::Bool => ("bool", ""),
            Kind::U32 | Kind::U64 | Kind::Seconds => ("int", ""),
            Kind::Milliseconds => ("float", " In seconds."),
            Kind::Text => ("str", ""),
            Kind::Bytes => ("str | bytes", " Returned as text if it is UTF-8."),
            Kind::Message(inner) if inner == "EntryId" => ("EntryId | str", " Returned as an EntryId."),
            Kind::Message(inner) => (class_name(inner), ""),
            // None stands for UNSPECIFIED.
            Kind::Enum(inner) if inner == "References" => ("References | None", ""),
            Kind::Enum(inner) => panic!("the Python library has no type for {inner}"),
        };
        let (annotation, note) = match field.presence {
            Presence::Required => (annotation.to_owned(), note),
            Presence::Optional => (format!("{annotation} | None"), note),
            Presence::Repeated => (format!("Sequence[{annotation}]"), " Returned as a tuple."),
        };
        code += &format!("    {}: {annotation}{}\n", field.name_without_unit(), default(name, field));
        code += &docstring(&format!("{}{note}", field.comment));
    }
    code
}

fn default(class: &str, field: &Field) -> &'static str {
    match (class, field.presence, &field.kind) {
        ("RateLimit", _, _) if field.name == "period_ms" => " = 1.0",
        ("PolicyInfo", _, _) if field.number <= POLICY_INFO_REQUIRED_MAX => "",
        ("PolicyInfo", Presence::Required, Kind::Bool) => " = False",
        ("PolicyInfo", Presence::Required, Kind::Text | Kind::Bytes) => " = \"\"",
        ("PolicyInfo", Presence::Required, _) => " = 0",
        (_, Presence::Required, Kind::Enum(_)) => " = None",
        (_, Presence::Required, _) => "",
        (_, Presence::Optional, _) => " = None",
        (_, Presence::Repeated, _) => " = ()",
    }
}

fn docstring(comment: &str) -> String {
    let text = comment.replace("Absent", "None").replace("_ms`", "`");
    wrap("    ", &format!("\"\"\"{}\"\"\"", text.replace("GetStreamResponse.bytes", "StreamInfo.size")))
}
