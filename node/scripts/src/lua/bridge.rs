//! The calls from Lua to the host.
//!
//! The host is borrowed for one request, so Lua gets a new function for it in each run. To keep that cheap, one
//! function serves all operations. `sandbox.lua` passes the number of the operation as the first argument.

use bytes::Bytes;
use millstream_streams::format_float;
use millstream_streams::redis::{Resp, Version};
use mlua::{Error, Lua, Result, Value, Variadic};

use super::control::Control;
use super::to_lua::ToLua;
use super::value::{bytes, format_number, number};
use crate::host::{CallFlags, Host};

const CALL: u8 = 1;
const CHECK_PERMISSION: u8 = 2;
const LOG: u8 = 3;
const SET_VERSION: u8 = 4;

/// The longest message of `redis.log`, in bytes. The rest is left out.
const LOG_BYTES_MAX: usize = 1024;

pub(super) struct Bridge<'a> {
    pub(super) host: &'a mut dyn Host,
    pub(super) control: &'a Control,
    pub(super) flags: CallFlags,
    pub(super) version: Version,
}

impl Bridge<'_> {
    /// Returns the result of an operation, and whether it is an error table.
    pub(super) fn serve(&mut self, lua: &Lua, operation: u8, values: Variadic<Value>) -> Result<(Value, bool)> {
        let reply = match (operation, &values[..]) {
            (CALL, _) => match self.request(&values)? {
                Ok(request) => self.host.call(&request, self.flags).map_err(|abort| self.control.abort(abort))?,
                Err(text) => Resp::Error(text),
            },
            (CHECK_PERMISSION, _) => {
                match self.request(&values)?.and_then(|request| self.host.is_permitted(&request)) {
                    Ok(is_permitted) => return Ok((Value::Boolean(is_permitted), false)),
                    Err(text) => Resp::Error(text),
                }
            }
            (LOG, [level, Value::String(message)]) => {
                let message = message.as_bytes();
                let message = String::from_utf8_lossy(message.get(..LOG_BYTES_MAX).unwrap_or(&message));
                self.host.log(number(level).unwrap_or_default() as u8, &message);
                return Ok((Value::Nil, false));
            }
            (SET_VERSION, [version]) => {
                self.version = if number(version) == Some(3.0) { Version::Three } else { Version::Two };
                return Ok((Value::Nil, false));
            }
            _ => return Err(Error::runtime("unknown operation")),
        };
        let value = ToLua::new(lua, self.version, &mut || self.poll()).convert(&reply)?;
        Ok((value, matches!(reply, Resp::Error(_))))
    }

    /// Aborts the script if the host reports the time limit.
    pub(super) fn poll(&mut self) -> Result<()> {
        self.host.poll().map_err(|abort| self.control.abort(abort))
    }

    /// Converts the arguments of `redis.call`. The inner error is the reply to invalid ones.
    fn request(&mut self, values: &[Value]) -> Result<std::result::Result<Vec<Bytes>, String>> {
        if values.is_empty() {
            return Ok(Err("ERR Please specify at least one argument for this redis lib call".into()));
        }
        let mut size = 0;
        let mut request = Vec::with_capacity(values.len());
        for value in values {
            let argument = match (bytes(value), number(value)) {
                (Some(bytes), _) => {
                    // Lua holds a repeated string only once, so its own limit does not bound the request.
                    size += bytes.len();
                    self.control.check_size(size)?;
                    self.host.check_request(size).map_err(|abort| self.control.abort(abort))?;
                    Bytes::copy_from_slice(&bytes)
                }
                (_, Some(number)) if number.is_nan() => format_number(number, 17).into(),
                // The addition turns -0 into 0.
                (_, Some(number)) => format_float(number + 0.0).into(),
                _ => return Ok(Err("ERR Lua redis lib command arguments must be strings or integers".into())),
            };
            if request.len() % 256 == 255 || argument.len() > 1 << 16 {
                self.poll()?;
            }
            request.push(argument);
        }
        Ok(Ok(request))
    }
}
