//! The scripts that the leader has given up, and that still run. Each keeps a thread, its memory in Lua, and a clone of the state.
//!
//! The first one does not restrict its user, because all clients of a cluster often share one user. While there are two or more, their
//! users cannot start another script. So there is at most one for each user, and one more.

use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::time::Instant;

use super::deadline::Deadline;

/// How long a user's scripts wait for its given-up one. That may run for hours, so they are refused afterwards.
const WAIT_MAX: Duration = Duration::from_secs(3);

#[derive(Default)]
pub(super) struct GivenUpScripts(Vec<GivenUpScript>);

struct GivenUpScript {
    user: String,
    at: Instant,
    /// The thread owns it until it has freed the memory of the script.
    deadline: Weak<Deadline>,
}

/// What happens to a new script of a user.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Admission {
    Runs,
    Waits,
    IsRefused,
}

impl GivenUpScripts {
    pub(super) fn add(&mut self, user: &str, deadline: &Arc<Deadline>) {
        self.0.push(GivenUpScript { user: user.to_owned(), at: Instant::now(), deadline: Arc::downgrade(deadline) });
    }

    /// Forgets the scripts that have ended, and returns true if the others restrict their users.
    pub(super) fn restrict_users(&mut self) -> bool {
        self.0.retain(|script| 0 < script.deadline.strong_count());
        1 < self.0.len()
    }

    pub(super) fn admission(&mut self, user: &str) -> Admission {
        if !self.restrict_users() {
            return Admission::Runs;
        }
        match self.0.iter().rfind(|script| script.user == user) {
            None => Admission::Runs,
            Some(script) if script.at.elapsed() < WAIT_MAX => Admission::Waits,
            Some(_) => Admission::IsRefused,
        }
    }
}

/// The reply for [`Admission::IsRefused`].
pub(super) const BUSY: &str = "BUSY an earlier script of this user has exceeded its time limit, and cannot be interrupted. Further \
    scripts are refused until it ends, or until another node leads";

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn from_the_second_script_on_their_users_wait_and_are_then_refused() {
        let mut scripts = GivenUpScripts::default();
        let (first, second) = (Arc::default(), Arc::default());
        scripts.add("shop", &first);
        assert_eq!(scripts.admission("shop"), Admission::Runs);
        tokio::time::sleep(WAIT_MAX).await;
        scripts.add("bank", &second);
        let admissions = ["shop", "bank", "mail"].map(|user| scripts.admission(user));
        assert_eq!(admissions, [Admission::IsRefused, Admission::Waits, Admission::Runs]);
        drop(first);
        assert_eq!(["shop", "bank"].map(|user| scripts.admission(user)), [Admission::Runs, Admission::Runs]);
    }
}
