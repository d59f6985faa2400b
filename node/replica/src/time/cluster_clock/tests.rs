use std::sync::atomic::{AtomicI64, Ordering};

use millstream_streams::{NoBlocks, Proposal, SetTimeOffset};

use super::*;

const START_MS: u64 = 1_800_000_000_000;
const HOUR_MS: i64 = 3_600_000;

/// The clocks of one node. All nodes share `elapsed_ms`.
struct TestClock {
    elapsed_ms: Arc<AtomicI64>,
    wrong_ms: AtomicI64,
}

impl Clock for TestClock {
    fn wall(&self) -> Duration {
        self.monotonic() + Duration::from_millis(START_MS.strict_add_signed(self.wrong_ms.load(Ordering::Relaxed)))
    }

    fn monotonic(&self) -> Duration {
        Duration::from_millis(unsigned(self.elapsed_ms.load(Ordering::Relaxed)))
    }
}

struct Nodes {
    elapsed_ms: Arc<AtomicI64>,
    nodes: Vec<(Arc<TestClock>, ClusterClock)>,
}

impl Nodes {
    /// Nodes 0, 1, ... whose wall clocks are wrong by these times.
    fn new(wrong_ms: &[i64]) -> Nodes {
        let elapsed_ms = Arc::<AtomicI64>::default();
        let node = |wrong_ms: &i64| {
            let clock = Arc::new(TestClock { elapsed_ms: elapsed_ms.clone(), wrong_ms: AtomicI64::new(*wrong_ms) });
            (clock.clone(), ClusterClock::new(clock, Duration::from_secs(1)))
        };
        Nodes { nodes: wrong_ms.iter().map(node).collect(), elapsed_ms }
    }

    fn node(&self, id: NodeId) -> &ClusterClock {
        &self.nodes[id as usize].1
    }

    fn set_wall(&self, id: NodeId, wrong_ms: i64) {
        self.nodes[id as usize].0.wrong_ms.store(wrong_ms, Ordering::Relaxed);
    }

    /// Lets time pass, and returns the true Unix time.
    fn wait(&self, ms: i64) -> u64 {
        START_MS + unsigned(self.elapsed_ms.fetch_add(ms, Ordering::Relaxed) + ms)
    }

    /// Node 0, the leader, sends a message and gets the answer. Each takes `delay_ms`.
    fn heartbeat(&self, follower: NodeId, delay_ms: i64) {
        for (from, to) in [(0, follower), (follower, 0)] {
            let clocks = self.node(from).clocks_for(to);
            self.wait(delay_ms);
            self.node(to).note(from, &clocks, from == 0);
        }
    }

    fn majority(&self) -> Option<Majority> {
        self.node(0).majority(0, &(0..self.nodes.len() as u64).collect::<Vec<_>>())
    }

    fn start(&self, state: &State) {
        self.node(0).start(state, self.majority().expect("a majority"));
    }

    fn corrected(&self, state: &State) -> Option<i64> {
        Some(self.node(0).corrected(state.time_offset(), self.majority().expect("a majority"))?.0)
    }
}

fn state(at_ms: u64, offset_ms: i64) -> State {
    let command = SetTimeOffset { offset_ms }.into();
    let proposal = Proposal { at_ms, request: None, command, bytes_max: 0, users_at: 0 };
    let mut state = State::new();
    state.apply(1, &proposal.encode(), &NoBlocks, false).expect("applied");
    state
}

#[test]
fn a_leader_that_starts_with_a_wrong_clock_takes_the_time_of_the_others() {
    let nodes = Nodes::new(&[HOUR_MS, 0, 0]);
    assert_eq!(nodes.majority(), None);
    assert_eq!(nodes.node(0).stamp_ms(5), 5, "the clock does not run yet");
    nodes.heartbeat(1, 2);
    nodes.start(&State::new());
    assert_eq!(nodes.node(0).stamp_ms(5), nodes.wait(0) - 2);
    assert_eq!(nodes.corrected(&State::new()), None);
    assert_eq!(nodes.node(0).wall_ahead_us(TimeOffset(0)), Some((HOUR_MS + 2) * 1_000));
}

#[test]
fn a_follower_continues_the_clock_of_its_leader_whatever_its_own_wall_clock_does() {
    for (wrong_ms, late_ms) in [(0, 0), (HOUR_MS, 2), (-HOUR_MS, 2)] {
        let nodes = Nodes::new(&[0, 0, wrong_ms]);
        nodes.heartbeat(1, 2);
        nodes.start(&State::new());
        nodes.heartbeat(2, 2);
        nodes.heartbeat(2, 2);
        nodes.set_wall(2, 5 * HOUR_MS);
        nodes.heartbeat(2, 700);
        let now_ms = nodes.wait(60_000);
        assert_eq!(nodes.node(2).stamp_ms(0), now_ms - late_ms);
    }
}

#[test]
fn slow_messages_and_old_readings_cause_no_step() {
    let nodes = Nodes::new(&[0, 0, 0]);
    nodes.heartbeat(1, 0);
    nodes.start(&State::new());
    nodes.heartbeat(1, 400);
    nodes.heartbeat(2, 400);
    assert_eq!(nodes.corrected(&State::new()), None);

    nodes.set_wall(2, HOUR_MS);
    nodes.heartbeat(2, 0);
    nodes.wait(2_001);
    nodes.set_wall(0, HOUR_MS);
    nodes.heartbeat(1, 0);
    assert_eq!(nodes.corrected(&State::new()), None);
    nodes.heartbeat(2, 0);
    assert_eq!(nodes.corrected(&State::new()), Some(HOUR_MS));
    assert_eq!(nodes.node(0).stamp_ms(0), nodes.wait(0), "the state's clock does not jump");
}

#[test]
fn a_start_counts_the_time_that_has_passed_but_no_correction_of_a_clock_that_was_behind() {
    let started = |state: &State| {
        let nodes = Nodes::new(&[0]);
        nodes.start(state);
        (nodes.node(0).stamp_ms(0), nodes.corrected(state))
    };
    assert_eq!(started(&state(START_MS - 9_000, 0)), (START_MS, None));
    assert_eq!(started(&state(START_MS + 9_000, 0)), (START_MS + 9_000, Some(-9_000)));
    assert_eq!(started(&state(START_MS - 9_000, -HOUR_MS)), (START_MS, Some(0)));
    let ahead_ms = START_MS + unsigned(HOUR_MS);
    assert_eq!(started(&state(ahead_ms - 9_000, -HOUR_MS)), (ahead_ms, None));
}

#[test]
fn scripts_of_one_millisecond_get_different_times() {
    let nodes = Nodes::new(&[0]);
    nodes.start(&State::new());
    let time = || nodes.node(0).unique_unix_us(START_MS, TimeOffset(-1)) - (START_MS - 1) * 1_000;
    assert_eq!([time(), time(), time()], [0, 1, 2]);
}

#[test]
fn absurd_clocks_of_another_node_cause_no_overflow() {
    let nodes = Nodes::new(&[0, 0]);
    let most = u64::MAX;
    let clocks = pb::Clocks {
        wall_us: most,
        monotonic_us: most,
        state_clock_us: Some(most),
        echo_us: Some(0),
        echo_age_us: most,
    };
    nodes.node(0).note(1, &clocks, true);
    assert_eq!(nodes.node(0).stamp_ms(most), TIME_US_MAX / 1_000);
    assert_eq!(nodes.node(0).unix_us(&state(most, i64::MIN)), 0);
    assert!(nodes.corrected(&state(most, i64::MAX)).is_some());
}
