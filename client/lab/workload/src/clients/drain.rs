//! Creates the groups before the clients start; drains them and reads everything afterwards.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::StreamExt;
use millstream_client::{Client, Error, Range};

use super::perform::{id, seen};
use super::worker::{Worker, connect, retry_until_ok};
use super::{HOT, KEYED, Workload, values};
use crate::checks::{Ending, GroupEnd};
use crate::entropy::Rng;
use crate::history::{Action, After, Entry, GroupName, Id, Outcome};

/// Polling interval.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Time limit for a read from a healthy node.
const SERVES_WITHIN: Duration = Duration::from_secs(4);

/// Creates the groups that will be drained, and configures the stream with idempotency keys.
pub(super) async fn set_up(workload: &Workload) -> Result<(), Error> {
    let mut worker = Worker::new(workload, "setup", true)?;
    let groups = workload.groups().into_iter();
    let actions = groups.map(|group| Action::CreateGroup { group, after: After::Id(Id::MIN) });
    let keys = (0 < workload.load.keyed).then(|| Action::Configure { stream: workload.stream(KEYED) });
    for action in actions.chain(keys) {
        loop {
            match worker.call(action.clone()).await.outcome {
                Outcome::Done(_) => break,
                // An earlier attempt without a response has created the group.
                Outcome::NothingChanged { reason, .. } if reason == "GROUP_EXISTS" => break,
                _ => tokio::time::sleep(POLL_INTERVAL).await,
            }
        }
    }
    Ok(())
}

/// Waits until every group has delivered and acknowledged everything.
pub(super) async fn until_empty(workload: &Workload) -> Result<(), Error> {
    let client = client(workload)?;
    // Checked twice, since commands of calls that were abandoned may still be applied.
    let mut rounds = 0;
    while rounds < 2 {
        tokio::time::sleep(POLL_INTERVAL).await;
        rounds += 1;
        for group in workload.groups() {
            workload.wait_for(format!("the state of {group:?}"));
            let end = group_end(&client, &group).await;
            if (end.pending, end.lag) != (0, Some(0)) {
                workload.wait_for(format!("{group:?}: {end:?}"));
                rounds = 0;
            }
        }
    }
    Ok(())
}

/// Reads everything once for each request of the driver.
pub(super) async fn read_on_request(workload: &Workload) -> Result<(), Error> {
    let client = client(workload)?;
    loop {
        if (workload.readings() as u64) < workload.readings.load(Ordering::Relaxed) {
            let ending = read_all(workload, &client).await?;
            workload.lock().push(ending);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

impl Workload {
    /// Reads all streams and groups, also if the groups are not drained. Retries until the cluster answers.
    pub async fn read_all(&self) -> Result<Ending, Error> {
        read_all(self, &client(self)?).await
    }
}

async fn read_all(workload: &Workload, client: &Client) -> Result<Ending, Error> {
    let mut ending = Ending::default();
    for stream in workload.streams() {
        workload.wait_for(format!("the entries of {stream}"));
        ending.streams.insert(stream.clone(), whole(client, &stream).await);
    }
    for group in workload.groups() {
        ending.groups.insert(group.clone(), group_end(client, &group).await);
    }
    if 0 < workload.load.value_clients {
        workload.wait_for("the values".into());
        values::read_all(workload).await;
    }
    workload.wait_for("each node to serve".into());
    ending.serving = serving(workload).await?;
    Ok(ending)
}

/// The nodes that answer a linearizable read without a retry on another node.
async fn serving(workload: &Workload) -> Result<BTreeSet<String>, Error> {
    let mut asked = Vec::new();
    for endpoint in &workload.endpoints {
        let name = endpoint.split(':').next().unwrap_or_default().to_owned();
        let rng = Rng::stream(workload.seed, &format!("client of {name}"));
        let client = connect(&workload.net, vec![endpoint.clone()], rng, false)?.with_deadline(SERVES_WITHIN);
        asked.push(async move {
            let response = client.range(Range::of(workload.stream(HOT)).page_size(1)).await;
            response.is_ok().then_some(name)
        });
    }
    Ok(futures::future::join_all(asked).await.into_iter().flatten().collect())
}

fn client(workload: &Workload) -> Result<Client, Error> {
    connect(&workload.net, workload.endpoints.clone(), Rng::stream(workload.seed, "client drain"), true)
}

async fn whole(client: &Client, stream: &str) -> Vec<Entry> {
    retry_until_ok(async || {
        let entries: Vec<_> = client.range_all(Range::of(stream).page_size(200)).collect().await;
        let entries: Result<Vec<_>, _> = entries.into_iter().collect();
        Ok(entries?.into_iter().filter_map(seen).collect())
    })
    .await
}

async fn group_end(client: &Client, (stream, group): &GroupName) -> GroupEnd {
    let groups: BTreeMap<_, _> = retry_until_ok(async || client.list_groups_all(stream).await)
        .await
        .into_iter()
        .map(|info| (info.group.clone(), info))
        .collect();
    match groups.get(group) {
        Some(info) => GroupEnd {
            start: Id::MIN,
            pending: info.pending,
            lag: info.lag,
            last_delivered: id(info.last_delivered_id),
        },
        // An error: the group was created and is never deleted.
        None => GroupEnd { pending: u64::MAX, ..GroupEnd::default() },
    }
}
