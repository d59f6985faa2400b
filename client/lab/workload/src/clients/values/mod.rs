//! RESP clients of values and scripts: registers and counters, a lock, two queues, transfers between accounts, and
//! messages.
//!
//! They use database 1, which the model of streams leaves out.

mod client;
mod keys;
mod locks;
mod messages;
mod queues;
mod transfers;

use futures::future::join_all;

use self::client::Client;
use super::Workload;

/// Runs the clients until the drain begins.
pub(super) async fn run(workload: Workload) {
    let clients = |kind: &str| {
        let numbers = 1..=workload.load.value_clients;
        numbers.map(|number| Client::new(&workload, format!("{kind}{number}"))).collect::<Vec<_>>().into_iter()
    };
    if workload.load.only_transfers {
        join_all(clients("transfer").map(transfers::run_with_few_pops)).await;
        return;
    }
    tokio::join!(
        biased;
        join_all(clients("key").map(keys::run)),
        join_all(clients("lock").map(locks::run)),
        queues::push(Client::new(&workload, "push".into())),
        join_all(clients("pop").map(queues::pop)),
        join_all(clients("transfer").map(transfers::run)),
        messages::publish(Client::new(&workload, "publisher".into())),
        join_all(clients("subscriber").map(messages::subscribe)),
    );
}

/// Reads all values. The calls are part of the history.
pub(super) async fn read_all(workload: &Workload) {
    let client = &mut Client::new(workload, "last reader".into());
    keys::read_all(client).await;
    queues::read_all(client).await;
    transfers::read_all(client).await;
}
