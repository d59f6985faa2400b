//! `cjson.encode`. JSON crates accept only UTF-8, while cjson passes any bytes through.

use mlua::{Error, MultiValue, Result, Table, Value};

use super::call::{Call, Functions};
use super::context::{JSON_ARRAY_MARK, JsonSettings, Switch};
use crate::lua::value::{format_number, number, type_name};

pub(super) const FUNCTIONS: Functions = &[("encode", encode)];

fn encode(call: &Call) -> Result<MultiValue> {
    if call.arguments.len() != 1 {
        return Err(call.bad_argument(1, "expected 1 argument"));
    }
    let mut encoder = Encoder { call, settings: *call.context.json.lock(), out: Vec::new() };
    encoder.value(call.value(1), 1)?;
    call.returns_string(encoder.out)
}

struct Encoder<'a> {
    call: &'a Call<'a>,
    settings: JsonSettings,
    out: Vec<u8>,
}

impl Encoder<'_> {
    fn value(&mut self, value: &Value, depth: usize) -> Result<()> {
        self.call.step(self.out.len())?;
        match value {
            Value::String(string) => self.string(&string.as_bytes()),
            Value::Boolean(value) => self.put(if *value { "true" } else { "false" }),
            Value::Table(_) if depth > self.settings.encode_max_depth => {
                self.call.note_depth(depth);
                Err(Error::runtime(format!("Cannot serialise, excessive nesting ({depth})")))
            }
            Value::Table(table) => match self.array_length(table)? {
                Some(length) => self.array(table, length, depth + 1),
                None => self.object(table, depth + 1),
            },
            _ if value.is_nil() || value.is_null() => self.put("null"),
            _ => self.number(number(value).ok_or_else(|| refusal(type_name(value), "type not supported"))?),
        }
    }

    /// Returns the largest key if the table is encoded as an array.
    fn array_length(&self, table: &Table) -> Result<Option<usize>> {
        if let Some(metatable) = table.metatable()
            && metatable.raw_get(JSON_ARRAY_MARK)?
        {
            return Ok(Some(table.raw_len()));
        }
        let mut largest = 0;
        let mut count = 0usize;
        for pair in table.pairs::<Value, Value>() {
            self.call.step(0)?;
            // As in Redis, a table with a key beyond 31 bits, such as a time in milliseconds, is an object.
            let is_index = |key: &f64| (1.0..=f64::from(i32::MAX)).contains(key) && key.fract() == 0.0;
            let Some(key) = number(&pair?.0).filter(is_index) else { return Ok(None) };
            largest = largest.max(key as usize);
            count += 1;
        }
        let JsonSettings { sparse_convert, sparse_ratio, sparse_safe, .. } = self.settings;
        let is_sparse = sparse_ratio > 0 && largest > count.saturating_mul(sparse_ratio) && largest > sparse_safe;
        if is_sparse && sparse_convert == Switch::Off {
            return Err(refusal("table", "excessively sparse array"));
        }
        Ok((count > 0 && !is_sparse).then_some(largest))
    }

    fn array(&mut self, table: &Table, length: usize, depth: usize) -> Result<()> {
        self.put("[")?;
        for index in 1..=length {
            self.put(if index == 1 { "" } else { "," })?;
            self.value(&table.raw_get(index)?, depth)?;
        }
        self.put("]")
    }

    fn object(&mut self, table: &Table, depth: usize) -> Result<()> {
        self.put("{")?;
        for (index, pair) in table.pairs::<Value, Value>().enumerate() {
            let (key, value) = pair?;
            self.put(if index == 0 { "" } else { "," })?;
            self.key(&key)?;
            self.value(&value, depth)?;
        }
        self.put("}")
    }

    fn key(&mut self, key: &Value) -> Result<()> {
        if let Value::String(string) = key {
            self.string(&string.as_bytes())?;
            return self.put(":");
        }
        self.put("\"")?;
        self.number(number(key).ok_or_else(|| refusal(type_name(key), "table key must be a number or string"))?)?;
        self.put("\":")
    }

    fn number(&mut self, number: f64) -> Result<()> {
        match self.settings.encode_invalid_numbers {
            Switch::Off if !number.is_finite() => Err(refusal("number", "must not be NaN or Inf")),
            Switch::Null if !number.is_finite() => self.put("null"),
            _ if number.is_nan() => self.put("nan"),
            _ => self.put(&format_number(number, self.settings.encode_number_precision)),
        }
    }

    fn string(&mut self, string: &[u8]) -> Result<()> {
        self.out.push(b'"');
        for (index, &byte) in string.iter().enumerate() {
            if index % 1024 == 1023 {
                self.call.step(self.out.len())?;
            }
            match byte {
                b'"' | b'\\' | b'/' => self.out.extend([b'\\', byte]),
                8 => self.out.extend(b"\\b"),
                b'\t' => self.out.extend(b"\\t"),
                b'\n' => self.out.extend(b"\\n"),
                12 => self.out.extend(b"\\f"),
                b'\r' => self.out.extend(b"\\r"),
                0..32 | 127 => self.out.extend(format!("\\u{byte:04x}").bytes()),
                _ => self.out.push(byte),
            }
        }
        self.put("\"")
    }

    fn put(&mut self, text: &str) -> Result<()> {
        self.out.extend_from_slice(text.as_bytes());
        Ok(())
    }
}

fn refusal(type_name: &str, reason: &str) -> Error {
    Error::runtime(format!("Cannot serialise {type_name}: {reason}"))
}
