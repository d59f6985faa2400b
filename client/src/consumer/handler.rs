//! One call of a handler, and what its end means for its deliveries. A single handler is the case of one delivery.

use std::any::Any;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;

use super::delivery::{Delivery, State};
use super::failure::Failure;
use crate::SettleAction;

/// A handler without its type, so that the consumer's loop is compiled once. If it gets only one delivery, it may take its fields.
pub(super) type Handler = Arc<dyn Fn(&mut [Delivery]) -> BoxFuture<'static, Result<(), Failure>> + Send + Sync>;

/// Runs a handler within a span for each call.
#[cfg(feature = "opentelemetry")]
pub(super) fn traced(handler: Handler) -> Handler {
    use opentelemetry::context::FutureExt as _;

    use crate::trace::spans;

    Arc::new(move |deliveries| {
        let (start, entries) = (&deliveries[0].start, deliveries.iter().map(|delivery| &delivery.entry));
        let span = spans::process(&start.stream, &start.group, &entries.collect::<Vec<_>>());
        let only = (deliveries.len() == 1).then(|| deliveries[0].clone());
        let handled = {
            let _attached = span.clone().attach();
            handler(deliveries).with_context(span.clone())
        };
        Box::pin(handled.inspect(move |result| match result.clone().err().or_else(|| only?.failure()) {
            Some(Failure(SettleAction::Reject(reason))) => spans::fail(&span, "reject", reason),
            Some(Failure(SettleAction::Fail(reason) | SettleAction::FailWithDelay(reason, _))) => {
                spans::fail(&span, "retry", reason);
            }
            _ => {}
        }))
    })
}

/// What becomes of the deliveries of a call, except those whose results are stored.
pub(super) enum Verdict {
    /// Each is acknowledged, unless it has a failure of its own.
    Succeeded,
    /// All get this settlement.
    All(SettleAction),
    /// Any of them may be the cause of the failure, so the handler gets each half again.
    Split,
    /// A lost lease has prevented their batch. A node names only the first one, so they all go back to the group.
    Return,
}

impl Verdict {
    /// Ends the call for one of its deliveries, and returns its settlement. `None`: it must be handled again.
    pub(super) fn settlement(&self, delivery: &mut Delivery) -> Option<SettleAction> {
        let (failure, state) = (delivery.end_call(), &delivery.state);
        match (self, failure) {
            _ if state.is_stored() => Some(SettleAction::Ack),
            (Self::Succeeded, None) => Some(SettleAction::Ack),
            (Self::Succeeded, Some(Failure(SettleAction::Fail(_)))) if state.lacks_room.load(Ordering::SeqCst) => {
                Some(SettleAction::Release)
            }
            (Self::Succeeded, Some(failure)) => Some(failure.0),
            (Self::All(action), _) => Some(action.clone()),
            (Self::Split | Self::Return, _) => {
                state.is_refused.store(false, Ordering::SeqCst);
                state.lacks_room.store(false, Ordering::SeqCst);
                None
            }
        }
    }
}

/// Runs the handler.
pub(super) async fn handle(handler: Handler, deliveries: &mut [Delivery], timeout: Option<Duration>) -> Verdict {
    let limited = async {
        let Some(timeout) = timeout else { return handler(deliveries).await };
        let result = tokio::time::timeout(timeout, handler(deliveries)).await;
        result.unwrap_or_else(|_| Err(Failure::retry(format_args!("timed out after {timeout:?}"))))
    };
    let ended = AssertUnwindSafe(limited).catch_unwind().await;
    let open = || deliveries.iter().filter(|delivery| !delivery.state.is_stored());
    let ended = match ended {
        Ok(Ok(())) => Ok(open().find_map(Delivery::ignored_failure).map_or(Ok(()), Err)),
        failed => failed,
    };
    let any = |flag: fn(&State) -> &AtomicBool| open().any(|delivery| flag(&delivery.state).load(Ordering::SeqCst));
    // One entry may have caused the refusal of a batch, so what the handler makes of it must not apply to all.
    let is_refused =
        |delivery: &Delivery| delivery.state.is_refused.load(Ordering::SeqCst) && delivery.failure().is_none();
    let has_several = 1 < deliveries.len();
    match ended {
        _ if any(|state| &state.is_gone) && has_several => Verdict::Return,
        _ if any(|state| &state.is_gone) => Verdict::All(SettleAction::Release),
        _ if has_several && open().any(is_refused) => Verdict::Split,
        Ok(Ok(())) => Verdict::Succeeded,
        Ok(Err(Failure(SettleAction::Fail(_)))) if any(|state| &state.lacks_room) => {
            Verdict::All(SettleAction::Release)
        }
        Ok(Err(Failure(SettleAction::Fail(_) | SettleAction::Reject(_)))) | Err(_) if has_several => Verdict::Split,
        Ok(Err(failure)) => Verdict::All(failure.0),
        Err(panic) => Verdict::All(Failure::retry(format_args!("panicked: {}", panic_message(&*panic))).0),
    }
}

fn panic_message(panic: &(dyn Any + Send)) -> &str {
    let formatted = panic.downcast_ref::<String>().map(String::as_str);
    formatted.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("no message")
}
