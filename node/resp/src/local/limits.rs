//! The parameters of CONFIG GET and SET that belong to the whole cluster: `maxmemory`, `notify-keyspace-events` and the
//! [`ClusterLimit`]s.

use millstream_node_service::{ClusterSettings, Service};
use millstream_streams::commands::values::KeyWrite;
use millstream_streams::redis::arguments::{ErrorReply, Parsed, is_word};
use millstream_streams::{ClusterLimit, KeyspaceEvents};

use crate::server::settings;

const MAX_MEMORY: &str = "maxmemory";
const EVENTS: &str = "notify-keyspace-events";
/// Redis's names for the time of a script. They show the limit, but do not set it: Redis does not stop a script at that time.
const SCRIPT_TIME: [&str; 2] = ["busy-reply-threshold", "lua-time-limit"];

/// The name and the value of a parameter in CONFIG SET.
pub(super) type Pair<'a> = (&'a [u8], &'a [u8]);

/// The names and current values of the parameters.
pub(super) fn values(service: &Service) -> Vec<(&'static str, String)> {
    let ClusterSettings { limits, value_bytes_max, events } = service.node().settings();
    let value = |limit| match (limit, limits.get(limit)) {
        (ClusterLimit::ScriptTime, 0) => service.limits.script_time_max.as_millis() as u64,
        (_, value) => value,
    };
    let mut values = vec![(MAX_MEMORY, value_bytes_max)];
    values.extend(ClusterLimit::ALL.map(|limit| (limit.name(), value(limit))));
    values.extend(SCRIPT_TIME.map(|name| (name, value(ClusterLimit::ScriptTime))));
    let numbers = values.into_iter().map(|(name, number)| (name, number.to_string()));
    numbers.chain([(EVENTS, events.to_string())]).collect()
}

fn events(letters: &[u8]) -> Parsed<KeyspaceEvents> {
    let invalid = || failed(EVENTS, "Invalid event class character. Use 'Ag$lshzxeKEtmdnocaSTIV'.");
    let events = KeyspaceEvents::parse(letters).ok_or_else(invalid)?;
    if events != events.without_key_misses() {
        let reason = "the class m is left out, because reads publish no events";
        tracing::warn!(parameter = EVENTS, reason, "CONFIG SET has no effect on this parameter");
    }
    Ok(events.without_key_misses())
}

/// Returns the writes for the parameters of the cluster, and the other parameters.
pub(super) fn parse<'a>(pairs: impl Iterator<Item = Pair<'a>>) -> Parsed<(Vec<KeyWrite>, Vec<Pair<'a>>)> {
    let mut memory = None;
    let mut new_events = None;
    let mut limits = Vec::new();
    let mut others = Vec::new();
    for (name, value) in pairs {
        let number = settings::memory(&String::from_utf8_lossy(value));
        if is_word(name, MAX_MEMORY) {
            memory = Some(number.ok_or_else(|| failed(MAX_MEMORY, "argument must be a memory value"))?);
        } else if is_word(name, EVENTS) {
            new_events = Some(KeyWrite::SetEvents(events(value)?));
        } else if let Some(limit) = ClusterLimit::ALL.into_iter().find(|limit| is_word(name, limit.name())) {
            limits.push((limit, checked(limit, value, number)?));
        } else {
            others.push((name, value));
        }
    }
    let limits = Some(limits).filter(|limits| !limits.is_empty()).map(KeyWrite::SetLimits);
    Ok((limits.into_iter().chain(memory.map(KeyWrite::SetMemoryLimit)).chain(new_events).collect(), others))
}

fn checked(limit: ClusterLimit, text: &[u8], number: Option<u64>) -> Parsed<u64> {
    let number = match limit {
        ClusterLimit::ScriptTime => {
            number.filter(|_| text.iter().all(u8::is_ascii_digit)).ok_or("argument couldn't be parsed into an integer")
        }
        _ => number.ok_or("argument must be a memory value"),
    };
    let number = number.map_err(|why| failed(limit.name(), why))?;
    let range = limit.range();
    if range.contains(&number) {
        return Ok(number);
    }
    Err(failed(limit.name(), &format!("argument must be between {} and {} inclusive", range.start(), range.end())))
}

fn failed(name: &str, why: &str) -> ErrorReply {
    ErrorReply::err(format!("CONFIG SET failed (possibly related to argument '{name}') - {why}"))
}
