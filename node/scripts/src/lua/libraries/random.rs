//! `math.random` with the generator of POSIX's `lrand48`, so that a seed gives the same numbers as in Redis.

use std::hash::{BuildHasher, RandomState};

use mlua::{Error, Result};

use super::call::{Call, Functions};
use crate::lua::stack::Exit;

pub(super) const FUNCTIONS: Functions = &[("random", random), ("randomseed", randomseed)];

fn random(call: &Call) -> Result<Exit> {
    let fraction = next(&mut call.context.random.borrow_mut());
    let bound = |position| call.integer(position).map(|bound| f64::from(bound as i32));
    let (low, high) = match call.count() {
        0 => return call.returns_number(fraction),
        1 => (1.0, bound(1)?),
        2 => (bound(1)?, bound(2)?),
        _ => return Err(Error::runtime("wrong number of arguments")),
    };
    if high < low {
        return Err(call.bad_argument(call.count(), "interval is empty"));
    }
    call.returns_number((fraction * (high - low + 1.0)).floor() + low)
}

fn randomseed(call: &Call) -> Result<Exit> {
    let seed = call.integer(1)? as u32;
    *call.context.random.borrow_mut() = Some(u64::from(seed) << 16 | 0x330e);
    Ok(Exit::Return)
}

/// Returns a number from 0 to below 1. A script that sets no seed gets a random one.
fn next(state: &mut Option<u64>) -> f64 {
    const MAX: u64 = i32::MAX as u64;
    let state = state.get_or_insert_with(|| RandomState::new().hash_one(()));
    *state = state.wrapping_mul(0x5_deec_e66d).wrapping_add(11) % (1 << 48);
    ((*state >> 17) % MAX) as f64 / MAX as f64
}
