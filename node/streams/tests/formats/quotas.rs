//! Quotas, and the limits of users.

use super::*;

const LIMITS: UserLimits = UserLimits { max_connections: Some(5), max_write_rate: Some(6), max_script_ms: Some(7) };

pub(super) fn story() -> Vec<Proposal> {
    let mut node = Node::following(Rules::V0_7);
    node.run("XADD shop:s 1 a 1; SET shop:k v; XQUOTA SET shop: MAXBYTES 100 MAXMEMORY 200 MAXKEYS 3");
    node.run("XQUOTA SET gone: MAXKEYS 1; XQUOTA DEL gone:; XQUOTA LIST");
    for request in ["XADD shop:s * a 2", "SET shop:other v"] {
        node.apply(crate::support::redis_command(0, request)).outcome.unwrap_err();
    }
    node.apply(FireTimers::new(vec![Timer::Quotas]).into());
    node.log
}

fn user() -> User {
    User {
        name: "shop".into(),
        enabled: true,
        no_password: true,
        passwords: Vec::new(),
        commands: "+@all".into(),
        patterns: Vec::new(),
        channels: None,
        limits: Some(LIMITS),
    }
}

fn story_with_user() -> Vec<Proposal> {
    let command = ChangeUsers { set: vec![user()], delete: Vec::new() }.into();
    [story(), vec![Proposal { at_ms: 2_000, request: None, command, bytes_max: 0, users_at: 0 }]].concat()
}

#[test]
fn quotas_of_version_13_stay_readable() {
    let now = || Fixture::stored(&story_with_user(), 5);
    let fixture = fixture("version-13-quotas", now);
    check(&fixture, &story_with_user());
    assert_eq!(fixture, now());
    let state = fixture.store().restore();
    let quota = Quota { max_bytes: Some(100), max_memory_bytes: Some(200), max_keys: Some(3) };
    assert!(state.quotas().map(|it| (it.prefix, it.quota, it.usage.keys)).eq([("shop:".into(), quota, 2)]));
    assert!(state.users().map(|record| record.user.limits).eq([Some(LIMITS)]));
}

fn story_of_reserves() -> Vec<Proposal> {
    let mut node = Node::following(Rules::V0_8);
    node.run(
        "XGROUP CREATE shop:s g 0 MKSTREAM; XADD shop:s 1 a 1; XQUOTA SET shop: MAXBYTES 100 MAXMEMORY 200 MAXKEYS 1",
    );
    let create = |n: u32| crate::support::redis_command(0, &format!("XGROUP CREATECONSUMER shop:s g {n:01000}"));
    assert!((0..100).any(|n| node.apply(create(n)).outcome.is_err()));
    let repeat = crate::support::redis_command(0, "XSCHEDULE REPEAT ticks often EVERY 60000 a 1");
    node.apply(repeat.declared_by(&user())).outcome.unwrap();
    node.log
}

#[test]
fn quotas_of_version_14_stay_readable() {
    let now = || Fixture::stored(&story_of_reserves(), 20);
    let fixture = fixture("version-14-quotas", now);
    check(&fixture, &story_of_reserves());
    assert_eq!(fixture, now());
    // The stream with its name, the group with its name, and 55 consumers.
    let memory_bytes = (960 + 6) + (640 + 1) + 55 * (192 + 1_000);
    assert!(fixture.store().restore().quotas().map(|it| it.usage.memory_bytes).eq([memory_bytes]));
}
