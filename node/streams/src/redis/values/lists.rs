//! Commands on lists.

use super::request::{Request, reads, writes};
use crate::commands::values::End::{self, Back, Front};
use crate::commands::values::{ListRead, ListWrite};
use crate::redis::arguments::{ErrorReply, Parsed};
use crate::redis::resp::Resp;
use crate::redis::spec::KeyPositions::Counted;
use crate::redis::spec::{ALL_BUT_LAST, ANY, CommandSpec, FIRST, FIRST_TWO, READ, READ_WRITE, WRITE, spec};

const ENDS: [&str; 2] = ["LEFT", "RIGHT"];

#[rustfmt::skip]
pub(crate) const ROWS: &[CommandSpec] = &[
    spec("blmove", 6, "write denyoom blocking @list",
        writes!(|it| lmove(it).and_then(|operation| it.timeout()?.then(operation))))
        .keys(FIRST_TWO, READ_WRITE).other_keys(WRITE)
        .docs("list", "6.2.0", "Moves an element to another list, and can wait for one.",
            "source:key destination:key wherefrom(LEFT|RIGHT) whereto(LEFT|RIGHT) timeout:double"),
    spec("blmpop", -5, "write blocking @list", writes!(|it| it.timeout_and(lmpop)))
        .keys(Counted { at: 2, after_key: false }, READ_WRITE)
        .docs("list", "7.0.0", "Pops from the first list that has elements, and can wait for them.",
            "timeout:double numkeys:integer key ... where(LEFT|RIGHT) [COUNT count:integer]"),
    spec("blpop", -3, "write blocking @list",
        writes!(|it| it.keys_except(1)?.timeout()?.then(ListWrite::PopFirst(Front, None))))
        .keys(ALL_BUT_LAST, READ_WRITE)
        .docs("list", "2.0.0", "Pops the first element, and can wait for one.", "key ... timeout:double"),
    spec("brpop", -3, "write blocking @list",
        writes!(|it| it.keys_except(1)?.timeout()?.then(ListWrite::PopFirst(Back, None))))
        .keys(ALL_BUT_LAST, READ_WRITE)
        .docs("list", "2.0.0", "Pops the last element, and can wait for one.", "key ... timeout:double"),
    spec("brpoplpush", 4, "write denyoom blocking @list",
        writes!(|it| it.keys(2)?.timeout()?.then(ListWrite::Move { from: Back, to: Front })))
        .keys(FIRST_TWO, READ_WRITE).other_keys(WRITE)
        .docs("list", "2.2.0", "Moves the last element to the front of another list, and can wait for one.",
            "source:key destination:key timeout:double"),
    spec("lindex", 3, "readonly @list", reads!(lindex))
        .keys(FIRST, READ)
        .docs("list", "1.0.0", "Returns the element at an index.", "key index:integer"),
    spec("linsert", 5, "write denyoom @list", writes!(linsert))
        .keys(FIRST, WRITE)
        .docs("list", "2.2.0", "Inserts an element beside another one.", "key where(BEFORE|AFTER) pivot element"),
    spec("llen", 2, "readonly fast @list", reads!(|it| it.key()?.then(ListRead::Length)))
        .keys(FIRST, ANY)
        .docs("list", "1.0.0", "Returns the number of elements.", "key"),
    spec("lmove", 5, "write denyoom @list", writes!(lmove))
        .keys(FIRST_TWO, READ_WRITE).other_keys(WRITE)
        .docs("list", "6.2.0", "Moves an element to another list.",
            "source:key destination:key wherefrom(LEFT|RIGHT) whereto(LEFT|RIGHT)"),
    spec("lmpop", -4, "write @list", writes!(lmpop))
        .keys(Counted { at: 1, after_key: false }, READ_WRITE)
        .docs("list", "7.0.0", "Pops from the first list that has elements.",
            "numkeys:integer key ... where(LEFT|RIGHT) [COUNT count:integer]"),
    spec("lpop", -2, "write fast @list", writes!(|it| pop(it, Front)))
        .keys(FIRST, READ_WRITE)
        .docs("list", "1.0.0", "Removes and returns the first elements.", "key [count:integer]"),
    spec("lpos", -3, "readonly @list", reads!(lpos))
        .keys(FIRST, READ)
        .docs("list", "6.0.6", "Returns the indexes of equal elements.",
            "key element [RANK rank:integer] [COUNT num-matches:integer] [MAXLEN len:integer]"),
    spec("lpush", -3, "write denyoom fast @list", writes!(|it| push(it, Front, false)))
        .keys(FIRST, WRITE)
        .docs("list", "1.0.0", "Adds elements at the front.", "key element ..."),
    spec("lpushx", -3, "write denyoom fast @list", writes!(|it| push(it, Front, true)))
        .keys(FIRST, WRITE)
        .docs("list", "2.2.0", "Adds elements at the front of an existing list.", "key element ..."),
    spec("lrange", 4, "readonly @list", reads!(|it| Ok(ListRead::Range(it.key()?.integer()?, it.integer()?))))
        .keys(FIRST, READ)
        .docs("list", "1.0.0", "Returns the elements between two indexes.", "key start:integer stop:integer"),
    spec("lrem", 4, "write @list", writes!(|it| Ok(ListWrite::Remove(it.key()?.signed()?, it.blob()?))))
        .keys(FIRST, WRITE)
        .docs("list", "1.0.0", "Removes equal elements.", "key count:integer element"),
    spec("lset", 4, "write denyoom @list", writes!(lset))
        .keys(FIRST, WRITE)
        .docs("list", "1.0.0", "Replaces the element at an index.", "key index:integer element"),
    spec("ltrim", 4, "write @list", writes!(|it| Ok(ListWrite::Trim(it.key()?.integer()?, it.integer()?))))
        .keys(FIRST, WRITE)
        .docs("list", "1.0.0", "Keeps only the elements between two indexes.", "key start:integer stop:integer"),
    spec("rpop", -2, "write fast @list", writes!(|it| pop(it, Back)))
        .keys(FIRST, READ_WRITE)
        .docs("list", "1.0.0", "Removes and returns the last elements.", "key [count:integer]"),
    spec("rpoplpush", 3, "write denyoom @list",
        writes!(|it| it.keys(2)?.then(ListWrite::Move { from: Back, to: Front })))
        .keys(FIRST_TWO, READ_WRITE).other_keys(WRITE)
        .docs("list", "1.2.0", "Moves the last element to the front of another list.", "source:key destination:key"),
    spec("rpush", -3, "write denyoom fast @list", writes!(|it| push(it, Back, false)))
        .keys(FIRST, WRITE)
        .docs("list", "1.0.0", "Adds elements at the back.", "key element ..."),
    spec("rpushx", -3, "write denyoom fast @list", writes!(|it| push(it, Back, true)))
        .keys(FIRST, WRITE)
        .docs("list", "2.2.0", "Adds elements at the back of an existing list.", "key element ..."),
];

fn push(request: &mut Request<'_>, end: End, if_present: bool) -> Parsed<ListWrite> {
    Ok(ListWrite::Push { end, elements: request.key()?.blobs()?, if_present })
}

fn pop(request: &mut Request<'_>, end: End) -> Parsed<ListWrite> {
    if 2 < request.len() {
        return Err(ErrorReply::arity(request.name()));
    }
    Ok(ListWrite::Pop(end, request.key()?.optional_count()?))
}

fn lmpop(request: &mut Request<'_>) -> Parsed<ListWrite> {
    request.multi_pop(ENDS).map(|(end, count)| ListWrite::PopFirst(end, count))
}

fn lmove(request: &mut Request<'_>) -> Parsed<ListWrite> {
    Ok(ListWrite::Move { from: request.keys(2)?.which_end(ENDS)?, to: request.which_end(ENDS)? })
}

fn lindex(request: &mut Request<'_>) -> Parsed<ListRead> {
    request.key()?.after_check(|| (ListRead::Length.into(), Some(Resp::Null))).integer().map(ListRead::Index)
}

fn lset(request: &mut Request<'_>) -> Parsed<ListWrite> {
    request.key()?.after_check(|| (ListRead::Length.into(), Some(Resp::Error("ERR no such key".into()))));
    Ok(ListWrite::Set(request.integer()?, request.blob()?))
}

fn linsert(request: &mut Request<'_>) -> Parsed<ListWrite> {
    let after = request.key()?.which_end(["BEFORE", "AFTER"])? == Back;
    Ok(ListWrite::Insert { pivot: request.blob()?, element: request.blob()?, after })
}

fn lpos(request: &mut Request<'_>) -> Parsed<ListRead> {
    let element = request.key()?.blob()?;
    let mut rank = 1;
    let mut count = None;
    let mut max_len = 0;
    loop {
        if request.take_option("RANK", 1) {
            rank = Some(request.signed()?).filter(|rank| *rank != 0).ok_or_else(|| {
                ErrorReply::err(
                    "RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use negative to start \
                     from the end of the list",
                )
            })?;
        } else if request.take_option("COUNT", 1) {
            count = Some(request.at_least(0, "COUNT can't be negative")?);
        } else if request.take_option("MAXLEN", 1) {
            max_len = request.at_least(0, "MAXLEN can't be negative")?;
        } else {
            return Ok(ListRead::Positions { element, rank, count, max_len });
        }
    }
}
