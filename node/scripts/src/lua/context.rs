//! The state of the libraries, which lasts for one run.

use std::cell::{Cell, RefCell};
use std::ffi::CStr;

use bytes::{Bytes, BytesMut};
use millstream_streams::redis::Version;

use super::control::Control;
use crate::host::CallFlags;
use crate::limits::DEPTH_MAX;

pub(super) struct Context<'h> {
    pub(super) control: Control<'h>,
    /// The version that the script has chosen with `redis.setresp`.
    pub(super) version: Cell<Version>,
    pub(super) flags: CallFlags,
    pub(super) request: RefCell<Request>,
    pub(super) json: RefCell<JsonSettings>,
    /// The state of `math.random`, or `None` before its first use.
    pub(super) random: RefCell<Option<u64>>,
}

/// The arguments of a call. The calls of a script share its memory, so most of them allocate nothing.
#[derive(Default)]
pub(super) struct Request {
    pub(super) words: Vec<Bytes>,
    pub(super) buffer: BytesMut,
}

/// The settings of cjson, named as the functions that change them.
#[derive(Clone, Copy)]
pub(super) struct JsonSettings {
    pub(super) encode_max_depth: usize,
    pub(super) decode_max_depth: usize,
    pub(super) encode_number_precision: usize,
    pub(super) encode_invalid_numbers: Switch,
    pub(super) decode_invalid_numbers: Switch,
    pub(super) decode_array_with_array_mt: Switch,
    pub(super) encode_keep_buffer: Switch,
    pub(super) sparse_convert: Switch,
    pub(super) sparse_ratio: usize,
    pub(super) sparse_safe: usize,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Switch {
    Off,
    On,
    /// Encodes NaN and infinities as `null`.
    Null,
}

/// The field of a metatable that makes cjson encode a table as an array, even if it is empty.
pub(super) const JSON_ARRAY_MARK: &CStr = c"__is_cjson_array";

const JSON_DEFAULTS: JsonSettings = JsonSettings {
    encode_max_depth: DEPTH_MAX,
    decode_max_depth: DEPTH_MAX,
    encode_number_precision: 14,
    encode_invalid_numbers: Switch::Off,
    decode_invalid_numbers: Switch::On,
    decode_array_with_array_mt: Switch::Off,
    encode_keep_buffer: Switch::On,
    sparse_convert: Switch::Off,
    sparse_ratio: 2,
    sparse_safe: 10,
};

impl<'h> Context<'h> {
    pub(super) fn new(control: Control<'h>, flags: CallFlags) -> Self {
        Self {
            control,
            version: Cell::new(Version::Two),
            flags,
            request: RefCell::default(),
            json: RefCell::new(JSON_DEFAULTS),
            random: RefCell::new(None),
        }
    }
}
