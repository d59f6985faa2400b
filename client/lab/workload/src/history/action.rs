//! The actions of clients.

use super::Id;

/// The stream and the name of a consumer group.
pub type GroupName = (String, String);

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Put {
    pub stream: String,
    /// Unique in the simulation, except that an attempt under an idempotency key may repeat the previous one.
    pub content: Vec<u8>,
    /// `None`: the server assigns an id.
    pub id: Option<Id>,
    /// Producer and idempotency key.
    pub key: Option<(String, String)>,
    /// Trims the stream in the same command.
    pub trim: Option<Trim>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Trim {
    pub keep: Keep,
    /// Whether exactly the other entries are removed. An approximate trim may remove fewer.
    pub exact: bool,
}

/// The entries that remain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Keep {
    /// At most this many entries.
    Newest(u64),
    /// Entries with this id or a greater one.
    From(Id),
}

/// The effect of a refused operation on the rest of its batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    /// The whole batch is undone.
    AllOrNothing,
    /// The other operations are applied.
    Continue,
}

/// The condition of a batch: the stream is unchanged.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Guard {
    pub stream: String,
    /// Log index of the last command that changed the stream. `None`: the stream does not exist.
    pub last_change: Option<u64>,
    /// The stream's greatest id at that time.
    pub last_id: Id,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fresh {
    /// Reflects all commands acknowledged before the read.
    Linearizable,
    /// Reflects the state of any node.
    Local,
    /// As `Local`, but at least up to this log index.
    AtLeast(u64),
}

/// Start of a read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum After {
    /// After this id.
    Id(Id),
    /// After the end of the stream when the call arrives (`$`).
    Arrival,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Action {
    Append(Put),
    /// Appends entries in one command.
    Batch {
        /// Not empty.
        puts: Vec<Put>,
        mode: Mode,
        guard: Option<Guard>,
        /// Whether the batch also contains an operation that is always refused.
        is_refused: bool,
    },
    /// Deletes entries by id, unless a group still refers to them.
    Delete {
        stream: String,
        ids: Vec<Id>,
    },
    Trim {
        stream: String,
        trim: Trim,
    },
    /// Sets the retention of idempotency keys, to longer than a simulation.
    Configure {
        stream: String,
    },
    /// Reads one page of a range.
    Range {
        stream: String,
        /// From the newest entry backwards.
        reverse: bool,
        /// Starts after this id, in the direction of the read. `None`: starts at the end of the stream that comes
        /// first.
        beyond: Option<Id>,
        count: u64,
        fresh: Fresh,
    },
    /// Reads forwards, and waits for entries if there are none.
    Read {
        stream: String,
        after: After,
        count: u64,
        /// Longest wait for the first entry, in milliseconds.
        wait_ms: u64,
        fresh: Fresh,
    },
    /// Reads length, last id and counters of a stream.
    Describe {
        stream: String,
    },
    /// Reads new entries of a group.
    ReadGroup {
        group: GroupName,
        consumer: String,
        count: u64,
        /// Longest wait for the first entry, in milliseconds.
        wait_ms: u64,
    },
    /// Reads the pending entries of a consumer.
    ReadPending {
        group: GroupName,
        consumer: String,
        after: Id,
        count: u64,
    },
    Claim {
        group: GroupName,
        consumer: String,
        ids: Vec<Id>,
        /// Minimum time since the last delivery.
        idle_min_ms: u64,
    },
    /// Claims any pending entries.
    AutoClaim {
        group: GroupName,
        consumer: String,
        /// Minimum time since the last delivery.
        idle_min_ms: u64,
        count: u64,
    },
    Ack {
        group: GroupName,
        ids: Vec<Id>,
    },
    /// Acknowledges entries, and deletes those to which no group refers any more.
    AckAndDelete {
        group: GroupName,
        ids: Vec<Id>,
    },
    /// Releases pending entries, so that other consumers can take them.
    Nack {
        group: GroupName,
        ids: Vec<Id>,
    },
    /// Lists the pending entries of a group, by id.
    ListPending {
        group: GroupName,
        count: u64,
    },
    /// Counts the pending entries of a group, by consumer.
    CountPending {
        group: GroupName,
    },
    CreateGroup {
        group: GroupName,
        /// The group delivers entries after this.
        after: After,
    },
    DeleteGroup {
        group: GroupName,
    },
    /// Sets the position of a group.
    MoveGroup {
        group: GroupName,
        /// The group delivers entries after this.
        after: After,
    },
    /// Closes this client's sessions.
    CloseSessions,
}

impl Action {
    /// The entries to append.
    pub fn puts(&self) -> &[Put] {
        match self {
            Action::Append(put) => std::slice::from_ref(put),
            Action::Batch { puts, .. } => puts,
            _ => &[],
        }
    }

    /// The entries to acknowledge, and their group.
    pub fn acknowledges(&self) -> Option<(&GroupName, &[Id])> {
        match self {
            Action::Ack { group, ids } | Action::AckAndDelete { group, ids } => Some((group, ids)),
            _ => None,
        }
    }

    pub fn group(&self) -> Option<&GroupName> {
        match self {
            Action::ReadGroup { group, .. }
            | Action::ReadPending { group, .. }
            | Action::Claim { group, .. }
            | Action::AutoClaim { group, .. }
            | Action::Ack { group, .. }
            | Action::AckAndDelete { group, .. }
            | Action::Nack { group, .. }
            | Action::ListPending { group, .. }
            | Action::CountPending { group }
            | Action::CreateGroup { group, .. }
            | Action::DeleteGroup { group }
            | Action::MoveGroup { group, .. } => Some(group),
            _ => None,
        }
    }

    /// The consumer that receives entries.
    pub fn consumer(&self) -> Option<&str> {
        match self {
            Action::ReadGroup { consumer, .. }
            | Action::ReadPending { consumer, .. }
            | Action::Claim { consumer, .. }
            | Action::AutoClaim { consumer, .. } => Some(consumer),
            _ => None,
        }
    }

    /// The stream to read, with the freshness.
    pub fn reads(&self) -> Option<(&str, Fresh)> {
        match self {
            Action::Range { stream, fresh, .. } | Action::Read { stream, fresh, .. } => Some((stream, *fresh)),
            _ => None,
        }
    }

    /// Whether the action changes nothing.
    pub fn is_query(&self) -> bool {
        matches!(
            self,
            Action::Range { .. }
                | Action::Read { .. }
                | Action::Describe { .. }
                | Action::ListPending { .. }
                | Action::CountPending { .. }
        )
    }
}
