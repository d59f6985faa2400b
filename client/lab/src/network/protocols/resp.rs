//! The Redis protocol, versions 2 and 3.

use std::borrow::Cow;
use std::collections::VecDeque;
use std::hash::{DefaultHasher, Hasher};

use super::write::{Write, key_pattern};
use super::{Message, Protocol, Sent, find};

/// Reads and claims are absent: a kill before the handler's first write also follows the delivery.
const STREAM_WRITES: [&str; 4] = ["XACK", "XACKDEL", "XDEL", "XDELEX"];
/// The commands with which a handler stores a result or a mark. The Redis key is their first argument.
const VALUE_WRITES: &str = "APPEND BITFIELD BLMOVE BLPOP BRPOP BRPOPLPUSH BZPOPMAX BZPOPMIN COPY DECR DECRBY DEL DELEX GETDEL \
    GETSET HDEL HGETDEL HINCRBY HINCRBYFLOAT HMSET HSET HSETEX HSETNX INCR INCRBY INCRBYFLOAT LINSERT LMOVE LPOP LPUSH LPUSHX LREM \
    LSET MSET MSETNX PSETEX RENAME RENAMENX RPOP RPOPLPUSH RPUSH RPUSHX SADD SET SETBIT SETEX SETNX SETRANGE SMOVE SPOP SREM UNLINK \
    ZADD ZINCRBY ZPOPMAX ZPOPMIN ZREM";
const BLOCKING_WRITES: [&str; 6] = ["BLMOVE", "BLPOP", "BRPOP", "BRPOPLPUSH", "BZPOPMAX", "BZPOPMIN"];
/// A client that has switched replies off would let the list of its requests grow.
const UNANSWERED_MAX: usize = 100_000;
/// The number of its Redis keys that describe a script.
const SCRIPT_KEYS_MAX: usize = 2;
/// Of a longer argument only the beginning is kept, because it is no name.
const NAME_BYTES_MAX: usize = 1_024;

#[derive(Default)]
pub(super) struct Resp {
    unanswered: VecDeque<Request>,
    /// The writes since MULTI.
    transaction: Option<Vec<Write>>,
    reply: Progress,
}

struct Request {
    write: Option<Sent>,
    /// A script may return null after it has written. Other commands say so that they have done nothing.
    is_script: bool,
    /// Its client expects a late reply.
    is_blocking: bool,
}

impl Protocol for Resp {
    fn request(&mut self, data: &[u8]) -> Option<Message> {
        let (bytes, whole_words) = command(data)?;
        let words: Vec<_> =
            whole_words.iter().map(|word| String::from_utf8_lossy(&word[..word.len().min(NAME_BYTES_MAX)])).collect();
        let Some((name, arguments)) = words.split_first() else { return Some(Message::new(bytes, None)) };
        let name = name.to_ascii_uppercase();
        let is_script = matches!(&*name, "EVAL" | "EVALSHA" | "FCALL");
        let mut write = match whole_words[..] {
            [_, text, ..] if is_script => script(&name, text, arguments),
            _ => plain_write(&name, arguments),
        };
        match (&*name, &mut self.transaction) {
            ("MULTI", None) => self.transaction = Some(Vec::new()),
            ("EXEC", Some(_)) => write = self.transaction.take().and_then(|writes| Write::atomic("MULTI", writes)),
            ("DISCARD" | "RESET", _) => self.transaction = None,
            (_, Some(writes)) => writes.extend(write.take()),
            (_, None) => {}
        }
        let write = write.map(Sent::now);
        // In version 3, these get pushed messages instead of a reply.
        if !name.ends_with("SUBSCRIBE") && self.unanswered.len() < UNANSWERED_MAX {
            let is_blocking = BLOCKING_WRITES.contains(&&*name);
            self.unanswered.push_back(Request { write: write.clone(), is_script, is_blocking });
        }
        Some(Message::new(bytes, write))
    }

    fn reply(&mut self, data: &[u8]) -> Option<Message> {
        let bytes = self.reply.value_bytes(data)?;
        let request = if data.starts_with(b">") { None } else { self.unanswered.pop_front() };
        let is_error = matches!(data, [b'-' | b'!', ..]);
        let is_null = matches!(data, [b'_', ..] | [b'$' | b'*', b'-', ..]);
        let confirmed = request.filter(|request| !is_error && (request.is_script || !is_null));
        let write = confirmed.and_then(|request| {
            let sent = request.write?;
            Some(if request.is_blocking { Sent::now(sent.write) } else { sent })
        });
        Some(Message::new(bytes, write))
    }
}

fn plain_write(name: &str, arguments: &[Cow<'_, str>]) -> Option<Write> {
    match (name, arguments) {
        ("XADD", [stream, ..]) => Some(Write::append(name, stream)),
        ("XSCHEDULE", [action, stream, ..]) if action.eq_ignore_ascii_case("ADD") => Some(Write::append(name, stream)),
        (_, [stream, ..]) if STREAM_WRITES.contains(&name) => Some(Write::to_stream(name, stream)),
        (_, [key, ..]) if VALUE_WRITES.split(' ').any(|write| write == name) => Some(Write::to_value(name, key)),
        _ => None,
    }
}

/// Only the node knows what a script does, so each one counts as a write that may append to any stream among its arguments.
/// `text` is the whole first argument, because scripts often begin with the same functions.
fn script(name: &str, text: &[u8], arguments: &[Cow<'_, str>]) -> Option<Write> {
    let [script, key_count, rest @ ..] = arguments else { return None };
    let mut words = vec![name.to_owned()];
    match name {
        "EVALSHA" => words.push(script.chars().take(8).collect()),
        "FCALL" => words.push(script.to_string()),
        _ => {
            let mut hasher = DefaultHasher::new();
            hasher.write(text);
            words.push(format!("{:08x}", hasher.finish() as u32));
        }
    }
    let key_count = key_count.parse::<usize>().ok()?.min(SCRIPT_KEYS_MAX);
    words.extend(rest.iter().take(key_count).map(|key| key_pattern(key)));
    Some(Write { kind: words.join(" "), appends_to: rest.iter().map(Cow::to_string).collect(), acknowledges: false })
}

/// The length of the first command, and its words.
fn command(data: &[u8]) -> Option<(usize, Vec<&[u8]>)> {
    let (first, mut rest) = line(data)?;
    let mut words = Vec::new();
    if let Some(count) = first.strip_prefix(b"*") {
        for _ in 0..number(count)? {
            let (header, body) = line(rest)?;
            let length = number(header.strip_prefix(b"$")?)?;
            rest = body.get(length..)?.get(2..)?;
            words.push(&body[..length]);
        }
    } else {
        words.extend(first.split(u8::is_ascii_whitespace).filter(|word| !word.is_empty()));
    }
    Some((data.len() - rest.len(), words))
}

/// How much of an incomplete value has been read. A large reply arrives in many parts, and must not be read again for each.
#[derive(Default)]
struct Progress {
    bytes: usize,
    /// The values that follow the next one.
    further_values: usize,
}

impl Progress {
    /// The length of the first value, with all that it contains. After `None`, the next `data` must begin with the same bytes.
    fn value_bytes(&mut self, data: &[u8]) -> Option<usize> {
        loop {
            let (header, mut rest) = line(data.get(self.bytes..)?)?;
            let (marker, length) = header.split_first()?;
            let mut values_left = self.further_values;
            match (marker, number(length)) {
                (b'$' | b'=' | b'!', Some(length)) => rest = rest.get(length..)?.get(2..)?,
                (b'*' | b'~' | b'>', Some(items)) => values_left = values_left.checked_add(items)?,
                (b'%', Some(pairs)) => values_left = values_left.checked_add(pairs.checked_mul(2)?)?,
                _ => {}
            }
            let bytes = data.len() - rest.len();
            if values_left == 0 {
                *self = Self::default();
                return Some(bytes);
            }
            *self = Self { bytes, further_values: values_left - 1 };
        }
    }
}

/// The first line without its end, and the rest.
fn line(data: &[u8]) -> Option<(&[u8], &[u8])> {
    let end = find(data, b"\n")?;
    Some((data[..end].trim_ascii_end(), &data[end + 1..]))
}

fn number(digits: &[u8]) -> Option<usize> {
    str::from_utf8(digits).ok()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_complete_values_of_a_reply_are_not_read_again() {
        let mut progress = Progress::default();
        assert_eq!(progress.value_bytes(b"*2\r\n:1\r\n$2\r\na"), None);
        // The first 8 bytes are overwritten, so reading them again would give another length.
        assert_eq!(progress.value_bytes(b"........$2\r\nab\r\n"), Some(16));
        assert_eq!(progress.value_bytes(b":1\r\n"), Some(4));
    }
}
