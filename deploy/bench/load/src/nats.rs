//! NATS JetStream: a message with acknowledgement, on a stream with three replicas; the messages of one subject; and a table of subjects.

use std::cell::Cell;
use std::time::{Duration, Instant};

use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

use crate::keys::{HISTORY, event, key};
use crate::random::Random;
use crate::{Peer, Result, VALUE};

pub(crate) struct Publish {
    stream: BufReader<TcpStream>,
    inbox: String,
    request: Vec<u8>,
}

impl Publish {
    pub(crate) async fn connect(address: &str, client: usize) -> Result<Self> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        let inbox = format!("_INBOX.bench.{client}");
        let mut publish = Self { stream: BufReader::new(stream), inbox, request: Vec::new() };
        publish.request = publish.message("bench", &VALUE);
        let hello =
            format!("CONNECT {{\"verbose\":false,\"pedantic\":false,\"headers\":true}}\r\nSUB {} 1\r\n", publish.inbox);
        publish.stream.get_mut().write_all(hello.as_bytes()).await?;
        Ok(publish)
    }

    fn message(&self, subject: &str, payload: &[u8]) -> Vec<u8> {
        let head = format!("PUB {subject} {} {}\r\n", self.inbox, payload.len());
        [head.as_bytes(), payload, b"\r\n"].concat()
    }

    /// The next message to the inbox.
    async fn answer(&mut self) -> Result<String> {
        let mut line = String::new();
        loop {
            line.clear();
            if self.stream.read_line(&mut line).await? == 0 {
                return Err("the server closed the connection".into());
            }
            match line.split_whitespace().next() {
                Some("MSG" | "HMSG") => break,
                Some("PING") => self.stream.get_mut().write_all(b"PONG\r\n").await?,
                Some("-ERR") => return Err(line.into()),
                _ => {}
            }
        }
        let length: usize = line.split_whitespace().next_back().unwrap_or_default().parse()?;
        let mut payload = vec![0; length + 2];
        self.stream.read_exact(&mut payload).await?;
        Ok(String::from_utf8(payload)?)
    }
}

impl Peer for Publish {
    async fn call(&mut self) -> Result<()> {
        self.stream.get_mut().write_all(&self.request).await?;
        let answer = self.answer().await?;
        if answer.contains("\"error\"") { Err(answer.into()) } else { Ok(()) }
    }
}

/// Creates the stream and returns the name of its leader. The servers refuse this until they have elected one.
pub(crate) async fn create_stream(address: &str) -> Result<String> {
    const CONFIG: &[u8] =
        br#"{"name":"bench","subjects":["bench"],"retention":"limits","storage":"file","num_replicas":3}"#;
    let mut last = String::new();
    for _ in 0..100 {
        let mut connection = Publish::connect(address, 0).await?;
        let create = connection.message("$JS.API.STREAM.CREATE.bench", CONFIG);
        let info = connection.message("$JS.API.STREAM.INFO.bench", b"");
        for request in [create, info] {
            connection.stream.get_mut().write_all(&request).await?;
            // Without a leader of the cluster, there is no answer.
            if let Ok(answer) = tokio::time::timeout(Duration::from_millis(500), connection.answer()).await {
                last = answer?;
            }
        }
        if let Some((_, leader)) = last.split_once("\"leader\":\"") {
            return Ok(leader.split('"').next().unwrap_or_default().to_owned());
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    Err(format!("the stream has no leader: {last}").into())
}

/// Creates a stream with one replica and a subject for each key, and appends the events of `keys::fill`.
pub(crate) async fn fill_subjects(address: &str, stream: &str, keys: u64) -> Result<()> {
    const PIPELINE: u64 = 1_000;
    let (mut connection, mut random) = (Publish::connect(address, 0).await?, Random(0));
    connection.create_stream(stream, r#""allow_direct":true"#).await?;
    for first in (1..=keys * HISTORY).step_by(PIPELINE as usize) {
        let ids = first..(first + PIPELINE).min(keys * HISTORY + 1);
        let publish =
            |id: u64| connection.message(&format!("{stream}.{}", key(id % keys)), event(&mut random).as_bytes());
        let messages: Vec<_> = ids.map(publish).collect();
        connection.call_all(&messages).await?;
    }
    Ok(())
}

impl Publish {
    async fn create_stream(&mut self, stream: &str, options: &str) -> Result<()> {
        let config = format!(r#"{{"name":"{stream}","subjects":["{stream}.*"],"storage":"file",{options}}}"#);
        self.request = self.message(&format!("$JS.API.STREAM.CREATE.{stream}"), config.as_bytes());
        self.call().await
    }

    /// Sends the messages as one pipeline, and waits for their answers.
    async fn call_all(&mut self, messages: &[Vec<u8>]) -> Result<()> {
        self.stream.get_mut().write_all(&messages.concat()).await?;
        // The further calls only read their answers.
        self.request.clear();
        for _ in messages {
            self.call().await?;
        }
        Ok(())
    }
}

/// Creates a stream that keeps the last message of each subject, and another one for [`watch`].
pub(crate) async fn create_table(address: &str) -> Result<()> {
    let mut connection = Publish::connect(address, 0).await?;
    connection.create_stream("table", r#""max_msgs_per_subject":1"#).await?;
    connection.create_stream("other", r#""max_msgs":100"#).await
}

/// Publishes pipelines of keys with their events.
pub(crate) async fn update_table(address: &str, pipelines: impl Iterator<Item = Vec<(String, String)>>) -> Result<()> {
    let mut connection = Publish::connect(address, 0).await?;
    for pipeline in pipelines {
        let publish = |(key, event): &(String, String)| connection.message(&format!("table.{key}"), event.as_bytes());
        let messages: Vec<_> = pipeline.iter().map(publish).collect();
        connection.call_all(&messages).await?;
    }
    Ok(())
}

/// Like [`crate::keys::watch`].
pub(crate) async fn watch(address: &str, longest: &Cell<Duration>) -> Result<()> {
    let mut connection = Publish::connect(address, 1).await?;
    connection.request = connection.message("other.n", b"1");
    loop {
        let started = Instant::now();
        connection.call().await?;
        longest.set(longest.get().max(started.elapsed()));
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// Reads the messages of `count` random subjects, each with one batched direct get. That needs NATS 2.11.
pub(crate) async fn read_subjects(address: &str, stream: &str, keys: u64, count: u64) -> Result<()> {
    let (mut connection, mut random) = (Publish::connect(address, 0).await?, Random(count));
    for _ in 0..count {
        let get = format!(r#"{{"seq":1,"batch":{HISTORY},"next_by_subj":"{stream}.{}"}}"#, key(random.next() % keys));
        let request = connection.message(&format!("$JS.API.DIRECT.GET.{stream}"), get.as_bytes());
        connection.stream.get_mut().write_all(&request).await?;
        // A message without an event ends the batch.
        for number in 0..=HISTORY {
            let answer = connection.answer().await?;
            if answer.contains("item-added") != (number < HISTORY) {
                return Err(format!("message {number} of a history is {answer:?}").into());
            }
        }
    }
    Ok(())
}
