//! Only one cluster accepts the writes of an application and writes its archive, but no ordinary event stops it.

use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use millstream_node::archive::Until;
use millstream_objects::{Error, Listed, ObjectStore};
use pb::AcceptableProblem::{BothSites, FewerVoters, NewAddress};

use super::expectations::{accept, restart, wait_for};
use super::restore::restore;
use super::*;
use crate::support::{image, peer, write_image};

const REPLACED: &str = "has replaced this one";

/// One site's view of a location.
#[derive(Debug, Default)]
pub(super) struct Location {
    name: &'static str,
    content: Arc<MemoryStore>,
    is_down: AtomicBool,
    is_read_only: bool,
}

impl Location {
    pub(super) fn new(name: &'static str) -> Arc<Self> {
        Arc::new(Self { name, ..Self::default() })
    }

    fn view(&self, is_read_only: bool) -> Arc<Self> {
        Arc::new(Self { name: self.name, content: self.content.clone(), is_read_only, ..Self::default() })
    }

    pub(super) fn set_down(&self, is_down: bool) {
        self.is_down.store(is_down, Ordering::SeqCst);
    }

    fn check(&self, writes: bool) -> Result<&MemoryStore, Error> {
        if self.is_down.load(Ordering::SeqCst) || writes && self.is_read_only {
            return Err(Error::Failed("the store refuses".to_owned()));
        }
        Ok(&self.content)
    }
}

#[async_trait::async_trait]
impl ObjectStore for Location {
    fn location(&self) -> &str {
        self.name
    }

    async fn put(&self, path: &str, content: Bytes) -> Result<(), Error> {
        self.check(true)?.put(path, content).await
    }

    async fn get(&self, path: &str, range: Option<Range<u64>>) -> Result<Bytes, Error> {
        self.check(false)?.get(path, range).await
    }

    async fn list(&self, folder: &str, after: &str, limit: usize) -> Result<Vec<Listed>, Error> {
        self.check(false)?.list(folder, after, limit).await
    }

    async fn delete(&self, path: &str) -> Result<(), Error> {
        self.check(true)?.delete(path).await
    }
}

fn at(location: &Arc<Location>) -> impl Fn(&mut Config) {
    |config| {
        with_short_intervals(config);
        config.archive.store = Some(location.clone());
    }
}

pub(super) fn start_at(nodes: u64, location: &Arc<Location>) -> Cluster {
    let cluster = Cluster::start(nodes, at(location));
    write(&cluster, &["XADD s * f v"]);
    wait_until_restorable(&cluster);
    cluster
}

fn start_standby(source: Arc<Location>, own: &Arc<Location>) -> Cluster {
    let mut standby = Cluster::prepare(1, |config| {
        at(own)(config);
        config.archive.source = Some(source.clone());
    });
    standby.boot(1).expect("it starts");
    standby.eventually("the data", || (ask(&standby, "XLEN s") == ":1").then_some(()));
    standby
}

/// Restarts a site of one node in its new role, as the program does.
fn change_role(site: &mut Cluster) {
    run(site.server(1).promoted());
    restart(site, |_| {});
}

fn promote(standby: &mut Cluster) {
    call(standby, pb::ReleaseRequest {}).expect("released");
    change_role(standby);
}

/// The steps of `cluster switch`. One client cannot make them, because each site has its own network.
fn switch(first: &Cluster, second: &mut Cluster) {
    let site = |cluster| call(cluster, pb::SwitchSiteRequest::default()).expect("a site");
    let cluster_id = site(first).cluster_id;
    first.eventually("the standby", || (site(second).cluster_id == cluster_id).then_some(()));
    let step = |cluster, step: pb::SwitchStep, site_switch| {
        let request = pb::SwitchSiteRequest { step: step.into(), cluster_id: cluster_id.clone(), site_switch };
        call(cluster, request).expect("done").site_switch
    };
    let wanted = pb::SiteSwitch { standby: site(second).standby, ..Default::default() };
    let stopped = step(first, pb::SwitchStep::Stop, Some(wanted));
    step(second, pb::SwitchStep::CatchUp, stopped.clone());
    step(second, pb::SwitchStep::TakeOver, step(first, pb::SwitchStep::HandOver, stopped));
    change_role(second);
}

pub(super) fn release_by_force(cluster: &Cluster) {
    let pb::Site { cluster_id, site_switch, .. } = call(cluster, pb::SwitchSiteRequest::default()).expect("a site");
    let request = pb::SwitchSiteRequest { step: pb::SwitchStep::ForceAbort.into(), cluster_id, site_switch };
    call(cluster, request).expect("released");
}

fn wait_for_notice(cluster: &Cluster, location: &Location) {
    cluster.eventually("the notice", || {
        paths(&location.content, "status").into_iter().find(|it| it.ends_with("/released"))
    });
}

#[track_caller]
fn assert_refuses_writes(cluster: &Cluster) {
    let reply = ask(cluster, "XADD s * f v");
    assert!(reply.starts_with("-READONLY"), "{reply}");
}

#[track_caller]
fn assert_serves(cluster: &Cluster) {
    write(cluster, &["XADD s * f v"]);
    wait_until_restorable(cluster);
    wait_for(cluster, &[]);
}

#[test]
fn a_first_site_that_returns_accepts_no_write_until_an_operator_overrules_its_successor() {
    let (a, b) = (Location::new("a"), Location::new("b"));
    let mut first = start_at(3, &a);
    let mut second = start_standby(a.clone(), &b);
    (1..=3).for_each(|node| first.kill(node));
    promote(&mut second);
    wait_for_notice(&second, &a);
    // The notice counts also if its writer has been down for a day.
    second.kill(1);
    for node in 1..=3 {
        first.set_wall_clock(node, 86_400_000);
        first.boot(node).expect("it starts");
    }
    first.leader();
    assert_refuses_writes(&first);
    wait_for(&first, &[REPLACED]);
    assert_eq!(ask(&first, "XLEN s"), ":1");
    let error = call(&first, pb::ReleaseRequest {}).expect_err("refused");
    assert!(error.contains("cluster release --force"), "{error}");

    a.set_down(true);
    restart(&mut first, |_| {});
    assert_refuses_writes(&first);
    release_by_force(&first);
    a.set_down(false);
    restart(&mut first, |_| {});
    assert_serves(&first);

    // Now the second site is the one that was given up.
    second.boot(1).expect("it starts");
    second.leader();
    assert_refuses_writes(&second);
    wait_for(&second, &["has had 3 voters", REPLACED]);
    assert_serves(&first);
}

#[test]
fn a_first_site_that_was_cut_off_stops_when_it_reaches_the_store_and_archives_its_last_writes() {
    let (a, b) = (Location::new("a"), Location::new("b"));
    let first = start_at(1, &a);
    let mut second = start_standby(a.view(false), &b);
    a.set_down(true);
    promote(&mut second);
    write(&first, &["XADD s * f v"]);
    wait_for_notice(&second, &a);
    a.set_down(false);
    wait_for(&first, &[REPLACED]);
    assert_refuses_writes(&first);
    wait_until_restorable(&first);
    assert_serves(&second);
}

#[test]
fn a_notice_that_a_test_with_version_0_7_has_left_holds_nothing() {
    let a = Location::new("a");
    let mut cluster = start_at(1, &a);
    let path = format!("{}/status/released", cluster.status(1).cluster_id);
    a.content.objects().insert(path, r#"{"cluster_id":"b","address":"b:1","log_index":5,"unix_ms":6}"#.into());
    restart(&mut cluster, |_| {});
    assert_serves(&cluster);
}

#[test]
fn sites_switch_and_return_and_the_lost_one_keeps_its_data_without_a_notice_in_its_own_archive() {
    let (a, b) = (Location::new("a"), Location::new("b"));
    let mut first = start_at(1, &a);
    let mut second = start_standby(a.view(true), &b);
    switch(&first, &mut second);
    assert_serves(&second);
    restart(&mut first, |config| config.archive.source = Some(b.view(true)));
    change_role(&mut first);
    switch(&second, &mut first);
    change_role(&mut second);
    restart(&mut first, |_| {});
    assert_serves(&first);

    second.eventually("the data", || (ask(&second, "XLEN s") == ":3").then_some(()));
    let notice = format!("{}/status/released", first.status(1).cluster_id);
    a.set_down(true);
    write(&first, &["XADD s * f v"]);
    first.kill(1);
    a.set_down(false);
    promote(&mut second);
    wait_until_restorable(&second);
    second.eventually("the notice", || b.content.objects().contains_key(&notice).then_some(()));
    for _ in 0..2 {
        first.boot(1).expect("it starts");
        first.leader();
        assert_refuses_writes(&first);
        wait_for(&first, &[REPLACED]);
        wait_until_restorable(&first);
        // As a standby, it would lose its last write.
        assert_eq!(ask(&first, "XLEN s"), ":4");
        first.kill(1);
    }
}

#[test]
fn both_clusters_of_a_split_stay_healthy_across_restarts() {
    let (a, b) = (Location::new("a"), Location::new("b"));
    let mut first = start_at(3, &a);
    let mut second = start_standby(a.clone(), &b);
    assert_eq!(accept(&first, BothSites), Ok(false));
    switch(&first, &mut second);
    release_by_force(&first);
    wait_for_problem(&second, "cluster accept both-sites");
    assert_eq!([accept(&second, BothSites), accept(&second, BothSites)], [Ok(true), Ok(false)]);
    assert_eq!(accept(&second, FewerVoters), Ok(true));
    wait_for_notice(&second, &a);
    for cluster in [&mut first, &mut second] {
        assert_serves(cluster);
        restart(cluster, |_| {});
        assert_serves(cluster);
    }
}

#[test]
fn only_a_new_cluster_waits_for_the_store() {
    let a = Location::new("a");
    a.set_down(true);
    let mut cluster = Cluster::prepare(3, at(&a));
    (1..=3).for_each(|node| cluster.boot(node).expect("it starts"));
    wait_for(&cluster, &["accepts no writes until it can look for an earlier one"]);
    assert!(cluster.server(cluster.leader()).replica().health().check().is_err());
    a.set_down(false);
    assert_serves(&cluster);

    write(&cluster, &["FLUSHALL"]);
    a.set_down(true);
    restart(&mut cluster, |_| {});
    write(&cluster, &["XADD s * f v"]);
    a.set_down(false);
    assert_serves(&cluster);
}

#[test]
fn a_copy_at_other_addresses_writes_nothing_to_the_archive_until_it_is_confirmed() {
    let a = Location::new("a");
    let mut original = start_at(1, &a);
    assert_eq!(accept(&original, NewAddress), Ok(false));
    original.kill(1);
    let before = a.content.objects().clone();
    let mut copy = Cluster::prepare(1, |config| {
        at(&a)(config);
        config.advertise = "staging:7420".to_owned();
    });
    write_image(&copy.data_dir(1), &image(&original.data_dir(1)));
    for _ in 0..2 {
        copy.boot(1).expect("it starts");
        copy.leader();
        write(&copy, &["XADD staging * f v"]);
        wait_for_problem(&copy, "cluster accept new-address");
        copy.stop(1);
    }
    assert!(*a.content.objects() == before);
    original.boot(1).expect("it starts");
    assert_serves(&original);
    copy.boot(1).expect("it starts");
    wait_for_problem(&copy, "cluster accept new-address");
    let refusal = accept(&copy, NewAddress).expect_err("the original runs").to_string();
    assert!(refusal.contains("may still run"), "{refusal}");
    copy.stop(1);

    // The original moves.
    restart(&mut original, |config| config.advertise = "moved:7420".to_owned());
    wait_for_problem(&original, "cluster accept new-address");
    assert!(original.eventually("the silence of the old address", || accept(&original, NewAddress).ok()));
    assert_eq!(accept(&original, NewAddress), Ok(false));
    assert_serves(&original);
    restart(&mut original, |_| {});
    assert_serves(&original);
}

#[test]
fn a_copy_of_three_nodes_writes_nothing_to_the_archive() {
    let a = Location::new("a");
    let mut original = start_at(3, &a);
    let mut copy = Cluster::prepare(3, |config| {
        at(&a)(config);
        (config.peer_listen, config.peer_advertise) = (peer(10 + config.node_id), peer(10 + config.node_id));
        config.initial_members = (1..=3).map(|id| (id, peer(10 + id))).collect();
    });
    for id in 1..=3 {
        original.kill(id);
        write_image(&copy.data_dir(id), &image(&original.data_dir(id)));
    }
    let before = a.content.objects().clone();
    for id in 1..=3 {
        copy.boot(id).expect("it starts");
    }
    std::thread::sleep(50 * copy.configs[&1].archive.interval);
    assert!(*a.content.objects() == before);
}

#[test]
fn new_addresses_and_a_replaced_member_need_no_confirmation() {
    let a = Location::new("a");
    let mut cluster = start_at(3, &a);
    // As for pods, the names of the peers stay.
    restart(&mut cluster, |config| config.advertise = format!("10.0.0.{}:7420", config.node_id));
    assert_serves(&cluster);
    restart(&mut cluster, |config| config.advertise = config.listen.clone());

    cluster.kill(3);
    cluster.join(4, at(&a)).expect("it starts");
    run(async {
        let client = cluster.client([1, 2]);
        client.add_learner(4, peer(4)).await.expect("added");
        client.change_voters([4], [3], Duration::from_secs(30)).await.expect("replaced");
        client.transfer_leader(4).await.expect("it leads");
    });
    assert_serves(&cluster);

    cluster.stop(2);
    let moved = cluster.configs.get_mut(&2).expect("a node");
    (moved.peer_listen, moved.peer_advertise) = (peer(9), peer(9));
    cluster.boot(2).expect("it starts");
    assert_serves(&cluster);
    restart(&mut cluster, |_| {});
    assert_serves(&cluster);
}

#[test]
fn the_last_node_to_stop_uploads_the_last_writes_without_a_majority() {
    let a = Location::new("a");
    let mut cluster = start_at(3, &a);
    a.set_down(true);
    write(&cluster, &["XADD s * f v", "XADD s * f v"]);
    cluster.converged();
    let leader = cluster.leader();
    let last = leader % 3 + 1;
    cluster.kill(last % 3 + 1);
    cluster.kill(leader);
    a.set_down(false);
    cluster.stop(last);
    assert_eq!(restored_length(&a), ":3");
}

#[test]
fn followers_that_stop_just_after_a_start_wait_for_the_first_upload() {
    let a = Location::new("a");
    let mut cluster = start_at(3, &a);
    a.set_down(true);
    restart(&mut cluster, |config| config.archive.interval = Duration::from_millis(500));
    write(&cluster, &["XADD s * f v", "XADD s * f v"]);
    cluster.converged();
    let leader = cluster.leader();
    a.set_down(false);
    for follower in (1..=3).filter(|node| *node != leader) {
        cluster.stop(follower);
    }
    // Whether a leader without a majority could still upload depends on the timing.
    cluster.kill(leader);
    assert_eq!(restored_length(&a), ":3");
}

/// The reply to `XLEN s` after a restore of the newest point.
fn restored_length(location: &Location) -> String {
    let mut restored = Cluster::prepare(1, with_resp);
    restore(location.content.clone(), Until::End, &restored, false).expect("restored");
    restored.boot(1).expect("it starts");
    restored.leader();
    ask(&restored, "XLEN s")
}
