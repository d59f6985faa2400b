//! XADD, XTRIM, XSETID, XCFGSET, XIDMPRECORD.

use crate::commands::{Append, Command, ConfigureStream, NewId, Outcome, RecordIdempotency, Reply, SetLastId, Trim};
use crate::redis::arguments::{Arguments, ErrorReply, Parsed, strict_id};
use crate::redis::call::{Call, Encoder};
use crate::redis::encode::{self, Payloads};
use crate::redis::resp::Resp;
use crate::stream::idempotency::{Idempotency, IdempotencyKey, ProducerId};
use crate::stream::references::References;
use crate::stream::trim::{TrimPolicy, TrimThreshold};
use crate::types::entry::{Fields, FieldsError};
use crate::types::entry_id::EntryId;
use crate::types::refusal::Refusal;

/// The options of both XADD and XTRIM.
#[derive(Default)]
struct Trimming {
    threshold: Option<TrimThreshold>,
    approximate: bool,
    limit: Option<u64>,
    references: Option<References>,
}

impl Trimming {
    /// Takes the next argument if it is one of these options.
    fn take(&mut self, arguments: &mut Arguments<'_>) -> Parsed<bool> {
        if arguments.take_option("MAXLEN", 1) {
            self.only_one()?;
            self.take_precision(arguments);
            let length = arguments.integer()?;
            let length = u64::try_from(length).map_err(|_| ErrorReply::err("The MAXLEN argument must be >= 0."))?;
            self.threshold = Some(TrimThreshold::MaxLength(length));
        } else if arguments.take_option("MINID", 1) {
            self.only_one()?;
            self.take_precision(arguments);
            self.threshold = Some(TrimThreshold::MinId(arguments.strict_id()?));
        } else if arguments.take_option("LIMIT", 1) {
            let limit = arguments.integer()?;
            self.limit = Some(u64::try_from(limit).map_err(|_| ErrorReply::err("The LIMIT argument must be >= 0."))?);
        } else {
            return Ok(false);
        }
        Ok(true)
    }

    fn only_one(&self) -> Parsed<()> {
        match self.threshold {
            None => Ok(()),
            Some(_) => {
                let text = "syntax error, MAXLEN and MINID options at the same time are not compatible";
                Err(ErrorReply::err(text))
            }
        }
    }

    fn take_precision(&mut self, arguments: &mut Arguments<'_>) {
        self.approximate = false;
        // Without a value behind it, `~` is the threshold, and an invalid one.
        if arguments.take_option("~", 1) {
            self.approximate = true;
        } else {
            arguments.take_option("=", 1);
        }
    }

    /// Takes KEEPREF, DELREF or ACKED, once.
    fn take_references(&mut self, arguments: &mut Arguments<'_>) -> bool {
        let taken = if self.references.is_none() { references(arguments) } else { None };
        self.references = self.references.or(taken);
        taken.is_some()
    }

    fn policy(&self, required: bool) -> Parsed<Option<TrimPolicy>> {
        if self.threshold.is_none() && self.limit.is_some_and(|limit| 0 < limit) {
            let text = "syntax error, LIMIT cannot be used without specifying a trimming strategy";
            return Err(ErrorReply::err(text));
        }
        if required && self.threshold.is_none() {
            return Err(ErrorReply::err("syntax error, XTRIM must be called with a trimming strategy"));
        }
        if self.limit.is_some() && !self.approximate {
            return Err(ErrorReply::err("syntax error, LIMIT cannot be used without the special ~ option"));
        }
        let references = self.references.unwrap_or_default();
        let Self { approximate, limit, .. } = *self;
        Ok(self.threshold.map(|threshold| TrimPolicy { threshold, approximate, limit, references, node_size: None }))
    }
}

/// KEEPREF, DELREF or ACKED, if that comes next.
pub(super) fn references(arguments: &mut Arguments<'_>) -> Option<References> {
    let words = [("KEEPREF", References::Keep), ("DELREF", References::Delete), ("ACKED", References::Acked)];
    words.into_iter().find(|(word, _)| arguments.take_word(word)).map(|(_, references)| references)
}

pub(crate) fn xadd(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    let name = arguments.next()?;
    let mut trimming = Trimming::default();
    let mut no_create = false;
    let mut idempotency: Option<Idempotency> = None;
    let mut if_key_last_id = None;
    let id = loop {
        if trimming.take(arguments)? || trimming.take_references(arguments) {
            continue;
        }
        if arguments.take_word("NOMKSTREAM") {
            no_create = true;
        } else if arguments.take_option("IDMPAUTO", 1) {
            idempotency = Some(idempotent(arguments, idempotency.is_some(), false)?);
        } else if arguments.take_option("IDMP", 2) {
            idempotency = Some(idempotent(arguments, idempotency.is_some(), true)?);
        } else if arguments.take_option("IFKEYLAST", 1) {
            if if_key_last_id.replace(arguments.strict_id()?).is_some() {
                return Err(ErrorReply::err("IFKEYLAST specified multiple times"));
            }
        } else {
            break new_id(arguments.next().map_err(|_| ErrorReply::arity("xadd"))?)?;
        }
    };
    let policy = trimming.policy(false)?;
    if idempotency.is_some() && id != NewId::Auto {
        return Err(ErrorReply::err("syntax error, IDMP/IDMPAUTO can be used only with auto-generated IDs"));
    }
    let pairs = arguments.rest();
    if pairs.is_empty() || !pairs.len().is_multiple_of(2) {
        return Err(ErrorReply::arity("xadd"));
    }
    let (pairs, _) = pairs.as_chunks::<2>();
    // As a field, it would be stored and check nothing.
    let is_id =
        |value: &[u8]| str::from_utf8(value).is_ok_and(|id| id.parse::<EntryId>().is_ok() || id.parse::<u64>().is_ok());
    if pairs.iter().any(|[name, value]| name.eq_ignore_ascii_case(b"IFKEYLAST") && is_id(value)) {
        return Err(ErrorReply::err("syntax error, IFKEYLAST must come before the id"));
    }
    if id == NewId::Explicit(EntryId::MIN) {
        return Err(ErrorReply::err("The ID specified in XADD must be greater than 0-0"));
    }
    let fields = Fields::from_pairs(pairs.iter().map(|[name, value]| (name, value))).map_err(|error| match error {
        FieldsError::Empty => ErrorReply::arity("xadd"),
        FieldsError::TooLarge => ErrorReply::limit("Elements are too large to be stored"),
        error => error.into(),
    })?;
    let append = Append {
        stream: arguments.key_named(name)?,
        id,
        fields,
        no_create,
        trim: policy,
        idempotency,
        defaults: None,
        if_key_last_id,
    };
    Ok(Call::command(append, encode))
}

/// The id of the new entry; null if there is no such stream and NOMKSTREAM forbids to create it.
pub(crate) fn xadd_reply(_: &Command, outcome: &Outcome, _: &mut Payloads) -> Resp {
    match outcome {
        Ok(Reply::Appended(appended)) => encode::id(appended.id),
        Ok(_) => encode::mismatched(),
        Err(Refusal::StreamNotFound { .. }) => Resp::Null,
        Err(refusal) => encode::refused(refusal),
    }
}

fn new_id(argument: &[u8]) -> Parsed<NewId> {
    if argument == b"*" {
        return Ok(NewId::Auto);
    }
    match argument.strip_suffix(b"-*") {
        Some(ms) if ms.contains(&b'-') => Err(ErrorReply::bad_id()),
        Some(ms) => Ok(NewId::Ms(strict_id(ms, 0)?.ms)),
        None => Ok(NewId::Explicit(strict_id(argument, 0)?)),
    }
}

pub(super) fn idempotent(arguments: &mut Arguments<'_>, again: bool, with_key: bool) -> Parsed<Idempotency> {
    if again {
        return Err(ErrorReply::err("syntax error, IDMP/IDMPAUTO specified multiple times"));
    }
    let word = if with_key { "IDMP" } else { "IDMPAUTO" };
    let producer = arguments.next()?;
    if producer.is_empty() {
        return Err(ErrorReply::err(format!("syntax error, {word} requires a non-empty producer ID")));
    }
    let producer = ProducerId::new(producer.clone())?;
    let key = match with_key {
        true => {
            let key = arguments.next()?;
            if key.is_empty() {
                return Err(ErrorReply::err("syntax error, IDMP requires a non-empty idempotent ID"));
            }
            Some(IdempotencyKey::new(key.clone())?)
        }
        false => None,
    };
    Ok(Idempotency { producer, key })
}

pub(crate) fn xtrim(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    let name = arguments.next()?;
    let mut trimming = Trimming::default();
    while !arguments.is_empty() {
        if !trimming.take(arguments)? && !trimming.take_references(arguments) {
            return Err(ErrorReply::syntax());
        }
    }
    let policy = trimming.policy(true)?.ok_or_else(ErrorReply::syntax)?;
    Ok(Call::command(Trim { stream: arguments.key_named(name)?, policy }, encode))
}

pub(crate) fn xsetid(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    let name = arguments.next()?;
    let last_id = arguments.strict_id()?;
    let mut entries_added = None;
    let mut max_deleted_id = None;
    while !arguments.is_empty() {
        if arguments.take_option("ENTRIESADDED", 1) {
            let count = arguments.integer()?;
            let count = u64::try_from(count).map_err(|_| ErrorReply::err("entries_added must be positive"))?;
            entries_added = Some(count);
        } else if arguments.take_option("MAXDELETEDID", 1) {
            let id = arguments.strict_id()?;
            if last_id < id {
                let text = "The ID specified in XSETID is smaller than the provided max_deleted_entry_id";
                return Err(ErrorReply::err(text));
            }
            // 0-0 does not change it.
            max_deleted_id = Some(id).filter(|id| !id.is_zero());
        } else {
            return Err(ErrorReply::syntax());
        }
    }
    Ok(Call::command(SetLastId { stream: arguments.key_named(name)?, last_id, entries_added, max_deleted_id }, encode))
}

pub(crate) fn xcfgset(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    let name = arguments.next()?;
    let stream = arguments.key_named(name)?;
    match settings(arguments) {
        Ok((idempotency_duration_s, idempotency_keys_max)) => {
            let create_stream = false;
            let retention = None;
            let command =
                ConfigureStream { stream, create_stream, idempotency_duration_s, idempotency_keys_max, retention };
            Ok(Call::command(command, encode))
        }
        // Redis looks up the key before it checks the arguments.
        Err(error) => Ok(Call::presence(stream, None, Resp::Error("ERR no such key".into()), Err(error))),
    }
}

fn settings(arguments: &mut Arguments<'_>) -> Parsed<(Option<u32>, Option<u32>)> {
    let mut duration_s = None;
    let mut keys_max = None;
    while !arguments.is_empty() {
        if arguments.take_option("IDMP-DURATION", 1) {
            set(&mut duration_s, arguments, "IDMP-DURATION", (1, 86_400), "seconds")?;
        } else if arguments.take_option("IDMP-MAXSIZE", 1) {
            set(&mut keys_max, arguments, "IDMP-MAXSIZE", (1, 10_000), "entries")?;
        } else {
            return Err(ErrorReply::syntax());
        }
    }
    match (duration_s, keys_max) {
        (None, None) => Err(ErrorReply::err("At least one parameter must be specified")),
        settings => Ok(settings),
    }
}

fn set(
    setting: &mut Option<u32>,
    arguments: &mut Arguments<'_>,
    word: &str,
    (least, most): (u32, u32),
    unit: &str,
) -> Parsed<()> {
    if setting.is_some() {
        return Err(ErrorReply::err(format!("{word} specified multiple times")));
    }
    let value = u32::try_from(arguments.integer()?).ok().filter(|value| (least..=most).contains(value));
    let value = value.ok_or_else(|| ErrorReply::err(format!("{word} must be between {least} and {most} {unit}")))?;
    *setting = Some(value);
    Ok(())
}

pub(crate) fn xidmprecord(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    let name = arguments.next()?;
    let producer = arguments.next()?;
    let key = arguments.next()?;
    let id = arguments.strict_id()?;
    if producer.is_empty() {
        return Err(ErrorReply::err("producer ID must be non-empty"));
    }
    if key.is_empty() {
        return Err(ErrorReply::err("idempotent ID must be non-empty"));
    }
    let stream = arguments.key_named(name)?;
    let producer = ProducerId::new(producer.clone())?;
    let key = IdempotencyKey::new(key.clone())?;
    Ok(Call::command(RecordIdempotency { stream, producer, key, id }, encode))
}
