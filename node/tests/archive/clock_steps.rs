//! Restores to a time, after the clock of the cluster was set.

use millstream_node::archive::Until;
use millstream_streams::State;

use super::restore::restore;
use super::*;

const HOUR_MS: i64 = 3_600_000;

/// Sets the difference from the real time, and waits until the archive has the step.
fn step(cluster: &mut Cluster, ms: i64) {
    cluster.set_wall_clock(1, ms);
    let offset_ms = || cluster.server(1).replica().with_state(State::time_offset).0;
    cluster.eventually("the step", || ((offset_ms() - ms).abs() < HOUR_MS / 2).then_some(()));
    wait_until_restorable(cluster);
}

/// Creates a key, and returns the time of that command.
fn create(cluster: &Cluster, key: &str) -> u64 {
    // Each command gets a millisecond of its own.
    std::thread::sleep(Duration::from_millis(5));
    let reply = ask(cluster, &format!("XADD {key} * f v"));
    wait_until_restorable(cluster);
    reply.trim_matches('"').trim_end_matches("-0").parse().expect("an id")
}

fn keys_at(store: &Arc<MemoryStore>, until: Until) -> Result<String, String> {
    restore(store.clone(), until, &Cluster::prepare(1, with_resp), true).map(|restored| restored.keys.to_string())
}

#[test]
fn steps_before_and_after_a_time_do_not_change_its_point() {
    let (mut cluster, store) = start(1);
    create(&cluster, "first");
    step(&mut cluster, HOUR_MS);
    create(&cluster, "ahead");
    step(&mut cluster, 0);
    create(&cluster, "corrected");
    let mistake_ms = create(&cluster, "mistake");
    step(&mut cluster, -HOUR_MS);
    create(&cluster, "behind");
    step(&mut cluster, 0);
    assert_eq!(keys_at(&store, Until::BeforeTime(mistake_ms)).as_deref(), Ok("3"));
}

#[test]
fn a_skipped_or_repeated_time_is_refused_with_its_log_index() {
    let (mut cluster, store) = start(1);
    let keys_at_named_index = |unix_ms| {
        let problem = keys_at(&store, Until::BeforeTime(unix_ms)).expect_err("a refusal");
        let index = problem.split("at log index ").nth(1).and_then(|rest| rest.split([',', ';']).next()?.parse().ok());
        keys_at(&store, Until::BeforeIndex(index.expect(&problem))).expect("restored")
    };
    let first_ms = create(&cluster, "first");
    step(&mut cluster, HOUR_MS);
    create(&cluster, "ahead");
    assert_eq!(keys_at_named_index(first_ms.saturating_add_signed(HOUR_MS / 2)), "1");

    let mistake_ms = create(&cluster, "mistake");
    step(&mut cluster, 0);
    create(&cluster, "corrected");
    assert_eq!(keys_at_named_index(mistake_ms), "2");
}
