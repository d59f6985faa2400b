//! The command, the timers and the rows of a compacted stream.

use super::*;

pub(super) fn story() -> Vec<Proposal> {
    let mut node = Node::following(Rules::V0_8);
    node.run(
        "XKEYFIELD prices k MKSTREAM; XCOMPACT prices KEEP 1 TOMBSTONE v gone LIFETIME 100; XGROUP CREATE prices g 0",
    );
    node.run("XADD prices 1 k a v 1; XADD prices 2 k a v gone; XADD prices 3 k b v 1; XADD prices 4 k b v 2; XADD prices 5 k c v gone");
    node.run("XREADGROUP GROUP g ada STREAMS prices >; XACK prices g 1 2 4 5");
    node.wait(5_000);
    node.wait(5_000);
    node.run("XINFO KEYFIELD prices");
    node.log
}

#[test]
fn compaction_of_version_14_stays_readable() {
    let now = || Fixture::stored(&story(), 3);
    let fixture = fixture("version-14-compaction", now);
    check(&fixture, &story());
    assert_eq!(fixture, now());
    let info = fixture.store().restore().key_field_info(&"prices".parse().unwrap()).unwrap();
    assert_eq!((info.length, info.compaction.unwrap().deleted), (3, 2));
}
