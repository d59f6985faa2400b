//! A connection that is replaced after a failure, by one to the next address.

use std::sync::Arc;

use parking_lot::Mutex;

use super::commands::{Commands, command};
use super::connection::{Connection, Settings};
use super::info::Info;
use super::reply::Reply;
use crate::error::{Error, Result};

/// The servers of one side, each of which has all its data or knows where they are.
#[derive(Clone)]
pub(crate) struct Servers {
    pub(crate) settings: Arc<Settings>,
    /// At least one `host:port`.
    pub(crate) addresses: Vec<String>,
    /// False for one node of a Redis Cluster, at the address that the cluster announces.
    pub(crate) are_seeds: bool,
    /// The servers lack PEXPIRETIME, functions and the counters of streams. [`Servers::probe`] sets it.
    pub(crate) are_redis_6: bool,
}

impl Servers {
    /// A link to each address.
    pub(crate) fn links(&self) -> Vec<Link> {
        let link = |address: &String| Link::new(Servers { addresses: vec![address.clone()], ..self.clone() }, 0);
        self.addresses.iter().map(link).collect()
    }

    /// Tries each address once, and moves the first one that answers to the front.
    ///
    /// # Errors
    ///
    /// [`Error::Unavailable`] with the cause for each address, or the refusal of a server.
    pub(crate) async fn probe(&mut self) -> Result<Info> {
        let mut causes = Vec::new();
        for (index, link) in self.links().into_iter().enumerate() {
            match link.call(command!["INFO"]).await {
                Ok([info]) => {
                    self.addresses.rotate_left(index);
                    let info = Info::of(&info)?;
                    self.are_redis_6 = info.version() < (7, 0);
                    return Ok(info);
                }
                Err(Error::Unavailable(cause)) => causes.push(cause),
                Err(error) => return Err(error),
            }
        }
        Err(Error::Unavailable(format!("cannot connect to {}", causes.join("; "))))
    }
}

/// Connects at the first call. It does not repeat calls.
pub(crate) struct Link {
    servers: Servers,
    database: u32,
    /// With the index of its address.
    current: Mutex<Option<(usize, Arc<Connection>)>>,
}

impl Link {
    pub(crate) fn new(servers: Servers, database: u32) -> Self {
        Self { servers, database, current: Mutex::new(None) }
    }

    pub(crate) fn connection(&self) -> Arc<Connection> {
        let mut current = self.current.lock();
        let index = match &*current {
            Some((_, connection)) if !connection.has_failed() => return connection.clone(),
            Some((index, _)) => (index + 1) % self.servers.addresses.len(),
            None => 0,
        };
        let Servers { settings, addresses, are_seeds, .. } = &self.servers;
        let connection = Connection::open(settings.clone(), &addresses[index], self.database, *are_seeds);
        current.insert((index, Arc::new(connection))).1.clone()
    }

    pub(crate) fn is_redis_6(&self) -> bool {
        self.servers.are_redis_6
    }

    /// Repeats the checks of a new connection for a replica, which keeps its connections when it gets other data.
    pub(crate) async fn check_replica(&self) -> Result<()> {
        let settings = &self.servers.settings;
        let Some(continuity) = settings.continuity.as_ref().filter(|_| settings.accepts_replicas) else {
            return Ok(());
        };
        let connection = self.connection();
        let info = Info::of(&connection.call(command!["INFO"]).await?[0])?;
        continuity.check(connection.name(), &info).inspect_err(|error| connection.fail(error))
    }

    /// Executes `N` commands. An error reply becomes an error.
    pub(crate) async fn call<const N: usize>(&self, commands: Commands) -> Result<[Reply; N]> {
        self.connection().call(commands).await?.try_into().map_err(|_| Error::malformed())
    }

    /// Executes a command whose reply is a number.
    pub(crate) async fn number<T: std::str::FromStr>(&self, command: Commands) -> Result<T> {
        let [reply] = self.call(command).await?;
        reply.element().parse()
    }
}
