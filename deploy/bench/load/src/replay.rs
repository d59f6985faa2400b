//! Writes a long stream of JSON orders, and reads it once from its start, over RESP.

use std::time::Instant;

use crate::Result;
use crate::random::Random;
use crate::resp::{Connection, request, words};

/// The entries of one request. They have about 1 MB.
const PAGE: u64 = 1_000;
const PAGES: u64 = 500;
const ORDER_BYTES: usize = 1_000;

/// An order of [`ORDER_BYTES`] bytes, with random ids and prices.
fn order(random: &mut Random) -> String {
    let (id, customer) = (random.next(), random.next());
    let mut text = format!(r#"{{"id":"{id:016x}","customer":"{customer:016x}","status":"placed","items":["#);
    while text.len() < ORDER_BYTES - 120 {
        let (product, quantity, cents) = (random.next() >> 32, 1 + random.next() % 9, random.next() % 20_000);
        text +=
            &format!(r#"{{"product":"{product:08x}","quantity":{quantity},"price_cents":{cents},"currency":"EUR"}},"#);
    }
    text.pop();
    format!("{:<ORDER_BYTES$}", text + "]}")
}

/// Appends the entries 1-0, 2-0 and so on.
pub(crate) async fn fill(address: &str) -> Result<()> {
    let (mut connection, mut random) = (Connection::open(address).await?, Random(0));
    for page in 0..PAGES {
        let append = |id: u64| {
            request(&[b"XADD", b"bench-replay", id.to_string().as_bytes(), b"order", order(&mut random).as_bytes()])
        };
        let requests: Vec<_> = (page * PAGE + 1..=(page + 1) * PAGE).map(append).collect();
        connection.exchange(&requests.concat(), PAGE).await?;
    }
    Ok(())
}

/// Returns the MB per second, 0 for the latency, and the number of MB.
pub(crate) async fn read(address: &str) -> Result<String> {
    let mut connection = Connection::open(address).await?;
    let started = Instant::now();
    for page in 0..PAGES {
        // As the documentation of Redis shows it, a page begins after the last id of the one before.
        connection.exchange(&words(&format!("XRANGE bench-replay ({}-0 + COUNT {PAGE}", page * PAGE)), 1).await?;
        if !connection.last_line().starts_with(b"{") {
            return Err("the stream lacks entries".into());
        }
    }
    Ok(format!("{:.0} 0 {PAGES}", PAGES as f64 / started.elapsed().as_secs_f64()))
}
