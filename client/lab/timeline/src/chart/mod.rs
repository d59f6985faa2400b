//! The layout of the chart: rows on a common time axis. All positions are in the units of the SVG image.

mod graphs;
mod lanes;

use crate::Timeline;
use crate::words::{clip, instant};

/// The width of the time axis, which begins at 0. The names of the rows are to its left.
pub(crate) const WIDTH: u64 = 1000;
/// An estimate for the labels, since the font is not known.
const CHAR_WIDTH: f64 = 6.2;
const TICKS_MAX: u64 = 14;
/// The number of streams, of groups and of calls that get a row.
pub(crate) const ROWS_MAX: usize = 4;

#[derive(Default)]
pub(crate) struct Chart {
    duration_ms: u64,
    pub height: u64,
    pub rows: Vec<Row>,
    /// Positions on the time axis, with their labels.
    pub ticks: Vec<(u64, String)>,
    /// A path of height 1 that covers the periods with faults.
    pub shade: String,
    /// The position and the label of the first violation.
    pub violation: Option<(u64, String)>,
}

/// The positions within a row count from its top.
#[derive(Default)]
pub(crate) struct Row {
    pub y: u64,
    height: u64,
    pub name: String,
    pub tooltip: String,
    pub is_heading: bool,
    /// Classes with their meanings.
    pub legend: Vec<(&'static str, &'static str)>,
    pub bars: Vec<Bar>,
    pub paths: Vec<(&'static str, String)>,
    /// Horizontal lines with their values.
    pub levels: Vec<(u64, String)>,
}

#[derive(Default)]
pub(crate) struct Bar {
    pub class: &'static str,
    pub x: u64,
    pub y: u64,
    pub width: u64,
    pub height: u64,
    pub tooltip: String,
    pub label: String,
    pub label_x: u64,
    pub label_y: u64,
}

impl Chart {
    pub(crate) fn of(run: &Timeline) -> Self {
        let mut chart = Self { duration_ms: run.duration_ms.max(1), ..Self::default() };
        let step_ms = round_up(chart.duration_ms.div_ceil(TICKS_MAX));
        let times = (0..=chart.duration_ms / step_ms).map(|tick| tick * step_ms);
        chart.ticks = times.map(|ms| (chart.x(ms), format!("{} s", ms as f64 / 1000.0))).collect();
        chart.add_phases(run);
        chart.add_faults(run);
        if let Some(program) = &run.program {
            chart.add_program(program);
        }
        chart.add_nodes(run);
        chart.add_traffic(&run.calls);
        if let Some((_, failure)) = run.failures().first() {
            chart.add_operations(&run.involved(failure));
            chart.violation = Some(match failure.at_ms {
                Some(ms) => (chart.x(ms), format!("first violation at {}", instant(ms))),
                None => (WIDTH, "violation found at the end".to_owned()),
            });
        }
        chart
    }

    fn x(&self, ms: u64) -> u64 {
        ms.min(self.duration_ms) * WIDTH / self.duration_ms
    }

    /// A bar that is visible however short its period is.
    fn bar(&self, class: &'static str, start_ms: u64, end_ms: u64, text: &str) -> Bar {
        let x = self.x(start_ms);
        let width = self.x(end_ms).saturating_sub(x).max(2);
        let tooltip =
            format!("{}: {} to {}", clip(text, 200), instant(start_ms), instant(end_ms.min(self.duration_ms)));
        Bar { class, x, width, height: 20, tooltip, label_x: x + 4, label_y: 14, ..Bar::default() }
    }

    fn add(&mut self, name: &str, row: Row) {
        let y = self.height;
        self.height += row.height;
        self.rows.push(Row { y, name: clip(name, 20), tooltip: clip(name, 200), ..row });
    }

    /// Each entry of the legend is shown once.
    fn add_heading(&mut self, name: &str, entries: impl IntoIterator<Item = (&'static str, &'static str)>) {
        let mut legend = Vec::new();
        for entry in entries {
            if !legend.contains(&entry) {
                legend.push(entry);
            }
        }
        self.height += 6;
        self.add(name, Row { height: 24, is_heading: true, legend, ..Row::default() });
    }
}

impl Bar {
    /// Writes the first of these labels that fits into the bar.
    fn labelled(self, labels: impl IntoIterator<Item = String>) -> Self {
        Self { label: labels.into_iter().find(|label| text_width(label) + 6 <= self.width).unwrap_or_default(), ..self }
    }
}

fn text_width(text: &str) -> u64 {
    (text.chars().count() as f64 * CHAR_WIDTH) as u64
}

/// The first of 1, 2, 5, 10, 20, ... that is at least `value`.
fn round_up(value: u64) -> u64 {
    let power = 10_u64.pow(value.max(1).ilog10());
    [1, 2, 5, 10].into_iter().map(|factor| power.saturating_mul(factor)).find(|it| value <= *it).unwrap_or(value)
}
