//! Selects one page of a sorted list, from rows that arrive in steps. It keeps only the rows up to the end of that page.

use std::cmp::Ordering;

/// The order of a list, and the wanted part of it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rows<Column> {
    pub column: Column,
    pub is_descending: bool,
    /// The rows before the page. The memory for a list grows with this number, so the caller must limit it.
    pub skipped: usize,
    pub count: usize,
}

/// A column by which rows can be sorted.
pub(super) trait Compare<Row>: Copy {
    fn compare(self, left: &Row, right: &Row) -> Ordering;
}

/// The first rows of those that were added. Equal rows stay in the order of their arrival.
pub(super) struct FirstRows<Column, Row> {
    wanted: Rows<Column>,
    kept: Vec<Row>,
}

impl<Column: Compare<Row>, Row> FirstRows<Column, Row> {
    pub(super) fn new(wanted: Rows<Column>) -> Self {
        Self { wanted, kept: Vec::new() }
    }

    pub(super) fn add(&mut self, mut rows: Vec<Row>) {
        let Rows { column, is_descending, skipped, count } = self.wanted;
        let compare = |left: &Row, right: &Row| {
            if is_descending { column.compare(right, left) } else { column.compare(left, right) }
        };
        let kept_max = skipped.saturating_add(count);
        if self.kept.len() == kept_max
            && let Some(last) = self.kept.last()
        {
            rows.retain(|row| compare(row, last).is_lt());
        }
        self.kept.extend(rows);
        self.kept.sort_by(compare);
        self.kept.truncate(kept_max);
    }

    pub(super) fn into_page(mut self) -> Vec<Row> {
        self.kept.split_off(self.wanted.skipped.min(self.kept.len()))
    }
}

/// Returns true if the bytes of a name contain the text, or its text form does. They differ for a key in another database.
pub(super) fn name_contains(bytes: &[u8], text_form: &str, text: &str) -> bool {
    text_form.contains(text) || bytes != text_form.as_bytes() && String::from_utf8_lossy(bytes).contains(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Clone, Copy)]
    struct Tens;

    impl Compare<u32> for Tens {
        fn compare(self, left: &u32, right: &u32) -> Ordering {
            (left / 10).cmp(&(right / 10))
        }
    }

    #[test]
    fn a_page_has_the_rows_of_all_steps_and_equal_rows_keep_their_order() {
        let page = |is_descending, skipped| {
            let mut first = FirstRows::new(Rows { column: Tens, is_descending, skipped, count: 2 });
            for step in [vec![21, 11, 31], vec![22, 1], vec![], vec![32, 12]] {
                first.add(step);
            }
            first.into_page()
        };
        assert_eq!(
            [page(false, 0), page(false, 2), page(true, 0), page(true, 2)],
            [[1, 11], [12, 21], [31, 32], [21, 22]]
        );
        assert_eq!([page(false, 6), page(false, 8)], [vec![32], vec![]]);
    }
}
