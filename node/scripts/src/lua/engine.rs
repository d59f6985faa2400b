//! Runs compiled scripts and libraries in one Lua state.

use millstream_streams::Blob;
use millstream_streams::redis::Resp;
use mlua::{Error, Function, Lua, LuaOptions, StdLib, Table, VmState};

use super::alarm::Alarm;
use super::context::Context;
use super::control::{Control, abort_for, message};
use super::libraries;
use super::registration::{self, Registration};
use super::stack::{self, Stack, Value};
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
    pub(crate) keys: &'a [Blob],
    pub(crate) arguments: &'a [Blob],
    pub(crate) flags: CallFlags,
}

pub(crate) struct Engine {
    lua: Lua,
    alarm: Alarm,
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

/// What a run does with its chunk.
#[derive(Clone, Copy)]
enum Task<'a> {
    RunScript(&'a Invocation<'a>),
    RunFunction(&'a Invocation<'a>),
    ListFunctions,
}

/// The end of a run that was not aborted.
enum Ending<T> {
    Returned(T),
    Raised { message: String, position: Option<String> },
}

impl Engine {
    pub(crate) fn new() -> Result<Self, Abort> {
        Self::create().map_err(|error| abort_for(&error, 0))
    }

    fn create() -> mlua::Result<Self> {
        let opened = StdLib::COROUTINE | StdLib::TABLE | StdLib::STRING | StdLib::MATH | StdLib::OS | StdLib::DEBUG;
        let lua = Lua::new_with(opened, LuaOptions::new())?;
        let native = libraries::create(&lua)?;
        let standard: Table = lua.load(include_str!("standard.lua")).set_name("@sandbox").call(&native)?;
        let exports: Table = lua.load(include_str!("sandbox.lua")).set_name("@sandbox").call((native, standard))?;
        let sandbox = Sandbox {
            globals: exports.get("globals")?,
            library_globals: exports.get("library_globals")?,
            run_script: exports.get("run_script")?,
            run_function: exports.get("run_function")?,
            list_functions: exports.get("list_functions")?,
        };
        let interrupt = lua.set_interrupt_oneshot(|_| {
            stack::with_context(|context| context.control.step()).transpose().map(|_| VmState::Continue)
        });
        let alarm = Alarm::new(interrupt)?;
        Ok(Self { live_bytes: lua.used_memory(), lua, alarm, sandbox })
    }

    pub(crate) fn compile(&mut self, kind: Kind, source: &[u8], host: &mut dyn Host) -> Outcome<Chunk> {
        let (name, subject, globals) = match kind {
            Kind::Script => ("user_script", "script (new function)", &self.sandbox.globals),
            Kind::Library => ("user_function", "function", &self.sandbox.library_globals),
        };
        if let Some(error) = compiler::length_error(name, source, host.memory_bytes_max()) {
            host.limit_reached(&error)?;
        }
        host.note_compiling();
        let bytecode = compiler::compile(name, source, host.memory_bytes_max())
            .map_err(|message| Failure::err(format!("Error compiling {subject}: {message}")))?;
        let function = bytecode.load(&self.lua, name, globals.clone());
        self.collect_garbage(host.memory_bytes_max());
        Ok(Chunk(function.map_err(|error| abort_for(&error, host.memory_bytes_max()))?))
    }

    pub(crate) fn run_script(&mut self, script: &Chunk, call: &Invocation, host: &mut dyn Host) -> Outcome<Resp> {
        reply(self.run(script, Task::RunScript(call), host, to_resp::convert)?, call)
    }

    /// Runs the library's code again before the function, so that its local variables keep nothing from an earlier
    /// call.
    pub(crate) fn run_function(&mut self, library: &Chunk, call: &Invocation, host: &mut dyn Host) -> Outcome<Resp> {
        reply(self.run(library, Task::RunFunction(call), host, to_resp::convert)?, call)
    }

    /// Runs a library's code, and returns the functions that it registers.
    pub(crate) fn list_functions(&mut self, library: &Chunk, host: &mut dyn Host) -> Outcome<Vec<Registration>> {
        let failed = |message| Failure::err(format!("Error registering functions: {message}"));
        let ending = self.run(library, Task::ListFunctions, host, |tables, _| {
            let tables = tables.table().ok_or_else(|| Failure::err("No functions registered"))?;
            registration::read(tables).map_err(|error| failed(format!("ERR {}", message(&error))))
        })?;
        match ending {
            Ending::Returned(functions) => Ok(functions),
            Ending::Raised { message, .. } => Err(failed(message)),
        }
    }

    /// Runs a chunk under the limits, and converts its result with `read`.
    fn run<T>(
        &mut self,
        chunk: &Chunk,
        task: Task,
        host: &mut dyn Host,
        read: impl FnOnce(Value, &Context) -> Outcome<T>,
    ) -> Outcome<Ending<T>> {
        let (entry, flags) = match task {
            Task::RunScript(call) => (&self.sandbox.run_script, call.flags),
            Task::RunFunction(call) => (&self.sandbox.run_function, call.flags),
            Task::ListFunctions => (&self.sandbox.list_functions, CallFlags::default()),
        };
        let memory_bytes_max = host.memory_bytes_max();
        let context = Context::new(Control::new(host, self.alarm.due(), &self.lua), flags);
        let control = &context.control;
        let entered = stack::enter(&self.lua, &context, (entry, &chunk.0, &self.sandbox.globals), |stack| {
            let called = self.alarm.during(|| self.call(stack, control, task));
            control.finish()?;
            called.map_err(|error| control.abort_for(&error))?;
            stack.pop(|[has_returned, value, position]| {
                if has_returned.is_true() {
                    return read(value, &context).map(Ending::Returned);
                }
                Ok(Ending::Raised {
                    message: value.bytes().map(text).unwrap_or_default(),
                    position: position.bytes().map(text),
                })
            })
        });
        let ending = entered.unwrap_or_else(|error| Err(control.abort_for(&error).into()));
        drop(context);
        self.collect_garbage(memory_bytes_max);
        ending
    }

    /// Calls an entry point of the sandbox, and pushes its three results. The arguments in `stack` are that function, the chunk,
    /// and the globals.
    fn call(&self, stack: &Stack, control: &Control, task: Task) -> mlua::Result<()> {
        // The limit does not apply to creating the arguments. The size of a request bounds them.
        let call_limited = || {
            self.lua.set_memory_limit(control.heap_bytes_max)?;
            let called = stack.call::<3>();
            self.lua.set_memory_limit(0).and(called)
        };
        stack.push_argument(1)?;
        stack.push_argument(2)?;
        match task {
            Task::RunScript(call) => {
                let globals = stack.argument(3).table().ok_or_else(|| Error::runtime("the globals are not a table"))?;
                let names = [c"KEYS", c"ARGV"];
                push_strings(stack, control, call.keys)?;
                push_strings(stack, control, call.arguments)?;
                let called = globals.set_read_only_fields(&names).and_then(|()| call_limited());
                stack.push_nil()?;
                stack.push_nil()?;
                globals.set_read_only_fields(&names).and(called)
            }
            Task::RunFunction(call) => {
                stack.push_string(call.name)?;
                push_strings(stack, control, call.keys)?;
                push_strings(stack, control, call.arguments)?;
                call_limited()
            }
            Task::ListFunctions => call_limited(),
        }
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

fn push_strings(stack: &Stack, control: &Control, strings: &[Blob]) -> mlua::Result<()> {
    stack.push_table(strings.len(), 0)?;
    for (index, string) in (1..).zip(strings) {
        stack.push_string(string)?;
        stack.set_item(index)?;
        if index % 64 == 0 {
            control.step()?;
        }
    }
    Ok(())
}

/// Returns a part of an error as text.
fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes.get(..ERROR_BYTES_MAX).unwrap_or(bytes)).into_owned()
}

fn reply(ending: Ending<Resp>, call: &Invocation) -> Outcome<Resp> {
    match ending {
        Ending::Returned(reply) => Ok(reply),
        Ending::Raised { message, position: None } => Err(Failure::Reply(message)),
        Ending::Raised { message, position: Some(position) } => {
            Err(Failure::Reply(format!("{message} script: {}, on @{position}.", call.name.escape_ascii())))
        }
    }
}
