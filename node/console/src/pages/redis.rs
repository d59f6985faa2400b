//! Reads values with Redis commands, so that the pages of keys have exactly the permissions of a Redis client.

use bytes::Bytes;
use millstream_node_service::Error;
use millstream_streams::redis::call::Call;
use millstream_streams::redis::{Resp, dispatch};
use millstream_streams::{Command, Key, Reply, ValueType, format_float};

use crate::failure::{Failure, Result};
use crate::text;
use crate::visit::Visit;

/// Executes a request that is one query.
pub(super) async fn query(visit: &Visit, db: u8, words: &[&[u8]]) -> Result<Resp> {
    let request: Vec<_> = words.iter().copied().map(Bytes::copy_from_slice).collect();
    let call = dispatch::find(&request).and_then(|spec| dispatch::parse(spec, &request, db));
    let Call::Execute(operation) = call.map_err(|error| Failure::invalid(error.text))? else {
        return Err(Failure::mismatched());
    };
    let [Command::Query(query)] = &operation.commands[..] else { return Err(Failure::mismatched()) };
    let outcome = match visit.admin.answer_for(&visit.caller, query).await {
        Ok(answered) => Ok(Reply::Answer(answered.answer)),
        Err(Error::Refused(refusal)) => Err(refusal),
        Err(error) => return Err(error.into()),
    };
    match operation.reply(vec![(outcome, Vec::new())]) {
        Resp::Error(message) => Err(Failure::invalid(message)),
        reply => Ok(reply),
    }
}

/// The strings and numbers of a reply, in their order.
pub(super) fn flatten(reply: Resp) -> Vec<Bytes> {
    match reply {
        Resp::Bulk(bytes) => vec![bytes],
        Resp::Simple(text) => vec![text.into()],
        Resp::Integer(number) => vec![number.to_string().into()],
        Resp::Array(items) | Resp::Set(items) => items.into_iter().flat_map(flatten).collect(),
        Resp::Double(score) => vec![format_float(score).into()],
        Resp::Map(pairs) | Resp::Tuples(pairs) => {
            pairs.into_iter().flat_map(<[Resp; 2]>::from).flat_map(flatten).collect()
        }
        _ => Vec::new(),
    }
}

/// What a list of keys shows about one.
pub(super) struct KeyFacts {
    pub(super) key: Key,
    pub(super) kind: ValueType,
    /// The bytes of a string, or the elements of a collection.
    pub(super) length: u64,
    /// Milliseconds until the key expires.
    pub(super) ttl_ms: Option<u64>,
}

impl KeyFacts {
    /// Returns `None` if the key does not exist.
    pub(super) async fn read(visit: &Visit, key: Key) -> Result<Option<Self>> {
        let ask = async |command: &str| query(visit, key.db(), &[command.as_bytes(), key.as_bytes()]).await;
        let (kind, length) = match ask("TYPE").await? {
            Resp::Simple("string") => (ValueType::String, "STRLEN"),
            Resp::Simple("hash") => (ValueType::Hash, "HLEN"),
            Resp::Simple("list") => (ValueType::List, "LLEN"),
            Resp::Simple("set") => (ValueType::Set, "SCARD"),
            Resp::Simple("zset") => (ValueType::SortedSet, "ZCARD"),
            Resp::Simple("stream") => (ValueType::Stream, "XLEN"),
            _ => return Ok(None),
        };
        let number = |reply| if let Resp::Integer(number) = reply { u64::try_from(number).ok() } else { None };
        let (length, ttl_ms) = (number(ask(length).await?).unwrap_or(0), number(ask("PTTL").await?));
        Ok(Some(Self { key, kind, length, ttl_ms }))
    }

    pub(super) fn name(&self) -> String {
        let name = self.key.as_bytes();
        if name.trim_ascii().is_empty() {
            text::name(&String::from_utf8_lossy(name))
        } else {
            text::line(name, name.len())
        }
    }

    pub(super) fn kind_name(&self) -> &'static str {
        match self.kind {
            ValueType::String => "String",
            ValueType::Hash => "Hash",
            ValueType::List => "List",
            ValueType::Set => "Set",
            ValueType::SortedSet => "Sorted set",
            ValueType::Stream => "Stream",
        }
    }

    pub(super) fn size(&self) -> String {
        match self.kind {
            ValueType::String => text::size(self.length),
            ValueType::Hash => text::counted(self.length, "field", "fields"),
            ValueType::List => text::counted(self.length, "element", "elements"),
            ValueType::Set | ValueType::SortedSet => text::counted(self.length, "member", "members"),
            ValueType::Stream => text::counted(self.length, "entry", "entries"),
        }
    }

    pub(super) fn expiry(&self) -> String {
        self.ttl_ms.map_or_else(|| "never".to_owned(), |ms| format!("in {}", text::duration(ms)))
    }
}
