//! The limits on all keys with a prefix, and what those keys use.

use std::fmt;
use std::ops::{Add, Sub};

use minicbor::{Decode, Encode};

use super::blob::Blob;
use super::names::StreamName;

/// Each limit is at least 1; `None`: no limit. The last write may exceed a limit, so that every write fits at some time.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub struct Quota {
    /// For [`QuotaUsage::bytes`].
    #[n(0)]
    pub max_bytes: Option<u64>,
    /// For [`QuotaUsage::memory_bytes`]. A limit that suits the disks would not protect the much smaller memory.
    #[n(1)]
    pub max_memory_bytes: Option<u64>,
    #[n(2)]
    pub max_keys: Option<u64>,
}

/// What some keys use.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub struct QuotaUsage {
    /// The size of the values, and of the streams with all that belongs to them except their offloaded entries.
    #[n(0)]
    pub bytes: u64,
    /// The part that stays in memory: all but the entries of streams and their indexes.
    #[n(1)]
    pub memory_bytes: u64,
    #[n(2)]
    pub keys: u64,
}

/// A usage, and how much of its bytes and of its memory belongs to the parts that have their own reserves.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Usage {
    pub(crate) total: QuotaUsage,
    /// See [`QuotaPart::Groups`].
    pub(crate) group_bytes: u64,
    /// See [`QuotaPart::Deliveries`].
    pub(crate) delivery_bytes: u64,
    /// The reasons of failures, and what groups remember about their partitions. It needs no reserve, because only deliveries add to it,
    /// and reasons are shortened at a limit.
    pub(crate) notes: QuotaUsage,
}

/// Each part of the usage has its own reserve above a limit, so that results cannot take the room that workers need to read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum QuotaPart {
    /// Values, entries, schedules and idempotency keys.
    #[n(0)]
    Data,
    /// Groups with their policies and consumers.
    #[n(1)]
    Groups,
    /// Pending and waiting entries.
    #[n(2)]
    Deliveries,
}

/// What each part adds to the number to which one limit applies.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Parts {
    #[n(0)]
    data: u64,
    #[n(1)]
    groups: u64,
    #[n(2)]
    deliveries: u64,
}

/// A field of [`Quota`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum QuotaLimit {
    #[n(0)]
    Bytes,
    #[n(1)]
    Memory,
    #[n(2)]
    Keys,
}

/// A quota in a list.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct QuotaInfo {
    #[n(0)]
    pub prefix: Blob,
    #[n(1)]
    pub quota: Quota,
    #[n(2)]
    pub usage: QuotaUsage,
    /// The quota is new, and the usage still lacks some of the existing keys.
    #[n(3)]
    pub is_counting: bool,
}

/// Why a quota refuses a write.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct QuotaReached {
    #[n(0)]
    pub prefix: Blob,
    #[n(1)]
    pub limit: QuotaLimit,
    /// The value of the limit.
    #[n(2)]
    pub value: u64,
    /// Clients get the error of a full stream for this stream. `None`: they get the error for a lack of memory.
    #[n(3)]
    pub stream: Option<StreamName>,
    /// The part that has used up its reserve. `None`: the data.
    #[n(4)]
    pub part: Option<QuotaPart>,
}

impl Quota {
    /// The limits that are set, with their values.
    pub fn limits(self) -> impl Iterator<Item = (QuotaLimit, u64)> {
        let Quota { max_bytes, max_memory_bytes, max_keys } = self;
        [(QuotaLimit::Bytes, max_bytes), (QuotaLimit::Memory, max_memory_bytes), (QuotaLimit::Keys, max_keys)]
            .into_iter()
            .filter_map(|(limit, max)| Some((limit, max?)))
    }

    /// Those that this usage has reached.
    pub(crate) fn reached(self, usage: QuotaUsage) -> impl Iterator<Item = (QuotaLimit, u64)> {
        self.limits().filter(move |(limit, max)| *max <= usage.of(*limit))
    }
}

impl QuotaUsage {
    /// How much of a limit with the value `max` is used, rounded down.
    pub fn percent_of(self, limit: QuotaLimit, max: u64) -> u64 {
        self.of(limit).saturating_mul(100) / max.max(1)
    }

    /// The number to which a limit applies.
    pub fn of(self, limit: QuotaLimit) -> u64 {
        match limit {
            QuotaLimit::Bytes => self.bytes,
            QuotaLimit::Memory => self.memory_bytes,
            QuotaLimit::Keys => self.keys,
        }
    }
}

impl Add for QuotaUsage {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self {
            bytes: self.bytes + other.bytes,
            memory_bytes: self.memory_bytes + other.memory_bytes,
            keys: self.keys + other.keys,
        }
    }
}

impl Sub for QuotaUsage {
    type Output = Self;

    fn sub(self, other: Self) -> Self {
        Self {
            bytes: self.bytes.saturating_sub(other.bytes),
            memory_bytes: self.memory_bytes.saturating_sub(other.memory_bytes),
            keys: self.keys.saturating_sub(other.keys),
        }
    }
}

impl Usage {
    /// Bytes that stay in memory.
    pub(crate) fn in_memory(bytes: u64) -> Usage {
        QuotaUsage { bytes, memory_bytes: bytes, keys: 0 }.into()
    }

    /// Bytes that are only in the store.
    pub(crate) fn stored(bytes: u64) -> Usage {
        QuotaUsage { bytes, memory_bytes: 0, keys: 0 }.into()
    }

    pub(crate) fn parts(self, limit: QuotaLimit) -> Parts {
        let (groups, deliveries) = match limit {
            QuotaLimit::Bytes | QuotaLimit::Memory => (self.group_bytes, self.delivery_bytes),
            QuotaLimit::Keys => (0, 0),
        };
        Parts {
            data: self.total.of(limit).saturating_sub(groups + deliveries + self.notes.of(limit)),
            groups,
            deliveries,
        }
    }
}

impl From<QuotaUsage> for Usage {
    fn from(total: QuotaUsage) -> Usage {
        Usage { total, ..Usage::default() }
    }
}

impl Add for Usage {
    type Output = Self;

    // Each change of a stream adds several usages that are mostly zeros. The checks for overflow keep the compiler from inlining that.
    #[inline(always)]
    fn add(self, other: Self) -> Self {
        Self {
            total: self.total + other.total,
            group_bytes: self.group_bytes + other.group_bytes,
            delivery_bytes: self.delivery_bytes + other.delivery_bytes,
            notes: self.notes + other.notes,
        }
    }
}

impl Sub for Usage {
    type Output = Self;

    fn sub(self, other: Self) -> Self {
        Self {
            total: self.total - other.total,
            group_bytes: self.group_bytes.saturating_sub(other.group_bytes),
            delivery_bytes: self.delivery_bytes.saturating_sub(other.delivery_bytes),
            notes: self.notes - other.notes,
        }
    }
}

impl Parts {
    pub(crate) fn of(self, part: QuotaPart) -> u64 {
        match part {
            QuotaPart::Data => self.data,
            QuotaPart::Groups => self.groups,
            QuotaPart::Deliveries => self.deliveries,
        }
    }

    pub(crate) fn sum(self) -> u64 {
        self.data + self.groups + self.deliveries
    }
}

impl QuotaLimit {
    /// The name of the field.
    pub fn name(self) -> &'static str {
        match self {
            Self::Bytes => "max_bytes",
            Self::Memory => "max_memory_bytes",
            Self::Keys => "max_keys",
        }
    }

    /// What it counts, in the plural.
    pub fn unit(self) -> &'static str {
        match self {
            Self::Bytes => "bytes",
            Self::Memory => "bytes of memory",
            Self::Keys => "keys",
        }
    }
}

impl QuotaReached {
    pub(crate) fn new(prefix: &Blob, limit: QuotaLimit, value: u64) -> QuotaReached {
        QuotaReached { prefix: prefix.clone(), limit, value, stream: None, part: None }
    }

    /// The error for a Redis client.
    pub fn redis_error(&self) -> String {
        format!("{} {self}", if self.stream.is_some() { "FULL" } else { "OOM" })
    }
}

impl fmt::Display for QuotaReached {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let remedy = match (self.part, self.limit) {
            (Some(QuotaPart::Groups), _) => "unused groups or consumers are deleted",
            (Some(QuotaPart::Deliveries), _) => "pending entries are acknowledged",
            (_, QuotaLimit::Bytes) => "data is trimmed or deleted",
            (_, QuotaLimit::Memory) => "values or scheduled entries are deleted",
            (_, QuotaLimit::Keys) => "keys are deleted",
        };
        let (prefix, unit) = (String::from_utf8_lossy(&self.prefix), self.limit.unit());
        write!(f, "the prefix {prefix:?} has reached its quota of {} {unit}; retry when {remedy}", self.value)
    }
}
