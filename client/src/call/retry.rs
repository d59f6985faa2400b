//! The retry loop: attempts of a call, and the classification of their errors.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use http::HeaderValue;
use millstream_proto::reasons::{self, Traits};
use millstream_proto::v1::{self as pb, ErrorReason};
use tokio::time::Instant;
use tonic::Code;
use tonic_types::StatusExt;

use super::backoff::Backoff;
use super::holds::Holds;
use super::known_cluster::OTHER_CLUSTER;
use super::message::Request;
use super::session::{Lane, Ticket};
use crate::error::with_option_name;
use crate::login::PASSWORD_REPLACED;
use crate::transport::endpoints::Address;
use crate::transport::grpc::{self, CallError};
use crate::transport::keep_alive;
use crate::{Client, Error, Rpc as _};

/// Response metadata in which a follower that forwarded a call names the leader.
const LEADER_METADATA: http::HeaderName = http::HeaderName::from_static("millstream-leader");
/// In the metadata of a refusal with NOT_LEADER.
const LEADER_ADDRESS: &str = "leader_address";
/// Redirections followed without a delay. More of them mean an election, in which nodes may name each other.
const REDIRECTIONS_MAX: u32 = 2;

/// A call with a request key is not sent again this long after an attempt that may have been applied: nodes keep a key for 5 minutes.
const KEY_RETRY_TIME: Duration = Duration::from_secs(240);

pub(crate) const DEADLINE_DEFAULT: Duration = Duration::from_secs(10);

/// How long a response that is still arriving may exceed the default deadline: the largest page at 1 Mbit/s.
const DOWNLOAD_TIME_MAX: Duration = Duration::from_secs(50);

/// Why an attempt failed.
enum AttemptError {
    /// The request was not sent, or only with a password that has been replaced since.
    NotSent(String),
    /// The request may have been sent, and no node answered it.
    Lost(String),
    /// A node returned an error with a reason.
    Refused { traits: &'static Traits, message: String, metadata: BTreeMap<String, String> },
    /// Something returned an error without a reason, and a retry would not help. `no_side_effects`: the call certainly
    /// changed nothing.
    Foreign { message: String, no_side_effects: bool },
    /// The deadline passed. `sent`: the request may have been sent.
    TimedOut { sent: bool },
}

/// The last failure, for the error that ends the call.
struct LastError {
    reason: Option<ErrorReason>,
    message: String,
}

impl Client {
    /// Retries `request` until it succeeds, a retry would be unsafe, or `deadline` has passed.
    ///
    /// SESSION_NOT_FOUND is returned only if no attempt can have had an effect.
    pub(crate) async fn exchange(&self, request: &mut dyn Request, deadline: Instant) -> Result<Bytes, Error> {
        let endpoints = &self.shared.endpoints;
        let mutates = request.mutates();
        let has_identity = request.identity().is_some_and(|identity| identity.is_some());
        let has_key = matches!(request.identity(), Some(Some(identity)) if !identity.key.is_empty());
        let mut key_deadline = None;
        let repeatable = !mutates || has_identity;
        let any_node = request.options().is_some() && self.freshness.any_node();
        let wait_until = wait(request).map(|wait| Instant::now() + wait);

        let mut delays = Backoff::new(&*self.shared.random);
        let mut redirections = 0;
        let mut maybe_applied = false;
        let mut last_error: Option<LastError> = None;
        let mut holds = Holds::default();
        let mut has_met_other_cluster = false;
        loop {
            if !maybe_applied {
                key_deadline = has_key.then(|| Instant::now() + KEY_RETRY_TIME);
            } else if key_deadline.is_some_and(|deadline| deadline <= Instant::now()) {
                return Err(final_error(maybe_applied, last_error));
            }
            let address = endpoints.pick(any_node);
            let cluster = self.shared.cluster.get();
            let failure = match self.attempt(&address, Some(&cluster), request, deadline).await {
                Ok(None) => continue,
                Ok(Some(response)) => {
                    if self.fails_if_held && mutates {
                        self.shared.has_written.store(true, Ordering::Relaxed);
                    }
                    return Ok(response);
                }
                Err(failure) => failure,
            };
            let mut pause = true;
            let is_unreachable = matches!(failure, AttemptError::NotSent(_));
            let problem = match failure {
                AttemptError::Refused { traits, message, metadata } if metadata.contains_key(OTHER_CLUSTER) => {
                    has_met_other_cluster = true;
                    endpoints.move_on(&address);
                    LastError { reason: Some(traits.reason), message: format!("{address}: {message}") }
                }
                AttemptError::NotSent(message) => {
                    endpoints.move_on(&address);
                    LastError { reason: None, message }
                }
                AttemptError::Lost(message) => {
                    maybe_applied |= mutates && !mutant!(LostAttemptMeansNothing);
                    endpoints.move_on(&address);
                    LastError { reason: None, message }
                }
                AttemptError::Refused { traits, message, metadata } if !traits.retryable => {
                    return Err(refusal(maybe_applied, traits.reason, message, metadata));
                }
                AttemptError::Refused { traits, message, metadata } if *traits == reasons::STREAM_FULL => {
                    // A request key does not record this refusal, so a lost attempt can still be applied after it.
                    if !(has_key && maybe_applied) {
                        return Err(Error::stream_full(message, metadata));
                    }
                    LastError { reason: None, message }
                }
                AttemptError::Refused { traits, message, metadata } => {
                    maybe_applied |= mutates && !traits.no_side_effects;
                    holds.note(&address, &metadata);
                    let is_impatient = self.fails_if_held && !self.shared.has_written.load(Ordering::Relaxed);
                    if is_impatient && !maybe_applied && holds.last_at(endpoints.list()) {
                        return Err(Error::Refused { reason: traits.reason, message, metadata });
                    }
                    match traits.reason {
                        ErrorReason::NotLeader => {
                            let hint = metadata.get(LEADER_ADDRESS).filter(|hint| !hint.is_empty());
                            match hint.filter(|hint| ***hint != *address) {
                                Some(hint) => {
                                    endpoints.redirect(hint);
                                    redirections += 1;
                                    pause = REDIRECTIONS_MAX < redirections;
                                }
                                None => endpoints.move_on(&address),
                            }
                        }
                        // This is the right node, and it is running.
                        ErrorReason::Overloaded | ErrorReason::DiskFull | ErrorReason::MembershipNotReady => {}
                        // Another node may be ready.
                        _ => endpoints.move_on(&address),
                    }
                    LastError { reason: Some(traits.reason), message }
                }
                AttemptError::Foreign { message, no_side_effects } => {
                    let unknown = mutates && (maybe_applied || !no_side_effects);
                    return Err(if unknown {
                        Error::OutcomeUnknown { message }
                    } else {
                        Error::Refused { reason: ErrorReason::Unspecified, message, metadata: BTreeMap::new() }
                    });
                }
                AttemptError::TimedOut { sent } => {
                    maybe_applied |= sent && mutates;
                    // The next call should not wait for this node as well.
                    endpoints.move_on(&address);
                    if sent && let Some(LastError { reason: None, message }) = &mut last_error {
                        *message = format!("{address} did not answer in time; before that: {message}");
                    }
                    return Err(final_error(maybe_applied, last_error));
                }
            };
            tracing::debug!(%address, path = request.path(), problem = problem.message, "attempt failed");
            // A redirection says less than the error before it. So does a failed connection to another site, or to an address
            // that the caller has not given. Without a majority, most connections fail, and only the other nodes name the cause.
            let lacks_leader = last_error.as_ref().is_some_and(|last| last.reason == Some(ErrorReason::NoLeader));
            let says_less = match problem.reason {
                Some(reason) => reason == ErrorReason::NotLeader,
                None if is_unreachable && (lacks_leader || has_met_other_cluster) => true,
                None => !maybe_applied && (!holds.is_empty() || self.discovers && !endpoints.list().contains(&address)),
            };
            if last_error.is_none() || !says_less {
                last_error = Some(problem);
            }

            if maybe_applied && !repeatable && !mutant!(ClientRepeatsUnsafely) {
                return Err(final_error(maybe_applied, last_error));
            }
            if mutant!(ClientRenumbers)
                && let Some(Some(identity)) = request.identity()
            {
                identity.sequence += 1_000;
            }
            if pause {
                let resume = Instant::now() + delays.next().unwrap_or_default();
                if deadline <= resume {
                    return Err(final_error(maybe_applied, last_error));
                }
                tokio::time::sleep_until(resume).await;
            }
            if let Some(until) = wait_until {
                // Deducts the time already waited.
                let left = until.saturating_duration_since(Instant::now());
                if let Some(wait) = request.wait() {
                    *wait = prost_types::Duration::try_from(left).ok();
                }
            }
        }
    }

    /// Makes one attempt at one node of any cluster, without retries. Boxed like [`Client::call_any`].
    pub(crate) fn send_once<'a>(
        &'a self,
        address: &'a Address,
        request: &'a dyn Request,
        deadline: Instant,
    ) -> BoxFuture<'a, Result<Bytes, Error>> {
        Box::pin(async move {
            let response = self.attempt(address, None, request, deadline).await;
            // Only an attempt that names a cluster must be repeated.
            response.map(Option::unwrap_or_default).map_err(|failure| match failure {
                AttemptError::NotSent(message) => Error::Unavailable { reason: None, message },
                AttemptError::Lost(message) if request.mutates() => Error::OutcomeUnknown { message },
                AttemptError::Lost(message) => Error::Unavailable { reason: None, message },
                AttemptError::Refused { traits, message, metadata } => refusal(false, traits.reason, message, metadata),
                AttemptError::Foreign { message, .. } => {
                    Error::Refused { reason: ErrorReason::Unspecified, message, metadata: BTreeMap::new() }
                }
                AttemptError::TimedOut { .. } => Error::Deadline,
            })
        })
    }

    /// Returns `None` if the node has named its cluster, and expects the request again.
    async fn attempt(
        &self,
        address: &Address,
        cluster: Option<&HeaderValue>,
        request: &dyn Request,
        deadline: Instant,
    ) -> Result<Option<Bytes>, AttemptError> {
        let connecting = tokio::time::timeout_at(deadline, self.shared.pool.get(address)).await;
        let connection = match connecting {
            Ok(Ok(connection)) => connection,
            Ok(Err(message)) => {
                self.shared.endpoints.avoid(address);
                return Err(AttemptError::NotSent(message));
            }
            Err(_) => return Err(AttemptError::TimedOut { sent: false }),
        };
        let body = request.body();
        let allows_overtime = self.deadline == DEADLINE_DEFAULT;
        let deadline = if allows_overtime { deadline + keep_alive::upload_time(body.len()) } else { deadline };
        let timeout = node_timeout(deadline.saturating_duration_since(Instant::now()));
        let authorization = self.authorization();
        let sent = grpc::send(&connection, request.path(), authorization.as_ref(), cluster, Some(timeout), body);
        let mut response = pin!(async { sent?.unary().await });
        let mut result = tokio::time::timeout_at(deadline, &mut response).await;
        while result.is_err()
            && allows_overtime
            && connection.keep_alive.is_receiving()
            && Instant::now() < deadline + DOWNLOAD_TIME_MAX
        {
            result = tokio::time::timeout(Duration::from_secs(1), &mut response).await;
        }
        match result {
            Ok(Ok((metadata, response))) => {
                if let Some(leader) = metadata.get(LEADER_METADATA).and_then(|leader| leader.to_str().ok()) {
                    self.shared.endpoints.suggest(leader);
                }
                Ok(Some(response))
            }
            Ok(Err(error)) if cluster.is_some_and(|sent| self.shared.cluster.learn(sent, &error)) => Ok(None),
            Ok(Err(error)) => {
                self.discover_from(&error);
                let failure = classify(error);
                if matches!(failure, AttemptError::NotSent(_) | AttemptError::Lost(_)) {
                    self.shared.pool.discard(address, connection.number);
                }
                if matches!(&failure, AttemptError::Refused { traits, .. } if traits.reason == ErrorReason::Unauthenticated)
                    && self.renew_password(authorization.as_ref())
                {
                    return Err(AttemptError::NotSent(PASSWORD_REPLACED.to_owned()));
                }
                Err(failure)
            }
            Err(_) => Err(AttemptError::TimedOut { sent: true }),
        }
    }

    /// Learns the members that the error of a node names.
    pub(crate) fn discover_from(&self, error: &CallError) {
        if let CallError::Status(status) = error {
            self.discover(status.metadata().as_ref());
        }
    }

    /// Assigns a number in the lane's session to a call, and opens the session if necessary.
    pub(crate) async fn begin(&self, lane: &Lane, deadline: Instant) -> Result<Ticket, Error> {
        let permit = tokio::time::timeout_at(deadline, lane.permit()).await.ok().flatten();
        let mut permit = permit.ok_or(Error::Deadline)?;
        loop {
            let session = lane.current();
            // The first caller opens the session and the others wait for it. If it fails, the next one tries.
            let opening = session.id.get_or_try_init(async || {
                let request = pb::OpenSessionRequest {};
                // Boxed, because the future of every call would otherwise be larger.
                let response = Box::pin(self.exchange(&mut *request.boxed(), deadline)).await?;
                Ok::<u64, Error>(pb::OpenSessionRequest::response(response)?.session_id)
            });
            let id = *tokio::time::timeout_at(deadline, opening).await.unwrap_or(Err(Error::Deadline))?;
            permit = match session.begin(id, permit) {
                Ok(ticket) => return Ok(ticket),
                Err(permit) => permit,
            };
            for session_id in lane.retire(&session) {
                let client = self.clone();
                tokio::spawn(async move {
                    if let Err(error) = client.close_session(session_id, deadline).await {
                        tracing::debug!(session_id, %error, "cannot close a session");
                    }
                });
            }
        }
    }

    /// Closes a session. Boxed like [`Client::call_any`].
    pub(crate) fn close_session(&self, session_id: u64, deadline: Instant) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async move {
            let request = pb::CloseSessionRequest { session_id };
            self.exchange(&mut *request.boxed(), deadline).await.map(drop)
        })
    }
}

/// The error of a call that changes nothing and is not retried.
pub(crate) fn query_error(error: CallError) -> Error {
    match classify(error) {
        AttemptError::NotSent(message) | AttemptError::Lost(message) => Error::Unavailable { reason: None, message },
        AttemptError::Refused { traits, message, .. } if traits.retryable => {
            Error::Unavailable { reason: Some(traits.reason), message }
        }
        AttemptError::Refused { traits, message, metadata } => refusal(false, traits.reason, message, metadata),
        AttemptError::Foreign { message, .. } => {
            Error::Refused { reason: ErrorReason::Unspecified, message, metadata: BTreeMap::new() }
        }
        AttemptError::TimedOut { .. } => Error::Deadline,
    }
}

/// The leader that a refusal with NOT_LEADER names.
pub(crate) fn named_leader(error: &CallError) -> Option<String> {
    let CallError::Status(status) = error else { return None };
    let mut info = status.get_details_error_info()?;
    let is_redirection =
        info.domain == reasons::DOMAIN && reasons::by_name(&info.reason)?.reason == ErrorReason::NotLeader;
    info.metadata.remove(LEADER_ADDRESS).filter(|_| is_redirection)
}

/// The error for a refusal. If an earlier attempt may have been applied, refusals by the state machine are still final,
/// since it answers a repeated call with the first outcome. A refusal that a node gives without consulting it, or
/// because the outcome has been forgotten, leaves the outcome of the earlier attempt unknown.
fn refusal(maybe_applied: bool, reason: ErrorReason, message: String, metadata: BTreeMap<String, String>) -> Error {
    let is_inconclusive = matches!(
        reason,
        ErrorReason::InvalidArgument
            | ErrorReason::LimitExceeded
            | ErrorReason::SessionNotFound
            | ErrorReason::SequenceOutOfWindow
            | ErrorReason::SequenceReused
            | ErrorReason::Unauthenticated
            | ErrorReason::PermissionDenied
    );
    if maybe_applied && is_inconclusive {
        return Error::OutcomeUnknown { message };
    }
    Error::Refused { reason, message, metadata }
}

fn final_error(maybe_applied: bool, last_error: Option<LastError>) -> Error {
    match (maybe_applied, last_error) {
        (true, Some(LastError { message, .. })) => Error::OutcomeUnknown { message },
        (true, None) => Error::OutcomeUnknown { message: "no answer within the deadline".to_owned() },
        (false, Some(LastError { reason, message })) => Error::Unavailable { reason, message },
        (false, None) => Error::Deadline,
    }
}

/// The gRPC timeout to send to the node. The client enforces the exact deadline, so the node must not cancel
/// earlier, and its timers are not exact. The timeout is in whole seconds, because HTTP/2 compresses repeated headers.
fn node_timeout(left: Duration) -> Duration {
    Duration::from_secs(left.saturating_add(Duration::from_millis(100)).as_secs().saturating_add(1))
}

/// How long the node may wait for entries.
pub(crate) fn wait(request: &mut dyn Request) -> Option<Duration> {
    (*request.wait()?).and_then(|wait| Duration::try_from(wait).ok())
}

fn classify(error: CallError) -> AttemptError {
    let status = match error {
        CallError::NotSent(message) => return AttemptError::NotSent(message),
        CallError::Lost(message) => return AttemptError::Lost(message),
        CallError::Status(status) => status,
    };
    if let Some(info) = status.get_details_error_info()
        && info.domain == reasons::DOMAIN
        && let Some(traits) = reasons::by_name(&info.reason)
    {
        let metadata = info.metadata.into_iter().collect();
        return AttemptError::Refused { traits, message: with_option_name(status.message(), &metadata), metadata };
    }
    let message = format!("{:?}: {}", status.code(), status.message());
    match status.code() {
        // These mean that the call was not executed.
        Code::InvalidArgument
        | Code::NotFound
        | Code::AlreadyExists
        | Code::PermissionDenied
        | Code::Unauthenticated
        | Code::FailedPrecondition
        | Code::Unimplemented => AttemptError::Foreign { message, no_side_effects: true },
        // The response is invalid or too large, and would be again.
        Code::OutOfRange | Code::DataLoss => AttemptError::Foreign { message, no_side_effects: false },
        _ => AttemptError::Lost(message),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_cancels_a_call_after_its_deadline() {
        for (left_ms, timeout_s) in [(0, 1), (899, 1), (900, 2), (999, 2), (1_000, 2), (1_950, 3)] {
            assert_eq!(node_timeout(Duration::from_millis(left_ms)), Duration::from_secs(timeout_s), "{left_ms} ms");
        }
    }
}
