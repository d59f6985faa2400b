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
