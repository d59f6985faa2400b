//! The content of files with passwords and secrets, as both programs understand it.
//!
//! Editors and shells add invisible bytes. Taken as part of a password, they would only cause "wrong password" later.
//! So a byte-order mark and a final line end are skipped, and other invisible differences are errors. No error contains a part
//! of the content.

use crate::encoding;

const UTF8_MARK: &[u8] = b"\xef\xbb\xbf";

/// Why the content of a file cannot be used.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    #[error(transparent)]
    Encoding(#[from] encoding::Error),
    #[error("no password")]
    Empty,
    #[error("the password has trailing spaces or tabs: remove them from the file")]
    TrailingSpace,
    #[error("the file has more than one line: remove comments, empty lines and further users or passwords")]
    SeveralLines,
}

/// A secret that is text or random bytes, without a byte-order mark.
pub fn bytes(content: &[u8]) -> Vec<u8> {
    match encoding::decode(content) {
        Ok(text) if text.is_ascii() => text.into_bytes(),
        // Random bytes may begin like UTF-16, and must stay as they are.
        _ => content.strip_prefix(UTF8_MARK).unwrap_or(content).to_vec(),
    }
}

/// Text that ends with a password, without a byte-order mark and without final line ends.
///
/// # Errors
///
/// If the content is not text, is empty, has several lines, or ends with other white space than line ends.
pub fn password(content: &[u8]) -> Result<String, Error> {
    match encoding::decode(content)?.trim_end_matches(['\r', '\n']) {
        "" => Err(Error::Empty),
        password if password.ends_with(char::is_whitespace) => Err(Error::TrailingSpace),
        password if password.contains(['\r', '\n']) => Err(Error::SeveralLines),
        password => Ok(password.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_excludes_byte_order_mark_and_line_end() {
        for text in ["p wö", "p wö\n", "p wö\r\n", "p wö\n\n", "\u{feff}p wö", "\u{feff}p wö\r\n"] {
            assert_eq!(password(text.as_bytes()).as_deref(), Ok("p wö"), "{text:?}");
        }
        for text in ["pw ", "pw \r\n", "pw\t\n", "pw\u{a0}\n", "pw\n \n"] {
            assert_eq!(password(text.as_bytes()), Err(Error::TrailingSpace), "{text:?}");
        }
        assert_eq!([password(b""), password("\u{feff}\n".as_bytes())], [Err(Error::Empty), Err(Error::Empty)]);
        assert_eq!(password(b"p\xf6"), Err(encoding::Error::Invalid("UTF-8").into()));
    }

    #[test]
    fn a_second_line_is_refused() {
        for text in ["admin:pw\nshop:pw\n", "#admin:old\r\nadmin:pw\r\n", "\npw", "old\rnew"] {
            assert_eq!(password(text.as_bytes()), Err(Error::SeveralLines), "{text:?}");
        }
    }

    #[test]
    fn a_secret_loses_only_the_mark_of_text() {
        let random = b"\xff\xfe\x00\x91\x17\x00\xc3\x5a";
        assert_eq!(bytes(random), random);
        assert_eq!(bytes("\u{feff}grün \n".as_bytes()), "grün \n".as_bytes());
        assert_eq!(bytes(b"\xff\xfea\0b\0"), b"ab");
    }
}
