//! Gives a number the text that it has in Lua 5.1, wherever Luau converts one: in `..`, `tostring`, `table.concat`, and the arguments
//! of the string functions.
//!
//! Luau prints all digits, and has no setting for that. But it converts every number with one function, whose object file in the static
//! library has no other. This file defines that function under its C++ name, so the linker never takes that object file. If a later
//! Luau changes the name, the program does not link, or the test `a_number_has_one_text` fails.

#![allow(unsafe_code, reason = "Luau calls this function with a buffer")]

use std::ffi::c_char;

use super::value::format_number;

/// Luau's `LUAI_MAXNUM2STR`. No text here is longer than 21 bytes.
const BUFFER_BYTES: usize = 48;

/// `char* luai_num2str(char* buf, double n)`, which returns the end of the text.
#[unsafe(export_name = "_Z12luai_num2strPcd")]
unsafe extern "C" fn number_to_text(buffer: *mut c_char, number: f64) -> *mut c_char {
    let text = format_number(number, 14);
    let length = text.len().min(BUFFER_BYTES);
    // SAFETY: Luau passes a buffer of `BUFFER_BYTES`, which is not part of the text.
    unsafe {
        buffer.copy_from_nonoverlapping(text.as_ptr().cast(), length);
        buffer.add(length)
    }
}
