//! Reads the parts of a reply without copying them.

use std::str::FromStr;

use bytes::Bytes;

use super::framer::{length, split_line};
use crate::error::{Error, Result};

/// One complete reply.
#[derive(Debug, Clone)]
pub(crate) struct Reply(pub(crate) Bytes);

impl Reply {
    pub(crate) fn element(&self) -> Element<'_> {
        Element(&self.0)
    }
}

/// A reply or a part of it, in its encoded form. The methods return [`Error::Rejected`] if it has another type.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Element<'a>(&'a [u8]);

impl<'a> Element<'a> {
    pub(crate) fn encoded(self) -> &'a [u8] {
        self.0
    }

    pub(crate) fn is_null(self) -> bool {
        matches!(self.0, b"$-1\r\n" | b"*-1\r\n")
    }

    /// The text of an error reply.
    pub(crate) fn error(self) -> Option<&'a [u8]> {
        self.0.strip_prefix(b"-")?.strip_suffix(b"\r\n")
    }

    /// The content of a string, or the digits of an integer.
    pub(crate) fn bytes(self) -> Result<&'a [u8]> {
        let content = match (self.0.first(), split_line(self.0)) {
            (Some(b'+' | b':'), Some((line, _))) => Some(line),
            (Some(b'$'), Some((_, rest))) => rest.strip_suffix(b"\r\n"),
            _ => None,
        };
        content.ok_or_else(Error::malformed)
    }

    /// Parses a number or an id.
    pub(crate) fn parse<T: FromStr>(self) -> Result<T> {
        str::from_utf8(self.bytes()?).ok().and_then(|text| text.parse().ok()).ok_or_else(Error::malformed)
    }

    /// The elements of an array.
    pub(crate) fn items(self) -> Result<Items<'a>> {
        let items = split_line(self.0).filter(|_| self.0.starts_with(b"*"));
        let items = items.and_then(|(line, encoded)| Some(Items { count: length(line)?, encoded }));
        items.ok_or_else(Error::malformed)
    }

    /// The first elements of an array.
    pub(crate) fn first<const N: usize>(self) -> Result<[Element<'a>; N]> {
        let mut items = self.items()?;
        let mut first = [self; N];
        for element in &mut first {
            *element = items.next().ok_or_else(Error::malformed)?;
        }
        Ok(first)
    }

    /// Looks up a name in an array of names and values. `None`: it is missing or null.
    pub(crate) fn optional_field(self, name: &str) -> Result<Option<Element<'a>>> {
        let mut items = self.items()?;
        while let (Some(found), Some(value)) = (items.next(), items.next()) {
            if found.bytes()? == name.as_bytes() {
                return Ok(Some(value).filter(|value| !value.is_null()));
            }
        }
        Ok(None)
    }

    pub(crate) fn field(self, name: &str) -> Result<Element<'a>> {
        self.optional_field(name)?.ok_or_else(Error::malformed)
    }
}

/// The remaining elements of an array.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Items<'a> {
    count: usize,
    encoded: &'a [u8],
}

impl<'a> Items<'a> {
    pub(crate) fn encoded(&self) -> &'a [u8] {
        self.encoded
    }

    /// The contents of the elements, which must be strings.
    pub(crate) fn strings(self) -> Result<Vec<&'a [u8]>> {
        self.map(Element::bytes).collect()
    }
}

impl<'a> Iterator for Items<'a> {
    type Item = Element<'a>;

    fn next(&mut self) -> Option<Element<'a>> {
        self.count = self.count.checked_sub(1)?;
        let rest = if self.count == 0 { &[] } else { skip_element(self.encoded)? };
        let element = &self.encoded[..self.encoded.len() - rest.len()];
        self.encoded = rest;
        Some(Element(element))
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.count, Some(self.count))
    }
}

impl ExactSizeIterator for Items<'_> {}

/// The bytes after the first element.
fn skip_element(mut rest: &[u8]) -> Option<&[u8]> {
    let mut remaining = 1;
    while 0 < remaining {
        let (line, after) = split_line(rest)?;
        remaining -= 1;
        rest = match (rest[0], length(line)) {
            (b'$', Some(length)) => after.get(length + 2..)?,
            (b'*', Some(length)) => {
                remaining += length;
                after
            }
            _ => after,
        };
    }
    Some(rest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nested_elements_are_found_by_position_and_by_name() {
        let reply = Element(b"*6\r\n+a\r\n*2\r\n$2\r\n\r\n\r\n:-7\r\n$1\r\nb\r\n$-1\r\n+c\r\n$0\r\n\r\n");
        let [string, number] = reply.field("a").and_then(Element::first).expect("a pair");
        assert_eq!((string.bytes(), number.parse()), (Ok(&b"\r\n"[..]), Ok(-7)));
        assert_eq!((reply.optional_field("b"), reply.optional_field("d")), (Ok(None), Ok(None)));
        assert_eq!(reply.field("c").and_then(Element::bytes), Ok(&b""[..]));
        assert!(reply.bytes().is_err() && string.items().is_err() && Element(b"$-1\r\n").bytes().is_err());
    }
}
