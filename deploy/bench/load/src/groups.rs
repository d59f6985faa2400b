//! Many groups that wait for the entries of one stream, over RESP.

use crate::resp::{Connection, request, words};
use crate::{Peer, Result, VALUE};

const GROUPS: u64 = 100;

/// A producer, and a consumer for each group. A call appends one entry, which each consumer receives and acknowledges.
pub(crate) struct WaitingGroups {
    stream: String,
    producer: Connection,
    /// Each with its blocking read.
    consumers: Vec<(Connection, Vec<u8>)>,
    last_id: u64,
}

impl WaitingGroups {
    pub(crate) async fn connect(address: &str, client: usize) -> Result<Self> {
        let stream = format!("bench-groups-{client}");
        let mut consumers = Vec::new();
        for group in 0..GROUPS {
            let mut connection = Connection::open(address).await?;
            connection.exchange(&words(&format!("XGROUP CREATE {stream} {group} 0 MKSTREAM")), 1).await?;
            let read = words(&format!("XREADGROUP GROUP {group} worker BLOCK 0 STREAMS {stream} >"));
            connection.send(&read).await?;
            consumers.push((connection, read));
        }
        Ok(Self { stream, producer: Connection::open(address).await?, consumers, last_id: 0 })
    }
}

impl Peer for WaitingGroups {
    fn commands(&self) -> u64 {
        GROUPS
    }

    async fn call(&mut self) -> Result<()> {
        self.last_id += 1;
        let (stream, id) = (&self.stream, self.last_id.to_string());
        self.producer.exchange(&request(&[b"XADD", stream.as_bytes(), id.as_bytes(), b"field", &VALUE]), 1).await?;
        for (group, (connection, read)) in self.consumers.iter_mut().enumerate() {
            connection.skip_replies(1).await?;
            connection.send(&[&words(&format!("XACK {stream} {group} {id}"))[..], read].concat()).await?;
        }
        for (connection, _) in &mut self.consumers {
            connection.skip_replies(1).await?;
        }
        Ok(())
    }
}
