//! The checks at the end of the demo.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt, TryStreamExt};
use millstream_client::{Client, Entry, EntryId, GroupInfo, Range};

use crate::orders::{self, Order};
use crate::processors::{Attempts, DELIVERIES_MAX, Group, Problem};
use crate::{DEAD_LETTERS, EVENTS, ORDERS, Outcome};

/// Histories read at the same time.
const READS_AT_ONCE: usize = 32;

/// Waits until each group has acknowledged each order or moved it to the dead-letter stream.
pub(crate) async fn wait_until_all_are_settled(client: &Client) -> Outcome<()> {
    while !client.list_groups_all(ORDERS).await?.iter().all(is_done) {
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    Ok(())
}

pub(crate) async fn nothing_is_pending(client: &Client) -> Outcome<()> {
    if let Some(info) = client.list_groups_all(ORDERS).await?.iter().find(|info| !is_done(info)) {
        return Err(format!("group {} has {} pending and lags by {:?}", info.group, info.pending, info.lag).into());
    }
    println!("  ok: no group has a pending or undelivered order");
    Ok(())
}

fn is_done(group: &GroupInfo) -> bool {
    (group.pending, group.lag) == (0, Some(0))
}

/// Every acknowledged order is in the stream once, with the acknowledged id and in the order of the appends.
pub(crate) async fn stream_is_what_was_acknowledged(client: &Client, orders: &[Order], ids: &[EntryId]) -> Outcome<()> {
    let entries: Vec<Entry> = client.range_all(Range::of(ORDERS)).try_collect().await?;
    if entries.len() != ids.len() || ids.len() != orders.len() {
        return Err(
            format!("{} orders, {} acknowledged, {} in the stream", orders.len(), ids.len(), entries.len()).into()
        );
    }
    for ((entry, order), id) in entries.iter().zip(orders).zip(ids) {
        let expected = [("order_id", &order.id), ("order", &order.json)];
        let same_fields = entry.fields.iter().map(|(name, value)| (&**name, &**value));
        if entry.id != *id || !same_fields.eq(expected.map(|(name, value)| (name.as_bytes(), value.as_bytes()))) {
            return Err(
                format!("order {} was acknowledged as {id}, and in its place stands {entry:?}", order.id).into()
            );
        }
    }
    if !ids.is_sorted_by(|low, high| low < high) {
        return Err("ids do not increase".into());
    }
    println!("  ok: all {} acknowledged orders are in the stream, once, in order, byte for byte", ids.len());
    Ok(())
}

/// In each group, an order with a lasting problem has exactly one dead letter and no success. Every other order has a
/// success and no dead letter.
pub(crate) async fn every_order_is_handled_or_dead(
    client: &Client,
    orders: &[Order],
    ids: &[EntryId],
    groups: &[Arc<Group>],
) -> Outcome<()> {
    let letters: Vec<Entry> = client.range_all(Range::of(DEAD_LETTERS)).try_collect().await?;
    let mut by_origin = BTreeMap::new();
    for letter in &letters {
        if by_origin.insert((text(letter, "dead-letter-group"), orders::parse(letter)?), letter).is_some() {
            return Err(format!("a second dead letter for the same order and group: {letter:?}").into());
        }
    }
    for group in groups {
        for (order, id) in orders.iter().zip(ids) {
            let attempts = group.attempts().get(&order.id).copied().unwrap_or_default();
            let problem = group.problems.get(&order.id).filter(|problem| **problem != Problem::Temporary);
            let letter = by_origin.remove(&(group.name.to_owned(), order.id.clone()));
            let is_correct = match (problem, letter) {
                (None, None) => 0 < attempts.succeeded,
                (Some(problem), Some(letter)) => attempts.succeeded == 0 && is_letter_of(letter, order, *id, *problem),
                _ => false,
            };
            if !is_correct || DELIVERIES_MAX < (attempts.succeeded + attempts.failed) as u64 {
                return Err(format!("{} in {}: {problem:?}, {attempts:?}, {letter:?}", order.id, group.name).into());
            }
        }
    }
    if let Some(letter) = by_origin.values().next() {
        return Err(format!("a dead letter of an unknown order or group: {letter:?}").into());
    }
    println!(
        "  ok: in each group, each order is handled or once in {DEAD_LETTERS}, which has {} entries",
        letters.len()
    );
    Ok(())
}

fn is_letter_of(letter: &Entry, order: &Order, id: EntryId, problem: Problem) -> bool {
    let has_cause = match problem {
        // The reason may also be an expired lease, if the leader failed during the last delivery.
        Problem::Permanent => text(letter, "dead-letter-deliveries") == DELIVERIES_MAX.to_string(),
        Problem::Temporary | Problem::Invalid => text(letter, "dead-letter-reason") == problem.reason(),
    };
    let origin = [text(letter, "dead-letter-stream"), text(letter, "dead-letter-id")];
    has_cause && origin == [ORDERS.to_owned(), id.to_string()] && text(letter, "order") == order.json
}

/// The history of every order has one event for each attempt that the consumers counted.
pub(crate) async fn histories_show_every_attempt(
    client: &Client,
    orders: &[Order],
    groups: &[Arc<Group>],
) -> Outcome<()> {
    let histories = futures::stream::iter(orders).map(async |order| {
        let events: Vec<Entry> = client.history_all(order.id.clone(), Range::of(EVENTS)).try_collect().await?;
        let count = |wanted: &str| events.iter().filter(|event| text(event, "event") == wanted).count();
        for group in groups {
            let stored = Attempts { succeeded: count(group.handled), failed: count(group.failed) };
            let counted = group.attempts().get(&order.id).copied().unwrap_or_default();
            if stored != counted {
                return Err(
                    format!("{} in {}: {counted:?}, but its history has {stored:?}", order.id, group.name).into()
                );
            }
        }
        Outcome::Ok(events.len())
    });
    let events: usize = histories.buffer_unordered(READS_AT_ONCE).try_fold(0, async |sum, next| Ok(sum + next)).await?;
    println!("  ok: each attempt is stored once: {events} events in {} histories", orders.len());
    Ok(())
}

/// Prints the history of the order with the most attempts, and its dead letters.
pub(crate) async fn history_can_be_replayed(
    client: &Client,
    orders: &[Order],
    ids: &[EntryId],
    groups: &[Arc<Group>],
) -> Outcome<()> {
    let failures = |order: &Order| -> usize {
        groups.iter().filter_map(|group| Some(group.attempts().get(&order.id)?.failed)).sum()
    };
    let hardest = orders.iter().zip(ids).max_by_key(|(order, _)| failures(order));
    let Some((order, id)) = hardest else { return Err("no orders".into()) };
    let only = Range::of(ORDERS).start(Bound::Included(*id)).end(Bound::Included(*id));
    let placed = client.range(only).await?.entries;
    if placed.len() != 1 || placed[0].get("order").is_none_or(|json| json != order.json.as_bytes()) {
        return Err(format!("{id} is not {}", order.id).into());
    }
    println!("  ok: the history of {} can be read by its key:", order.id);
    println!("      {id} placed: {}", order.json.chars().take(80).collect::<String>());
    for event in client.history(order.id.clone(), Range::of(EVENTS)).await?.entries {
        println!("      {} {} by {}", event.id, text(&event, "event"), text(&event, "by"));
    }
    let letters: Vec<Entry> = client.range_all(Range::of(DEAD_LETTERS)).try_collect().await?;
    for letter in letters.iter().filter(|letter| text(letter, "order_id") == order.id) {
        let (group, reason) = (text(letter, "dead-letter-group"), text(letter, "dead-letter-reason"));
        println!("      {} dead letter of {group}: {reason}", letter.id);
    }
    Ok(())
}

/// The value of a field; empty if it is missing.
fn text(entry: &Entry, name: &str) -> String {
    entry.get(name).map(|value| String::from_utf8_lossy(value).into_owned()).unwrap_or_default()
}
