//! The stream on which the leader asks a follower for its vote, to confirm a read without a round of heartbeats.
//!
//! A unary call costs several times as much as a message on an open stream. So each channel keeps one stream open. A call
//! takes the stream and returns it only after the answer, so an answer can never be taken for that of a later request.

use millstream_proto::internal::v1 as pb;
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::{Response, Status, Streaming};

/// The open stream of a channel, while no call uses it.
#[derive(Default)]
pub(super) struct IdleStream(Mutex<Option<OpenStream>>);

struct OpenStream {
    requests: mpsc::UnboundedSender<pb::ConfirmRequest>,
    responses: Streaming<pb::ConfirmResponse>,
}

impl IdleStream {
    /// Sends a request and waits for its response. `open` starts a stream if none is idle.
    pub(super) async fn call<F: Future<Output = Result<Response<Streaming<pb::ConfirmResponse>>, Status>>>(
        &self,
        request: pb::ConfirmRequest,
        open: impl FnOnce(UnboundedReceiverStream<pb::ConfirmRequest>) -> F,
    ) -> Result<Response<pb::ConfirmResponse>, Status> {
        let closed = || Status::aborted("the stream for confirmations has ended");
        let idle = self.0.lock().take();
        let mut stream = match idle.filter(|stream| !stream.requests.is_closed()) {
            Some(stream) => {
                stream.requests.send(request).map_err(|_| closed())?;
                stream
            }
            None => {
                let (requests, queue) = mpsc::unbounded_channel();
                requests.send(request).map_err(|_| closed())?;
                let responses = Box::pin(open(UnboundedReceiverStream::new(queue))).await?.into_inner();
                OpenStream { requests, responses }
            }
        };
        let response = stream.responses.message().await?.ok_or_else(closed)?;
        *self.0.lock() = Some(stream);
        Ok(Response::new(response))
    }
}
