//! The limits at which a stream refuses new entries.

use minicbor::{Decode, Encode};

/// A stream is full when it has reached one of these limits. Each is at least 1; `None`: no limit.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub struct Capacity {
    #[n(0)]
    pub max_length: Option<u64>,
    /// As in [`StreamInfo::bytes`](crate::StreamInfo::bytes). The last entry may exceed it, so that every entry fits at some time.
    #[n(1)]
    pub max_bytes: Option<u64>,
    /// The lag and the pending entries of the group that has the most. A stream without groups has none.
    #[n(2)]
    pub max_unfinished: Option<u64>,
}

/// A field of [`Capacity`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum CapacityLimit {
    #[n(0)]
    Length,
    #[n(1)]
    Bytes,
    #[n(2)]
    Unfinished,
}

impl CapacityLimit {
    /// The name of the field.
    pub fn name(self) -> &'static str {
        match self {
            Self::Length => "max_length",
            Self::Bytes => "max_bytes",
            Self::Unfinished => "max_unfinished",
        }
    }

    /// The name of the field in Redis replies.
    pub(crate) fn name_in_reply(self) -> &'static str {
        match self {
            Self::Length => "max-length",
            Self::Bytes => "max-bytes",
            Self::Unfinished => "max-unfinished",
        }
    }

    /// The option in Redis commands.
    pub(crate) fn option(self) -> &'static str {
        match self {
            Self::Length => "MAXLEN",
            Self::Bytes => "MAXBYTES",
            Self::Unfinished => "MAXUNFINISHED",
        }
    }

    /// What it counts, in the singular and in the plural.
    pub fn unit(self) -> (&'static str, &'static str) {
        match self {
            Self::Length => ("entry", "entries"),
            Self::Bytes => ("byte", "bytes"),
            Self::Unfinished => ("unfinished entry", "unfinished entries"),
        }
    }

    /// What it counts, and what makes room.
    pub(super) fn describe(self) -> &'static str {
        match self {
            Self::Length => "entries; retry when some are trimmed or deleted",
            Self::Bytes => "bytes; retry when entries are trimmed or deleted",
            Self::Unfinished => "unfinished entries; retry when its groups have acknowledged some",
        }
    }
}

impl Capacity {
    /// All fields. Parsers, replies and pages use this list, so that they need not name each one.
    pub fn limits(mut self) -> impl Iterator<Item = (CapacityLimit, Option<u64>)> {
        self.limits_mut().map(|(limit, max)| (limit, *max)).into_iter()
    }

    pub(crate) fn limits_mut(&mut self) -> [(CapacityLimit, &mut Option<u64>); 3] {
        let Capacity { max_length, max_bytes, max_unfinished } = self;
        [
            (CapacityLimit::Length, max_length),
            (CapacityLimit::Bytes, max_bytes),
            (CapacityLimit::Unfinished, max_unfinished),
        ]
    }

    /// The limit that these numbers have reached, with its value.
    pub fn reached(&self, length: u64, bytes: u64, unfinished: u64) -> Option<(CapacityLimit, u64)> {
        let reached = |limit, max: Option<u64>, value| Some((limit, max.filter(|max| *max <= value)?));
        reached(CapacityLimit::Unfinished, self.max_unfinished, unfinished)
            .or(reached(CapacityLimit::Length, self.max_length, length))
            .or(reached(CapacityLimit::Bytes, self.max_bytes, bytes))
    }
}
