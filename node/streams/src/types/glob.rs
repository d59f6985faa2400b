//! Patterns of KEYS and of the streams that a user may access: `*`, `?`, `[a-z]`, `[^a]` and `\`.

/// Whether all of `text` matches `pattern`.
pub fn matches(pattern: &[u8], text: &[u8]) -> bool {
    // If the text after the last star does not match, the star takes one byte more. Going back to the last star is enough: an
    // earlier one could match nothing that the last one cannot.
    let mut star: Option<(&[u8], &[u8])> = None;
    let mut pattern = pattern;
    let mut text = text;
    loop {
        match pattern {
            [b'*'] => return true,
            [b'*', rest @ ..] => {
                star = Some((rest, text));
                pattern = rest;
                continue;
            }
            _ => {}
        }
        // Everything but a star needs one byte.
        let [byte, others @ ..] = text else { return pattern.is_empty() };
        (pattern, text) = match (after(pattern, *byte), star) {
            (Some(rest), _) => (rest, others),
            (None, Some((rest, [_, others @ ..]))) => {
                star = Some((rest, others));
                (rest, others)
            }
            (None, _) => return false,
        };
    }
}

/// The rest of the pattern if its beginning matches the byte.
fn after(pattern: &[u8], byte: u8) -> Option<&[u8]> {
    let (is_it, rest) = match pattern {
        [] => return None,
        [b'?', rest @ ..] => (true, rest),
        [b'\\', wanted, rest @ ..] => (byte == *wanted, rest),
        [b'[', b'^', class @ ..] => {
            let (is_in, rest) = in_class(class, byte);
            (!is_in, rest)
        }
        [b'[', class @ ..] => in_class(class, byte),
        [wanted, rest @ ..] => (byte == *wanted, rest),
    };
    is_it.then_some(rest)
}

/// Whether the byte is in a class, and the pattern after it. A class without `]` extends to the end of the pattern.
fn in_class(mut class: &[u8], byte: u8) -> (bool, &[u8]) {
    let mut is_in = false;
    loop {
        let (low, high, rest) = match class {
            [] => return (is_in, &[]),
            [b']', rest @ ..] => return (is_in, rest),
            [b'\\', one, rest @ ..] => (one, one, rest),
            [one, b'-', other, rest @ ..] => (one.min(other), one.max(other), rest),
            [one, rest @ ..] => (one, one, rest),
        };
        is_in |= (*low..=*high).contains(&byte);
        class = rest;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns() {
        for (pattern, yes, no) in [
            ("*", vec!["", "a", "a*b"], vec![]),
            ("", vec![""], vec!["a"]),
            ("a*c", vec!["ac", "abc", "abcc"], vec!["ab", "bac", "acb"]),
            ("*a*b*", vec!["ab", "xaxbx", "aab"], vec!["ba", "a"]),
            ("h?llo", vec!["hello", "hallo"], vec!["hllo", "heello"]),
            ("h[ae]llo", vec!["hello", "hallo"], vec!["hillo"]),
            ("h[^e]llo", vec!["hallo"], vec!["hello"]),
            ("h[a-c]llo", vec!["hbllo"], vec!["hdllo"]),
            ("h[c-a]llo", vec!["hbllo"], vec!["hdllo"]),
            (r"a\*b", vec!["a*b"], vec!["axb"]),
            (r"[\]]", vec!["]"], vec!["a"]),
            ("[ab", vec!["a", "b"], vec!["c", "ab"]),
            ("orders:*:new", vec!["orders:1:new", "orders::new:new"], vec!["orders:new"]),
        ] {
            for (text, expected) in
                yes.into_iter().map(|text| (text, true)).chain(no.into_iter().map(|text| (text, false)))
            {
                assert_eq!(matches(pattern.as_bytes(), text.as_bytes()), expected, "{pattern} on {text}");
            }
        }
        // Trying every length for every star would take forever.
        let stars = format!("{}b", "*a".repeat(50));
        assert!(!matches(stars.as_bytes(), "a".repeat(10_000).as_bytes()));
    }
}
