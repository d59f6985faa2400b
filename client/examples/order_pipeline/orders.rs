use millstream_client::Entry;
use serde_json::{Value, json};

use crate::Outcome;

const COUNT: usize = 2_400;

// The lengths of these lists have no common divisor, so their items appear in many combinations.
const CUSTOMERS: [&str; 7] =
    ["Café Łódź", "Hiệu sách Huế", "北京书店", "مكتبة القاهرة", "दिल्ली बाज़ार", "Bakers' Guild", "The \"Corner\" Shop"];
/// Names and prices in cents.
const GOODS: [(&str, usize); 5] = [
    ("龍井 green tea, 250 g", 1_890),
    ("Mug “Grüß Gott” ☕", 1_250),
    ("USB-C cable, 2 m", 990),
    ("Monstera deliciosa 🪴", 3_450),
    ("Vinyl: Волга-Волга", 2_799),
];
const CURRENCIES: [&str; 4] = ["EUR", "JPY", "USD", "PLN"];

#[derive(Debug, Clone)]
pub(crate) struct Order {
    /// Its `order_id`.
    pub(crate) id: String,
    pub(crate) json: String,
}

/// The same orders in each run. They differ in their scripts and sizes, from a hundred bytes to a few kilobytes.
pub(crate) fn samples() -> Vec<Order> {
    (1..=COUNT).map(sample).collect()
}

fn sample(number: usize) -> Order {
    let id = format!("ORD-{number:06}");
    let (mut items, mut total) = (Vec::new(), 0);
    for position in number..=number + number % 3 {
        let ((name, cents), quantity) = (GOODS[position % GOODS.len()], 1 + position % 11);
        items.push(json!({"name": name, "quantity": quantity, "unit_cents": cents}));
        total += quantity * cents;
    }
    let mut order = json!({
        "order_id": id,
        "customer": CUSTOMERS[number % CUSTOMERS.len()],
        "items": items,
        "total_cents": total,
        "currency": CURRENCIES[number % CURRENCIES.len()],
    });
    // Some orders are large, and have a line break and Chinese text.
    if number.is_multiple_of(13) {
        order["note"] = "Leave it at the door.\n請勿折疊。".repeat(1 + number % 60).into();
    }
    Order { id, json: order.to_string() }
}

/// Returns the id of the order in an entry.
pub(crate) fn parse(entry: &Entry) -> Outcome<String> {
    let (Some(id), Some(json)) = (entry.get("order_id"), entry.get("order")) else {
        return Err(format!("entry {} is no order", entry.id).into());
    };
    let inner = check(json)?;
    if inner.as_bytes() != id { Err(format!("entry {} holds another order", entry.id).into()) } else { Ok(inner) }
}

/// Checks the total of an order, and returns its id.
fn check(json: &[u8]) -> Outcome<String> {
    let order: Value = serde_json::from_slice(json)?;
    let items = order["items"].as_array().ok_or("an order without items")?;
    let cost = |item: &Value| Some(item["quantity"].as_u64()? * item["unit_cents"].as_u64()?);
    let total: Option<u64> = items.iter().map(cost).sum();
    let id = order["order_id"].as_str().ok_or("an order without id")?;
    if total.is_some() && total == order["total_cents"].as_u64() {
        Ok(id.to_owned())
    } else {
        Err(format!("order {id} does not add up").into())
    }
}
