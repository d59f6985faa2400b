//! Reads and writes of single keys, by plain commands, transactions and scripts. Many of the keys expire soon.

use std::collections::BTreeSet;

use super::client::{Client, eval, name, transaction};
use crate::clients::resp::Request;
use crate::history::values::{Key, KeyAction, KeyKind, ValueAction};

/// Executes its arguments as a command.
const CALL: &str = "return redis.call(unpack(ARGV))";
/// Writes what it has read, so it is wrong if it runs on an old state.
const INCREMENT: &str =
    "local new = (redis.call('GET', KEYS[1]) or 0) + 1; redis.call('SET', KEYS[1], new); return new";

pub(super) async fn run(mut client: Client) {
    while client.pause().await {
        match client.rng.below(10) {
            0..5 => use_register(&mut client).await,
            5..7 => use_counter(&mut client).await,
            _ => use_stream(&mut client).await,
        }
    }
}

/// Reads each key that a client has used.
pub(super) async fn read_all(client: &mut Client) {
    let key_of = |action: &ValueAction| if let ValueAction::OnKey(key, _) = action { Some(*key) } else { None };
    let keys: BTreeSet<_> =
        client.history().with_calls(|calls| calls.iter().filter_map(|it| key_of(&it.action)).collect());
    for key in keys {
        client.until_answered(ValueAction::OnKey(key, KeyAction::Get), vec![Request::of(&read(key))]).await;
    }
}

fn read(key: Key) -> String {
    if key.kind == KeyKind::Stream { format!("XRANGE {} - +", name(key)) } else { format!("GET {}", name(key)) }
}

/// The command, sometimes inside a script.
fn request(client: &mut Client, command: &str) -> Request {
    if client.rng.one_in(3) { eval(CALL, &format!("0 {command}")) } else { Request::of(command) }
}

async fn perform(client: &mut Client, key: Key, action: KeyAction, command: &str) {
    let request = request(client, command);
    client.call(ValueAction::OnKey(key, action), vec![request]).await;
}

fn ttl_ms(client: &mut Client) -> u64 {
    20 + client.rng.below(400)
}

async fn use_register(client: &mut Client) {
    let (key, value, ttl_ms) = (client.key(KeyKind::Register), client.unique(), ttl_ms(client));
    let (action, command) = match client.rng.below(16) {
        0 => (KeyAction::Set { value, ttl_ms: None }, format!("SET {} {value}", name(key))),
        1..5 => (KeyAction::Set { value, ttl_ms: Some(ttl_ms) }, format!("SET {} {value} PX {ttl_ms}", name(key))),
        5 => (KeyAction::Increment, format!("INCR {}", name(key))),
        6 => (KeyAction::Delete, format!("DEL {}", name(key))),
        7..11 => return replace(client, key, value).await,
        _ => (KeyAction::Get, read(key)),
    };
    perform(client, key, action, &command).await;
}

/// Sets a key unless it changes after a read.
async fn replace(client: &mut Client, key: Key, value: i64) {
    let watch = vec![Request::of("WATCH").arg(name(key)), Request::of(&read(key))];
    let Some(found) = client.call(ValueAction::OnKey(key, KeyAction::Get), watch).await else { return };
    client.pause().await;
    let action = ValueAction::OnKey(key, KeyAction::Replace { expected: found.first().copied(), value });
    let set = request(client, &format!("SET {} {value}", name(key)));
    if let Some(done) = client.continue_with(action, transaction([set])).await {
        client.mark(if done.is_empty() { "watched_key_changed" } else { "watched_key_replaced" });
    }
}

async fn use_counter(client: &mut Client) {
    let key = client.key(KeyKind::Counter);
    let (action, request) = match client.rng.below(3) {
        0 => (KeyAction::Increment, Request::of("INCR").arg(name(key))),
        1 => (KeyAction::Increment, eval(INCREMENT, "1").arg(name(key))),
        _ => (KeyAction::Get, Request::of(&read(key))),
    };
    client.call(ValueAction::OnKey(key, action), vec![request]).await;
}

async fn use_stream(client: &mut Client) {
    let (key, value, ttl_ms) = (client.key(KeyKind::Stream), client.unique(), ttl_ms(client));
    if !client.rng.one_in(4) {
        return perform(client, key, KeyAction::Get, &read(key)).await;
    }
    let name = name(key);
    let commands = [format!("DEL {name}"), format!("XADD {name} * value {value}"), format!("PEXPIRE {name} {ttl_ms}")];
    let action = ValueAction::OnKey(key, KeyAction::Set { value, ttl_ms: Some(ttl_ms) });
    client.call(action, transaction(commands.iter().map(|command| Request::of(command)))).await;
}
