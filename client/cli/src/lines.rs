//! Lines of text files as saved by editors, spreadsheets and shells.
//!
//! The input is UTF-8 or UTF-16, with or without a byte-order mark; lines are returned in UTF-8. Invalid text stays
//! invalid instead of being replaced, so that the caller can refuse the line.

use std::io::{self, BufRead, BufReader, Cursor, Read};

/// 64 MiB. An entry has at most 32 MiB, and its JSON is rarely more than twice as large.
const LINE_BYTES_MAX: u64 = 64 << 20;
const BUFFER_BYTES: usize = 256 << 10;
/// U+FEFF in UTF-8.
const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";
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
    bytes_max: u64,
}

impl Lines {
    /// Reads the first bytes to detect the encoding, but never beyond the end of the first line.
    pub(crate) fn new(input: impl Read + Send + 'static) -> io::Result<Self> {
        let mut input = BufReader::with_capacity(BUFFER_BYTES, input);
        let mut start = Vec::new();
        for byte in input.by_ref().bytes().take(4) {
            start.push(byte?);
            if start.ends_with(b"\n") {
                break;
            }
        }
        let order = ByteOrder::of_utf16(&start);
        let input = Cursor::new(start).chain(input);
        let input: Box<dyn Read + Send> = match order {
            Some(order) => Box::new(Utf16::new(input, order)),
            None => Box::new(input),
        };
        Ok(Self { input: BufReader::with_capacity(BUFFER_BYTES, input), bytes_max: LINE_BYTES_MAX })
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
        Ok(Some(Line::Text(line)))
    }

    /// Whether the next line has been read. If not, `next` may block.
    pub(crate) fn is_next_ready(&self) -> bool {
        self.input.buffer().contains(&b'\n')
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ByteOrder {
    Little,
    Big,
}

impl ByteOrder {
    /// Detects UTF-16 by its mark or by the zeros in its first two characters; `None` for other encodings.
    fn of_utf16(start: &[u8]) -> Option<Self> {
        match start {
            [0xff, 0xfe, ..] | [1..=0xff, 0, 1..=0xff, 0] => Some(Self::Little),
            [0xfe, 0xff, ..] | [0, 1..=0xff, 0, 1..=0xff] => Some(Self::Big),
            _ => None,
        }
    }
}

/// Converts UTF-16 to UTF-8.
struct Utf16<R> {
    input: BufReader<R>,
    order: ByteOrder,
    /// Bytes of an incomplete character.
    rest: Vec<u8>,
    text: Cursor<Vec<u8>>,
}

impl<R: Read> Utf16<R> {
    fn new(input: R, order: ByteOrder) -> Self {
        Self { input: BufReader::new(input), order, rest: Vec::new(), text: Cursor::default() }
    }

    /// Decodes the complete characters.
    fn decode(&mut self) -> Vec<u8> {
        let unit = |pair: &[u8; 2]| match self.order {
            ByteOrder::Little => u16::from_le_bytes(*pair),
            ByteOrder::Big => u16::from_be_bytes(*pair),
        };
        let mut units: Vec<u16> = self.rest.as_chunks().0.iter().map(unit).collect();
        // The first half of a surrogate pair needs the second.
        units.pop_if(|unit| matches!(*unit, 0xd800..0xdc00));
        self.rest.drain(..2 * units.len());
        let mut text = Vec::with_capacity(units.len());
        for character in char::decode_utf16(units) {
            match character {
                Ok(character) => text.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes()),
                Err(_) => text.push(INVALID),
            }
        }
        text
    }
}

impl<R: Read> Read for Utf16<R> {
    fn read(&mut self, target: &mut [u8]) -> io::Result<usize> {
        loop {
            let read = self.text.read(target)?;
            if 0 < read || target.is_empty() {
                return Ok(read);
            }
            let bytes = self.input.fill_buf()?;
            let length = bytes.len();
            self.rest.extend_from_slice(bytes);
            self.input.consume(length);
            let text = match length {
                0 if self.rest.is_empty() => return Ok(0),
                // The input ends within a character.
                0 => {
                    self.rest.clear();
                    vec![INVALID]
                }
                _ => self.decode(),
            };
            self.text = Cursor::new(text);
        }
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
        for input in [text.into(), marked.clone().into_bytes(), little(text), big(text), little(&marked), big(&marked)]
        {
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
    }
}
