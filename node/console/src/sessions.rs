//! The browsers that have logged in at this node. Sessions are in memory only, so a login writes nothing to the log.

use std::num::NonZeroUsize;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use http::HeaderMap;
use http::header::COOKIE;
use lru::LruCache;
use millstream_node_admin::Login;
use parking_lot::Mutex;
use ring::digest::{SHA256, digest};
use ring::rand::{SecureRandom, SystemRandom};
use tokio::time::Instant;

use super::guard::{header, host};

const LIFETIME: Duration = Duration::from_secs(12 * 3_600);
/// A further login ends the session that was not used for the longest time.
const SESSIONS_MAX: NonZeroUsize = NonZeroUsize::new(10_000).expect("not zero");

pub(super) struct Sessions {
    /// By the hash of the token, so that the time of a lookup reveals nothing about the tokens. With the end of each session.
    open: Mutex<LruCache<Vec<u8>, (Login, Instant)>>,
    has_tls: bool,
}

impl Sessions {
    pub(super) fn new(has_tls: bool) -> Self {
        Self { open: Mutex::new(LruCache::new(SESSIONS_MAX)), has_tls }
    }

    /// Returns the login that the cookie of a request stands for.
    pub(super) fn find(&self, headers: &HeaderMap) -> Option<Login> {
        let mut open = self.open.lock();
        open.get(&key(token(headers)?)).filter(|(_, end)| Instant::now() < *end).map(|(login, _)| login.clone())
    }

    /// Replaces the session of a request by a new one. Returns the header Set-Cookie; `None` if the system has no randomness.
    pub(super) fn open(&self, headers: &HeaderMap, login: Login) -> Option<String> {
        self.close(headers);
        let mut random = [0; 32];
        SystemRandom::new().fill(&mut random).ok()?;
        let token = URL_SAFE_NO_PAD.encode(random);
        self.open.lock().put(key(&token), (login, Instant::now() + LIFETIME));
        Some(self.cookie(headers, &token, LIFETIME))
    }

    /// Ends the session of a request. Returns the header Set-Cookie that removes its cookie.
    pub(super) fn close(&self, headers: &HeaderMap) -> String {
        if let Some(token) = token(headers) {
            self.open.lock().pop(&key(token));
        }
        self.cookie(headers, "", Duration::ZERO)
    }

    /// With `Lax`, a shared link works without a second login. The guard, not the cookie, refuses forms of other sites.
    fn cookie(&self, headers: &HeaderMap, token: &str, lifetime: Duration) -> String {
        let is_secure = self.has_tls || header(headers, "origin").is_some_and(|origin| origin.starts_with("https:"));
        let secure = if is_secure { "; Secure" } else { "" };
        format!(
            "{}={token}; Path=/; Max-Age={}; HttpOnly; SameSite=Lax{secure}",
            cookie_name(headers),
            lifetime.as_secs()
        )
    }
}

/// All ports of a host share their cookies, and several nodes may be on one host.
fn cookie_name(headers: &HeaderMap) -> String {
    format!("millstream-session-{}", host(headers).and_then(|host| host.port_u16()).unwrap_or(0))
}

fn token(headers: &HeaderMap) -> Option<&str> {
    let name = cookie_name(headers);
    let cookies = headers.get_all(COOKIE).iter().flat_map(|header| header.as_bytes().split(|byte| *byte == b';'));
    let pairs = cookies.filter_map(|cookie| std::str::from_utf8(cookie).ok()?.trim().split_once('='));
    pairs.into_iter().find(|(found, _)| *found == name).map(|(_, token)| token)
}

fn key(token: &str) -> Vec<u8> {
    digest(&SHA256, token.as_bytes()).as_ref().to_vec()
}
