//! The state of the libraries, which lasts for one run.

use parking_lot::Mutex;

use crate::limits::DEPTH_MAX;
use crate::lua::control::Control;

pub(in crate::lua) struct Context {
    pub(in crate::lua) control: Control,
    pub(super) json: Mutex<JsonSettings>,
    /// The state of `math.random`, or `None` before its first use.
    pub(super) random: Mutex<Option<u64>>,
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
pub(super) const JSON_ARRAY_MARK: &str = "__is_cjson_array";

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

impl Context {
    pub(in crate::lua) fn new(control: Control) -> Self {
        Self { control, json: Mutex::new(JSON_DEFAULTS), random: Mutex::new(None) }
    }

    pub(in crate::lua) fn reset(&self) {
        *self.json.lock() = JSON_DEFAULTS;
        *self.random.lock() = None;
    }
}
