//! Shared reads, continuations, replayed deliveries, and a rewind and a rebuild of pages that are in progress.

use super::*;

pub(super) fn story() -> Vec<Proposal> {
    let mut node = Node::following(Rules::V0_7);
    node.run("XGROUP CREATE s rewound 0 MKSTREAM; XGROUP CREATE s rebuilt 0; XGROUP CREATE s moved 0");
    node.run("XGROUP POLICY s rewound FAIRBY t LOOKAHEAD 2; XGROUP POLICY s rebuilt FAIRBY t LOOKAHEAD 2; XGROUP POLICY s moved ORDERBY t");
    (1..=301).for_each(|id| drop(node.run(&format!("XADD s {id} t 1"))));
    let read = |group: &str| redis_command(0, &format!("XREADGROUP GROUP {group} c COUNT 1 STREAMS s >"));
    let request_ids = Some(vec![Some(RequestId::for_key(1)), None, None]);
    node.apply(Pipeline { requests: ["rewound", "rebuilt", "moved"].map(read).into(), request_ids }.into());
    node.run("XGROUP SETID s moved 0; XGROUP PAUSE s moved; XGROUP POLICY s rewound UPDATE FAIRBY u");
    node.apply(redis_command(0, "XCLAIM s moved d 0 1"));
    node.apply(read("rewound"));

    // The segment interrupts the next reads.
    node.apply(Offload::Configure(stream("s"), LocalLimits { max_bytes: Some(0), max_age_ms: None }).into());
    for task in node.state.plan_offloads(node.now_ms, OffloadOptions { segment_bytes: 0, loaded_ms: 0 }) {
        let OffloadTask::Upload(plan) = task else { panic!() };
        node.apply(Offload::Record(plan.stream, plan.range, SegmentId { deadline_ms: u64::MAX, random: 0 }).into());
    }
    node.run("XGROUP POLICY s rewound UPDATE FAIRBY t; XGROUP POLICY s rebuilt UPDATE FILTER t EXISTS");
    for group in ["rewound", "rebuilt"] {
        let Command::ReadGroup(read) = read(group) else { panic!() };
        node.apply(ReadGroup { is_continuation: true, ..read }.into());
    }
    node.log
}

#[test]
fn group_reads_of_version_13_stay_readable() {
    let now = || Fixture::of(&story());
    let fixture = fixture("version-13-group-reads", now);
    check(&fixture, &story());
    assert_eq!(fixture, now());
    let store = fixture.store();
    let rows: String = store.rows.iter().map(|(key, value)| describe(key, value).unwrap()).collect();
    for field in ["rewound_lag", "listed_up_to", "recounted", "replay"] {
        assert!(rows.contains(field), "{field}: {rows}");
    }
}

/// A claim that counts as a loss, and the undo of a trim during a replay.
fn story_of_claims() -> Vec<Proposal> {
    let mut node = Node::following(Rules::V0_7);
    node.run("XGROUP CREATE s g 0 MKSTREAM; XGROUP POLICY s g ORDERBY k; XADD s 1 k a; XADD s 2 k a");
    node.run("XREADGROUP GROUP g ada STREAMS s >; XCLAIM s g bob 0 1; XGROUP SETID s g 0");
    let mistake = node.run("XTRIM s MAXLEN 0").index;
    assert_eq!(node.undo(mistake), Ok(true));
    node.log
}

#[test]
fn claims_of_version_13_stay_readable() {
    let now = || Fixture::of(&story_of_claims());
    let fixture = fixture("version-13-claims", now);
    check(&fixture, &story_of_claims());
    assert_eq!(fixture, now());
    let rows: String = fixture.store().rows.iter().map(|(key, value)| describe(key, value).unwrap()).collect();
    assert!(rows.contains("is_claim") && rows.contains("replay"), "{rows}");
}
