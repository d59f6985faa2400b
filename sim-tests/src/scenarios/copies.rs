//! Backups, restores and standbys of a cluster that has offloaded entries, deadlines and erased data.

use futures::FutureExt;
use millstream_client::Client;
use millstream_client::proto::admin::GetDeletionsRequest;
use millstream_node::replica::HoldKind;

use super::Scenario;
use super::archive::{boot_with_base, old_entries};
use super::tools::*;
use crate::checks::Check;
use crate::cluster::{Cluster, Failure, Life, Setup};
use crate::workload::{Order, OrderResult};

pub(super) const BACKUP_WITH_SEGMENTS: Scenario =
    Scenario { name: "backup_with_segments", setup, run: backup_with_segments };
pub(super) const AFTER_AN_ERASURE: Scenario =
    Scenario { name: "copies_after_an_erasure", setup, run: after_an_erasure };

const MEMBERS: [&str; 3] = ["n1", "n2", "n3"];
const ERASED_TEXT: &[u8] = b"Zq7deletedXw3";

fn setup(setup: &mut Setup) {
    old_entries(setup);
    setup.nodes.spares = 2;
    setup.nodes.archive_window_ms = 3_600_000;
    setup.nodes.transfer_bytes_kept = 64 << 20;
}

fn boot_with_segments(cluster: &mut Cluster) -> Result<(), Failure> {
    boot_with_base(cluster)?;
    wait_for(cluster, "entries are offloaded", secs(60), |it| 2 < it.archive_view(MEMBERS[0]).offloaded.len())
}

/// The object store fails during backups. Each one that ends must be restored on a machine without an archive.
fn backup_with_segments(cluster: &mut Cluster) -> Result<(), Failure> {
    boot_with_segments(cluster)?;
    let mut complete = 0;
    for round in 0..6 {
        cluster.objects().set_faults(20);
        let acknowledged = cluster.acknowledged_index();
        let number = cluster.order(Order::Backup);
        let wait = cluster.rng.duration(ms(0), ms(500));
        cluster.run_for(wait)?;
        cluster.objects().set_down(round % 2 == 1);
        cluster.run_for(secs(4))?;
        cluster.objects().set_down(false);
        cluster.run_until(Check::OrderIsAnswered, secs(120), |cluster| cluster.order_result(number).is_some())?;
        if let Some(Ok(OrderResult::Backup { log_index, bytes })) = cluster.order_result(number) {
            complete += 1;
            cluster.check_backup(log_index, &bytes, acknowledged)?;
        }
    }
    require("complete backups", 2 <= complete, cluster)?;
    cluster.archive_catches_up(1)?;
    repair_and_verify(cluster)
}

fn has_erased_text(cluster: &Cluster, machine: &str) -> bool {
    let has_text = |bytes: &[u8]| bytes.windows(ERASED_TEXT.len()).any(|window| window == ERASED_TEXT);
    cluster.disk(machine).durable_files().into_iter().any(|(_, bytes)| has_text(&bytes))
}

/// Waits until the node says that its files have no deleted data, and checks that.
fn confirms_finalization(cluster: &mut Cluster, machine: &str) -> Result<(), Failure> {
    let options = cluster.site_client(&[machine]);
    let mut confirmed = cluster.spawn_client(async move {
        let client = Client::connect(options).ok()?;
        loop {
            let status = client.call(GetDeletionsRequest::default()).await;
            if status.is_ok_and(|status| 0 < status.log_index && status.unfinished_nodes.is_empty()) {
                return Some(());
            }
            tokio::time::sleep(secs(1)).await;
        }
    });
    let end = cluster.elapsed() + secs(90);
    let mut result = None;
    while result.is_none() && cluster.elapsed() < end {
        cluster.run_for(ms(250))?;
        result = (&mut confirmed).now_or_never();
    }
    ensure(Check::DeletionsAreFinal, &format!("a confirmation of {machine}"), result == Some(Some(())), cluster)?;
    ensure(
        Check::DeletionsAreFinal,
        &format!("no erased text on {machine}"),
        !has_erased_text(cluster, machine),
        cluster,
    )
}

/// A standby and a restored cluster replay an erasure and its finalization. The restored one also has an overdue job.
fn after_an_erasure(cluster: &mut Cluster) -> Result<(), Failure> {
    let (standby, restored) = ("n4", "n5");
    boot_with_segments(cluster)?;
    cluster.start_standby(standby)?;
    for request in ["XADD letters * text kept", "XKEYFIELD letters text", "XADD letters * text Zq7deletedXw3"] {
        done(cluster, Order::Redis(request))?;
    }
    wait_for(cluster, "the standby stores the text", secs(120), |it| {
        it.is_check_due() && has_erased_text(it, standby)
    })?;
    done(cluster, Order::Redis("XERASE letters Zq7deletedXw3"))?;
    done(cluster, Order::FinalizeDeletions)?;
    confirms_finalization(cluster, standby)?;
    set(cluster, &[standby], Life::Dead)?;

    done(cluster, Order::Redis("XSCHEDULE ADD payouts DELAY 10000 amount 1"))?;
    cluster.run_for(secs(4))?;
    set(cluster, &MEMBERS, Life::PoweredOff)?;
    cluster.run_for(secs(10))?;
    cluster.start_restored(restored)?;
    ensure(Check::DeletionsAreFinal, "no erased text after the restore", !has_erased_text(cluster, restored), cluster)?;
    confirms_finalization(cluster, restored)?;
    cycle(cluster, &[restored], Life::PoweredOff, secs(1))?;
    cluster.run_for(secs(10))?;
    let is_held = cluster.archive_view(restored).hold == Some(HoldKind::Held);
    ensure(Check::NoMistakeDestroysData, "the restored cluster waits for its release", is_held, cluster)?;
    set(cluster, &[restored], Life::Dead)?;
    set(cluster, &MEMBERS, Life::Runs)?;
    repair_and_verify(cluster)
}
