//! The types of values.

use minicbor::{Decode, Encode};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum ValueType {
    #[n(0)]
    Stream,
    #[n(1)]
    String,
    #[n(2)]
    List,
    #[n(3)]
    Set,
    #[n(4)]
    SortedSet,
    #[n(5)]
    Hash,
}

impl ValueType {
    /// The name that TYPE returns.
    pub fn name(self) -> &'static str {
        match self {
            ValueType::Stream => "stream",
            ValueType::String => "string",
            ValueType::List => "list",
            ValueType::Set => "set",
            ValueType::SortedSet => "zset",
            ValueType::Hash => "hash",
        }
    }
}
