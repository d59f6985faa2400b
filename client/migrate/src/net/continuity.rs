//! Notices a source that may have lost data. The next pass would delete their copies, which may be the only ones left.

use std::collections::HashMap;

use parking_lot::Mutex;

use super::info::Info;
use crate::error::{Error, Result};

/// The last INFO of each server of the source, by the name of its connections.
#[derive(Default)]
pub(crate) struct Continuity(Mutex<HashMap<String, Info>>);

impl Continuity {
    /// # Errors
    ///
    /// [`Error::Refused`] if a primary has restarted, or if a replica has got the data of another primary.
    /// [`Error::Unavailable`] while a replica is not connected to its primary.
    pub(super) fn check(&self, name: &str, info: &Info) -> Result<()> {
        if info.is_millstream() {
            return Ok(());
        }
        if info.is_replica() && info.get("master_link_status") != Some("up") {
            return Err(Error::Unavailable(format!("{name}: the replica is not connected to its primary")));
        }
        let mut known = self.0.lock();
        if let Some(change) = known.get(name).and_then(|before| change(before, info)) {
            return Err(Error::Refused(format!(
                "{name}: {change}, and may have lost data, so the copies stay as they are. --compare lists the differences"
            )));
        }
        known.insert(name.to_owned(), info.clone());
        Ok(())
    }
}

/// The lines of INFO that [`change`] reads.
pub(crate) fn identity(info: &Info) -> String {
    let line = |name| format!("{name}:{}", info.get(name).unwrap_or_default());
    ["role", "run_id", "master_replid"].map(line).join("\n")
}

/// Why a server may lack data that it had before, if it may.
pub(crate) fn change(before: &Info, now: &Info) -> Option<&'static str> {
    if !before.is_replica() && !now.is_replica() {
        return (before.get("run_id") != now.get("run_id")).then_some("the server has restarted or was replaced");
    }
    // After a failover without loss, the previous id is the second one.
    let id = before.get("master_replid");
    let continues = id == now.get("master_replid") || id == now.get("master_replid2");
    (!continues).then_some("the primary of this replica has restarted or was replaced")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::net::reply::Reply;

    fn replica(run_id: u8, ids: [u8; 2], link: &str) -> Info {
        let [first, second] = ids;
        let text = format!(
            "run_id:{run_id}\r\nrole:slave\r\nmaster_link_status:{link}\r\nmaster_replid:{first}\r\nmaster_replid2:{second}\r\n"
        );
        Info::of(&Reply(format!("${}\r\n{text}\r\n", text.len()).into())).expect("a string")
    }

    #[test]
    fn a_replica_may_restart_and_follow_a_failover_but_not_get_other_data() {
        let continuity = Continuity::default();
        let check = |info| continuity.check("source", &info);
        assert_eq!(check(replica(1, [1, 0], "up")), Ok(()));
        assert!(matches!(check(replica(2, [9, 0], "down")), Err(Error::Unavailable(_))));
        assert_eq!(check(replica(2, [1, 0], "up")), Ok(()));
        assert_eq!(check(replica(2, [2, 1], "up")), Ok(()));
        assert!(matches!(check(replica(2, [3, 0], "up")), Err(Error::Refused(_))));
    }
}
