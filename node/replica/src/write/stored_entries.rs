//! Reads the stored entries of a reply after its command was applied. Only the node that answers does so, and later commands do not wait.

use millstream_streams::{Applied, BlockError};

use crate::checkpoint::blocks::Cached;
use crate::handle::Writes;
use crate::outcome::Unavailable;

impl Writes<'_> {
    /// Completes the entries of a result. It fails if the store is damaged, or the node stops. The client's retry then gets the recorded
    /// outcome, as after any lost reply.
    pub(super) async fn read_stored(self, mut applied: Applied) -> Result<Applied, Unavailable> {
        if applied.read_stored(&Cached(&self.replica.inner.shared.blocks)).is_ok() {
            return Ok(applied);
        }
        let read =
            self.replica.reads().with_blocks_limited_by(&self.replica.inner.reply_reads, move |replica, blocks| {
                let read = applied.read_stored(blocks);
                if let Err(BlockError::Missing { key }) = read {
                    replica.reads().lost_block(key);
                }
                read.map(|()| applied)
            });
        match read.await {
            Ok(Ok(applied)) => Ok(applied),
            _ => Err(Unavailable::CommitUnknown("the entries of the reply could not be read".into())),
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]
mod tests {
    use std::pin::pin;
    use std::time::Duration;

    use millstream_streams::{EntryId, Fields};

    use crate::testing::{SingleNode, redis_command};

    #[tokio::test]
    async fn a_reply_has_the_fields_of_an_entry_that_a_later_command_deletes() {
        let node = SingleNode::start().await;
        let run = async |request: &str| {
            let done = node.replica.writes().propose(None, redis_command(request)).await.unwrap();
            assert!(done.outcome.is_ok(), "{request}: {:?}", done.outcome);
            done.entries
        };
        for request in
            ["XGROUP CREATE s g 0 MKSTREAM", "XGROUP POLICY s g FAIRBY t", "XADD s 1 t a", "XADD s 2 t a n 2"]
        {
            run(request).await;
        }
        run("XREADGROUP GROUP g c COUNT 1 STREAMS s >").await;
        let shared = node.shared();
        assert!(shared.checkpoints.write().await.unwrap());
        shared.blocks.forget_blocks();

        // No reader gets a thread, so the reply waits for the disk.
        let (of_queries, of_replies) = (&node.replica.inner.disk_reads, &node.replica.inner.reply_reads);
        let _queries = of_queries.acquire_many(of_queries.available_permits() as u32).await.unwrap();
        let permits = of_replies.acquire_many(of_replies.available_permits() as u32).await.unwrap();
        let mut reading = pin!(run("XREADGROUP GROUP g c COUNT 1 STREAMS s >"));
        assert!(futures::poll!(reading.as_mut()).is_pending());
        run("XADD other 1 n 1").await;
        run("DEL s").await;
        let mut writing = pin!(shared.checkpoints.write());
        assert!(tokio::time::timeout(Duration::from_millis(100), writing.as_mut()).await.is_err());
        assert!(futures::poll!(reading.as_mut()).is_pending());

        drop(permits);
        let entry = reading.await.remove(0).unwrap();
        assert_eq!(
            (entry.id, entry.fields),
            (EntryId::new(2, 0), Fields::from_pairs([("t", "a"), ("n", "2")]).unwrap())
        );
        assert!(writing.await.unwrap());
        node.replica.shutdown().await.unwrap();
    }
}
