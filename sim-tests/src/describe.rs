//! Descriptions of faults for the timeline.

use std::collections::BTreeMap;

use millstream_timeline::FaultKind;

use crate::disk::{Area, DiskFault};
use crate::net::Between;
use crate::plan::{Action, ClientSide, ClockFault, Direction};
use crate::rpc::{RpcEffect, RpcFault};

/// A fault without its times.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Description {
    pub(crate) kind: FaultKind,
    pub(crate) text: String,
    /// The affected hosts.
    pub(crate) hosts: Vec<String>,
}

impl Description {
    pub(crate) fn new(kind: FaultKind, hosts: &[impl ToString], text: impl Into<String>) -> Self {
        Self { kind, text: text.into(), hosts: hosts.iter().map(ToString::to_string).collect() }
    }
}

/// An action on the links of `nodes`. `None` for other actions, and if [`links`] describes its effect better.
pub(crate) fn action(action: &Action, nodes: &[String], all: &[String]) -> Option<Description> {
    let names = nodes.join(", ");
    let only = |direction: &Direction| match direction {
        Direction::Both => "",
        Direction::In => " (incoming data only)",
        Direction::Out => " (outgoing data only)",
    };
    let text = match action {
        Action::Ring => return Some(Description::new(FaultKind::Network, all, "partition the nodes into a ring")),
        _ if nodes.is_empty() => return None,
        Action::Pause { .. } => return Some(Description::new(FaultKind::Process, nodes, format!("pause {names}"))),
        Action::Isolate { direction, .. } => format!("isolate {names}{}", only(direction)),
        Action::Split { clients, .. } if nodes != all => match clients {
            ClientSide::All => format!("cut {names} off from the other nodes"),
            ClientSide::Inside => format!("cut {names} and the clients off from the other nodes"),
            ClientSide::Outside => format!("cut {names} off from the other nodes and the clients"),
        },
        Action::Flap { period_ms, .. } => format!("disconnect or reconnect {names} every {period_ms} ms"),
        Action::Slow { latency_ms, .. } => format!("delay the data of {names} by up to {latency_ms} ms"),
        Action::Hold { .. } => format!("hold back the data of {names}"),
        Action::ClientCut { direction, .. } => format!("cut {names} off from the clients{}", only(direction)),
        _ => return None,
    };
    Some(Description::new(FaultKind::Network, nodes, text))
}

/// The faults of links, grouped by the hosts that have most of them. `between` returns the faults of a pair.
pub(crate) fn links(mut hosts: Vec<String>, between: impl Fn(&str, &str) -> Between) -> Vec<Description> {
    let mut found = Vec::new();
    let healthy =
        |host: &str, hosts: &[String]| hosts.iter().filter(|it| between(host, it) == Between::default()).count();
    while let Some(worst) = (0..hosts.len()).min_by_key(|index| healthy(&hosts[*index], &hosts)) {
        let host = hosts.remove(worst);
        let mut groups: BTreeMap<String, Vec<&str>> = BTreeMap::new();
        for other in &hosts {
            let Between { cut_there, cut_back, held, slow } = between(&host, other);
            let faults = [
                (cut_there && cut_back).then(|| format!("cut {host} off from")),
                (cut_there && !cut_back).then(|| format!("drop the data from {host} to")),
                (!cut_there && cut_back).then(|| format!("drop the data to {host} from")),
                held.then(|| format!("hold back the data between {host} and")),
                slow.map(|latency| format!("add up to {} ms between {host} and", latency.as_millis())),
            ];
            faults.into_iter().flatten().for_each(|fault| groups.entry(fault).or_default().push(other));
        }
        for (fault, others) in groups {
            found.push(Description::new(FaultKind::Network, &[&host], format!("{fault} {}", others.join(", "))));
        }
    }
    found
}

pub(crate) fn disk(node: &str, fault: DiskFault) -> Description {
    let part = |area| match area {
        Area::Anywhere => "files",
        Area::Log => "log",
        Area::State => "state",
    };
    let text = match fault {
        DiskFault::FailRead { nth } => format!("fail disk read {nth} of {node}"),
        DiskFault::FailWrite { nth } => format!("fail disk write {nth} of {node}"),
        DiskFault::FailSync { nth } => format!("fail file sync {nth} of {node}"),
        DiskFault::FailSyncDir { nth } => format!("fail directory sync {nth} of {node}"),
        DiskFault::FailRename { nth } => format!("fail rename {nth} of {node}"),
        DiskFault::Full { bytes_left } => format!("fill the disk of {node} except for {bytes_left} bytes"),
        DiskFault::Stall { ms, area } => format!("delay each sync of the {} of {node} by {ms} ms", part(area)),
        DiskFault::FlipBits { area, .. } => format!("flip bits in the {} of {node}", part(area)),
        DiskFault::MisdirectWrite { nth, .. } => format!("misdirect disk write {nth} of {node}"),
        DiskFault::LoseSectors { area, .. } => format!("lose sectors in the {} of {node}", part(area)),
    };
    Description::new(FaultKind::Storage, &[node], text)
}

/// `None` if the clock is correct, or if the fault has no duration.
pub(crate) fn clock(node: &str, fault: ClockFault) -> Option<Description> {
    let text = match fault {
        ClockFault::Jump { ms: 0 } | ClockFault::Ahead { .. } => return None,
        ClockFault::Jump { ms } => format!("shift the wall clock of {node} by {ms:+} ms"),
        ClockFault::Drift { ppm } => format!("let the clocks of {node} drift by {ppm:+} ppm"),
        ClockFault::Frozen => format!("stop the wall clock of {node}"),
    };
    Some(Description::new(FaultKind::Other, &[node], text))
}

/// `name` returns the host of a node's id.
pub(crate) fn rpc(fault: &RpcFault, name: impl Fn(u64) -> String) -> Description {
    let share = if fault.one_in <= 1 { "all".to_owned() } else { format!("1 in {}", fault.one_in) };
    let mut words = vec![match fault.effect {
        RpcEffect::DropRequest => format!("drop {share} RPCs"),
        RpcEffect::DropAnswer => format!("drop the responses to {share} RPCs"),
        RpcEffect::DelayRequest { max_ms, .. } => format!("add up to {max_ms} ms to {share} RPCs"),
        RpcEffect::DelayAnswer { max_ms, .. } => format!("add up to {max_ms} ms to the responses to {share} RPCs"),
        RpcEffect::Replay { .. } => format!("repeat {share} RPCs"),
    }];
    words.extend(fault.from.map(|id| format!("from {}", name(id))));
    words.extend(fault.to.map(|id| format!("to {}", name(id))));
    let kinds: Vec<_> = fault.kinds.iter().map(|kind| format!("{kind:?}")).collect();
    words.extend((!kinds.is_empty()).then(|| format!("({})", kinds.join(", "))));
    let hosts: Vec<_> = fault.from.into_iter().chain(fault.to).map(name).collect();
    Description::new(FaultKind::Network, &hosts, words.join(" "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::net::Links;

    #[test]
    fn links_are_grouped_by_the_host_with_most_faults() {
        let mut faults = Links::default();
        for (from, to) in [("n2", "n1"), ("n1", "n2"), ("n2", "n3"), ("n3", "n2"), ("clients", "n2")] {
            faults.cut(from, to);
        }
        let found = links(["n1", "n2", "n3", "clients"].map(str::to_owned).into(), |a, b| faults.between(a, b));
        let texts: Vec<_> = found.into_iter().map(|fault| fault.text).collect();
        assert_eq!(texts, ["cut n2 off from n1, n3", "drop the data to n2 from clients"]);
    }
}
