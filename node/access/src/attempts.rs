//! Limits how many passwords can be tried, without a cost for other clients.
//!
//! Only different wrong passwords count, for each address and user separately. Above the limit, further attempts from there are
//! refused without a look at the password, until the second is over. Repeating a password reveals nothing new, so any number of
//! clients with an outdated password count as one.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use millstream_streams::PasswordHash;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

use super::rules::hash;
use super::users::{Caller, Denied, Users};

/// Different wrong passwords for a user from one address, in each [`WINDOW`].
const WRONG_MAX: usize = 10;
const WINDOW: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(crate) struct Attempts(Mutex<Wrong>);

#[derive(Debug, Default)]
struct Wrong {
    since: Option<Instant>,
    /// By address and user. Unknown users count as one.
    passwords: BTreeMap<(Option<IpAddr>, String), Vec<PasswordHash>>,
}

impl Attempts {
    pub(crate) fn authenticate(
        &self,
        users: &Users,
        address: Option<IpAddr>,
        name: &str,
        password: &[u8],
    ) -> Result<Caller, Denied> {
        let known = users.get(name).map_or("", |account| &account.user.name);
        let from = (address, known.to_owned());
        if self.wrong().passwords.get(&from).is_some_and(|tried| WRONG_MAX <= tried.len()) {
            return Err(Denied::TooManyAttempts);
        }
        // Others do not wait while this computes a hash.
        let result = users.authenticate(name, password);
        if result.is_err() {
            let given = hash(password);
            let mut wrong = self.wrong();
            let tried = wrong.passwords.entry(from).or_default();
            if !tried.contains(&given) {
                tried.push(given);
            }
        }
        result
    }

    fn wrong(&self) -> MutexGuard<'_, Wrong> {
        let mut wrong = self.0.lock();
        if wrong.since.is_none_or(|since| WINDOW <= since.elapsed()) {
            *wrong = Wrong { since: Some(Instant::now()), ..Wrong::default() };
        }
        wrong
    }
}

#[cfg(test)]
mod tests {
    use millstream_streams::{User, UserRecord};

    use super::*;
    use crate::rules::created;

    #[tokio::test(start_paused = true)]
    async fn wrong_passwords_are_limited_for_their_address_and_user() {
        let user = |name: &str| User { enabled: true, passwords: vec![hash(b"right")], ..created(name) };
        let records = ["alice", "bob"].map(|name| UserRecord { user: user(name), created_at: 1 });
        let (users, attempts) = (Users::new(1, records.into_iter()), Attempts::default());
        let from = |last: u8| Some(IpAddr::from([10, 0, 0, last]));
        let attempt = |address: u8, name: &str, password: &str| {
            let caller = attempts.authenticate(&users, from(address), name, password.as_bytes());
            caller.map(|caller| caller.name().to_owned())
        };
        for _ in 0..10 * WRONG_MAX {
            assert_eq!(attempt(1, "bob", "former"), Err(Denied::WrongPassword));
        }
        for n in 0..WRONG_MAX {
            assert_eq!(attempt(1, "alice", "right"), Ok("alice".into()));
            assert_eq!(attempt(1, "alice", &format!("wrong{n}")), Err(Denied::WrongPassword));
        }
        assert_eq!(attempt(1, "alice", "right"), Err(Denied::TooManyAttempts));
        assert_eq!(attempt(1, "bob", "right"), Ok("bob".into()));
        assert_eq!(attempt(2, "alice", "right"), Ok("alice".into()));
        tokio::time::advance(WINDOW).await;
        assert_eq!(attempt(1, "alice", "right"), Ok("alice".into()));
        for n in 0..WRONG_MAX {
            assert_eq!(attempt(1, &format!("nobody{n}"), &n.to_string()), Err(Denied::WrongPassword));
        }
        assert_eq!(attempt(1, "nobody", "x"), Err(Denied::TooManyAttempts));
    }
}
