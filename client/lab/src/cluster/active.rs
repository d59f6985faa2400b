//! The faults of a cluster: those that are active, and the record of all.

use std::collections::BTreeSet;

use millstream_timeline::{Fault, FaultKind};

use crate::network::links::{Host, LinkFault, Links};

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Effect {
    Down(usize),
    Frozen(usize),
    /// By sender and receiver.
    Links(Vec<(Host, Host)>, LinkFault),
    ArchiveOutage,
}

pub(crate) struct Active {
    /// Its position in the record.
    pub(crate) id: usize,
    /// The hosts by which `heal` ends it.
    pub(crate) named: BTreeSet<Host>,
    pub(crate) effect: Effect,
}

#[derive(Default)]
pub(crate) struct Faults {
    pub(crate) active: Vec<Active>,
    /// An active fault ends at `u64::MAX`.
    pub(crate) record: Vec<Fault>,
}

impl Faults {
    /// Returns the id of the fault.
    pub(super) fn begin(&mut self, start_ms: u64, description: String, named: BTreeSet<Host>, effect: Effect) -> usize {
        let kind = match effect {
            Effect::Down(_) | Effect::Frozen(_) => FaultKind::Process,
            Effect::Links(..) => FaultKind::Network,
            Effect::ArchiveOutage => FaultKind::Storage,
        };
        let (id, nodes) = (self.record.len(), named.iter().filter_map(Host::node).map(|number| number - 1).collect());
        self.record.push(Fault { start_ms, end_ms: u64::MAX, kind, description, nodes });
        self.active.push(Active { id, named, effect });
        id
    }

    pub(super) fn end(&mut self, end_ms: u64, is_chosen: impl Fn(&Active) -> bool) -> Vec<Active> {
        let ended: Vec<_> = self.active.extract_if(.., |fault| is_chosen(fault)).collect();
        ended.iter().for_each(|fault| self.record[fault.id].end_ms = end_ms);
        ended
    }

    pub(super) fn descriptions(&self) -> Vec<String> {
        self.active.iter().map(|fault| self.record[fault.id].description.clone()).collect()
    }

    pub(super) fn has(&self, effect: &Effect) -> bool {
        self.active.iter().any(|fault| fault.effect == *effect)
    }

    /// The sum of the active faults, so that the end of one does not heal another.
    pub(super) fn links(&self, nodes: usize) -> Links {
        let mut links = Links::default();
        for fault in &self.active {
            match &fault.effect {
                Effect::Links(directions, fault) => {
                    directions.iter().for_each(|direction| links.add(*direction, *fault))
                }
                // New connections wait in the proxy. With a full backlog, the system would deliver abandoned requests minutes after the repair.
                Effect::Frozen(number) => {
                    let senders = (1..=nodes).filter(|other| other != number).map(Host::Node).chain([Host::Clients]);
                    senders.for_each(|sender| links.add((sender, Host::Node(*number)), LinkFault::Cut));
                }
                Effect::Down(_) | Effect::ArchiveOutage => {}
            }
        }
        links
    }
}
