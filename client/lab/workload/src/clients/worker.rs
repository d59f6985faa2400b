//! A client of the workload. It makes calls and records them in the history.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use millstream_client::{Client, ClientOptions, Connector, Error};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::perform::{failed, perform};
use super::resp::RespClient;
use super::{Stage, Workload};
use crate::entropy::Rng;
use crate::history::{Action, Outcome, PIPELINE_SIGN, Put};

/// Deadline of calls, and the short deadline of some clients.
const DEADLINE: Duration = Duration::from_secs(10);
const SHORT_DEADLINE: Duration = Duration::from_millis(1_500);
/// Time limit of an append by an impatient client.
const IMPATIENT_DEADLINE: Duration = Duration::from_millis(300);
/// Longest pause between two calls during the drain.
const DRAIN_PAUSE_MAX: Duration = Duration::from_millis(40);
/// Interval of the regular pauses of all clients.
const REST_EVERY: Duration = Duration::from_secs(10);
/// Latest time at which a call is abandoned.
const LEAVE_MAX_MS: u64 = 60;

/// The result of a call, and the log index in its response.
pub(super) struct CallResult {
    pub outcome: Outcome,
    pub index: Option<u64>,
}

pub(super) struct Worker {
    pub name: String,
    pub rng: Rng,
    pub workload: Workload,
    client: Client,
    /// Set for a client that uses RESP for every action that RESP supports.
    resp: Option<RespClient>,
    sessions: bool,
    began: Instant,
    /// Number of entries created so far, which makes their content unique.
    serial: u64,
    /// Number of restarts.
    lives: u64,
}

impl Worker {
    /// `sessions`: whether the client opens sessions.
    pub(super) fn new(workload: &Workload, name: &str, sessions: bool) -> Result<Self, Error> {
        let mut rng = Rng::stream(workload.seed, name);
        let (client, resp) = connect_clients(workload, name, sessions, 0, &mut rng)?;
        let (name, workload) = (name.to_owned(), workload.clone());
        Ok(Self { name, rng, workload, client, resp, sessions, began: Instant::now(), serial: 0, lives: 0 })
    }

    /// A client with a short time limit, which uses RESP if `resp` is set.
    pub(super) fn impatient(workload: &Workload, name: &str, resp: bool) -> Result<Self, Error> {
        let mut worker = Self::new(workload, name, true)?;
        worker.client = worker.client.with_deadline(IMPATIENT_DEADLINE);
        let Workload { net, resp_addresses, marks, .. } = workload;
        let rng = worker.rng.fork("resp");
        worker.resp =
            resp.then(|| RespClient::new(net.clone(), resp_addresses, rng, IMPATIENT_DEADLINE, marks.clone()));
        Ok(worker)
    }

    /// A client that always uses RESP.
    pub(super) fn over_resp(workload: &Workload, name: &str) -> Result<Self, Error> {
        let mut worker = Self::new(workload, name, false)?;
        let Workload { net, resp_addresses, marks, .. } = workload;
        worker.resp =
            Some(RespClient::new(net.clone(), resp_addresses, worker.rng.fork("resp"), DEADLINE, marks.clone()));
        Ok(worker)
    }

    /// Starts as a new client, as after a restart of its process.
    pub(super) fn restart(&mut self) -> Result<(), Error> {
        self.lives += 1;
        let anew = connect_clients(&self.workload, &self.name, self.sessions, self.lives, &mut self.rng)?;
        (self.client, self.resp) = anew;
        Ok(())
    }

    /// Number of restarts.
    pub(super) fn lives(&self) -> u64 {
        self.lives
    }

    /// Makes a call and records it. Sometimes abandons it before the response.
    pub(super) async fn call(&mut self, action: Action) -> CallResult {
        self.until_resumed().await;
        let leaves = self.workload.load.leave_one_in;
        let leaves = self.stage() == Stage::Work && 0 < leaves && self.rng.one_in(leaves);
        let leaves_after = Duration::from_millis(self.rng.below(LEAVE_MAX_MS));
        let over_resp = self.resp.as_mut().and_then(|resp| Some((resp, RespClient::supported(&action)?)));
        let (resp, action) = match over_resp {
            Some((resp, action)) => (Some(resp), action),
            None => (None, action),
        };
        let call = self.workload.history.made(&self.name, action.clone());
        // With both kinds of key, a duplicate would not tell whether this call or an earlier one has appended the entry.
        let is_idempotent = match &action {
            Action::Append(put) => put.key.is_some(),
            Action::Batch { puts, .. } => puts.iter().any(|put| put.key.is_some()),
            _ => false,
        };
        let has_key = self.sessions && self.workload.load.has_plain_stubs && !is_idempotent;
        let keyed = has_key.then(|| self.client.with_request_key(format!("{call:?}")));
        let response = async {
            match resp {
                Some(resp) => Ok((None, resp.perform(&action).await)),
                None => perform(keyed.as_ref().unwrap_or(&self.client), &action).await,
            }
        };
        let response = match leaves {
            true => tokio::time::timeout(leaves_after, response).await.ok(),
            false => Some(response.await),
        };
        let (index, outcome) = match response {
            Some(Ok(result)) => result,
            Some(Err(error)) => (None, failed(&error)),
            None => (None, Outcome::Unknown("the client has left".into())),
        };
        self.workload.history.answered(call, index, outcome.clone());
        CallResult { outcome, index }
    }

    /// Sends actions that RESP supports as one pipeline, and records each as a call.
    pub(super) async fn pipeline(&mut self, actions: Vec<Action>) {
        self.until_resumed().await;
        let Some(resp) = &mut self.resp else { return };
        self.serial += 1;
        let (history, name) = (&self.workload.history, format!("{}{PIPELINE_SIGN}{}", self.name, self.serial));
        let calls: Vec<_> = actions.iter().map(|action| history.made(&name, action.clone())).collect();
        for (call, outcome) in calls.into_iter().zip(resp.perform_all(&actions).await) {
            history.answered(call, None, outcome);
        }
    }

    async fn until_resumed(&mut self) {
        while self.workload.is_suspended.load(Ordering::Relaxed) {
            tokio::time::sleep(DRAIN_PAUSE_MAX).await;
        }
    }

    /// An entry for `stream` with unique content.
    pub(super) fn put(&mut self, stream: &str) -> Put {
        self.serial += 1;
        // Mostly small; some entries are larger than a network packet or an HTTP/2 frame.
        let large = self.workload.load.large_one_in;
        let padding = match self.rng.below(20) {
            0 => self.rng.below(9_000),
            1 if 0 < large && self.rng.one_in((large / 20).max(1)) => 16_000 + self.rng.below(60_000),
            _ => self.rng.below(200),
        };
        let content = format!("{}/{}/{}", self.name, self.serial, "x".repeat(padding as usize)).into_bytes();
        Put { stream: stream.to_owned(), content, ..Put::default() }
    }

    /// Sleeps between two calls, and longer during a regular pause.
    pub(super) async fn pause(&mut self) {
        let load = &self.workload.load;
        let rest = Duration::from_millis(load.rest_ms);
        // Keeps the drain short.
        let pause_max =
            if self.stage() == Stage::Work { load.pause_max() } else { load.pause_max().min(DRAIN_PAUSE_MAX) };
        let pause = self.rng.duration(Duration::from_millis(1), pause_max);
        tokio::time::sleep(pause).await;
        let since = self.began.elapsed().as_millis() % REST_EVERY.as_millis();
        if self.stage() == Stage::Work && since < rest.as_millis() {
            tokio::time::sleep(rest).await;
        }
    }

    pub(super) fn stage(&self) -> Stage {
        self.workload.stage()
    }
}

/// A gRPC client with a random deadline, and a RESP client if the load selects this one.
fn connect_clients(
    workload: &Workload,
    name: &str,
    sessions: bool,
    life: u64,
    rng: &mut Rng,
) -> Result<(Client, Option<RespClient>), Error> {
    let numbers = Rng::stream(workload.seed, &format!("client {name} {life}"));
    let client = connect(&workload.net, workload.endpoints.clone(), numbers, sessions)?;
    let one_in = workload.load.hurry_one_in;
    let has_short_deadline = 0 < one_in && rng.one_in(one_in);
    let deadline = if has_short_deadline { SHORT_DEADLINE } else { DEADLINE };
    // A separate random stream, so that RESP clients do not change what other clients draw.
    let mut rng = Rng::stream(workload.seed, &format!("door {name} {life}"));
    let one_in = workload.load.resp_one_in;
    let resp = (0 < one_in && rng.one_in(one_in)).then(|| {
        let Workload { net, resp_addresses, marks, .. } = workload;
        RespClient::new(net.clone(), resp_addresses, rng, deadline, marks.clone())
    });
    Ok((client.with_deadline(deadline), resp))
}

/// A client that uses the network and the random numbers of the run.
pub(super) fn connect(
    net: &Arc<dyn Connector>,
    endpoints: Vec<String>,
    rng: Rng,
    sessions: bool,
) -> Result<Client, Error> {
    let rng = Mutex::new(rng);
    Client::connect(ClientOptions {
        connector: net.clone(),
        random: Arc::new(move || rng.lock().next_u64()),
        sessions,
        ..ClientOptions::new(endpoints)
    })
}

/// Repeats an attempt until it succeeds. The driver limits the time.
pub(super) async fn retry_until_ok<T>(attempt: impl AsyncFn() -> Result<T, Error>) -> T {
    loop {
        match attempt().await {
            Ok(value) => return value,
            Err(error) => tracing::debug!(%error, "again"),
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}
