//! The number of clients of each kind, and their pace.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::entropy::Rng;

/// Where the entries of the [queues](crate::clients::queues) are.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Queues {
    /// On the nodes. The model follows these queues.
    Local,
    /// The entries are large, and a cluster with an archive offloads them.
    Offloaded,
}

/// Missing fields have their default value.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Load {
    /// Clients that append in sessions, to the hot stream and to small ones.
    pub producers: u64,
    /// Clients that append under idempotency keys without sessions, and repeat each append until its outcome is known.
    pub keyed: u64,
    /// Clients that append without sessions and keys. Unknown outcomes stay unknown.
    pub careless: u64,
    /// Clients that append with a short time limit and try again at once.
    pub impatient: u64,
    /// Clients that choose ids, and that append on condition that a stream is unchanged.
    pub guarded: u64,
    /// Number of streams that get few entries.
    pub small_streams: u64,
    /// Number of groups on the hot stream.
    pub groups: u64,
    /// Consumers of each group.
    pub consumers: u64,
    /// Consumers that mainly claim entries of others.
    pub claimers: u64,
    /// Clients that read ranges and lists of pending entries.
    pub readers: u64,
    /// Clients that wait for new entries.
    pub tailers: u64,
    /// Clients that append to a stream and trim it.
    pub trimmers: u64,
    /// Clients that delete entries they have appended.
    pub deleters: u64,
    /// Clients that create, move and delete groups, each on its own stream.
    pub changers: u64,
    /// RESP clients that send pipelines. They need `resp_one_in`.
    pub pipeliners: u64,
    /// Workers that use Consume on a group with a policy. 0: there is no such group.
    pub job_workers: u64,
    /// The policy also has a filter, priorities, fairness, a rate limit and a circuit breaker.
    pub has_job_options: bool,
    /// The longest time for which the worker with plain group reads keeps its jobs. Leases last 400 to 1,200 ms.
    pub job_work_max_ms: u64,
    /// Clients that append and schedule entries for that group.
    pub job_producers: u64,
    /// Longest pause between two entries of such a client, in milliseconds.
    pub job_pause_max_ms: u64,
    /// Queues with pairs of options, each with a RESP client. They need `resp_one_in`. No seed draws them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub queues: Option<Queues>,
    /// RESP clients that race with conditional appends. They need `resp_one_in`. No seed draws them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub aggregate_clients: Option<u64>,
    /// RESP clients that append to streams at a quota and at a capacity. They need `resp_one_in`. No seed draws them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub full_stream_clients: Option<u64>,
    /// RESP clients of each kind that uses values and scripts. They need `resp_one_in`.
    pub value_clients: u64,
    /// Of those kinds, only the clients with scripts run, so that rounds of scripts follow each other directly.
    pub only_transfers: bool,
    /// gRPC clients use request keys instead of sessions, and let the server extend their leases.
    pub has_plain_stubs: bool,
    /// Longest pause between two calls of such a client, in milliseconds.
    pub value_pause_max_ms: u64,
    /// Longest pause between two calls of a client, in milliseconds.
    pub pause_max_ms: u64,
    /// Minimum idle time of claims, in milliseconds.
    pub idle_min_ms: u64,
    /// One of every N entries is larger than an HTTP/2 frame. 0: none.
    pub large_one_in: u64,
    /// One of every N calls is abandoned before its response. 0: none.
    pub leave_one_in: u64,
    /// One of every N clients has a short deadline. 0: none.
    pub hurry_one_in: u64,
    /// Duration of regular pauses of all clients, in milliseconds. 0: no pauses.
    pub rest_ms: u64,
    /// A ninth of the longest time that a group read blocks, in milliseconds.
    pub wait_unit_ms: u64,
    /// One of every N clients uses RESP for every action that RESP supports. 0: none, and the nodes start no RESP
    /// server.
    // The name in older plans.
    #[serde(alias = "door_one_in")]
    pub resp_one_in: u64,
}

impl Default for Load {
    fn default() -> Self {
        Self {
            producers: 4,
            keyed: 1,
            careless: 1,
            impatient: 0,
            guarded: 1,
            small_streams: 6,
            groups: 1,
            consumers: 3,
            claimers: 1,
            readers: 2,
            tailers: 1,
            trimmers: 1,
            deleters: 1,
            changers: 1,
            pipeliners: 0,
            job_workers: 0,
            has_job_options: false,
            job_work_max_ms: 400,
            job_producers: 1,
            job_pause_max_ms: 500,
            queues: None,
            aggregate_clients: None,
            full_stream_clients: None,
            value_clients: 0,
            only_transfers: false,
            has_plain_stubs: false,
            value_pause_max_ms: 250,
            pause_max_ms: 100,
            idle_min_ms: 1_500,
            large_one_in: 60,
            leave_one_in: 40,
            hurry_one_in: 3,
            rest_ms: 0,
            wait_unit_ms: 50,
            resp_one_in: 0,
        }
    }
}

impl Load {
    /// Draws a load. It always has producers and consumers; other kinds of clients may be missing.
    pub fn draw(rng: &mut Rng) -> Self {
        let mut some = |most: u64| if rng.one_in(3) { 0 } else { 1 + rng.below(most) };
        let keyed = some(3);
        let careless = some(2);
        let guarded = some(2);
        let claimers = some(3);
        let readers = some(3);
        let tailers = some(3);
        let trimmers = some(2);
        let deleters = some(2);
        let changers = some(2);
        let producers = 1 + rng.below(5);
        let groups = 1 + rng.below(3);
        // Limits the total number of consumers.
        let consumers = (1 + rng.below(5) / groups).max(1);
        let clients = producers + keyed + careless + guarded + groups * consumers + claimers + readers + tailers;
        let clients = clients + trimmers + deleters + changers;
        Self {
            producers,
            keyed,
            careless,
            impatient: 0,
            guarded,
            small_streams: [0, 2, 8, 30][rng.below(4) as usize],
            groups,
            consumers,
            claimers,
            readers,
            tailers,
            trimmers,
            deleters,
            changers,
            pipeliners: 0,
            job_workers: 0,
            has_job_options: false,
            job_work_max_ms: 400,
            job_producers: 1,
            job_pause_max_ms: 500,
            queues: None,
            aggregate_clients: None,
            full_stream_clients: None,
            value_clients: 0,
            only_transfers: false,
            has_plain_stubs: false,
            value_pause_max_ms: 250,
            // All clients together make 100 to 400 calls a second.
            pause_max_ms: clients * (4 + rng.below(10)),
            idle_min_ms: [300, 1_000, 1_500, 3_000][rng.below(4) as usize],
            large_one_in: [0, 20, 60, 200][rng.below(4) as usize],
            leave_one_in: [0, 10, 40, 100][rng.below(4) as usize],
            hurry_one_in: [0, 1, 2, 4][rng.below(4) as usize],
            rest_ms: [0, 0, 300, 800][rng.below(4) as usize],
            wait_unit_ms: 50,
            resp_one_in: 0,
        }
    }

    /// In half of the plans, between a quarter and all of the clients use RESP, and up to two more send pipelines. Two
    /// thirds of these plans also use values and scripts. `rng` is a separate stream, so that other draws do not change.
    pub fn draw_resp(&mut self, rng: &mut Rng) {
        self.resp_one_in = if rng.one_in(2) { 0 } else { 1 + rng.below(4) };
        self.pipeliners = if self.resp_one_in == 0 { 0 } else { rng.fork("pipeliners").below(3) };
        self.value_clients = if self.resp_one_in == 0 { 0 } else { [2, 3, 0][rng.fork("values").below(3) as usize] };
    }

    /// Half of the plans have a group with a policy. `rng` is a separate stream, so that other draws do not change.
    pub fn draw_jobs(&mut self, rng: &mut Rng) {
        self.job_workers = if rng.one_in(2) { 0 } else { 2 + rng.below(2) };
        self.has_job_options = rng.one_in(2);
    }

    pub(crate) fn pause_max(&self) -> Duration {
        Duration::from_millis(self.pause_max_ms.max(1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn draws_differ_and_survive_json() {
        let mut rng = Rng::stream(1, "load");
        let drawn: Vec<_> = (0..20).map(|_| Load::draw(&mut rng)).collect();
        assert!(drawn.iter().any(|load| *load != drawn[0]));
        for load in drawn {
            assert!(0 < load.producers && 0 < load.groups && 0 < load.consumers && 0 < load.pause_max_ms);
            let json = serde_json::to_string(&load).expect("serialisable");
            assert_eq!(serde_json::from_str::<Load>(&json).expect("readable"), load);
        }
        assert_eq!(serde_json::from_str::<Load>("{}").expect("readable"), Load::default());
    }
}
