//! XCAPACITY and XINFO CAPACITY, which are Millstream's own.

use super::policy::optional;
use crate::commands::{Answer, Command, Outcome, Query, Reply, SetCapacity};
use crate::redis::arguments::{Arguments, ErrorReply, Parsed};
use crate::redis::call::{Call, Encoder};
use crate::redis::encode::{self, Payloads, integer};
use crate::redis::resp::Resp;
use crate::types::capacity::Capacity;

/// Takes the next option if it is one of these words with its number, and returns true then.
pub(super) fn take_limit(arguments: &mut Arguments<'_>, limits: &mut [(&str, &mut Option<u64>)]) -> Parsed<bool> {
    let Some((word, limit)) = limits.iter_mut().find(|(word, _)| arguments.take_option(word, 1)) else {
        return Ok(false);
    };
    let number =
        u64::try_from(arguments.integer()?).map_err(|_| ErrorReply::err(format!("{word} must not be negative")))?;
    limit.replace(number).map_or(Ok(true), |_| Err(ErrorReply::err(format!("{word} specified multiple times"))))
}

/// Takes limits up to the first other word.
pub(super) fn limits(arguments: &mut Arguments<'_>) -> Parsed<Capacity> {
    let mut capacity = Capacity::default();
    let mut limits = capacity.limits_mut().map(|(limit, max)| (limit.option(), max));
    while take_limit(arguments, &mut limits)? {}
    Ok(capacity)
}

/// The limits replace all earlier ones.
pub(crate) fn set(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    let stream = arguments.stream()?;
    let capacity = if arguments.take_word("NONE") { Capacity::default() } else { limits(arguments)? };
    if !arguments.is_empty() {
        let [others @ .., last] = Capacity::default().limits_mut().map(|(limit, _)| limit.option());
        let others = others.join(", ");
        return Err(ErrorReply::err(format!("syntax error, expected {others} or {last} with a number, or NONE")));
    }
    Ok(Call::command(SetCapacity { stream, capacity }, encode))
}

pub(crate) fn info(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    Ok(Call::command(Query::Capacity(arguments.stream()?), encode))
}

/// The limits with their names in replies.
pub(super) fn fields(capacity: Capacity) -> Vec<(&'static str, Resp)> {
    capacity.limits().map(|(limit, max)| (limit.name_in_reply(), optional(max))).collect()
}

pub(crate) fn info_reply(_: &Command, outcome: &Outcome, _: &mut Payloads) -> Resp {
    let info = match outcome {
        Ok(Reply::Answer(Answer::Capacity(info))) => info,
        Ok(_) => return encode::mismatched(),
        Err(refusal) => return encode::refused(refusal),
    };
    let numbers = [
        ("length", info.length),
        ("bytes", info.bytes),
        ("unfinished", info.unfinished),
        ("full", info.reached().is_some().into()),
    ];
    encode::map(
        fields(info.capacity).into_iter().chain(numbers.map(|(name, number)| (name, integer(number)))).collect(),
    )
}
