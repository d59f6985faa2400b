//! The Lua state, its limits and its libraries.
//!
//! - `engine`: runs compiled code. `sandbox.lua` builds the globals that the code sees, with the libraries of `standard.lua`.
//! - `compiler`: compiles source text. `source` and `number_text` remove differences between Luau and Lua 5.1.
//! - `control`: enforces the limits of time and memory.
//! - `context`: the state of the libraries during one run.
//! - `stack`: the calls between Lua and Rust, with their unsafe code.
//! - `to_lua`, `to_resp`, `value`: conversions of values.
//! - `registration`: the functions of a library.
//! - `libraries`: `redis.call`, cjson, cmsgpack, bit, struct and other functions that are written in Rust.

mod alarm;
mod compiler;
mod context;
mod control;
mod engine;
mod libraries;
mod number_text;
mod registration;
mod source;
mod stack;
mod to_lua;
mod to_resp;
mod value;

pub(crate) use engine::{Chunk, Engine, Invocation, Kind};
pub(crate) use registration::Registration;
