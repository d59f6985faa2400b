//! An order pipeline that tolerates failures.
//!
//! A producer appends orders to the stream `orders`. Two groups, payment and shipping, with three consumers each
//! process every order. One order in ten fails once, and the group's policy delivers it again. A few orders fail for
//! good, and the policy moves them to the stream `orders-dead`. Half way through, the leader is killed, and later
//! restarted. The result of each attempt is appended to the stream `order-events`, whose key field is the order's id. At the end,
//! each group must have processed each order or have one dead letter for it, and no order may be missing, duplicated, out of order
//! or pending.
//!
//! Orders are processed *at least once*: if a lease ends before the acknowledgement arrives, the order is processed
//! again. Processing must therefore be idempotent; this program counts the repetitions.
//!
//! `deploy/local/run.sh --demo` starts this program with a cluster, and kills and starts nodes on its request.
//!
//! With `--continuous`, the program instead runs the pipeline of the module `traffic` until it is stopped.

mod nodes;
mod orders;
mod processors;
mod traffic;
mod verify;

use std::error::Error;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use clap::Parser;
use millstream_client::proto::SetKeyFieldRequest;
use millstream_client::{Append, Client, ClientOptions, EntryId, Producer, Queue};
use tokio::sync::{mpsc, watch};

use crate::nodes::Nodes;
use crate::orders::Order;
use crate::processors::Group;

type Outcome<T> = Result<T, Box<dyn Error + Send + Sync>>;

const ORDERS: &str = "orders";
const EVENTS: &str = "order-events";
const DEAD_LETTERS: &str = "orders-dead";

/// Orders arrive at a steady rate, so that the leader fails while they are appended and processed.
const ORDER_INTERVAL: Duration = Duration::from_millis(2);
/// Further orders wait while this many have no acknowledgement.
const UNACKNOWLEDGED_MAX: usize = 100;

/// Time limit of the demo. If a cluster lost data, it would not end by itself.
const TIME_MAX: Duration = Duration::from_secs(180);

/// Longer than an election on a busy machine.
const DEADLINE: Duration = Duration::from_secs(30);

#[derive(Debug, Parser)]
struct Arguments {
    /// Client addresses of the nodes 1, 2, 3
    #[arg(long, value_delimiter = ',', required = true)]
    endpoints: Vec<String>,
    /// The folder in which N.kill and N.start request that node N is killed or started (docs/guide/chaos.md)
    #[arg(long, required_unless_present = "continuous")]
    cluster_dir: Option<PathBuf>,
    /// Append and process orders until the program is stopped, without killing a node and without the final checks
    #[arg(long, conflicts_with = "cluster_dir")]
    continuous: bool,
}

#[tokio::main]
async fn main() -> Outcome<()> {
    let arguments = Arguments::parse();
    if arguments.continuous {
        let options = ClientOptions { deadline: DEADLINE, ..ClientOptions::new(&arguments.endpoints) };
        return traffic::run(Client::connect(options)?, &orders::samples()).await;
    }
    tokio::time::timeout(TIME_MAX, run(arguments)).await.map_err(|_| format!("not done within {TIME_MAX:?}"))?
}

async fn run(arguments: Arguments) -> Outcome<()> {
    let began = Instant::now();
    let orders = orders::samples();
    let nodes = Nodes::new(&arguments.endpoints, arguments.cluster_dir.ok_or("--cluster-dir is missing")?)?;
    let connect = || {
        let options = ClientOptions { deadline: DEADLINE, ..ClientOptions::new(&arguments.endpoints) };
        Client::connect(options)
    };
    let client = connect()?;

    let key_field =
        SetKeyFieldRequest { stream: EVENTS.into(), key_field: "order_id".into(), create_stream: true, request: None };
    client.call(key_field).await?;
    let groups = [Group::payment(&orders), Group::shipping(&orders)].map(Arc::new);
    let (stop, stopped) = watch::channel(false);
    let mut consumers = tokio::task::JoinSet::new();
    for group in &groups {
        client.declare_queue(Queue::new(ORDERS, group.name).policy(processors::policy())).await?;
        for number in 1..=3 {
            let name = format!("{}-{number}", group.consumer);
            consumers.spawn(processors::consume(connect()?, group.clone(), name, stopped.clone()));
        }
    }
    println!("one producer, {} groups of 3 consumers, {} orders", groups.len(), orders.len());
    println!("the policy of each group: at most {} deliveries, then to {DEAD_LETTERS}", processors::DELIVERIES_MAX);

    let (progress, mut acknowledged) = watch::channel(0);
    let mut producer = tokio::spawn(produce(connect()?, orders.clone(), progress));
    let nodes_fail = async {
        acknowledged.wait_for(|acknowledged| orders.len() / 2 <= *acknowledged).await?;
        let killed = nodes.leader().await?;
        nodes.kill(killed).await?;
        println!("killed the leader, node {killed} (kill -9), after {} acknowledged orders", *acknowledged.borrow());
        acknowledged.wait_for(|acknowledged| orders.len() * 4 / 5 <= *acknowledged).await?;
        println!("{} orders acknowledged; starting node {killed} again", *acknowledged.borrow());
        nodes.start(killed)?;
        Outcome::Ok(())
    };
    let work = async {
        let (killed, produced) = tokio::join!(nodes_fail, &mut producer);
        let produced = produced??;
        verify::wait_until_all_are_settled(&client).await?;
        killed.map(|()| produced)
    };
    let produced = tokio::select! {
        done = work => done?,
        // Before they are stopped, consumers end only with an error.
        Some(consumer) = consumers.join_next() => return Err(consumer?.err().unwrap_or_else(|| "a consumer left".into())),
    };
    println!("appended {} orders; the longest append took {:.2} s", produced.ids.len(), produced.longest.as_secs_f64());

    stop.send_replace(true);
    while let Some(consumer) = consumers.join_next().await {
        consumer??;
    }
    groups.iter().for_each(|group| group.print());
    verify::nothing_is_pending(&client).await?;
    verify::stream_is_what_was_acknowledged(&client, &orders, &produced.ids).await?;
    verify::every_order_is_handled_or_dead(&client, &orders, &produced.ids, &groups).await?;
    verify::histories_show_every_attempt(&client, &orders, &groups).await?;
    verify::history_can_be_replayed(&client, &orders, &produced.ids, &groups).await?;
    client.close().await?;
    println!("the order pipeline is verified, in {:.1} s", began.elapsed().as_secs_f64());
    Ok(())
}

/// The results of the producer.
struct Produced {
    /// In the order of the appends.
    ids: Vec<EntryId>,
    /// The longest duration of an append, which includes the failover.
    longest: Duration,
}

/// Appends the orders in batches. The producer retries a batch until it is acknowledged; the store applies it once.
async fn produce(client: Client, orders: Vec<Order>, progress: watch::Sender<usize>) -> Outcome<Produced> {
    let producer = Producer::new(&client);
    let mut produced = Produced { ids: Vec::with_capacity(orders.len()), longest: Duration::ZERO };
    let (sent, mut unacknowledged) = mpsc::channel(UNACKNOWLEDGED_MAX);
    let sending = async {
        let (sent, mut arrivals) = (sent, tokio::time::interval(ORDER_INTERVAL));
        for Order { id, json } in orders {
            arrivals.tick().await;
            let pending = producer.send(Append::to(ORDERS).field("order_id", id).field("order", json)).await;
            sent.send((Instant::now(), pending)).await?;
        }
        Outcome::Ok(())
    };
    let collecting = async {
        while let Some((began, pending)) = unacknowledged.recv().await {
            produced.ids.push(pending.await?.id);
            produced.longest = produced.longest.max(began.elapsed());
            progress.send_replace(produced.ids.len());
        }
        Outcome::Ok(())
    };
    tokio::try_join!(sending, collecting)?;
    producer.close().await?;
    Ok(produced)
}
