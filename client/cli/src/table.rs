//! Tables as lines of text. Widths are columns of a terminal, of which a wide character takes two.

use millstream_text::escape;
use serde_json::Value;
use unicode_width::UnicodeWidthStr;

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

    /// Makes the table at most `width` wide, as far as possible. It shortens the first `names` columns and omits the last
    /// ones, but keeps two beside the names.
    pub(crate) fn fit(mut self, width: usize, names: usize) -> Self {
        // Names get this much before another column is omitted.
        const NAME_WIDTH: usize = 16;
        const NAME_WIDTH_MIN: usize = 4;
        let total = |columns: &[Column], name_width: usize| {
            let width_of = |(index, column): (usize, &Column)| {
                GAP + if index < names { column.width.min(name_width) } else { column.width }
            };
            columns.iter().enumerate().map(width_of).sum::<usize>().saturating_sub(GAP)
        };
        while names + 2 < self.columns.len() && width < total(&self.columns, NAME_WIDTH) {
            self.columns.pop();
        }
        let fitting = (NAME_WIDTH_MIN..=width).rev().find(|name_width| total(&self.columns, *name_width) <= width);
        for column in self.columns.iter_mut().take(names) {
            column.width = column.width.min(fitting.unwrap_or(NAME_WIDTH_MIN));
            column.cells.iter_mut().for_each(|cell| shorten(cell, column.width));
        }
        self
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

/// Replaces the end of a cell that is wider than `width` with an ellipsis.
fn shorten(cell: &mut String, width: usize) {
    if width < cell.width() {
        let ends = cell.char_indices().map(|(index, _)| index);
        let end = ends.take_while(|end| cell[..*end].width() < width).last().unwrap_or(0);
        cell.replace_range(end.., "…");
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_narrow_table_shortens_names_and_omits_columns() {
        let row = |width| {
            let cells = [json!("注文".repeat(5)), json!(1), json!(2), json!(3)];
            Table::of_values(["n", "a", "b", "c"], vec![cells]).fit(width, 1).lines().last().expect("a row")
        };
        assert_eq!(row(29), "注文注文注文注文注文  1  2  3");
        assert_eq!(row(25), "注文注文注文注…   1  2  3");
        assert_eq!(row(23), "注文注文注文注文…  1  2");
        assert_eq!(row(0), "注…   1  2");
    }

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
