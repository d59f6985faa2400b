//! Writes dataclasses. `_convert.py` converts them at run time, by the descriptors of the messages.

use super::model::{Field, Kind, Message, Model, Presence, wrap};

/// The messages in their fields get classes, too.
const ROOTS: [&str; 2] = ["Capacity", "GetPolicyResponse"];
/// The released classes that take positional arguments.
const POSITIONAL: [&str; 3] = ["Backoff", "CircuitBreaker", "RateLimit"];
/// The fields of `PolicyInfo` with higher numbers were added after its release, so they have defaults.
const POLICY_INFO_REQUIRED_MAX: u32 = 12;

pub(super) fn types(model: &Model) -> String {
    let classes: Vec<_> = messages(model).iter().map(class).collect();
    format!("\n{}", classes.join("\n\n"))
}

pub(super) fn exports(model: &Model) -> String {
    let (mut imports, mut all) = (String::new(), String::new());
    for message in messages(model) {
        imports += &format!("    {},\n", class_name(&message.name));
        all += &format!("    \"{}\",\n", class_name(&message.name));
    }
    format!("from ._types import (\n{imports})\n\n__all__ += [\n{all}]\n")
}

/// Each message follows those that it contains.
fn messages(model: &Model) -> Vec<Message> {
    fn visit(model: &Model, name: &str, found: &mut Vec<Message>) {
        // `Condition` is handwritten.
        if name == "FieldCondition" || found.iter().any(|message| message.name == name) {
            return;
        }
        let message = model.message(name);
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
        "FieldCondition" => "Condition",
        "GetPolicyResponse" => "PolicyInfo",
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
            Kind::U32 | Kind::U64 => ("int", ""),
            Kind::Milliseconds => ("float", " In seconds."),
            Kind::Text => ("str", ""),
            Kind::Bytes => ("str | bytes", " Returned as text if it is UTF-8."),
            Kind::Message(inner) => (class_name(inner), ""),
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
        (_, Presence::Required, _) => "",
        (_, Presence::Optional, _) => " = None",
        (_, Presence::Repeated, _) => " = ()",
    }
}

fn docstring(comment: &str) -> String {
    wrap("    ", &format!("\"\"\"{}\"\"\"", comment.replace("Absent", "None").replace("_ms`", "`")))
}
