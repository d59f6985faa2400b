//! What a server can store.

use millstream_streams::Fields;
use millstream_streams::limits::{NAME_BYTES_MAX, STRING_BYTES_MAX};
use millstream_text::escape::bytes_as_text;

use crate::error::{Error, Result};
use crate::net::info::Info;
use crate::net::reply::Items;

/// An entry of at most this encoded size cannot exceed the limits on the number of fields and on their names.
const SMALL_ENTRY_BYTES: usize = 60 << 10;

/// The methods return [`Error::Limit`] with the limit. Redis has none that data from another server could exceed.
pub(crate) struct Limits {
    is_millstream: bool,
    entry_bytes_max: usize,
    /// Bytes of a string, and of a request.
    value_bytes_max: usize,
    /// Bytes for values other than streams that are not used yet. `None`: no limit.
    pub(crate) free_value_bytes: Option<u64>,
    /// Whether pending entries can be without a consumer.
    pub(crate) has_xnack: bool,
    pub(crate) has_xcfgset: bool,
    pub(crate) has_field_expiry: bool,
}

impl Limits {
    pub(crate) fn new(server: &Info, entry_bytes_max: usize) -> Self {
        let is_millstream = server.is_millstream();
        let number = |name| server.get(name).and_then(|text| text.parse::<u64>().ok());
        let maximum = number("maxmemory").filter(|bytes| is_millstream && 0 < *bytes);
        let free_value_bytes = maximum.map(|bytes| bytes.saturating_sub(number("used_memory_dataset").unwrap_or(0)));
        let has = |version| is_millstream || version <= server.version();
        let value_bytes_max = number("proto_max_bulk_len").and_then(|bytes| usize::try_from(bytes).ok());
        Self {
            is_millstream,
            entry_bytes_max,
            value_bytes_max: value_bytes_max.unwrap_or(STRING_BYTES_MAX),
            free_value_bytes,
            has_xnack: has((8, 8)),
            has_xcfgset: has((8, 6)),
            has_field_expiry: server.has_field_expiry(),
        }
    }

    pub(crate) fn is_millstream(&self) -> bool {
        self.is_millstream
    }

    pub(crate) fn check_key(&self, name: &[u8]) -> Result<()> {
        self.check(|| "the name".to_owned(), name.len(), NAME_BYTES_MAX)
    }

    /// `kind` is "group" or "consumer".
    pub(crate) fn check_name(&self, kind: &str, name: &[u8]) -> Result<()> {
        let what = || format!("the name of the {kind} {}…", bytes_as_text(&name[..name.len().min(32)]));
        self.check(what, name.len(), NAME_BYTES_MAX)
    }

    pub(crate) fn check_string(&self, bytes: usize) -> Result<()> {
        self.check(|| "the string".to_owned(), bytes, self.value_bytes_max)
    }

    /// Checks an element of a collection, which must fit into a request with the command and the key.
    pub(crate) fn check_element(&self, bytes: usize) -> Result<()> {
        self.check(|| "an element".to_owned(), bytes, self.value_bytes_max)
    }

    pub(crate) fn check_entry(&self, id: impl std::fmt::Display, fields: &Items<'_>) -> Result<()> {
        if !self.is_millstream || fields.encoded().len() <= SMALL_ENTRY_BYTES.min(self.entry_bytes_max) {
            return Ok(());
        }
        let strings = fields.clone().strings()?;
        let bytes = strings.iter().map(|string| string.len()).sum();
        self.check(|| format!("the entry {id}"), bytes, self.entry_bytes_max)?;
        let fields = Fields::from_pairs(strings.as_chunks::<2>().0.iter().map(|[name, value]| (name, value)));
        fields.map(drop).map_err(|error| Error::Limit(format!("the entry {id}: {error}")))
    }

    fn check(&self, what: impl FnOnce() -> String, bytes: usize, maximum: usize) -> Result<()> {
        match self.is_millstream && maximum < bytes {
            true => Err(Error::Limit(format!("{} has {bytes} bytes, and the limit is {maximum}", what()))),
            false => Ok(()),
        }
    }
}
