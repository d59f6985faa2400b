//! Runs compiled scripts and libraries in one Lua state.

use std::cell::RefCell;
use std::sync::Arc;

use bytes::Bytes;
use millstream_streams::redis::{Resp, Version};
use mlua::{Error, Function, IntoLuaMulti, Lua, LuaOptions, StdLib, Table, Value, VmState};

use super::alarm::Alarm;
use super::bridge::Bridge;
use super::control::{Control, message};
use super::libraries::{self, Context};
use super::registration::{self, Registration};
use super::value::bytes;
use super::{compiler, to_resp};
use crate::failure::{Failure, Outcome};
use crate::host::{Abort, CallFlags, Host};

/// The longest message of an error that a script raises, in bytes. The rest is left out.
const ERROR_BYTES_MAX: usize = 64 << 10;
/// The garbage that may stay in memory between scripts, in bytes.
const GARBAGE_BYTES_MAX: usize = 32 << 20;

#[derive(Clone, Copy)]
pub(crate) enum Kind {
    Script,
    Library,
}

/// Compiled code, which belongs to the engine that compiled it.
pub(crate) struct Chunk(Function);

/// One call of a script or function.
pub(crate) struct Invocation<'a> {
    /// The SHA-1 of the script, or the name of the function.
    pub(crate) name: &'a [u8],
    pub(crate) keys: &'a [Bytes],
    pub(crate) arguments: &'a [Bytes],
    pub(crate) flags: CallFlags,
}

pub(crate) struct Engine {
    lua: Lua,
    /// An empty state for the function that polls the host. The interrupt outlives a request, so it reaches the
    /// borrowed host only through a scoped function. In `lua`, that call would fail while a script's stack is full.
    poll_lua: Lua,
    alarm: Alarm,
    context: Arc<Context>,
    sandbox: Sandbox,
    /// The size of Lua's heap after the last complete collection.
    live_bytes: usize,
}

/// The exports of `sandbox.lua`.
struct Sandbox {
    globals: Table,
    library_globals: Table,
    run_script: Function,
    run_function: Function,
    list_functions: Function,
}

/// The end of a run that was not aborted.
enum Ending {
    /// The result, and the version that the script has chosen with `redis.setresp`.
    Returned(Value, Version),
    Raised {
        message: String,
        position: Option<String>,
    },
}

impl Engine {
    pub(crate) fn new() -> Result<Self, Abort> {
        let context = Arc::new(Context::new(Control::default()));
        Self::create(context.clone()).map_err(|error| context.control.abort_for(&error))
    }

    fn create(context: Arc<Context>) -> mlua::Result<Self> {
        let opened = StdLib::COROUTINE | StdLib::TABLE | StdLib::STRING | StdLib::MATH | StdLib::OS | StdLib::DEBUG;
        let lua = Lua::new_with(opened, LuaOptions::new())?;
        let native = libraries::create(&lua, &context)?;
        let standard: Table = lua.load(include_str!("standard.lua")).set_name("@sandbox").call(&native)?;
        let exports: Table = lua.load(include_str!("sandbox.lua")).set_name("@sandbox").call((native, standard))?;
        let sandbox = Sandbox {
            globals: exports.get("globals")?,
            library_globals: exports.get("library_globals")?,
            run_script: exports.get("run_script")?,
            run_function: exports.get("run_function")?,
            list_functions: exports.get("list_functions")?,
        };
        let interrupted = context.clone();
        let interrupt = lua.set_interrupt_oneshot(move |_| interrupted.control.step().map(|()| VmState::Continue));
        let alarm = Alarm::new(interrupt, context.control.due.clone())?;
        let poll_lua = Lua::new_with(StdLib::NONE, LuaOptions::new())?;
        Ok(Self { live_bytes: lua.used_memory(), lua, poll_lua, alarm, context, sandbox })
    }

    pub(crate) fn compile(&mut self, kind: Kind, source: &[u8], host: &mut dyn Host) -> Outcome<Chunk> {
        let (name, subject, globals) = match kind {
            Kind::Script => ("user_script", "script (new function)", &self.sandbox.globals),
            Kind::Library => ("user_function", "function", &self.sandbox.library_globals),
        };
        if let Some(error) = compiler::length_error(name, source) {
            host.limit_reached(&error)?;
        }
        let bytecode = compiler::compile(name, source, || host.poll())?
            .map_err(|message| Failure::err(format!("Error compiling {subject}: {message}")))?;
        let function = bytecode.load(&self.lua, name, globals.clone());
        self.collect_garbage(host.memory_bytes_max());
        Ok(Chunk(function.map_err(|error| self.context.control.abort_for(&error))?))
    }

    pub(crate) fn run_script(&mut self, script: &Chunk, call: &Invocation, host: &mut dyn Host) -> Outcome<Resp> {
        let ending = self.run(&self.sandbox.run_script, call.flags, host, || {
            self.set_arguments(Some(self.strings(call.keys)?), Some(self.strings(call.arguments)?))?;
            Ok(&script.0)
        });
        self.set_arguments(None, None).map_err(|error| self.context.control.abort_for(&error))?;
        self.reply(ending, call, host)
    }

    /// Runs the library's code again before the function, so that its local variables keep nothing from an earlier
    /// call.
    pub(crate) fn run_function(&mut self, library: &Chunk, call: &Invocation, host: &mut dyn Host) -> Outcome<Resp> {
        let ending = self.run(&self.sandbox.run_function, call.flags, host, || {
            Ok((
                &library.0,
                self.lua.create_string(call.name)?,
                self.strings(call.keys)?,
                self.strings(call.arguments)?,
            ))
        });
        self.reply(ending, call, host)
    }

    /// Runs a library's code, and returns the functions that it registers.
    pub(crate) fn list_functions(&mut self, library: &Chunk, host: &mut dyn Host) -> Outcome<Vec<Registration>> {
        let failed = |message| Failure::err(format!("Error registering functions: {message}"));
        let functions = match self.run(&self.sandbox.list_functions, CallFlags::default(), host, || Ok(&library.0)) {
            Ok(Ending::Returned(Value::Table(tables), _)) => {
                registration::read(&tables).map_err(|error| failed(format!("ERR {}", message(&error))))
            }
            Ok(Ending::Returned(..)) => Err(Failure::err("No functions registered")),
            Ok(Ending::Raised { message, .. }) => Err(failed(message)),
            Err(abort) => Err(abort.into()),
        };
        self.collect_garbage(host.memory_bytes_max());
        functions
    }

    /// Calls an entry point of the sandbox under the limits.
    fn run<A: IntoLuaMulti>(
        &self,
        entry: &Function,
        flags: CallFlags,
        host: &mut dyn Host,
        arguments: impl FnOnce() -> mlua::Result<A>,
    ) -> Result<Ending, Abort> {
        let lua = &self.lua;
        let control = &self.context.control;
        let memory_bytes_max = host.memory_bytes_max();
        let bridge = RefCell::new(Bridge { host, control, flags, version: Version::Two });
        let borrow_bridge = || bridge.try_borrow_mut().map_err(|_| Error::RecursiveMutCallback);
        self.context.reset();
        let results = self.poll_lua.scope(|poll_scope| {
            control.start(poll_scope.create_function(|_, ()| borrow_bridge()?.poll())?, memory_bytes_max);
            lua.scope(|scope| {
                let function =
                    scope.create_function(|lua, (operation, values)| borrow_bridge()?.serve(lua, operation, values))?;
                let memory_limit = lua.used_memory().saturating_add(memory_bytes_max);
                self.alarm.during(|| {
                    // Under a limit, mlua makes a protected call for each argument. The size of a request limits them anyway.
                    let arguments = arguments()?;
                    lua.set_memory_limit(memory_limit)?;
                    entry.call::<(bool, Value, Option<String>)>((function, arguments))
                })
            })
        });
        let unlimited = lua.set_memory_limit(0);
        let limit = control.take_limit();
        if let Some(abort) = control.finish() {
            return Err(abort);
        }
        if let Some(error) = limit {
            bridge.borrow_mut().host.limit_reached(&error)?;
        }
        match unlimited.and(results) {
            Ok((true, value, _)) => Ok(Ending::Returned(value, bridge.into_inner().version)),
            Ok((false, text, position)) => {
                let text = bytes(&text);
                let text = text.as_deref().unwrap_or_default();
                let message = String::from_utf8_lossy(text.get(..ERROR_BYTES_MAX).unwrap_or(text)).into_owned();
                Ok(Ending::Raised { message, position })
            }
            Err(error) => Err(control.abort_for(&error)),
        }
    }

    fn reply(&mut self, ending: Result<Ending, Abort>, call: &Invocation, host: &mut dyn Host) -> Outcome<Resp> {
        let reply = ending.map_err(Failure::from).and_then(|ending| match ending {
            Ending::Returned(value, version) => to_resp::convert(&value, version, &self.context.control, host),
            Ending::Raised { message, position: None } => Err(Failure::Reply(message)),
            Ending::Raised { message, position: Some(position) } => {
                Err(Failure::Reply(format!("{message} script: {}, on @{position}.", call.name.escape_ascii())))
            }
        });
        self.collect_garbage(host.memory_bytes_max());
        reply
    }

    fn strings(&self, strings: &[Bytes]) -> mlua::Result<Table> {
        let table = self.lua.create_table_with_capacity(strings.len(), 0)?;
        for (index, string) in (1..).zip(strings) {
            table.raw_seti(index, self.lua.create_string(string)?)?;
            if index % 64 == 0 {
                self.context.control.step()?;
            }
        }
        Ok(table)
    }

    fn set_arguments(&self, keys: Option<Table>, arguments: Option<Table>) -> mlua::Result<()> {
        let globals = &self.sandbox.globals;
        globals.set_readonly(false);
        let result = globals.raw_set("KEYS", keys).and_then(|()| globals.raw_set("ARGV", arguments));
        globals.set_readonly(true);
        result
    }

    /// Frees the garbage of a large script, because the limit of the next one is added to the size of the heap.
    fn collect_garbage(&mut self, memory_bytes_max: usize) {
        let slack = self.live_bytes.max(GARBAGE_BYTES_MAX.min(memory_bytes_max / 4));
        // A collection that fails is repeated after the next script.
        if self.live_bytes.saturating_add(slack) < self.lua.used_memory() && self.lua.gc_collect().is_ok() {
            self.live_bytes = self.lua.used_memory();
        }
    }
}
