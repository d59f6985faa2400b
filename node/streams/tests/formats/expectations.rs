//! The command and the row of the expectations.

use millstream_streams::rows::NewCluster;

use super::*;

fn raised() -> Expectations {
    let earlier = OtherCluster { cluster_id: "a".into(), location: "s3://b".into(), unix_ms: 7, is_missed: true };
    Expectations { voters: 3, has_archive: Some(true), other_clusters: vec![earlier] }
}

fn lowered() -> Expectations {
    Expectations { voters: 2, has_archive: Some(false), ..raised() }
}

/// The last command is outdated.
pub(super) fn story() -> Vec<Proposal> {
    let steps = [(Expectations::default(), raised()), (raised(), lowered()), (raised(), Expectations::default())];
    let commands = steps.map(|(from, to)| SetExpectations { from: from.into(), to: to.into() }.into());
    commands.map(|command| Proposal { at_ms: 1_000, request: None, command, bytes_max: 0, users_at: 0 }).into()
}

#[test]
fn expectations_of_version_12_stay_readable() {
    let now = || Fixture::of(&story());
    let fixture = fixture("version-12-expectations", now);
    check(&fixture, &story());
    assert_eq!(fixture, now());
    let outcomes: Vec<_> = fixture.outcomes.iter().map(|bytes| decode_outcome(bytes).unwrap()).collect();
    assert_eq!(outcomes, [true, true, false].map(|is_set| Ok(Reply::from(ExpectationsSet { is_set }))));
    let state = fixture.store().restore();
    assert_eq!((state.expectations(), state.feature_level()), (&lowered(), 12));
}

#[test]
fn a_new_cluster_inherits_the_expectations() {
    let mut new_cluster = NewCluster::new("b", 100, true);
    let mut store = Store::default();
    for (key, value) in Fixture::of(&story()).store().rows {
        store.rows.extend(new_cluster.convert(&key, value).unwrap().map(|value| (key, value)));
    }
    store.rows.extend(new_cluster.finish());
    assert_eq!(*store.restore().expectations(), lowered());
}
