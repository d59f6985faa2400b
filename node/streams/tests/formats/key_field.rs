//! Key indexes with pages, a journal and an indexing in progress, and the commands that use them.

use super::*;

pub(super) fn story() -> Vec<Proposal> {
    let mut node = Node::following(Rules::V0_7);
    node.run("XDEFAULTS SET events:* KEYFIELD k; XADD events:1 IFKEYLAST 0 1 k a; XADD plain 1 k a");
    // The buffer is swept once.
    (2..=300).for_each(|id| drop(node.run(&format!("XADD events:1 {id} k {}", id % 7))));
    node.run("XDEL events:1 9; XERASE events:1 3; XHISTORY events:1 2 REV COUNT 2; XINFO KEYFIELD events:1");
    node.run("XKEYFIELD gone k MKSTREAM; XADD gone 1 k a");
    let mistake = node.run("DEL gone").index;
    assert_eq!(node.undo(mistake), Ok(true));
    node.apply(FinalizeDeletions {}.into());
    for request in ["XADD events:1 IFKEYLAST 0 * k a", "XHISTORY plain a", "XKEYFIELD plain k", "XHISTORY plain a"] {
        node.apply(redis_command(0, request));
    }
    node.log
}

#[test]
fn key_fields_of_version_13_stay_readable() {
    let now = || Fixture::stored(&story(), 40);
    let fixture = fixture("version-13-key-field", now);
    check(&fixture, &story());
    assert_eq!(fixture, now());
    let kinds: BTreeSet<u8> = fixture.rows.iter().map(|(key, _)| key[0]).collect();
    assert!(kinds.is_superset(&[35, 36].into()), "{kinds:?}");
}
