//! CONFIG GET and SET, for the parameters that clients and their test suites use. Most describe the node and cannot be changed.
//! Some can be set, because programs do so, and have no effect: see [`WITHOUT_EFFECT`] and [`IGNORED`]. These have one: those
//! of streams ([`stream_settings`](super::stream_settings)), the level of the log, and those of the slow log and the latency
//! monitor.

use std::collections::BTreeMap;
use std::str::FromStr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

use millstream_node_config::{RespMode, RespOptions};
use millstream_node_watch::UNREAD_BYTES_MAX;
use millstream_node_world::{LOG_FILTER, Logging};
use millstream_streams::limits::{
    IDEMPOTENCY_DURATION_S_DEFAULT, IDEMPOTENCY_DURATION_S_MAX, IDEMPOTENCY_KEYS_DEFAULT, IDEMPOTENCY_KEYS_MAX,
};
use millstream_streams::redis::glob;
use millstream_streams::{NodeSize, StreamDefaults, StreamSettings};
use parking_lot::{Mutex, MutexGuard};

/// Parameters that can be set without effect, with their initial values. They tune Redis's encodings and background work, so
/// no client relies on their effect.
const WITHOUT_EFFECT: &[(&str, &str)] = &[
    ("hash-max-listpack-entries", "512"),
    ("hash-max-listpack-value", "64"),
    ("hash-max-ziplist-entries", "512"),
    ("hash-max-ziplist-value", "64"),
    ("hz", "10"),
    ("lazyfree-lazy-eviction", "no"),
    ("lazyfree-lazy-expire", "no"),
    ("lazyfree-lazy-server-del", "no"),
    ("lazyfree-lazy-user-del", "no"),
    ("lazyfree-lazy-user-flush", "no"),
    ("list-compress-depth", "0"),
    ("list-max-listpack-size", "-2"),
    ("list-max-ziplist-size", "-2"),
    ("set-max-intset-entries", "512"),
    ("set-max-listpack-entries", "128"),
    ("set-max-listpack-value", "64"),
    ("zset-max-listpack-entries", "128"),
    ("zset-max-listpack-value", "64"),
    ("zset-max-ziplist-entries", "128"),
    ("zset-max-ziplist-value", "64"),
];

/// Parameters that promise a behaviour that a node does not have, with what it does instead. CONFIG SET accepts them, because
/// frameworks set them at their start, and logs a warning. CONFIG GET still returns the value that describes the node.
const IGNORED: [(&str, &str); 4] = [
    ("busy-reply-threshold", "script-max-time-ms limits the time of a script"),
    ("lua-time-limit", "script-max-time-ms limits the time of a script"),
    ("maxmemory-policy", "keys are never evicted; at maxmemory, commands that add values are refused"),
    ("save", "no RDB files are written; every write is in the log, and `millstream backup` writes a backup"),
];

const NODE_BYTES: &str = "stream-node-max-bytes";
const NODE_ENTRIES: &str = "stream-node-max-entries";
const IDMP_DURATION: &str = "stream-idmp-duration";
const IDMP_KEYS: &str = "stream-idmp-maxsize";
const LOG_LEVEL: &str = "loglevel";
const SLOW_US: &str = "slowlog-log-slower-than";
/// Longer than that of Redis, 10 ms, as a write waits for the disks of a majority.
const SLOW_US_DEFAULT: i64 = 100_000;
const LATENCY_MS: &str = "latency-monitor-threshold";
const SLOW_ENTRIES: &str = "slowlog-max-len";

/// The integers that can be set, with their least and greatest values.
const INTEGERS: [(&str, i64, i64); 6] = [
    (IDMP_DURATION, 1, IDEMPOTENCY_DURATION_S_MAX as i64),
    (IDMP_KEYS, 1, IDEMPOTENCY_KEYS_MAX as i64),
    (LATENCY_MS, 0, i64::MAX),
    (NODE_ENTRIES, 0, i64::MAX),
    (SLOW_ENTRIES, 0, i64::MAX),
    (SLOW_US, -1, i64::MAX),
];

pub(crate) struct Settings {
    values: Mutex<BTreeMap<&'static str, String>>,
    /// Whether a parameter of streams differs from its initial value. Commands then need the lock.
    streams_changed: AtomicBool,
    /// The value of [`SLOW_US`].
    slow_us: AtomicI64,
    /// The value of [`LATENCY_MS`].
    latency_ms: AtomicU64,
    logging: Arc<dyn Logging>,
}

impl Settings {
    pub(crate) fn new(options: &RespOptions, logging: Arc<dyn Logging>) -> Self {
        let port = options.listen.as_deref().and_then(|address| address.rsplit(':').next()).unwrap_or("0");
        let owned = [
            ("port", port.to_owned()),
            ("client-output-buffer-limit", format!("normal 0 0 0 slave 0 0 0 pubsub {UNREAD_BYTES_MAX} 0 0")),
            ("maxclients", options.connections_max.to_string()),
            ("maxmemory-clients", options.clients_bytes_max.to_string()),
            (IDMP_DURATION, IDEMPOTENCY_DURATION_S_DEFAULT.to_string()),
            (IDMP_KEYS, IDEMPOTENCY_KEYS_DEFAULT.to_string()),
            (SLOW_US, SLOW_US_DEFAULT.to_string()),
            (SLOW_ENTRIES, "128".to_owned()),
            (LATENCY_MS, "0".to_owned()),
            (NODE_BYTES, NodeSize::BLOCK.bytes.to_string()),
            (NODE_ENTRIES, NodeSize::BLOCK.entries.to_string()),
        ];
        let fixed = [
            ("acl-pubsub-default", "resetchannels"),
            ("appendfsync", "always"),
            ("appendonly", "yes"),
            ("cluster-enabled", if options.mode == RespMode::Cluster { "yes" } else { "no" }),
            ("databases", "16"),
            ("maxmemory-policy", "noeviction"),
            ("requirepass", ""),
            ("save", ""),
            ("timeout", "0"),
        ];
        let fixed = fixed.iter().chain(WITHOUT_EFFECT).map(|(name, value)| (*name, (*value).to_owned()));
        Self {
            values: Mutex::new(fixed.chain(owned).collect()),
            streams_changed: AtomicBool::new(false),
            slow_us: AtomicI64::new(SLOW_US_DEFAULT),
            latency_ms: AtomicU64::new(0),
            logging,
        }
    }

    /// Adds a parameter that cannot be changed.
    pub(crate) fn with(self, name: &'static str, value: String) -> Self {
        self.settings().insert(name, value);
        self
    }

    /// Names and values of the parameters that match one of the patterns, by name.
    pub(crate) fn get<'p>(&self, patterns: impl Iterator<Item = &'p [u8]>) -> Vec<(String, String)> {
        let settings = self.settings();
        let mut found = BTreeMap::new();
        for pattern in patterns {
            let pattern = pattern.to_ascii_lowercase();
            if glob::matches(&pattern, LOG_LEVEL.as_bytes()) {
                found.insert(LOG_LEVEL.to_owned(), level_name(self.logging.filter()));
            }
            let matching = settings.iter().filter(|(name, _)| glob::matches(&pattern, name.as_bytes()));
            found.extend(matching.map(|(name, value)| ((*name).to_owned(), value.clone())));
        }
        found.into_iter().collect()
    }

    /// Sets all parameters, or none and returns why.
    pub(crate) fn set(&self, pairs: &[(&[u8], &[u8])]) -> Result<(), String> {
        let mut settings = self.settings();
        let mut changes = Vec::new();
        let mut filter = None;
        let mut ignored = BTreeMap::new();
        for (name, value) in pairs {
            let name = String::from_utf8_lossy(name).to_lowercase();
            let mut value = String::from_utf8_lossy(value).into_owned();
            if name == LOG_LEVEL {
                filter = Some(value);
                continue;
            }
            let failed = |why: &str| Err(format!("CONFIG SET failed (possibly related to argument '{name}') - {why}"));
            if let Some((known, reason)) = IGNORED.into_iter().find(|(known, _)| *known == name) {
                let is_true = settings.get(known).is_some_and(|current| current.eq_ignore_ascii_case(&value));
                if ignored.insert(known, (!is_true).then_some(reason)).is_some() {
                    return failed("duplicate parameter");
                }
                continue;
            }
            let Some((known, current)) = settings.get_key_value(name.as_str()) else {
                return Err(format!("Unknown option or number of arguments for CONFIG SET - '{name}'"));
            };
            if changes.iter().any(|(earlier, _)| earlier == known) {
                return failed("duplicate parameter");
            }
            if let Some((_, min, max)) = INTEGERS.iter().find(|(name, ..)| name == known) {
                // Redis accepts no plus sign and no leading zeros.
                match value.parse::<i64>().ok().filter(|number| number.to_string() == value) {
                    None => return failed("argument couldn't be parsed into an integer"),
                    Some(number) if (*min..=*max).contains(&number) => {}
                    Some(_) => return failed(&format!("argument must be between {min} and {max} inclusive")),
                }
            } else if *known == NODE_BYTES {
                match memory(&value) {
                    None => return failed("argument must be a memory value"),
                    Some(bytes) => value = bytes.to_string(),
                }
            } else if *current != value && !WITHOUT_EFFECT.iter().any(|(name, _)| name == known) {
                return failed("can't set immutable config");
            }
            changes.push((*known, value));
        }
        if let Some(level) = filter {
            let failed = |why| format!("CONFIG SET failed (possibly related to argument '{LOG_LEVEL}') - {why}");
            self.logging.set_filter(filter_of(&level)?).map_err(failed)?;
        }
        for (parameter, reason) in ignored {
            if let Some(reason) = reason {
                tracing::warn!(parameter, reason, "CONFIG SET has no effect on this parameter");
            }
        }
        settings.extend(changes);
        self.slow_us.store(number(&settings, SLOW_US), Ordering::Relaxed);
        self.latency_ms.store(number(&settings, LATENCY_MS), Ordering::Relaxed);
        self.streams_changed.store(of_streams(&settings) != StreamSettings::INITIAL, Ordering::Relaxed);
        Ok(())
    }

    /// The present values of the parameters of streams.
    pub(crate) fn of_streams(&self) -> StreamSettings {
        match self.streams_changed.load(Ordering::Relaxed) {
            true => of_streams(&self.settings()),
            false => StreamSettings::INITIAL,
        }
    }

    /// The capacity of the slow log; `None` if `time` is below its threshold.
    pub(crate) fn slow_entries_max(&self, time: Duration) -> Option<usize> {
        let slow_us = u128::try_from(self.slow_us.load(Ordering::Relaxed)).ok()?;
        (slow_us <= time.as_micros()).then(|| number(&self.settings(), SLOW_ENTRIES))
    }

    /// `time` in milliseconds; `None` if the latency monitor is off, or `time` is below its threshold.
    pub(crate) fn monitored_ms(&self, time: Duration) -> Option<u64> {
        let threshold_ms = Some(self.latency_ms.load(Ordering::Relaxed)).filter(|ms| 0 < *ms)?;
        u64::try_from(time.as_millis()).ok().filter(|ms| threshold_ms <= *ms)
    }

    fn settings(&self) -> MutexGuard<'_, BTreeMap<&'static str, String>> {
        self.values.lock()
    }
}

fn of_streams(settings: &BTreeMap<&'static str, String>) -> StreamSettings {
    let size = |name| u32::try_from(number::<u64>(settings, name)).unwrap_or(u32::MAX);
    StreamSettings {
        node_size: NodeSize { entries: size(NODE_ENTRIES), bytes: size(NODE_BYTES) },
        defaults: StreamDefaults {
            idempotency_duration_s: number(settings, IDMP_DURATION),
            idempotency_keys_max: number(settings, IDMP_KEYS),
        },
    }
}

fn number<N: FromStr + Default>(settings: &BTreeMap<&'static str, String>, name: &str) -> N {
    settings.get(name).and_then(|value| value.parse().ok()).unwrap_or_default()
}

/// The levels of Redis, and their filters.
const LEVELS: [(&str, &str); 5] = [
    ("debug", "debug,openraft=error,openraft::raft=off,sled=warn"),
    ("verbose", "debug,openraft=error,openraft::raft=off"),
    ("notice", LOG_FILTER),
    ("warning", "warn,openraft=error,openraft::raft=off"),
    ("nothing", "off"),
];

/// The filter of a level of Redis. Others are in the syntax of `MILLSTREAM_LOG`.
fn filter_of(level: &str) -> Result<&str, String> {
    match LEVELS.iter().find(|(name, _)| level.eq_ignore_ascii_case(name)) {
        Some((_, filter)) => Ok(filter),
        // A single word would be the name of a module.
        None if level.contains('=') || ["error", "warn", "info"].contains(&level) => Ok(level),
        None => Err(format!(
            "CONFIG SET failed (possibly related to argument '{LOG_LEVEL}') - argument(s) must be one of the following: \
             debug, verbose, notice, warning, nothing"
        )),
    }
}

fn level_name(filter: String) -> String {
    LEVELS.iter().find(|(_, known)| *known == filter).map_or(filter, |(name, _)| (*name).to_owned())
}

/// Bytes, in Redis's notation: `4096`, `4kb` (4096), `4k` (4000).
pub(crate) fn memory(value: &str) -> Option<u64> {
    let value = value.to_lowercase();
    let digits = value.trim_end_matches(|last: char| last.is_ascii_lowercase());
    let unit = match &value[digits.len()..] {
        "" | "b" => 1,
        "k" => 1_000,
        "kb" => 1 << 10,
        "m" => 1_000_000,
        "mb" => 1 << 20,
        "g" => 1_000_000_000,
        "gb" => 1 << 30,
        _ => return None,
    };
    digits.parse::<u64>().ok()?.checked_mul(unit)
}

#[cfg(test)]
mod tests {
    use millstream_node_world::FixedLogging;

    use super::*;

    #[test]
    fn settings_stay_what_they_are_unless_they_have_no_effect() {
        let settings = Settings::new(&RespOptions::default(), Arc::new(FixedLogging));
        let get = |pattern: &str| settings.get([pattern.as_bytes()].into_iter());
        assert_eq!(get("appendfsync"), [("appendfsync".into(), "always".into())]);
        assert_eq!(get("MAXM*").len(), 2);
        assert_eq!(get("no-such"), []);
        assert!(settings.set(&[(b"hz", b"20"), (b"appendfsync", b"no")]).is_err());
        assert_eq!(get("hz"), [("hz".into(), "10".into())], "all or none");
        assert_eq!(settings.set(&[(b"hz", b"20"), (b"appendfsync", b"always")]), Ok(()));
        assert_eq!(get("hz"), [("hz".into(), "20".into())]);
        assert!(settings.set(&[(b"no-such", b"1")]).is_err());
        assert_eq!(settings.set(&[(b"list-max-ziplist-size", b"4")]), Ok(()));
        assert_eq!(
            get("stream-idmp-*"),
            [("stream-idmp-duration", "100"), ("stream-idmp-maxsize", "10000")].map(owned)
        );
    }

    #[test]
    fn a_parameter_that_would_mislead_is_accepted_and_keeps_its_true_value() {
        let settings = Settings::new(&RespOptions::default(), Arc::new(FixedLogging));
        for (name, value, shown) in [("maxmemory-policy", "allkeys-lru", "noeviction"), ("save", "60 1", "")] {
            let pair = (name.as_bytes(), value.as_bytes());
            assert_eq!(settings.set(&[pair]), Ok(()));
            assert_eq!(settings.get([name.as_bytes()].into_iter()), [owned((name, shown))]);
            assert!(settings.set(&[pair, pair]).expect_err("refused").ends_with("duplicate parameter"));
        }
    }

    fn owned((name, value): (&str, &str)) -> (String, String) {
        (name.into(), value.into())
    }

    #[test]
    fn nodes_of_streams_have_a_size() {
        let settings = Settings::new(&RespOptions::default(), Arc::new(FixedLogging));
        let get = || settings.get([b"stream-node-*".as_slice()].into_iter());
        let both = |bytes, entries| [(NODE_BYTES, bytes), (NODE_ENTRIES, entries)].map(owned);
        assert_eq!((get(), settings.of_streams()), (both("12288", "100").into(), StreamSettings::INITIAL));
        for (name, value) in [(NODE_ENTRIES, "x"), (NODE_ENTRIES, "-1"), (NODE_BYTES, "4x"), (NODE_BYTES, "-1")] {
            assert!(settings.set(&[(name.as_bytes(), value.as_bytes())]).is_err(), "{name} {value}");
        }
        assert_eq!(settings.set(&[(b"stream-node-max-entries", b"10"), (b"STREAM-NODE-MAX-BYTES", b"1MB")]), Ok(()));
        assert_eq!(get(), both("1048576", "10"));
        assert_eq!(settings.of_streams().node_size, NodeSize { entries: 10, bytes: 1 << 20 });
        assert_eq!(settings.set(&[(b"stream-node-max-entries", b"9000000000")]), Ok(()));
        assert_eq!(settings.of_streams().node_size.entries, u32::MAX);
    }

    #[test]
    fn defaults_of_idempotency_have_the_ranges_of_redis() {
        let settings = Settings::new(&RespOptions::default(), Arc::new(FixedLogging));
        let set = |name: &str, value: &str| settings.set(&[(name.as_bytes(), value.as_bytes())]);
        for (name, value, why) in [
            (IDMP_DURATION, "0", "argument must be between 1 and 86400 inclusive"),
            (IDMP_DURATION, "86401", "argument must be between 1 and 86400 inclusive"),
            (IDMP_KEYS, "10001", "argument must be between 1 and 10000 inclusive"),
            (IDMP_KEYS, "05", "argument couldn't be parsed into an integer"),
        ] {
            assert_eq!(
                set(name, value),
                Err(format!("CONFIG SET failed (possibly related to argument '{name}') - {why}"))
            );
        }
        let twice = settings.set(&[(IDMP_KEYS.as_bytes(), b"5"), (IDMP_KEYS.as_bytes(), b"6")]);
        assert!(twice.expect_err("refused").ends_with("duplicate parameter"));
        assert_eq!(settings.of_streams(), StreamSettings::INITIAL);
        assert_eq!((set(IDMP_DURATION, "86400"), set(IDMP_KEYS, "1")), (Ok(()), Ok(())));
        assert_eq!(
            settings.of_streams().defaults,
            StreamDefaults { idempotency_duration_s: 86_400, idempotency_keys_max: 1 }
        );
    }
}
