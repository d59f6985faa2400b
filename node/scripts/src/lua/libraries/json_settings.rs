//! The functions of cjson that read and change its settings. A change lasts until the script ends.

use mlua::{IntoLua, MultiValue, Result, Value};

use super::call::{Call, Functions};
use super::context::Switch;
use crate::limits::DEPTH_MAX;

const INTEGER_MAX: usize = i32::MAX as usize;

pub(super) const FUNCTIONS: Functions = &[
    ("encode_max_depth", |call| depth(call, &mut call.context.json.lock().encode_max_depth)),
    ("decode_max_depth", |call| depth(call, &mut call.context.json.lock().decode_max_depth)),
    ("encode_number_precision", |call| {
        call.returns(integer(call, 1, &mut call.context.json.lock().encode_number_precision, 1, 14)?)
    }),
    ("encode_invalid_numbers", |call| switch(call, &mut call.context.json.lock().encode_invalid_numbers)),
    ("decode_invalid_numbers", |call| switch(call, &mut call.context.json.lock().decode_invalid_numbers)),
    ("decode_array_with_array_mt", |call| switch(call, &mut call.context.json.lock().decode_array_with_array_mt)),
    ("encode_keep_buffer", |call| switch(call, &mut call.context.json.lock().encode_keep_buffer)),
    ("encode_sparse_array", sparse_array),
];

fn sparse_array(call: &Call) -> Result<MultiValue> {
    let settings = &mut *call.context.json.lock();
    let mut values = switch(call, &mut settings.sparse_convert)?;
    values.push_back(integer(call, 2, &mut settings.sparse_ratio, 0, INTEGER_MAX)?.into_lua(call.lua)?);
    values.push_back(integer(call, 3, &mut settings.sparse_safe, 0, INTEGER_MAX)?.into_lua(call.lua)?);
    Ok(values)
}

fn depth(call: &Call, setting: &mut usize) -> Result<MultiValue> {
    *setting = integer(call, 1, setting, 1, INTEGER_MAX)?.min(DEPTH_MAX);
    call.returns(*setting)
}

fn integer(call: &Call, position: usize, setting: &mut usize, min: usize, max: usize) -> Result<usize> {
    let value = usize::try_from(call.integer_or(position, *setting as i64)?).ok().filter(|it| (min..=max).contains(it));
    *setting = value.ok_or_else(|| call.bad_argument(1, &format!("expected integer between {min} and {max}")))?;
    Ok(*setting)
}

fn switch(call: &Call, setting: &mut Switch) -> Result<MultiValue> {
    *setting = match call.value(1) {
        Value::Nil => *setting,
        Value::Boolean(false) => Switch::Off,
        Value::Boolean(true) => Switch::On,
        _ => match &*call.string(1)? {
            b"off" => Switch::Off,
            b"on" => Switch::On,
            b"null" => Switch::Null,
            _ => return Err(call.bad_argument(1, "invalid option")),
        },
    };
    if *setting == Switch::Null { call.returns("null") } else { call.returns(*setting == Switch::On) }
}
