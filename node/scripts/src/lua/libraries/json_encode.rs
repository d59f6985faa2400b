//! `cjson.encode`. JSON crates accept only UTF-8, while cjson passes any bytes through.

use std::ops::ControlFlow::{Break, Continue};

use mlua::{Error, Result};

use super::call::{Call, Functions};
use crate::lua::context::{JSON_ARRAY_MARK, JsonSettings, Switch};
use crate::lua::stack::{Exit, Table, Value};
use crate::lua::value::format_number;

pub(super) const FUNCTIONS: Functions = &[("encode", encode)];

fn encode(call: &Call) -> Result<Exit> {
    if call.count() != 1 {
        return Err(call.bad_argument(1, "expected 1 argument"));
    }
    let mut encoder = Encoder { call, settings: *call.context.json.borrow(), out: Vec::with_capacity(128) };
    encoder.value(call.value(1), 1)?;
    call.returns_string(encoder.out)
}

struct Encoder<'a, 'h> {
    call: &'a Call<'a, 'h>,
    settings: JsonSettings,
    out: Vec<u8>,
}

impl Encoder<'_, '_> {
    fn value(&mut self, value: Value, depth: usize) -> Result<()> {
        self.call.step(self.out.len())?;
        match value {
            Value::String(string) => self.string(string),
            Value::Boolean(value) => self.put(if value { "true" } else { "false" }),
            Value::Table(_) if depth > self.settings.encode_max_depth => {
                self.call.note_depth(depth);
                Err(Error::runtime(format!("Cannot serialise, excessive nesting ({depth})")))
            }
            Value::Table(table) => match self.array_length(table)? {
                Some(length) => self.array(table, length, depth + 1),
                None => self.object(table, depth + 1),
            },
            Value::Nil | Value::Null => self.put("null"),
            Value::Number(number) => self.number(number),
            Value::Other(type_name) => Err(refusal(type_name, "type not supported")),
        }
    }

    /// Returns the largest key if the table is encoded as an array.
    fn array_length(&self, table: Table) -> Result<Option<usize>> {
        let is_marked = table.metatable(|metatable| match metatable {
            Value::Table(metatable) => metatable.field(JSON_ARRAY_MARK, |mark| mark.is_true()),
            _ => Ok(false),
        })??;
        if is_marked {
            return Ok(Some(table.length()));
        }
        let mut largest = 0;
        let mut count = 0usize;
        let mut is_object = false;
        table.pairs(|key, _| {
            self.call.step(0)?;
            // As in Redis, a table with a key beyond 31 bits, such as a time in milliseconds, is an object.
            let is_index = |key: &f64| (1.0..=f64::from(i32::MAX)).contains(key) && key.fract() == 0.0;
            let Some(key) = key.number().filter(is_index) else {
                is_object = true;
                return Ok(Break(()));
            };
            largest = largest.max(key as usize);
            count += 1;
            Ok(Continue(()))
        })?;
        if is_object {
            return Ok(None);
        }
        let JsonSettings { sparse_convert, sparse_ratio, sparse_safe, .. } = self.settings;
        let is_sparse = sparse_ratio > 0 && largest > count.saturating_mul(sparse_ratio) && largest > sparse_safe;
        if is_sparse && sparse_convert == Switch::Off {
            return Err(refusal("table", "excessively sparse array"));
        }
        Ok((count > 0 && !is_sparse).then_some(largest))
    }

    fn array(&mut self, table: Table, length: usize, depth: usize) -> Result<()> {
        self.put("[")?;
        for index in 1..=length {
            self.put(if index == 1 { "" } else { "," })?;
            table.item(index, |item| self.value(item, depth))??;
        }
        self.put("]")
    }

    fn object(&mut self, table: Table, depth: usize) -> Result<()> {
        self.put("{")?;
        let mut separator = "";
        table.pairs(|key, value| {
            self.put(separator)?;
            separator = ",";
            self.key(key)?;
            self.value(value, depth).map(Continue)
        })?;
        self.put("}")
    }

    fn key(&mut self, key: Value) -> Result<()> {
        if let Value::String(string) = key {
            self.string(string)?;
            return self.put(":");
        }
        self.put("\"")?;
        self.number(key.number().ok_or_else(|| refusal(key.type_name(), "table key must be a number or string"))?)?;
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
