//! Writes structs. `convert.go` converts them at run time, by their tags and the descriptors of the messages.

use super::model::{Field, Kind, Model, Presence, pascal_case, wrap};

/// Pairs of message and struct.
const STRUCTS: [(&str, &str); 15] = [
    ("Policy", "Policy"),
    ("Backoff", "Backoff"),
    ("CircuitBreaker", "CircuitBreaker"),
    ("RateLimit", "RateLimit"),
    ("GetPolicyResponse", "PolicyInfo"),
    ("Retention", "Retention"),
    ("StreamConfig", "StreamSettings"),
    ("ConfigureStreamRequest", "StreamChanges"),
    ("Capacity", "Capacity"),
    ("GetCapacityResponse", "CapacityInfo"),
    ("Tombstone", "Tombstone"),
    ("Compaction", "Compaction"),
    ("GetCompactionResponse", "CompactionInfo"),
    ("OffloadLimits", "OffloadLimits"),
    ("Defaults", "Defaults"),
];

/// In other optional numbers, 0 is not valid and so stands for an absent value. These need a pointer.
const MAY_BE_ZERO: [&str; 4] =
    ["Retention.max_length", "Retention.max_bytes", "OffloadLimits.max_age_ms", "OffloadLimits.max_bytes"];

pub(super) fn types(model: &Model) -> String {
    let references = model.enumeration("References");
    let mut code = format!("{}type References int32\n\nconst (", doc("", &references.comment));
    for value in &references.values {
        let name = pascal_case(&value.name);
        code += &format!("\n{}\tReferences{name} References = {}\n", doc("\t", &value.comment), value.number);
    }
    code += ")\n";
    for (message, name) in STRUCTS {
        let message = model.plain_message(message);
        // With an empty line between two fields, gofmt does not align them.
        let members: Vec<_> = message.fields.iter().map(|field| member(&message.name, field)).collect();
        code += &format!("\n{}type {name} struct {{\n{}}}\n", doc("", &message.comment), members.join("\n"));
    }
    code
}

fn member(message: &str, field: &Field) -> String {
    let element = match &field.kind {
        Kind::Bool => "bool",
        Kind::U32 | Kind::U64 => "int64",
        Kind::Milliseconds | Kind::Seconds => "time.Duration",
        Kind::Text | Kind::Bytes => "string",
        Kind::Message(inner) if inner == "EntryId" => "ID",
        Kind::Message(inner) if inner == "FieldCondition" => "Condition",
        Kind::Message(inner) => STRUCTS.iter().find(|(message, _)| message == inner).expect("a struct").1,
        Kind::Enum(inner) if inner == "References" => inner,
        Kind::Enum(inner) => panic!("the Go library has no type for {inner}"),
    };
    let is_struct = matches!(field.kind, Kind::Message(_)) && element != "ID";
    let prefix = match field.presence {
        Presence::Repeated => "[]",
        Presence::Optional if is_struct || MAY_BE_ZERO.contains(&&format!("{message}.{}", field.name)[..]) => "*",
        Presence::Optional | Presence::Required => "",
    };
    let comment = field.comment.replace("Absent", if prefix == "*" { "Nil" } else { "Zero" });
    format!(
        "{}\t{} {prefix}{element} `pb:\"{}\"`\n",
        doc("\t", &comment),
        go_name(field.name_without_unit()),
        field.name
    )
}

fn go_name(name: &str) -> String {
    let name = pascal_case(name);
    name.strip_suffix("Id").map_or(name.clone(), |start| format!("{start}ID"))
}

fn doc(indent: &str, comment: &str) -> String {
    // Every second part is a name between backticks.
    let mut parts: Vec<_> = comment.split('`').map(str::to_owned).collect();
    for name in parts.iter_mut().skip(1).step_by(2).filter(|name| name.starts_with(char::is_alphabetic)) {
        *name = go_name(name.trim_end_matches("_ms"));
    }
    wrap(&format!("{indent}// "), &parts.concat().replace("GetStreamResponse.bytes", "StreamInfo.Bytes"))
}
