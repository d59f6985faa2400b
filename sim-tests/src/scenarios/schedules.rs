//! Recurring schedules while leaders fail in the middle of a tick, all nodes lose their power, and the clocks jump.

use millstream_streams::{Entry, StreamName, TICK_FIELDS};

use super::Scenario;
use super::tools::*;
use crate::checks::Check;
use crate::cluster::{Cluster, Failure, Life, Setup};
use crate::workload::Order;

pub(super) const FAILOVERS: Scenario = Scenario { name: "ticks_across_failovers", setup, run };

/// Each has a tick in every second. Orders are split at ASCII spaces, so the expression has others.
const SCHEDULES: [(&str, &str); 2] = [
    ("cron", "XSCHEDULE REPEAT ticks cron TZ Europe/Berlin CRON *\u{2003}*\u{2003}*\u{2003}*\u{2003}*\u{2003}* a 1"),
    ("interval", "XSCHEDULE REPEAT ticks interval EVERY 1000 a 1"),
];
/// The database of [`Order::Redis`].
const DB: u8 = 1;

/// Few other clients, so that the log mostly grows by ticks.
fn setup(setup: &mut Setup) {
    short_log(setup);
    let load = &mut setup.load;
    (load.producers, load.consumers, load.claimers, load.readers, load.guarded) = (1, 1, 0, 0, 0);
    (load.large_one_in, load.resp_one_in, load.pause_max_ms) = (0, 2, 2_000);
}

fn entries(cluster: &Cluster, node: &str) -> Vec<Entry> {
    StreamName::from_bytes(DB, b"ticks").map_or(Vec::new(), |stream| cluster.witness().entries_at(node, &stream))
}

fn run(cluster: &mut Cluster) -> Result<(), Failure> {
    boot(cluster)?;
    for _ in 0..5 {
        for (_, request) in SCHEDULES {
            done(cluster, Order::Redis(request))?;
        }
        cluster.phase("the leader fails when it has committed a tick, of which the followers know nothing yet");
        let leader = a_leader(cluster)?;
        cluster.run_for(secs(1))?;
        let before = entries(cluster, &leader).len();
        steps_until(cluster, secs(5), |cluster| before < entries(cluster, &leader).len())?;
        set(cluster, &[&leader], Life::PoweredOff)?;
        cut_from_nodes(cluster, &leader);
        other_leader(cluster, &leader)?;
        cluster.run_for(secs(1))?;
        heal(cluster);
        set(cluster, &[&leader], Life::Runs)?;
        cluster.run_for(secs(1))?;
        check(cluster)?;
    }
    cluster.phase("all nodes are off for several ticks");
    let nodes = cluster.nodes();
    set(cluster, &nodes, Life::PoweredOff)?;
    cluster.run_for(secs(4))?;
    set(cluster, &nodes, Life::Runs)?;
    a_leader(cluster)?;
    for wrong_ms in [6_000, 0] {
        cluster.run_for(secs(3))?;
        nodes.iter().for_each(|node| cluster.set_wall_clock(node, wrong_ms));
        cluster.run_for(secs(8))?;
    }
    check(cluster)?;
    let leader = a_leader(cluster)?;
    let ticks = ticks_of(&entries(cluster, &leader), "cron");
    require("an entry for missed ticks", 15 < ticks.len() && ticks.iter().any(|(_, missed)| 2 < *missed), cluster)?;
    repair_and_verify(cluster)
}

/// The planned time and the missed ticks in each entry of a schedule.
fn ticks_of(entries: &[Entry], name: &str) -> Vec<(u64, u64)> {
    let tick = |entry: &Entry| {
        let [own_name, planned, missed] = TICK_FIELDS.map(|wanted| {
            entry
                .fields
                .iter()
                .find(|(it, _)| *it == wanted.as_bytes())
                .and_then(|(_, value)| str::from_utf8(value).ok())
        });
        if own_name? == name { planned?.parse().ok().zip(missed?.parse().ok()) } else { None }
    };
    entries.iter().filter_map(tick).collect()
}

/// Each entry stands for exactly the ticks since the one before it.
fn check(cluster: &mut Cluster) -> Result<(), Failure> {
    let leader = a_leader(cluster)?;
    let entries = entries(cluster, &leader);
    for (name, _) in SCHEDULES {
        let ticks = ticks_of(&entries, name);
        let is_complete =
            ticks.is_sorted_by(|(before_ms, _), (planned_ms, missed)| before_ms + 1_000 * (missed + 1) == *planned_ms);
        ensure(Check::TicksAreAppendedOnce, &format!("each tick of {name} once in {ticks:?}"), is_complete, cluster)?;
    }
    Ok(())
}
