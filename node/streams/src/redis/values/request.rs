//! What the parsers of commands on values share.

use std::ops::{Deref, DerefMut};
use std::time::Duration;

use crate::commands::values::{End, Expiry, Scan, ValueRead, ValueWrite};
use crate::commands::{Query, ReadValues, WriteValues};
use crate::limits::COUNT_MAX;
use crate::redis::arguments::{Arguments, ErrorReply, Parsed, number};
use crate::redis::call::{Call, Encoder, Wait};
use crate::redis::resp::Resp;
use crate::types::blob::Blob;
use crate::types::names::Key;
use crate::types::number::{Score, parse_float};

/// The default of COUNT in scans.
const SCAN_COUNT: u32 = 10;

/// An option that sets an expiry: its word, its unit in milliseconds, and its kind.
pub(super) type TimeOption = (&'static str, i64, fn(i64) -> Expiry);

pub(super) const TIME_OPTIONS: [TimeOption; 4] = [
    ("EX", 1_000, Expiry::AfterMs),
    ("PX", 1, Expiry::AfterMs),
    ("EXAT", 1_000, Expiry::AtMs),
    ("PXAT", 1, Expiry::AtMs),
];

/// The execution of a write: `writes!(parser)`, or `writes!(parser, encoder)`.
macro_rules! writes {
    ($parse:expr) => {
        $crate::redis::values::request::writes!($parse, $crate::redis::values::replies::reply)
    };
    ($parse:expr, $encode:expr) => {
        $crate::redis::spec::Execution::Parse(
            |it, encode| $crate::redis::values::request::write(it, encode, $parse),
            $encode,
        )
    };
}

/// The execution of a read, as [`writes!`].
macro_rules! reads {
    ($parse:expr) => {
        $crate::redis::values::request::reads!($parse, $crate::redis::values::replies::reply)
    };
    ($parse:expr, $encode:expr) => {
        $crate::redis::spec::Execution::Parse(
            |it, encode| $crate::redis::values::request::read(it, encode, $parse),
            $encode,
        )
    };
}

pub(super) use {reads, writes};

/// For arguments that Redis checks only after the keys. It returns a read that checks the keys' type, and the reply for a missing
/// key. `None`: the arguments are checked then too.
pub(super) type KeyCheck = fn() -> (ValueRead, Option<Resp>);

/// The reply of HSCAN, SSCAN and ZSCAN for a missing key.
pub(super) fn empty_scan() -> Option<Resp> {
    Some(Resp::Array(vec![Resp::text("0"), Resp::Array(Vec::new())]))
}

/// The arguments that are left, and what the parser has found besides the operation.
pub(super) struct Request<'r> {
    arguments: Arguments<'r>,
    pub(super) keys: Vec<Key>,
    wait: Option<Wait>,
    seed: Option<u64>,
    key_check: Option<KeyCheck>,
}

impl<'r> Deref for Request<'r> {
    type Target = Arguments<'r>;

    fn deref(&self) -> &Arguments<'r> {
        &self.arguments
    }
}

impl DerefMut for Request<'_> {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.arguments
    }
}

pub(super) fn write<O: Into<ValueWrite>>(
    arguments: &Arguments<'_>,
    encode: Encoder,
    parse: fn(&mut Request<'_>) -> Parsed<O>,
) -> Parsed<Call> {
    let mut request = Request::new(arguments);
    match request.parse_all(parse) {
        Ok(operation) => Ok(request.into_write(operation.into(), encode)),
        Err(error) => request.into_error(error),
    }
}

pub(super) fn read<O: Into<ValueRead>>(
    arguments: &Arguments<'_>,
    encode: Encoder,
    parse: fn(&mut Request<'_>) -> Parsed<O>,
) -> Parsed<Call> {
    let mut request = Request::new(arguments);
    match request.parse_all(parse) {
        Ok(operation) => Ok(Call::command(Query::Values(request.into_read(operation.into())), encode)),
        Err(error) => request.into_error(error),
    }
}

impl<'r> Request<'r> {
    fn new(arguments: &Arguments<'r>) -> Self {
        Request { arguments: *arguments, keys: Vec::with_capacity(1), wait: None, seed: None, key_check: None }
    }

    /// Fails if arguments are left.
    pub(super) fn end(&self) -> Parsed<()> {
        if self.is_empty() { Ok(()) } else { Err(ErrorReply::syntax()) }
    }

    fn parse_all<O>(&mut self, parse: fn(&mut Request<'_>) -> Parsed<O>) -> Parsed<O> {
        let operation = parse(self)?;
        self.end().map(|()| operation)
    }

    fn into_write(self, operation: ValueWrite, encode: Encoder) -> Call {
        let name = self.name().into();
        let may_grow = self.may_grow();
        let write = WriteValues { name, keys: self.keys, operation, may_grow, waits: self.wait.is_some() };
        match self.wait {
            Some(wait) => Call::Pop { write, wait },
            None => Call::command(write, encode),
        }
    }

    fn into_read(self, operation: ValueRead) -> ReadValues {
        ReadValues { name: self.name().into(), keys: self.keys, operation, seed: self.seed }
    }

    fn into_error(self, error: ErrorReply) -> Parsed<Call> {
        let Some(check) = self.key_check else { return Err(error) };
        let (operation, missing) = check();
        Ok(Call::key_checked(self.into_read(operation), missing.unwrap_or_else(|| error.clone().into()), error))
    }

    /// Notes that an error in the remaining arguments is returned only after `check`.
    pub(super) fn after_check(&mut self, check: KeyCheck) -> &mut Self {
        self.key_check = Some(check);
        self
    }

    /// Takes a key.
    pub(super) fn key(&mut self) -> Parsed<&mut Self> {
        self.keys.push(self.arguments.stream()?);
        Ok(self)
    }

    /// Takes `count` keys.
    pub(super) fn keys(&mut self, count: usize) -> Parsed<&mut Self> {
        (0..count).try_for_each(|_| self.key().map(drop))?;
        Ok(self)
    }

    /// Takes all arguments as keys, except the last `kept`.
    pub(super) fn keys_except(&mut self, kept: usize) -> Parsed<&mut Self> {
        self.keys(self.len().saturating_sub(kept))
    }

    /// Returns an operation that has no arguments of its own.
    pub(super) fn then<O>(&self, operation: O) -> Parsed<O> {
        Ok(operation)
    }

    /// Notes that the operation chooses at random.
    pub(super) fn random(&mut self) -> &mut Self {
        self.seed = Some(0);
        self
    }

    pub(super) fn blob(&mut self) -> Parsed<Blob> {
        self.next().map(Blob::from)
    }

    /// Takes all arguments.
    pub(super) fn blobs(&mut self) -> Parsed<Vec<Blob>> {
        (0..self.len()).map(|_| self.blob()).collect()
    }

    pub(super) fn score_or(&mut self, error: &str) -> Parsed<Score> {
        parse_float(self.next()?).map(Score).ok_or_else(|| ErrorReply::err(error))
    }

    pub(super) fn score(&mut self) -> Parsed<Score> {
        self.score_or("value is not a valid float")
    }

    /// Takes an integer of at least `min`. `error` is the text for any other argument.
    pub(super) fn at_least(&mut self, min: u64, error: &str) -> Parsed<u64> {
        let found = number(self.next()?).and_then(|number| u64::try_from(number).ok());
        found.filter(|number| min <= *number).ok_or_else(|| ErrorReply::err(error))
    }

    /// Takes a positive number of 32 bits. `error` is the text for any other argument.
    pub(super) fn count(&mut self, error: &str) -> Parsed<usize> {
        let count = i32::try_from(self.at_least(1, error)?).map_err(|_| ErrorReply::err(error))?;
        Ok(count as usize)
    }

    /// Takes the count of a pop, if there is one.
    pub(super) fn optional_count(&mut self) -> Parsed<Option<u64>> {
        if 1 < self.len() {
            return Err(ErrorReply::syntax());
        }
        self.peek().map(|_| self.at_least(0, "value is out of range, must be positive")).transpose()
    }

    /// Takes an integer whose sign can be reversed.
    pub(super) fn signed(&mut self) -> Parsed<i64> {
        let text = "value is out of range, value must between -9223372036854775807 and 9223372036854775807";
        Some(self.integer()?).filter(|number| *number != i64::MIN).ok_or_else(|| ErrorReply::err(text))
    }

    /// Takes the count of HRANDFIELD or ZRANDMEMBER, and the option `with`.
    pub(super) fn random_count(&mut self, with: &str) -> Parsed<(Option<i64>, bool)> {
        let count = self.random().peek().map(|_| self.signed()).transpose()?;
        let has_option = self.take_word(with);
        self.end()?;
        if has_option && count.is_some_and(|count| i64::MAX / 2 < count.abs()) {
            return Err(ErrorReply::err("value is out of range"));
        }
        Ok((count, has_option))
    }

    /// Takes the timeout of a blocking command, in seconds.
    pub(super) fn timeout(&mut self) -> Parsed<&mut Self> {
        let ms = (self.score_or("timeout is not a float or out of range")?.0 * 1_000.0).ceil();
        self.wait = Some(match ms {
            0.0 => Wait::Forever,
            ..0.0 => return Err(ErrorReply::err("timeout is negative")),
            ..9e18 => Wait::For(Duration::from_millis(ms as u64)),
            _ => return Err(ErrorReply::err("timeout is out of range")),
        });
        Ok(self)
    }

    /// Takes a timeout and the arguments after it. As in Redis, the timeout is checked last.
    pub(super) fn timeout_and<O>(&mut self, parse: fn(&mut Request<'_>) -> Parsed<O>) -> Parsed<O> {
        let at_timeout = self.arguments;
        self.next()?;
        let operation = self.parse_all(parse)?;
        let at_end = std::mem::replace(&mut self.arguments, at_timeout);
        self.timeout()?.arguments = at_end;
        Ok(operation)
    }

    /// Takes one of the two words for the ends of a list or a sorted set.
    pub(super) fn which_end(&mut self, [front, back]: [&str; 2]) -> Parsed<End> {
        match () {
            () if self.take_word(front) => Ok(End::Front),
            () if self.take_word(back) => Ok(End::Back),
            () => Err(ErrorReply::syntax()),
        }
    }

    /// Takes the arguments of LMPOP or ZMPOP.
    pub(super) fn multi_pop(&mut self, ends: [&str; 2]) -> Parsed<(End, Option<u64>)> {
        let keys = self.at_least(1, "numkeys should be greater than 0")?;
        let end = self.keys(keys as usize)?.which_end(ends)?;
        let count = if self.take_option("COUNT", 1) { self.at_least(1, "count should be greater than 0")? } else { 1 };
        Ok((end, Some(count)))
    }

    /// Takes the options of SINTERCARD or ZINTERCARD, and returns the limit.
    pub(super) fn limit(&mut self) -> Parsed<u64> {
        let mut limit = 0;
        while self.take_option("LIMIT", 1) {
            limit = self.at_least(0, "LIMIT can't be negative")?;
        }
        Ok(limit)
    }

    /// Takes a time in units of `unit_ms` milliseconds. `min` is the smallest valid one.
    pub(super) fn expiry(&mut self, unit_ms: i64, kind: fn(i64) -> Expiry, min: i64) -> Parsed<Expiry> {
        let ms = Some(self.integer()?).filter(|time| min <= *time).and_then(|time| time.checked_mul(unit_ms));
        ms.map(kind).ok_or_else(|| ErrorReply::err(format!("invalid expire time in '{}' command", self.name())))
    }

    /// Takes the cursor and the options of a scan. `take_other` takes an option that only this command has.
    pub(super) fn scan(
        &mut self,
        check: Option<KeyCheck>,
        mut take_other: impl FnMut(&mut Self) -> Parsed<bool>,
    ) -> Parsed<Scan> {
        let cursor = std::str::from_utf8(self.next()?).ok().and_then(|cursor| cursor.parse().ok());
        let mut scan =
            Scan { cursor: cursor.ok_or_else(|| ErrorReply::err("invalid cursor"))?, count: SCAN_COUNT, pattern: None };
        self.key_check = check;
        while !self.is_empty() {
            if self.take_option("COUNT", 1) {
                scan.count = Some(self.integer()?.min(COUNT_MAX.into()))
                    .filter(|it| 0 < *it)
                    .ok_or_else(ErrorReply::syntax)? as u32;
            } else if self.take_option("MATCH", 1) {
                scan.pattern = Some(self.pattern()?);
            } else if !take_other(self)? {
                return Err(match self.take_word("NOVALUES") {
                    true => ErrorReply::err("NOVALUES option can only be used in HSCAN"),
                    false => ErrorReply::syntax(),
                });
            }
        }
        Ok(scan)
    }
}
