//! Collects values of the program's entries during the run, because a retention may delete them before its end.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::ops::Bound;
use std::time::Duration;

use futures::future::join_all;
use millstream_client::{Client, ClientOptions, Entry, EntryId, Error, ErrorReason, Freshness, Range};
use parking_lot::Mutex;
use tokio::time::sleep;

use crate::chaos::expectations::Values;
use crate::cluster::Cluster;
use crate::node::Node;

const INTERVAL: Duration = Duration::from_millis(200);
const READ_TIMEOUT: Duration = Duration::from_secs(2);
/// Further entries of a stream count as missed. Each takes about 130 bytes.
const ENTRIES_MAX: u64 = 1_000_000;
const SHOWN_BYTES_MAX: usize = 60;

/// An entry that has the watched field.
#[derive(Debug, Clone)]
pub(super) struct Seen {
    pub(super) id: EntryId,
    /// When the lab has read it, which is at most a moment after its append while a node runs.
    pub(super) at_ms: u64,
    /// The hash of the value.
    pub(super) value: u64,
    /// For example "order=17".
    pub(super) shown: String,
    /// `None` if the value does not end with a number.
    pub(super) counter: Option<Counter>,
}

/// A value such as "17" or "shop-2/0017". Values with the same prefix are sorted by their numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Counter {
    /// The hash of the text before the number.
    pub(super) prefix: u64,
    pub(super) number: u64,
}

impl Counter {
    fn parse(value: &[u8]) -> Option<Self> {
        let digits = value.iter().rev().take_while(|byte| byte.is_ascii_digit()).count();
        let (prefix, number) = value.split_at(value.len() - digits);
        Some(Self { prefix: hash(prefix), number: str::from_utf8(number).ok()?.parse().ok()? })
    }
}

fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

/// The entries by the hashes of their values, each list in the given order.
pub(super) fn by_value<'a>(entries: impl IntoIterator<Item = &'a Seen>) -> BTreeMap<u64, Vec<&'a Seen>> {
    let mut values: BTreeMap<_, Vec<_>> = BTreeMap::new();
    entries.into_iter().for_each(|entry| values.entry(entry.value).or_default().push(entry));
    values
}

/// The entries of one stream, in the order of their ids.
#[derive(Debug, Clone, Default)]
pub(super) struct Column {
    pub(super) entries: Vec<Seen>,
    /// The entries that were deleted before the lab could read them, or are too many.
    pub(super) missed: u64,
    /// The entries that were read, with or without the field.
    pub(super) read: u64,
    pub(super) last: Option<EntryId>,
}

impl Column {
    /// Ignores an entry that another node has already returned.
    pub(super) fn add(&mut self, entry: &Entry, field: Option<&str>, at_ms: u64) {
        if Some(entry.id) <= self.last || ENTRIES_MAX <= self.read {
            return;
        }
        (self.last, self.read) = (Some(entry.id), self.read + 1);
        let is_watched = |(name, _): &&(_, _)| field.is_none_or(|field| *name == field);
        let fields: Vec<_> = entry.fields.iter().filter(is_watched).take(field.map_or(usize::MAX, |_| 1)).collect();
        if fields.is_empty() {
            return;
        }
        let text = fields.iter().flat_map(|(name, value)| [&b" "[..], &name[..], b"=", &value[..]]).flatten();
        let shown: Vec<u8> = text.skip(1).take(SHOWN_BYTES_MAX).copied().collect();
        let shown = String::from_utf8_lossy(&shown).into_owned();
        self.entries.push(Seen {
            id: entry.id,
            at_ms,
            value: hash(&fields),
            shown,
            counter: Counter::parse(&fields[0].1),
        });
    }
}

#[derive(Default)]
pub(in crate::chaos) struct Ledger(Mutex<BTreeMap<Values, Column>>);

impl Ledger {
    /// Reads from each node past its proxy, so that no fault of the network hides entries. Never returns unless it fails.
    pub(in crate::chaos) async fn watch(&self, cluster: &Cluster, watched: &[Values]) -> Error {
        let follow = async |node: &Node| {
            let client = match Client::connect(ClientOptions::new([node.ports.grpc.direct.to_string()])) {
                Ok(client) => client.with_freshness(Freshness::Local).with_deadline(READ_TIMEOUT),
                Err(error) => return error,
            };
            loop {
                // Another node has the entries if this one fails.
                join_all(watched.iter().map(|values| self.read(cluster, &client, values))).await;
                sleep(INTERVAL).await;
            }
        };
        futures::future::select_all(cluster.nodes.iter().map(|node| Box::pin(follow(node)))).await.0
    }

    async fn read(&self, cluster: &Cluster, client: &Client, values: &Values) -> Result<(), Error> {
        loop {
            let (last, read) = self.0.lock().get(values).map_or((None, 0), |column| (column.last, column.read));
            if ENTRIES_MAX <= read {
                return Ok(());
            }
            let page =
                client.range(Range::of(&values.stream).start(last.map_or(Bound::Unbounded, Bound::Excluded))).await?;
            let mut columns = self.0.lock();
            let column = columns.entry(values.clone()).or_default();
            page.entries.iter().for_each(|entry| column.add(entry, values.field.as_deref(), cluster.now_ms()));
            if !page.more {
                return Ok(());
            }
        }
    }

    /// Reads the rest after the program has ended.
    pub(super) async fn complete(&self, cluster: &Cluster, client: &Client, values: &Values) -> Result<Column, Error> {
        let added = match client.get_stream(&values.stream).await {
            Ok(stream) => {
                self.read(cluster, client, values).await?;
                Some(stream.entries_added)
            }
            Err(error) if error.reason() == Some(ErrorReason::StreamNotFound) => None,
            Err(error) => return Err(error),
        };
        let column = self.0.lock().get(values).cloned().unwrap_or_default();
        // If the program has deleted the stream, its last entries are unknown, so the check cannot pass.
        let missed = added.unwrap_or(0).checked_sub(column.read).unwrap_or(1);
        Ok(Column { missed, ..column })
    }
}
