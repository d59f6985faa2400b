//! Converts the results of commands on values to replies.

use crate::commands::{Answer, Command, Outcome, Reply, ValuesWritten};
use crate::redis::encode::{self, Payloads};
use crate::redis::resp::Resp;
use crate::types::blob::Blob;
use crate::types::datum::Datum;
use crate::types::refusal::{Refusal, ValueError};

pub fn to_resp(datum: &Datum) -> Resp {
    let bulk = |bytes: &Blob| Resp::Bulk(bytes.into());
    let pairs = |pairs: &[(Blob, Blob)]| pairs.iter().map(|(field, value)| (bulk(field), bulk(value))).collect();
    match datum {
        Datum::Ok => Resp::OK,
        Datum::Null => Resp::Null,
        Datum::NullArray => Resp::NullArray,
        Datum::Integer(number) => Resp::Integer(*number),
        Datum::Bytes(bytes) => bulk(bytes),
        Datum::Score(score) => Resp::Double(score.0),
        Datum::Array(items) => Resp::Array(items.iter().map(to_resp).collect()),
        Datum::Set(members) => Resp::Set(members.iter().map(bulk).collect()),
        Datum::Map(fields) => Resp::Map(pairs(fields)),
        Datum::Fields(fields) => Resp::Tuples(pairs(fields)),
        Datum::Omitted(_) => encode::refused(&Refusal::ReplyNotKept),
        Datum::Scored(members) => {
            Resp::Tuples(members.iter().map(|(it, score)| (bulk(it), Resp::Double(score.0))).collect())
        }
    }
}

/// The reply of most commands.
pub(in crate::redis) fn reply(command: &Command, outcome: &Outcome, _: &mut Payloads) -> Resp {
    reply_with(command, outcome, to_resp)
}

/// The reply from `convert`, or the error for a refusal.
pub(super) fn reply_with(command: &Command, outcome: &Outcome, convert: impl FnOnce(&Datum) -> Resp) -> Resp {
    match (command, outcome) {
        (_, Ok(Reply::ValuesWritten(ValuesWritten(result)) | Reply::Answer(Answer::Values(result)))) => convert(result),
        (_, Ok(_)) => encode::mismatched(),
        (Command::WriteValues(write), Err(refusal @ Refusal::Value(ValueError::InvalidExpiry))) => {
            Resp::Error(format!("ERR {refusal} in '{}' command", String::from_utf8_lossy(&write.name)))
        }
        (_, Err(refusal)) => encode::refused(refusal),
    }
}
