//! Nodes come and go: learners, promotions, removals, transfers, and what is refused.

use millstream_streams::limits::ADDRESS_BYTES_MAX;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use crate::api::support::{Clients, check_refused, seconds};
use crate::support::{Cluster, Port, client_address, image, peer, run, wipe, with_stable_leader, write_image};
use futures::TryStreamExt;
use millstream_client::{Append, Client, Error, ErrorReason, Range, Read};
use millstream_node::config::{Config, Engine, Secret};
use millstream_node::storage::engine_of;
use millstream_node::world::{RpcKind, World};
use millstream_proto::admin::v1 as admin;

/// A thread that appends until it is told to stop, and insists on each entry.
struct Writer {
    stop: Arc<AtomicBool>,
    written: Arc<AtomicU64>,
    thread: std::thread::JoinHandle<()>,
}

impl Writer {
    fn start(client: Client) -> Self {
        let (stop, written) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicU64::new(0)));
        let (stopping, count) = (stop.clone(), written.clone());
        let thread = std::thread::spawn(move || {
            run(async {
                while !stopping.load(Ordering::Relaxed) {
                    let number = count.load(Ordering::Relaxed).to_string();
                    client.append(Append::to("orders").field("number", number)).await.expect("appended");
                    count.fetch_add(1, Ordering::Relaxed);
                }
            });
        });
        Self { stop, written, thread }
    }

    /// Waits for another 20 entries.
    fn goes_on(&self, cluster: &Cluster) {
        let before = self.written.load(Ordering::Relaxed);
        cluster.eventually("writes", || (before + 20 <= self.written.load(Ordering::Relaxed)).then_some(()));
    }

    fn stop(self) -> u64 {
        self.stop.store(true, Ordering::Relaxed);
        self.thread.join().expect("every append succeeded");
        self.written.load(Ordering::Relaxed)
    }
}

fn refused(error: Error, reason: ErrorReason, text: &str) {
    assert_eq!(error.reason(), Some(reason), "{error}");
    assert!(error.to_string().contains(text), "{error}");
}

#[test]
fn a_cluster_grows_and_shrinks_under_writes() {
    let mut cluster = Cluster::start(3, |_| ());
    let leader = cluster.leader();
    let client = cluster.client([1, 2, 3]);
    let writer = Writer::start(client.clone());
    writer.goes_on(&cluster);

    // A fourth node waits, is added, catches up, and votes.
    cluster.join(4, |_| ()).expect("it starts");
    let members = run(client.add_learner(4, peer(4))).expect("added");
    assert_eq!(members.last().map(|member| (member.node_id, member.voter)), Some((4, false)));
    run(client.add_learner(4, peer(4))).expect("a repeat does no harm");
    let members = run(client.change_voters([4], [], Duration::from_secs(30))).expect("promoted");
    assert!(members.iter().all(|member| member.voter) && members.len() == 4, "{members:?}");
    run(client.change_voters([4], [], Duration::ZERO)).expect("a repeat does no harm");
    writer.goes_on(&cluster);

    // The leader goes for good, and is stopped.
    let members = run(client.change_voters([], [leader], Duration::ZERO)).expect("removed");
    assert!(members.iter().all(|member| member.node_id != leader), "{members:?}");
    cluster.stop(leader);
    let second = cluster.leader();
    assert_ne!(second, leader);
    writer.goes_on(&cluster);
    run(client.change_voters([], [leader], Duration::ZERO)).expect("a repeat does no harm");

    // Leadership moves to where it is wanted.
    let target = cluster.running().into_iter().find(|id| *id != second).expect("three run");
    let term = run(client.transfer_leader(target)).expect("transferred");
    cluster.eventually("the leader that was asked for", || (cluster.leader() == target).then_some(()));
    assert!(term <= cluster.status(target).term);
    run(client.transfer_leader(target)).expect("a repeat does no harm");
    writer.goes_on(&cluster);

    let written = writer.stop();
    cluster.converged();
    let entries: Vec<_> = run(async { client.range_all(Range::of("orders")).try_collect().await.expect("readable") });
    assert_eq!(entries.len() as u64, written, "nothing is lost and nothing twice");
}

/// The procedure of `docs/operations/upgrade.md`.
#[test]
fn the_engine_of_a_cluster_is_changed_under_writes() {
    let with = |engine| {
        move |config: &mut Config| {
            // New nodes get a snapshot.
            (config.engine, config.checkpoint.entries, config.log.entries_kept) = (engine, 10, 0);
        }
    };
    let mut cluster = Cluster::start(3, with(Engine::Redb));
    let client = cluster.client(1..=6);
    let writer = Writer::start(client.clone());
    for (old, new) in [(1, 4), (2, 5), (3, 6)] {
        writer.goes_on(&cluster);
        cluster.eventually("purged logs", || {
            cluster.running().iter().all(|id| 1 < cluster.status(*id).first_log_index).then_some(())
        });
        cluster.join(new, with(Engine::Sled)).expect("it starts");
        run(client.add_learner(new, peer(new))).expect("added");
        run(client.change_voters([new], [], Duration::from_secs(30))).expect("promoted");
        run(client.change_voters([], [old], Duration::ZERO)).expect("removed");
        cluster.stop(old);
    }
    writer.goes_on(&cluster);
    let written = writer.stop();
    for id in 4..=6 {
        cluster.stop(id);
        assert_eq!(engine_of(&World::real(), &cluster.data_dir(id)), Some(Engine::Sled));
    }
    (4..=6).for_each(|id| cluster.boot(id).expect("it starts"));
    cluster.converged();
    let entries: Vec<_> = run(async { client.range_all(Range::of("orders")).try_collect().await.expect("readable") });
    assert_eq!(entries.len() as u64, written, "nothing is lost and nothing twice");
}

/// Whether a node votes, as another sees it. `None`: it is no member.
fn votes(cluster: &Cluster, seen_by: u64, id: u64) -> Option<bool> {
    cluster.status(seen_by).members.into_iter().find(|member| member.node_id == id).map(|member| member.voter)
}

#[test]
fn retrying_an_interrupted_change_does_not_report_success_early() {
    let mut cluster = Cluster::start(3, |_| ());
    let leader = cluster.leader();
    let others: Vec<u64> = (1..=3).filter(|id| *id != leader).collect();
    cluster.join(4, |_| ()).expect("it starts");
    let client = cluster.client([1, 2, 3]);
    run(client.add_learner(4, peer(4))).expect("added");
    cluster.eventually("a learner that is known", || {
        let record = cluster.server(leader).replica().with_state(|state| state.node(4).is_some());
        record.then_some(())
    });

    // One comes and one goes: two sets of voters are in force. The caller goes away between the two steps.
    let (add, remove) = (BTreeSet::from([4]), BTreeSet::from([others[0]]));
    let replica = cluster.server(leader).replica();
    let is_joint = || votes(&cluster, leader, 4) == Some(true) && votes(&cluster, leader, others[0]) == Some(true);
    run(async {
        let until_joint = async {
            while !is_joint() {
                tokio::task::yield_now().await;
            }
        };
        tokio::select! {
            biased;
            () = until_joint => {}
            changed = replica.members().change_voters(&add, &remove, Duration::from_secs(30)) => changed.expect("changed"),
        }
    });
    // A repeat is refused as not ready until the first step is committed.
    cluster.eventually("commit of the first step", || {
        let status = cluster.status(leader);
        (status.last_log_index <= status.applied_index).then_some(())
    });
    run(replica.members().change_voters(&add, &remove, Duration::from_secs(30))).expect("a repeat goes on with it");
    assert_eq!((votes(&cluster, leader, 4), votes(&cluster, leader, others[0])), (Some(true), None));
    let before = cluster.status(leader).last_log_index;
    run(replica.members().change_voters(&add, &remove, Duration::ZERO)).expect("a repeat does no harm");
    assert_eq!(cluster.status(leader).last_log_index, before, "and writes nothing");

    // One that cannot be committed: of the four that there would be, two are down. It is never "done".
    cluster.stop(others[0]);
    cluster.join(5, |_| ()).expect("it starts");
    run(client.add_learner(5, peer(5))).expect("added");
    cluster.eventually("a learner that is known", || {
        let record = cluster.server(leader).replica().with_state(|state| state.node(5).is_some());
        record.then_some(())
    });
    cluster.kill(5);
    cluster.kill(others[1]);
    let add = BTreeSet::from([5]);
    let replica = cluster.server(leader).replica().clone();
    let nothing = BTreeSet::new();
    for _ in 0..3 {
        let changed = run(async {
            let change = replica.members().change_voters(&add, &nothing, Duration::ZERO);
            tokio::time::timeout(Duration::from_secs(2), change).await
        });
        assert!(!matches!(changed, Ok(Ok(()))), "it is not committed");
    }
    cluster.boot(5).expect("it starts");
    let mut changed = Err(());
    cluster.eventually("five voters", || {
        changed = run(async {
            let leads = cluster.server(cluster.leader()).replica();
            leads.members().change_voters(&add, &nothing, Duration::from_secs(10)).await.map_err(drop)
        });
        changed.ok()
    });
    assert_eq!(votes(&cluster, cluster.leader(), 5), Some(true));
}

#[test]
fn a_removed_node_detects_its_removal() {
    let mut cluster = Cluster::start(3, |_| ());
    let leader = cluster.leader();
    let others: Vec<u64> = (1..=3).filter(|id| *id != leader).collect();
    let client = cluster.client([leader]);
    // One is away when it is removed, so its own log says nothing of it; the other may still hear of it.
    cluster.kill(others[0]);
    cluster.join(4, |_| ()).expect("it starts");
    run(client.add_learner(4, peer(4))).expect("added");
    run(client.change_voters([4], [], Duration::from_secs(30))).expect("promoted");
    run(client.change_voters([], [others[0]], Duration::ZERO)).expect("removed");
    cluster.boot(others[0]).expect("it starts");
    cluster.eventually("a node that knows", || cluster.status(others[0]).removed.then_some(()));
    assert!(cluster.running().contains(&others[0]), "it goes on all the same");
    // Its clients must go to another node.
    let is_closed = || cluster.network.connect(&crate::support::client_address(others[0])).is_err();
    cluster.eventually("a closed client port", || is_closed().then_some(()));
    // A reader that waits there would wait in vain, so its client goes to another node.
    let reader = cluster.client([others[1], leader]);
    let new_entries = Read::new().new_entries("orders").wait(Duration::from_secs(3_600));
    let reader = std::thread::spawn(move || run(reader.read(new_entries)));
    cluster.eventually("a reader", || (cluster.server(others[1]).replica().watch().places_taken() == 1).then_some(()));
    run(client.change_voters([], [others[1]], Duration::ZERO)).expect("removed");
    cluster.eventually("a node that knows", || cluster.status(others[1]).removed.then_some(()));
    cluster.eventually("an entry for the reader", || {
        run(client.append(Append::to("orders").field("number", "1"))).expect("appended");
        reader.is_finished().then_some(())
    });
    assert_eq!(reader.join().expect("no panic").expect("read").len(), 1);
    for member in [leader, 4] {
        assert!(!cluster.status(member).removed, "node {member} belongs to the cluster");
    }
}

#[test]
fn a_removal_that_would_end_the_majority_is_refused() {
    let mut cluster = Cluster::start(3, with_stable_leader);
    let leader = cluster.leader();
    let others: Vec<u64> = (1..=3).filter(|id| *id != leader).collect();
    let (down, running) = (others[0], others[1]);
    cluster.kill(down);
    cluster.eventually("a silent member", || {
        let members = cluster.status(leader).members;
        members.into_iter().find(|member| member.node_id == down && member.answers == Some(false))
    });
    let client = cluster.client([leader]);
    for node in [running, leader] {
        let impatient = client.with_deadline(Duration::from_secs(3));
        let error = run(impatient.change_voters([], [node], Duration::ZERO)).expect_err("refused");
        refused(error, ErrorReason::MembershipNotReady, &format!("start or remove node {down} first"));
    }
    run(client.append(Append::to("orders").field("number", "1"))).expect("the cluster still serves");
    assert_eq!(run(client.change_voters([], [down], Duration::ZERO)).expect("removed").len(), 2);
}

#[test]
fn unsafe_membership_changes_are_refused() {
    let mut cluster = Cluster::start(3, with_stable_leader);
    let leader = cluster.leader();
    let client = cluster.client([1, 2, 3]).with_deadline(Duration::from_secs(3));
    let change = |add: &[u64], remove: &[u64]| {
        run(client.change_voters(add.iter().copied(), remove.iter().copied(), Duration::ZERO)).expect_err("refused")
    };

    refused(change(&[9], &[]), ErrorReason::MemberNotFound, "node 9");
    refused(change(&[], &[9]), ErrorReason::MemberNotFound, "node 9");
    refused(change(&[], &[1, 2, 3]), ErrorReason::MembershipRefused, "no voter would remain");
    refused(change(&[1], &[1]), ErrorReason::MembershipRefused, "at once");
    let error = run(client.transfer_leader(9)).expect_err("refused");
    refused(error, ErrorReason::MemberNotFound, "node 9");
    for (node_id, address) in [(0, "n4:7421"), (4, "n4"), (4, ""), (4, "n4:port"), (4, "n 4:7421")] {
        let error = run(client.add_learner(node_id, address)).expect_err("refused");
        assert_eq!(error.reason(), Some(ErrorReason::InvalidArgument), "{error}");
    }
    let error = run(client.add_learner(1, peer(4))).expect_err("refused");
    refused(error, ErrorReason::MembershipRefused, "a member already");
    let error = run(client.add_learner(4, peer(4))).expect_err("nobody is there");
    refused(error, ErrorReason::MembershipNotReady, "--join");
    let error = run(client.add_learner(4, peer(1))).expect_err("that is node 1");
    refused(error, ErrorReason::MembershipNotReady, "node 1");

    // A node that was removed does not come back: not with its data, and not without.
    cluster.join(4, |_| ()).expect("it starts");
    run(client.add_learner(4, peer(4))).expect("added");
    let error = run(client.transfer_leader(4)).expect_err("a learner");
    refused(error, ErrorReason::MembershipRefused, "promote it first");
    run(client.change_voters([], [4], Duration::ZERO)).expect("removed");
    let error = run(client.add_learner(4, peer(4))).expect_err("used before");
    refused(error, ErrorReason::MembershipRefused, "never reused");
    cluster.stop(4);
    wipe(&cluster.data_dir(4));
    cluster.boot(4).expect("it starts");
    let error = run(client.add_learner(4, peer(4))).expect_err("used before");
    refused(error, ErrorReason::MembershipRefused, "never reused");

    // A node of another cluster is not taken in.
    let mut other = Cluster::prepare(0, |_| ());
    other.join(5, |config| config.initial_members = [(5, peer(5))].into()).expect("it starts");
    other.leader();
    cluster.eventually("its cluster", || (!other.status(5).cluster_id.is_empty()).then_some(()));
    cluster.adopt(&other, 5, 5);
    let error = run(client.add_learner(5, peer(5))).expect_err("another cluster's");
    refused(error, ErrorReason::MembershipRefused, "belongs to cluster");
    assert_eq!(cluster.status(leader).members.len(), 3);
}

#[test]
fn a_wrong_port_is_refused_and_the_id_stays_free() {
    for has_secret in [false, true] {
        let protect = move |config: &mut Config| {
            let secret = Secret::new(b"a secret that is long enough".to_vec());
            config.security.cluster_secret = has_secret.then_some(secret);
        };
        let mut cluster = Cluster::start(1, protect);
        let with_ports = |config: &mut Config| {
            protect(config);
            (config.resp.listen, config.http_listen) = (Some("n2:7379".into()), Some("n2:7480".into()));
        };
        cluster.join(2, with_ports).expect("it starts");
        let client = cluster.client([1]);
        for address in ["n2:7420", "n2:7379", "n2:7480"] {
            let error = run(client.add_learner(2, address)).expect_err("not the port for other nodes");
            refused(error, ErrorReason::MembershipRefused, "give the node's peer address");
        }
        assert_eq!(run(client.add_learner(2, peer(2))).expect("added").len(), 2);
    }
}

/// Generated clients of one node, which follow no redirection.
fn raw(cluster: &Cluster, id: u64) -> Clients {
    Clients::over(Arc::new(Port(cluster.network.clone())), &client_address(id))
}

#[test]
fn a_follower_forwards_changes_of_the_members() {
    let mut cluster = Cluster::start(3, |_| ());
    let leader = cluster.leader();
    cluster.join(4, |_| ()).expect("it starts");
    let follower = leader % 3 + 1;
    run(async {
        let mut c = raw(&cluster, follower).cluster;
        let add = |peer_address| admin::AddLearnerRequest { node_id: 4, peer_address };
        check_refused(c.add_learner(add(peer(9))).await, "MEMBERSHIP_NOT_READY", &[("node_id", "4")]);
        check_refused(c.add_learner(add(client_address(4))).await, "MEMBERSHIP_REFUSED", &[("node_id", "4")]);
        let members = c.add_learner(add(peer(4))).await.expect("added").into_inner().members;
        assert_eq!(members.last().map(|member| (member.node_id, member.voter)), Some((4, false)));

        let change =
            |add_node_ids| admin::ChangeVotersRequest { add_node_ids, remove_node_ids: vec![], wait: seconds(30) };
        check_refused(c.change_voters(change(vec![9])).await, "MEMBER_NOT_FOUND", &[("node_id", "9")]);
        let members = c.change_voters(change(vec![4])).await.expect("promoted").into_inner().members;
        assert_eq!(members.iter().filter(|member| member.voter).count(), 4);

        let transfer = admin::TransferLeaderRequest { node_id: follower };
        let term = c.transfer_leader(transfer).await.expect("transferred").into_inner().term;
        assert_eq!(cluster.status(follower).term, term);
    });
    assert_eq!(cluster.leader(), follower);
}

#[test]
fn a_forwarded_change_needs_a_current_permission() {
    let cluster = Cluster::start(3, |_| ());
    let leader = cluster.leader();
    let follower = leader % 3 + 1;
    let client = cluster.client([leader]);
    run(client.set_user("ada", ["on", ">pw", "+@all"])).expect("created");
    cluster.converged();
    let transfer = || {
        let mut request = tonic::Request::new(admin::TransferLeaderRequest { node_id: leader });
        request.metadata_mut().insert("authorization", "Basic YWRhOnB3".parse().expect("ASCII"));
        run(async { raw(&cluster, follower).cluster.transfer_leader(request).await })
    };
    transfer().expect("permitted");

    // The follower gets heartbeats, but not the log entry that takes the permission away.
    cluster.cuts.lock().insert((Some(RpcKind::Append), leader, follower));
    run(client.set_user("ada", ["-cluster|members"])).expect("changed");
    check_refused(transfer(), "NOT_READY", &[]);
    cluster.heal();
    cluster.converged();
    check_refused(transfer(), "PERMISSION_DENIED", &[("action", "cluster|members")]);
}

#[test]
fn a_node_that_has_not_caught_up_gets_no_vote_yet() {
    let mut cluster = Cluster::start(1, |_| ());
    let client = cluster.client([1]).with_deadline(Duration::from_secs(2));
    run(async { client.append(Append::to("orders").field("number", "0")).await.expect("appended") });
    cluster.join(2, |_| ()).expect("it starts");
    run(client.add_learner(2, peer(2))).expect("added");
    cluster.eventually("the learner's address", || {
        let members = cluster.status(1).members;
        members.iter().all(|member| !member.client_address.is_empty()).then_some(())
    });
    cluster.kill(2);
    // With a vote of an absent node, this would be the last write.
    let patient = cluster.client([1]);
    run(async {
        let writes = (0..2_100).map(|number| patient.append(Append::to("orders").field("number", number.to_string())));
        for write in futures::future::join_all(writes).await {
            write.expect("appended");
        }
    });
    let error = run(client.change_voters([2], [], Duration::ZERO)).expect_err("it is behind");
    refused(error, ErrorReason::MembershipNotReady, "entries behind");
    cluster.boot(2).expect("it starts");
    run(client.change_voters([2], [], Duration::from_secs(20))).expect("promoted");
    // And back to one, which is the other.
    run(client.transfer_leader(2)).expect("transferred");
    let client = cluster.client([1, 2]);
    run(client.change_voters([], [1], Duration::ZERO)).expect("removed");
    run(async { client.append(Append::to("orders").field("number", "1")).await.expect("appended") });
}

/// The peer address of a member, as a node sees it.
fn address(cluster: &Cluster, at: u64, of: u64) -> Option<String> {
    let members = cluster.status(at).members;
    members.into_iter().find(|member| member.node_id == of).map(|member| member.peer_address)
}

fn move_to(cluster: &mut Cluster, id: u64, address: &str) {
    let config = cluster.configs.get_mut(&id).expect("configured");
    (config.peer_listen, config.peer_advertise) = (address.to_owned(), address.to_owned());
}

#[test]
fn a_node_that_has_moved_is_found() {
    let mut cluster = Cluster::start(3, |_| ());
    let leader = cluster.leader();
    let client = cluster.client([1, 2, 3]);
    run(async { client.append(Append::to("orders").field("number", "0")).await.expect("appended") });
    let moved = if leader == 3 { 2 } else { 3 };
    cluster.stop(moved);
    move_to(&mut cluster, moved, "elsewhere:7421");
    cluster.boot(moved).expect("it starts");
    cluster.eventually("the new address", || {
        let known =
            cluster.running().iter().all(|id| address(&cluster, *id, moved).as_deref() == Some("elsewhere:7421"));
        known.then_some(())
    });
    run(async { client.append(Append::to("orders").field("number", "1")).await.expect("appended") });
    cluster.converged();
    // It is as good a member as before.
    run(client.transfer_leader(moved)).expect("transferred");
    run(async { client.append(Append::to("orders").field("number", "2")).await.expect("appended") });

    // A node that says it is where another is stays where it was.
    let liar = cluster.running().into_iter().find(|id| *id != moved).expect("three run");
    let before = address(&cluster, moved, liar);
    cluster.stop(liar);
    cluster.configs.get_mut(&liar).expect("configured").peer_advertise = "elsewhere:7421".into();
    cluster.boot(liar).expect("it starts");
    run(async { client.append(Append::to("orders").field("number", "3")).await.expect("appended") });
    cluster.converged();
    std::thread::sleep(Duration::from_secs(3));
    assert_eq!(address(&cluster, moved, liar), before);
}

#[test]
fn the_address_of_a_single_node_can_be_changed() {
    let mut cluster = Cluster::prepare(1, |config| {
        (config.peer_listen, config.peer_advertise) = ("127.0.0.1:7421".into(), "127.0.0.1:7421".into());
        config.initial_members = [(1, "127.0.0.1:7421".into())].into();
    });
    cluster.boot(1).expect("it starts");
    cluster.leader();
    let client = cluster.client([1]);
    run(async { client.append(Append::to("orders").field("number", "0")).await.expect("appended") });
    assert_eq!(address(&cluster, 1, 1).as_deref(), Some("127.0.0.1:7421"));
    cluster.stop(1);
    move_to(&mut cluster, 1, &peer(1));
    cluster.boot(1).expect("it starts");
    cluster.eventually("the new address", || (address(&cluster, 1, 1) == Some(peer(1))).then_some(()));
    // So that others can follow it, and ask it.
    cluster.join(2, |_| ()).expect("it starts");
    run(client.add_learner(2, peer(2))).expect("added");
    run(client.change_voters([2], [], Duration::from_secs(30))).expect("promoted");
    run(async { cluster.client([2]).append(Append::to("orders").field("number", "1")).await.expect("appended") });
    cluster.converged();
}

#[test]
fn a_member_that_never_registered_can_be_removed_and_cannot_rejoin() {
    let mut cluster = Cluster::prepare(3, |_| ());
    // The state refuses such an address, so node 3 stays like a node that has died right after the formation.
    cluster.configs.get_mut(&3).expect("a member").advertise = format!("{}:1", "a".repeat(ADDRESS_BYTES_MAX));
    (1..=3).for_each(|id| cluster.boot(id).expect("it starts"));
    cluster.leader();
    cluster.kill(3);
    wipe(&cluster.data_dir(3));
    let leader = cluster.leader();
    let client = cluster.client([1, 2]);
    cluster.eventually("known nodes", || {
        let known = cluster.status(leader).members.iter().filter(|member| !member.client_address.is_empty()).count();
        (known == 2).then_some(())
    });
    // A leader that removes itself cannot register the other removed node.
    let error = run(client.change_voters([], [leader, 3], Duration::ZERO)).expect_err("refused");
    refused(error, ErrorReason::MembershipRefused, "second call");
    let members = run(client.change_voters([], [3], Duration::ZERO)).expect("removed");
    assert_eq!(members.len(), 2, "{members:?}");
    run(client.change_voters([], [3], Duration::ZERO)).expect("a repeat does no harm");
    cluster.join(3, |_| ()).expect("it starts");
    let error = run(client.add_learner(3, peer(3))).expect_err("used before");
    refused(error, ErrorReason::MembershipRefused, "never reused");
}

/// The configuration that all nodes of a cluster share, with `--node-id auto`.
fn chooses_its_id(config: &mut Config) {
    config.node_id = 0;
    config.initial_members = (1..=3).map(|id| (id, peer(id))).collect();
}

/// Id and vote of each member, by its address.
fn members(cluster: &Cluster, seen_by: u64) -> BTreeMap<String, (u64, bool)> {
    let members = cluster.status(seen_by).members.into_iter();
    members.map(|member| (member.peer_address, (member.node_id, member.voter))).collect()
}

#[test]
fn a_new_node_joins_a_cluster_that_was_created_without_it() {
    let mut cluster = Cluster::start(1, |_| ());
    cluster.join(2, chooses_its_id).expect("it starts");
    let second = cluster.eventually("a second voter", || {
        members(&cluster, 1).get(&peer(2)).filter(|(_, voter)| *voter).map(|(id, _)| *id)
    });
    assert!((100_000..1_000_000).contains(&second), "{second}");
}

#[test]
fn nodes_choose_their_ids_and_join_by_themselves() {
    let mut cluster = Cluster::start(3, chooses_its_id);
    let client = cluster.client([1, 2, 3]);
    run(client.append(Append::to("orders").field("number", "1"))).expect("appended");
    let initial: BTreeMap<_, _> = (1..=3).map(|id| (peer(id), (id, true))).collect();
    assert_eq!(members(&cluster, 1), initial, "the initial members have their ids");

    // A fourth node with the same configuration, at another address.
    cluster.join(4, chooses_its_id).expect("it starts");
    let fourth = cluster.eventually("a fourth voter", || {
        members(&cluster, 1).get(&peer(4)).filter(|(_, voter)| *voter).map(|(id, _)| *id)
    });
    assert!((100_000..1_000_000).contains(&fourth), "{fourth}");
    cluster.stop(4);
    cluster.boot(4).expect("it starts again");
    assert_eq!(cluster.status(4).node_id, fourth);

    // A member loses its disk: the node at its address replaces it.
    cluster.stop(2);
    wipe(&cluster.data_dir(2));
    cluster.boot(2).expect("it starts");
    let second = cluster.eventually("a replacement", || {
        let members = members(&cluster, 1);
        (members.len() == 4).then(|| members[&peer(2)]).filter(|(id, voter)| *id != 2 && *voter)
    });
    assert_ne!(second.0, fourth);

    // A removed node does not come back.
    run(client.change_voters([], [fourth], Duration::ZERO)).expect("removed");
    cluster.stop(4);
    cluster.boot(4).expect("it starts again");
    cluster.eventually("the removed node", || cluster.status(4).removed.then_some(()));
    assert!(!members(&cluster, 1).contains_key(&peer(4)));
    run(client.append(Append::to("orders").field("number", "2"))).expect("appended");

    // All nodes stop, and the first one that starts again has lost its disk: it cannot know that its id was used.
    (1..=4).for_each(|id| cluster.stop(id));
    wipe(&cluster.data_dir(1));
    (1..=3).for_each(|id| cluster.boot(id).expect("it starts"));
    run(cluster.server(1).failed());
    cluster.stop(1);
    cluster.boot(1).expect("it starts");
    cluster.eventually("a replacement", || {
        members(&cluster, 2).get(&peer(1)).filter(|(id, voter)| *id != 1 && *voter).map(drop)
    });
    run(client.append(Append::to("orders").field("number", "3"))).expect("appended");
}

fn rejoins(config: &mut Config) {
    chooses_its_id(config);
    config.rejoins = true;
}

/// Waits until node 1 knows a voter at the address of `host` that has another id than `old`, and returns that id.
fn next_voter(cluster: &Cluster, host: u64, old: u64) -> u64 {
    cluster.eventually("a new voter", || {
        members(cluster, 1).get(&peer(host)).filter(|(id, voter)| *id != old && *voter).map(|(id, _)| *id)
    })
}

#[test]
fn a_removed_node_rejoins_only_when_its_cluster_confirms_the_removal() {
    let mut cluster = Cluster::start(3, rejoins);
    let client = cluster.client([1]);
    run(client.append(Append::to("orders").field("number", "1"))).expect("appended");

    // A member keeps its directory.
    cluster.stop(3);
    cluster.boot(3).expect("it starts");
    assert_eq!(cluster.status(3).node_id, 3);

    cluster.stop(3);
    run(client.change_voters([], [3], Duration::ZERO)).expect("removed");
    cluster.converged();
    // Node 1 knows of the removal, but without a majority the old directory may be needed.
    cluster.stop(2);
    cluster.boot(3).expect("it starts");
    assert_eq!(cluster.status(3).node_id, 3);

    cluster.boot(2).expect("it starts");
    let reason = run(cluster.server(3).failed());
    assert!(reason.contains("joins again at its next start"), "{reason}");
    cluster.stop(3);
    cluster.boot(3).expect("it starts");
    assert_eq!(next_voter(&cluster, 3, 3), cluster.status(3).node_id);
    cluster.converged();
}

#[test]
fn a_removed_node_keeps_its_data_beside_another_cluster() {
    let mut cluster = Cluster::start(3, rejoins);
    // In each of the two clusters, node 3 is removed.
    cluster.stop(3);
    run(cluster.client([1]).change_voters([], [3], Duration::ZERO)).expect("removed");
    let old = image(&cluster.data_dir(3));
    let mut other = Cluster::start(3, |_| ());
    other.stop(3);
    run(other.client([1]).change_voters([], [3], Duration::ZERO)).expect("removed");
    other.converged();

    wipe(&other.data_dir(3));
    write_image(&other.data_dir(3), &old);
    other.join(3, rejoins).expect("it starts");
    assert_eq!(other.status(3).node_id, 3);
    assert_eq!(image(&other.data_dir(3))[Path::new("identity")], old[Path::new("identity")]);
}

/// Starts nodes with empty directories, and checks that they have formed no cluster when a first start would be long over.
fn start_empty_in_vain(cluster: &mut Cluster, hosts: &[u64]) {
    for host in hosts {
        wipe(&cluster.data_dir(*host));
        cluster.boot(*host).expect("it starts");
    }
    // No event shows that nothing happens. A slow machine can only make this pass.
    std::thread::sleep(Duration::from_secs(7));
    for host in hosts {
        assert_eq!(cluster.status(*host).members.len(), 0, "node {host}");
    }
}

#[test]
fn empty_nodes_that_choose_their_ids_form_no_cluster_beside_a_silent_survivor() {
    let mut cluster = Cluster::start(3, chooses_its_id);
    (1..=3).for_each(|id| cluster.stop(id));
    start_empty_in_vain(&mut cluster, &[1, 2]);
}

#[test]
fn nodes_with_the_same_id_form_no_cluster_until_it_is_corrected() {
    let mut cluster = Cluster::prepare(3, |_| ());
    cluster.configs.get_mut(&2).expect("a node").node_id = 1;
    (1..=3).for_each(|id| std::fs::create_dir_all(cluster.data_dir(id)).expect("created"));
    start_empty_in_vain(&mut cluster, &[2, 1, 3]);

    cluster.stop(2);
    wipe(&cluster.data_dir(2));
    cluster.configs.get_mut(&2).expect("a node").node_id = 2;
    cluster.boot(2).expect("it starts");
    cluster.eventually("a cluster", || (1..=3).all(|id| cluster.status(id).members.len() == 3).then_some(()));
}

#[test]
fn an_empty_initial_member_forms_no_cluster_if_a_survivor_has_called_another_one() {
    let with_two_initial_members = |config: &mut Config| {
        config.node_id = 0;
        config.initial_members = [(1, peer(1)), (2, peer(2))].into();
    };
    let mut cluster = Cluster::start(2, with_two_initial_members);
    cluster.join(3, with_two_initial_members).expect("it starts");
    next_voter(&cluster, 3, 0);
    cluster.converged();
    (1..=3).for_each(|id| cluster.stop(id));
    cluster.boot(3).expect("it starts again");
    start_empty_in_vain(&mut cluster, &[2]);
    cluster.stop(3);
    start_empty_in_vain(&mut cluster, &[1]);
}

#[test]
fn an_empty_initial_member_forms_no_cluster_beside_members_that_have_joined() {
    let with_one_initial_member = |config: &mut Config| {
        config.node_id = 0;
        config.initial_members = [(1, peer(1))].into();
    };
    let mut cluster = Cluster::start(1, with_one_initial_member);
    cluster.join(2, with_one_initial_member).expect("it starts");
    next_voter(&cluster, 2, 0);
    cluster.converged();
    // As the leader, the survivor would send its log instead of only probing.
    (1..=2).for_each(|id| cluster.stop(id));
    cluster.boot(2).expect("it starts again");
    start_empty_in_vain(&mut cluster, &[1]);
}
