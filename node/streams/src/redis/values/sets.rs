//! Commands on sets.

use super::request::{Request, empty_scan, reads, writes};
use crate::commands::values::SetOperation::{Difference, Intersection, Union};
use crate::commands::values::{SetRead, SetWrite};
use crate::redis::arguments::{ErrorReply, Parsed};
use crate::redis::spec::KeyPositions::Counted;
use crate::redis::spec::{ALL, ANY, CommandSpec, FIRST, FIRST_TWO, READ, READ_WRITE, WRITE, spec};

#[rustfmt::skip]
pub(crate) const ROWS: &[CommandSpec] = &[
    spec("sadd", -3, "write denyoom fast @set", writes!(|it| it.key()?.blobs().map(SetWrite::Add)))
        .keys(FIRST, WRITE)
        .docs("set", "1.0.0", "Adds members.", "key member ..."),
    spec("scard", 2, "readonly fast @set", reads!(|it| it.key()?.then(SetRead::Length)))
        .keys(FIRST, ANY)
        .docs("set", "1.0.0", "Returns the number of members.", "key"),
    spec("sdiff", -2, "readonly @set", reads!(|it| it.keys_except(0)?.then(SetRead::Combine(Difference))))
        .keys(ALL, READ)
        .docs("set", "1.0.0", "Returns the difference of sets.", "key ..."),
    spec("sdiffstore", -3, "write denyoom @set", writes!(|it| it.keys_except(0)?.then(SetWrite::Store(Difference))))
        .keys(ALL, WRITE).other_keys(READ)
        .docs("set", "1.0.0", "Stores the difference of sets.", "destination:key key ..."),
    spec("sinter", -2, "readonly @set", reads!(|it| it.keys_except(0)?.then(SetRead::Combine(Intersection))))
        .keys(ALL, READ)
        .docs("set", "1.0.0", "Returns the intersection of sets.", "key ..."),
    spec("sintercard", -3, "readonly @set", reads!(sintercard))
        .keys(Counted { at: 1, after_key: false }, READ)
        .docs("set", "7.0.0", "Returns the size of the intersection of sets.",
            "numkeys:integer key ... [LIMIT limit:integer]"),
    spec("sinterstore", -3, "write denyoom @set", writes!(|it| it.keys_except(0)?.then(SetWrite::Store(Intersection))))
        .keys(ALL, WRITE).other_keys(READ)
        .docs("set", "1.0.0", "Stores the intersection of sets.", "destination:key key ..."),
    spec("sismember", 3, "readonly fast @set", reads!(|it| it.key()?.blob().map(SetRead::Contains)))
        .keys(FIRST, ANY)
        .docs("set", "1.0.0", "Checks whether a set has a member.", "key member"),
    spec("smembers", 2, "readonly @set", reads!(|it| it.key()?.then(SetRead::Combine(Intersection))))
        .keys(FIRST, READ)
        .docs("set", "1.0.0", "Returns all members.", "key"),
    spec("smismember", -3, "readonly fast @set", reads!(|it| it.key()?.blobs().map(SetRead::ContainsEach)))
        .keys(FIRST, READ)
        .docs("set", "6.2.0", "Checks for each member whether a set has it.", "key member ..."),
    spec("smove", 4, "write fast @set", writes!(|it| it.keys(2)?.blob().map(SetWrite::Move)))
        .keys(FIRST_TWO, READ_WRITE).other_keys(WRITE)
        .docs("set", "1.0.0", "Moves a member to another set.", "source:key destination:key member"),
    spec("spop", -2, "write fast @set", writes!(|it| it.key()?.optional_count().map(SetWrite::Pop)))
        .keys(FIRST, READ_WRITE)
        .docs("set", "1.0.0", "Removes and returns random members.", "key [count:integer]"),
    spec("srandmember", -2, "readonly @set", reads!(srandmember))
        .keys(FIRST, READ)
        .docs("set", "1.0.0", "Returns random members.", "key [count:integer]"),
    spec("srem", -3, "write fast @set", writes!(|it| it.key()?.blobs().map(SetWrite::Remove)))
        .keys(FIRST, WRITE)
        .docs("set", "1.0.0", "Removes members.", "key member ..."),
    spec("sscan", -3, "readonly @set", reads!(sscan))
        .keys(FIRST, READ)
        .docs("set", "2.8.0", "Iterates over members.",
            "key cursor:integer [MATCH pattern:pattern] [COUNT count:integer]"),
    spec("sunion", -2, "readonly @set", reads!(|it| it.keys_except(0)?.then(SetRead::Combine(Union))))
        .keys(ALL, READ)
        .docs("set", "1.0.0", "Returns the union of sets.", "key ..."),
    spec("sunionstore", -3, "write denyoom @set", writes!(|it| it.keys_except(0)?.then(SetWrite::Store(Union))))
        .keys(ALL, WRITE).other_keys(READ)
        .docs("set", "1.0.0", "Stores the union of sets.", "destination:key key ..."),
];

fn sintercard(request: &mut Request<'_>) -> Parsed<SetRead> {
    let keys = request.at_least(1, "numkeys should be greater than 0")? as usize;
    if request.len() < keys {
        return Err(ErrorReply::err("Number of keys can't be greater than number of args"));
    }
    request.keys(keys)?.limit().map(SetRead::IntersectionLength)
}

fn sscan(request: &mut Request<'_>) -> Parsed<SetRead> {
    request.key()?.scan(Some(|| (SetRead::Length.into(), empty_scan())), |_| Ok(false)).map(SetRead::Scan)
}

fn srandmember(request: &mut Request<'_>) -> Parsed<SetRead> {
    match request.key()?.random().len() {
        0 => Ok(SetRead::Random(None)),
        1 => Ok(SetRead::Random(Some(request.signed()?))),
        _ => Err(ErrorReply::syntax()),
    }
}
