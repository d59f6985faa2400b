//! An interpreter with a host that has a few commands for hashes and lists.

use std::collections::{BTreeMap, VecDeque};

use bytes::{Bytes, BytesMut};
use millstream_scripts::{Abort, CallFlags, Host, Interpreter};
use millstream_streams::Blob;
use millstream_streams::redis::{Resp, Version};

pub(crate) const MEMORY_BYTES_MAX: usize = 16 << 20;

pub(crate) struct Server {
    pub(crate) interpreter: Interpreter,
    pub(crate) host: MemoryHost,
}

impl Server {
    pub(crate) fn new() -> Self {
        Self { interpreter: Interpreter::default(), host: MemoryHost::default() }
    }

    pub(crate) fn execute(&mut self, request: &[impl AsRef<[u8]>]) -> Result<Resp, Abort> {
        let request: Vec<_> = request.iter().map(|argument| Blob::from(argument.as_ref())).collect();
        self.interpreter.execute(&request, &mut self.host)
    }

    /// Returns the reply in RESP3 with spaces for line ends, or `aborted: ` and the text of the abort.
    pub(crate) fn send(&mut self, request: &[impl AsRef<[u8]>]) -> String {
        let mut out = BytesMut::new();
        match self.execute(request) {
            Ok(reply) => reply.encode(Version::Three, &mut out),
            Err(Abort(text)) => return format!("aborted: {text}"),
        }
        let show = |byte: &u8| match byte {
            32..127 => char::from(*byte).to_string(),
            _ => format!("\\x{byte:02x}"),
        };
        out.iter().map(show).collect::<String>().replace("\\x0d\\x0a", " ").trim_end().into()
    }

    pub(crate) fn eval(&mut self, script: &str) -> String {
        self.send(&["EVAL", script, "0"])
    }
}

#[derive(Default)]
pub(crate) struct MemoryHost {
    pub(crate) public: Database,
    pub(crate) internal: Database,
    /// The polls until the time limit, if there is one. The limit is reported only once.
    pub(crate) polls_left: Option<u32>,
    pub(crate) is_out_of_memory: bool,
    pub(crate) log: Vec<(u8, String)>,
    /// Replaces [`MEMORY_BYTES_MAX`].
    pub(crate) memory_bytes_max: Option<usize>,
    /// The reply to the command `reply`.
    pub(crate) reply: Option<Resp>,
    /// The arguments of each call of that command.
    pub(crate) arguments: Vec<Vec<Bytes>>,
}

impl Host for MemoryHost {
    fn call(&mut self, request: &[Bytes], flags: CallFlags) -> Result<Resp, Abort> {
        if request[0] == "abort" {
            return Err(Abort("ERR by the host".into()));
        }
        assert_ne!(request[0], "panic", "a fault of the host");
        if let Some(reply) = &self.reply
            && request[0] == "reply"
        {
            self.arguments.push(request[1..].to_vec());
            return Ok(reply.clone());
        }
        if flags.read_only && request[0] == "hset" {
            return Ok(Resp::Error("ERR Write commands are not allowed from read-only scripts.".into()));
        }
        Ok(self.public.execute(request))
    }

    fn call_internal(&mut self, request: &[Bytes]) -> Result<Resp, Abort> {
        Ok(self.internal.execute(request))
    }

    fn is_permitted(&mut self, request: &[Bytes]) -> Result<bool, String> {
        if request[0] == "ping" { Ok(true) } else { Err("ERR Invalid command passed to redis.acl_check_cmd()".into()) }
    }

    fn is_out_of_memory(&mut self) -> bool {
        self.is_out_of_memory
    }

    fn memory_bytes_max(&self) -> usize {
        self.memory_bytes_max.unwrap_or(MEMORY_BYTES_MAX)
    }

    fn check_reply(&self, bytes: usize) -> Result<(), Abort> {
        if bytes <= 8 << 20 { Ok(()) } else { Err(Abort("ERR reply limit".into())) }
    }

    fn poll(&mut self) -> Result<(), Abort> {
        let is_over = self.polls_left == Some(0);
        self.polls_left = self.polls_left.and_then(|left| left.checked_sub(1));
        if is_over { Err(Abort("ERR time limit".into())) } else { Ok(()) }
    }

    fn log(&mut self, level: u8, message: &str) {
        self.log.push((level, message.into()));
    }
}

#[derive(Clone, Default)]
pub(crate) struct Database {
    hashes: BTreeMap<Bytes, BTreeMap<Bytes, Bytes>>,
    lists: BTreeMap<Bytes, VecDeque<Bytes>>,
    pub(crate) writes: usize,
}

impl Database {
    fn execute(&mut self, request: &[Bytes]) -> Resp {
        let name = request[0].to_ascii_uppercase();
        let key = request.get(1).cloned().unwrap_or_default();
        let (hash, list) = (self.hashes.entry(key.clone()).or_default(), self.lists.entry(key).or_default());
        let count = |count: usize| Resp::Integer(count as i64);
        self.writes += usize::from(matches!(&name[..], b"HSET" | b"HDEL" | b"RPUSH" | b"LPOP" | b"DEL"));
        match (&name[..], &request[1..]) {
            (b"PING", []) => Resp::Simple("PONG"),
            (b"ECHO", [text]) => Resp::Bulk(text.clone()),
            (b"HSET", [_, field, value]) => count(hash.insert(field.clone(), value.clone()).is_none().into()),
            (b"HGET", [_, field]) => hash.get(field).cloned().map_or(Resp::Null, Resp::Bulk),
            (b"HEXISTS", [_, field]) => count(hash.contains_key(field).into()),
            (b"HDEL", [_, field]) => count(hash.remove(field).is_some().into()),
            (b"HLEN", [_]) => count(hash.len()),
            (b"HGETALL", [_]) => Resp::Map(
                hash.clone().into_iter().map(|(field, value)| (Resp::Bulk(field), Resp::Bulk(value))).collect(),
            ),
            (b"RPUSH", [_, items @ ..]) => {
                list.extend(items.iter().cloned());
                count(list.len())
            }
            (b"LLEN", [_]) => count(list.len()),
            (b"LPOP", [_]) => list.pop_front().map_or(Resp::Null, Resp::Bulk),
            (b"LREM", [_, _, item]) => {
                count(list.iter().position(|it| it == item).and_then(|index| list.remove(index)).is_some().into())
            }
            (b"DEL", keys) => count(
                keys.iter()
                    .filter(|key| self.hashes.remove(*key).is_some() | self.lists.remove(*key).is_some())
                    .count(),
            ),
            _ => Resp::Error("ERR Unknown Redis command called from script".into()),
        }
    }
}
