//! The commands and queries on strings, hashes, lists, sets and sorted sets, and on keys of any type.
//!
//! They have two rows in the command table, [`WriteValues`] and [`ReadValues`]. Each has the keys and an operation, and the file
//! of a type defines its operations. The numbers of the operations are part of the log, and must never change.

mod access;
mod bits;
mod channels;
mod copy_stream;
mod disk_space;
mod fields;
mod hashes;
mod keys;
mod limit;
mod lists;
pub(crate) mod restore;
mod sets;
mod sorted_sets;
mod strings;
mod weight;

use minicbor::{Decode, Encode};

pub use self::access::{Expiry, Scan};
use self::access::{Found, Reader, Writer};
pub use self::bits::{BitField, BitRange, BitRead, BitStep, BitWrite, Overflow};
pub use self::channels::ChannelRead;
pub use self::fields::FieldWrite;
pub use self::hashes::{HashRead, HashWrite};
pub use self::keys::{ExpireIf, KeyRead, KeyWrite};
use self::limit::spend_on;
pub use self::lists::{End, ListRead, ListWrite};
pub use self::sets::{SetOperation, SetRead, SetWrite};
pub use self::sorted_sets::{
    AddMembers, Aggregate, Combination, Interval, NameBound, Selection, SortedSetRead, SortedSetWrite,
};
pub use self::strings::{Comparison, NewExpiry, SetIf, StringRead, StringWrite};
use super::common::apply::{Apply, Context, Stop};
use super::subscribers::{self, Counts};
use crate::commands::common::rule_set::RuleSet;
use crate::encoding::digest::Summary;
use crate::state::State;
use crate::types::blob::Blob;
use crate::types::budget::Budget;
use crate::types::datum::{Datum, Measured};
use crate::types::names::Key;
use crate::types::refusal::Refusal;
use crate::types::value_type::ValueType;

/// Changes values or keys.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct WriteValues {
    /// The Redis command whose permission the user needs. It has no effect on the state.
    #[n(0)]
    pub name: Blob,
    /// The operation says what each key means to it.
    #[n(1)]
    pub keys: Vec<Key>,
    #[n(2)]
    pub operation: ValueWrite,
    /// The command is refused while values have reached their limit on memory, or while disks are nearly full.
    #[n(3)]
    pub may_grow: bool,
    /// The caller repeats the command until it returns something, so a session does not record a null.
    #[n(4)]
    pub waits: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ValuesWritten(#[n(0)] pub Datum);

/// Reads values or keys.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ReadValues {
    /// The Redis command whose permission the user needs.
    #[n(0)]
    pub name: Blob,
    #[n(1)]
    pub keys: Vec<Key>,
    #[n(2)]
    pub operation: ValueRead,
    /// For an operation that chooses at random: a number from the node, since the state machine has no randomness.
    #[n(3)]
    pub seed: Option<u64>,
}

macro_rules! operations {
    ($(#[$doc:meta])* $name:ident { $($number:literal $variant:ident($type:ident),)* }) => {
        $(#[$doc])*
        #[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
        pub enum $name {
            $(#[n($number)] $variant(#[n(0)] $type),)*
        }

        $(impl From<$type> for $name {
            fn from(operation: $type) -> $name {
                $name::$variant(operation)
            }
        })*
    };
}

operations! {
    /// The operation of [`WriteValues`].
    ValueWrite {
        0 Key(KeyWrite), 1 String(StringWrite), 2 Hash(HashWrite), 3 List(ListWrite), 4 Set(SetWrite), 5 SortedSet(SortedSetWrite),
        6 Bit(BitWrite), 7 Field(FieldWrite),
    }
}

operations! {
    /// The operation of [`ReadValues`].
    ValueRead {
        0 Key(KeyRead), 1 String(StringRead), 2 Hash(HashRead), 3 List(ListRead), 4 Set(SetRead), 5 SortedSet(SortedSetRead),
        6 Channel(ChannelRead), 7 Bit(BitRead),
    }
}

impl ValueWrite {
    /// The fields, members or elements that the operation removes by name. Empty for other operations.
    pub(crate) fn removed_names(&self) -> &[Blob] {
        match self {
            ValueWrite::Hash(HashWrite::Delete(names))
            | ValueWrite::Field(FieldWrite::GetAndDelete(names))
            | ValueWrite::Set(SetWrite::Remove(names))
            | ValueWrite::SortedSet(SortedSetWrite::Remove(names)) => names,
            ValueWrite::List(ListWrite::Remove(_, name)) => std::slice::from_ref(name),
            _ => &[],
        }
    }
}

impl WriteValues {
    /// A command that needs no permission and is never refused for a lack of memory, for a node's own use.
    pub fn internal(keys: Vec<Key>, operation: impl Into<ValueWrite>) -> WriteValues {
        WriteValues { name: "".into(), keys, operation: operation.into(), may_grow: false, waits: false }
    }

    /// For a command that [waits](Self::waits): the type that it takes elements from, and the keys that may have them.
    pub fn awaited(&self) -> Option<(ValueType, &[Key])> {
        match self.operation {
            _ if !self.waits => None,
            ValueWrite::List(ListWrite::Move { .. }) => Some((ValueType::List, self.keys.get(..1)?)),
            ValueWrite::List(_) => Some((ValueType::List, &self.keys)),
            _ => Some((ValueType::SortedSet, &self.keys)),
        }
    }
}

/// Counts the bytes that an encoder writes.
struct ByteCount(usize);

impl minicbor::encode::Write for ByteCount {
    type Error = std::convert::Infallible;

    fn write_all(&mut self, bytes: &[u8]) -> Result<(), Self::Error> {
        self.0 += bytes.len();
        Ok(())
    }
}

/// The size of a value in the log, in bytes.
pub(super) fn encoded_len(value: impl Encode<()>) -> usize {
    let mut count = ByteCount(0);
    // Counting cannot fail.
    let _ = minicbor::encode(value, &mut count);
    count.0
}

impl Apply for WriteValues {
    type Reply = ValuesWritten;

    fn keys(&self) -> Vec<&Key> {
        self.keys.iter().collect()
    }

    fn byte_len(&self) -> usize {
        encoded_len(self)
    }

    fn summarize(&self, ValuesWritten(result): &ValuesWritten, summary: &mut Summary) {
        summary.number(if let Datum::Integer(number) = result { number.cast_unsigned() } else { result.size().bytes });
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<ValuesWritten, Stop> {
        if self.may_grow && !context.ignores_memory_limit && context.state.is_out_of_memory() {
            return Err(Refusal::OutOfMemory.into());
        }
        let writer = &mut Writer::new(context, &self.keys);
        let result = match &self.operation {
            ValueWrite::Key(operation) => operation.apply(writer)?,
            ValueWrite::String(operation) => operation.apply(writer)?,
            ValueWrite::Hash(operation) => operation.apply(writer)?,
            ValueWrite::List(operation) => operation.apply(writer)?,
            ValueWrite::Set(operation) => operation.apply(writer)?,
            ValueWrite::SortedSet(operation) => operation.apply(writer)?,
            ValueWrite::Bit(operation) => operation.apply(writer)?,
            ValueWrite::Field(operation) => operation.apply(writer)?,
        };
        Ok(ValuesWritten(spend_on(result, &mut context.budget)))
    }
}

/// A read that has taken the values from the state. It needs no lock, because they do not change.
#[derive(Debug, Clone)]
pub(super) struct ValuePlan {
    operation: ValueRead,
    found: Vec<Found>,
    /// Only for a read of channels.
    subscribers: Counts,
    seed: u64,
    rules: &'static RuleSet,
}

impl ReadValues {
    /// Answers a read of keys, and plans a read of values.
    pub(super) fn plan(
        &self,
        state: &State,
        now_ms: u64,
        budget: &mut Budget,
    ) -> Result<(Datum, Option<ValuePlan>), Refusal> {
        let seed = self.seed.unwrap_or_default();
        if let ValueRead::Key(operation) = &self.operation {
            let reader = &mut Reader::new(&[], seed, state.rule_set(), budget);
            let result = operation.answer(state, self.keys.first(), now_ms, reader)?;
            return Ok((reader.settle(result, budget), None));
        }
        let found = self.keys.iter().map(|key| Found::of(state, key)).collect();
        let subscribers = match &self.operation {
            ValueRead::Channel(operation) => subscribers::counts(state, operation.kind()),
            _ => Counts::default(),
        };
        Ok((
            Datum::Null,
            Some(ValuePlan { operation: self.operation.clone(), found, subscribers, seed, rules: state.rule_set() }),
        ))
    }
}

impl ValuePlan {
    pub(super) fn run(&self, budget: &mut Budget) -> Result<Datum, Refusal> {
        let reader = &mut Reader::new(&self.found, self.seed, self.rules, budget);
        let result = match &self.operation {
            ValueRead::Key(_) => Datum::Null,
            ValueRead::String(operation) => operation.answer(reader)?,
            ValueRead::Hash(operation) => operation.answer(reader)?,
            ValueRead::List(operation) => operation.answer(reader)?,
            ValueRead::Set(operation) => operation.answer(reader)?,
            ValueRead::SortedSet(operation) => operation.answer(reader)?,
            ValueRead::Bit(operation) => operation.answer(reader)?,
            ValueRead::Channel(operation) => operation.answer(&self.subscribers, &mut reader.limit)?,
        };
        Ok(reader.settle(result, budget))
    }
}
