//! Counts a call for its connection and its user.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use http::HeaderMap;
use http_body::{Frame, SizeHint};
use millstream_node_access::{Caller, ClientConnection, Meter};
use tokio::time::Instant;
use tonic::Status;
use tonic::body::Body;

use super::errors::{ApiError, Result};

/// The calls that may wait for entries. One connection can have thousands, and all users share the node's room for them.
const WAITING_METHODS: [&str; 3] = ["/Consume", "/Read", "/ReadGroup"];
/// A user may have as many of them as connections, but at least this many.
const WAITING_CALLS_MIN: u64 = 100;

/// A call in progress. Its connection is not idle until this is dropped.
pub(super) struct MeteredCall {
    pub(super) meter: Meter,
    /// It counts among the waiting calls of its user.
    is_waiting: bool,
}

impl MeteredCall {
    /// Fails, and closes the connection, if the user may not have it. Also fails if the user has too many waiting calls.
    pub(super) fn begin(connection: &Arc<ClientConnection>, caller: &Caller, path: &str) -> Result<Self> {
        let meter = connection.log_in(caller).inspect_err(|_| connection.close()).map_err(ApiError::no_room)?;
        connection.begin_work();
        meter.count_call();
        let mut call = Self { meter, is_waiting: false };
        if let Some(connections_max) = caller.account.limits().max_connections
            && WAITING_METHODS.iter().any(|method| path.ends_with(method))
        {
            call.is_waiting = true;
            let max = connections_max.max(WAITING_CALLS_MIN);
            if max <= call.meter.usage().waiting_calls.fetch_add(1, Ordering::Relaxed) {
                call.meter.count_error();
                return Err(ApiError::too_many_waiting_calls(caller.name(), max));
            }
        }
        Ok(call)
    }

    /// Counts an error if these headers or trailers have one.
    pub(super) fn count_status(&self, headers: &HeaderMap) {
        if headers.get(Status::GRPC_STATUS).is_some_and(|code| code != "0") {
            self.meter.count_error();
        }
    }

    /// Passes the size of each part of a streaming body to `count`. The call lasts as long as the body.
    pub(super) fn body(self: Arc<Self>, body: Body, count: fn(&Meter, usize)) -> Body {
        Body::new(MeteredBody { body, call: self, count })
    }
}

impl Drop for MeteredCall {
    fn drop(&mut self) {
        if self.is_waiting {
            self.meter.usage().waiting_calls.fetch_sub(1, Ordering::Relaxed);
        }
        self.meter.connection.end_work(Instant::now());
    }
}

struct MeteredBody {
    body: Body,
    call: Arc<MeteredCall>,
    count: fn(&Meter, usize),
}

impl http_body::Body for MeteredBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<std::result::Result<Frame<Bytes>, Status>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(cx));
        if let Some(Ok(frame)) = &frame {
            if let Some(data) = frame.data_ref() {
                (self.count)(&self.call.meter, data.len());
            } else if let Some(trailers) = frame.trailers_ref() {
                self.call.count_status(trailers);
            }
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
