//! The text form of keys, such as `millstream://3/orders`, in the arguments of calls that take the bytes of a name.

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt;

use bytes::Bytes;
use millstream_streams::Key;

use crate::error::CliError;

/// The key that an argument stands for. `None` if the argument is the name itself.
fn escaped_key(argument: &[u8]) -> Option<Key> {
    Key::new(str::from_utf8(argument).ok()?).ok().filter(|key| key.as_bytes() != argument)
}

/// The database and the bytes of a key or a pattern. `db` is the value of `--db`.
pub(crate) fn parse(argument: OsString, db: u32) -> Result<(u32, Bytes), CliError> {
    let argument = argument.into_vec();
    let Some(key) = escaped_key(&argument) else { return Ok((db, argument.into())) };
    if db != 0 && db != u32::from(key.db()) {
        return Err(not_in_database(key.as_str(), db));
    }
    Ok((key.db().into(), Bytes::copy_from_slice(key.as_bytes())))
}

/// The bytes of a name that must be in the database `db`.
pub(crate) fn parse_within(argument: OsString, db: u32) -> Result<Bytes, CliError> {
    match escaped_key(argument.as_encoded_bytes()) {
        Some(key) if db != u32::from(key.db()) => Err(not_in_database(key.as_str(), db)),
        _ => Ok(parse(argument, db)?.1),
    }
}

fn not_in_database(name: &str, db: u32) -> CliError {
    CliError::Usage(format!("{name} is not in database {db}, like the other arguments"))
}

/// The argument for which [`parse`] returns this name. It differs only if the name itself looks like a text form.
pub(crate) fn argument(name: &[u8], db: u32) -> Vec<u8> {
    let key = escaped_key(name).and_then(|_| Key::from_bytes(u8::try_from(db).ok()?, name).ok());
    key.map_or_else(|| name.to_vec(), |key| key.as_str().into())
}

/// Parses a pattern or a prefix that applies in all databases. In the text form, it would silently match no key.
pub(crate) fn of_all_databases(text: &str) -> Result<String, String> {
    match escaped_key(text.as_bytes()) {
        Some(_) => {
            Err("it applies to the names in all databases, so leave out millstream:// and the database".to_owned())
        }
        None => Ok(text.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_form_names_the_database_and_the_bytes() {
        for (text, db, expected_db, name) in [
            ("orders", 2, 2, &b"orders"[..]),
            ("millstream://3/ord*", 0, 3, b"ord*"),
            ("millstream://3/orders", 3, 3, b"orders"),
            ("millstream://0/a%FF", 0, 0, b"a\xff"),
            ("millstream://99/a", 0, 0, b"millstream://99/a"),
        ] {
            assert_eq!(parse(text.into(), db).ok(), Some((expected_db, name.into())), "{text}");
        }
        assert!(parse("millstream://3/orders".into(), 2).is_err());
        assert!(parse_within("millstream://3/copy".into(), 0).is_err());
        assert_eq!(parse_within("millstream://3/copy".into(), 3).ok(), Some("copy".into()));
    }

    #[test]
    fn each_name_has_an_argument() {
        for name in [&b"orders"[..], b"a\xff", b"millstream://3/orders"] {
            for db in [0, 2] {
                assert_eq!(parse(OsString::from_vec(argument(name, db)), db).ok(), Some((db, name.into())));
            }
        }
    }
}
