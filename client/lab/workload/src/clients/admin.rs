//! An operator, who changes members and users, transfers leadership and makes backups. The driver gives the orders, and a task on
//! the clients' host carries them out.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use millstream_client::proto::admin::{FinalizeDeletionsRequest, GetDeletionsRequest};
use millstream_client::proto::{DeleteQuotaRequest, Quota, SetQuotaRequest};
use millstream_client::{Append, Client, Connector, Error};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;

use super::HOT;
use super::perform::{failed, perform};
use super::resp::{self, Request, RespClient};
use super::worker::connect;
use crate::entropy::Rng;
use crate::history::{Action, Fresh, History, Outcome, Put};
use crate::marks::Marks;

/// Time limit for a call.
const DEADLINE: Duration = Duration::from_secs(10);
/// Time limit for learners to catch up before they become voters.
const CATCH_UP: Duration = Duration::from_secs(10);

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Order {
    /// Adds a node that was started with `--join`.
    AddLearner {
        id: u64,
        /// Peer address.
        address: String,
    },
    /// Adds and removes voters.
    ChangeVoters {
        add: Vec<u64>,
        remove: Vec<u64>,
    },
    Transfer {
        to: u64,
    },
    Backup,
    /// Makes a backup on this node, which writes a checkpoint for it.
    BackupAt {
        endpoint: String,
    },
    /// Appends to a stream that no client uses, and deletes it.
    WriteAndDelete,
    FinalizeDeletions,
    /// Fails unless all nodes have made the deletions final.
    CheckDeletions,
    /// Deletes the quota for a prefix and sets [a new one](Order::large_quota), which counts the keys again.
    RenewQuota(&'static str),
    /// Sets a quota that any key with this prefix reaches.
    SetSmallestQuota(&'static str),
    /// Sends a Redis request in database 1. Its keys must be unknown to the clients of values.
    Redis(&'static str),
    /// Changes a user by rules of ACL SETUSER.
    SetUser {
        name: String,
        rules: Vec<String>,
    },
    /// Reads the newest entry of the hot stream linearizably, through this node only. The call is part of the history.
    ReadAt {
        endpoint: String,
    },
    /// Appends to the hot stream through this node only. Uses no session, so that the call is a single log entry. The call
    /// is part of the history.
    AppendAt {
        endpoint: String,
    },
}

impl Order {
    /// The stream of [`Order::WriteAndDelete`]. Its calls are not in the history.
    pub const TEMPORARY_STREAM: &str = "temporary";

    /// A quota that the clients never reach.
    pub fn large_quota(prefix: &'static str) -> SetQuotaRequest {
        let quota = Quota { max_bytes: Some(1 << 40), ..Quota::default() };
        SetQuotaRequest { prefix: prefix.into(), quota: Some(quota), request: None }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OrderResult {
    /// The members, and whether each is a voter.
    Members(BTreeMap<u64, bool>),
    /// The term of the new leader.
    Leads(u64),
    Backup {
        /// The backup contains all entries up to this log index.
        log_index: u64,
        bytes: Vec<u8>,
    },
    /// Number of entries returned.
    Read(usize),
    Appended,
    UserSet,
    Done,
}

/// The driver's handle of the operator. Cheap to clone.
#[derive(Clone)]
pub struct Admin {
    net: Arc<dyn Connector>,
    endpoints: Vec<String>,
    seed: u64,
    history: History,
    desk: Arc<Mutex<Desk>>,
    order_added: Arc<Notify>,
}

#[derive(Default)]
struct Desk {
    count: u64,
    to_do: Vec<(u64, Order)>,
    results: BTreeMap<u64, Result<OrderResult, String>>,
}

impl Admin {
    pub fn new(net: Arc<dyn Connector>, endpoints: Vec<String>, seed: u64, history: History) -> Self {
        Self { net, endpoints, seed, history, desk: Arc::default(), order_added: Arc::default() }
    }

    /// Gives an order and returns its number.
    pub fn order(&self, order: Order) -> u64 {
        let mut desk = self.lock();
        desk.count += 1;
        let number = desk.count;
        desk.to_do.push((number, order));
        self.order_added.notify_one();
        number
    }

    /// The result of an order; `None` while it is in progress.
    pub fn result(&self, number: u64) -> Option<Result<OrderResult, String>> {
        self.lock().results.get(&number).cloned()
    }

    /// Carries out orders, each in its own task. Never returns.
    pub async fn run(self) {
        loop {
            self.order_added.notified().await;
            let to_do = std::mem::take(&mut self.lock().to_do);
            for (number, order) in to_do {
                let admin = self.clone();
                tokio::spawn(async move {
                    let result = admin.carry_out(number, order).await.map_err(|error| error.to_string());
                    if let Err(error) = &result {
                        tracing::info!(number, error, "an order fails");
                    }
                    admin.lock().results.insert(number, result);
                });
            }
        }
    }

    async fn carry_out(&self, number: u64, order: Order) -> Result<OrderResult, Box<dyn std::error::Error>> {
        let endpoints = match &order {
            Order::ReadAt { endpoint } | Order::AppendAt { endpoint } | Order::BackupAt { endpoint } => {
                vec![endpoint.clone()]
            }
            _ => self.endpoints.clone(),
        };
        let rng = Rng::stream(self.seed, &format!("admin {number}"));
        let sessions = !matches!(order, Order::AppendAt { .. });
        let client = connect(&self.net, endpoints, rng, sessions)?.with_deadline(DEADLINE);
        let members = |members: Vec<millstream_client::Member>| {
            OrderResult::Members(members.into_iter().map(|member| (member.node_id, member.voter)).collect())
        };
        Ok(match order {
            Order::AddLearner { id, address } => members(client.add_learner(id, address).await?),
            Order::ChangeVoters { add, remove } => members(client.change_voters(add, remove, CATCH_UP).await?),
            Order::Transfer { to } => OrderResult::Leads(client.transfer_leader(to).await?),
            Order::Backup | Order::BackupAt { .. } => backup(&client).await?,
            Order::WriteAndDelete => {
                client.append(Append::to(Order::TEMPORARY_STREAM).field("order", number.to_string())).await?;
                client.delete_stream(Order::TEMPORARY_STREAM).await?;
                OrderResult::Done
            }
            Order::FinalizeDeletions => {
                client.call(FinalizeDeletionsRequest::default()).await?;
                OrderResult::Done
            }
            Order::CheckDeletions => match client.call(GetDeletionsRequest::default()).await? {
                status if status.unfinished_nodes.is_empty() => OrderResult::Done,
                status => return Err(format!("{status:?}").into()),
            },
            Order::RenewQuota(prefix) => {
                client.call(DeleteQuotaRequest { prefix: prefix.into(), request: None }).await?;
                client.call(Order::large_quota(prefix)).await?;
                OrderResult::Done
            }
            Order::SetSmallestQuota(prefix) => {
                let quota = Quota { max_bytes: Some(1), ..Quota::default() };
                client.call(SetQuotaRequest { prefix: prefix.into(), quota: Some(quota), request: None }).await?;
                OrderResult::Done
            }
            Order::Redis(line) => {
                let rng = Rng::stream(self.seed, &format!("admin resp {number}"));
                let mut resp = RespClient::new(
                    self.net.clone(),
                    &resp::addresses(&self.endpoints),
                    rng,
                    DEADLINE,
                    Marks::default(),
                );
                let reply = resp.request(vec![Request::of("SELECT 1"), Request::of(line)], false).await;
                reply.map_err(|outcome| format!("{outcome:?}"))?;
                OrderResult::Done
            }
            Order::SetUser { name, rules } => {
                client.set_user(name, rules).await?;
                OrderResult::UserSet
            }
            Order::ReadAt { .. } => {
                let (stream, fresh) = (HOT.to_owned(), Fresh::Linearizable);
                let read = Action::Range { stream, reverse: true, beyond: None, count: 1, fresh };
                OrderResult::Read(match self.call(&client, number, read).await? {
                    Outcome::Read { entries, .. } => entries.len(),
                    _ => 0,
                })
            }
            Order::AppendAt { .. } => {
                let content = format!("operator{number}/1/").into_bytes();
                let put = Put { stream: HOT.to_owned(), content, ..Put::default() };
                self.call(&client, number, Action::Append(put)).await?;
                OrderResult::Appended
            }
        })
    }

    /// Makes a call and records it in the history.
    async fn call(&self, client: &Client, number: u64, action: Action) -> Result<Outcome, Error> {
        let call = self.history.made(&format!("operator{number}"), action.clone());
        match perform(client, &action).await {
            Ok((index, outcome)) => {
                self.history.answered(call, index, outcome.clone());
                Ok(outcome)
            }
            Err(error) => {
                self.history.answered(call, None, failed(&error));
                Err(error)
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, Desk> {
        self.desk.lock()
    }
}

async fn backup(client: &Client) -> Result<OrderResult, Error> {
    let mut backup = client.backup().await?;
    let mut bytes = Vec::new();
    while let Some(part) = backup.next().await? {
        bytes.extend_from_slice(&part);
    }
    Ok(OrderResult::Backup { log_index: backup.log_index, bytes })
}
