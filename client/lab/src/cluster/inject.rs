//! Begins and ends faults.

use std::collections::BTreeSet;
use std::os::unix::process::ExitStatusExt;
use std::time::Duration;

use futures::future::join_all;
use millstream_client::NodeRole;
use tokio::time::{Instant, sleep, timeout};

use super::active::{Active, Effect};
use super::{Cluster, POLL_INTERVAL, is_clean};
use crate::archive;
use crate::error::Error;
use crate::fault::{Fault, LOST_REPLIES, LOST_REQUESTS, Target};
use crate::network::links::{Host, LinkFault};
use crate::network::owner;

/// How long a fault that names a role waits for an election.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a request waits for the ports of a node that it has started.
const LISTEN_TIMEOUT: Duration = Duration::from_secs(30);

type Hosts = BTreeSet<Host>;

/// What a request has done.
pub(crate) struct Injected {
    /// For example "isolate node 1".
    pub(crate) description: String,
    /// The nodes that its targets meant.
    pub(crate) nodes: Vec<usize>,
    /// The ids of the faults that it has begun.
    pub(crate) ids: Vec<usize>,
}

impl Cluster {
    pub(crate) async fn inject(&self, fault: &Fault) -> Result<Injected, Error> {
        fault.check(self.nodes.len()).map_err(Error::Usage)?;
        let [hosts, other] = self.resolve(fault.targets()).await?;
        let nodes: Vec<usize> = hosts.iter().filter_map(Host::node).collect();
        let all: Hosts = self.members().map(|node| Host::Node(node.number)).collect();
        let mut ids = Vec::new();
        let mut begin = |description: &str, named: Hosts, effect| {
            ids.push(self.faults.lock().begin(self.now_ms(), description.to_owned(), named, effect));
        };
        let describe = |verb: &str| format!("{verb} {}", list(&hosts));
        let description = match fault {
            Fault::Kill(_) => {
                ids = self.take_down(&nodes, "kill", libc::SIGKILL).await;
                describe("kill")
            }
            Fault::Restart(_) => {
                self.take_down(&nodes, "restart", libc::SIGTERM).await;
                self.start_again(&nodes).await?;
                describe("restart")
            }
            Fault::Wipe(_) => {
                self.wipe(&nodes).await?;
                describe("wipe")
            }
            Fault::Freeze(_) => {
                if let Some(number) = nodes.iter().find(|number| self.node(**number).pid().is_none()) {
                    return Err(Error::Refused(format!("node {number} is down")));
                }
                for &number in &nodes {
                    self.node(number).signal(libc::SIGSTOP);
                    begin(&format!("freeze node {number}"), [Host::Node(number)].into(), Effect::Frozen(number));
                }
                describe("freeze")
            }
            Fault::Isolate(_) => {
                let (archive, others): (Hosts, Hosts) = hosts.iter().partition(|host| **host == Host::Archive);
                if !archive.is_empty() && !self.options.has_archive {
                    return Err(Error::Refused(
                        "an outage of the archive needs a cluster that was started with --archive".into(),
                    ));
                }
                // Each is a fault of its own, so that `heal` can end one.
                let cuts =
                    others.iter().map(|host| Ok((*host, self.links(&[*host].into(), &all, false, LinkFault::Cut)?)));
                let cuts = cuts.collect::<Result<Vec<_>, Error>>()?;
                for (host, effect) in
                    cuts.into_iter().chain(archive.into_iter().map(|host| (host, Effect::ArchiveOutage)))
                {
                    begin(&format!("isolate {host}"), [host].into(), effect);
                }
                describe("isolate")
            }
            Fault::Partition { is_one_way, .. } => {
                let (named, other) = (&hosts | &other, if other.is_empty() { &all - &hosts } else { other });
                let description = match is_one_way {
                    true => format!("stop data from {} to {}", list(&hosts), list(&other)),
                    false => format!("partition {} from {}", list(&hosts), list(&other)),
                };
                begin(&description, named, self.links(&hosts, &other, *is_one_way, LinkFault::Cut)?);
                description
            }
            Fault::Slow(_, delay) => {
                let description = format!("{} by {} ms", describe("slow"), delay.as_millis());
                begin(&description, hosts.clone(), self.links(&hosts, &all, false, LinkFault::Slow(*delay))?);
                description
            }
            Fault::LoseReplies => {
                let clients: Hosts = [Host::Clients].into();
                begin(LOST_REPLIES, clients.clone(), self.links(&all, &clients, true, LinkFault::Reset)?);
                LOST_REPLIES.to_owned()
            }
            Fault::LoseRequests => {
                let clients: Hosts = [Host::Clients].into();
                begin(LOST_REQUESTS, clients.clone(), self.links(&clients, &all, true, LinkFault::Reset)?);
                LOST_REQUESTS.to_owned()
            }
            Fault::Heal(_) => {
                let is_all = hosts.is_empty() || fault.targets()[0] == [Target::All];
                let active = self.faults.lock().descriptions().join("; ");
                let is_unnamed = self.faults.lock().active.iter().all(|fault| fault.named.is_disjoint(&hosts));
                // After `isolate leader`, another node leads.
                if !is_all && is_unnamed && !active.is_empty() {
                    return Err(Error::Refused(format!("no fault names {}; these are active: {active}", list(&hosts))));
                }
                let description = self.end_faults(|fault| is_all || !fault.named.is_disjoint(&hosts)).await?;
                return Ok(Injected { description, nodes, ids });
            }
        };
        self.apply_faults()?;
        self.say(&description);
        Ok(Injected { description, nodes, ids })
    }

    /// Ends the chosen faults, and says which these were.
    pub(crate) async fn end_faults(&self, is_chosen: impl Fn(&Active) -> bool) -> Result<String, Error> {
        let changing = self.changing.lock().await;
        let ended = self.faults.lock().end(self.now_ms(), is_chosen);
        if ended.is_empty() {
            return Ok("no such fault is active".to_owned());
        }
        self.apply_faults()?;
        let (mut down, mut descriptions) = (Vec::new(), Vec::new());
        for fault in ended {
            let faults = self.faults.lock();
            descriptions.push(faults.record[fault.id].description.clone());
            match fault.effect {
                Effect::Down(number) => down.push(number),
                Effect::Frozen(number) if !faults.has(&fault.effect) => self.node(number).signal(libc::SIGCONT),
                _ => {}
            }
        }
        drop(changing);
        let description = format!("healed: {}", descriptions.join("; "));
        self.say(&description);
        self.start_again(&down).await.map(|()| description)
    }

    /// Gives the proxies and the archive the state that the active faults demand.
    pub(super) fn apply_faults(&self) -> Result<(), Error> {
        let faults = self.faults.lock();
        self.network.links.send_replace(faults.links(self.nodes.len()));
        if self.options.has_archive {
            archive::set_available(self.data_dir(), !faults.has(&Effect::ArchiveOutage))?;
        }
        Ok(())
    }

    fn links(&self, side: &Hosts, other: &Hosts, is_one_way: bool, fault: LinkFault) -> Result<Effect, Error> {
        let forward = side.iter().flat_map(|a| other.iter().map(move |b| (*a, *b))).filter(|(a, b)| a != b);
        let back = forward.clone().map(|(a, b)| (b, a)).filter(|_| !is_one_way);
        let directions: Vec<_> = forward.chain(back).collect();
        let problem = if !self.options.has_proxies {
            "faults of the network need proxies, and this cluster was started with --no-proxies or by run.sh --release"
        } else if directions.is_empty() {
            "the fault would affect no link, because nothing is on the other side"
        } else if directions.iter().any(|(a, b)| a.node().and(b.node()).is_some())
            && let Some(missing) = owner::missing()
        {
            missing
        } else {
            return Ok(Effect::Links(directions, fault));
        };
        Err(Error::Refused(problem.to_owned()))
    }

    /// Ends the nodes at the same time, and returns the ids of these faults.
    async fn take_down(&self, nodes: &[usize], verb: &str, signal: libc::c_int) -> Vec<usize> {
        let _changing = self.changing.lock().await;
        let ending = nodes.iter().map(async |&number| {
            let id = self.note_down(number, format!("{verb} node {number}"));
            let status = self.stop_node(self.node(number), signal).await;
            if let Some(status) = status.filter(|status| status.signal() != Some(signal) && !is_clean(*status)) {
                self.note_crash(self.node(number), status);
            }
            id
        });
        join_all(ending).await
    }

    /// Starts the nodes, and waits until they listen.
    async fn start_again(&self, nodes: &[usize]) -> Result<(), Error> {
        let start = |number: &usize| {
            let started = self.start_node(self.node(*number), false);
            started.inspect_err(|_| _ = self.note_down(*number, format!("node {number} does not start")))
        };
        // One failure must not keep the others down.
        nodes.iter().map(start).collect::<Vec<_>>().into_iter().collect::<Result<(), _>>()?;
        for node in nodes.iter().map(|number| self.node(*number)).filter(|node| !node.is_removed()) {
            let listening = async {
                while node.pid().is_some() && !node.listens().await {
                    sleep(POLL_INTERVAL).await;
                }
            };
            if timeout(LISTEN_TIMEOUT, listening).await.is_err() || node.pid().is_none() {
                return Err(Error::Unavailable(format!(
                    "node {} does not listen; the end of its log:\n{}",
                    node.number,
                    node.log_tail()
                )));
            }
        }
        Ok(())
    }

    async fn wipe(&self, nodes: &[usize]) -> Result<(), Error> {
        let refused = |problem| Error::Refused(format!("a wipe could lose data now: {problem}"));
        let (faults_before, start) = (self.faults.lock().record.len(), Instant::now());
        loop {
            let agreed = self.agreement().await;
            let is_calm = {
                let faults = self.faults.lock();
                faults.active.is_empty() && faults.record.len() == faults_before
            };
            match agreed {
                _ if !is_calm => return Err(refused("another fault is active".to_owned())),
                Ok(agreed) if agreed.len() < 3 => return Err(refused("fewer than three nodes are left".to_owned())),
                // The former self of a wiped node still counts as a voter for a moment.
                Ok(agreed) if agreed.iter().all(|status| status.members.len() == agreed.len()) => break,
                _ if start.elapsed() < ELECTION_TIMEOUT => sleep(5 * POLL_INTERVAL).await,
                agreed => {
                    return Err(refused(agreed.err().unwrap_or_else(|| "the cluster has other members".to_owned())));
                }
            }
        }
        self.take_down(nodes, "wipe", libc::SIGKILL).await;
        for node in nodes.iter().map(|number| self.node(*number)) {
            std::fs::remove_dir_all(&node.data_dir).map_err(Error::file(&node.data_dir))?;
        }
        self.start_again(nodes).await
    }

    /// The hosts that the targets mean now. Each `follower` is another node.
    async fn resolve(&self, sides: [&[Target]; 2]) -> Result<[Hosts; 2], Error> {
        let (targets, start) = (sides.concat(), Instant::now());
        let has_roles = targets.iter().any(|target| matches!(target, Target::Leader | Target::Follower));
        loop {
            let answers = if has_roles { self.ask_all().await } else { Vec::new() };
            let with_role = |role| {
                answers.iter().filter_map(move |(node, status)| {
                    Some((status.as_ref().ok().filter(|it| it.role() == role)?.term, node.number))
                })
            };
            let leader = with_role(NodeRole::Leader).max().map(|(_, number)| number);
            let mut followers: Vec<_> = with_role(NodeRole::Follower).map(|(_, number)| number).collect();
            followers.retain(|number| !targets.contains(&Target::Node(*number)));
            followers.sort_by_key(|number| {
                self.faults.lock().active.iter().any(|it| it.named.contains(&Host::Node(*number)))
            });
            let mut followers = followers.into_iter();
            let mut hosts = |target: &Target| match target {
                Target::Node(number) => Ok(vec![Host::Node(*number)]),
                Target::Leader => leader.map(|it| vec![Host::Node(it)]).ok_or("the cluster has no leader"),
                Target::Follower => {
                    followers.next().map(|it| vec![Host::Node(it)]).ok_or("too few nodes are followers")
                }
                Target::All => Ok(self.members().map(|node| Host::Node(node.number)).collect()),
                Target::Clients => Ok(vec![Host::Clients]),
                Target::Archive => Ok(vec![Host::Archive]),
                Target::InUse => Ok(vec![Host::Node(self.network.writes.lock().node_in_use().unwrap_or(1))]),
                Target::Frozen => {
                    let is_frozen = |number: &usize| self.faults.lock().has(&Effect::Frozen(*number));
                    Ok((1..=self.nodes.len()).filter(is_frozen).map(Host::Node).collect())
                }
            };
            match sides.map(|side| side.iter().map(&mut hosts).collect::<Result<Vec<_>, _>>()) {
                [Ok(side), Ok(other)] => return Ok([side, other].map(|hosts| hosts.into_iter().flatten().collect())),
                [Err(problem), _] | [_, Err(problem)] if ELECTION_TIMEOUT < start.elapsed() => {
                    let silent: String = answers
                        .iter()
                        .filter_map(|(_, status)| Some(format!("; {}", status.as_ref().err()?)))
                        .collect();
                    return Err(Error::Refused(format!("{problem}{silent}")));
                }
                _ => sleep(5 * POLL_INTERVAL).await,
            }
        }
    }
}

/// For example "nodes 1, 3 and clients".
fn list(hosts: &Hosts) -> String {
    let numbers: Vec<_> = hosts.iter().filter_map(Host::node).map(|number| number.to_string()).collect();
    let nodes = (!numbers.is_empty())
        .then(|| format!("node{} {}", if numbers.len() == 1 { "" } else { "s" }, numbers.join(", ")));
    let others = hosts.iter().filter(|host| host.node().is_none()).map(Host::to_string);
    nodes.into_iter().chain(others).collect::<Vec<_>>().join(" and ")
}
