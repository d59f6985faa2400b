//! Calls whose response is a stream in which the node sends a message at least every second.

use std::time::Duration;

use prost::Message;
use tokio::time::Instant;

use super::backoff::Backoff;
use super::retry::query_error;
use crate::transport::endpoints::Address;
use crate::transport::grpc::{self, Messages};
use crate::{Client, Error, ErrorReason};

const SILENCE_MAX: Duration = Duration::from_secs(15);

impl Client {
    /// Makes attempts at one node after the other while they are unavailable, until the deadline. A repetition must be harmless.
    pub(crate) async fn at_any_node<T, F: Future<Output = Result<T, Error>>>(
        &self,
        attempt: impl Fn(Address) -> F,
    ) -> Result<T, Error> {
        let deadline = Instant::now() + self.deadline;
        let mut delays = Backoff::new(&*self.shared.random);
        // This says more than the failed connections to the nodes that are down.
        let mut no_leader = None;
        loop {
            let address = self.shared.endpoints.pick(true);
            let error = match attempt(address.clone()).await {
                Err(error @ (Error::Unavailable { .. } | Error::Deadline)) => error,
                result => return result,
            };
            if let Some(reason) = error.reason() {
                no_leader = (reason == ErrorReason::NoLeader).then(|| error.clone());
            }
            self.shared.endpoints.move_on(&address);
            let resume = Instant::now() + delays.next().unwrap_or_default();
            if deadline <= resume {
                return Err(no_leader.unwrap_or(error));
            }
            tokio::time::sleep_until(resume).await;
        }
    }

    pub(crate) async fn open_stream(
        &self,
        address: &Address,
        path: &'static str,
        body: Vec<u8>,
    ) -> Result<Messages, Error> {
        let connection = tokio::time::timeout(self.deadline, self.shared.pool.get(address)).await;
        let connection =
            connection.map_err(|_| Error::Deadline)?.map_err(|message| Error::Unavailable { reason: None, message })?;
        let authorization = self.authorization();
        let response = loop {
            let cluster = self.shared.cluster.get();
            let sent = grpc::send(&connection, path, authorization.as_ref(), Some(&cluster), None, body.clone());
            let response = tokio::time::timeout(SILENCE_MAX, sent.map_err(query_error)?.response()).await;
            match response.map_err(|_| Error::Deadline)? {
                Err(error) if self.shared.cluster.learn(&cluster, &error) => {}
                response => break response,
            }
        };
        let (metadata, messages) = response
            .inspect_err(|error| self.discover_from(error))
            .map_err(|error| self.retry_if_renewed(authorization.as_ref(), query_error(error)))?;
        self.discover(&metadata);
        Ok(messages)
    }
}

/// `None` at the end of the stream.
pub(crate) async fn next_message<M: Message + Default>(messages: &mut Messages) -> Result<Option<M>, Error> {
    let message = tokio::time::timeout(SILENCE_MAX, messages.next()).await.map_err(|_| Error::Deadline)?;
    message.map_err(query_error)?.map(M::decode).transpose().map_err(|error| invalid(&error.to_string()))
}

/// The error for a response that cannot be used.
pub(crate) fn invalid(problem: &str) -> Error {
    Error::Unavailable { reason: None, message: problem.to_owned() }
}
