//! Gives a number the text that it has in Lua 5.1, wherever Luau converts one: in `..`, `tostring`, `table.concat`, and the arguments
//! of the string functions.
//!
//! Luau prints all digits, and has no setting for that. But it converts every number with one function, whose object file in the static
//! library has only one other function. This file defines both under their C++ names, so the linker never takes that object file. If a
//! later Luau changes these names, the program does not link, or the test `a_number_has_one_text` fails.

#![allow(unsafe_code, reason = "Luau calls these functions with a buffer")]

use std::ffi::c_char;

use super::value::format_number;

/// Luau's `LUAI_MAXNUM2STR` is 48, and its `LUAI_MAXINT2STR` 30. No text here is longer than 21 bytes.
const BUFFER_BYTES: usize = 30;

/// Copies a text to a buffer of [`BUFFER_BYTES`], and returns its end there.
unsafe fn copy(text: &str, buffer: *mut c_char) -> *mut c_char {
    let length = text.len().min(BUFFER_BYTES);
    // SAFETY: The caller's buffer has room for that length, and is not part of the text.
    unsafe {
        buffer.copy_from_nonoverlapping(text.as_ptr().cast(), length);
        buffer.add(length)
    }
}

/// `char* luai_num2str(char* buf, double n)`.
#[unsafe(export_name = "_Z12luai_num2strPcd")]
unsafe extern "C" fn number_to_text(buffer: *mut c_char, number: f64) -> *mut c_char {
    // SAFETY: Luau passes a buffer of `LUAI_MAXNUM2STR` bytes.
    unsafe { copy(&format_number(number, 14), buffer) }
}

/// `char* luai_int2str(char* buf, int64_t n)`, for a type that scripts cannot create.
#[cfg_attr(target_vendor = "apple", unsafe(export_name = "_Z12luai_int2strPcx"))]
#[cfg_attr(not(target_vendor = "apple"), unsafe(export_name = "_Z12luai_int2strPcl"))]
unsafe extern "C" fn integer_to_text(buffer: *mut c_char, integer: i64) -> *mut c_char {
    // SAFETY: Luau passes a buffer of `LUAI_MAXINT2STR` bytes.
    unsafe { copy(&integer.to_string(), buffer) }
}
