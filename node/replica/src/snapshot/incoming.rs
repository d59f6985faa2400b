//! Handling a snapshot that the leader offers.
//!
//! First its bytes are received ([`super::receive`]). Then a new generation of the store is built and verified beside
//! the current one, which continues to serve. Only then openraft gets the snapshot, and merely replaces one generation
//! by the other ([`super::install`]).

use std::sync::Arc;

use futures::FutureExt;
use futures::future::BoxFuture;
use millstream_node_network::{Reception, SnapshotOffer, SnapshotSink};
use millstream_node_storage::NextGeneration;
use millstream_node_types::{SnapshotMeta, Vote};
use millstream_node_world::spawn;
use millstream_streams::State;
use openraft::storage::Snapshot;
use tokio::sync::watch;

use super::install::{ReadySnapshot, SnapshotData, build_generation};
use super::receive::{Current, Phase, Place, Sink};
use crate::handle::Replica;
use crate::state_machine::Raft;
use crate::subsystems::Subsystems;

/// Decides whether the bytes of an offered snapshot are needed.
pub(crate) fn receive(shared: &Subsystems, offer: &SnapshotOffer) -> Result<Reception, String> {
    // The answers below do not pass through openraft, and a sender takes its own vote as a confirmation that it still leads.
    if let Some(later) = shared.log.vote().filter(|own| offer.vote < *own) {
        return Ok(Reception::InHand(std::future::ready(Ok(later)).boxed()));
    }
    let index = offer.meta.last_log_id.map_or(0, |id| id.index);
    if index <= shared.machine().applied_index() {
        // The sender did not get the answer that it was installed.
        return Ok(Reception::InHand(std::future::ready(Ok(offer.vote)).boxed()));
    }
    match &*shared.incoming.current() {
        // If the sender was elected again, openraft refuses the earlier offer by answering with the sender's new vote. The sender
        // would take that for a success.
        Some(Current { id, phase: Phase::Installing { vote, done } }) if *id == offer.id && *vote == offer.vote => {
            return Ok(Reception::InHand(installed(done.clone())));
        }
        Some(Current { phase: Phase::Installing { .. }, .. }) => {
            return Err("another snapshot is being installed".into());
        }
        _ => {}
    }
    let sink = shared.incoming.sink(&Place::of(shared), offer.id, offer.length).map_err(|error| error.to_string())?;
    Ok(Reception::Wanted(sink))
}

fn installed(mut done: watch::Receiver<Option<Result<Vote, String>>>) -> BoxFuture<'static, Result<Vote, String>> {
    async move {
        match done.wait_for(Option::is_some).await {
            Ok(result) => result.clone().unwrap_or_else(|| Err("the installation did not finish".into())),
            Err(_) => Err("the installation did not finish".into()),
        }
    }
    .boxed()
}

/// Installs a snapshot that was received completely. Continues even if the future is dropped.
pub(crate) fn install(
    replica: &Replica,
    offer: SnapshotOffer,
    sink: Box<dyn SnapshotSink>,
) -> BoxFuture<'static, Result<Vote, String>> {
    let Ok(sink) = sink.into_any().downcast::<Sink>() else {
        return std::future::ready(Err("not a snapshot that was received here".into())).boxed();
    };
    let shared = replica.inner.shared.clone();
    let (finished, done) = watch::channel(None);
    {
        let mut current = shared.incoming.current();
        match &*current {
            Some(Current { id, phase: Phase::Receiving(partial) })
                if *id == offer.id && Arc::ptr_eq(partial, &sink.partial) => {}
            _ => return std::future::ready(Err("another attempt has taken over".into())).boxed(),
        }
        *current = Some(Current { id: offer.id, phase: Phase::Installing { vote: offer.vote, done: done.clone() } });
    }
    let raft = replica.inner.raft.clone();
    spawn(async move {
        let id = offer.id;
        let result = build_and_install(&shared, &raft, offer, *sink).await;
        if let Err(problem) = &result {
            tracing::warn!(problem, "a received snapshot was not installed");
        }
        let mut current = shared.incoming.current();
        if current.as_ref().is_some_and(|current| current.id == id) {
            *current = None;
        }
        drop(current);
        finished.send_replace(Some(result));
    });
    installed(done)
}

async fn build_and_install(
    shared: &Arc<Subsystems>,
    raft: &Raft,
    offer: SnapshotOffer,
    sink: Sink,
) -> Result<Vote, String> {
    let SnapshotOffer { meta, vote, .. } = offer;
    let started = tokio::time::Instant::now();
    let job = shared.clone();
    let expected = meta.clone();
    let built = shared.world.blocking(move || build_generation(&job, &expected, sink.into_rows()?)).await;
    let built = built.map_err(|error| error.to_string())?;
    tracing::info!(
        index = meta.last_log_id.map_or(0, |id| id.index),
        built_ms = started.elapsed().as_millis(),
        "installing a snapshot"
    );
    install_built(shared, raft, vote, meta, built).await
}

/// Passes a prepared generation and its state to openraft.
pub(crate) async fn install_built(
    shared: &Subsystems,
    raft: &Raft,
    vote: Vote,
    meta: SnapshotMeta,
    (next, state): (NextGeneration, State),
) -> Result<Vote, String> {
    // These locks are taken here, so that openraft's worker waits neither for a checkpoint nor for a copy. While they
    // are held no checkpoint is written, so apply must not wait for one.
    let checkpoints = &shared.checkpoints;
    let _suspended = checkpoints.backpressure.suspend();
    let writer = match checkpoints.lock_writer_unless_full().await {
        Ok(writer) => writer,
        Err(error) => {
            shared.world.spawn.blocking(Box::new(move || drop((next, state)))).await;
            return Err(error.to_string());
        }
    };
    let turn = checkpoints.pins.write().await;
    let ready = ReadySnapshot { next, state, _writer: writer, _turn: turn };
    let snapshot = Snapshot { meta, snapshot: Box::new(ready) as SnapshotData };
    let response = raft.install_full_snapshot(vote, snapshot).await.map_err(|error| error.to_string())?;
    Ok(response.vote)
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]
mod tests {
    use super::*;
    use crate::testing::SingleNode;

    /// The vote of a leader that every running node has outlived.
    fn deposed() -> Vote {
        Vote::new_committed(0, 2)
    }

    #[tokio::test]
    async fn a_deposed_leader_is_not_confirmed_by_a_node_that_needs_no_snapshot() {
        let node = SingleNode::start().await;
        let offer = SnapshotOffer { id: 7, length: 1, meta: SnapshotMeta::default(), vote: deposed() };
        let Ok(Reception::InHand(answer)) = receive(node.shared(), &offer) else { panic!("it needs no bytes") };
        assert_eq!(answer.await.ok(), node.shared().log.vote());
        node.stop().await;
    }

    #[tokio::test]
    async fn a_leader_does_not_take_the_refusal_of_its_earlier_term_for_a_success() {
        let (sender, node) = (SingleNode::start().await, SingleNode::start().await);
        sender.append("orders", 100).await;
        let copy = sender.shared().outgoing.copy_applied(sender.shared()).await.unwrap();
        let bytes = copy.bytes();
        let offer = |vote| SnapshotOffer { id: bytes.id(), length: bytes.len(), meta: copy.meta.clone(), vote };
        let mut sink = node.shared().incoming.sink(&Place::of(node.shared()), bytes.id(), bytes.len()).unwrap();
        let mut content = vec![0; bytes.len() as usize];
        bytes.read_at(0, &mut content).unwrap();
        sink.write(&content).unwrap();
        let first = install(&node.replica, offer(deposed()), sink);

        // The sender was elected again, and offers the same bytes while the node builds its store.
        let elected = node.shared().log.vote().unwrap();
        let second = receive(node.shared(), &offer(elected));
        assert_eq!(first.await, Ok(elected), "the first offer is refused");
        assert!(node.shared().machine().applied_index() < copy.index());
        assert_eq!(second.err().as_deref(), Some("another snapshot is being installed"));
        assert!(matches!(receive(node.shared(), &offer(elected)), Ok(Reception::Wanted(_))));
        sender.stop().await;
        node.stop().await;
    }
}
