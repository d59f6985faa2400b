//! The primaries of a Redis Cluster, and the keys that each one serves.

use std::collections::{BTreeMap, BTreeSet};

use crate::error::{Error, Result};
use crate::net::reply::Element;

const SLOTS: u16 = 16_384;

/// All slots, as ranges in ascending order: the last slot of each, and the address of its primary.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Slots {
    ranges: Vec<(u16, String)>,
    /// The addresses of primaries and replicas.
    pub(crate) nodes: BTreeSet<String>,
    /// By the address of a primary: the smallest address of its replicas, so that the choice rarely changes.
    replicas: BTreeMap<String, String>,
}

impl Slots {
    /// Reads the reply to CLUSTER SLOTS. `own_host` stands in for a host that the cluster leaves out.
    ///
    /// # Errors
    ///
    /// [`Error::Unavailable`] if a slot has no primary.
    pub(crate) fn parse(reply: Element<'_>, own_host: &str) -> Result<Self> {
        let address = |node: Element<'_>| {
            let [host, port] = node.first()?;
            let port: u16 = port.parse()?;
            Ok(match if host.is_null() { String::new() } else { host.parse()? } {
                host if host.is_empty() => format!("{own_host}:{port}"),
                host if host.contains(':') => format!("[{host}]:{port}"),
                host => format!("{host}:{port}"),
            })
        };
        let mut ranges = Vec::new();
        let mut nodes = BTreeSet::new();
        let mut replicas = BTreeMap::new();
        for range in reply.items()? {
            let [first, last, primary] = range.first()?;
            ranges.push((first.parse::<u16>()?, last.parse::<u16>()?, address(primary)?));
            let shard = range.items()?.skip(2).map(address).collect::<Result<Vec<_>>>()?;
            if let Some(replica) = shard.iter().skip(1).min() {
                replicas.insert(address(primary)?, replica.clone());
            }
            nodes.extend(shard);
        }
        ranges.sort();
        let end = ranges.iter().try_fold(0, |next, (first, last, _)| last.checked_add(1).filter(|_| *first == next));
        if end != Some(SLOTS) {
            return Err(Error::Unavailable("source: some slots of the cluster have no primary".to_owned()));
        }
        Ok(Self { ranges: ranges.into_iter().map(|(_, last, address)| (last, address)).collect(), nodes, replicas })
    }

    pub(crate) fn primary_of(&self, key: &[u8]) -> &str {
        let slot = slot(key);
        self.ranges.get(self.ranges.partition_point(|(last, _)| *last < slot)).map_or("", |(_, address)| address)
    }

    pub(crate) fn primaries(&self) -> BTreeSet<&str> {
        self.ranges.iter().map(|(_, address)| address.as_str()).collect()
    }

    pub(crate) fn replica_of(&self, primary: &str) -> Option<&str> {
        self.replicas.get(primary).map(String::as_str)
    }

    pub(crate) fn has_same_primaries(&self, other: &Slots) -> bool {
        self.ranges == other.ranges
    }
}

/// Only the part between the first `{` and the next `}` counts, unless it is empty.
fn slot(key: &[u8]) -> u16 {
    let after_brace = key.iter().position(|byte| *byte == b'{').map(|at| &key[at + 1..]);
    let tag = after_brace.and_then(|rest| Some(&rest[..rest.iter().position(|byte| *byte == b'}')?]));
    crc16::State::<crc16::XMODEM>::calculate(tag.filter(|tag| !tag.is_empty()).unwrap_or(key)) % SLOTS
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::net::reply::Reply;

    #[test]
    fn slots_of_keys_follow_the_rules_for_hash_tags() {
        assert_eq!(slot(b"123456789"), 0x31c3);
        assert_eq!(slot(b"a{123456789}b{c}"), 0x31c3);
        assert_ne!(slot(b"{}{123456789}"), 0x31c3);
    }

    #[test]
    fn keys_are_routed_only_if_all_slots_have_a_primary() {
        let parse = |first: u16| {
            let upper = format!("*3\r\n:{first}\r\n:16383\r\n*2\r\n$3\r\n::1\r\n:2\r\n");
            let reply = Reply(format!("*2\r\n{upper}*3\r\n:0\r\n:12739\r\n*2\r\n$-1\r\n:1\r\n").into());
            Slots::parse(reply.element(), "seed")
        };
        let slots = parse(12_740).expect("complete");
        assert_eq!((slots.primary_of(b"123456789"), slots.primary_of(b"a")), ("seed:1", "[::1]:2"));
        assert!(matches!(parse(12_741), Err(Error::Unavailable(_))));
    }
}
