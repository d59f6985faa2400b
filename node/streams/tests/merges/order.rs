//! Merges into groups that have waiting and deferred entries.

use super::ids;
use super::node::Node;
use crate::model::random::Random;

/// A stream with a group `g`, and entries with the ids from 1 on, whose field `k` has these values.
fn queue(mut node: Node, policy: &str, values: impl IntoIterator<Item = u64>) -> Node {
    node.run(&format!("XGROUP CREATE s g 0 MKSTREAM; XGROUP POLICY s g LEASE 3600000 {policy}"));
    (1..).zip(values).for_each(|(id, value)| drop(node.run(&format!("XADD s {id} k {value}"))));
    node
}

/// Reads and acknowledges at most `count` entries.
fn work(node: &mut Node, count: u64) -> Vec<u64> {
    let read = ids(node, &format!("XREADGROUP GROUP g c COUNT {count} STREAMS s >"));
    if !read.is_empty() {
        node.run(&read.iter().fold("XACK s g".to_owned(), |request, id| format!("{request} {id}")));
    }
    read
}

fn drain(node: &mut Node, count: u64) -> Vec<u64> {
    let read = std::iter::repeat_with(|| work(node, count)).take_while(|ids| !ids.is_empty()).flatten().collect();
    let group = &node.state.groups(&"s".parse().unwrap(), None, 1).unwrap()[0];
    assert_eq!((group.pending, group.lag), (0, Some(0)));
    read
}

#[test]
fn restored_entries_come_before_the_entry_that_has_inherited_their_ordering_key() {
    for trim in ["XTRIM s MINID 6", "XTRIM s MINID 6 DELREF"] {
        let mut node = queue(Node::new(), "ORDERBY k", [7; 10]);
        assert_eq!(ids(&mut node, "XREADGROUP GROUP g c COUNT 10 STREAMS s >"), [1]);
        let mistake = node.run(trim).index;
        assert_eq!(node.undo(mistake), Ok(true));
        assert!(work(&mut node, 10).is_empty(), "the first entry has the key");
        node.run("XACK s g 1");
        assert_eq!(drain(&mut node, 10), Vec::from_iter(2..=10));
    }
}

#[test]
fn a_trim_of_a_fair_backlog_is_undone_and_other_tenants_keep_their_turns() {
    let mut node = queue(Node::new(), "FAIRBY k", (1..=3_000).map(|id| u64::from(id % 100 == 0)));
    let mut read = work(&mut node, 60);
    assert_eq!(read.iter().filter(|id| *id % 100 == 0).count(), 30, "the small tenant has finished");
    let mistake = node.run("XTRIM s MAXLEN 2000").index;
    assert_eq!(node.undo(mistake), Ok(true));

    // Nothing that the group still needs counts as acknowledged.
    node.run("XADD s 3001 k 1; XDELEX s ACKED IDS 3 31 1500 2999");
    assert_eq!(ids(&mut node, "XRANGE s 1499 1501"), [1499, 1501]);
    let next = work(&mut node, 2);
    assert!(next.contains(&31) && next.contains(&3_001), "{next:?}");
    read.extend(next.into_iter().chain(drain(&mut node, 500)));
    read.sort_unstable();
    assert_eq!(read, Vec::from_iter(1..=3_001));
}

/// Also with a second merge before the group has caught up with the first, and with a changed policy or a copy in between.
#[test]
fn each_key_gets_its_entries_once_and_in_order() {
    for seed in 0..60 {
        let mut random = Random::new(seed);
        let values: Vec<_> = (0..60).map(|_| random.weighted(&[(6, 0), (2, 1), (1, 2), (1, 3)])).collect();
        let policy = random.pick(&["ORDERBY k", "ORDERBY k LOOKAHEAD 2", "FAIRBY k", "FAIRBY k LOOKAHEAD 2"]);
        let (mut node, mut read) = (queue(Node::new(), policy, values.clone()), Vec::new());
        for _ in 0..random.between(1, 3) {
            (0..random.below(4)).for_each(|_| read.extend(work(&mut node, random.between(1, 5))));
            let mistake = node.run(&format!("XTRIM s MINID {}", random.between(2, 61))).index;
            assert_eq!(node.undo(mistake), Ok(true), "seed {seed}");
            let change = match random.below(8) {
                0 => "XGROUP POLICY s g NONE",
                1 if policy.starts_with("FAIRBY") => "XGROUP POLICY s g LEASE 3600000",
                2 => "COPY s t; RENAME t s",
                _ => "XLEN s",
            };
            node.run(change);
        }
        read.extend(drain(&mut node, random.between(1, 9)));
        for key in 0..4 {
            let has_key = |id: &u64| values[*id as usize - 1] == key;
            let of_key: Vec<_> = read.iter().copied().filter(has_key).collect();
            assert_eq!(of_key, Vec::from_iter((1..=60).filter(has_key)), "seed {seed}, {policy}");
        }
        node.restart();
    }
}

#[test]
fn a_group_that_is_newer_than_the_mistake_gets_the_entries_that_return_among_its_deferred_ones() {
    let mut node = Node::new();
    (1..=20).for_each(|id| drop(node.run(&format!("XADD s {id} k 1"))));
    let mistake = node.run("XDEL s 10").index;
    node.run("XGROUP CREATE s g 0; XGROUP POLICY s g FAIRBY k LOOKAHEAD 2");
    assert_eq!(work(&mut node, 1), [1]);
    assert_eq!(node.undo(mistake), Ok(true));
    assert_eq!(drain(&mut node, 10), Vec::from_iter(2..=20));
}

/// The entry 3 is in flight during the move.
#[test]
fn an_undo_does_not_end_the_replay_of_a_group() {
    let (nothing, read, ack) = ("XADD other * k 1", "XREADGROUP GROUP g c COUNT 1 STREAMS s >", "XACK s g 3");
    let cases = [
        (4, nothing, nothing),
        (4, nothing, ack),
        (4, read, nothing),
        (4, read, ack),
        (3, read, nothing),
        (3, read, ack),
    ];
    for mistake in [
        "XTRIM s MINID 2",
        "XTRIM s MINID 3",
        "XTRIM s MAXLEN 0",
        "DEL s",
        "XGROUP SETID s g $",
        "XGROUP DESTROY s g; XGROUP CREATE s g $",
    ] {
        for (last, before, between) in cases {
            let mut node = queue(Node::new(), "ORDERBY k", vec![7; last]);
            assert_eq!([work(&mut node, 1), work(&mut node, 1)], [[1], [2]]);
            node.run(&format!("XREADGROUP GROUP g c COUNT 1 STREAMS s >; XGROUP SETID s g 0; {before}"));
            let index = node.state.applied_index() + 1;
            node.run(&format!("{mistake}; {between}"));
            assert_eq!(node.undo(index), Ok(true));
            // A worker waits for entries while the other one finishes.
            let mut read = work(&mut node, 1);
            node.run("XACK s g 3");
            read.extend(drain(&mut node, 9));
            assert_eq!(read, Vec::from_iter(1..=last as u64), "{last}: {before}; {mistake}; {between}");
        }
    }
}

#[test]
fn the_undo_of_a_move_ends_its_replay() {
    for has_looked_ahead in [false, true] {
        let mut node = queue(Node::new(), "ORDERBY k", [7; 4]);
        assert_eq!([work(&mut node, 1), work(&mut node, 1)], [[1], [2]]);
        let mistake = node.run("XREADGROUP GROUP g c COUNT 1 STREAMS s >; XGROUP SETID s g 0").index;
        if has_looked_ahead {
            assert!(work(&mut node, 1).is_empty());
        }
        assert_eq!(node.undo(mistake), Ok(true));
        node.run("XACK s g 3");
        assert_eq!(drain(&mut node, 9), [4]);
    }
}

#[test]
fn an_acknowledgement_does_not_finish_an_unread_entry_that_the_mistake_has_removed() {
    for mistake in ["XTRIM s MINID 3", "XTRIM s MAXLEN 0"] {
        let mut node = queue(Node::new(), "MAXINFLIGHT 9", [7; 3]);
        let index = node.run(mistake).index;
        node.run("XACK s g 2");
        assert_eq!(node.undo(index), Ok(true));
        assert_eq!(drain(&mut node, 9), [1, 2, 3], "{mistake}");
    }
}
