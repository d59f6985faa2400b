//! Clients that compete for a lock, as Redis's documentation describes it: SET NX PX, and scripts that compare the token.

use super::client::{Client, eval, name};
use crate::clients::resp::Request;
use crate::history::values::{KeyAction, KeyKind, ValueAction};

const EXTEND: &str =
    "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('PEXPIRE', KEYS[1], ARGV[2]) end return 0";
const RELEASE: &str = "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end return 0";

pub(super) async fn run(mut client: Client) {
    while client.pause().await {
        let (key, token, ttl_ms) = (client.key(KeyKind::Lock), client.unique(), 150 + client.rng.below(600));
        let (on_key, name) = (|action| ValueAction::OnKey(key, action), name(key));
        let acquire = Request::of(&format!("SET {name} {token} NX PX {ttl_ms}"));
        if client.call(on_key(KeyAction::Acquire { token, ttl_ms }), vec![acquire]).await != Some(vec![1]) {
            continue;
        }
        client.mark("lock_acquired");
        for _ in 0..client.rng.below(4) {
            client.pause().await;
            let extend = eval(EXTEND, &format!("1 {name} {token} {ttl_ms}"));
            if client.call(on_key(KeyAction::Extend { token, ttl_ms }), vec![extend]).await == Some(vec![0]) {
                client.mark("lock_expired");
                break;
            }
        }
        // The others leave the lock to its expiry, like a holder that has crashed.
        if !client.rng.one_in(3) {
            client.call(on_key(KeyAction::Release { token }), vec![eval(RELEASE, &format!("1 {name} {token}"))]).await;
        }
    }
}
