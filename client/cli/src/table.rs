//! Tables as lines of text. Widths are columns of a terminal, of which a wide character takes two.

use serde_json::Value;
use unicode_width::UnicodeWidthStr;

use crate::escape;

/// Columns between two cells.
const GAP: usize = 2;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Align {
    Left,
    Right,
}

#[derive(Debug)]
struct Column {
    align: Align,
    width: usize,
    /// The title, then a cell for each row. All are escaped.
    cells: Vec<String>,
}

#[derive(Debug)]
pub(crate) struct Table {
    columns: Vec<Column>,
}

impl Table {
    /// A table with these titles. Each row has a cell for each title; the cells are escaped here.
    pub(crate) fn new<R: IntoIterator<Item = String>>(
        titles: impl IntoIterator<Item = (impl Into<String>, Align)>,
        rows: impl IntoIterator<Item = R>,
    ) -> Self {
        let columns = titles.into_iter().map(|(title, align)| Column { align, width: 0, cells: vec![title.into()] });
        let mut columns: Vec<Column> = columns.collect();
        for row in rows {
            for (column, cell) in columns.iter_mut().zip(row) {
                column.cells.push(escape::line(&cell).into_owned());
            }
        }
        for column in &mut columns {
            column.width = column.cells.iter().map(|cell| cell.width()).max().unwrap_or(0);
        }
        Self { columns }
    }

    /// A table of JSON values under their keys. Columns without strings are aligned to the right.
    pub(crate) fn of_values<const N: usize>(keys: [&str; N], rows: Vec<[Value; N]>) -> Self {
        let align =
            |column: usize| if rows.iter().any(|row| row[column].is_string()) { Align::Left } else { Align::Right };
        let titles: [_; N] = std::array::from_fn(|column| (keys[column].replace('_', " "), align(column)));
        let cell = |value| match value {
            Value::String(text) => text,
            Value::Null => "-".to_owned(),
            value => value.to_string(),
        };
        Self::new(titles, rows.into_iter().map(|row| row.map(cell)))
    }

    /// The titles, then a line for each row.
    pub(crate) fn lines(&self) -> impl Iterator<Item = String> {
        let height = self.columns.first().map_or(0, |column| column.cells.len());
        (0..height).map(|row| {
            let mut line = String::new();
            for Column { align, width, cells } in &self.columns {
                let cell = &cells[row];
                let padding = width.saturating_sub(cell.width());
                let before = if *align == Align::Right { padding } else { 0 };
                line.extend([" ".repeat(before).as_str(), cell, " ".repeat(padding - before + GAP).as_str()]);
            }
            line.trim_end().to_owned()
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn wide_and_escaped_characters_keep_the_columns() {
        let rows = ["注文書", "e\u{301}", "a\nb"].map(|name| [json!(name), json!(7), json!(null)]);
        let lines: Vec<String> = Table::of_values(["name", "the_lag", "x"], rows.to_vec()).lines().collect();
        assert_eq!(
            lines,
            ["name    the lag  x", "注文書        7  -", "e\u{301}             7  -", "a\\nb          7  -"]
        );
    }
}
