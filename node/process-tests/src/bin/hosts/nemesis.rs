//! Causes faults and repairs them.

use std::time::Duration;

use millstream_client::{Client, Error, Member};
use millstream_process_tests::node::client;
use millstream_process_tests::{Outcome, wait_for};
use millstream_workload::entropy::Rng;
use tokio::time::sleep;

use crate::clock::CACHED_SECONDS;
use crate::cluster::{Cluster, RECOVERY};
use crate::fault::{Fault, Kind, Victim};
use crate::network::CLIENTS;
use crate::outages::Role;

/// Free bytes that a full disk still has. A node refuses entries that add data below 64 MiB, and stops to count as one
/// with space below 256 MiB.
const LEFT: [u64; 3] = [0, 32 << 20, 128 << 20];
/// Largest jumps of a clock, in milliseconds.
const JUMPS_MS: [u64; 4] = [1_000, 30_000, 600_000, 7_200_000];
/// Time limit for a new node to receive the log before it votes.
const CATCH_UP: Duration = Duration::from_secs(20);

/// A fault that was repaired.
pub(crate) struct Struck {
    pub(crate) role: Role,
    pub(crate) what: String,
}

/// Causes a fault, waits, and repairs it. The nodes may need time to serve again.
pub(crate) async fn strike(cluster: &mut Cluster, fault: Fault) -> Outcome<Struck> {
    let Fault { kind, victim, lasts, mut rng } = fault;
    let leader = cluster.leader().await?;
    let followers: Vec<_> = cluster.members().into_iter().filter(|host| *host != leader).collect();
    let (host, role) = match victim {
        Victim::Leader => (leader, Role::Leader),
        Victim::Follower(place) => (followers[place as usize % followers.len()], Role::Follower),
    };
    let others: Vec<_> = cluster.members().into_iter().filter(|other| *other != host).collect();
    let rest: Vec<_> = followers.into_iter().filter(|other| *other != host).collect();
    let other = rest[rng.below(rest.len() as u64) as usize];
    let what = match kind {
        Kind::Partition => {
            let clients = rng.one_in(2);
            let outside = others.into_iter().chain(clients.then_some(CLIENTS));
            cluster.network.cut(outside.flat_map(|other| [(host, other), (other, host)]))?;
            sleep(lasts).await;
            cluster.network.heal()?;
            format!("host {host} reaches no other node{}", if clients { " and no client" } else { "" })
        }
        Kind::OneWay => {
            let deaf = rng.one_in(2);
            cluster.network.cut(others.iter().map(|other| if deaf { (*other, host) } else { (host, *other) }))?;
            sleep(lasts).await;
            cluster.network.heal()?;
            format!("host {host} {} other nodes", if deaf { "receives nothing from" } else { "sends nothing to" })
        }
        Kind::Link => {
            cluster.network.cut([(host, other), (other, host)])?;
            sleep(lasts).await;
            cluster.network.heal()?;
            format!("no packets between hosts {host} and {other}")
        }
        Kind::Loss => {
            let percent = 5 + rng.below(26);
            cluster.network.lose(host, percent)?;
            sleep(lasts).await;
            cluster.network.heal()?;
            format!("host {host} loses {percent} % of the packets")
        }
        Kind::Kill => {
            cluster.kill(host)?;
            sleep(lasts).await;
            cluster.run(host)?;
            format!("host {host}")
        }
        Kind::Pause => {
            cluster.pause(host, true)?;
            sleep(lasts).await;
            cluster.pause(host, false)?;
            format!("host {host}")
        }
        Kind::Power => {
            cluster.cut_power(&[host], None)?;
            sleep(lasts).await;
            cluster.run(host)?;
            format!("host {host}")
        }
        Kind::Blackout => {
            blackout(cluster)?;
            return Ok(Struck { role: Role::All, what: "all hosts".to_owned() });
        }
        Kind::DiskFull => {
            let left = LEFT[rng.below(LEFT.len() as u64) as usize];
            cluster.fill_disk(host, left)?;
            sleep(lasts).await;
            cluster.empty_disk(host)?;
            format!("host {host} has {} MiB left", left >> 20)
        }
        Kind::Clock => {
            let limit = JUMPS_MS[rng.below(JUMPS_MS.len() as u64) as usize];
            let sign = if rng.one_in(2) { 1.0 } else { -1.0 };
            let seconds = sign * (1 + rng.below(limit)) as f64 / 1e3;
            cluster.set_clock(host, seconds)?;
            sleep(Duration::from_secs(CACHED_SECONDS) + lasts).await;
            cluster.set_clock(host, 0.0)?;
            sleep(Duration::from_secs(CACHED_SECONDS)).await;
            format!("host {host} by {seconds:+.1} s")
        }
        Kind::Restart => {
            let mut hosts = cluster.members();
            let first = rng.below(hosts.len() as u64) as usize;
            hosts.rotate_left(first);
            for host in &hosts {
                restart(cluster, *host).await?;
            }
            return Ok(Struck { role: Role::All, what: format!("hosts {hosts:?}") });
        }
        Kind::Replace => {
            let new = replace(cluster, host, &mut rng).await?;
            format!("host {new} joins, host {host} leaves")
        }
    };
    Ok(Struck { role, what })
}

/// Cuts the power of all hosts at the same time, and starts all nodes again.
pub(crate) fn blackout(cluster: &mut Cluster) -> Outcome<()> {
    let hosts = cluster.members();
    cluster.cut_power(&hosts, None)?;
    hosts.iter().try_for_each(|host| cluster.run(*host))
}

/// Stops a node with SIGTERM and starts it again.
pub(crate) async fn restart(cluster: &mut Cluster, host: usize) -> Outcome<()> {
    cluster.stop(host).await?;
    cluster.run(host)?;
    cluster.serves(host).await
}

/// Makes the node of a host the leader.
pub(crate) async fn lead(cluster: &Cluster, host: usize) -> Outcome<()> {
    let client = client(&cluster.member_endpoints(), Duration::from_secs(10))?;
    let id = cluster.spec(host).id;
    retry_until_ok("transfer of leadership", async || client.transfer_leader(id).await).await
}

/// Replaces the node of `old` by a new one. Returns its host.
async fn replace(cluster: &mut Cluster, old: usize, rng: &mut Rng) -> Outcome<usize> {
    let client = client(&cluster.member_endpoints(), Duration::from_secs(10))?;
    let new = cluster.join(old)?;
    let old_id = cluster.spec(old).id;
    let new_id = cluster.spec(new).id;
    let address = cluster.spec(new).peer_address();
    retry_until_ok("new learner", async || client.add_learner(new_id, &address).await).await?;
    if rng.one_in(2) {
        retry_until_ok("new voter", async || change(&client, &[new_id], &[]).await).await?;
        retry_until_ok("removed voter", async || change(&client, &[], &[old_id]).await).await?;
    } else {
        retry_until_ok("replaced voter", async || change(&client, &[new_id], &[old_id]).await).await?;
    }
    cluster.leave(old).await?;
    Ok(new)
}

async fn change(client: &Client, add: &[u64], remove: &[u64]) -> Result<Vec<Member>, Error> {
    client.change_voters(add.iter().copied(), remove.iter().copied(), CATCH_UP).await
}

/// Repeats an order to the cluster until it succeeds, which is safe since each call names the desired state.
async fn retry_until_ok<T>(what: &str, attempt: impl AsyncFn() -> Result<T, Error>) -> Outcome<()> {
    let mut last = String::new();
    let done = wait_for(what, RECOVERY, async || match attempt().await {
        Ok(_) => Ok(Some(())),
        Err(error) => {
            last = error.to_string();
            Ok(None)
        }
    });
    done.await.map_err(|problem| format!("{problem}; the last attempt: {last}").into())
}
