//! Replaces the ids in an error message, so that messages with the same cause become equal.

const UUID: &[u8] = b"00000000-0000-0000-0000-000000000000";
/// A number with at least this many digits is an id or a time, also within a word.
const ID_DIGITS_MIN: usize = 4;
/// A shorter number is kept at the start of the message, and after a word with one of these endings.
const BEFORE_STATUS: [&str; 7] = ["http", "status", "code", "errno", "error", "signal", "returned"];

/// Puts `#` in the place of UUIDs, hexadecimal and random ids, and numbers other than status codes.
pub(super) fn replace(mut rest: &[u8]) -> Vec<u8> {
    let mut replaced = Vec::new();
    let mut expects_status = true;
    while let Some(run) = rest.chunk_by(|a, b| a.is_ascii_alphanumeric() == b.is_ascii_alphanumeric()).next() {
        let uuid = rest.get(..UUID.len()).filter(|start| is_uuid(start));
        rest = &rest[uuid.unwrap_or(run).len()..];
        if uuid.is_some() || is_id(run) || is_number(run) && !expects_status {
            replaced.push(b'#');
            expects_status = false;
            continue;
        }
        for part in split_at_digits(run) {
            replaced.extend_from_slice(if ID_DIGITS_MIN <= part.len() && is_number(part) { b"#" } else { part });
        }
        if run.iter().any(u8::is_ascii_alphabetic) {
            let ending = |length: usize| &run[run.len().saturating_sub(length)..];
            expects_status = BEFORE_STATUS.iter().any(|it| ending(it.len()).eq_ignore_ascii_case(it.as_bytes()));
        }
    }
    replaced
}

fn is_uuid(text: &[u8]) -> bool {
    text.iter().zip(UUID).all(|(byte, form)| if *form == b'-' { byte == form } else { byte.is_ascii_hexdigit() })
}

fn is_number(word: &[u8]) -> bool {
    word.iter().all(u8::is_ascii_digit)
}

fn split_at_digits(word: &[u8]) -> impl Iterator<Item = &[u8]> {
    word.chunk_by(|a, b| a.is_ascii_digit() == b.is_ascii_digit())
}

/// The bounds spare words such as `facade`, `ec2` and `Base64DecodeError`.
fn is_id(word: &[u8]) -> bool {
    let numbers = split_at_digits(word).filter(|part| is_number(part)).count();
    if word.strip_prefix(b"0x").unwrap_or(word).iter().all(u8::is_ascii_hexdigit) {
        8 <= word.len() || 6 <= word.len() && 0 < numbers
    } else {
        12 <= word.len() && 3 <= numbers
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_are_replaced_and_names_and_status_codes_stay() {
        for (message, expected) in [
            ("no customer 9f86d081884c7d65 at 0x7ffe12", "no customer # at #"),
            ("job_550e8400-e29b-41d4-abcd-446655440000: gone", "job_#: gone"),
            ("entry 1798251419880-12 of user 7, order A41007", "entry #-# of user #, order #"),
            ("01ARZ3NDEKTSV4RRFFQ69G5FAV took 1500ms", "# took #ms"),
            ("Base64DecodeError in the ec2 facade: HTTP/1.1 503", "Base64DecodeError in the ec2 facade: HTTP/1.1 503"),
            ("404 für 17", "404 für #"),
        ] {
            assert_eq!(String::from_utf8_lossy(&replace(message.as_bytes())), expected);
        }
    }
}
