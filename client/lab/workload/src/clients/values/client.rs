//! Sends requests, and records them as calls in the history of values.

use std::time::Duration;

use crate::clients::resp::{Reply, Request, RespClient};
use crate::clients::{Stage, Workload};
use crate::entropy::Rng;
use crate::history::Outcome;
use crate::history::values::{Key, KeyKind, ValueAction, ValueHistory, ValueOutcome};

/// Time limit of a call.
const DEADLINE: Duration = Duration::from_secs(5);
/// Latest time at which a call is abandoned.
const LEAVE_MAX_MS: u64 = 60;
/// Pause before a call of the last reader is repeated.
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// Calls of all clients after which they use the next keys.
const CALLS_PER_KEY: usize = 600;
/// Distance between unique values, which no series of increments reaches.
const VALUE_STEP: i64 = 1_000;

pub(super) struct Client {
    pub(super) rng: Rng,
    name: String,
    workload: Workload,
    resp: RespClient,
}

/// A request that runs `script`.
pub(super) fn eval(script: &str, keys_and_arguments: &str) -> Request {
    Request::of("EVAL").arg(script).and(keys_and_arguments)
}

pub(super) fn transaction(requests: impl IntoIterator<Item = Request>) -> Vec<Request> {
    [Request::of("MULTI")].into_iter().chain(requests).chain([Request::of("EXEC")]).collect()
}

/// The name of a key in requests.
pub(super) fn name(Key { kind, number }: Key) -> String {
    format!("{kind:?}:{number}")
}

impl Client {
    pub(super) fn new(workload: &Workload, name: String) -> Self {
        let rng = Rng::stream(workload.seed, &format!("values {name}"));
        let Workload { net, resp_addresses, marks, .. } = workload;
        let resp = RespClient::new(net.clone(), resp_addresses, rng.fork("resp"), DEADLINE, marks.clone());
        Self { rng, name, workload: workload.clone(), resp }
    }

    pub(super) fn history(&self) -> &ValueHistory {
        self.workload.history.values()
    }

    /// The key of this kind that clients use now.
    pub(super) fn key(&self, kind: KeyKind) -> Key {
        Key { kind, number: self.history().with_calls(|calls| calls.len() / CALLS_PER_KEY) as u64 }
    }

    /// A value that no other call uses.
    pub(super) fn unique(&self) -> i64 {
        self.history().next_number() as i64 * VALUE_STEP
    }

    pub(super) fn mark(&self, name: &'static str) {
        self.workload.marks.mark(name);
    }

    /// Sleeps between two calls. Returns false if the client must end.
    pub(super) async fn pause(&mut self) -> bool {
        let pause_ms = 1 + self.rng.below(self.workload.load.value_pause_max_ms.max(1));
        tokio::time::sleep(Duration::from_millis(pause_ms)).await;
        self.workload.stage() == Stage::Work
    }

    /// Makes a call, and returns the numbers in the reply to its last request. `None`: it has failed or was abandoned.
    pub(super) async fn call(&mut self, action: ValueAction, requests: Vec<Request>) -> Option<Vec<i64>> {
        let requests = [Request::of("SELECT 1")].into_iter().chain(requests).collect();
        self.send(action, requests, false).await
    }

    /// As [`Client::call`], on the connection of the previous call.
    pub(super) async fn continue_with(&mut self, action: ValueAction, requests: Vec<Request>) -> Option<Vec<i64>> {
        self.send(action, requests, true).await
    }

    /// Repeats a call until it succeeds. The driver limits the time.
    pub(super) async fn until_answered(&mut self, action: ValueAction, requests: Vec<Request>) {
        while self.call(action.clone(), requests.clone()).await.is_none() {
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    /// Receives the messages of a channel for `time`, or until the connection ends.
    pub(super) async fn subscribe(&mut self, channel: &str, time: Duration) {
        let position = self.history().made(&self.name, ValueAction::Subscribe);
        let mut received = Vec::new();
        for reply in self.resp.listen(Request::of("SUBSCRIBE").arg(channel), time).await {
            if matches!(&reply, Reply::Array(items) if items.first() == Some(&Reply::Bulk("message".into()))) {
                self.mark("message_received");
                received.extend(numbers(&reply).into_iter().flatten());
            }
        }
        self.history().answered(&self.name, position, ValueOutcome::Returned(received));
    }

    async fn send(&mut self, action: ValueAction, requests: Vec<Request>, continues: bool) -> Option<Vec<i64>> {
        let one_in = self.workload.load.leave_one_in;
        let leaves = self.workload.stage() == Stage::Work && 0 < one_in && self.rng.one_in(one_in);
        let time = if leaves { Duration::from_millis(self.rng.below(LEAVE_MAX_MS)) } else { 2 * DEADLINE };
        let position = self.history().made(&self.name, action);
        let outcome = match tokio::time::timeout(time, self.resp.request(requests, continues)).await {
            Ok(Ok(reply)) => {
                numbers(&reply).map_or(ValueOutcome::Invalid(format!("{reply:?}")), ValueOutcome::Returned)
            }
            Ok(Err(Outcome::NothingChanged { reason, text })) => match reason.as_str() {
                "" | "NO_LEADER" | "OVERLOADED" | "NOT_READY" | "DISK_FULL" => ValueOutcome::NothingChanged,
                _ if text.starts_with("EXECABORT") && text.contains("string exceeds") => {
                    self.mark("script_stopped");
                    ValueOutcome::NothingChanged
                }
                _ => ValueOutcome::Invalid(text),
            },
            _ => ValueOutcome::Unknown,
        };
        self.history().answered(&self.name, position, outcome.clone());
        if let ValueOutcome::Returned(numbers) = outcome { Some(numbers) } else { None }
    }
}

/// The numbers in a reply, without names and ids. `None`: it contains an error.
fn numbers(reply: &Reply) -> Option<Vec<i64>> {
    Some(match reply {
        Reply::Error(_) => return None,
        Reply::Nil => Vec::new(),
        Reply::Simple(_) => vec![1],
        Reply::Integer(number) => vec![*number],
        Reply::Bulk(bytes) => String::from_utf8_lossy(bytes).parse().into_iter().collect(),
        Reply::Array(items) => items.iter().map(numbers).collect::<Option<Vec<_>>>()?.concat(),
    })
}
