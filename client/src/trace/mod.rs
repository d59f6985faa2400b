//! Traces from a producer to the handlers of its entries. Without the feature `opentelemetry`, these functions do nothing.

#[cfg(feature = "opentelemetry")]
pub(crate) mod spans;

use millstream_proto::v1 as pb;
use millstream_proto::v1::batch_operation::Operation;

use crate::{Client, Error, Rpc};

/// A request that can add entries.
#[cfg_attr(not(feature = "opentelemetry"), allow(dead_code))]
pub(crate) trait HasEntries {
    /// The stream and the fields of each entry that may get a trace context. That excludes those whose idempotency key is derived from
    /// their fields.
    fn entries(&mut self) -> Vec<(&str, &mut Vec<pb::Field>)>;
}

impl HasEntries for pb::AppendRequest {
    fn entries(&mut self) -> Vec<(&str, &mut Vec<pb::Field>)> {
        match self.idempotency.as_ref().and_then(|it| it.key_choice.as_ref()) {
            Some(pb::idempotency::KeyChoice::FromFields(_)) => Vec::new(),
            _ => vec![(&self.stream, &mut self.fields)],
        }
    }
}

impl HasEntries for pb::ScheduleRequest {
    fn entries(&mut self) -> Vec<(&str, &mut Vec<pb::Field>)> {
        match self.idempotency.as_ref().and_then(|it| it.key_choice.as_ref()) {
            Some(pb::schedule_idempotency::KeyChoice::FromFields(_)) => Vec::new(),
            _ => vec![(&self.stream, &mut self.fields)],
        }
    }
}

impl HasEntries for pb::BatchRequest {
    fn entries(&mut self) -> Vec<(&str, &mut Vec<pb::Field>)> {
        let entries = self.operations.iter_mut().flat_map(|it| match &mut it.operation {
            Some(Operation::Append(append)) => append.entries(),
            Some(Operation::Schedule(schedule)) => schedule.entries(),
            _ => Vec::new(),
        });
        entries.collect()
    }
}

impl Client {
    /// [`Client::call`] within a span, if this handle has tracing.
    pub(crate) async fn call_traced<R: Rpc + HasEntries>(&self, request: R) -> Result<R::Response, Error> {
        self.traced(request, |request| self.call(request)).await
    }

    /// The same with another way to make the call.
    pub(crate) async fn traced<R: HasEntries, T, F: Future<Output = Result<T, Error>>>(
        &self,
        request: R,
        call: impl FnOnce(R) -> F,
    ) -> Result<T, Error> {
        #[cfg(feature = "opentelemetry")]
        if self.has_tracing {
            let mut request = request;
            let span = spans::produce("send", &mut request);
            let result = call(request).await;
            if let (Some(span), Err(error)) = (span, &result) {
                spans::fail(&span, error.reason().map_or("_OTHER", |reason| reason.as_str_name()), error.to_string());
            }
            return result;
        }
        call(request).await
    }
}
