//! The state of the network between nodes and clients.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

/// Something that a fault can affect.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Host {
    /// From 1.
    Node(usize),
    Clients,
    Archive,
}

impl Host {
    pub(crate) fn node(&self) -> Option<usize> {
        if let Self::Node(number) = self { Some(*number) } else { None }
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Node(number) => write!(f, "node {number}"),
            Self::Clients => f.write_str("clients"),
            Self::Archive => f.write_str("the archive"),
        }
    }
}

/// A fault of one direction. The greater one prevails.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum LinkFault {
    Slow(Duration),
    /// The connection is closed instead of passing data.
    Reset,
    Cut,
}

/// The directions with a fault, by sender and receiver.
#[derive(Debug, Clone, Default)]
pub(crate) struct Links(BTreeMap<(Host, Host), LinkFault>);

impl Links {
    pub(crate) fn add(&mut self, direction: (Host, Host), fault: LinkFault) {
        let worst = self.0.entry(direction).or_insert(fault);
        *worst = fault.max(*worst);
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// `None` is an unknown node. It has the worst link of all nodes, so that no message passes a partition.
    pub(crate) fn fault(&self, from: Option<Host>, to: Option<Host>) -> Option<LinkFault> {
        let is = |wanted: Option<Host>, host: &Host| wanted.map_or(host.node().is_some(), |wanted| wanted == *host);
        self.0.iter().filter(|((a, b), _)| is(from, a) && is(to, b)).map(|(_, fault)| *fault).max()
    }
}
