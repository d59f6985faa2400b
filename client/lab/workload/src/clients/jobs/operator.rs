//! The producer of jobs, and the operator of their group.

use std::time::{Duration, UNIX_EPOCH};

use millstream_client::{Append, Client, CreateGroup, EntryId, Error, ErrorReason, GroupPosition};
use millstream_proto::v1 as pb;
use tokio::time::sleep;

use super::connection::{Deliveries, answer, connect};
use crate::clients::{Stage, Workload, worker};
use crate::entropy::Rng;
use crate::history::JOBS;

const DEAD_LETTERS: &str = "failed-jobs";
/// The number of ordering keys.
const KEYS: u64 = 8;
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The longest delay of a scheduled job.
const DELAY_MS_MAX: u64 = 3_000;

/// Appends and schedules jobs, and cancels some or runs them early. Most jobs have an ordering key.
pub(super) async fn produce(workload: &Workload, number: u64) -> Result<(), Error> {
    let mut rng = Rng::stream(workload.seed, &format!("job producer {number}"));
    let client = worker::connect(&workload.net, workload.endpoints.clone(), rng.fork("client"), true)?;
    let mut scheduler = connect(workload, &mut rng);
    let mut serial = 0u64;
    while workload.stage() == Stage::Work {
        serial += 1;
        let content = format!("job/{number}/{serial}");
        let mut fields = vec![("content", content.clone())];
        fields.extend((!rng.one_in(4)).then(|| ("key", rng.below(KEYS).to_string())));
        if workload.load.has_job_options {
            fields.push(("kind", ["task.mail", "task.print", "task.pay", "note"][rng.below(4) as usize].to_owned()));
            fields.push(("tenant", rng.below(4).min(rng.below(4)).to_string()));
            fields.push(("priority", rng.below(3).to_string()));
        }
        let must_arrive = if rng.one_in(4) {
            let request = schedule_request(&content, fields, rng.below(DELAY_MS_MAX));
            let mut ticket = answer(scheduler.schedule(request.clone())).await.and_then(|response| response.ticket);
            if ticket.is_none() {
                // The idempotency key makes that safe.
                scheduler = connect(workload, &mut rng);
                ticket = answer(scheduler.schedule(request)).await.and_then(|response| response.ticket);
            }
            let tickets: Vec<_> = ticket.filter(|_| rng.one_in(5)).into_iter().collect();
            let is_kept = tickets.is_empty();
            let is_run_early = !is_kept && serial.is_multiple_of(2);
            if is_run_early {
                answer(scheduler.run_scheduled(pb::RunScheduledRequest {
                    stream: JOBS.0.into(),
                    tickets,
                    request: None,
                }))
                .await;
            } else if !is_kept {
                answer(scheduler.cancel_scheduled(pb::CancelScheduledRequest {
                    stream: JOBS.0.into(),
                    tickets,
                    request: None,
                }))
                .await;
            }
            ticket.is_some() && (is_kept || is_run_early)
        } else {
            let append = fields.into_iter().fold(Append::to(JOBS.0), |append, (name, value)| append.field(name, value));
            client.append(append).await.is_ok()
        };
        workload.jobs.lock().submitted.extend(must_arrive.then(|| content.into_bytes()));
        sleep(Duration::from_millis(1 + rng.below(workload.load.job_pause_max_ms.max(1)))).await;
    }
    Ok(())
}

fn schedule_request(content: &str, fields: Vec<(&'static str, String)>, delay_ms: u64) -> pb::ScheduleRequest {
    let fields = fields.into_iter().map(|(name, value)| pb::Field { name: name.into(), value: value.into() }).collect();
    let due = Some(pb::schedule_request::Due::DelayMs(delay_ms));
    let key_choice = Some(pb::schedule_idempotency::KeyChoice::FromFields(true));
    let idempotency = Some(pb::ScheduleIdempotency { producer_id: content.to_owned().into(), key_choice });
    pb::ScheduleRequest { stream: JOBS.0.into(), fields, due, idempotency, ..Default::default() }
}

/// Adds the options that choose and slow the deliveries. The rate is high enough for the group to drain.
fn with_options(policy: pb::Policy, rng: &mut Rng) -> pb::Policy {
    let test = Some(pb::field_condition::Test::Prefix("task.".into()));
    let field = rng.one_in(2).then(|| "tenant".into());
    pb::Policy {
        ordering_key: policy.ordering_key.filter(|_| rng.one_in(2)),
        jitter_percent: Some(50),
        circuit_breaker: Some(pb::CircuitBreaker { failures: 3 + rng.below(3), pause_ms: 100 + rng.below(200) }),
        filter: vec![pb::FieldCondition { field: "kind".into(), test }],
        rate_limit: Some(pb::RateLimit { entries: 6 + rng.below(4), period_ms: 100, field, burst: None }),
        priority_field: Some("priority".into()),
        fairness_field: Some("tenant".into()),
        lookahead: Some(1 + rng.below(3)),
        ..policy
    }
}

pub(super) struct Operator {
    workload: Workload,
    rng: Rng,
    client: Client,
}

impl Operator {
    pub(super) fn new(workload: &Workload) -> Result<Self, Error> {
        let rng = Rng::stream(workload.seed, "job operator");
        let client = worker::connect(&workload.net, workload.endpoints.clone(), rng.fork("client"), true)?;
        Ok(Self { workload: workload.clone(), rng, client })
    }

    /// Makes a call at random nodes until one answers it.
    async fn repeat<T, F>(&mut self, call: impl Fn(Deliveries) -> F) -> T
    where
        F: Future<Output = Result<tonic::Response<T>, tonic::Status>>,
    {
        loop {
            match answer(call(connect(&self.workload, &mut self.rng))).await {
                Some(response) => return response,
                None => sleep(POLL_INTERVAL).await,
            }
        }
    }

    /// Creates the group, and gives it a random policy with every rule.
    pub(super) async fn set_up(&mut self) {
        let create = CreateGroup::new(JOBS.0, JOBS.1, GroupPosition::After(EntryId::new(0, 0))).create_stream();
        // After an attempt without a response, the group may exist.
        while self
            .client
            .create_group(create.clone())
            .await
            .is_err_and(|it| it.reason() != Some(ErrorReason::GroupExists))
        {
            sleep(POLL_INTERVAL).await;
        }
        let mut between = |min: u64, max: u64| min + self.rng.below(max - min + 1);
        let policy = pb::Policy {
            lease_ms: Some(between(400, 1_200)),
            backoff: Some(pb::Backoff { min_ms: between(20, 200), max_ms: between(200, 600) }),
            max_deliveries: Some(between(2, 4)),
            dead_letter_stream: Some(DEAD_LETTERS.into()),
            ordering_key: Some("key".into()),
            max_in_flight: Some(between(5, 8)),
            max_in_flight_per_consumer: Some(between(3, 4)),
            ..pb::Policy::default()
        };
        let policy = if self.workload.load.has_job_options { with_options(policy, &mut self.rng) } else { policy };
        let request = &pb::SetPolicyRequest {
            stream: JOBS.0.into(),
            group: JOBS.1.into(),
            policy: Some(policy),
            ..Default::default()
        };
        self.repeat(|mut client| async move { client.set_policy(request.clone()).await }).await;
    }

    /// Pauses the group for a short time or redrives dead letters, every few seconds until the drain.
    pub(super) async fn interfere(&mut self) {
        while self.workload.stage() == Stage::Work {
            sleep(Duration::from_millis(self.rng.below(4_000))).await;
            let (stream, group) = (JOBS.0.to_owned(), JOBS.1.to_owned());
            if self.rng.one_in(2) {
                let request = &pb::PauseGroupRequest { stream, group, request: None };
                self.repeat(|mut client| async move { client.pause_group(request.clone()).await }).await;
                sleep(Duration::from_millis(self.rng.below(800))).await;
                self.resume().await;
            } else {
                let (dead_letter_stream, count) = (DEAD_LETTERS.into(), 1 + self.rng.below(5) as u32);
                let request = &pb::RedriveRequest { stream, group, dead_letter_stream, count, ..Default::default() };
                self.repeat(|mut client| async move { client.redrive(request.clone()).await }).await;
            }
        }
    }

    async fn resume(&mut self) {
        let request = &pb::ResumeGroupRequest { stream: JOBS.0.into(), group: JOBS.1.into(), request: None };
        self.repeat(|mut client| async move { client.resume_group(request.clone()).await }).await;
    }

    /// A job that was scheduled while the clocks of a majority were ahead is due at a date that is just as far ahead. The operator runs
    /// those jobs, as docs/operations/clocks.md says. All others must be appended by their timer.
    async fn run_postdated(&mut self, scheduled: Vec<pb::ScheduledEntry>) {
        let latest_ms = UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64 + 2 * DELAY_MS_MAX;
        let tickets: Vec<_> = scheduled.iter().filter_map(|job| job.ticket).filter(|it| latest_ms < it.ms).collect();
        if !tickets.is_empty() {
            let request = &pb::RunScheduledRequest { stream: JOBS.0.into(), tickets, request: None };
            self.repeat(|mut client| async move { client.run_scheduled(request.clone()).await }).await;
        }
    }

    /// Waits until no job is scheduled, unread or pending. Only blocked calls of Consume read the group meanwhile, so a lost
    /// wake-up makes this wait without end.
    pub(super) async fn until_drained(&mut self) {
        let list = &pb::ListScheduledRequest { stream: JOBS.0.into(), ..Default::default() };
        let get = &pb::GetPolicyRequest { stream: JOBS.0.into(), group: JOBS.1.into(), options: None };
        loop {
            let pb::ListScheduledResponse { entries, total: scheduled, .. } =
                self.repeat(|mut client| async move { client.list_scheduled(list.clone()).await }).await;
            self.run_postdated(entries).await;
            let groups = self.client.list_groups_all(JOBS.0).await.unwrap_or_default();
            if scheduled == 0 && groups.iter().any(|group| (group.pending, group.lag) == (0, Some(0))) {
                return;
            }
            let policy = self.repeat(|mut client| async move { client.get_policy(get.clone()).await }).await;
            // An attempt to pause the group can arrive after the call that resumed it.
            if policy.paused {
                self.resume().await;
            }
            self.workload.wait_for(format!("{scheduled} scheduled jobs, and {policy:?}"));
            sleep(3 * POLL_INTERVAL).await;
        }
    }
}
