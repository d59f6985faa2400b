//! The content of files with passwords, secrets and keys, as both programs understand it.
//!
//! Editors and shells add invisible bytes. Taken as part of a password, they would only cause "wrong password" later.
//! So a byte-order mark and a final line end are skipped, and other invisible differences are errors. No error contains a part
//! of the content.

const UTF8_MARK: &[u8] = b"\xef\xbb\xbf";
/// Little endian and big endian.
const UTF16_MARKS: [&[u8]; 2] = [b"\xff\xfe", b"\xfe\xff"];

/// Why the content of a file cannot be used.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    #[error("the file is encoded as UTF-16: save it as UTF-8")]
    Utf16,
    #[error("not UTF-8")]
    NotUtf8,
    #[error("no password")]
    Empty,
    #[error("the password has trailing spaces or tabs: remove them from the file")]
    TrailingSpace,
    #[error("the file has more than one line: remove comments, empty lines and further users or passwords")]
    SeveralLines,
}

/// The content without a byte-order mark. It may be text or random bytes.
///
/// # Errors
///
/// [`Error::Utf16`] if it is Latin text in UTF-16.
pub fn bytes(content: &[u8]) -> Result<&[u8], Error> {
    // The mark alone proves nothing: random bytes may begin with it.
    let units = UTF16_MARKS.iter().find_map(|mark| content.strip_prefix(*mark)).unwrap_or(content).chunks_exact(2);
    let is_latin = |high: usize| units.clone().all(|unit| unit[high] == 0 && unit[1 - high] != 0);
    if 0 < units.len() && (is_latin(0) || is_latin(1)) {
        return Err(Error::Utf16);
    }
    Ok(content.strip_prefix(UTF8_MARK).unwrap_or(content))
}

/// Text that ends with a password, without a byte-order mark and without final line ends.
///
/// # Errors
///
/// If the content is not UTF-8, is empty, has several lines, or ends with other white space than line ends.
pub fn password(content: &[u8]) -> Result<&str, Error> {
    if UTF16_MARKS.iter().any(|mark| content.starts_with(mark)) {
        return Err(Error::Utf16);
    }
    let text = std::str::from_utf8(bytes(content)?).map_err(|_| Error::NotUtf8)?;
    match text.trim_end_matches(['\r', '\n']) {
        "" => Err(Error::Empty),
        password if password.ends_with(char::is_whitespace) => Err(Error::TrailingSpace),
        password if password.contains(['\r', '\n']) => Err(Error::SeveralLines),
        password => Ok(password),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_excludes_byte_order_mark_and_line_end() {
        for text in ["p wö", "p wö\n", "p wö\r\n", "p wö\n\n", "\u{feff}p wö", "\u{feff}p wö\r\n"] {
            assert_eq!(password(text.as_bytes()), Ok("p wö"), "{text:?}");
        }
        for text in ["pw ", "pw \r\n", "pw\t\n", "pw\u{a0}\n", "pw\n \n"] {
            assert_eq!(password(text.as_bytes()), Err(Error::TrailingSpace), "{text:?}");
        }
        assert_eq!([password(b""), password("\u{feff}\n".as_bytes())], [Err(Error::Empty); 2]);
        assert_eq!(password(b"p\xf6"), Err(Error::NotUtf8));
    }

    #[test]
    fn a_second_line_is_refused() {
        for text in ["admin:pw\nshop:pw\n", "#admin:old\r\nadmin:pw\r\n", "\npw", "old\rnew"] {
            assert_eq!(password(text.as_bytes()), Err(Error::SeveralLines), "{text:?}");
        }
    }

    #[test]
    fn utf16_is_reported() {
        for order in [u16::to_le_bytes, u16::to_be_bytes] {
            let encoded = |text: &str| text.encode_utf16().flat_map(order).collect::<Vec<_>>();
            for content in ["\u{feff}secret\r\n", "secret"].map(encoded) {
                assert_eq!((password(&content), bytes(&content)), (Err(Error::Utf16), Err(Error::Utf16)));
            }
            assert_eq!(password(&encoded("\u{feff}пароль")), Err(Error::Utf16));
        }
    }

    #[test]
    fn random_bytes_are_kept() {
        let random = b"\xff\xfe\x00\x91\x17\x00\xc3\x5a";
        assert_eq!(bytes(random), Ok(&random[..]));
        assert_eq!(bytes(b"\xef\xbb\xbfsecret \n"), Ok(&b"secret \n"[..]));
    }
}
