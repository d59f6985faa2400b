//! Decodes the commands and outcomes within a batch or a pipeline.
//!
//! Decoding is recursive, and damaged bytes could nest without limit. So a pipeline may contain batches, and every other
//! nesting is refused.

use minicbor::Decoder;
use minicbor::decode::{Decode, Error};

use crate::commands::Command;
use crate::commands::Outcome;
use crate::limits::BATCH_OPERATIONS_MAX;

/// The numbers of the commands that contain others, and of their replies.
const BATCH: u32 = 24;
const PIPELINE: u32 = 27;
const COMMIT_SCRIPTS: u32 = 37;

pub(in crate::commands) fn decode_operations<C>(d: &mut Decoder<'_>, context: &mut C) -> Result<Vec<Command>, Error> {
    decode_list(d, context, |command| refuse_variants(command, &[BATCH, PIPELINE, COMMIT_SCRIPTS]))
}

pub(in crate::commands) fn decode_operation_results<C>(
    d: &mut Decoder<'_>,
    context: &mut C,
) -> Result<Vec<Outcome>, Error> {
    decode_list(d, context, |outcome| refuse_replies(outcome, &[BATCH, PIPELINE]))
}

pub(in crate::commands) fn decode_requests<C>(d: &mut Decoder<'_>, context: &mut C) -> Result<Vec<Command>, Error> {
    decode_list(d, context, |command| refuse_variants(command, &[PIPELINE, COMMIT_SCRIPTS]))
}

pub(in crate::commands) fn decode_request_results<C>(
    d: &mut Decoder<'_>,
    context: &mut C,
) -> Result<Vec<Outcome>, Error> {
    decode_list(d, context, |outcome| refuse_replies(outcome, &[PIPELINE]))
}

/// Decodes a list, and calls `check` at the start of each element.
fn decode_list<'b, C, T: Decode<'b, C>>(
    d: &mut Decoder<'b>,
    context: &mut C,
    check: impl Fn(Decoder<'b>) -> Result<(), Error>,
) -> Result<Vec<T>, Error> {
    let count = d.array()?.ok_or_else(|| Error::message("array of unknown length"))?;
    // The capacity is limited, because the number may be damaged.
    let mut list = Vec::with_capacity(count.min(BATCH_OPERATIONS_MAX as u64) as usize);
    for _ in 0..count {
        check(d.clone())?;
        list.push(d.decode_with(context)?);
    }
    Ok(list)
}

fn refuse_replies(mut outcome: Decoder<'_>, refused: &[u32]) -> Result<(), Error> {
    outcome.array()?;
    let is_reply = outcome.u32()? == 0;
    if is_reply { refuse_variants(outcome, refused) } else { Ok(()) }
}

fn refuse_variants(mut d: Decoder<'_>, refused: &[u32]) -> Result<(), Error> {
    d.array()?;
    if refused.contains(&d.u32()?) {
        return Err(Error::message("nested batches"));
    }
    Ok(())
}
