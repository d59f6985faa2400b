//! A list that the server sorts as a whole: its order and its page in the address, and the links that change them.

use millstream_node_admin::Rows;

use super::ROWS;
use crate::failure::{Failure, Result};
use crate::parameters::Parameters;
use crate::text;

/// A node keeps all rows up to the wanted page in memory, so only this many can be reached in one order.
const REACHABLE_ROWS_MAX: usize = 10_000;
const PAGES_MAX: usize = REACHABLE_ROWS_MAX / ROWS;
/// The parameters that say which rows a list has.
const FILTER: [&str; 4] = ["stream", "streams", "groups", "show"];

pub(super) struct Column<Key> {
    pub(super) key: Key,
    /// Its name in the address.
    pub(super) name: &'static str,
    pub(super) label: &'static str,
    pub(super) kind: Kind,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// It is first sorted from A to Z. For the other kinds, the largest or the worst are the interesting ones.
    Name,
    Condition,
    Number,
}

pub(super) struct SortedList<'a, Key: 'static> {
    pub(super) path: &'static str,
    pub(super) parameters: &'a Parameters,
    columns: &'static [Column<Key>],
    pub(super) rows: Rows<Key>,
}

/// The head of a column.
pub(super) struct Head {
    pub(super) label: &'static str,
    pub(super) is_number: bool,
    pub(super) link: String,
    /// The value of `aria-sort`; `None` unless the list is sorted by this column.
    pub(super) direction: Option<&'static str>,
}

/// The line below a list.
pub(super) struct Pager {
    pub(super) summary: String,
    pub(super) previous: Option<String>,
    pub(super) next: Option<String>,
}

impl<'a, Key: Copy + PartialEq> SortedList<'a, Key> {
    /// `default` is the column for an address that names none.
    pub(super) fn new(
        path: &'static str,
        parameters: &'a Parameters,
        columns: &'static [Column<Key>],
        default: Key,
    ) -> Result<Self> {
        let column = match parameters.get("sort") {
            Some(name) => columns.iter().find(|column| column.name == name),
            None => columns.iter().find(|column| column.key == default),
        };
        let column = column.ok_or_else(|| Failure::invalid("The list cannot be sorted by this column."))?;
        let is_descending = match parameters.get("order") {
            Some(order) => order == "down",
            None => column.kind != Kind::Name,
        };
        let page = parameters.number("page", "The page")?.unwrap_or(1);
        let page = usize::try_from(page).ok().filter(|page| (1..=PAGES_MAX).contains(page));
        let page = page.ok_or_else(|| Failure::invalid(format!("The page must be a number from 1 to {PAGES_MAX}.")))?;
        let rows = Rows { column: column.key, is_descending, skipped: (page - 1) * ROWS, count: ROWS };
        Ok(Self { path, parameters, columns, rows })
    }

    pub(super) fn heads(&self) -> Vec<Head> {
        let head = |column: &Column<Key>| {
            let is_sorted = column.key == self.rows.column;
            let will_descend = if is_sorted { !self.rows.is_descending } else { column.kind != Kind::Name };
            let order = if will_descend { "down" } else { "up" };
            Head {
                label: column.label,
                is_number: column.kind == Kind::Number,
                link: self.parameters.link(self.path, &FILTER, &[("sort", column.name), ("order", order)]),
                direction: is_sorted.then_some(if self.rows.is_descending { "descending" } else { "ascending" }),
            }
        };
        self.columns.iter().map(head).collect()
    }

    /// `total` is the number of rows on all pages, and `age_ms` the time since they were read.
    pub(super) fn pager(&self, total: u64, age_ms: u64) -> Pager {
        let (first, end) = (self.rows.skipped as u64 + 1, (self.rows.skipped + ROWS) as u64);
        let page = self.rows.skipped / ROWS + 1;
        let mut summary = if first <= total {
            format!("{} to {} of {}", text::number(first), text::number(end.min(total)), text::number(total))
        } else {
            format!("The list has only {}", text::counted(total, "row", "rows"))
        };
        if 2_000 <= age_ms {
            summary += &format!(", as of {}", text::ago(age_ms));
        }
        if end < total && page == PAGES_MAX {
            summary += ". To see the others, filter the list or reverse its order.";
        }
        // The list may have shrunk.
        let last_page = usize::try_from(total).unwrap_or(usize::MAX).div_ceil(ROWS).max(1);
        Pager {
            summary,
            previous: (1 < page).then(|| self.page_link(last_page.min(page - 1))),
            next: (end < total && page < PAGES_MAX).then(|| self.page_link(page + 1)),
        }
    }

    fn page_link(&self, page: usize) -> String {
        let kept = [FILTER.as_slice(), &["sort", "order"]].concat();
        self.parameters.link(self.path, &kept, &[("page", &page.to_string())])
    }
}
