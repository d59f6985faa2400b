//! The arguments of a request, taken one after the other, and the errors of Redis for invalid ones.
//!
//! Source of the texts: `t_stream.c` and `object.c` of Redis.

use bytes::Bytes;

use super::resp::Resp;
use crate::limits::{DATABASES, NAME_BYTES_MAX};
use crate::types::blob::Blob;
use crate::types::entry::FieldsError;
use crate::types::entry_id::EntryId;
use crate::types::names::{ConsumerName, DEFAULT_DB, GroupName, Key, NameError, StreamName};
pub use crate::types::number::parse_integer as number;

/// An error reply, with its code.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ErrorReply {
    pub text: String,
    /// Redis would accept the request, so a transaction with it must be refused as a whole.
    pub is_limit: bool,
}

impl From<ErrorReply> for Resp {
    fn from(error: ErrorReply) -> Self {
        Self::Error(error.text)
    }
}

impl From<NameError> for ErrorReply {
    fn from(error: NameError) -> Self {
        Self { is_limit: error != NameError::Empty, ..Self::err(error.to_string()) }
    }
}

impl From<FieldsError> for ErrorReply {
    fn from(error: FieldsError) -> Self {
        Self { is_limit: error != FieldsError::Empty, ..Self::err(error.to_string()) }
    }
}

pub type Parsed<T> = Result<T, ErrorReply>;

impl ErrorReply {
    /// An error whose text begins with its code.
    pub fn new(text: String) -> Self {
        Self { text, is_limit: false }
    }

    /// An error with the general code.
    pub fn err(text: impl AsRef<str>) -> Self {
        Self::new(format!("ERR {}", text.as_ref()))
    }

    /// An error with the general code, for a limit that Redis does not have.
    pub fn limit(text: impl AsRef<str>) -> Self {
        Self { is_limit: true, ..Self::err(text) }
    }

    pub fn syntax() -> Self {
        Self::err("syntax error")
    }

    pub fn not_an_integer() -> Self {
        Self::err("value is not an integer or out of range")
    }

    pub fn bad_id() -> Self {
        Self::err("Invalid stream ID specified as stream command argument")
    }

    /// `command` as the table has it: `xadd`, `xgroup|create`.
    pub fn arity(command: &str) -> Self {
        Self::err(format!("wrong number of arguments for '{command}' command"))
    }
}

/// The arguments that are left. Cheap to copy, to look ahead.
#[derive(Debug, Clone, Copy)]
pub struct Arguments<'r> {
    left: &'r [Bytes],
    /// The name of the subcommand as the client wrote it; empty if there is none.
    subcommand: &'r [u8],
    /// The whole request, with the name of the command.
    request: &'r [Bytes],
    /// The name of the command in the table.
    name: &'static str,
    may_grow: bool,
    /// The database of the keys.
    db: u8,
}

impl<'r> Arguments<'r> {
    pub fn new(arguments: &'r [Bytes]) -> Self {
        Self { left: arguments, subcommand: b"", request: arguments, name: "", may_grow: false, db: DEFAULT_DB }
    }

    /// The arguments of a request for the command `name`, which has one word or two. `may_grow`: it has the flag denyoom.
    pub(super) fn of_request(
        request: &'r [Bytes],
        name: &'static str,
        has_subcommand: bool,
        may_grow: bool,
        db: u8,
    ) -> Self {
        let (subcommand, left) = match request {
            [_, subcommand, left @ ..] if has_subcommand => (&**subcommand, left),
            _ => (&b""[..], request.get(1..).unwrap_or_default()),
        };
        Self { left, subcommand, request, name, may_grow, db }
    }

    pub(super) fn request(&self) -> &'r [Bytes] {
        self.request
    }

    pub(super) fn name(&self) -> &'static str {
        self.name
    }

    pub(super) fn may_grow(&self) -> bool {
        self.may_grow
    }

    pub(super) fn db(&self) -> u8 {
        self.db
    }

    /// The error for arguments that do not fit the subcommand of `container`.
    pub fn invalid_tail(&self, container: &str) -> ErrorReply {
        let subcommand = String::from_utf8_lossy(self.subcommand);
        ErrorReply::err(format!(
            "unknown subcommand or wrong number of arguments for '{subcommand}'. Try {container} HELP."
        ))
    }

    pub fn is_empty(&self) -> bool {
        self.left.is_empty()
    }

    /// The number of remaining arguments.
    pub fn len(&self) -> usize {
        self.left.len()
    }

    /// The remaining arguments.
    pub fn rest(&self) -> &'r [Bytes] {
        self.left
    }

    /// Returns the next argument without taking it.
    pub fn peek(&self) -> Option<&'r Bytes> {
        self.left.first()
    }

    /// Takes the next argument. Returns a syntax error if there is none.
    #[expect(clippy::should_implement_trait, reason = "a missing argument is an error, unlike the end of an iterator")]
    pub fn next(&mut self) -> Parsed<&'r Bytes> {
        let (first, rest) = self.left.split_first().ok_or_else(ErrorReply::syntax)?;
        self.left = rest;
        Ok(first)
    }

    /// Takes the next if it is this word, in any case.
    pub fn take_word(&mut self, word: &str) -> bool {
        let is_it = self.peek().is_some_and(|next| is_word(next, word));
        if is_it {
            self.left = self.left.get(1..).unwrap_or_default();
        }
        is_it
    }

    /// Takes the next if it is one of these words, and returns what that stands for.
    pub fn take_one_of<T: Copy>(&mut self, words: &[(&str, T)]) -> Option<T> {
        words.iter().find(|(word, _)| self.take_word(word)).map(|(_, meaning)| *meaning)
    }

    /// Takes the next if it is this word and `values` more follow it: otherwise Redis takes it for something else.
    pub fn take_option(&mut self, word: &str, values: usize) -> bool {
        values < self.left.len() && self.take_word(word)
    }

    pub fn integer(&mut self) -> Parsed<i64> {
        integer(self.next()?)
    }

    /// Takes an integer. `text` is the error if the argument is not one.
    pub fn integer_or(&mut self, text: &str) -> Parsed<i64> {
        number(self.next()?).ok_or_else(|| ErrorReply::err(text))
    }

    /// Takes a key.
    pub fn stream(&mut self) -> Parsed<StreamName> {
        let name = self.next()?;
        self.key_named(name)
    }

    /// The key with this name in the database of the request.
    pub fn key_named(&self, name: &[u8]) -> Parsed<Key> {
        Key::from_bytes(self.db, name).map_err(ErrorReply::from)
    }

    /// Takes the pattern of KEYS or of a scan.
    pub(super) fn pattern(&mut self) -> Parsed<Blob> {
        let pattern = self.next()?;
        check_pattern(pattern)?;
        Ok(pattern.into())
    }

    pub fn group(&mut self) -> Parsed<GroupName> {
        group(self.next()?)
    }

    pub fn consumer(&mut self) -> Parsed<ConsumerName> {
        ConsumerName::from_bytes(self.next()?).map_err(ErrorReply::from)
    }

    /// Takes the number of a database.
    pub fn database(&mut self) -> Parsed<u8> {
        let out_of_range = |_| ErrorReply::err("value is out of range, value must between -2147483648 and 2147483647");
        let db = u8::try_from(i32::try_from(self.integer()?).map_err(out_of_range)?).ok();
        db.filter(|db| *db < DATABASES).ok_or_else(|| ErrorReply::err("DB index is out of range"))
    }

    /// An id, neither `-` nor `+`; a missing sequence is 0.
    pub fn strict_id(&mut self) -> Parsed<EntryId> {
        strict_id(self.next()?, 0)
    }

    /// Takes the remaining arguments as strict ids.
    pub fn strict_ids(&mut self) -> Parsed<Vec<EntryId>> {
        let ids = self.left.iter().map(|id| strict_id(id, 0)).collect();
        self.left = &[];
        ids
    }
}

/// The length of a pattern is limited, because the time of each match grows with it.
pub fn check_pattern(pattern: &[u8]) -> Parsed<()> {
    if NAME_BYTES_MAX < pattern.len() {
        return Err(ErrorReply::limit(format!("a pattern may have {NAME_BYTES_MAX} bytes at most in Millstream")));
    }
    Ok(())
}

/// Compares an argument with a word, in any case.
pub fn is_word(argument: &[u8], word: &str) -> bool {
    argument.eq_ignore_ascii_case(word.as_bytes())
}

pub fn integer(argument: &[u8]) -> Parsed<i64> {
    number(argument).ok_or_else(ErrorReply::not_an_integer)
}

pub fn group(argument: &[u8]) -> Parsed<GroupName> {
    GroupName::from_bytes(argument).map_err(ErrorReply::from)
}

/// `ms` or `ms-seq`.
pub fn strict_id(argument: &[u8], default_seq: u64) -> Parsed<EntryId> {
    let text = std::str::from_utf8(argument).map_err(|_| ErrorReply::bad_id())?;
    EntryId::parse_with_seq(text, default_seq).map_err(|_| ErrorReply::bad_id())
}

/// `ms`, `ms-seq`, `-` or `+`.
pub fn id_or_end(argument: &[u8], default_seq: u64) -> Parsed<EntryId> {
    match argument {
        b"-" => Ok(EntryId::MIN),
        b"+" => Ok(EntryId::MAX),
        _ => strict_id(argument, default_seq),
    }
}

/// The lower end of an interval, included; `(` excludes it.
pub fn interval_start(argument: &[u8]) -> Parsed<EntryId> {
    match argument.strip_prefix(b"(") {
        Some(excluded) => {
            let next = strict_id(excluded, 0)?.next();
            next.ok_or_else(|| ErrorReply::err("invalid start ID for the interval"))
        }
        None => id_or_end(argument, 0),
    }
}

/// The upper end of an interval, included; `(` excludes it.
pub fn interval_end(argument: &[u8]) -> Parsed<EntryId> {
    match argument.strip_prefix(b"(") {
        Some(excluded) => {
            let before = strict_id(excluded, u64::MAX)?.prev();
            before.ok_or_else(|| ErrorReply::err("invalid end ID for the interval"))
        }
        None => id_or_end(argument, u64::MAX),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn arguments(words: &[&'static str]) -> Vec<Bytes> {
        words.iter().map(|word| Bytes::from_static(word.as_bytes())).collect()
    }

    #[test]
    fn intervals() {
        let id = EntryId::new;
        let cases: [(&str, Option<EntryId>, Option<EntryId>); 8] = [
            ("-", Some(EntryId::MIN), Some(EntryId::MIN)),
            ("+", Some(EntryId::MAX), Some(EntryId::MAX)),
            ("5", Some(id(5, 0)), Some(id(5, u64::MAX))),
            ("(5", Some(id(5, 1)), Some(id(5, u64::MAX - 1))),
            ("(5-0", Some(id(5, 1)), Some(id(4, u64::MAX))),
            ("(0-0", Some(id(0, 1)), None),
            ("(-", None, None),
            ("(18446744073709551615-18446744073709551615", None, Some(id(u64::MAX, u64::MAX - 1))),
        ];
        for (text, start, end) in cases {
            assert_eq!(interval_start(text.as_bytes()).ok(), start, "{text} as start");
            assert_eq!(interval_end(text.as_bytes()).ok(), end, "{text} as end");
        }
        assert_eq!(interval_end(b"(0-0"), Err(ErrorReply::err("invalid end ID for the interval")));
        assert_eq!(interval_start(b"(+"), Err(ErrorReply::bad_id()));
    }

    #[test]
    fn options_are_words_with_values_behind_them() {
        let given = arguments(&["count", "5", "LIMIT"]);
        let mut left = Arguments::new(&given);
        assert!(!left.take_option("BLOCK", 1));
        assert!(left.take_option("COUNT", 1));
        assert_eq!(left.integer(), Ok(5));
        assert!(!left.take_option("LIMIT", 1), "nothing follows it");
        assert_eq!(left.len(), 1);
        assert!(left.take_word("limit"));
        assert_eq!(left.len(), 0);
        assert_eq!(left.next(), Err(ErrorReply::syntax()));
    }

    #[test]
    fn numbers_have_the_strict_format_of_redis() {
        for (text, expected) in [
            ("0", Some(0)),
            ("-1", Some(-1)),
            ("9223372036854775807", Some(i64::MAX)),
            ("-9223372036854775808", Some(i64::MIN)),
            ("9223372036854775808", None),
            ("-0", None),
            ("01", None),
            ("+1", None),
            (" 1", None),
            ("1 ", None),
            ("-", None),
            ("", None),
            ("1x", None),
        ] {
            assert_eq!(number(text.as_bytes()), expected, "{text:?}");
        }
    }
}
