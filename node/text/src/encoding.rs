//! The encoding of the text files that users give to the programs: UTF-8, or UTF-16 with a byte-order mark.

use encoding_rs::UTF_8;

/// Why the content of a file is not text. No error contains a part of the content, which may be secret.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    #[error("not valid {0}: save the file as UTF-8")]
    Invalid(&'static str),
    #[error("contains a zero byte, as UTF-16 without a byte-order mark does: save the file as UTF-8")]
    ZeroByte,
}

/// The text in `content`, without its byte-order mark.
///
/// # Errors
///
/// If it is invalid in its encoding, or contains a zero byte.
pub fn decode(content: &[u8]) -> Result<String, Error> {
    let (text, encoding, is_invalid) = UTF_8.decode(content);
    if is_invalid {
        return Err(Error::Invalid(encoding.name()));
    }
    if text.contains('\0') {
        return Err(Error::ZeroByte);
    }
    Ok(text.into_owned())
}

/// The content of a PEM file in UTF-8, without its byte-order mark.
///
/// Invalid text is no error here, because tools write comments in any encoding between the blocks. Within a block, the parser of
/// PEM refuses it.
pub fn pem(content: &[u8]) -> Vec<u8> {
    let (text, _, _) = UTF_8.decode(content);
    text.into_owned().into_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_mark_chooses_the_encoding() {
        let (text, marked) = ("grün 🎁\r\n", "\u{feff}grün 🎁\r\n");
        let little: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let big: Vec<u8> = marked.encode_utf16().flat_map(u16::to_be_bytes).collect();
        for content in [text.as_bytes(), marked.as_bytes(), &little, &big] {
            assert_eq!(decode(content).as_deref(), Ok(text), "{content:?}");
            assert_eq!(pem(content), text.as_bytes(), "{content:?}");
        }
    }

    #[test]
    fn invalid_text_is_refused_with_its_cause() {
        assert_eq!(decode(b"gr\xfcn"), Err(Error::Invalid("UTF-8")));
        // Half a surrogate pair, and half a code unit.
        assert_eq!(decode(b"\xff\xfe\x00\xd8a\x00"), Err(Error::Invalid("UTF-16LE")));
        assert_eq!(decode(b"\xfe\xff\x00a\x00"), Err(Error::Invalid("UTF-16BE")));
        assert_eq!(decode(b"a\0b\0"), Err(Error::ZeroByte));
    }
}
