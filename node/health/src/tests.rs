use super::*;

/// The facts of the nodes that run. Node 1 leads, and the members up to `voters` vote.
fn cluster(members: u64, voters: u64, down: &[u64]) -> Vec<HealthFacts> {
    let member = |node_id| Member {
        node_id,
        voter: node_id <= voters,
        answers: Some(!down.contains(&node_id)),
        ..Member::default()
    };
    let node = |node_id| {
        let mut facts = HealthFacts::default();
        (facts.node_id, facts.leader_id, facts.members) = (node_id, 1, (1..=members).map(member).collect());
        facts
    };
    (1..=members).filter(|id| !down.contains(id)).map(node).collect()
}

/// Also checks that the order of the facts does not matter, because each node has its own facts first.
fn texts(facts: &[HealthFacts]) -> Vec<String> {
    let found = problems(facts, LAG_MAX);
    assert_eq!(found, problems(&Vec::from_iter(facts.iter().rev().cloned()), LAG_MAX));
    found.into_iter().map(|problem| problem.text).collect()
}

#[test]
fn three_or_more_members_must_survive_a_failure() {
    for (members, voters, down, expected) in [
        (1, 1, &[][..], false),
        (2, 1, &[], false),
        (2, 2, &[], false),
        (3, 1, &[], true),
        (3, 2, &[], true),
        (3, 3, &[], false),
        (3, 3, &[3], true),
        (4, 3, &[4], false),
        (4, 4, &[4], true),
        (5, 5, &[5], false),
    ] {
        let found = problems(&cluster(members, voters, down), LAG_MAX).iter().any(|it| it.kind == Kind::Tolerance);
        assert_eq!(found, expected, "{voters} of {members} vote, {down:?} down");
    }
}

#[test]
fn each_member_with_a_problem_is_named() {
    let mut facts = cluster(7, 7, &[2, 3]);
    (facts[0].members_of_other_clusters, facts[1].nodes_without_room) = (vec![2], vec![4]);
    (facts[2].unreachable_members, facts[3].unreachable_members) = (vec![7], vec![7]);
    let expected = [
        "node 2 belongs to another cluster: delete no data directory",
        "node 3 does not answer the leader",
        "node 4 has a nearly full disk",
        "nodes 5, 6 cannot connect to the peer address of node 7, although it runs",
    ];
    assert_eq!(texts(&facts), expected);
}

#[test]
fn an_offset_beyond_two_seconds_is_a_problem_in_both_directions() {
    let of = |clock_offset_ms, cluster_time_offset_ms| {
        let mut facts = cluster(3, 3, &[]);
        (facts[1].clock_offset_ms, facts[0].cluster_time_offset_ms) = (clock_offset_ms, cluster_time_offset_ms);
        // Only the leader's value counts.
        facts[2].cluster_time_offset_ms = 60_000;
        texts(&facts).join("\n").replace(CLOCKS, "")
    };
    assert_eq!([of(2_000, -2_000), of(-2_000, 2_000)], ["", ""]);
    assert_eq!(of(2_001, 0), "the clock of node 2 is 2s ahead of the cluster's time: ");
    assert_eq!(of(-5_000, 0), "the clock of node 2 is 5s behind the cluster's time: ");
    assert_eq!(of(0, -2_001), "the cluster's time is 2s behind the clocks of the majority: ");
    assert_eq!(of(0, 9_000), "the cluster's time is 9s ahead of the clocks of the majority: ");
    assert!(of(i64::MIN, 0).contains("behind"));
}

#[test]
fn each_problem_of_the_archive_appears_once() {
    let mut facts = cluster(3, 3, &[]);
    facts[0].archive_problems = vec!["uploads fail".into(), "the archive is 41 s behind".into()];
    facts[1].archive_problems = vec!["the archive is 40 s behind".into(), "two\nlines".into()];
    facts[2].archive_problems = vec!["uploads fail".into(), "two\nlines".into()];
    assert_eq!(texts(&facts), ["uploads fail", "the archive is 41 s behind", r"two\nlines (reported by nodes 2, 3)"]);
}

#[test]
fn a_standby_without_members_has_its_problems() {
    let mut facts = cluster(1, 1, &[]);
    (facts[0].members, facts[0].archive_problems) = (Vec::new(), vec!["the source is empty".into()]);
    assert_eq!(texts(&facts), ["the source is empty"]);
}

#[test]
fn flags_are_compared_among_the_members_that_report_them() {
    let mut facts = cluster(5, 5, &[]);
    facts[0].members.pop();
    for (index, value) in [(0, "a"), (1, "b"), (2, "a"), (4, "removed")] {
        facts[index].flags = [("--x".into(), value.into()), ("--y".into(), "equal".into())].into();
    }
    assert_eq!(texts(&facts), ["the flag --x must agree on all members, but is a on nodes 1, 3; b on node 2"]);
}

#[test]
fn fewer_voters_than_expected_are_a_problem() {
    for (members, voters, expected_voters, is_problem) in [
        (2, 2, 3, true),
        (1, 1, 3, true),
        (4, 4, 5, true),
        (3, 2, 3, true),
        (2, 2, 2, false),
        (4, 4, 3, false),
        (1, 1, 0, false),
    ] {
        let mut facts = cluster(members, voters, &[]);
        facts[0].expected_voters = expected_voters;
        let found = problems(&facts, LAG_MAX).into_iter().find(|it| it.kind == Kind::Voters);
        let start = format!("the cluster has had {expected_voters} voters, and now has {voters};");
        assert_eq!(found.map(|it| it.text.starts_with(&start)), is_problem.then_some(true), "{voters} of {members}");
    }
}

#[test]
fn a_standby_needs_all_its_nodes_and_one_that_reaches_a_majority() {
    let node = |node_id, missing: &[&str]| {
        let mut facts = HealthFacts::default();
        (facts.node_id, facts.leader_id, facts.standby_nodes) = (node_id, node_id, 3);
        facts.missing_standby_nodes = missing.iter().map(|it| ((*it).to_owned(), "silent".to_owned())).collect();
        facts
    };
    let kinds = |facts: &[HealthFacts]| Vec::from_iter(problems(facts, LAG_MAX).into_iter().map(|it| it.kind));
    assert_eq!(kinds(&[node(1, &[])]), []);
    let expected = "the standby lacks its node at c (silent; reported by nodes 1, 2); start that node, or restart the others \
                    without it in --initial-members";
    assert_eq!(texts(&[node(1, &["c"]), node(2, &["c"])]), [expected]);
    assert_eq!(kinds(&[node(1, &["b", "c"])]), [Kind::Member, Kind::Member, Kind::Tolerance]);
    assert_eq!(kinds(&[node(1, &["b", "c"]), node(2, &["a"])]), [Kind::Member; 3]);
}

#[test]
fn a_hold_has_the_reason_that_one_node_knows() {
    let mut facts = cluster(3, 3, &[]);
    facts[1].hold_reason = "it is so".into();
    assert_eq!(texts(&facts), [""; 0]);
    facts.iter_mut().for_each(|node| node.held = true);
    let found = texts(&facts);
    assert!(matches!(&found[..], [only] if only.starts_with("the node is held") && only.ends_with("because it is so")));
}

#[test]
fn refused_writes_name_the_amount_that_gives_a_majority_room() {
    let refusal = |down: &[u64], missing_mib: [u64; 3]| {
        let mut facts = cluster(3, 3, down);
        for (node, mib) in facts.iter_mut().zip(missing_mib).filter(|(_, mib)| 0 < *mib) {
            (node.nodes_without_room, node.disk_missing_bytes) = (vec![node.node_id], (mib << 20) - 1);
            node.data_to_delete_bytes = 2 * node.disk_missing_bytes;
        }
        let text = problems(&facts, LAG_MAX).into_iter().find(|problem| problem.kind == Kind::Writes)?.text;
        Some(text.replace("WRITES THAT ADD DATA ARE REFUSED for lack of disk space on ", ""))
    };
    let expected =
        |nodes, mib: u64| Some(format!("{nodes}; add {mib} MiB of space, or delete {} MiB of data", 2 * mib));
    assert_eq!([refusal(&[], [0, 9, 0]), refusal(&[2, 3], [0; 3])], [None, None]);
    assert_eq!(refusal(&[3], [0, 9, 0]), expected("node 2", 9));
    assert_eq!(refusal(&[], [0, 900, 7]), expected("nodes 2, 3", 7));
    assert_eq!(refusal(&[], [8, 900, 7]), expected("nodes 1, 2, 3", 8));
}

#[test]
fn no_deletion_is_advised_when_the_reserve_is_used_up() {
    let mut facts = cluster(1, 1, &[]);
    (facts[0].nodes_without_room, facts[0].disk_exhausted) = (vec![1], true);
    let problem = problems(&facts, LAG_MAX).into_iter().find(|problem| problem.kind == Kind::Writes);
    let advice = "add space, or remove other files; the reserve is used up, so deleting data may not help";
    assert!(problem.is_some_and(|problem| problem.text.ends_with(advice)));
}
