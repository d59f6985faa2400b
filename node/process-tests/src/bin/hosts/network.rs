//! The network: each host has a namespace and an address, and a bridge connects all of them.
//!
//! Packet filters at the receiving end drop what a fault concerns, so each direction of each link can fail alone.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::io::Write as _;
use std::net::Ipv4Addr;
use std::process::{Command, Stdio};

use millstream_process_tests::Outcome;

use crate::isolation::run;

/// The number of the clients' host. Nodes have the numbers from 1.
pub(crate) const CLIENTS: usize = 0;
const BRIDGE: &str = "hosts";

pub(crate) struct Network {
    /// Number of hosts for nodes.
    hosts: usize,
    /// Sender and receiver of dropped packets.
    cut: BTreeSet<(usize, usize)>,
    /// Percentage of the packets lost on their way to a host.
    loss: BTreeMap<usize, u64>,
}

impl Network {
    pub(crate) fn create(hosts: usize) -> Outcome<Self> {
        ip(&["link", "set", "lo", "up"])?;
        ip(&["link", "add", BRIDGE, "type", "bridge"])?;
        ip(&["address", "add", &format!("{}/24", address(CLIENTS)), "dev", BRIDGE])?;
        ip(&["link", "set", BRIDGE, "up"])?;
        for host in 1..=hosts {
            let namespace = namespace(host);
            let port = format!("port{host}");
            ip(&["netns", "add", &namespace])?;
            ip(&["link", "add", &port, "type", "veth", "peer", "name", "eth0", "netns", &namespace])?;
            ip(&["link", "set", &port, "master", BRIDGE, "up"])?;
            ip(&["-n", &namespace, "address", "add", &format!("{}/24", address(host)), "dev", "eth0"])?;
            ip(&["-n", &namespace, "link", "set", "lo", "up"])?;
            ip(&["-n", &namespace, "link", "set", "eth0", "up"])?;
        }
        Ok(Self { hosts, cut: BTreeSet::new(), loss: BTreeMap::new() })
    }

    /// Drops all packets from the first to the second host of each pair.
    pub(crate) fn cut(&mut self, pairs: impl IntoIterator<Item = (usize, usize)>) -> Outcome<()> {
        self.cut.extend(pairs);
        self.filter()
    }

    /// Drops this percentage of the packets that `host` receives.
    pub(crate) fn lose(&mut self, host: usize, percent: u64) -> Outcome<()> {
        self.loss.insert(host, percent);
        self.filter()
    }

    /// Delivers all packets again.
    pub(crate) fn heal(&mut self) -> Outcome<()> {
        self.cut.clear();
        self.loss.clear();
        self.filter()
    }

    fn filter(&self) -> Outcome<()> {
        (CLIENTS..=self.hosts).try_for_each(|host| load_rules(host, &self.rules(host)))
    }

    /// The packet filter of a host, which replaces the previous one at once.
    fn rules(&self, host: usize) -> String {
        let mut rules =
            "flush ruleset\ntable ip faults {\nchain input {\ntype filter hook input priority 0\n".to_owned();
        for (from, _) in self.cut.iter().filter(|(_, to)| *to == host) {
            // Writing to a string cannot fail.
            let _ = writeln!(rules, "ip saddr {} drop", address(*from));
        }
        if let Some(percent) = self.loss.get(&host) {
            let _ = writeln!(rules, "numgen random mod 100 < {percent} drop");
        }
        rules + "}\n}\n"
    }
}

pub(crate) fn address(host: usize) -> Ipv4Addr {
    let last = if host == CLIENTS { 254 } else { host as u8 };
    Ipv4Addr::new(10, 77, 0, last)
}

fn namespace(host: usize) -> String {
    format!("host{host}")
}

/// A command that starts another program on `host`, in the same process.
pub(crate) fn launcher(host: usize) -> Vec<String> {
    vec!["nsenter".to_owned(), format!("--net=/run/netns/{}", namespace(host))]
}

fn ip(arguments: &[&str]) -> Outcome<()> {
    run(Command::new("ip").args(arguments))
}

fn load_rules(host: usize, rules: &str) -> Outcome<()> {
    let mut command = if host == CLIENTS {
        Command::new("nft")
    } else {
        let mut command = Command::new("ip");
        command.args(["netns", "exec", &namespace(host), "nft"]);
        command
    };
    let mut nft = command.args(["-f", "-"]).stdin(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
    if let Some(mut input) = nft.stdin.take() {
        input.write_all(rules.as_bytes())?;
    }
    let output = nft.wait_with_output()?;
    if output.status.success() {
        return Ok(());
    }
    Err(format!("nft refused the rules of host {host}: {}", String::from_utf8_lossy(&output.stderr).trim()).into())
}
