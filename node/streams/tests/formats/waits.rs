//! The settlement and the rows of a wait that a consumer has asked for.

use super::*;

fn story() -> Vec<Proposal> {
    let mut node = Node::following(Rules::V0_8);
    node.run("XGROUP CREATE s g 0 MKSTREAM; XGROUP POLICY s g FAIRBY tenant; XADD s 1 tenant a; XADD s 2 tenant b");
    node.run("XREADGROUP GROUP g ada STREAMS s >; XFAIL s g ada busy WAIT 60000 HOLDTENANT 1; XFAIL s g ada closed WAIT 90000 2");
    node.log
}

#[test]
fn waits_of_version_14_stay_readable() {
    let now = || Fixture::stored(&story(), 3);
    let fixture = fixture("version-14-waits", now);
    check(&fixture, &story());
    assert_eq!(fixture, now());
    let state = fixture.store().restore();
    let (stream, group) = ("s".parse().unwrap(), "g".parse().unwrap());
    let statuses = state.pending_statuses(&stream, &group, EntryId::MIN, 9).unwrap();
    assert!(statuses.iter().map(|(_, it)| (it.is_wait, it.delivery_count)).eq([(true, 0); 2]));
    assert_eq!(state.tenants_on_hold(&stream, &group), 1);
}
