//! Parsers for the values of flags. Each error says what was expected.

use millstream_streams::limits::{ADDRESS_BYTES_MAX, ENTRY_BYTES_MAX};
use millstream_text::duration::{self, Unit};
use millstream_text::size;

/// Maximum of TCP keepalive on Linux, in seconds.
const TCP_KEEPALIVE_MAX: u64 = 32_767;

pub(super) fn address(text: &str) -> Result<String, String> {
    match text.rsplit_once(':') {
        Some((host, port)) if !host.is_empty() && port.parse::<u16>().is_ok() => Ok(text.to_owned()),
        _ => Err("expected HOST:PORT".into()),
    }
}

/// An empty name matches no host. It lets an environment variable be set without a value.
pub(super) fn host_name(text: &str) -> Result<String, String> {
    let name = text.trim();
    match name.len() <= 253 && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte)) {
        true => Ok(name.to_owned()),
        false => Err("expected a host name without scheme, port and wildcards".into()),
    }
}

/// A text for the replies of Sentinel and of the cluster protocol. They separate their fields by spaces and commas.
pub(super) fn word(text: &str) -> Result<String, String> {
    let is_valid = |byte: u8| byte.is_ascii_graphic() && byte != b',';
    match (1..=ADDRESS_BYTES_MAX).contains(&text.len()) && text.bytes().all(is_valid) {
        true => Ok(text.to_owned()),
        false => Err(format!("expected 1 to {ADDRESS_BYTES_MAX} printable ASCII characters without spaces and commas")),
    }
}

pub(super) fn redis_address(text: &str) -> Result<String, String> {
    word(&address(text)?)
}

/// An address to listen on; `None` if the port is disabled.
#[derive(Debug, Clone)]
pub(super) struct Listen(pub(super) Option<String>);

pub(super) fn address_or_none(text: &str) -> Result<Listen, String> {
    match text {
        "none" => Ok(Listen(None)),
        _ => address(text).map(|address| Listen(Some(address))).map_err(|error| error + ", or none"),
    }
}

/// Returns 0 for `auto`, with which the node chooses its id.
pub(super) fn node_id(text: &str) -> Result<u64, String> {
    match text.parse() {
        _ if text == "auto" => Ok(0),
        Ok(id) if 0 < id => Ok(id),
        _ => Err("expected a number from 1, or auto".to_owned()),
    }
}

pub(super) fn member(text: &str) -> Result<(u64, String), String> {
    let (id, peer) = text.split_once('=').ok_or("expected ID=HOST:PORT")?;
    match id.parse() {
        Ok(id) if 0 < id => Ok((id, address(peer)?)),
        _ => Err("a node's id is a number from 1".into()),
    }
}

pub(super) fn size(text: &str) -> Result<usize, String> {
    bytes(text).and_then(|bytes| usize::try_from(bytes).map_err(|error| error.to_string()))
}

pub(super) fn entry_bytes(text: &str) -> Result<usize, String> {
    match size(text) {
        Ok(bytes) if (1..=ENTRY_BYTES_MAX).contains(&bytes) => Ok(bytes),
        _ => Err(format!("expected 1 to {ENTRY_BYTES_MAX} bytes")),
    }
}

pub(super) fn keepalive(text: &str) -> Result<u64, String> {
    match seconds(text) {
        Ok(seconds) if TCP_KEEPALIVE_MAX < seconds => Err(format!("expected at most {TCP_KEEPALIVE_MAX} seconds")),
        parsed => parsed,
    }
}

pub(super) fn range(text: &str) -> Result<(u64, u64), String> {
    match text.split_once('-').map(|(min, max)| (milliseconds(min), milliseconds(max))) {
        Some((Ok(min), Ok(max))) if min < max => Ok((min, max)),
        _ => Err("expected MIN-MAX".into()),
    }
}

/// A plain number is bytes.
pub(super) fn bytes(text: &str) -> Result<u64, String> {
    size::parse(text).map_err(|error| error.expected("a number of bytes, or a size such as 64MiB"))
}

/// A plain number is milliseconds.
pub(super) fn milliseconds(text: &str) -> Result<u64, String> {
    let ms = duration::parse_whole(text, Unit::Milliseconds);
    ms.map_err(|error| error.expected("a number of milliseconds, or a duration such as 2s"))
}

/// A plain number is seconds.
fn seconds(text: &str) -> Result<u64, String> {
    let seconds = duration::parse_whole(text, Unit::Seconds);
    seconds.map_err(|error| error.expected("a whole number of seconds, or a duration such as 5min"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_may_have_a_unit() {
        assert_eq!(["0", "4096", "64MiB", "2 GB", "7B"].map(bytes), [0, 4_096, 64 << 20, 2_000_000_000, 7].map(Ok));
        assert_eq!(["150", "150ms", "2s", "1min"].map(milliseconds), [150, 150, 2_000, 60_000].map(Ok));
        assert_eq!(["300", "5min", "5m", "1h", "2000ms", "1d"].map(seconds), [300, 300, 300, 3_600, 2, 86_400].map(Ok));
        for text in ["", "MiB", "-1", "1.5", "1 M", "1s", "20000000TiB", "99999999999999999999"] {
            assert!(bytes(text).is_err(), "{text:?}");
        }
        assert!(seconds("150ms").is_err() && milliseconds("0.5ms").is_err());
    }

    #[test]
    fn flags_accept_what_the_programs_print() {
        assert_eq!(["1gb", "1.5GiB", "64mib"].map(bytes), [1_000_000_000, 3 << 29, 64 << 20].map(Ok));
        assert_eq!(["1h30m", "1.5s", "1w"].map(milliseconds), [5_400_000, 1_500, 604_800_000].map(Ok));
        assert_eq!(range("1.5s-1m05s"), Ok((1_500, 65_000)));
    }
}
