//! The limits that an operator can change while the cluster runs. They are part of the replicated state, so all replicas enforce
//! the same values.

use minicbor::{Decode, Encode};

use crate::limits::{REPLY_BYTES_MAX, REQUEST_KEYS_BYTES_MAX, STRING_BYTES_MAX};

const MIB: u64 = 1 << 20;
const GIB: u64 = 1 << 30;

/// A limit that CONFIG SET changes for the whole cluster. Its unit is bytes, unless its description names another.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum ClusterLimit {
    /// A string or a published message, and the arguments of a request together.
    #[n(0)]
    String,
    /// The reply to a command, a transaction or a script.
    #[n(1)]
    Reply,
    /// The commands of a transaction or the writes of a script, and the values that they add.
    #[n(2)]
    Transaction,
    /// What a script may allocate in Lua.
    #[n(3)]
    ScriptMemory,
    /// The CPU time of a script in milliseconds. 0: the leader's own setting applies.
    #[n(4)]
    ScriptTime,
    /// The scheduled entries of all streams.
    #[n(5)]
    Scheduled,
    /// The kept results of request keys. Members before 0.6.0 cannot decode it.
    #[n(6)]
    RequestKeys,
}

impl ClusterLimit {
    /// In the order of their numbers.
    pub const ALL: [ClusterLimit; 7] = [
        Self::String,
        Self::Reply,
        Self::Transaction,
        Self::ScriptMemory,
        Self::ScriptTime,
        Self::Scheduled,
        Self::RequestKeys,
    ];

    /// The name of the parameter in CONFIG GET and SET.
    pub fn name(self) -> &'static str {
        match self {
            Self::String => "proto-max-bulk-len",
            Self::Reply => "reply-max-bytes",
            Self::Transaction => "transaction-max-bytes",
            Self::ScriptMemory => "script-max-memory",
            Self::ScriptTime => "script-max-time-ms",
            Self::Scheduled => "scheduled-max-bytes",
            Self::RequestKeys => "request-keys-max-bytes",
        }
    }

    /// The values that can be set. A reply and a transaction must fit into a message between nodes, and a script must end before
    /// other nodes stop waiting for it.
    pub fn range(self) -> std::ops::RangeInclusive<u64> {
        match self {
            Self::String => MIB..=512 * MIB,
            Self::Reply | Self::Transaction => MIB..=GIB,
            Self::ScriptMemory | Self::Scheduled | Self::RequestKeys => MIB..=i64::MAX as u64,
            Self::ScriptTime => 0..=50_000,
        }
    }

    /// Returns true if this size is within the limit, whatever its value is.
    pub(crate) fn always_allows(self, size: usize) -> bool {
        size as u64 <= *self.range().start()
    }

    /// The text of a refusal at this limit, whose current value is `value`.
    pub fn describe(self, value: u64) -> String {
        let what = match self {
            // Programs know the beginning of this text from Redis.
            Self::String => "string exceeds maximum allowed size of a value or request",
            Self::Reply => "the reply is too large",
            Self::Transaction => "the transaction or script writes too much",
            Self::ScriptMemory => "the script needs too much memory",
            Self::ScriptTime => "the script takes too long",
            Self::Scheduled => "the scheduled entries take too much memory",
            Self::RequestKeys => "the results of request keys take too much memory",
        };
        let unit = if self == Self::ScriptTime { "ms" } else { "bytes" };
        format!("{what}: it exceeds the limit of {value} {unit}, and had no effect; {RAISED_BY}{}", self.name())
    }

    /// The limit whose [description](Self::describe) is part of an error reply.
    pub fn named_by(error: &str) -> Option<ClusterLimit> {
        let (_, name) = error.split_once(RAISED_BY)?;
        Self::ALL.into_iter().find(|limit| name.starts_with(limit.name()))
    }
}

const RAISED_BY: &str = "raise the limit with CONFIG SET ";

/// The value of each [`ClusterLimit`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ClusterLimits([u64; ClusterLimit::ALL.len()]);

impl ClusterLimits {
    /// They let a script move and return 200,000 jobs of 1 kB. Logs depend on these values, so other defaults would have to be set
    /// by a command.
    pub const DEFAULT: ClusterLimits =
        ClusterLimits([64 * MIB, 384 * MIB, 384 * MIB, GIB, 0, GIB, REQUEST_KEYS_BYTES_MAX]);

    /// The limits of 0.3.0, with which the effects and the reply of a script fit into one log entry.
    pub const OF_0_3: ClusterLimits =
        ClusterLimits([STRING_BYTES_MAX as u64, REPLY_BYTES_MAX, 12 * MIB, GIB, 0, u64::MAX, REQUEST_KEYS_BYTES_MAX]);

    #[inline]
    pub fn get(&self, limit: ClusterLimit) -> u64 {
        self.0[limit as usize]
    }

    /// These limits with other values for some of them.
    pub(crate) fn with(mut self, changes: &[(ClusterLimit, u64)]) -> ClusterLimits {
        changes.iter().for_each(|(limit, value)| self.0[*limit as usize] = *value);
        self
    }

    /// The limits as they are stored. One that earlier versions lack is left out until it is changed.
    pub(crate) fn to_vec(self) -> Vec<(ClusterLimit, u64)> {
        let limits = ClusterLimit::ALL.into_iter().zip(self.0);
        limits.filter(|limit| *limit != (ClusterLimit::RequestKeys, REQUEST_KEYS_BYTES_MAX)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_names_its_limit_and_the_defaults_can_be_set() {
        for limit in ClusterLimit::ALL {
            let value = ClusterLimits::DEFAULT.get(limit);
            assert!(limit.range().contains(&value));
            let reply = format!("-ERR {}\r\n", limit.describe(value));
            assert!(reply.contains(&format!(" {value} ")));
            assert_eq!(ClusterLimit::named_by(&reply), Some(limit));
        }
        assert_eq!(ClusterLimit::named_by("ERR unknown parameter reply-max-bytes"), None);
    }
}
