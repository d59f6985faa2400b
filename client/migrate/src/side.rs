//! The source or the target, with the settings of its connections.

use std::sync::Arc;
use std::time::Duration;

use crate::net::connection::Settings;
use crate::net::continuity::Continuity;
use crate::net::link::Servers;
use crate::options::Location;

pub(crate) struct Side {
    pub(crate) servers: Servers,
    /// What identifies the side when the command is repeated: the addresses of its URL, or the cluster's id.
    pub(crate) identity: Vec<String>,
    /// `None`: all databases.
    pub(crate) database: Option<u32>,
}

impl Side {
    /// A restart of a Redis on this side ends the migration, because that server may have lost data.
    pub(crate) fn source(location: Location, timeout: Duration, accepts_replicas: bool) -> Self {
        Self::new("source", location, timeout, Some(Continuity::default()), accepts_replicas)
    }

    /// The migration continues after a restart of a server on this side.
    pub(crate) fn target(location: Location, timeout: Duration) -> Self {
        Self::new("target", location, timeout, None, false)
    }

    fn new(
        side: &'static str,
        location: Location,
        timeout: Duration,
        continuity: Option<Continuity>,
        accepts_replicas: bool,
    ) -> Self {
        let Location { addresses, user, password, tls, database, cluster_id } = location;
        let identity = cluster_id.map_or_else(|| addresses.clone(), |id| vec![id]);
        let named_addresses = addresses.clone();
        let settings =
            Arc::new(Settings { side, user, password, tls, timeout, continuity, accepts_replicas, named_addresses });
        Self { servers: Servers { settings, addresses, are_seeds: true, are_redis_6: false }, identity, database }
    }
}
