//! Generates valid histories: random clients execute commands on the core itself, one log entry after the other. Responses
//! are delayed, lost, or come from a repeat.

use bytes::Bytes;
use millstream_streams::{
    Ack, Append, AutoClaim, Batch, BatchMode, Command, ConsumerName, CreateGroup, DeleteEntries, EntryId, Fields,
    FinishUpgrade, GroupName, GroupPosition, GroupRead, GroupReadFrom, Nack, NackMode, NewId, NoBlocks, OpenSession,
    Proposal, RangeQuery, ReadGroup, References, Removal, Reply, RequestId, State, StreamName, levels,
};

use crate::checks::Evidence;
use crate::entropy::Rng;
use crate::history::{Action, After, Call, Entry, Fresh, Mode, Outcome, Placed, Put, Removed, Response};
use crate::witness::canonical::{content, seen_id, seen_ids};
use crate::witness::log::{Applied, Committed};
use crate::witness::states::States;

pub(super) const STREAMS: [&str; 2] = ["hot", "cold"];
const GROUP: &str = "workers";
const CLIENTS: u64 = 5;

/// A valid history, and the core's final state.
pub(super) struct Generated {
    pub(super) core: State,
    pub(super) log: Committed,
    pub(super) states: States,
    pub(super) evidence: Evidence,
}

/// A client with its session and its current call.
struct Caller {
    name: String,
    session: Option<u64>,
    sequence: u64,
    /// The index of the call, its command, and the log entries with it.
    under_way: Option<(usize, Option<Command>, Vec<u64>)>,
}

struct Generator {
    rng: Rng,
    history: Generated,
    moment: u64,
    serial: u64,
    at_ms: u64,
    /// The last applied entry and its payloads.
    last: Option<(Applied, Vec<Option<millstream_streams::Entry>>)>,
}

pub(super) fn stream(name: &str) -> StreamName {
    StreamName::new(name).expect("a name")
}

pub(super) fn group() -> GroupName {
    GroupName::new(GROUP).expect("a name")
}

pub(super) fn append(put: &Put) -> Append {
    let fields = Fields::from_pairs([(b"content", &put.content[..])]).expect("small");
    Append {
        stream: stream(&put.stream),
        id: NewId::Auto,
        fields,
        no_create: false,
        trim: None,
        idempotency: None,
        defaults: None,
        if_key_last_id: None,
    }
}

impl Generator {
    /// Applies a command on all nodes.
    fn apply(&mut self, request: Option<RequestId>, command: Command) -> u64 {
        self.at_ms += self.rng.below(20);
        let proposal = Proposal { at_ms: self.at_ms, request, command, bytes_max: 0, users_at: 0 }.encode();
        self.apply_bytes(proposal)
    }

    fn apply_bytes(&mut self, proposal: Bytes) -> u64 {
        let Generated { core, log, states, .. } = &mut self.history;
        let index = log.last().map_or(0, |last| last + 1);
        let mut applied = Applied { term: 1, proposal, outcome: None, repeated: false };
        let mut entries = Vec::new();
        if !applied.proposal.is_empty() {
            let done = core.apply(index, &applied.proposal, &NoBlocks, true).expect("decodes");
            (applied.outcome, applied.repeated, entries) = (Some(done.outcome), done.repeated, done.entries);
        }
        for node in ["n1", "n2", "n3"] {
            log.applied(node, index, &applied).expect("all do the same");
        }
        states.grew(applied.proposal.len());
        if self.rng.one_in(20) {
            states.observe("n1", index, core, &NoBlocks).expect("only one");
        }
        self.last = Some((applied, entries));
        index
    }

    fn put(&mut self, stream: &str) -> Put {
        self.serial += 1;
        Put { stream: stream.into(), content: format!("entry {}", self.serial).into(), ..Put::default() }
    }

    fn ids(&self, stream_name: &str) -> Vec<EntryId> {
        let (start, end) = (EntryId::MIN, EntryId::MAX);
        let query = RangeQuery { stream: stream(stream_name), start, end, reverse: false, count: 1_000, key: None };
        let page = self.history.core.range(&query).run(&NoBlocks, usize::MAX).expect("in memory");
        page.entries.iter().map(|entry| entry.id).collect()
    }

    /// Draws an action and its command; `None` for a query.
    fn action(&mut self, client: &str) -> (Action, Option<Command>) {
        let name = STREAMS[self.rng.below(2) as usize];
        let consumer = ConsumerName::new(client).expect("a name");
        let group_name = || (name.to_owned(), GROUP.to_owned());
        let ids = self.ids(name);
        let few: Vec<EntryId> = ids.iter().copied().filter(|_| self.rng.one_in(4)).take(5).collect();
        let seen = seen_ids(&few);
        let (stream, group) = (stream(name), group());
        match self.rng.below(12) {
            0 => {
                let puts = vec![self.put(name), self.put("hot")];
                let is_refused = self.rng.one_in(3);
                let mut operations: Vec<Command> = puts.iter().map(|put| append(put).into()).collect();
                if is_refused {
                    let refused = Append { no_create: true, ..append(&self.put("nowhere")) };
                    operations.push(refused.into());
                }
                let (mode, core_mode) = match self.rng.one_in(2) {
                    true => (Mode::AllOrNothing, BatchMode::AllOrNothing),
                    false => (Mode::Continue, BatchMode::ContinueOnError),
                };
                let command = Batch { operations, guards: Vec::new(), mode: core_mode };
                (Action::Batch { puts, mode, guard: None, is_refused }, Some(command.into()))
            }
            1 | 2 => {
                let read = GroupRead { stream, from: GroupReadFrom::New };
                let command = ReadGroup {
                    group,
                    consumer,
                    streams: vec![read],
                    count: 3,
                    no_ack: false,
                    bytes_max: 0,
                    total_max: 0,
                    claim_min_idle_ms: None,
                    is_continuation: false,
                };
                let action = Action::ReadGroup { group: group_name(), consumer: client.into(), count: 3, wait_ms: 0 };
                (action, Some(command.into()))
            }
            3 if !few.is_empty() => {
                (Action::Ack { group: group_name(), ids: seen }, Some(Ack { stream, group, ids: few }.into()))
            }
            4 if !few.is_empty() => {
                let (mode, delivery_count, force, skip_released) = (NackMode::Silent, None, false, false);
                let command =
                    Nack { stream, group, ids: few, mode, delivery_count, force, skip_released, consumer: None };
                (Action::Nack { group: group_name(), ids: seen }, Some(command.into()))
            }
            5 if !few.is_empty() => {
                let command = DeleteEntries { stream, ids: few, references: References::Acked };
                (Action::Delete { stream: name.into(), ids: seen }, Some(command.into()))
            }
            6 => {
                let (start, count) = (EntryId::MIN, 4);
                let command = AutoClaim { stream, group, consumer, min_idle_ms: 30, start, count, ids_only: false };
                let (group, consumer) = (group_name(), client.into());
                (Action::AutoClaim { group, consumer, idle_min_ms: 30, count: 4 }, Some(command.into()))
            }
            7 => {
                let command = CreateGroup {
                    stream,
                    group,
                    position: GroupPosition::End,
                    create_stream: true,
                    entries_read: None,
                    defaults: None,
                };
                (Action::CreateGroup { group: group_name(), after: After::Arrival }, Some(command.into()))
            }
            8 => {
                let beyond = few.first().copied().map(seen_id);
                let (reverse, fresh) = (self.rng.one_in(2), Fresh::Linearizable);
                (Action::Range { stream: name.into(), reverse, beyond, count: 1_000, fresh }, None)
            }
            9 => (Action::Describe { stream: name.into() }, None),
            10 => (Action::CountPending { group: group_name() }, None),
            _ => {
                let put = self.put(name);
                (Action::Append(put.clone()), Some(append(&put).into()))
            }
        }
    }

    /// The response to a query in the current state.
    fn response(&self, action: &Action) -> Outcome {
        let core = &self.history.core;
        match action {
            Action::Range { stream: name, reverse, beyond, .. } => {
                let inside = |id: EntryId| match beyond {
                    None => true,
                    Some(bound) if *reverse => seen_id(id) < *bound,
                    Some(bound) => *bound < seen_id(id),
                };
                let (start, end) = (EntryId::MIN, EntryId::MAX);
                let query = RangeQuery { stream: stream(name), start, end, reverse: *reverse, count: 1_000, key: None };
                let page = core.range(&query).run(&NoBlocks, usize::MAX).expect("in memory");
                let entries = page.entries.iter().filter(|entry| inside(entry.id)).map(entry);
                Outcome::Read { entries: entries.collect(), more: false }
            }
            Action::Describe { stream: name } => match core.stream_info(&stream(name)) {
                Ok(info) => Outcome::Described {
                    length: info.length,
                    last_id: seen_id(info.last_id),
                    added: info.entries_added,
                    last_change: info.last_change_index,
                },
                Err(refusal) => nothing(&refusal),
            },
            Action::CountPending { group: (name, _) } => match core.pending_summary(&stream(name), &group()) {
                Ok(summary) => {
                    let consumers = summary.consumers.iter();
                    let consumers = consumers.map(|one| (one.consumer.as_str().to_owned(), one.count)).collect();
                    Outcome::PendingCount { count: summary.count, consumers }
                }
                Err(refusal) => nothing(&refusal),
            },
            _ => unreachable!("a question"),
        }
    }
}

fn nothing(refusal: &millstream_streams::Refusal) -> Outcome {
    Outcome::NothingChanged { reason: "REFUSED".into(), text: refusal.to_string() }
}

fn entry(entry: &millstream_streams::Entry) -> Entry {
    Entry { id: seen_id(entry.id), content: content(&entry.fields) }
}

/// The outcome that a client receives for a log entry.
fn outcome_for(applied: &Applied, payloads: &[Option<millstream_streams::Entry>]) -> Outcome {
    let reply = match applied.outcome.as_ref().expect("a command") {
        Ok(reply) => reply,
        Err(refusal) => return nothing(refusal),
    };
    let placed = |reply: &Reply| match reply {
        Reply::Appended(appended) => Placed::At { id: seen_id(appended.id), trimmed: appended.trimmed },
        other => Placed::Refused(format!("{other:?}")),
    };
    let entries = || payloads.iter().flatten().map(entry).collect();
    match reply {
        Reply::Appended(_) => Outcome::Appended(vec![placed(reply)]),
        Reply::Batched(batched) => Outcome::Appended(
            batched
                .results
                .iter()
                .take(2)
                .map(|result| match result {
                    Ok(reply) => placed(reply),
                    Err(refusal) => Placed::Refused(refusal.to_string()),
                })
                .collect(),
        ),
        Reply::Delivered(delivered) => {
            let ids = delivered.streams.iter().flat_map(|one| &one.ids).zip(payloads);
            let deleted = ids.filter(|(_, payload)| payload.is_none()).map(|(id, _)| seen_id(*id));
            Outcome::Delivered { entries: entries(), deleted: deleted.collect() }
        }
        Reply::AutoClaimed(claimed) => Outcome::Delivered { entries: entries(), deleted: seen_ids(&claimed.deleted) },
        Reply::Acked(acked) => Outcome::Acknowledged(acked.acknowledged),
        Reply::Nacked(nacked) => Outcome::Released(nacked.released),
        Reply::EntriesDeleted(deleted) => Outcome::Removed(
            deleted
                .results
                .iter()
                .map(|removal| match removal {
                    Removal::Deleted => Removed::Deleted,
                    Removal::NotFound => Removed::NotFound,
                    Removal::Referenced => Removed::Referenced,
                })
                .collect(),
        ),
        _ => Outcome::Done(true),
    }
}

/// Generates a history with this number of steps.
pub(super) fn make(seed: u64, steps: u64) -> Generated {
    let history = Generated {
        core: State::before_first_entry(),
        log: Committed::default(),
        states: States::default(),
        evidence: Evidence::default(),
    };
    let rng = Rng::stream(seed, "history");
    let mut generator = Generator { rng, history, moment: 0, serial: 0, at_ms: 1_000, last: None };
    generator.apply_bytes(Bytes::new());
    generator.apply(None, FinishUpgrade { version: levels::Version::NEWEST }.into());
    let mut callers: Vec<_> = (1..=CLIENTS)
        .map(|number| {
            let session = (number % 2 == 1).then(|| generator.apply(None, OpenSession::default().into()));
            Caller { name: format!("c{number}"), session, sequence: 0, under_way: None }
        })
        .collect();
    for step in 0..steps + 3 * CLIENTS {
        let caller = match step < steps {
            true => generator.rng.below(CLIENTS),
            // In the end all clients get a response.
            false => step % CLIENTS,
        };
        let caller = &mut callers[caller as usize];
        let Some((number, command, mut entries)) = caller.under_way.take() else {
            if step < steps {
                let (action, command) = generator.action(&caller.name);
                generator.moment += 1;
                let (client, made) = (caller.name.clone(), generator.moment);
                generator.history.evidence.calls.push(Call { client, made, made_ms: made, action, response: None });
                caller.sequence += 1;
                caller.under_way = Some((generator.history.evidence.calls.len() - 1, command, Vec::new()));
            }
            continue;
        };
        let request = caller.session.map(|session| RequestId {
            session,
            sequence: caller.sequence,
            completed_below: caller.sequence,
        });
        if let Some(command) = &command {
            // Some commands are repeated, and some are never applied.
            let repeats = entries.len() < 2 && request.is_some() && generator.rng.one_in(5);
            if entries.is_empty() || repeats {
                if entries.is_empty() && generator.rng.one_in(15) {
                    response(&mut generator, number, None, Outcome::Unknown("lost on its way".into()));
                    continue;
                }
                entries.push(generator.apply(request, command.clone()));
                let late = generator.rng.one_in(2);
                if late {
                    let (applied, payloads) = generator.last.clone().expect("just applied");
                    let at = entries.last().copied();
                    settle(&mut generator, number, at, &applied, &payloads);
                } else {
                    caller.under_way = Some((number, Some(command.clone()), entries));
                }
                continue;
            }
            // No response: the core's current state may already contain later commands.
            response(&mut generator, number, None, Outcome::Unknown("the answer was lost".into()));
            continue;
        }
        let action = generator.history.evidence.calls[number].action.clone();
        let outcome = generator.response(&action);
        let index = matches!(action, Action::Range { .. }).then(|| generator.history.log.last()).flatten();
        response(&mut generator, number, index, outcome);
    }
    generator.history
}

fn settle(
    generator: &mut Generator,
    call: usize,
    index: Option<u64>,
    applied: &Applied,
    payloads: &[Option<millstream_streams::Entry>],
) {
    let outcome = outcome_for(applied, payloads);
    // Responses to refusals and empty deliveries contain no index.
    let names = !outcome.had_no_effect();
    response(generator, call, index.filter(|_| names), outcome);
}

fn response(generator: &mut Generator, call: usize, index: Option<u64>, outcome: Outcome) {
    generator.moment += 1;
    let moment = generator.moment;
    generator.history.evidence.calls[call].response = Some(Response { moment, ms: moment, index, outcome });
}
