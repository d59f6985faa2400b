//! Which keyspace notifications the cluster publishes: the parameter `notify-keyspace-events`.

use std::fmt;

use minicbor::{Decode, Encode};

use super::value_type::ValueType;

/// The letters of the parameter, in the order in which Redis prints them. The position of a letter is its bit in logs and rows.
const LETTERS: &str = "g$lshzxetdanocKEmSTIV";
/// The classes for which `A` stands.
const ALL: &str = "g$lshzxetda";
/// The letters that select channels.
const CHANNELS: &str = "KESTIV";

/// A class of events, or a kind of channel. Its value is its letter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum EventFlag {
    Generic = b'g',
    String = b'$',
    List = b'l',
    Set = b's',
    Hash = b'h',
    SortedSet = b'z',
    Expired = b'x',
    Stream = b't',
    New = b'n',
    Overwritten = b'o',
    TypeChanged = b'c',
    KeyMiss = b'm',
    Keyspace = b'K',
    Keyevent = b'E',
    Subkeyspace = b'S',
    Subkeyevent = b'T',
    SubkeyspaceItem = b'I',
    SubkeyspaceEvent = b'V',
}

impl From<ValueType> for EventFlag {
    fn from(kind: ValueType) -> EventFlag {
        match kind {
            ValueType::Stream => EventFlag::Stream,
            ValueType::String => EventFlag::String,
            ValueType::List => EventFlag::List,
            ValueType::Set => EventFlag::Set,
            ValueType::SortedSet => EventFlag::SortedSet,
            ValueType::Hash => EventFlag::Hash,
        }
    }
}

/// A value of `notify-keyspace-events`. The default publishes nothing.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
#[cbor(transparent)]
pub struct KeyspaceEvents(#[n(0)] u32);

/// The bits of those letters that are valid.
const fn bits(mut letters: &[u8]) -> u32 {
    let mut bits = 0;
    while let [letter, rest @ ..] = letters {
        let mut position = 0;
        while position < LETTERS.len() {
            bits |= ((LETTERS.as_bytes()[position] == *letter) as u32) << position;
            position += 1;
        }
        letters = rest;
    }
    bits
}

impl KeyspaceEvents {
    /// Returns `None` if the text has a letter that Redis does not know.
    pub fn parse(text: &[u8]) -> Option<KeyspaceEvents> {
        let of_letter = |letter: &u8| if *letter == b'A' { bits(ALL.as_bytes()) } else { bits(&[*letter]) };
        text.iter().map(of_letter).try_fold(0, |all, bits| (bits != 0).then_some(all | bits)).map(KeyspaceEvents)
    }

    /// Returns these events without `keymiss`. Reads are not in the log, so they cannot publish anything.
    #[must_use]
    pub fn without_key_misses(self) -> KeyspaceEvents {
        KeyspaceEvents(self.0 & !bits(&[EventFlag::KeyMiss as u8]))
    }

    /// Returns true if events are published to some kind of channel.
    #[inline]
    pub(crate) fn is_on(self) -> bool {
        self.0 & const { bits(CHANNELS.as_bytes()) } != 0
    }

    pub(crate) fn has(self, flag: EventFlag) -> bool {
        self.0 & bits(&[flag as u8]) != 0
    }
}

/// The text of CONFIG GET. Unlike Redis, it also shows `n`, `o` and `c` beside `A`.
impl fmt::Display for KeyspaceEvents {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let all = bits(ALL.as_bytes());
        let mut left = self.0;
        if left & all == all {
            f.write_str("A")?;
            left &= !all;
        }
        LETTERS
            .chars()
            .zip(0..)
            .filter(|(_, bit)| left >> bit & 1 == 1)
            .try_for_each(|(letter, _)| write!(f, "{letter}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn letters_are_printed_in_the_order_of_redis() {
        let shown = |text: &str| KeyspaceEvents::parse(text.as_bytes()).map(|it| it.without_key_misses().to_string());
        for (text, expected) in [("", ""), ("Ex", "xE"), ("KEA", "AKE"), ("Kadtexzhsl$gn", "AnK"), ("Emm", "E")] {
            assert_eq!(shown(text).as_deref(), Some(expected), "{text}");
        }
        assert_eq!(shown("KEy"), None);
    }
}
