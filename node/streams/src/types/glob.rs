//! Patterns of KEYS and of the streams that a user may access: `*`, `?`, `[a-z]`, `[^a]` and `\`.

/// Preparing [`matches_in_one_pass`] takes about as long as comparing this many bytes of a pattern.
const PREPARATION_STEPS: usize = 2_000;

/// Whether all of `text` matches `pattern`.
pub fn matches(mut pattern: &[u8], mut text: &[u8]) -> bool {
    // Most patterns are a prefix and a star, and most texts lack that prefix.
    while let [wanted, rest @ ..] = pattern
        && !matches!(wanted, b'*' | b'?' | b'[' | b'\\')
    {
        let Some(others) = text.strip_prefix(&[*wanted]) else { return false };
        (pattern, text) = (rest, others);
    }
    let steps_max = PREPARATION_STEPS + 4 * (pattern.len() + text.len());
    matches_by_trying(pattern, text, steps_max).unwrap_or_else(|| matches_in_one_pass(pattern, text))
}

/// The fastest way for usual patterns. Its worst case compares each byte of the pattern with each byte of the text, so it returns
/// `None` after `steps_left` comparisons.
#[inline]
fn matches_by_trying(mut pattern: &[u8], mut text: &[u8], mut steps_left: usize) -> Option<bool> {
    // If the text after the last star does not match, the star takes one byte more. Going back to the last star is enough: an
    // earlier one could match nothing that the last one cannot.
    let mut star: Option<(&[u8], &[u8])> = None;
    loop {
        match pattern {
            [b'*'] => return Some(true),
            [b'*', rest @ ..] => {
                star = Some((rest, text));
                pattern = rest;
                continue;
            }
            _ => {}
        }
        // Everything but a star needs one byte.
        let [byte, others @ ..] = text else { return Some(pattern.is_empty()) };
        let mut is_in = false;
        let (is_negated, rest) = first_item(pattern, |low, high| is_in |= (low..=high).contains(byte));
        (pattern, text) = match star {
            _ if is_in != is_negated => (rest, others),
            Some((after_star, [_, others @ ..])) => {
                steps_left = steps_left.checked_sub(after_star.len() - rest.len())?;
                star = Some((after_star, others));
                (after_star, others)
            }
            _ => return Some(false),
        };
    }
}

/// Follows all ways to match at once, with 64 of them in a word (the shift-and algorithm). Bit n is set while the first n items of
/// the pattern, without its stars, can match the text so far.
#[cold]
fn matches_in_one_pass(mut pattern: &[u8], text: &[u8]) -> bool {
    let words = pattern.len() / 64 + 1;
    // For each byte, the items that name it.
    let mut named = vec![0_u64; 256 * words];
    let (mut negated, mut before_star) = (vec![0_u64; words], vec![0_u64; words]);
    let in_text = text.iter().fold(ByteSet::default(), |set, byte| set.with_range(*byte, *byte));
    let mut items = 0;
    while let [first, others @ ..] = pattern {
        if *first == b'*' {
            before_star[items / 64] |= 1 << (items % 64);
            pattern = others;
            continue;
        }
        items += 1;
        let (word, bit) = (items / 64, 1 << (items % 64));
        let mut in_item = ByteSet::default();
        let (is_negated, rest) = first_item(pattern, |low, high| in_item = in_item.with_range(low, high));
        // Three bytes of a class can name all bytes, which would take longer than the match of a short text.
        in_item.for_each_shared(in_text, |byte| named[byte * words + word] |= bit);
        if is_negated {
            negated[word] |= bit;
        }
        pattern = rest;
    }
    let mut matched = vec![0_u64; words];
    matched[0] = 1;
    for byte in text {
        let named = &named[usize::from(*byte) * words..][..words];
        let mut carry = 0;
        for (((word, named), negated), before_star) in matched.iter_mut().zip(named).zip(&negated).zip(&before_star) {
            let advanced = (*word << 1) | carry;
            carry = *word >> 63;
            *word = (advanced & (named ^ negated)) | (*word & before_star);
        }
    }
    (matched[items / 64] >> (items % 64)) & 1 == 1
}

/// Has a bit for each value of a byte.
#[derive(Clone, Copy, Default)]
struct ByteSet([u128; 2]);

impl ByteSet {
    fn with_range(self, low: u8, high: u8) -> Self {
        let below = |end: u32| [end, end.saturating_sub(128)].map(|bits| !u128::MAX.unbounded_shl(bits));
        let (before, through) = (below(low.into()), below(u32::from(high) + 1));
        Self([0, 1].map(|half| self.0[half] | (through[half] & !before[half])))
    }

    fn for_each_shared(self, other: Self, mut visit: impl FnMut(usize)) {
        for half in [0, 1] {
            let mut bits = self.0[half] & other.0[half];
            while bits != 0 {
                visit(128 * half + bits.trailing_zeros() as usize);
                bits &= bits - 1;
            }
        }
    }
}

/// Passes the ranges of bytes that the first item of a pattern names to `range`. Returns whether the item matches the other bytes
/// instead, and the pattern after it.
#[inline]
fn first_item(pattern: &[u8], mut range: impl FnMut(u8, u8)) -> (bool, &[u8]) {
    match pattern {
        [] => (false, pattern),
        [b'?', rest @ ..] => (true, rest),
        [b'[', b'^', class @ ..] => (true, after_class(class, range)),
        [b'[', class @ ..] => (false, after_class(class, range)),
        [b'\\', wanted, rest @ ..] | [wanted, rest @ ..] => {
            range(*wanted, *wanted);
            (false, rest)
        }
    }
}

/// Passes the ranges of a class to `range`, and returns the pattern after it. A class without `]` extends to the end of the pattern.
fn after_class(mut class: &[u8], mut range: impl FnMut(u8, u8)) -> &[u8] {
    loop {
        let (low, high, rest) = match class {
            [] => return class,
            [b']', rest @ ..] => return rest,
            [b'\\', one, rest @ ..] => (one, one, rest),
            [one, b'-', other, rest @ ..] => (one.min(other), one.max(other), rest),
            [one, rest @ ..] => (one, one, rest),
        };
        range(*low, *high);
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

    /// All texts of these bytes up to a length.
    fn texts(bytes: &[u8], length: usize) -> Vec<Vec<u8>> {
        let Some(shorter) = length.checked_sub(1) else { return vec![Vec::new()] };
        let longer =
            texts(bytes, shorter).into_iter().flat_map(|it| bytes.iter().map(move |b| [&it[..], &[*b]].concat()));
        longer.chain([Vec::new()]).collect()
    }

    #[test]
    fn both_algorithms_agree() {
        let candidates = texts(b"ab-", 3);
        for pattern in texts(br"ab*?[]^-\", 4) {
            for text in &candidates {
                let expected = matches_by_trying(&pattern, text, usize::MAX);
                assert_eq!(Some(matches_in_one_pass(&pattern, text)), expected, "{}", pattern.escape_ascii());
                assert_eq!(Some(matches(&pattern, text)), expected, "{}", pattern.escape_ascii());
            }
        }
    }

    #[test]
    fn ranges_cover_all_values_of_a_byte() {
        for (low, high) in [(0, 0), (0, 255), (1, 127), (127, 128), (128, 254), (255, 255)] {
            for byte in 0..=255 {
                let matches = matches_in_one_pass(&[b'[', low, b'-', high, b']'], &[byte]);
                assert_eq!(matches, (low..=high).contains(&byte), "{byte} in {low}-{high}");
            }
        }
    }

    #[test]
    fn a_pattern_that_almost_matches_everywhere_is_not_tried_everywhere() {
        for item in ["a", "?", "[^b]", "[a-c]"] {
            let pattern = format!("*{}b*c", item.repeat(200));
            for (end, expected) in [("", false), ("b", false), ("bc", true), ("bxxc", true), ("bcx", false)] {
                let text = "a".repeat(800) + end;
                assert_eq!(matches_by_trying(pattern.as_bytes(), text.as_bytes(), 20_000), None);
                assert_eq!(matches(pattern.as_bytes(), text.as_bytes()), expected, "{item} {end}");
            }
        }
    }
}
