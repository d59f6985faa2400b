//! `cjson.decode`. JSON crates accept only UTF-8, while cjson passes any bytes through.

use std::borrow::Cow;

use mlua::{Error, Result};

use super::call::{Call, Functions};
use crate::lua::context::{JSON_ARRAY_MARK, JsonSettings, Switch};
use crate::lua::stack::Exit;

pub(super) const FUNCTIONS: Functions = &[("decode", decode)];

fn decode(call: &Call) -> Result<Exit> {
    if call.count() != 1 {
        return Err(call.bad_argument(1, "expected 1 argument"));
    }
    let text = call.string(1)?;
    if matches!(*text, [0, _, ..] | [_, 0, ..]) {
        return Err(Error::runtime("JSON parser does not support UTF-16 or UTF-32"));
    }
    let mut decoder = Decoder { call, settings: *call.context.json.borrow(), text: &text, offset: 0, start: 0 };
    let first = decoder.token()?;
    decoder.value(first, 1)?;
    match decoder.token()? {
        Token::End => Ok(Exit::Return),
        other => Err(decoder.unexpected("the end", &other)),
    }
}

enum Token<'a> {
    /// One of `{}[]:,`.
    Symbol(u8),
    String(Cow<'a, [u8]>),
    Number(f64),
    Boolean(bool),
    Null,
    End,
    Invalid(&'static str),
}

/// Pushes the values that it reads.
struct Decoder<'a, 'h> {
    call: &'a Call<'a, 'h>,
    settings: JsonSettings,
    text: &'a [u8],
    offset: usize,
    /// The offset of the last token, or of the error in it.
    start: usize,
}

impl<'a> Decoder<'a, '_> {
    fn value(&mut self, token: Token, depth: usize) -> Result<()> {
        let stack = self.call.stack;
        match token {
            Token::String(string) => stack.push_string(&string),
            Token::Number(number) => stack.push_number(number),
            Token::Boolean(value) => stack.push_boolean(value),
            Token::Null => stack.push_null(),
            Token::Symbol(b'{' | b'[') if depth > self.settings.decode_max_depth => {
                self.call.note_depth(depth);
                Err(Error::runtime(format!(
                    "Found too many nested data structures ({depth}) at character {}",
                    self.offset
                )))
            }
            Token::Symbol(b'{') => self.object(depth + 1),
            Token::Symbol(b'[') => self.array(depth + 1),
            other => Err(self.unexpected("value", &other)),
        }
    }

    fn object(&mut self, depth: usize) -> Result<()> {
        let stack = self.call.stack;
        stack.push_table(0, 0)?;
        let mut next = self.first_item(b'}')?;
        while let Some(token) = next {
            let Token::String(key) = token else { return Err(self.unexpected("object key string", &token)) };
            let token = match self.token()? {
                Token::Symbol(b':') => self.token()?,
                other => return Err(self.unexpected("colon", &other)),
            };
            stack.push_string(&key)?;
            self.value(token, depth)?;
            stack.set_pair()?;
            next = self.next_item(b'}', "comma or object end")?;
        }
        Ok(())
    }

    fn array(&mut self, depth: usize) -> Result<()> {
        let stack = self.call.stack;
        stack.push_table(0, 0)?;
        if self.settings.decode_array_with_array_mt != Switch::Off {
            stack.push_table(0, 1)?;
            stack.push_boolean(true)?;
            stack.set_field(JSON_ARRAY_MARK)?;
            stack.set_metatable()?;
        }
        let mut length = 0;
        let mut next = self.first_item(b']')?;
        while let Some(token) = next {
            self.value(token, depth)?;
            length += 1;
            stack.set_item(length)?;
            next = self.next_item(b']', "comma or array end")?;
        }
        Ok(())
    }

    fn first_item(&mut self, end: u8) -> Result<Option<Token<'a>>> {
        Ok(Some(self.token()?).filter(|token| !matches!(token, Token::Symbol(symbol) if *symbol == end)))
    }

    fn next_item(&mut self, end: u8, expected: &str) -> Result<Option<Token<'a>>> {
        match self.token()? {
            Token::Symbol(b',') => self.token().map(Some),
            Token::Symbol(symbol) if symbol == end => Ok(None),
            other => Err(self.unexpected(expected, &other)),
        }
    }

    fn token(&mut self) -> Result<Token<'a>> {
        self.call.step(0)?;
        self.take_while(|byte| matches!(byte, b' ' | b'\t' | b'\n' | b'\r'))?;
        self.start = self.offset;
        let (token, length) = match self.rest() {
            [] | [0, ..] => (Token::End, 0),
            [symbol @ (b'{' | b'}' | b'[' | b']' | b':' | b','), ..] => (Token::Symbol(*symbol), 1),
            [b'"', ..] => return self.string(),
            [b't', b'r', b'u', b'e', ..] => (Token::Boolean(true), 4),
            [b'f', b'a', b'l', b's', b'e', ..] => (Token::Boolean(false), 5),
            [b'n', b'u', b'l', b'l', ..] => (Token::Null, 4),
            _ => return self.number(),
        };
        self.offset += length;
        Ok(token)
    }

    fn number(&mut self) -> Result<Token<'a>> {
        let word = self.take_while(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'+' | b'-' | b'.'))?;
        let word = str::from_utf8(word).unwrap_or_default();
        let digits = word.strip_prefix('-').unwrap_or(word);
        let is_standard = matches!(digits.as_bytes(), [b'0'] | [b'0', b'.' | b'e' | b'E', ..] | [b'1'..=b'9', ..]);
        let hexadecimal = || u64::from_str_radix(word.strip_prefix("0x")?, 16).ok().map(|number| number as f64);
        Ok(match word.parse().ok().or_else(hexadecimal).filter(|_| !word.starts_with('.')) {
            Some(number) if is_standard || self.settings.decode_invalid_numbers != Switch::Off => Token::Number(number),
            _ if matches!(word.as_bytes(), [b'-' | b'0'..=b'9', ..]) => Token::Invalid("invalid number"),
            _ => Token::Invalid("invalid token"),
        })
    }

    fn string(&mut self) -> Result<Token<'a>> {
        let mut out = Vec::new();
        self.offset += 1;
        let reason = loop {
            let plain = self.take_while(|byte| !matches!(byte, b'"' | b'\\' | 0))?;
            if out.is_empty() && self.rest().starts_with(b"\"") {
                self.offset += 1;
                return Ok(Token::String(plain.into()));
            }
            out.extend_from_slice(plain);
            let byte = match self.rest() {
                [b'"', ..] => {
                    self.offset += 1;
                    return Ok(Token::String(out.into()));
                }
                [b'\\', b'u', ..] => {
                    let Some((character, length)) = unicode_escape(self.rest()) else {
                        break "invalid unicode escape code";
                    };
                    out.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());
                    self.offset += length;
                    self.call.step(0)?;
                    continue;
                }
                [b'\\', byte @ (b'"' | b'\\' | b'/'), ..] => *byte,
                [b'\\', b'b', ..] => 8,
                [b'\\', b't', ..] => b'\t',
                [b'\\', b'n', ..] => b'\n',
                [b'\\', b'f', ..] => 12,
                [b'\\', b'r', ..] => b'\r',
                [b'\\', ..] => break "invalid escape code",
                _ => break "unexpected end of string",
            };
            out.push(byte);
            self.offset += 2;
            self.call.step(0)?;
        };
        self.start = self.offset;
        Ok(Token::Invalid(reason))
    }

    fn take_while(&mut self, accepts: impl Fn(u8) -> bool) -> Result<&'a [u8]> {
        let rest = self.rest();
        let mut length = 0;
        while rest.get(length).is_some_and(|byte| accepts(*byte)) {
            length += 1;
            if length % 4096 == 0 {
                self.call.step(0)?;
            }
        }
        self.offset += length;
        Ok(rest.get(..length).unwrap_or_default())
    }

    fn rest(&self) -> &'a [u8] {
        self.text.get(self.offset..).unwrap_or_default()
    }

    fn unexpected(&self, expected: &str, token: &Token) -> Error {
        let found = match token {
            Token::Symbol(b'{') => "T_OBJ_BEGIN",
            Token::Symbol(b'}') => "T_OBJ_END",
            Token::Symbol(b'[') => "T_ARR_BEGIN",
            Token::Symbol(b']') => "T_ARR_END",
            Token::Symbol(b':') => "T_COLON",
            Token::Symbol(_) => "T_COMMA",
            Token::String(_) => "T_STRING",
            Token::Number(_) => "T_NUMBER",
            Token::Boolean(_) => "T_BOOLEAN",
            Token::Null => "T_NULL",
            Token::End => "T_END",
            Token::Invalid(reason) => reason,
        };
        Error::runtime(format!("Expected {expected} but found {found} at character {}", self.start + 1))
    }
}

/// Returns the character of a `\uXXXX` escape or of a surrogate pair, and the length of the escapes.
fn unicode_escape(text: &[u8]) -> Option<(char, usize)> {
    let units = text.as_chunks::<6>().0.iter().take(2).map_while(|escape| {
        let mut digits = escape.strip_prefix(b"\\u")?.iter().map(|digit| char::from(*digit).to_digit(16));
        digits.try_fold(0, |unit: u16, digit| Some(unit << 4 | digit? as u16))
    });
    let character = char::decode_utf16(units).next()?.ok()?;
    Some((character, 6 * character.len_utf16()))
}
