//! The fuzz targets. They share one program, and the variable `MILLSTREAM_FUZZ_TARGET` selects one. A panic is a finding.
#![no_main]

mod commands;
mod http;
mod repetition;
mod resp;
mod scripts;
mod stored;
#[allow(dead_code, reason = "only its store is needed")]
#[path = "../../streams/tests/support/mod.rs"]
mod support;

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::sync::LazyLock;

static TARGET: LazyLock<fn(&[u8])> = LazyLock::new(|| match std::env::var("MILLSTREAM_FUZZ_TARGET").as_deref() {
    Ok("resp") => resp::requests,
    Ok("commands") => commands::requests,
    Ok("http") => http::calls,
    Ok("lua") => scripts::source,
    Ok("cjson") => scripts::cjson,
    Ok("cmsgpack") => scripts::cmsgpack,
    Ok("struct") => scripts::structs,
    Ok("rows") => stored::rows,
    Ok("blocks") => stored::block,
    Ok("log") => stored::log_entry,
    other => panic!("unknown target: {other:?}"),
});

/// A stack overflow ends the process before libFuzzer can save its input.
static LAST_INPUT: LazyLock<File> = LazyLock::new(|| File::create("last-input").expect("a writable folder"));

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    LAST_INPUT.write_all_at(input, 0).and_then(|()| LAST_INPUT.set_len(input.len() as u64)).expect("written");
    TARGET(&repetition::expand(input));
});
