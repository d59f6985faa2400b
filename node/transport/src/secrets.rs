//! The cluster secrets that a node accepts: the one in its file, and during a rotation the earlier ones.

use futures::future::BoxFuture;
use millstream_node_config::Secret;
use tokio::sync::watch;

/// A handshake has room to offer this many.
pub(super) const SECRETS_MAX: usize = 4;

/// At least one secret, the newest first.
pub struct Secrets(watch::Sender<Vec<Secret>>);

impl Secrets {
    pub fn new(secret: Secret) -> Self {
        Self(watch::Sender::new(vec![secret]))
    }

    /// Prefers `secret` from now on, and keeps accepting the earlier ones. Returns false if it is the newest one already.
    pub fn add(&self, secret: Secret) -> bool {
        self.0.send_if_modified(|secrets| {
            if secrets.first() == Some(&secret) {
                return false;
            }
            secrets.retain(|earlier| *earlier != secret);
            if secrets.len() == SECRETS_MAX {
                // The oldest one stays, because all members have had it.
                secrets.remove(SECRETS_MAX - 2);
            }
            secrets.insert(0, secret);
            true
        })
    }

    /// Whether more than the newest secret is accepted.
    pub fn has_earlier(&self) -> bool {
        1 < self.0.borrow().len()
    }

    /// Refuses all secrets except the newest one, and ends the connections that began with them.
    pub fn revoke_earlier(&self) {
        self.0.send_modify(|secrets| secrets.truncate(1));
    }

    pub(super) fn all(&self) -> Vec<Secret> {
        self.0.borrow().clone()
    }

    /// Resolves when `secret` is no longer accepted.
    pub(super) fn revoked(&self, secret: Secret) -> BoxFuture<'static, ()> {
        let mut secrets = self.0.subscribe();
        Box::pin(async move {
            let is_dropped = secrets.wait_for(|secrets| !secrets.contains(&secret)).await.is_err();
            if is_dropped {
                std::future::pending().await
            }
        })
    }
}
