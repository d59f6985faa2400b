//! A standby follows the archive, and becomes a cluster.

use super::*;

fn wait_for_length(standby: &Cluster, length: u64) {
    standby.eventually("the entries", || (ask(standby, "XLEN s") == format!(":{length}")).then_some(()));
}

#[test]
fn a_standby_follows_across_a_restart_and_a_gap_and_becomes_a_cluster() {
    let (mut source, store) = start(1);
    write(&source, &["XADD s 1 f v", "XGROUP CREATE s g 0", "XREADGROUP GROUP g c STREAMS s >"]);
    let mut standby = Cluster::prepare(1, |config| {
        with_archive(&store)(config);
        config.archive.source = Some(store.clone());
    });
    standby.boot(1).expect("it starts");
    wait_for_length(&standby, 1);
    assert!(ask(&standby, "XADD s * f v").starts_with("-READONLY"));
    write(&standby, &["INFO", "XINFO GROUPS s"]);

    standby.kill(1);
    write(&source, &["XADD s 2 f v"]);
    standby.boot(1).expect("it starts");
    wait_for_length(&standby, 2);

    standby.stop(1);
    write(&source, &["XADD s 3 f v"]);
    wait_until_restorable(&source);
    store.objects().retain(|path, _| !path.contains("/log/"));
    standby.boot(1).expect("it starts");
    wait_for_length(&standby, 3);

    write(&source, &["XADD s 4 f v"]);
    let end = wait_until_restorable(&source);
    let old_id = source.status(1).cluster_id;
    source.kill(1);
    let released = call(&standby, pb::ReleaseRequest {}).expect("released");
    assert_eq!((released.was_standby, released.at.map(|at| at.log_index), &*released.problem), (true, Some(end), ""));
    standby.kill(1);
    standby.boot(1).expect("it starts");
    standby.leader();
    assert_ne!(standby.status(1).cluster_id, old_id);
    assert_eq!(["XADD s 5 f v", "XLEN s", "XACK s g 1"].map(|it| ask(&standby, it)), [r#""5-0""#, ":5", ":1"]);
    wait_until_restorable(&standby);
}
