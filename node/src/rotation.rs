//! Finishes the rotations of the cluster secret and of CAs, and reports unfinished rotations as problems of this node.
//!
//! Open connections hide a wrong certificate or secret until a restart. So a node regularly makes a new handshake with each other node.
//! It gives up an earlier secret, and the connections of a removed CA, only when all those handshakes succeed without them. A node that
//! the operator has missed thus stays in the cluster, and the health report names it.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use millstream_node_access::Access;
use millstream_node_config::Secret;
use millstream_node_replica::Replica;
use millstream_node_transport::{Handshake, SecureNet, Tls};
use millstream_node_world::{Fs, spawn};
use parking_lot::Mutex;
use tokio::sync::watch;

/// The pause between two checks.
const INTERVAL: Duration = Duration::from_secs(3);
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(3);

pub(crate) struct Rotations {
    pub(crate) replica: Replica,
    pub(crate) fs: Arc<dyn Fs>,
    /// The network between the nodes.
    pub(crate) peers: SecureNet,
}

impl Rotations {
    /// Follows the rotations until `stop` is set. `all_tls` has the certificates of all ports.
    pub(crate) fn follow(self, all_tls: Arc<[Arc<Tls>]>, access: Arc<Access>, mut stop: watch::Receiver<bool>) {
        let problems = Arc::new(Mutex::new(Vec::new()));
        let reported = problems.clone();
        self.replica.health().set_rotation_facts(Box::new(move |users, facts| {
            facts.node_problems.extend(reported.lock().iter().cloned());
            facts.node_problems.extend(access.outdated_redis_logins(users));
            let cas = all_tls.iter().filter_map(|tls| tls.trusted_cas());
            facts.flags.extend(cas.map(|(flag, summary)| (flag.to_owned(), summary)));
        }));
        if self.peers.tls.is_none() && self.peers.secret.is_none() {
            return;
        }
        spawn(async move {
            let checking = async {
                loop {
                    tokio::time::sleep(INTERVAL).await;
                    let mut found = Vec::from_iter(self.reload_secret().err());
                    found.extend(self.check_other_nodes().await);
                    *problems.lock() = found;
                }
            };
            tokio::select! {
                biased;
                _ = stop.wait_for(|stop| *stop) => {}
                () = checking => {}
            }
        });
    }

    /// Fails with the problem to report.
    fn reload_secret(&self) -> Result<(), String> {
        let (Some(secrets), Some(path)) = (&self.peers.secret, &self.replica.config().security.cluster_secret_file)
        else {
            return Ok(());
        };
        let secret = self.read_secret(path).map_err(|reason| {
            format!("it keeps its old cluster secret; correct the file before a restart: {}: {reason}", path.display())
        })?;
        if secrets.add(secret) {
            tracing::info!("a new cluster secret is in use; the old one is accepted until all nodes have the new one");
        }
        Ok(())
    }

    fn read_secret(&self, path: &Path) -> Result<Secret, String> {
        Secret::of_cluster(&self.fs.read(path).map_err(|error| error.to_string())?)
    }

    /// Returns the problems. If there are none, it finishes the rotations.
    async fn check_other_nodes(&self) -> Vec<String> {
        let SecureNet { tls, secret, .. } = &self.peers;
        let rotating_secrets = secret.as_deref().filter(|secrets| secrets.has_earlier());
        if tls.is_none() && rotating_secrets.is_none() {
            return Vec::new();
        }
        // Before the handshakes, which say nothing about files that are read later.
        let removal = tls.as_ref().and_then(|tls| tls.pending_removal());
        let check = async |(node, address): (String, String)| match self
            .peers
            .try_handshake(&address, HANDSHAKE_TIMEOUT)
            .await
        {
            Handshake::Accepted => None,
            Handshake::EarlierSecret => Some(format!(
                "{node} lacks its new cluster secret, so it still accepts the old one; give all nodes the same file before a restart"
            )),
            Handshake::Refused(reason) => Some(format!(
                "it cannot open new connections to {node}; correct the files of these nodes before a restart: {reason}"
            )),
            Handshake::NoAnswer if rotating_secrets.is_some() => {
                Some(format!("it accepts the old cluster secret until {node} answers with the new one, or is removed"))
            }
            Handshake::NoAnswer if removal.is_some() => Some(format!(
                "it keeps the connections that depend on a removed CA until {node} answers, or is removed"
            )),
            // The probes of the replica report that.
            Handshake::NoAnswer => None,
        };
        let checks: Vec<_> = self.replica.health().other_nodes().into_iter().map(check).collect();
        let problems: Vec<_> = join_all(checks).await.into_iter().flatten().collect();
        if problems.is_empty() {
            if let Some(secrets) = rotating_secrets {
                secrets.revoke_earlier();
                tracing::info!("all nodes have the new cluster secret; the old one is refused");
            }
            if let (Some(tls), Some(removal)) = (tls, removal) {
                tls.enforce_removal(removal);
                tracing::info!("no node needs the removed CA; the connections that depend on it are closed");
            }
        }
        problems
    }
}
