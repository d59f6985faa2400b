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
