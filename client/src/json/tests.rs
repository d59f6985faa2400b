use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde::Deserialize;
use serde_json::{Value, json};

use super::*;

fn entry(fields: &[(&'static str, &'static str)]) -> Entry {
    Entry { id: EntryId::MIN, fields: fields.iter().map(|&(name, value)| (name.into(), value.into())).collect() }
}

fn stored(value: &impl Serialize) -> Entry {
    let fields = encode(value).unwrap().into_iter().map(|field| (field.name, field.value)).collect();
    Entry { id: EntryId::MIN, fields }
}

/// Most of these look like another type.
const TEXTS: [&str; 10] = ["", "null", "true", "7", " 7", "1.50", "[1]", "{\"a\":1}", "\"a\"", "grün\n\0"];

fn generated(random: &mut StdRng, depth: u32) -> Value {
    match random.random_range(0..if depth == 0 { 6 } else { 8 }) {
        0 => Value::Null,
        1 => random.random::<bool>().into(),
        2 => random.random::<u64>().into(),
        3 => random.random::<i64>().into(),
        4 => (f64::from(random.random::<i32>()) / 8.0).into(),
        5 => TEXTS[random.random_range(0..TEXTS.len())].into(),
        6 => (0..random.random_range(0..4)).map(|_| generated(random, depth - 1)).collect(),
        _ => object(random, depth - 1),
    }
}

fn object(random: &mut StdRng, depth: u32) -> Value {
    let names: Vec<&str> = TEXTS.into_iter().filter(|_| random.random()).collect();
    names.into_iter().map(|name| (name, generated(random, depth))).collect()
}

#[test]
fn generated_values_survive_and_null_gets_no_field() {
    let mut random = StdRng::seed_from_u64(1);
    for _ in 0..1_000 {
        let value = object(&mut random, 2);
        let entry = stored(&value);
        for (name, property) in value.as_object().unwrap() {
            assert_eq!(entry.get(name).is_none(), property.is_null(), "{value}");
        }
        assert_eq!(entry.decode(), Ok(value));
    }
}

#[test]
fn null_is_a_name_without_a_field_or_the_text_of_an_earlier_version() {
    let value = json!({ "note": null });
    assert_eq!(stored(&value), entry(&[("json-fields", "[\"note\"]")]));
    assert_eq!(entry(&[("note", "null"), ("json-fields", "[\"note\"]")]).decode(), Ok(value));
}

#[test]
fn the_fields_of_the_server_are_no_properties() {
    for name in &NOT_PROPERTIES[1..] {
        assert_eq!(entry(&[("a", "b"), (name, "1")]).decode(), Ok(json!({ "a": "b" })));
        assert!(encode(&json!({ *name: 1 })).is_err(), "{name}");
    }
}

#[derive(Debug, PartialEq, Deserialize)]
struct Order {
    id: String,
    cents: u64,
    paid: bool,
    items: Vec<BTreeMap<String, u32>>,
    note: Option<String>,
    discount: Option<f64>,
}

#[derive(Debug, PartialEq, Deserialize)]
#[serde(tag = "type")]
enum Event {
    Ordered(Order),
}

#[test]
fn the_text_of_a_redis_client_is_read_as_the_type_asks() {
    let written = entry(&[
        ("type", "Ordered"),
        ("id", "7"),
        ("cents", "250"),
        ("paid", "true"),
        ("items", "[\n{\"tea\": 2}]"),
        ("note", "null"),
        ("discount", "0.5"),
    ]);
    let order = || Order {
        id: "7".to_owned(),
        cents: 250,
        paid: true,
        items: vec![[("tea".to_owned(), 2)].into()],
        note: Some("null".to_owned()),
        discount: Some(0.5),
    };
    assert_eq!(written.decode(), Ok(order()));
    assert_eq!(written.decode(), Ok(Event::Ordered(order())));
}

#[test]
fn an_error_names_the_field() {
    for (cents, expected) in [("many", "invalid type: string \"many\""), ("-1", "invalid value: integer `-1`")] {
        let error = entry(&[("cents", cents)]).decode::<Order>().unwrap_err();
        assert_eq!(error.to_string(), format!("cannot decode entry 0-0: cents: {expected}, expected u64"));
    }
}
