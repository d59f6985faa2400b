//! Lines of text files as saved by editors, spreadsheets and shells.
//!
//! The input is UTF-8, or UTF-16 with a byte-order mark; lines are returned in UTF-8. Invalid text stays invalid instead of being
//! replaced, so that the caller can refuse the line.

use std::io::{self, BufRead, BufReader, Cursor, Read};

use encoding_rs::Encoding;
use encoding_rs_io::DecodeReaderBytesBuilder;
use millstream_text::encoding;

/// 64 MiB. An entry has at most 32 MiB, and its JSON is rarely more than twice as large.
const LINE_BYTES_MAX: u64 = 64 << 20;
const BUFFER_BYTES: usize = 256 << 10;
/// U+FEFF in UTF-8.
const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";
/// U+FFFD in UTF-8.
const REPLACEMENT: &[u8] = b"\xef\xbf\xbd";
/// Never occurs in UTF-8.
const INVALID: u8 = 0xff;

/// A line without its terminator.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Line {
    Text(Vec<u8>),
    /// The line has more than this many bytes. It was skipped without being kept in memory.
    TooLong(u64),
}

impl Line {
    /// The text, or why it is invalid.
    pub(crate) fn text(&self) -> Result<&str, String> {
        match self {
            Self::Text(bytes) if bytes.contains(&0) => Err(encoding::Error::ZeroByte.to_string()),
            Self::Text(bytes) => str::from_utf8(bytes).map_err(|error| {
                let column = error.valid_up_to() + 1;
                format!("not valid UTF-8 or UTF-16 at byte {column}: save the file as UTF-8")
            }),
            Self::TooLong(bytes_max) => Err(format!("longer than {bytes_max} bytes")),
        }
    }
}

pub(crate) struct Lines {
    input: BufReader<Box<dyn Read + Send>>,
    is_utf16: bool,
    bytes_max: u64,
}

impl Lines {
    /// Waits for the first two bytes, which tell the encoding.
    pub(crate) fn new(mut input: impl Read + Send + 'static) -> io::Result<Self> {
        let mut start = Vec::new();
        input.by_ref().take(2).read_to_end(&mut start)?;
        // The mark of UTF-8 has three bytes.
        let is_utf16 = Encoding::for_bom(&start).is_some();
        let decoded = DecodeReaderBytesBuilder::new().utf8_passthru(true).build(Cursor::new(start).chain(input));
        Ok(Self {
            input: BufReader::with_capacity(BUFFER_BYTES, Box::new(decoded)),
            is_utf16,
            bytes_max: LINE_BYTES_MAX,
        })
    }

    /// The next line; `None` after the last.
    pub(crate) fn next(&mut self) -> io::Result<Option<Line>> {
        let mut line = Vec::new();
        if self.input.by_ref().take(self.bytes_max + 1).read_until(b'\n', &mut line)? == 0 {
            return Ok(None);
        }
        if line.ends_with(b"\n") {
            line.pop();
        } else if self.bytes_max < line.len() as u64 {
            self.input.skip_until(b'\n')?;
            return Ok(Some(Line::TooLong(self.bytes_max)));
        }
        // Also within the file, since files with byte-order marks may have been concatenated.
        if line.starts_with(BYTE_ORDER_MARK) {
            line.drain(..BYTE_ORDER_MARK.len());
        }
        // The decoder replaces invalid UTF-16 without an error.
        if self.is_utf16
            && let Some(index) = line.windows(REPLACEMENT.len()).position(|bytes| bytes == REPLACEMENT)
        {
            line[index] = INVALID;
        }
        Ok(Some(Line::Text(line)))
    }

    /// Whether the next line has been read. If not, `next` may block.
    pub(crate) fn is_next_ready(&self) -> bool {
        self.input.buffer().contains(&b'\n')
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(input: impl Read + Send + 'static, bytes_max: u64) -> Vec<Line> {
        let mut lines = Lines { bytes_max, ..Lines::new(input).expect("readable") };
        std::iter::from_fn(|| lines.next().expect("readable")).collect()
    }

    fn texts(input: &[u8]) -> Vec<String> {
        let lines = lines(Cursor::new(input.to_vec()), 100);
        lines.iter().map(|line| line.text().expect("text").to_owned()).collect()
    }

    #[test]
    fn every_encoding_and_line_end_gives_the_same_lines() {
        let text = "{\"a\":\"grün 🎁\"}\n\n{\"b\":1}";
        let expected = ["{\"a\":\"grün 🎁\"}", "", "{\"b\":1}"];
        let little = |text: &str| text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<u8>>();
        let big = |text: &str| text.encode_utf16().flat_map(u16::to_be_bytes).collect::<Vec<u8>>();
        let marked = format!("\u{feff}{text}");
        for input in [text.into(), marked.clone().into_bytes(), little(&marked), big(&marked)] {
            assert_eq!(texts(&input), expected, "{input:?}");
        }
        assert_eq!(texts("\u{feff}a\n\u{feff}b\n".as_bytes()), ["a", "b"], "two files that were joined");
        assert_eq!(texts(b""), [""; 0]);
        assert_eq!(texts(b"a"), ["a"]);
    }

    #[test]
    fn an_overlong_line_is_skipped() {
        let input = Cursor::new(b"12345678\n".to_vec()).chain(io::repeat(b'x').take(1 << 24)).chain(&b"\nlast"[..]);
        let expected = [Line::Text(b"12345678".to_vec()), Line::TooLong(8), Line::Text(b"last".to_vec())];
        assert_eq!(lines(input, 8), expected);
    }

    #[test]
    fn invalid_text_encoding_is_reported() {
        let problem = |input: &[u8]| lines(Cursor::new(input.to_vec()), 100)[0].text().expect_err("invalid");
        assert_eq!(problem(b"{\"a\":\"gr\xfcn\"}"), "not valid UTF-8 or UTF-16 at byte 9: save the file as UTF-8");
        // Half a surrogate pair, and half a code unit.
        assert!(problem(b"\xff\xfe\x00\xd8a\x00").contains("at byte 1:"));
        assert!(problem(b"\xff\xfea\x00b").contains("at byte 2:"));
        assert!(problem(b"{\0}\0").contains("UTF-16 without a byte-order mark"));
    }
}
