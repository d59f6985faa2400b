//! The functions of the `redis` library that reach the host. `sandbox.lua` has the others.

use bytes::{Bytes, BytesMut};
use millstream_streams::format_float;
use millstream_streams::redis::{Resp, Version};
use mlua::Result;

use super::call::{Call, Functions};
use crate::lua::context::Request;
use crate::lua::stack::{Exit, Value};
use crate::lua::to_lua;
use crate::lua::value::{format_number, small_integer};

/// The longest message of `redis.log`, in bytes. The rest is left out.
const LOG_BYTES_MAX: usize = 1024;
/// Arguments up to this size share a buffer, in bytes.
const SHORT_BYTES_MAX: usize = 256;
/// The size of that buffer, in bytes.
const BUFFER_BYTES: usize = 1024;
/// The arguments for which the first call makes room.
const WORDS_MIN: usize = 16;

pub(super) const FUNCTIONS: Functions = &[
    ("call", |call| execute(call, Exit::Raise)),
    ("pcall", |call| execute(call, Exit::Return)),
    ("acl_check_cmd", acl_check_cmd),
    ("log", log),
    ("setresp", setresp),
];

impl Request {
    /// Copies the arguments of `call`. The inner error is the reply to invalid ones.
    fn read(&mut self, call: &Call) -> Result<std::result::Result<(), String>> {
        if call.count() == 0 {
            return Ok(Err("ERR Please specify at least one argument for this redis lib call".into()));
        }
        let control = &call.context.control;
        self.words.reserve(call.count().max(WORDS_MIN));
        let mut size = 0;
        for position in 1..=call.count() {
            match call.value(position) {
                Value::String(bytes) => {
                    // Lua holds a repeated string only once, so its own limit does not bound the request.
                    size += bytes.len();
                    control.check_size(size)?;
                    control.host().check_request(size).map_err(|abort| control.abort(abort))?;
                    self.add(bytes);
                    if bytes.len() > 1 << 16 {
                        control.poll()?;
                    }
                }
                Value::Number(number) => match small_integer(number) {
                    Some(integer) => self.add(itoa::Buffer::new().format(integer).as_bytes()),
                    None if number.is_nan() => self.add(format_number(number, 17).as_bytes()),
                    // The addition turns -0 into 0.
                    None => self.add(format_float(number + 0.0).as_bytes()),
                },
                _ => return Ok(Err("ERR Lua redis lib command arguments must be strings or integers".into())),
            }
            if position % 256 == 0 {
                control.poll()?;
            }
        }
        Ok(Ok(()))
    }

    #[inline]
    fn add(&mut self, word: &[u8]) {
        if SHORT_BYTES_MAX < word.len() {
            return self.words.push(Bytes::copy_from_slice(word));
        }
        if self.buffer.capacity() < word.len() {
            self.buffer = BytesMut::with_capacity(BUFFER_BYTES);
        }
        self.buffer.extend_from_slice(word);
        self.words.push(self.buffer.split().freeze());
    }
}

/// Passes the arguments of `call` to `serve`. The inner error is the reply to invalid ones.
fn with_request<R>(call: &Call, serve: impl FnOnce(&[Bytes]) -> R) -> Result<std::result::Result<R, String>> {
    let request = &mut *call.context.request.borrow_mut();
    let result = request.read(call).map(|read| read.map(|()| serve(&request.words)));
    request.words.clear();
    result
}

/// `on_error` tells what happens with the table for an error reply.
fn execute(call: &Call, on_error: Exit) -> Result<Exit> {
    let control = &call.context.control;
    let reply = match with_request(call, |request| control.host().call(request, call.context.flags))? {
        Ok(executed) => executed.map_err(|abort| control.abort(abort))?,
        Err(text) => Resp::Error(text),
    };
    to_lua::push(call.stack, call.context, &reply)?;
    Ok(if matches!(reply, Resp::Error(_)) { on_error } else { Exit::Return })
}

fn acl_check_cmd(call: &Call) -> Result<Exit> {
    match with_request(call, |request| call.context.control.host().is_permitted(request))?.flatten() {
        Ok(is_permitted) => call.returns_boolean(is_permitted),
        Err(text) => to_lua::push(call.stack, call.context, &Resp::Error(text)).map(|()| Exit::Raise),
    }
}

/// Gets a valid level and the whole message.
fn log(call: &Call) -> Result<Exit> {
    let (level, message) = (call.integer(1)? as u8, call.string(2)?);
    call.context.control.host().log(level, &String::from_utf8_lossy(message.get(..LOG_BYTES_MAX).unwrap_or(&message)));
    Ok(Exit::Return)
}

/// Gets 2 or 3.
fn setresp(call: &Call) -> Result<Exit> {
    call.context.version.set(if call.integer(1)? == 3 { Version::Three } else { Version::Two });
    Ok(Exit::Return)
}
