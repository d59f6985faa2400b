//! A safe interface to Luau's stack. It has all unsafe code of the calls between Lua and Rust.
//!
//! mlua makes a reference for each string and table, and under a memory limit a protected call for each allocation. That costs
//! several times as much as the commands of a script. Here, values are read in place and pushed directly.
//!
//! # Invariants
//!
//! 1. **No error of Luau passes a Rust frame that owns anything.** Luau raises errors, also for the memory limit, as C++ exceptions,
//!    which `catch_unwind` must never meet. So each operation that allocates or can fail runs in [`Stack::protect`], and returns
//!    a `Result`. The other operations can fail only for lack of room. [`trampoline`] raises an error after everything is dropped.
//! 2. **No panic enters Luau.** [`trampoline`] and [`enter`] catch it, and it is resumed after Luau has returned.
//! 3. **The stack has room.** Each operation calls [`Stack::reserve`] before it pushes. `top` is always Luau's top.
//! 4. **A [`Value`] refers to a slot that does not change.** Slots up to `lent` are never popped or overwritten. These are the
//!    arguments, and values that are lent to a closure, which cannot keep them. Luau neither frees nor moves a string in a slot.
//! 5. **Lua code runs only in [`Stack::call`]**, in frames of its own. No other operation calls a metamethod, Luau has no `__gc`,
//!    and mlua ignores the interrupts of the garbage collector.
//! 6. **The [`Context`] is reachable only during [`enter`]**, and only on its thread.

#![allow(unsafe_code, reason = "the C interface of Luau")]

use std::cell::Cell;
use std::ffi::{CStr, c_int, c_void};
use std::ops::ControlFlow;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::{array, ptr, slice};

use mlua::ffi::{self, lua_State};
use mlua::{Error, Function, IntoLuaMulti, Lua, Result};

use super::compiler::Bytecode;
use super::context::Context;
use crate::limits::CALL_VALUES_MAX;

unsafe extern "C-unwind" {
    /// Calls `work` in a `try` block, and returns the status. Unlike `lua_pcall`, it needs no closure and no frame. It is internal
    /// to Luau, so this is its C++ name: if a later Luau changes its parameters, the program does not link.
    #[link_name = "_Z20luaD_rawrunprotectedP9lua_StatePFvS0_PvES1_"]
    fn run_protected(
        state: *mut lua_State,
        work: unsafe extern "C-unwind" fn(*mut lua_State, *mut c_void),
        data: *mut c_void,
    ) -> c_int;
}

thread_local! {
    /// The [`Context`] of the innermost [`enter`], or null.
    static CONTEXT: Cell<*const ()> = const { Cell::new(ptr::null()) };
}

/// Calls `work` with a stack that has `arguments`. Meanwhile, the functions that Lua calls get `context`.
pub(super) fn enter<R>(
    lua: &Lua,
    context: &Context,
    arguments: impl IntoLuaMulti,
    work: impl FnOnce(&Stack) -> R,
) -> Result<R> {
    let (mut work, mut result) = (Some(work), None);
    // SAFETY: mlua calls the closure as a C function. It owns nothing, raises no error, and does not panic.
    unsafe {
        lua.exec_raw::<()>(arguments, |state| {
            let outer = CONTEXT.replace(ptr::from_ref(context).cast());
            result = work.take().map(|work| catch_unwind(AssertUnwindSafe(|| work(&Stack::new(state)))));
            CONTEXT.set(outer);
            ffi::lua_settop(state, 0);
        })?;
    }
    Ok(result.ok_or(Error::StackError)?.unwrap_or_else(|panic| resume_unwind(panic)))
}

/// Calls `work` with the context of the running script, if there is one. A panic aborts that script.
#[inline]
pub(super) fn with_context<R>(work: impl FnOnce(&Context) -> R) -> Option<R> {
    // SAFETY: `enter` borrows the context while the pointer is set. `work` accepts any lifetimes, so it can neither keep the
    // context nor store a shorter borrow in it.
    let context = unsafe { CONTEXT.get().cast::<Context>().as_ref() }?;
    catch_unwind(AssertUnwindSafe(|| work(context))).map_err(|panic| context.control.abort_for_panic(panic)).ok()
}

/// How a function that Lua has called ends.
pub(super) enum Exit {
    /// It returns all values that it has pushed.
    Return,
    /// It raises the last value that it has pushed, or nil.
    Raise,
}

/// A function in Rust that Lua can call.
pub(super) trait Native {
    fn run(&self, stack: &Stack, context: &Context) -> Exit;
}

/// Returns a Lua function that passes its calls to `definition`.
pub(super) fn function<N: Native>(lua: &Lua, definition: &'static N) -> Result<Function> {
    // SAFETY: mlua protects the closure, which owns nothing. A C function has room for these values.
    unsafe {
        lua.exec_raw((), |state| {
            ffi::lua_pushlightuserdata(state, ptr::from_ref(definition).cast_mut().cast());
            ffi::lua_pushcclosure(state, trampoline::<N>, 1);
        })
    }
}

unsafe extern "C-unwind" fn trampoline<N: Native>(state: *mut lua_State) -> c_int {
    // SAFETY: Luau has just called a closure of `function`, whose upvalue no script can change. No local has a destructor.
    unsafe {
        let definition = &*ffi::lua_tolightuserdata(state, ffi::lua_upvalueindex(1)).cast::<N>();
        let stack = Stack::new(state);
        match with_context(|context| definition.run(&stack, context)) {
            Some(Exit::Return) => return stack.top.get() - stack.arguments,
            Some(Exit::Raise) if stack.arguments < stack.top.get() => {}
            _ => {
                ffi::lua_settop(state, 0);
                ffi::lua_pushnil(state);
            }
        }
        ffi::lua_error(state)
    }
}

/// The frame of one call: its arguments, and above them the values that it has pushed.
///
/// A method fails with a memory error if the stack or the heap cannot grow, and with an ordinary error at [`CALL_VALUES_MAX`]. It panics
/// if values that it needs were not pushed.
pub(super) struct Stack {
    state: *mut lua_State,
    /// The number of arguments. This and the next fields are also indexes of slots, which start at 1.
    arguments: c_int,
    /// The last slot to which a [`Value`] may refer.
    lent: Cell<c_int>,
    top: Cell<c_int>,
    /// The last slot that is reserved.
    room: Cell<c_int>,
}

impl Stack {
    /// # Safety
    ///
    /// Luau has just called a C function with `state`. Nothing else uses that frame while the result is in use.
    unsafe fn new(state: *mut lua_State) -> Self {
        // SAFETY: see above.
        let top = unsafe { ffi::lua_gettop(state) };
        Self { state, arguments: top, lent: top.into(), top: top.into(), room: (top + ffi::LUA_MINSTACK).into() }
    }

    pub(super) fn argument_count(&self) -> usize {
        self.arguments as usize
    }

    /// Positions start at 1. A missing argument is nil.
    #[inline]
    pub(super) fn argument(&self, position: usize) -> Value<'_> {
        // SAFETY: the slots of arguments never change.
        self.argument_slot(position).map_or(Value::Nil, |slot| unsafe { self.read(slot) })
    }

    /// Returns an argument that is a number, or a string that Lua converts to one.
    pub(super) fn argument_as_number(&self, position: usize) -> Option<f64> {
        let mut is_number = 0;
        // SAFETY: the slot exists, and is not changed.
        let number = unsafe { ffi::lua_tonumberx(self.state, self.argument_slot(position)?, &mut is_number) };
        (is_number != 0).then_some(number)
    }

    /// The number of pushed values that are not lent.
    pub(super) fn pushed(&self) -> usize {
        (self.top.get() - self.lent.get()) as usize
    }

    pub(super) fn push_nil(&self) -> Result<()> {
        // SAFETY: this and the next operations push one value, and do not allocate.
        unsafe { self.push(|state| ffi::lua_pushnil(state)) }
    }

    /// Pushes `cjson.null`.
    pub(super) fn push_null(&self) -> Result<()> {
        // SAFETY: as in `push_nil`.
        unsafe { self.push(|state| ffi::lua_pushlightuserdata(state, ptr::null_mut())) }
    }

    pub(super) fn push_boolean(&self, value: bool) -> Result<()> {
        // SAFETY: as in `push_nil`.
        unsafe { self.push(|state| ffi::lua_pushboolean(state, value.into())) }
    }

    pub(super) fn push_number(&self, number: f64) -> Result<()> {
        // SAFETY: as in `push_nil`.
        unsafe { self.push(|state| ffi::lua_pushnumber(state, number)) }
    }

    pub(super) fn push_argument(&self, position: usize) -> Result<()> {
        let Some(slot) = self.argument_slot(position) else { return self.push_nil() };
        // SAFETY: as in `push_nil`. The slot exists.
        unsafe { self.push(|state| ffi::lua_pushvalue(state, slot)) }
    }

    #[inline]
    pub(super) fn push_string(&self, bytes: &[u8]) -> Result<()> {
        // C needs a valid address even for no bytes.
        let start = if bytes.is_empty() { c"".as_ptr() } else { bytes.as_ptr().cast() };
        // SAFETY: it pushes a copy.
        unsafe { self.protect(1, move |state| ffi::lua_pushlstring_(state, start, bytes.len())) }
    }

    /// Pushes an empty table with capacity for `items` in a sequence, and for other `fields`.
    pub(super) fn push_table(&self, items: usize, fields: usize) -> Result<()> {
        let (items, fields) = (to_int(items)?, to_int(fields)?);
        // SAFETY: it pushes one value, and the sizes are not negative.
        unsafe { self.protect(1, move |state| ffi::lua_createtable(state, items, fields)) }
    }

    /// Pushes the position of the caller as the start of an error message, or an empty string if the caller is not Lua code.
    pub(super) fn push_caller_position(&self) -> Result<()> {
        // SAFETY: it pushes one value.
        unsafe { self.protect(1, |state| ffi::luaL_where(state, 1)) }
    }

    /// Pushes a function that has `globals`, and `name` in the positions of its errors.
    pub(super) fn push_chunk(&self, bytecode: &Bytecode, name: &CStr, globals: Table) -> Result<()> {
        assert!(ptr::eq(self, globals.stack));
        let (code, status) = (bytecode.as_bytes(), &Cell::new(0));
        // SAFETY: Luau's compiler has made the code, and the slot has a table. It pushes the function or a message.
        unsafe {
            self.protect(1, move |state| {
                status.set(ffi::luau_load(state, name.as_ptr(), code.as_ptr().cast(), code.len(), globals.slot));
            })?;
        }
        if status.get() == 0 { Ok(()) } else { Err(self.pop_error()) }
    }

    /// Pops a value, and stores it at `index` in the table below it.
    #[inline]
    pub(super) fn set_item(&self, index: usize) -> Result<()> {
        let (table, index) = (self.table_below(1), to_int(index)?);
        // SAFETY: the slot has a table, and the popped value is not lent.
        unsafe { self.protect(-1, move |state| ffi::lua_rawseti_(state, table, index)) }
    }

    /// Pops a value, and stores it as `name` in the table below it.
    pub(super) fn set_field(&self, name: &CStr) -> Result<()> {
        let table = self.table_below(1);
        // SAFETY: as in `set_item`.
        unsafe { self.protect(-1, move |state| ffi::lua_rawsetfield(state, table, name.as_ptr())) }
    }

    /// Pops a value and the key below it, and stores them in the table below both. Fails if the key is nil or NaN.
    pub(super) fn set_pair(&self) -> Result<()> {
        let table = self.table_below(2);
        // SAFETY: as in `set_item`.
        unsafe { self.protect(-2, move |state| ffi::lua_rawset(state, table)) }
    }

    /// Pops a table, makes it read-only, and sets it as the metatable of the table below it.
    pub(super) fn set_metatable(&self) -> Result<()> {
        let (table, metatable) = (self.table_below(1), self.table_below(0));
        // SAFETY: both slots have tables, and the popped one is not lent.
        unsafe {
            self.protect(-1, move |state| {
                ffi::lua_setreadonly(state, metatable, 1);
                ffi::lua_setmetatable(state, table);
            })
        }
    }

    /// Moves the last pushed value before the others.
    pub(super) fn move_to_front(&self) {
        assert!(0 < self.pushed());
        // SAFETY: it changes only slots that are not lent.
        unsafe { ffi::lua_insert(self.state, self.lent.get() + 1) }
    }

    /// Pops all pushed values.
    pub(super) fn discard_pushed(&self) {
        self.truncate(self.lent.get());
    }

    /// Calls the first pushed value with the others, and replaces them all with `N` results.
    pub(super) fn call<const N: usize>(&self) -> Result<()> {
        let arguments = to_int(self.pushed())? - 1;
        assert!(0 <= arguments);
        self.reserve(N as c_int)?;
        // SAFETY: the call is protected. It pops only values that are not lent, and pushes the results or one error.
        let status = unsafe { ffi::lua_pcall(self.state, arguments, N as c_int, 0) };
        self.top.set(self.lent.get() + if status == ffi::LUA_OK { N as c_int } else { 1 });
        if status == ffi::LUA_OK { Ok(()) } else { Err(self.pop_error()) }
    }

    /// Lends the last `N` pushed values to `read`. Then pops them, and all that `read` has pushed.
    #[inline]
    pub(super) fn pop<const N: usize, R>(&self, read: impl FnOnce([Value<'_>; N]) -> R) -> R {
        assert!(N <= self.pushed());
        let below = self.top.get() - N as c_int;
        let lent = self.lent.replace(self.top.get());
        // SAFETY: the slots are lent until `read` ends, which cannot keep the values. After a panic they stay lent.
        let result = read(array::from_fn(|offset| unsafe { self.read(below + 1 + offset as c_int) }));
        self.lent.set(lent);
        self.truncate(below);
        result
    }

    fn argument_slot(&self, position: usize) -> Option<c_int> {
        (1..=self.argument_count()).contains(&position).then_some(position as c_int)
    }

    /// Returns the slot of the pushed table that has `count` values above it.
    #[inline]
    fn table_below(&self, count: c_int) -> c_int {
        let slot = self.top.get() - count;
        // SAFETY: the slot exists.
        assert!(self.lent.get() < slot && unsafe { ffi::lua_type(self.state, slot) } == ffi::LUA_TTABLE);
        slot
    }

    /// # Safety
    ///
    /// The slot exists, and does not change while the result is in use.
    #[inline(always)]
    unsafe fn read(&self, slot: c_int) -> Value<'_> {
        // SAFETY: each function gets its own type, so it converts nothing and does not allocate.
        unsafe {
            match ffi::lua_type(self.state, slot) {
                ffi::LUA_TSTRING => {
                    let mut length = 0;
                    let start = ffi::lua_tolstring(self.state, slot, &mut length);
                    Value::String(slice::from_raw_parts(start.cast(), length))
                }
                ffi::LUA_TNUMBER => Value::Number(ffi::lua_tonumber(self.state, slot)),
                ffi::LUA_TNIL => Value::Nil,
                ffi::LUA_TBOOLEAN => Value::Boolean(ffi::lua_toboolean(self.state, slot) != 0),
                ffi::LUA_TTABLE => Value::Table(Table { stack: self, slot }),
                // Scripts have no other light userdata, and no vectors or buffers.
                ffi::LUA_TLIGHTUSERDATA => Value::Null,
                ffi::LUA_TFUNCTION => Value::Other("function"),
                ffi::LUA_TTHREAD => Value::Other("thread"),
                _ => Value::Other("userdata"),
            }
        }
    }

    /// Makes room for `count` more values.
    #[inline]
    fn reserve(&self, count: c_int) -> Result<()> {
        if self.room.get() < self.top.get() + count {
            // SAFETY: it reports a failure by its result.
            if unsafe { ffi::lua_checkstack(self.state, count) } == 0 {
                return Err(no_room(self.top.get() + count));
            }
            self.room.set(self.top.get() + count);
        }
        Ok(())
    }

    #[inline]
    fn truncate(&self, top: c_int) {
        // SAFETY: the callers remove only slots that are not lent, and add none.
        unsafe { ffi::lua_settop(self.state, top) };
        self.top.set(top);
    }

    /// # Safety
    ///
    /// `operation` pushes one value, and cannot fail if there is room for it.
    #[inline]
    unsafe fn push(&self, operation: impl FnOnce(*mut lua_State)) -> Result<()> {
        self.reserve(1)?;
        operation(self.state);
        self.top.set(self.top.get() + 1);
        Ok(())
    }

    /// Runs an operation that may raise an error. A closure that is `Copy` has no destructor.
    ///
    /// # Safety
    ///
    /// `operation` changes the top by `growth`, which is at most 1, and pops nothing before it fails. It does not panic, and calls
    /// no Lua function.
    #[inline]
    unsafe fn protect<F: Fn(*mut lua_State) + Copy>(&self, growth: c_int, mut operation: F) -> Result<()> {
        unsafe extern "C-unwind" fn run<F: Fn(*mut lua_State)>(state: *mut lua_State, operation: *mut c_void) {
            // SAFETY: this is the pointer from below.
            unsafe { (*operation.cast::<F>())(state) }
        }
        // For the result or an error message.
        self.reserve(1)?;
        // SAFETY: the operation adds no frame, so after an error only the top must be restored.
        match unsafe { run_protected(self.state, run::<F>, (&raw mut operation).cast()) } {
            ffi::LUA_OK => {
                self.top.set(self.top.get() + growth);
                Ok(())
            }
            status => Err(self.recover(status)),
        }
    }

    /// Returns the error of a protected operation, and removes what that has pushed.
    #[cold]
    fn recover(&self, status: c_int) -> Error {
        // SAFETY: it only reads.
        let before = self.top.replace(unsafe { ffi::lua_gettop(self.state) });
        let error = if status == ffi::LUA_ERRRUN { self.pop_error() } else { Error::MemoryError(String::new()) };
        self.truncate(before);
        error
    }

    #[cold]
    fn pop_error(&self) -> Error {
        self.pop(|[error]| Error::runtime(String::from_utf8_lossy(error.bytes().unwrap_or(b"unknown error"))))
    }
}

/// Returns the reason why a frame cannot grow to `slots`.
#[cold]
fn no_room(slots: c_int) -> Error {
    if slots as usize <= CALL_VALUES_MAX {
        return Error::StackError;
    }
    Error::runtime(format!("too many results: a call can have at most {CALL_VALUES_MAX} arguments and results"))
}

fn to_int(size: usize) -> Result<c_int> {
    c_int::try_from(size).map_err(|_| Error::StackError)
}

/// A value on Luau's stack.
#[derive(Clone, Copy)]
pub(super) enum Value<'a> {
    Nil,
    /// `cjson.null`.
    Null,
    Boolean(bool),
    Number(f64),
    String(&'a [u8]),
    Table(Table<'a>),
    /// It has the name of the type.
    Other(&'static str),
}

/// A table in a slot that is lent. No method calls a metamethod.
#[derive(Clone, Copy)]
pub(super) struct Table<'a> {
    stack: &'a Stack,
    slot: c_int,
}

impl Table<'_> {
    /// Lua's `#`.
    pub(super) fn length(self) -> usize {
        // SAFETY: it only reads the table.
        unsafe { ffi::lua_objlen(self.stack.state, self.slot) }
    }

    /// Lends the value at `index` to `read`.
    #[inline]
    pub(super) fn item<R>(self, index: usize, read: impl FnOnce(Value<'_>) -> R) -> Result<R> {
        let index = to_int(index)?;
        // SAFETY: the slot has a table. It pushes one value, and does not allocate.
        unsafe { self.stack.push(|state| _ = ffi::lua_rawgeti_(state, self.slot, index))? };
        Ok(self.stack.pop(|[value]| read(value)))
    }

    /// Lends the value of a field to `read`.
    pub(super) fn field<R>(self, name: &CStr, read: impl FnOnce(Value<'_>) -> R) -> Result<R> {
        // SAFETY: the slot has a table. It pushes one value.
        unsafe { self.stack.protect(1, move |state| _ = ffi::lua_rawgetfield(state, self.slot, name.as_ptr()))? };
        Ok(self.stack.pop(|[value]| read(value)))
    }

    /// Lends the metatable or nil to `read`.
    pub(super) fn metatable<R>(self, read: impl FnOnce(Value<'_>) -> R) -> Result<R> {
        // SAFETY: it pushes one value in either case, and does not allocate.
        unsafe {
            self.stack.push(|state| {
                if ffi::lua_getmetatable(state, self.slot) == 0 {
                    ffi::lua_pushnil(state);
                }
            })?;
        }
        Ok(self.stack.pop(|[value]| read(value)))
    }

    /// Lends each key and its value to `read`, in the order of Lua's `next`, until that fails or breaks.
    pub(super) fn pairs(self, mut read: impl FnMut(Value<'_>, Value<'_>) -> Result<ControlFlow<()>>) -> Result<()> {
        let stack = self.stack;
        stack.reserve(2)?;
        let mut cursor = 0;
        loop {
            // SAFETY: the slot has a table, and any cursor from 0 is valid. It pushes two values, unless it returns -1.
            cursor = unsafe { ffi::lua_rawiter(stack.state, self.slot, cursor) };
            if cursor < 0 {
                return Ok(());
            }
            stack.top.set(stack.top.get() + 2);
            if stack.pop(|[key, value]| read(key, value))?.is_break() {
                return Ok(());
            }
        }
    }

    /// Pops a value for each name, and stores them in this table, which is read-only for scripts. The last name gets the last
    /// pushed value. Restoring the protection is expensive, so it is done once for all.
    pub(super) fn set_read_only_fields(self, names: &[&CStr]) -> Result<()> {
        assert!(names.len() <= self.stack.pushed());
        // SAFETY: the slot has a table, and the popped values are not lent. Setting the flag cannot fail.
        unsafe {
            ffi::lua_setreadonly(self.stack.state, self.slot, 0);
            let result = names.iter().rev().try_for_each(|name| {
                self.stack.protect(-1, move |state| ffi::lua_rawsetfield(state, self.slot, name.as_ptr()))
            });
            ffi::lua_setreadonly(self.stack.state, self.slot, 1);
            result
        }
    }
}
