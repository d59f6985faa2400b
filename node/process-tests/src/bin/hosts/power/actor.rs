//! A client that works on one stream, one command at a time, and tracks its expected content.

use futures::TryStreamExt;
use millstream_client::{
    Append, Batch, Claim, Client, CreateGroup, DeleteEntries, EntryId, Error, ErrorReason, GroupPosition, ListPending,
    Nack, NackMode, OperationResult, Range, ReadGroup, Trim,
};
use millstream_process_tests::Outcome;
use millstream_workload::entropy::Rng;
use tokio::sync::watch;

use super::model::{CONSUMERS, Content, Length, Model, Op, Response, fields, pending, recognise};

const GROUP: &str = "workers";
/// Length to which each stream is trimmed. Entries of small streams are replaced all the time; large streams have
/// blocks that do not change.
const LENGTHS: [usize; 4] = [4_000, 2_000, 500, 20_000];
/// Largest number of entries that one command appends, by stream. The last stream fills checkpoints of many megabytes,
/// within which a store may reuse space.
const BATCHES: [u64; 4] = [40, 40, 40, 500];
/// Largest expected size of a read, in bytes. More might exceed the limit of a response.
const READ_BYTES_MAX: usize = 1_000_000;
/// Number of pending entries above which an actor only acknowledges.
const PENDING_MAX: usize = 1_500;

/// Sums over all actors.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Tally {
    /// Acknowledged commands.
    pub(crate) commands: u64,
    /// Entries of acknowledged appends.
    pub(crate) appended: u64,
    /// Commands with unknown outcome.
    pub(crate) unknown: u64,
}

/// Numbers of verified items.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Verified {
    pub(crate) entries: u64,
    pub(crate) pending: u64,
}

pub(crate) struct Actor {
    number: usize,
    stream: String,
    client: Client,
    model: Model,
    /// A command with unknown outcome.
    doubt: Option<Op>,
    rng: Rng,
    pub(crate) tally: Tally,
}

impl Actor {
    pub(crate) fn new(number: usize, client: Client, seed: u64) -> Self {
        let stream = format!("stream-{number}");
        let rng = Rng::stream(seed, &stream);
        Self { number, stream, client, model: Model::default(), doubt: None, rng, tally: Tally::default() }
    }

    /// Works until `stop` is set. The outcome of the command that is then in progress is unknown.
    pub(crate) async fn work(mut self, mut stop: watch::Receiver<bool>) -> Outcome<Self> {
        while !*stop.borrow() {
            let op = self.choose();
            let done = tokio::select! {
                done = self.perform(&op) => Some(done),
                _ = stop.wait_for(|stop| *stop) => None,
            };
            match done {
                Some(Ok(response)) => {
                    self.tally.commands += 1;
                    self.tally.appended += response.ids.len() as u64;
                    self.model.apply(&op, &response);
                }
                Some(Err(Failed::Wrong(problem))) => return Err(problem.into()),
                Some(Err(Failed::Call(error))) if error.has_no_side_effects() && error.is_retryable() => {}
                Some(Err(Failed::Call(Error::OutcomeUnknown { .. }))) | None => {
                    self.tally.unknown += 1;
                    self.doubt = Some(op);
                    break;
                }
                Some(Err(Failed::Call(error))) => return Err(format!("{}: {op:?}: {error}", self.stream).into()),
            }
        }
        Ok(self)
    }

    /// Ensures that a command with unknown outcome cannot be applied from now on, by applying a later command of the
    /// same session.
    pub(crate) async fn fence(&self) -> Outcome<()> {
        match self.client.create_consumer(&*self.stream, GROUP, "fence").await {
            Ok(_) | Err(Error::Refused { .. }) => Ok(()),
            Err(error) => Err(format!("{}: {error}", self.stream).into()),
        }
    }

    /// Compares what `client` reads with the expected content.
    pub(crate) async fn verify(&mut self, client: &Client) -> Outcome<Verified> {
        let found = self.find(client).await?;
        let doubt = self.doubt.take();
        self.model.settle(doubt.as_ref(), found.as_ref()).map_err(|problem| format!("{}: {problem}", self.stream))?;
        Ok(found.map_or(Verified::default(), |content| Verified {
            entries: content.entries.len() as u64,
            pending: content.pending.len() as u64,
        }))
    }

    async fn find(&self, client: &Client) -> Outcome<Option<Content>> {
        let stream = || self.stream.clone();
        let length = match client.get_stream(stream()).await {
            Ok(info) => info.length,
            Err(Error::Refused { reason: ErrorReason::StreamNotFound, .. }) => return Ok(None),
            Err(error) => return Err(error.into()),
        };
        let mut content = Content::default();
        let mut entries = std::pin::pin!(client.range_all(Range::of(stream())));
        while let Some(entry) = entries.try_next().await? {
            let kept = recognise(self.number, &entry).map_err(|problem| format!("{}: {problem}", self.stream))?;
            content.entries.push_back(kept);
        }
        if length != content.entries.len() as u64 {
            return Err(format!("{}: the length is {length}, not {}", self.stream, content.entries.len()).into());
        }
        let groups = client.list_groups_all(stream()).await?;
        let Some(group) = groups.iter().find(|group| group.group == GROUP) else {
            return Err(format!("{}: the group is missing", self.stream).into());
        };
        content.position = group.last_delivered_id;
        let mut listed = std::pin::pin!(client.list_pending_all(ListPending::of(stream(), GROUP)));
        while let Some(entry) = listed.try_next().await? {
            let (id, pending) = pending(&entry).map_err(|problem| format!("{}: {problem}", self.stream))?;
            content.pending.insert(id, pending);
        }
        if group.pending != content.pending.len() as u64 {
            let listed = content.pending.len();
            return Err(format!("{}: {} entries are pending, not {listed}", self.stream, group.pending).into());
        }
        Ok(Some(content))
    }

    /// Draws a command that is possible in the current state.
    fn choose(&mut self) -> Op {
        let rng = &mut self.rng;
        let Some(content) = &self.model.content else { return Op::Create };
        let consumer = rng.below(CONSUMERS.len() as u64) as usize;
        if PENDING_MAX < content.pending.len() {
            return Op::Ack { ids: content.pending.keys().copied().take(400).collect() };
        }
        let some_pending = |rng: &mut Rng, max: u64| -> Vec<EntryId> {
            let count = 1 + rng.below(max) as usize;
            let skip = rng.below(1 + content.pending.len() as u64) as usize;
            content.pending.keys().copied().skip(skip).take(count).collect()
        };
        let read = |count: usize| Op::Read { consumer, count: content.fitting(count, READ_BYTES_MAX) };
        let op = match rng.below(100) {
            0..45 => {
                let sizes = (0..1 + rng.below(BATCHES[self.number % BATCHES.len()]))
                    .map(|_| 20 + rng.below(2_000) as usize)
                    .collect();
                // Rarely a large entry, which the store keeps in pieces.
                let sizes = if rng.one_in(60) { vec![200_000 + rng.below(100_000) as usize] } else { sizes };
                let trim = Length { max: LENGTHS[self.number % LENGTHS.len()], exact: rng.one_in(2) };
                Op::Append { sizes, trim: Some(trim) }
            }
            45..65 => read(1 + rng.below(60) as usize),
            65..80 => Op::Ack { ids: some_pending(rng, 60) },
            80..86 => {
                let ids = some_pending(rng, 10);
                Op::Nack { ids, silent: rng.one_in(2) }
            }
            86..92 => {
                let ids = some_pending(rng, 10);
                let there = |id: &EntryId| {
                    let at = content.entries.binary_search_by_key(id, |kept| kept.id);
                    at.is_ok_and(|at| content.entries[at].size < READ_BYTES_MAX / 100)
                };
                Op::Claim { consumer, ids: ids.into_iter().filter(there).collect() }
            }
            92..99 => {
                let picked = (0..1 + rng.below(20)).filter_map(|_| {
                    content.entries.get(rng.below(content.entries.len().max(1) as u64) as usize).map(|kept| kept.id)
                });
                let mut ids: Vec<_> = picked.collect();
                ids.sort_unstable();
                ids.dedup();
                Op::Delete { ids }
            }
            _ if rng.one_in(8) => Op::DeleteStream,
            _ => read(500),
        };
        match &op {
            Op::Ack { ids } | Op::Nack { ids, .. } | Op::Claim { ids, .. } | Op::Delete { ids } if ids.is_empty() => {
                read(50)
            }
            _ => op,
        }
    }

    async fn perform(&self, op: &Op) -> Result<Response, Failed> {
        let client = &self.client;
        let stream = self.stream.as_str();
        let mut response = Response::default();
        match op {
            Op::Create => {
                let create = CreateGroup::new(stream, GROUP, GroupPosition::After(EntryId::MIN)).create_stream();
                client.create_group(create).await?;
            }
            Op::Append { sizes, trim } => self.append(sizes, *trim, &mut response).await?,
            Op::Read { consumer, count } => {
                let read = ReadGroup::new(GROUP, CONSUMERS[*consumer]).new_entries(stream).count(*count as u32);
                let delivered = client.read_group(read).await?;
                let entries = delivered.streams.iter().flat_map(|stream| &stream.entries);
                let (found, wanted): (Vec<_>, _) =
                    (entries.map(|entry| entry.entry.id).collect(), self.model.undelivered(*count));
                wrong_unless(stream, op, found == wanted, || format!("{found:?} was delivered, not {wanted:?}"))?;
            }
            Op::Ack { ids } => {
                let found = client.ack(stream, GROUP, ids.iter().copied()).await?.acknowledged;
                wrong_unless(stream, op, found == ids.len() as u64, || format!("{found} were acknowledged"))?;
            }
            Op::Nack { ids, silent } => {
                let mode = if *silent { NackMode::Silent } else { NackMode::Fail };
                let found = client.nack(Nack::new(stream, GROUP, ids.iter().copied()).mode(mode)).await?.released;
                wrong_unless(stream, op, found == ids.len() as u64, || format!("{found} were released"))?;
            }
            Op::Claim { consumer, ids } => {
                let claim = Claim::new(stream, GROUP, CONSUMERS[*consumer]).ids(ids.iter().copied());
                let found: Vec<_> = client.claim(claim).await?.entries.iter().map(|entry| entry.id).collect();
                wrong_unless(stream, op, found == *ids, || format!("{found:?} was claimed"))?;
            }
            Op::Delete { ids } => {
                let found = client.delete_entries(DeleteEntries::of(stream, ids.iter().copied())).await?.deleted;
                wrong_unless(stream, op, found == ids.len() as u64, || format!("{found} were removed"))?;
            }
            Op::DeleteStream => {
                let found = client.delete_stream(stream).await?.existed;
                wrong_unless(stream, op, found, || "there was none".to_owned())?;
            }
        }
        Ok(response)
    }

    async fn append(&self, sizes: &[usize], trim: Option<Length>, response: &mut Response) -> Result<(), Failed> {
        let mut batch = Batch::new();
        for (at, size) in sizes.iter().enumerate() {
            let mut append = Append::to(&*self.stream);
            for (name, value) in fields(self.number, self.model.next + at as u64, *size) {
                append = append.field(name, value);
            }
            if let Some(length) = trim.filter(|_| at + 1 == sizes.len()) {
                let trim = Trim::max_length(length.max as u64);
                append = append.trim(if length.exact { trim } else { trim.approximate() });
            }
            batch = batch.add(append);
        }
        for result in self.client.batch(batch).await?.results {
            if let OperationResult::Append(appended) = result? {
                response.ids.push(appended.id);
                response.trimmed += appended.trimmed as usize;
            }
        }
        let last = self.model.content.as_ref().and_then(|content| content.entries.back()).map(|kept| kept.id);
        let ids_grow = last.into_iter().chain(response.ids.iter().copied()).is_sorted_by(|left, right| left < right);
        let trimmed = trim.map_or(0, |length| self.model.trimmable(sizes.len(), length));
        let is_exact = trim.is_none_or(|length| length.exact);
        let is_right = response.ids.len() == sizes.len()
            && ids_grow
            && if is_exact { response.trimmed == trimmed } else { response.trimmed <= trimmed };
        let op = Op::Append { sizes: sizes.to_vec(), trim };
        wrong_unless(&self.stream, &op, is_right, || format!("{response:?} after {last:?}, {trimmed} to trim"))
    }
}

/// Why a command failed.
enum Failed {
    Call(Error),
    Wrong(String),
}

impl From<Error> for Failed {
    fn from(error: Error) -> Self {
        Self::Call(error)
    }
}

fn wrong_unless(stream: &str, op: &Op, is_right: bool, what: impl FnOnce() -> String) -> Result<(), Failed> {
    if is_right { Ok(()) } else { Err(Failed::Wrong(format!("{stream}: {op:?}: {}", what()))) }
}
