//! Parses one line of JSON as an entry.
//!
//! The line is an object whose members are the fields, or an entry as printed by this command line. Nothing is lost:
//! numbers keep their text, and a repeated name becomes two fields.

use std::fmt;

use base64::Engine;
use bytes::Bytes;
use millstream_client::EntryId;
use serde::de::{Deserialize, Deserializer, MapAccess, Visitor};
use serde_json::value::RawValue;

/// The key for bytes that are not UTF-8.
const BASE64: &str = "$base64";

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Record {
    /// The id, if the line is a printed entry.
    pub(crate) id: Option<EntryId>,
    /// In their order.
    pub(crate) fields: Vec<(Bytes, Bytes)>,
}

impl Record {
    /// The error says what is wrong with the line.
    pub(crate) fn parse(line: &str) -> Result<Self, String> {
        let Members(members) = serde_json::from_str(line).map_err(|error| not_an_object(line, &error))?;
        if let Some(printed) = printed_entry(&members) {
            return printed;
        }
        let field = |(name, value): (String, &RawValue)| {
            let value = field_value(value.get()).map_err(|problem| format!("field {name:?}: {problem}"))?;
            Ok((name.into(), value))
        };
        Ok(Self { id: None, fields: members.into_iter().map(field).collect::<Result<_, String>>()? })
    }
}

pub(crate) const JSON_ARRAY: &str = "a JSON array: one object per line is expected, as `jq -c '.[]'` writes them";

/// Explains the error, with a hint for common causes.
fn not_an_object(line: &str, error: &serde_json::Error) -> String {
    if line.trim_start().starts_with('[') {
        return JSON_ARRAY.to_owned();
    }
    // The caller adds the line number in the file.
    let problem = error.to_string().replace(" at line 1 column ", " at column ");
    let hint = if line.trim_end().contains('\r') { "; lines must end with a line feed" } else { "" };
    format!("not a JSON object: {problem}{hint}")
}

/// The entry, if these are the members of one printed by `range`, `read` or `tail`.
fn printed_entry(members: &[(String, &RawValue)]) -> Option<Result<Record, String>> {
    let member = |wanted: &str| {
        let mut found = members.iter().filter(|(name, _)| name == wanted);
        found.next().filter(|_| found.next().is_none()).map(|(_, value)| value.get())
    };
    let members_of_an_entry = if member("stream").is_some() { 3 } else { 2 };
    if members.len() != members_of_an_entry {
        return None;
    }
    let id: String = serde_json::from_str(member("id")?).ok()?;
    let id: EntryId = id.parse().ok().filter(|parsed: &EntryId| parsed.to_string() == id)?;
    let pairs: Vec<(&RawValue, &RawValue)> = serde_json::from_str(member("fields")?).ok()?;
    let parts = pairs.iter().map(|(name, value)| Some((printed_bytes(name.get())?, printed_bytes(value.get())?)));
    let parts: Vec<_> = parts.collect::<Option<_>>()?;
    let fields = parts.into_iter().map(|(name, value)| Ok((name?, value?))).collect::<Result<_, String>>();
    Some(fields.map(|fields| Record { id: Some(id), fields }))
}

/// Bytes as printed by this command line; `None` for other JSON.
fn printed_bytes(json: &str) -> Option<Result<Bytes, String>> {
    match json.as_bytes().first() {
        Some(b'"') => {
            let text = serde_json::from_str::<String>(json);
            Some(text.map(Bytes::from).map_err(|error| format!("not a string: {error}")))
        }
        Some(b'{') if json.contains(BASE64) => {
            let Members(members) = serde_json::from_str(json).ok()?;
            let [(name, value)] = &members[..] else { return None };
            let encoded: String = serde_json::from_str(value.get()).ok().filter(|_| name == BASE64)?;
            let decoded = base64::engine::general_purpose::STANDARD.decode(encoded);
            Some(decoded.map(Bytes::from).map_err(|error| format!("{BASE64} is not base64: {error}")))
        }
        _ => None,
    }
}

/// The bytes of a string or of `$base64`, or the compact text of other JSON.
fn field_value(json: &str) -> Result<Bytes, String> {
    printed_bytes(json).unwrap_or_else(|| compact(json).map(Bytes::from).map_err(|error| error.to_string()))
}

/// Removes the space between the parts of valid JSON, and writes strings in their shortest form.
fn compact(json: &str) -> serde_json::Result<String> {
    let mut text = String::with_capacity(json.len());
    let mut rest = json;
    while let Some(start) = rest.find('"') {
        let (between, strings) = rest.split_at(start);
        text.extend(between.split_ascii_whitespace());
        let mut strings = serde_json::Deserializer::from_str(strings).into_iter::<String>();
        if let Some(string) = strings.next() {
            text.push_str(&serde_json::to_string(&string?)?);
        }
        rest = &rest[start + strings.byte_offset()..];
    }
    text.extend(rest.split_ascii_whitespace());
    Ok(text)
}

/// The members of an object in their order, including duplicates.
struct Members<'a>(Vec<(String, &'a RawValue)>);

impl<'de> Deserialize<'de> for Members<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Object;

        impl<'de> Visitor<'de> for Object {
            type Value = Members<'de>;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("an object")
            }

            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
                let mut members = Vec::new();
                while let Some(member) = map.next_entry()? {
                    members.push(member);
                }
                Ok(Members(members))
            }
        }

        deserializer.deserialize_map(Object)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fields(line: &str) -> Vec<(String, String)> {
        let text = |bytes: Bytes| String::from_utf8(bytes.into()).expect("UTF-8");
        let record = Record::parse(line).expect(line);
        assert_eq!(record.id, None, "{line}");
        record.fields.into_iter().map(|(name, value)| (text(name), text(value))).collect()
    }

    #[test]
    fn members_become_fields_and_lose_nothing() {
        let line = concat!(
            r#"{"b":"as is","price":19.90,"id":12345678901234567890123,"big":1e400,"tiny":-1E-400,"#,
            r#" "list":[1.50, "x\u0041 y" ],"null":null,"o":{"k" : true, "k":2.0},"empty":"","tag":"a","tag":"b" }"#,
            "\r"
        );
        let expected = [
            ("b", "as is"),
            ("price", "19.90"),
            ("id", "12345678901234567890123"),
            ("big", "1e400"),
            ("tiny", "-1E-400"),
            ("list", r#"[1.50,"xA y"]"#),
            ("null", "null"),
            ("o", r#"{"k":true,"k":2.0}"#),
            ("empty", ""),
            ("tag", "a"),
            ("tag", "b"),
        ];
        assert_eq!(fields(line), expected.map(|(name, value)| (name.to_owned(), value.to_owned())));
    }

    #[test]
    fn printed_entries_can_be_parsed() {
        let entry = r#"{"id":"5-1","fields":[["n",{"$base64":"/wA="}],["n","4"]]}"#;
        let expected = Record {
            id: Some(EntryId::new(5, 1)),
            fields: vec![("n".into(), Bytes::from_static(b"\xff\x00")), ("n".into(), "4".into())],
        };
        assert_eq!(Record::parse(entry).as_ref(), Ok(&expected));
        let of_a_stream = entry.replace(r#"{"id""#, r#"{"stream":"orders","id""#);
        assert_eq!(Record::parse(&of_a_stream), Ok(expected));
    }

    #[test]
    fn other_objects_are_not_parsed_as_printed_entries() {
        for (line, name, value) in [
            (r#"{"id":"5","fields":[["a","b"]]}"#, "fields", r#"[["a","b"]]"#),
            (r#"{"id":"5-1","fields":["a","b"]}"#, "fields", r#"["a","b"]"#),
            (r#"{"id":"5-1","fields":[["a",1]]}"#, "fields", r#"[["a",1]]"#),
            (r#"{"id":"5-1","fields":[["a","b"]],"more":1}"#, "more", "1"),
            (r#"{"a":{"$base64":1}}"#, "a", r#"{"$base64":1}"#),
        ] {
            assert_eq!(fields(line).last(), Some(&(name.to_owned(), value.to_owned())), "{line}");
        }
    }

    #[test]
    fn parse_errors_name_their_cause() {
        for (line, problem) in [
            ("[{\"a\":1},", "a JSON array: one object per line is expected"),
            ("1", "not a JSON object: invalid type: integer `1`, expected an object"),
            ("{\"a\":1}\r{\"a\":2}\r", "not a JSON object: trailing characters at column 9; lines must end with"),
            (r#"{"a":1} {"#, "not a JSON object: trailing characters at column 9"),
            (r#"{"a":"\ud800"}"#, "field \"a\": not a string: "),
            (r#"{"a":{"$base64":"?"}}"#, "field \"a\": $base64 is not base64: "),
            (r#"{"id":"5-1","fields":[["a",{"$base64":"?"}]]}"#, "$base64 is not base64: "),
        ] {
            let error = Record::parse(line).expect_err(line);
            assert!(error.starts_with(problem), "{line}: {error}");
        }
    }
}
