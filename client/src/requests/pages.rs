//! Paged lists as one stream.

use std::collections::VecDeque;
use std::future::Future;

use futures_util::Stream;

use crate::Error;

/// The items of all pages. Each page is fetched when the previous one has been consumed. `fetch` returns a page and the
/// query for the next, `None` after the last. The stream ends after the first error.
pub(crate) fn items<Q, T, F>(first: Q, fetch: impl Fn(Q) -> F + Send) -> impl Stream<Item = Result<T, Error>> + Send
where
    Q: Send,
    T: Send,
    F: Future<Output = Result<(Vec<T>, Option<Q>), Error>> + Send,
{
    let state = (Some(first), VecDeque::new(), fetch);
    futures_util::stream::try_unfold(state, |(mut next, mut page, fetch)| async move {
        loop {
            if let Some(item) = page.pop_front() {
                return Ok(Some((item, (next, page, fetch))));
            }
            let Some(query) = next.take() else { return Ok(None) };
            let (items, following) = fetch(query).await?;
            (page, next) = (items.into(), following);
        }
    })
}
