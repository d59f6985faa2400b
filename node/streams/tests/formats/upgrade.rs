//! The command and the row of a finished upgrade.

use super::*;

pub(super) fn story() -> Vec<Proposal> {
    let command = FinishUpgrade { version: levels::Version::V0_7 }.into();
    vec![Proposal { at_ms: 1_000, request: None, command, bytes_max: 0, users_at: 0 }]
}

#[test]
fn a_finished_upgrade_of_version_13_stays_readable() {
    let now = || Fixture::of(&story());
    let fixture = fixture("version-13-upgrade", now);
    check(&fixture, &story());
    assert_eq!(fixture, now());
    assert_eq!(fixture.store().restore().feature_level(), 13);
}

fn story_of_0_8() -> Vec<Proposal> {
    let command = FinishUpgrade { version: levels::Version::V0_8 }.into();
    let mut story = story();
    story.push(Proposal { at_ms: 2_000, request: None, command, bytes_max: 0, users_at: 0 });
    story
}

#[test]
fn a_finished_upgrade_of_version_14_stays_readable() {
    let now = || Fixture::of(&story_of_0_8());
    let fixture = fixture("version-14-upgrade", now);
    check(&fixture, &story_of_0_8());
    assert_eq!(fixture, now());
    let state = fixture.store().restore();
    assert_eq!((state.feature_level(), state.rules()), (14, Rules::V0_8));
}

pub(super) fn creation(cluster_id: &str, version: levels::Version) -> Proposal {
    let command = CreateCluster { cluster_id: cluster_id.to_owned(), version }.into();
    Proposal { at_ms: 1_000, request: None, command, bytes_max: 0, users_at: 0 }
}

#[test]
fn a_creation_of_version_14_stays_readable() {
    let story = [creation("mill", levels::Version::V0_8)];
    let now = || Fixture::of(&story);
    let fixture = fixture("version-14-creation", now);
    check(&fixture, &story);
    assert_eq!(fixture, now());
    let state = fixture.store().restore();
    assert_eq!((state.cluster_id(), state.feature_level(), state.rules()), (Some("mill"), 14, Rules::V0_8));
}

#[test]
fn a_second_creation_changes_neither_the_id_nor_the_version() {
    let story = [creation("mill", levels::Version::V0_7), creation("other", levels::Version::V0_8)];
    let state = Fixture::of(&story).store().restore();
    assert_eq!((state.cluster_id(), state.feature_level(), state.rules()), (Some("mill"), 13, Rules::V0_7));
}

pub(super) fn story_of_defaults() -> Vec<Proposal> {
    let mut node = Node::following(Rules::V0_7);
    node.run("XDEFAULTS SET old RETENTION MAXLEN 5 KEEPREF POLICY LEASE 100; XGROUP CREATE old g 0 MKSTREAM");
    node.apply(FinishUpgrade { version: levels::Version::V0_8 }.into()).outcome.unwrap();
    node.run(
        "XDEFAULTS SET new RETENTION MAXLEN 5; XGROUP QUEUE new g BACKOFF 0 0; XGROUP QUEUE jobs g DELETEFINISHED",
    );
    node.run("XKEYFIELD new n");
    let transfer = ["XADD new IDMP shop 1 IFKEYLAST 0 * n 1", "XADD jobs * n 1"].map(|it| redis_command(0, it));
    let transfer = Batch { operations: transfer.into(), guards: Vec::new(), mode: BatchMode::AllOrNothing };
    node.apply(transfer.clone().into()).outcome.unwrap();
    node.apply(transfer.into()).outcome.unwrap_err();
    node.log
}

#[test]
fn queues_and_sparing_retentions_of_version_14_stay_readable() {
    let now = || Fixture::stored(&story_of_defaults(), 4);
    let fixture = fixture("version-14-defaults", now);
    check(&fixture, &story_of_defaults());
    assert_eq!(fixture, now());
    let state = fixture.store().restore();
    let references = ["old", "new", "jobs"]
        .map(|name| state.stream_info(&name.parse().unwrap()).unwrap().config.retention.references);
    assert_eq!(references, [References::Spare, References::Spare, References::Acked]);
}
