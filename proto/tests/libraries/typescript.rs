//! Writes interfaces. `settings.ts` converts them at run time, by the descriptors of the messages.

use super::model::{Kind, Model, Presence, pascal_case, wrap};

/// Pairs of message and interface. Other messages in their fields become types without a name.
const INTERFACES: [(&str, &str); 11] = [
    ("Capacity", "Capacity"),
    ("Policy", "Policy"),
    ("GetPolicyResponse", "PolicyInfo"),
    ("Retention", "Retention"),
    ("StreamConfig", "StreamSettings"),
    ("ConfigureStreamRequest", "StreamChanges"),
    ("Tombstone", "Tombstone"),
    ("Compaction", "Compaction"),
    ("GetCompactionResponse", "CompactionInfo"),
    ("OffloadLimits", "OffloadLimits"),
    ("Defaults", "Defaults"),
];

pub(super) fn types(model: &Model) -> String {
    let mut code = "import type { Condition, EntryId } from './types.js';\n".to_owned();
    code += &references(model);
    for (message, name) in INTERFACES {
        let comment = doc("", &model.message(message).comment);
        code += &format!("\n{comment}export interface {name} {}\n", object(model, message, ""));
    }
    code
}

fn references(model: &Model) -> String {
    let source = model.enumeration("References");
    let mut code = format!("\n{}export type References =", doc("", &source.comment));
    for value in &source.values {
        code += &format!("\n{}  | '{}'", doc("  ", &value.comment), value.name);
    }
    code + ";\n"
}

fn object(model: &Model, message: &str, outer_indent: &str) -> String {
    let indent = format!("{outer_indent}  ");
    let mut code = "{\n".to_owned();
    for field in model.plain_message(message).fields {
        let kind = match &field.kind {
            Kind::Bool => "boolean".to_owned(),
            Kind::U32 | Kind::U64 | Kind::Milliseconds | Kind::Seconds => "number".to_owned(),
            Kind::Text | Kind::Bytes => "string".to_owned(),
            Kind::Message(inner) if inner == "FieldCondition" => "Condition".to_owned(),
            Kind::Message(inner) if inner == "EntryId" => inner.clone(),
            Kind::Message(inner) => match INTERFACES.iter().find(|(message, _)| message == inner) {
                Some((_, name)) => (*name).to_owned(),
                None => object(model, inner, &indent),
            },
            Kind::Enum(inner) if inner == "References" => inner.clone(),
            Kind::Enum(inner) => panic!("the Node.js library has no type for {inner}"),
        };
        let name = camel_case(&field.name);
        code += &doc(&indent, &field.comment);
        code += &match field.presence {
            // An enum has a default.
            Presence::Required if matches!(field.kind, Kind::Enum(_)) => format!("{indent}{name}?: {kind};\n"),
            Presence::Required => format!("{indent}{name}: {kind};\n"),
            Presence::Optional => format!("{indent}{name}?: {kind};\n"),
            Presence::Repeated => format!("{indent}{name}?: readonly {kind}[];\n"),
        };
    }
    format!("{code}{outer_indent}}}")
}

fn doc(indent: &str, comment: &str) -> String {
    // Every second part is a name between backticks.
    let mut parts: Vec<_> = comment.split('`').map(str::to_owned).collect();
    for name in parts.iter_mut().skip(1).step_by(2) {
        *name = camel_case(name);
    }
    let text = parts.join("`").replace("GetStreamResponse", "StreamInfo");
    let short = wrap(indent, &format!("/** {text} */"));
    if short.lines().count() == 1 {
        return short;
    }
    format!("{indent}/**\n{}{indent} */\n", wrap(&format!("{indent} * "), &text))
}

fn camel_case(name: &str) -> String {
    match name.split_once('_') {
        Some((first, rest)) => format!("{first}{}", pascal_case(rest)),
        None => name.to_owned(),
    }
}
