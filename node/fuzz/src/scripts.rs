//! The compiler and the libraries of scripts. Fixed scripts get the input as arguments, so no input runs as code.

use std::cell::RefCell;

use bytes::Bytes;
use millstream_scripts::{Abort, CallFlags, Host, Interpreter};
use millstream_streams::Blob;
use millstream_streams::redis::Resp;

pub(crate) fn source(input: &[u8]) {
    // The default limit, because a lower one can refuse long source text before the compiler sees it.
    let request = [&b"EVAL_RO"[..], b"loadstring(ARGV[1])", b"0", input].map(Blob::from);
    assert_eq!(execute(&request, 1 << 30), Ok(Resp::Null));
}

/// What was encoded can be decoded. The first byte selects the settings.
pub(crate) fn cjson(input: &[u8]) {
    let Some((choice, text)) = input.split_at_checked(1) else { return };
    let script = "
        local choice = ARGV[1]:byte()
        cjson.decode_invalid_numbers(choice % 2 == 0)
        cjson.decode_array_with_array_mt(choice % 3 == 0)
        cjson.encode_invalid_numbers(choice % 5 == 0 and 'null')
        cjson.encode_number_precision(1 + choice % 14)
        cjson.encode_sparse_array(choice % 7 == 0)
        local is_valid, value = pcall(cjson.decode, ARGV[2])
        -- MessagePack has what JSON lacks, such as sparse arrays and numbers as keys.
        if not is_valid then is_valid, value = pcall(cmsgpack.unpack, ARGV[2]) end
        if is_valid then is_valid, value = pcall(cjson.encode, value) end
        if is_valid then cjson.decode(value) end";
    evaluate(script, &[choice, text]);
}

/// What was unpacked can be packed. The first two bytes are a limit and an offset.
pub(crate) fn cmsgpack(input: &[u8]) {
    let Some((numbers, packed)) = input.split_at_checked(2) else { return };
    let script = "
        local limit, offset = ARGV[1]:byte(1, 2)
        pcall(cmsgpack.unpack_one, ARGV[2], offset - 1)
        pcall(cmsgpack.unpack_limit, ARGV[2], limit - 1, offset - 1)
        local is_valid, value = pcall(cmsgpack.unpack, ARGV[2])
        if is_valid then cmsgpack.pack(value) end";
    evaluate(script, &[numbers, packed]);
}

/// The input has a line with a format, a line with a number, and the data.
pub(crate) fn structs(input: &[u8]) {
    let [format, number, data] = input.splitn(3, |byte| *byte == b'\n').collect::<Vec<_>>()[..] else { return };
    let script = "
        local format, number, data = ARGV[1], tonumber(ARGV[2]), ARGV[3]
        local function pack(is_valid, ...)
            if is_valid then pcall(struct.pack, format, ...) end
        end
        pcall(struct.size, format)
        pack(true, number, number, data, number, data)
        pack(pcall(struct.unpack, format, data, number))";
    evaluate(script, &[format, number, data]);
}

/// The script must return, or be aborted for its memory.
fn evaluate(script: &str, arguments: &[&[u8]]) {
    let request = [&[b"EVAL_RO", script.as_bytes(), b"0"], arguments].concat();
    match execute(&request.into_iter().map(Blob::from).collect::<Vec<_>>(), 64 << 20) {
        Ok(reply) => assert!(!reply.is_error(), "{reply:?}"),
        Err(Abort(error)) => assert!(error.contains("too much memory"), "{error}"),
    }
}

pub(crate) fn execute(request: &[Blob], memory_bytes_max: usize) -> Result<Resp, Abort> {
    thread_local! {
        static INTERPRETER: RefCell<Interpreter> = RefCell::default();
    }
    INTERPRETER.with_borrow_mut(|interpreter| interpreter.execute(request, &mut EmptyHost { memory_bytes_max }))
}

/// A server without data and without a time limit.
struct EmptyHost {
    memory_bytes_max: usize,
}

impl Host for EmptyHost {
    fn call(&mut self, _: &[Bytes], _: CallFlags) -> Result<Resp, Abort> {
        Ok(Resp::Null)
    }

    fn call_internal(&mut self, _: &[Bytes]) -> Result<Resp, Abort> {
        Ok(Resp::Null)
    }

    fn is_permitted(&mut self, _: &[Bytes]) -> Result<bool, String> {
        Ok(true)
    }

    fn is_out_of_memory(&mut self) -> bool {
        false
    }

    fn memory_bytes_max(&self) -> usize {
        self.memory_bytes_max
    }

    fn check_reply(&self, _: usize) -> Result<(), Abort> {
        Ok(())
    }

    fn poll(&mut self) -> Result<(), Abort> {
        Ok(())
    }

    fn log(&mut self, _: u8, _: &str) {}
}
