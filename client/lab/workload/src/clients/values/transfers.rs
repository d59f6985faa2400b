//! Scripts that change many keys of all types, and readers that must never see a part of that.

use super::client::{Client, eval, transaction};
use crate::clients::resp::Request;
use crate::history::values::{ValueAction, amount};

/// The collections grow to several pages. The log must repeat the random choice of SPOP that the script has seen.
const TRANSFER: &str = "
    local id, amount = ARGV[1], ARGV[2]
    redis.call('SET', 'debit', (redis.call('GET', 'debit') or 0) - amount)
    redis.call('XADD', 'transfers', '*', 'id', id)
    redis.call('INCRBY', 'credit', amount)
    local count = redis.call('INCR', 'count')
    redis.call('HSET', 'positions', id, count)
    redis.call('ZADD', 'amounts', amount, id)
    redis.call('SADD', 'some', id)
    if count % 3 == 0 then redis.call('SADD', 'others', redis.call('SPOP', 'some')) end
    redis.call('HSET', 'notes', id, string.rep('x', 60))
    if count % 16 == 0 then redis.call('COPY', 'notes', 'copy', 'REPLACE') redis.call('RENAME', 'copy', 'earlier') end
    redis.call('PUBLISH', 'news', id)
    if ARGV[3] then redis.call('SETRANGE', 'large', 100000000, 'x') end
    return count";

/// The reads of [`ValueAction::Audit`].
const AUDIT: [&str; 6] =
    ["MGET debit credit count", "XLEN transfers", "HLEN positions", "ZCARD amounts", "SCARD some", "SCARD others"];

pub(super) async fn run(mut client: Client) {
    run_script(&mut client, TRANSFER).await;
}

/// Calls SPOP rarely, because that prevents the next round from running ahead. If the log has popped another member than the script,
/// SDIFFSTORE removes a second one, which the next audit notices.
pub(super) async fn run_with_few_pops(mut client: Client) {
    let rare = "redis.call('SDIFFSTORE', 'some', 'some', 'others') if count % 12 == 0";
    run_script(&mut client, &TRANSFER.replace("if count % 3 == 0", rare)).await;
}

async fn run_script(client: &mut Client, script: &str) {
    while client.pause().await {
        let id = client.unique();
        let transfer = eval(script, &format!("0 {id} {}", amount(id)));
        let (action, requests) = match client.rng.below(10) {
            // This script reaches a limit after all its writes.
            0 if id % 3 == 0 => (ValueAction::Transfer(id), transaction([transfer.arg("stop")])),
            0..5 => (ValueAction::Transfer(id), vec![transfer]),
            5 => (ValueAction::Transfer(id), transaction([transfer])),
            6 => (ValueAction::Audit, transaction(AUDIT.map(Request::of))),
            7 => (ValueAction::Audit, vec![audit_by_script()]),
            _ => (ValueAction::Audit, vec![Request::of(AUDIT[0])]),
        };
        client.call(action, requests).await;
    }
}

fn audit_by_script() -> Request {
    let calls = AUDIT.map(|command| format!("redis.call('{}')", command.replace(' ', "', '")));
    Request::of("EVAL_RO").arg(format!("return {{{}}}", calls.join(", "))).arg("0")
}

pub(super) async fn read_all(client: &mut Client) {
    client.until_answered(ValueAction::Audit, vec![audit_by_script()]).await;
    client.until_answered(ValueAction::ListTransfers, vec![Request::of("XRANGE transfers - +")]).await;
}
