//! Commands on hashes.

use super::request::{KeyCheck, Request, empty_scan, reads, writes};
use crate::commands::values::{HashRead, HashWrite};
use crate::redis::arguments::{ErrorReply, Parsed};
use crate::redis::encode;
use crate::redis::spec::{ANY, CommandSpec, FIRST, READ, READ_WRITE, WRITE, spec};

#[rustfmt::skip]
pub(crate) const ROWS: &[CommandSpec] = &[
    spec("hdel", -3, "write fast @hash", writes!(|it| it.key()?.blobs().map(HashWrite::Delete)))
        .keys(FIRST, WRITE)
        .rpcs(&["ValueService/DeleteHashFields"])
        .docs("hash", "2.0.0", "Deletes fields.", "key field ..."),
    spec("hexists", 3, "readonly fast @hash", reads!(|it| it.key()?.blob().map(HashRead::Exists)))
        .keys(FIRST, ANY)
        .docs("hash", "2.0.0", "Checks whether a field exists.", "key field"),
    spec("hget", 3, "readonly fast @hash", reads!(|it| it.key()?.blob().map(HashRead::Get)))
        .keys(FIRST, READ)
        .docs("hash", "2.0.0", "Returns the value of a field.", "key field"),
    spec("hgetall", 2, "readonly @hash", reads!(|it| it.key()?.then(HashRead::GetAll)))
        .keys(FIRST, READ)
        .rpcs(&["ValueService/GetHashFields"])
        .docs("hash", "2.0.0", "Returns all fields and values.", "key"),
    spec("hincrby", 4, "write denyoom fast @hash",
        writes!(|it| Ok(HashWrite::Increment(it.key()?.blob()?, it.integer()?))))
        .keys(FIRST, READ_WRITE)
        .docs("hash", "2.0.0", "Adds to the integer in a field.", "key field increment:integer"),
    spec("hincrbyfloat", 4, "write denyoom fast @hash", writes!(hincrbyfloat))
        .keys(FIRST, READ_WRITE)
        .docs("hash", "2.6.0", "Adds to the decimal number in a field.", "key field increment:double"),
    spec("hkeys", 2, "readonly @hash", reads!(|it| it.key()?.then(HashRead::Fields)))
        .keys(FIRST, READ)
        .docs("hash", "2.0.0", "Returns all fields.", "key"),
    spec("hlen", 2, "readonly fast @hash", reads!(|it| it.key()?.then(HashRead::Length)))
        .keys(FIRST, ANY)
        .docs("hash", "2.0.0", "Returns the number of fields.", "key"),
    spec("hmget", -3, "readonly fast @hash", reads!(|it| it.key()?.blobs().map(HashRead::GetMany)))
        .keys(FIRST, READ)
        .docs("hash", "2.0.0", "Returns the values of several fields.", "key field ..."),
    spec("hmset", -4, "write denyoom fast @hash", writes!(hset, encode::ok))
        .keys(FIRST, WRITE)
        .docs("hash", "2.0.0", "Sets fields.", "key data(field value) ..."),
    spec("hrandfield", -2, "readonly @hash", reads!(hrandfield))
        .keys(FIRST, READ)
        .docs("hash", "6.2.0", "Returns random fields.", "key [options(count:integer [WITHVALUES])]"),
    spec("hscan", -3, "readonly @hash", reads!(hscan))
        .keys(FIRST, READ)
        .docs("hash", "2.8.0", "Iterates over fields and values.",
            "key cursor:integer [MATCH pattern:pattern] [COUNT count:integer] [NOVALUES]"),
    spec("hset", -4, "write denyoom fast @hash", writes!(hset))
        .keys(FIRST, WRITE)
        .rpcs(&["ValueService/SetHashFields"])
        .docs("hash", "2.0.0", "Sets fields.", "key data(field value) ..."),
    spec("hsetnx", 4, "write denyoom fast @hash",
        writes!(|it| Ok(HashWrite::SetIfAbsent(it.key()?.blob()?, it.blob()?))))
        .keys(FIRST, WRITE)
        .docs("hash", "2.0.0", "Sets a field if it does not exist.", "key field value"),
    spec("hstrlen", 3, "readonly fast @hash", reads!(|it| it.key()?.blob().map(HashRead::ValueLength)))
        .keys(FIRST, ANY)
        .docs("hash", "3.2.0", "Returns the length of a field's value.", "key field"),
    spec("hvals", 2, "readonly @hash", reads!(|it| it.key()?.then(HashRead::Values)))
        .keys(FIRST, READ)
        .docs("hash", "2.0.0", "Returns all values.", "key"),
];

fn hset(request: &mut Request<'_>) -> Parsed<HashWrite> {
    if !request.key()?.len().is_multiple_of(2) {
        return Err(ErrorReply::arity(request.name()));
    }
    (0..request.len() / 2).map(|_| Ok((request.blob()?, request.blob()?))).collect::<Parsed<_>>().map(HashWrite::Set)
}

fn hincrbyfloat(request: &mut Request<'_>) -> Parsed<HashWrite> {
    let field = request.key()?.blob()?;
    let increment = request.peek();
    if !request.score()?.0.is_finite() {
        return Err(ErrorReply::err("value is NaN or Infinity"));
    }
    Ok(HashWrite::IncrementFloat(field, increment.ok_or_else(ErrorReply::syntax)?.into()))
}

fn hrandfield(request: &mut Request<'_>) -> Parsed<HashRead> {
    request.key()?.random_count("WITHVALUES").map(|(count, with_values)| HashRead::Random { count, with_values })
}

fn hscan(request: &mut Request<'_>) -> Parsed<HashRead> {
    let mut with_values = true;
    let check: KeyCheck = || (HashRead::Length.into(), empty_scan());
    let scan = request.key()?.scan(Some(check), |request| {
        let is_taken = request.take_word("NOVALUES");
        if is_taken {
            with_values = false;
        }
        Ok(is_taken)
    })?;
    Ok(HashRead::Scan { scan, with_values })
}
