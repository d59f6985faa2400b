//! An open HTTP/2 connection.

use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use bytes::Bytes;
use h2::client::SendRequest;
use http::Uri;
use http::uri::{Authority, InvalidUriParts, Parts, PathAndQuery, Scheme};

use super::keep_alive::KeepAlive;

/// It closes when it is dropped and its calls have ended.
pub(crate) struct Connection {
    pub(crate) send: SendRequest<Bytes>,
    pub(crate) keep_alive: Arc<KeepAlive>,
    /// Identifies this connection in its pool.
    pub(crate) number: u64,
    pub(super) scheme: Scheme,
    pub(super) authority: Authority,
}

impl Connection {
    pub(crate) fn uri(&self, path: &'static str) -> Result<Uri, InvalidUriParts> {
        let mut parts = Parts::default();
        (parts.scheme, parts.authority) = (Some(self.scheme.clone()), Some(self.authority.clone()));
        parts.path_and_query = Some(PathAndQuery::from_static(path));
        Uri::from_parts(parts)
    }

    /// Whether it accepts no more calls.
    pub(super) fn is_closed(&self) -> bool {
        matches!(self.send.clone().poll_ready(&mut Context::from_waker(Waker::noop())), Poll::Ready(Err(_)))
    }
}
