//! Sessions and the records of the cluster and its nodes, around the model of streams: for complete logs.
//!
//! Written from the description of sessions in the protocol: a request is applied once and gets the same response
//! however often it is sent, until the client declares it finished (`completed_below`). An unknown, expired, finished
//! or too advanced request is refused.

use std::collections::{BTreeMap, BTreeSet};

use millstream_streams::limits::{
    ADDRESS_BYTES_MAX, CLUSTER_ID_BYTES_MAX, SESSION_IDLE_MS_MAX, SESSION_WINDOW, SESSIONS_MAX, USERS_MAX,
};
use millstream_streams::*;

use crate::Model;
use crate::outcome::{invalid, is_same_refusal, too_large};

/// The state that results from a log.
#[derive(Debug, Clone, Default)]
pub struct Cluster {
    pub model: Model,
    /// Open sessions, in the order in which they were opened.
    pub sessions: Vec<Session>,
    /// The commands and outcomes of requests with keys. They never expire, so a log must not repeat a key after minutes.
    pub keys: BTreeMap<(u64, u64), (Command, Outcome)>,
    pub cluster_id: Option<String>,
    /// The incarnation and addresses of each registered node.
    pub nodes: BTreeMap<u64, (u64, String, String)>,
    /// The voters and the archive that the cluster has had.
    pub expectations: Expectations,
    /// The prefixes that have a quota. The model has no sizes, so a log must reach no limit.
    pub quotas: BTreeSet<Blob>,
    /// Users by name.
    pub users: BTreeMap<String, User>,
    /// The log index of the last change of the users; 0: there was none.
    pub users_changed_at: u64,
    /// The log index of the last command.
    pub applied: u64,
}

#[derive(Debug, Clone)]
pub struct Session {
    /// The log index at which it was opened.
    pub id: u64,
    /// When its last request was applied.
    pub active_ms: u64,
    /// Requests with smaller numbers are finished.
    pub floor: u64,
    /// Commands and their outcomes, by sequence number.
    pub answered: BTreeMap<u64, (Command, Outcome)>,
}

/// Where an outcome came from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Done {
    /// The command was applied now, or refused for itself.
    Now,
    /// The session had recorded the outcome.
    Before,
    /// The session refused the request, or the permission for it was outdated.
    NotTaken,
}

impl Cluster {
    /// Applies a command and returns where its outcome came from, or an error if the state machine should have had a
    /// different outcome. `observed` is that outcome; `repeated`: whether it was reported as recorded.
    pub fn step(
        &mut self,
        index: u64,
        proposal: &Proposal,
        observed: &Outcome,
        repeated: bool,
    ) -> Result<Done, String> {
        self.model.begin(proposal);
        self.applied = index;
        let done = match proposal.request.and_then(|request| self.admit(request, &proposal.command)) {
            // The model has no segments. Moving them has no effect on it, and neither has an attempt that waits for one.
            _ if matches!(proposal.command, Command::Offload(_)) && !repeated => Done::Now,
            _ if matches!(observed, Err(Refusal::Offloaded(_))) => Done::NotTaken,
            Some(Ok(recorded)) => {
                if recorded != *observed {
                    return Err(format!("answered before: {recorded:?}\nobserved: {observed:?}"));
                }
                if let Ok(reply) = observed {
                    self.model.collect(&proposal.command, reply);
                }
                Done::Before
            }
            Some(Err(refusal)) => {
                if observed.as_ref() != Err(&refusal) {
                    return Err(format!("expected a refusal: {refusal:?}\nobserved: {observed:?}"));
                }
                Done::NotTaken
            }
            None if proposal.command.needs_permission() && proposal.users_at != self.users_changed_at => {
                let refusal = Refusal::UsersChanged { changed_at: self.users_changed_at };
                if observed.as_ref() != Err(&refusal) {
                    return Err(format!("expected a refusal: {refusal:?}\nobserved: {observed:?}"));
                }
                Done::NotTaken
            }
            None => {
                self.run(index, proposal, observed)?;
                self.record(proposal, observed);
                Done::Now
            }
        };
        if repeated != (done == Done::Before) {
            return Err(format!("expected: {done:?}, observed: repeated: {repeated}, {observed:?}"));
        }
        Ok(done)
    }

    /// The session's decision on the request; `None`: apply it.
    pub(crate) fn admit(&mut self, request: RequestId, command: &Command) -> Option<Result<Outcome, Refusal>> {
        let RequestId { session: id, sequence, completed_below } = request;
        if request.is_key() {
            let (asked, answer) = self.keys.get(&(id, sequence))?;
            return Some(if asked == command {
                Ok(answer.clone())
            } else {
                Err(Refusal::SequenceReused { sequence: 0 })
            });
        }
        let now_ms = self.model.clock_ms;
        let Some(session) = self.sessions.iter_mut().find(|session| session.id == id) else {
            return Some(Err(Refusal::SessionNotFound { session: id }));
        };
        session.active_ms = now_ms;
        session.floor = session.floor.max(completed_below);
        let floor = session.floor;
        session.answered.retain(|sequence, _| *sequence >= floor);
        if sequence < floor || sequence >= floor.saturating_add(SESSION_WINDOW) {
            return Some(Err(Refusal::SequenceOutOfWindow { sequence, floor }));
        }
        let (asked, answer) = session.answered.get(&sequence)?;
        let is_same = asked == command
            || command.declares_schedules() && asked.fingerprint() == command.fingerprint()
            || matches!(asked, Command::RecordRefusal(record) if record.fingerprint == command.fingerprint());
        Some(if is_same { Ok(answer.clone()) } else { Err(Refusal::SequenceReused { sequence }) })
    }

    /// Records an outcome, if the session is still open. An empty delivery and a blocking pop without an element are not
    /// recorded, since the caller continues to wait.
    fn record(&mut self, Proposal { request, command, .. }: &Proposal, outcome: &Outcome) {
        let Some(RequestId { session: id, sequence, .. }) = request else { return };
        let is_nothing = matches!(outcome, Ok(Reply::Delivered(delivered)) if delivered.streams.iter().all(|one| one.ids.is_empty()));
        let waits = matches!(command, Command::WriteValues(WriteValues { waits: true, .. }));
        let is_null = matches!(outcome, Ok(Reply::ValuesWritten(ValuesWritten(Datum::Null | Datum::NullArray))));
        let is_full = |outcome: &Outcome| matches!(outcome, Err(Refusal::StreamFull { .. }));
        let has_written = |outcome: &Outcome| outcome.as_ref().is_ok_and(|reply| !matches!(reply, Reply::Answer(_)));
        let is_refused_batch = matches!(outcome, Ok(Reply::Batched(Batched { results })) if results.iter().any(is_full) && !results.iter().any(has_written));
        let is_retried = RequestId::is_key_session(*id) && (is_full(outcome) || is_refused_batch);
        if is_nothing || is_retried || waits && is_null {
            return;
        }
        if RequestId::is_key_session(*id) {
            self.keys.insert((*id, *sequence), (command.clone(), outcome.clone()));
        } else if let Some(session) = self.sessions.iter_mut().find(|session| session.id == *id) {
            session.answered.insert(*sequence, (command.clone(), outcome.clone()));
        }
    }

    fn run(&mut self, index: u64, proposal: &Proposal, observed: &Outcome) -> Result<(), String> {
        let expected = match &proposal.command {
            Command::OpenSession(_) => Ok(self.open(index).into()),
            Command::CloseSession(CloseSession { session }) => {
                let before = self.sessions.len();
                self.sessions.retain(|open| open.id != *session);
                Ok(SessionClosed { existed: self.sessions.len() < before }.into())
            }
            Command::CreateCluster(CreateCluster { cluster_id, .. }) => self.create(cluster_id).map(Reply::from),
            Command::RegisterNode(command) => self.register(command).map(Reply::from),
            Command::FinishUpgrade(_) => Ok(UpgradeFinished {}.into()),
            Command::Pipeline(Pipeline { requests, request_ids: Some(ids) }) => {
                return self.share(index, proposal, requests, ids, observed);
            }
            Command::SetExpectations(SetExpectations { from, to }) => {
                let is_set = self.expectations == **from;
                if is_set {
                    self.expectations = Expectations::clone(to);
                }
                Ok(ExpectationsSet { is_set }.into())
            }
            Command::SetQuota(SetQuota { prefix, quota }) => {
                let existed = self.quotas.remove(prefix);
                if quota.is_some() {
                    self.quotas.insert(prefix.clone());
                }
                Ok(QuotaSet { existed }.into())
            }
            Command::RecordRefusal(RecordRefusal { request, outcome, .. }) => {
                let is_new = self.admit(*request, &proposal.command).is_none();
                if is_new {
                    let outcome = decode_outcome(outcome).map_err(|error| error.to_string())?;
                    self.record(&Proposal { request: Some(*request), ..proposal.clone() }, &outcome);
                }
                Ok(RefusalRecorded { is_new }.into())
            }
            Command::ChangeUsers(command) => self.change_users(index, command).map(Reply::from),
            Command::FireTimers(FireTimers { timers, .. }) if timers.contains(&Timer::Sessions) => {
                let mut observed = observed.clone();
                if let Ok(Reply::TimersFired(fired)) = &mut observed {
                    let (expected, closed) = (self.close_expired(), std::mem::take(&mut fired.sessions));
                    if expected != closed {
                        return Err(format!("expected {expected} expired sessions, observed {closed}"));
                    }
                }
                return self.model.judge(index, &proposal.command, &observed);
            }
            command => return self.model.judge(index, command, observed),
        };
        let is_same = match (&expected, observed) {
            (Err(expected), Err(observed)) => is_same_refusal(expected, observed),
            _ => expected == *observed,
        };
        if is_same { Ok(()) } else { Err(format!("expected: {expected:?}\nobserved: {observed:?}")) }
    }

    /// Each read has the outcome that it would have alone, unless it is left for an entry of its own.
    fn share(
        &mut self,
        index: u64,
        proposal: &Proposal,
        reads: &[Command],
        ids: &[Option<RequestId>],
        observed: &Outcome,
    ) -> Result<(), String> {
        let results = match observed {
            Ok(Reply::Pipelined(Pipelined { results })) if results.len() == reads.len() => results,
            _ => return Err(format!("each read needs an outcome: {observed:?}")),
        };
        let mut payloads = Vec::new();
        for ((read, &request), result) in reads.iter().zip(ids).zip(results) {
            if *result == Err(Refusal::Outdated) {
                request.and_then(|request| self.admit(request, read));
                continue;
            }
            self.step(index, &Proposal { request, command: read.clone(), ..*proposal }, result, false)?;
            payloads.append(&mut self.model.payloads);
        }
        self.model.payloads = payloads;
        Ok(())
    }

    /// Closes the oldest expired sessions, and returns their number.
    fn close_expired(&mut self) -> u64 {
        let is_expired = |session: &&Session| self.model.clock_ms - session.active_ms > SESSION_IDLE_MS_MAX;
        let mut expired: Vec<_> = self.sessions.iter().filter(is_expired).map(|it| (it.active_ms, it.id)).collect();
        expired.sort_unstable();
        expired.truncate(limits::SESSION_EXPIRIES_MAX as usize);
        self.sessions.retain(|session| !expired.contains(&(session.active_ms, session.id)));
        expired.len() as u64
    }

    /// Closes expired sessions, and the one that was idle longest if there are too many.
    fn open(&mut self, index: u64) -> SessionOpened {
        let now_ms = self.model.clock_ms;
        self.sessions.retain(|session| now_ms - session.active_ms <= SESSION_IDLE_MS_MAX);
        if self.sessions.len() >= SESSIONS_MAX {
            let oldest = self.sessions.iter().map(|session| (session.active_ms, session.id)).min();
            self.sessions.retain(|session| Some((session.active_ms, session.id)) != oldest);
        }
        self.sessions.push(Session { id: index, active_ms: now_ms, floor: 1, answered: BTreeMap::new() });
        SessionOpened { session: index }
    }

    /// Only the first id has an effect.
    fn create(&mut self, cluster_id: &str) -> Result<ClusterCreated, Refusal> {
        if cluster_id.is_empty() {
            return Err(invalid());
        }
        if cluster_id.len() > CLUSTER_ID_BYTES_MAX {
            return Err(too_large(CLUSTER_ID_BYTES_MAX as u64));
        }
        let kept = self.cluster_id.get_or_insert_with(|| cluster_id.to_owned());
        Ok(ClusterCreated { cluster_id: kept.clone() })
    }

    /// A node id belongs to the data directory that registered it first.
    fn register(&mut self, command: &RegisterNode) -> Result<NodeRegistered, Refusal> {
        let RegisterNode { node_id, incarnation, peer_address, client_address } = command.clone();
        if peer_address.len().max(client_address.len()) > ADDRESS_BYTES_MAX {
            return Err(too_large(ADDRESS_BYTES_MAX as u64));
        }
        if self.nodes.get(&node_id).is_some_and(|(known, ..)| *known != incarnation) {
            return Err(Refusal::NodeIncarnationMismatch { node_id });
        }
        self.nodes.insert(node_id, (incarnation, peer_address, client_address));
        Ok(NodeRegistered {})
    }

    /// The users of the command are valid: the node checks them before.
    fn change_users(&mut self, index: u64, ChangeUsers { set, delete }: &ChangeUsers) -> Result<UsersChanged, Refusal> {
        let mut users = self.users.clone();
        users.retain(|name, _| !delete.contains(name));
        let deleted = (self.users.len() - users.len()) as u64;
        users.extend(set.iter().map(|user| (user.name.clone(), user.clone())));
        if users.len() > USERS_MAX {
            return Err(too_large(USERS_MAX as u64));
        }
        if deleted > 0 || !set.is_empty() {
            self.users_changed_at = index;
        }
        self.users = users;
        Ok(UsersChanged { deleted })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The state machine and the model.
    #[derive(Default)]
    struct Pair {
        core: State,
        cluster: Cluster,
        index: u64,
        users_at: u64,
        outcome: Option<Outcome>,
    }

    impl Pair {
        fn apply(&mut self, at_ms: u64, request: Option<(u64, u64, u64)>, command: impl Into<Command>) -> Done {
            self.index += 1;
            let request =
                request.map(|(session, sequence, completed_below)| RequestId { session, sequence, completed_below });
            let (command, users_at) = (command.into(), self.users_at);
            let proposal = Proposal { at_ms, request, command, bytes_max: 0, users_at };
            let applied = self.core.apply(self.index, &proposal.encode(), &NoBlocks, false).unwrap();
            let done = self.cluster.step(self.index, &proposal, &applied.outcome, applied.repeated).unwrap();
            self.outcome = Some(applied.outcome);
            done
        }
    }

    fn append() -> Command {
        let fields = Fields::from_pairs([("a", "b")]).unwrap();
        let stream = StreamName::new("orders").unwrap();
        Append {
            stream,
            fields,
            id: NewId::Auto,
            no_create: false,
            trim: None,
            idempotency: None,
            defaults: None,
            if_key_last_id: None,
        }
        .into()
    }

    #[test]
    fn sessions_are_as_in_the_core() {
        let mut pair = Pair::default();
        pair.apply(1, None, CreateCluster { cluster_id: "c".into(), version: levels::Version::NEWEST });
        pair.apply(2, None, OpenSession::default());
        assert_eq!(pair.outcome, Some(Ok(SessionOpened { session: 2 }.into())));
        assert_eq!(pair.apply(3, Some((2, 1, 1)), append()), Done::Now);
        assert_eq!(pair.apply(4, Some((2, 1, 1)), append()), Done::Before);
        assert_eq!(pair.apply(5, Some((2, 1, 1)), DeleteAll { db: None }), Done::NotTaken, "another command");
        assert_eq!(pair.apply(6, Some((2, 9, 4)), append()), Done::Now);
        assert_eq!(pair.apply(7, Some((2, 3, 1)), append()), Done::NotTaken, "finished");
        assert_eq!(pair.apply(8, Some((2, 4 + SESSION_WINDOW, 1)), append()), Done::NotTaken, "too far ahead");
        assert_eq!(pair.apply(9, Some((7, 1, 1)), append()), Done::NotTaken, "unknown");
        pair.apply(10 + 2 * SESSION_IDLE_MS_MAX, None, OpenSession::default());
        assert_eq!(pair.apply(11, Some((2, 9, 4)), append()), Done::NotTaken, "expired");
        pair.apply(12, Some((10, 1, 1)), CloseSession { session: 10 });
        assert_eq!(pair.apply(13, Some((10, 1, 1)), CloseSession { session: 10 }), Done::NotTaken, "closed");
        assert_eq!(pair.core.nodes().count(), 0);
        let register = |incarnation| {
            let (peer_address, client_address) = ("a".into(), "b".into());
            RegisterNode { node_id: 1, incarnation, peer_address, client_address }
        };
        pair.apply(14, None, register(5));
        pair.apply(15, None, register(6));
        assert!(pair.outcome.is_some_and(|outcome| outcome.is_err()));
    }

    #[test]
    fn outdated_permissions_are_refused_as_in_the_core() {
        let mut pair = Pair::default();
        let user = |name: &str| User {
            name: name.to_owned(),
            enabled: true,
            no_password: false,
            passwords: vec![PasswordHash([7; 32])],
            commands: "-@all +xadd".to_owned(),
            patterns: vec![StreamPattern { pattern: "a*".to_owned(), read: false, write: true }],
            channels: None,
            limits: None,
        };
        pair.apply(1, None, OpenSession::default());
        let change = |set: &[&str], delete: &[&str]| ChangeUsers {
            set: set.iter().map(|name| user(name)).collect(),
            delete: delete.iter().map(|name| (*name).to_owned()).collect(),
        };
        assert_eq!(pair.apply(2, None, change(&["alice", "bob"], &[])), Done::Now);
        assert_eq!(pair.apply(3, Some((1, 1, 1)), append()), Done::NotTaken);
        assert_eq!(pair.outcome, Some(Err(Refusal::UsersChanged { changed_at: 2 })));
        assert_eq!(pair.apply(4, None, OpenSession::default()), Done::Now, "needs no permission");
        pair.users_at = 2;
        assert_eq!(pair.apply(5, Some((1, 1, 1)), append()), Done::Now, "the refusal was not recorded");
        assert_eq!(pair.apply(6, None, change(&[], &["nobody"])), Done::Now);
        assert_eq!(pair.apply(7, None, change(&["alice"], &["bob"])), Done::Now, "nothing had changed");
        assert_eq!(pair.outcome, Some(Ok(UsersChanged { deleted: 1 }.into())));
        assert_eq!(pair.apply(8, Some((1, 1, 1)), append()), Done::Before, "recorded, so it was permitted");
        assert_eq!((pair.core.users_changed_at(), pair.cluster.users_changed_at), (7, 7));
        let users: Vec<_> = pair.core.users().map(|record| (record.user.name.as_str(), record.created_at)).collect();
        assert_eq!(users, [("alice", 2)]);
    }

    #[test]
    fn another_outcome_is_noticed() {
        let mut cluster = Cluster::default();
        let proposal =
            Proposal { at_ms: 1, request: None, command: OpenSession::default().into(), bytes_max: 0, users_at: 0 };
        assert!(cluster.step(5, &proposal, &Ok(SessionOpened { session: 4 }.into()), false).is_err());
        let request = Some(RequestId { session: 5, sequence: 1, completed_below: 1 });
        let proposal = Proposal { at_ms: 1, request, command: append(), bytes_max: 0, users_at: 0 };
        let outcome = |ms| Ok(Appended { id: EntryId::new(ms, 0), trimmed: 0, duplicate: false }.into());
        assert_eq!(cluster.clone().step(6, &proposal, &outcome(1), false), Ok(Done::Now));
        assert!(cluster.clone().step(6, &proposal, &outcome(2), false).is_err());
        assert!(cluster.clone().step(6, &proposal, &outcome(1), true).is_err(), "nothing was there to repeat");
        cluster.step(6, &proposal, &outcome(1), false).unwrap();
        assert!(cluster.clone().step(7, &proposal, &outcome(1), false).is_err(), "not said to be a repeat");
        assert!(cluster.clone().step(7, &proposal, &outcome(2), true).is_err(), "done twice");
        assert_eq!(cluster.step(7, &proposal, &outcome(1), true), Ok(Done::Before));
    }
}
