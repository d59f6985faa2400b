//! The nodes of a standby agree on the cluster that they become.
//!
//! Each node follows the archive by itself, and its Raft log has the entries of the other cluster. So Raft cannot decide this one
//! value, and the nodes use single-decree Paxos. With its promise, a node also stops following and names its log index. The new cluster
//! begins at the greatest of these indexes, so at least one node has exactly that state. Usually all have it, and no data is copied.

use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use millstream_node_network::agree_on_release;
use millstream_node_types::NodeId;
use millstream_node_world::spawn;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::record::{Ballot, Order, Promotion, Record};
use crate::handle::Archiver;
use millstream_node_replica::HoldKind;
use millstream_node_replica::stored::restored_index;

/// The time limit of a message. A promise needs a checkpoint.
const CALL_TIME: Duration = Duration::from_secs(5);
/// How long the remaining nodes may take when a majority has answered.
const GRACE: Duration = Duration::from_millis(200);
/// How long a node tries to reach a log index for one message.
const REACH_TIME: Duration = Duration::from_secs(1);
/// The time between two listings of the archive meanwhile.
const LIST_INTERVAL: Duration = Duration::from_millis(50);

#[derive(Debug, Clone, Serialize, Deserialize)]
enum Step {
    /// Changes nothing. Fails unless the node has the log up to this index.
    Ask(u64),
    Promise(Ballot, Order),
    Accept(Ballot, Promotion),
    Choose(Promotion),
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct Message {
    /// The cluster that the sender follows. Empty if it has no data yet.
    source_id: String,
    step: Step,
}

/// A node after a step.
#[derive(Debug, Serialize, Deserialize)]
struct Answer {
    node_id: NodeId,
    peer_address: String,
    log_index: u64,
    record: Record,
}

fn text(error: impl ToString) -> String {
    error.to_string()
}

impl Archiver {
    /// Answers the message of another node.
    pub(crate) async fn answer_standby(&self, message: &str) -> Result<String, String> {
        serde_json::to_string(&answer(self, serde_json::from_str(message).map_err(text)?).await?).map_err(text)
    }
}

async fn answer(archiver: &Archiver, message: Message) -> Result<Answer, String> {
    // In a task, so that a sender that leaves cannot stop it between the file and the memory.
    spawn(take_step(archiver.clone(), message)).await.map_err(text)?
}

async fn take_step(archiver: Archiver, Message { source_id, step }: Message) -> Result<Answer, String> {
    let chosen = archiver.record().chosen;
    let own_source = match (&chosen, archiver.replica.hold()) {
        // The other nodes of this site may be a new standby by now.
        (_, Some(HoldKind::Switched)) => return Err("it is no standby yet".to_owned()),
        (Some(promotion), _) => promotion.source_id.clone(),
        (None, Some(HoldKind::Standby)) => archiver.cluster_id().to_string(),
        (None, _) => return Err("it is no standby".to_owned()),
    };
    if !source_id.is_empty() && !own_source.is_empty() && source_id != own_source {
        return Err(format!("it follows the cluster {own_source}"));
    }
    if let (None, Step::Ask(index) | Step::Promise(_, Order { least_index: index, .. })) = (&chosen, &step)
        && !reach(&archiver, *index).await
    {
        return Err(format!("it lacks the log up to index {index}"));
    }
    let _turn = if matches!(step, Step::Ask(_)) || chosen.is_some() { None } else { Some(archiver.turn.lock().await) };
    let before = archiver.record();
    let mut record = before.clone();
    match step {
        _ if record.chosen.is_some() => {}
        Step::Promise(ballot, order) if record.ballot() < Some(ballot) => {
            store_state(&archiver).await?;
            record.promised = Some((ballot, order));
        }
        Step::Accept(ballot, promotion) if record.ballot() == Some(ballot) => {
            record.accepted = Some((ballot, promotion))
        }
        Step::Choose(promotion) => record.chosen = Some(promotion),
        Step::Ask(_) | Step::Promise(..) | Step::Accept(..) => {}
    }
    if record != before {
        let stored = record.clone();
        archiver.in_data_dir(move |world, data_dir| stored.store(world, data_dir)).await.map_err(text)?;
        archiver.record.send_replace(record.clone());
        archiver.replica.mark("release_recorded");
    }
    let log_index = archiver.complete_index();
    Ok(Answer {
        node_id: archiver.config().node_id,
        peer_address: archiver.config().peer_advertise.clone(),
        log_index,
        record,
    })
}

/// Follows the archive without pauses for a moment. Returns true if this node has the log up to `index`.
pub(super) async fn reach(archiver: &Archiver, index: u64) -> bool {
    let reached = async {
        while archiver.complete_index() < index {
            archiver.progress.list_now.notify_one();
            sleep(LIST_INTERVAL).await;
        }
    };
    timeout(REACH_TIME, reached).await.is_ok()
}

/// Writes a checkpoint of all that is applied.
pub(super) async fn store_state(archiver: &Archiver) -> Result<(), String> {
    let is_written = archiver.replica.storage().write_checkpoint().await.map_err(text)?;
    if is_written { Ok(()) } else { Err("no checkpoint can be written; check the free disk space".to_owned()) }
}

fn message(archiver: &Archiver, step: Step) -> Message {
    Message { source_id: archiver.cluster_id().to_string(), step }
}

/// The number of other nodes that make a majority with this one.
pub(super) fn others_needed(archiver: &Archiver) -> usize {
    archiver.config().other_initial_members().count().div_ceil(2)
}

/// Returns the answers of the other nodes, and why some are missing.
async fn send_to_others(archiver: &Archiver, step: Step) -> (Vec<Answer>, Vec<String>) {
    send_message(archiver, &message(archiver, step)).await
}

async fn send_message(archiver: &Archiver, message: &Message) -> (Vec<Answer>, Vec<String>) {
    let mut calls = FuturesUnordered::new();
    for address in archiver.config().other_initial_members() {
        calls.push(async move {
            let message = serde_json::to_string(message).map_err(text)?;
            let answer = agree_on_release(archiver.world(), address, message, CALL_TIME).await;
            let answer = answer.and_then(|answer| serde_json::from_str::<Answer>(&answer).map_err(text));
            answer.map_err(|problem| format!("{address}: {problem}"))
        });
    }
    let (mut answers, mut problems) = (Vec::<Answer>::new(), Vec::new());
    let mut end = Instant::now() + CALL_TIME + GRACE;
    while let Ok(Some(result)) = timeout_at(end, calls.next()).await {
        match result {
            Ok(answer)
                if answer.node_id == archiver.config().node_id
                    || answers.iter().any(|it| it.node_id == answer.node_id) =>
            {
                problems.push(format!("node {} answers at two addresses", answer.node_id));
            }
            Ok(answer) => answers.push(answer),
            Err(problem) => problems.push(problem),
        }
        if others_needed(archiver) <= answers.len() {
            end = end.min(Instant::now() + GRACE);
        }
    }
    (answers, problems)
}

/// Returns the answers for which `agrees` holds. Fails unless they are those of a majority that includes this node.
async fn send_to_all(archiver: &Archiver, step: Step, agrees: impl Fn(&Record) -> bool) -> Result<Vec<Answer>, String> {
    let own = answer(archiver, message(archiver, step.clone()));
    let (own, (mut answers, problems)) = futures::future::join(own, send_to_others(archiver, step)).await;
    let own = own.map_err(|problem| format!("node {}: {problem}", archiver.config().node_id))?;
    if answers.len() < others_needed(archiver) {
        return Err(format!("a majority of its nodes is needed ({})", problems.join("; ")));
    }
    answers.retain(|answer| agrees(&answer.record));
    if answers.len() < others_needed(archiver) || !agrees(&own.record) {
        return Err("another of its nodes is releasing it".to_owned());
    }
    answers.push(own);
    Ok(answers)
}

/// Succeeds if this node and a majority have the log up to `index`.
pub(super) async fn check_majority(archiver: &Archiver, index: u64) -> Result<(), String> {
    send_to_all(archiver, Step::Ask(index), |_| true).await.map(drop)
}

/// Succeeds if the node at this peer address could take part in a release.
pub(super) async fn check_node(archiver: &Archiver, address: &str) -> Result<(), String> {
    let message = serde_json::to_string(&message(archiver, Step::Ask(0))).map_err(text)?;
    agree_on_release(archiver.world(), address, message, CALL_TIME).await.map(drop)
}

/// Returns true if the switch to this successor has turned another node into a standby.
pub(super) async fn another_follows(archiver: &Archiver, successor_id: &str) -> bool {
    // Without a source, because that node may have the data of either cluster.
    let (answers, _) = send_message(archiver, &Message { source_id: String::new(), step: Step::Ask(0) }).await;
    answers.iter().any(|answer| answer.record.follows.as_deref() == Some(successor_id))
}

/// Adopts the promotion that the other nodes have chosen without this one, if there is one.
pub(super) async fn learn(archiver: &Archiver) -> Result<(), String> {
    let (answers, _) = send_to_others(archiver, Step::Ask(0)).await;
    // A node without data does not know its source. The promotion may be an old one, of a node that has missed the last switch.
    let is_empty = archiver.cluster_id().is_empty();
    if is_empty && answers.iter().any(|answer| answer.record.chosen.is_none() && answer.log_index != 0) {
        return Ok(());
    }
    let Some(promotion) = answers.into_iter().find_map(|answer| answer.record.chosen) else { return Ok(()) };
    answer(archiver, message(archiver, Step::Choose(promotion))).await.map(drop)
}

/// Makes one attempt to choose a promotion. The result may be that of an earlier order.
pub(super) async fn propose(archiver: &Archiver, order: &Order) -> Result<Promotion, String> {
    // Two attempts of this node must not use the same ballot.
    let _alone = archiver.proposing.lock().await;
    // No node stops following unless a majority answers.
    let asked = send_to_all(archiver, Step::Ask(order.least_index), |_| true).await?;
    let promotion = if let Some(chosen) = asked.iter().find_map(|answer| answer.record.chosen.clone()) {
        chosen
    } else {
        let last = asked.iter().filter_map(|answer| answer.record.ballot()).max().unwrap_or_default();
        let ballot = (last.0.saturating_add(1), archiver.config().node_id);
        let promised =
            send_to_all(archiver, Step::Promise(ballot, order.clone()), |it| it.ballot() == Some(ballot)).await?;
        let accepted = promised.iter().filter_map(|answer| answer.record.accepted.clone()).max_by_key(|it| it.0);
        let promotion = accepted.map_or_else(|| new_promotion(archiver, order, &asked, &promised), |it| it.1);
        let has_accepted = |record: &Record| record.accepted.as_ref().is_some_and(|it| it.0 == ballot);
        send_to_all(archiver, Step::Accept(ballot, promotion.clone()), has_accepted).await?;
        promotion
    };
    // The others first, because this node then restarts. Those that miss the message ask for it.
    send_to_others(archiver, Step::Choose(promotion.clone())).await;
    answer(archiver, message(archiver, Step::Choose(promotion.clone()))).await?;
    Ok(promotion)
}

fn new_promotion(archiver: &Archiver, order: &Order, asked: &[Answer], promised: &[Answer]) -> Promotion {
    let (log_index, founder) = promised.iter().map(|it| (it.log_index, it.node_id)).max().unwrap_or_default();
    let mut members = archiver.config().initial_members.clone();
    for answer in asked.iter().chain(promised) {
        // With `--node-id auto`, the node at an initial address may have another id.
        members.retain(|_, address| *address != answer.peer_address);
        members.insert(answer.node_id, answer.peer_address.clone());
    }
    let unix_ms = archiver.world().clock.wall_ms();
    Promotion {
        cluster_id: order.cluster_id.clone(),
        source_id: archiver.cluster_id().to_string(),
        log_index,
        founder,
        restored_at: restored_index(log_index, unix_ms, archiver.random()),
        unix_ms,
        members,
    }
}
