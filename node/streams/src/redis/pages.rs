//! Pages of lists: pending entries, groups and consumers.
//!
//! A query returns at most [`COUNT_MAX`] rows, and looks at a limited number of others. Redis returns all rows, so several
//! queries are made, each for the rows after those of the one before.

use crate::commands::{Answer, Query};
use crate::limits::{COUNT_MAX, REPLY_ELEMENT_BYTES, REPLY_ENTRY_BYTES};
use crate::queries::PendingQuery;
use crate::types::names::ConsumerName;

/// What a group or a consumer counts in the limit of a reply besides its name: up to six numbers with their labels.
const ROW_BYTES: usize = 12 * REPLY_ELEMENT_BYTES as usize;

/// The query for the first page.
pub fn first(mut query: Query) -> Query {
    if let Query::Pending(PendingQuery { count, .. }) | Query::Groups { count, .. } | Query::Consumers { count, .. } =
        &mut query
    {
        *count = COUNT_MAX.min(*count);
    }
    query
}

/// The query for the rows after a page; `None`: there are none.
pub fn rest(query: &Query, answer: &Answer) -> Option<Query> {
    let left = |count: u32, rows: usize| {
        let left = count.saturating_sub(u32::try_from(rows).unwrap_or(u32::MAX));
        (0 < left).then_some(left)
    };
    let is_full = |rows: usize| COUNT_MAX as usize <= rows;
    Some(match (query, answer) {
        (Query::Pending(query), Answer::Pending(page)) => {
            let count = left(query.count, page.entries.len())?;
            let last = page.entries.last().filter(|_| is_full(page.entries.len()));
            let start = page.next.or_else(|| last?.id.next())?;
            Query::Pending(PendingQuery { start, count, ..query.clone() })
        }
        (Query::Groups { stream, count, .. }, Answer::Groups { groups, more }) => {
            let after = groups.last().filter(|_| *more || is_full(groups.len()))?.group.clone();
            Query::Groups { stream: stream.clone(), after: Some(after), count: left(*count, groups.len())? }
        }
        (Query::Consumers { stream, group, count, .. }, Answer::Consumers { consumers, more }) => {
            let after = consumers.last().filter(|_| *more || is_full(consumers.len()))?.consumer.clone();
            let count = left(*count, consumers.len())?;
            Query::Consumers { stream: stream.clone(), group: group.clone(), after: Some(after), count }
        }
        _ => return None,
    })
}

/// Adds the rows of the next page; returns their [`row_bytes`].
pub fn extend(answer: &mut Answer, next: Answer) -> usize {
    let bytes = row_bytes(&next);
    match (answer, next) {
        (Answer::Pending(all), Answer::Pending(page)) => {
            all.entries.extend(page.entries);
            all.next = page.next;
        }
        (Answer::Groups { groups: all, more: is_more }, Answer::Groups { groups, more }) => {
            all.extend(groups);
            *is_more = more;
        }
        (Answer::Consumers { consumers: all, more: is_more }, Answer::Consumers { consumers, more }) => {
            all.extend(consumers);
            *is_more = more;
        }
        _ => {}
    }
    bytes
}

/// What the rows of a page count in the limit of a reply, in bytes.
pub fn row_bytes(page: &Answer) -> usize {
    let owner_bytes = |owner: &Option<ConsumerName>| owner.as_ref().map_or(0, |name| name.as_str().len());
    match page {
        Answer::Pending(page) => {
            page.entries.iter().map(|row| REPLY_ENTRY_BYTES as usize + owner_bytes(&row.consumer)).sum()
        }
        Answer::Groups { groups, .. } => groups.iter().map(|row| ROW_BYTES + row.group.as_str().len()).sum(),
        Answer::Consumers { consumers, .. } => {
            consumers.iter().map(|row| ROW_BYTES + row.consumer.as_str().len()).sum()
        }
        _ => 0,
    }
}
