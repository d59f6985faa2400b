//! Permissions that change while clients use them.

use millstream_node::world::RpcKind;

use super::Scenario;
use super::tools::*;
use crate::cluster::{Cluster, Failure, Life, Setup};
use crate::history::Outcome;
use crate::rpc::{RpcEffect, RpcFault};
use crate::workload::Order;

pub(super) const PERMISSIONS_CHANGE_UNDER_LOAD: Scenario =
    Scenario { name: "permissions_change_under_load", setup: producers, run: permissions_change_under_load };

fn producers(setup: &mut Setup) {
    coarse(setup);
    setup.load.producers = 8;
    setup.load.resp_one_in = 2;
    setup.load.pause_max_ms = 20;
}

/// The permission to append is withdrawn and given back, while the commands of followers arrive late and leaders are killed.
/// The witness checks that each applied append was permitted at its place in the log; the checkers, that a denied one has no
/// effect.
fn permissions_change_under_load(cluster: &mut Cluster) -> Result<(), Failure> {
    boot(cluster)?;
    let denied = |cluster: &Cluster| {
        let calls = cluster.history().calls().into_iter();
        let is_denied = |outcome: &Outcome| matches!(outcome, Outcome::NothingChanged { reason, .. } if reason == "PERMISSION_DENIED");
        calls.filter(|call| call.outcome().is_some_and(is_denied)).count()
    };
    let set_user = |rule: &str| Order::SetUser { name: "default".into(), rules: vec![rule.into()] };
    for round in 0..8 {
        let effect = RpcEffect::DelayRequest { min_ms: 20, max_ms: 600 };
        cluster.rpc().inject(RpcFault { from: None, to: None, kinds: vec![RpcKind::Execute], one_in: 2, effect });
        let before = denied(cluster);
        done(cluster, set_user("-xadd"))?;
        if round % 3 == 2 {
            let leader = a_leader(cluster)?;
            cycle(cluster, &[leader], Life::Dead, secs(1))?;
        }
        cluster.run_for(ms(800))?;
        require("denied appends", before < denied(cluster), cluster)?;
        done(cluster, set_user("+xadd"))?;
        cluster.run_for(ms(500))?;
        cluster.rpc().clear();
        work_goes_on(cluster)?;
    }
    require("permissions checked again", 3 < marks(cluster, "permission_renewed"), cluster)?;
    repair_and_verify(cluster)
}
