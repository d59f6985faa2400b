//! The functions that are written in Rust. `sandbox.lua` decides which of them scripts see.

mod base;
mod bit;
mod call;
mod json_decode;
mod json_encode;
mod json_settings;
mod msgpack;
mod random;
mod redis;
mod structs;

use mlua::{Lua, Result, Table, Value};

use call::library;

use crate::limits::REDIS_VERSION;

/// Returns the table that `sandbox.lua` receives.
pub(super) fn create(lua: &Lua) -> Result<Table> {
    let native = library(lua, &[base::FUNCTIONS, random::FUNCTIONS, redis::FUNCTIONS])?;
    let cjson = library(lua, &[json_encode::FUNCTIONS, json_decode::FUNCTIONS, json_settings::FUNCTIONS])?;
    cjson.set("null", Value::NULL)?;
    native.set("cjson", cjson)?;
    native.set("cmsgpack", library(lua, &[msgpack::FUNCTIONS])?)?;
    native.set("bit", library(lua, &[bit::FUNCTIONS])?)?;
    native.set("struct", library(lua, &[structs::FUNCTIONS])?)?;
    native.set("version", REDIS_VERSION)?;
    let parts = REDIS_VERSION.split('.').filter_map(|part| part.parse::<u32>().ok());
    native.set("version_number", parts.fold(0, |number, part| number << 8 | part))?;
    Ok(native)
}
