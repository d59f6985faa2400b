//! The functions of cjson that read and change its settings. A change lasts until the script ends.

use mlua::Result;

use super::call::{Call, Functions};
use crate::limits::DEPTH_MAX;
use crate::lua::context::Switch;
use crate::lua::stack::{Exit, Value};

const INTEGER_MAX: usize = i32::MAX as usize;

pub(super) const FUNCTIONS: Functions = &[
    ("encode_max_depth", |call| depth(call, &mut call.context.json.borrow_mut().encode_max_depth)),
    ("decode_max_depth", |call| depth(call, &mut call.context.json.borrow_mut().decode_max_depth)),
    ("encode_number_precision", |call| {
        call.returns_number(integer(call, 1, &mut call.context.json.borrow_mut().encode_number_precision, 1, 14)? as f64)
    }),
    ("encode_invalid_numbers", |call| switch(call, &mut call.context.json.borrow_mut().encode_invalid_numbers)),
    ("decode_invalid_numbers", |call| switch(call, &mut call.context.json.borrow_mut().decode_invalid_numbers)),
    ("decode_array_with_array_mt", |call| switch(call, &mut call.context.json.borrow_mut().decode_array_with_array_mt)),
    ("encode_keep_buffer", |call| switch(call, &mut call.context.json.borrow_mut().encode_keep_buffer)),
    ("encode_sparse_array", sparse_array),
];

fn sparse_array(call: &Call) -> Result<Exit> {
    let settings = &mut *call.context.json.borrow_mut();
    switch(call, &mut settings.sparse_convert)?;
    call.stack.push_number(integer(call, 2, &mut settings.sparse_ratio, 0, INTEGER_MAX)? as f64)?;
    call.returns_number(integer(call, 3, &mut settings.sparse_safe, 0, INTEGER_MAX)? as f64)
}

fn depth(call: &Call, setting: &mut usize) -> Result<Exit> {
    *setting = integer(call, 1, setting, 1, INTEGER_MAX)?.min(DEPTH_MAX);
    call.returns_number(*setting as f64)
}

fn integer(call: &Call, position: usize, setting: &mut usize, min: usize, max: usize) -> Result<usize> {
    let value = usize::try_from(call.integer_or(position, *setting as i64)?).ok().filter(|it| (min..=max).contains(it));
    *setting = value.ok_or_else(|| call.bad_argument(1, &format!("expected integer between {min} and {max}")))?;
    Ok(*setting)
}

fn switch(call: &Call, setting: &mut Switch) -> Result<Exit> {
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
    if *setting == Switch::Null { call.returns_string("null") } else { call.returns_boolean(*setting == Switch::On) }
}
