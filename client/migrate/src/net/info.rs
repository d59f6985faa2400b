//! The reply to INFO.

use super::reply::Reply;
use crate::error::Result;

#[derive(Debug, Clone)]
pub(crate) struct Info(String);

impl Info {
    pub(crate) fn of(reply: &Reply) -> Result<Self> {
        Ok(Self(String::from_utf8_lossy(reply.element().bytes()?).into_owned()))
    }

    pub(crate) fn from_text(text: &str) -> Self {
        Self(text.to_owned())
    }

    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.0.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))
    }

    pub(crate) fn is_millstream(&self) -> bool {
        self.get("millstream_version").is_some()
    }

    pub(crate) fn is_valkey(&self) -> bool {
        self.get("valkey_version").is_some()
    }

    /// Whether the keys are spread over several servers. Every node of Millstream serves all keys.
    pub(crate) fn is_cluster(&self) -> bool {
        self.get("cluster_enabled") == Some("1") && !self.is_millstream()
    }

    /// Whether the server may answer with outdated data. A follower of Millstream does not.
    pub(crate) fn is_replica(&self) -> bool {
        self.get("role") == Some("slave") && !self.is_millstream()
    }

    /// Whether both replies come from one server, or from two nodes of one Millstream cluster.
    pub(crate) fn is_same_server(&self, other: &Info) -> bool {
        let is_equal = |name| self.get(name).is_some_and(|id| !id.is_empty() && other.get(name) == Some(id));
        is_equal("run_id") || is_equal("millstream_cluster_id")
    }

    /// The major and minor version of Redis whose commands the server has.
    pub(crate) fn version(&self) -> (u32, u32) {
        self.version_in("redis_version")
    }

    fn version_in(&self, name: &str) -> (u32, u32) {
        let mut numbers = self.get(name).unwrap_or_default().split('.').map_while(|it| it.parse().ok());
        (numbers.next().unwrap_or(0), numbers.next().unwrap_or(0))
    }

    /// Whether the fields of a hash can expire: in Millstream, and since Valkey 9.0 and Redis 7.4.
    pub(crate) fn has_field_expiry(&self) -> bool {
        if self.get("valkey_version").is_some() {
            return (9, 0) <= self.version_in("valkey_version");
        }
        self.is_millstream() || (7, 4) <= self.version_in("redis_version")
    }

    /// Whether the server has CLIENT NO-TOUCH.
    pub(crate) fn has_no_touch(&self) -> bool {
        (7, 2) <= self.version()
    }

    /// The name and the number of calls of each command in the section `commandstats`.
    pub(crate) fn command_calls(&self) -> impl Iterator<Item = (&str, u64)> {
        self.0.lines().filter_map(|line| {
            let (name, numbers) = line.strip_prefix("cmdstat_")?.split_once(":calls=")?;
            Some((name, numbers.split(',').next()?.parse().ok()?))
        })
    }

    /// The databases that have keys.
    pub(crate) fn databases(&self) -> impl Iterator<Item = u32> {
        self.0.lines().filter_map(|line| line.strip_prefix("db")?.split_once(":keys=")?.0.parse().ok())
    }
}
