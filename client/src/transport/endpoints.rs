//! The choice of a node for each attempt: the leader if it is known, else one of the endpoints.

use std::collections::BTreeMap;
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

use tokio::time::Instant;

use crate::Error;
use crate::lock::Mutex;
use crate::login::{self, Login};

/// How long an unreachable address is not accepted as the leader's when a response of another node names it. A client
/// outside the cluster's network, which depends on forwarding, would otherwise try the leader before every call.
const AVOID: Duration = Duration::from_secs(30);

/// An address as `host:port`.
pub(crate) type Address = Arc<str>;

pub(crate) struct Endpoints {
    list: Vec<Address>,
    /// The credentials from the first endpoint that has some.
    login: Option<Login>,
    // A std mutex: it is never held across an await.
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    leader: Option<Address>,
    /// The other members that a node has named. They follow the endpoints.
    discovered: Vec<Address>,
    /// Index of the endpoint or member to use while no leader is known.
    turn: usize,
    /// Unreachable addresses with the time until which they are avoided. There are at most as many as nodes.
    avoided: BTreeMap<Address, Instant>,
}

impl State {
    fn avoids(&self, address: &str) -> bool {
        self.avoided.get(address).is_some_and(|until| Instant::now() < *until)
    }
}

impl Endpoints {
    /// Parses the endpoints. At least one is required.
    pub(crate) fn new(endpoints: &[String], is_encrypted: bool) -> Result<Self, Error> {
        let parsed = endpoints.iter().map(|endpoint| parse_with_user(endpoint, is_encrypted));
        let (list, users): (Vec<_>, Vec<_>) = parsed.collect::<Result<Vec<_>, _>>()?.into_iter().unzip();
        if list.is_empty() {
            return Err(Error::InvalidEndpoint { endpoint: String::new(), problem: "at least one endpoint is needed" });
        }
        let login = users.into_iter().flatten().next();
        Ok(Self { list, login, state: Mutex::default() })
    }

    pub(crate) fn list(&self) -> &[Address] {
        &self.list
    }

    pub(crate) fn login(&self) -> Option<&Login> {
        self.login.as_ref()
    }

    pub(crate) fn leader(&self) -> Option<Address> {
        self.state().leader.clone()
    }

    /// The leader if it is known, else the current endpoint. With `any_node` always the current endpoint, which may be
    /// nearer than the leader.
    pub(crate) fn pick(&self, any_node: bool) -> Address {
        let state = self.state();
        match &state.leader {
            Some(leader) if !any_node => leader.clone(),
            _ => self.current(&state).clone(),
        }
    }

    fn current<'a>(&'a self, state: &'a State) -> &'a Address {
        self.list.iter().chain(&state.discovered).nth(state.turn).unwrap_or(&self.list[0])
    }

    /// A node that cannot serve has named the members, separated by commas. They replace those that were named before.
    pub(crate) fn discover(&self, members: &str) {
        let mut state = self.state();
        let members = members.split(',').filter_map(|member| parse(member).ok());
        let discovered = members.filter(|member| !self.list.contains(member) && !state.avoids(member)).collect();
        state.discovered = discovered;
        state.turn %= self.list.len() + state.discovered.len();
    }

    /// A node refused a call and named the leader, which must get the next attempt.
    pub(crate) fn redirect(&self, leader: &str) {
        self.state().leader = Some(leader.into());
    }

    /// A node forwarded a call and named the leader. Direct calls are faster if the leader is reachable.
    pub(crate) fn suggest(&self, leader: &str) {
        let mut state = self.state();
        if state.leader.as_deref() == Some(leader) {
            return;
        }
        if !state.avoids(leader) {
            state.leader = Some(leader.into());
        }
    }

    /// `address` failed, so the next attempt goes to another endpoint. If many calls fail at the same time, only the
    /// first one has an effect.
    pub(crate) fn move_on(&self, address: &Address) {
        let mut state = self.state();
        if state.leader.as_ref() == Some(address) {
            state.leader = None;
        }
        if self.current(&state) == address {
            state.turn = (state.turn + 1) % (self.list.len() + state.discovered.len());
        }
    }

    /// `address` was unreachable.
    pub(crate) fn avoid(&self, address: &Address) {
        let now = Instant::now();
        let mut state = self.state();
        state.avoided.retain(|_, until| now < *until);
        state.avoided.insert(address.clone(), now + AVOID);
        state.discovered.retain(|member| member != address);
        state.turn %= self.list.len() + state.discovered.len();
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

/// Accepts `host:port` and `http://host:port`.
pub(crate) fn parse(endpoint: &str) -> Result<Address, Error> {
    Ok(parse_with_user(endpoint, true)?.0)
}

/// Parses an endpoint that may have `user:password@` before the host, and `https://` if connections are encrypted.
fn parse_with_user(endpoint: &str, is_encrypted: bool) -> Result<(Address, Option<Login>), Error> {
    let invalid = |problem| Error::InvalidEndpoint { endpoint: login::without_password(endpoint), problem };
    if endpoint.starts_with("redis://") || endpoint.starts_with("rediss://") {
        return Err(invalid("this is an address for Redis clients: use the node's gRPC port, as in HOST:7420"));
    }
    let address = match endpoint.strip_prefix("https://") {
        Some(_) if !is_encrypted => return Err(invalid("https needs a TlsConnector")),
        Some(address) => address,
        None => endpoint.strip_prefix("http://").unwrap_or(endpoint),
    };
    let (user, address) = match address.trim_end_matches('/').rsplit_once('@') {
        Some((user, address)) => {
            let user = login::parse(user).ok_or_else(|| invalid("expected user:password before the host"))?;
            (Some(user), address)
        }
        None => (None, address.trim_end_matches('/')),
    };
    let authority: http::uri::Authority = address.parse().map_err(|_| invalid("expected host:port"))?;
    match authority.port_u16() {
        Some(port) if port != 0 && !authority.host().is_empty() => Ok((address.into(), user)),
        _ => Err(invalid("expected host:port")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endpoints_are_host_and_port() {
        for (given, expected) in [("a:1", "a:1"), ("http://a:1/", "a:1"), ("[::1]:7420", "[::1]:7420")] {
            assert_eq!(parse(given).as_deref(), Ok(expected), "{given}");
        }
        for given in ["", "a", "a:", ":1", "a:0", "a:70000", "u@a:1", "a:1/x", "a b:1"] {
            assert!(parse(given).is_err(), "{given}");
        }
        assert!(parse_with_user("https://a:1", false).is_err());
        let (address, user) = parse_with_user("https://u:p@a:1", true).expect("valid");
        assert_eq!((&*address, user.is_some()), ("a:1", true));
        let error = parse("u:secret@a:b").expect_err("no port").to_string();
        assert!(!error.contains("secret"), "{error}");
        let error = parse("redis://:secret@a:6379").expect_err("another protocol").to_string();
        assert!(error.contains("for Redis clients") && !error.contains("secret"), "{error}");
        assert!(Endpoints::new(&[], false).is_err());
    }

    #[tokio::test(start_paused = true)]
    async fn named_members_follow_the_endpoints_until_they_are_unreachable() {
        let endpoints = Endpoints::new(&["a:1".into()], false).expect("valid");
        let fail = || {
            let address = endpoints.pick(false);
            endpoints.move_on(&address);
            address.to_string()
        };
        endpoints.discover("a:1,b:1,,no port,c:1");
        assert_eq!([fail(), fail(), fail(), fail()], ["a:1", "b:1", "c:1", "a:1"]);
        endpoints.avoid(&"b:1".into());
        endpoints.discover("a:1,b:1,c:1");
        assert_eq!([fail(), fail(), fail()], ["c:1", "a:1", "c:1"]);
    }

    #[tokio::test(start_paused = true)]
    async fn the_leader_is_asked_first_and_failures_move_on_once() {
        let endpoints = Endpoints::new(&["a:1".into(), "b:1".into()], false).expect("valid");
        let first = endpoints.pick(false);
        assert_eq!(&*first, "a:1");
        endpoints.move_on(&first);
        endpoints.move_on(&first);
        assert_eq!(&*endpoints.pick(false), "b:1");

        endpoints.suggest("c:1");
        assert_eq!(&*endpoints.pick(false), "c:1");
        assert_eq!(&*endpoints.pick(true), "b:1");

        let leader = endpoints.pick(false);
        endpoints.move_on(&leader);
        endpoints.avoid(&leader);
        endpoints.suggest("c:1");
        assert_eq!(&*endpoints.pick(false), "b:1", "an unreachable leader is not believed for a while");
        endpoints.redirect("c:1");
        assert_eq!(&*endpoints.pick(false), "c:1", "but a redirection leaves no choice");
        endpoints.move_on(&leader);
        tokio::time::advance(AVOID).await;
        endpoints.suggest("c:1");
        assert_eq!(&*endpoints.pick(false), "c:1");
    }
}
