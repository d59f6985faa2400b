//! The rows that show the clients' calls: appends, latencies and errors.

use millstream_text::number::grouped;
use millstream_workload::history::Call;

use super::{Chart, Row, round_up};
use crate::traffic::Traffic;
use crate::words::length;

const BUCKETS_MAX: u64 = 334;
/// Shorter periods have too few calls for a rate.
const BUCKET_MS_MIN: u64 = 100;
const HEIGHT: u64 = 52;

/// A bucket with its place on the time axis.
struct Column {
    right: u64,
    length_ms: u64,
    traffic: Traffic,
}

/// A class of the style sheet, and the value that is drawn with it.
type Series = (&'static str, fn(&Traffic) -> u64);

impl Chart {
    pub(super) fn add_traffic(&mut self, calls: &[Call]) {
        let width_ms = round_up(self.duration_ms.div_ceil(BUCKETS_MAX).max(BUCKET_MS_MIN));
        let count = (self.duration_ms / width_ms).max(1);
        let columns = (0..).zip(Traffic::buckets(calls, width_ms, count as usize)).map(|(place, traffic)| {
            let from = place * width_ms;
            let to = if place + 1 == count { self.duration_ms } else { from + width_ms };
            Column { right: self.x(to), length_ms: to - from, traffic }
        });
        let columns: Vec<_> = columns.collect();
        self.add_heading(
            "Test clients",
            [
                ("appended", "acknowledged entries"),
                ("median", "median latency"),
                ("slowest", "maximum latency"),
                ("refused", "refused"),
                ("unknown", "outcome unknown"),
            ],
        );
        self.add("appends per second", rates(&columns, &[("appended", |it| it.appended)]));
        self.add("latency", latencies(&columns));
        // The second series covers the lower part of the first.
        self.add(
            "errors per second",
            rates(&columns, &[("refused", |it| it.refused + it.unknown), ("unknown", |it| it.unknown)]),
        );
    }
}

fn rates(columns: &[Column], series: &[Series]) -> Row {
    let rate = |column: &Column, (_, count): &Series| count(&column.traffic) as f64 * 1000.0 / column.length_ms as f64;
    let rates = columns.iter().flat_map(|column| series.iter().map(move |series| rate(column, series)));
    let highest = rates.fold(1.0, f64::max).ceil() as u64;
    let top = highest.next_multiple_of(10_u64.pow(highest.ilog10()));
    let paths = series.iter().map(|series| (series.0, area(columns, |column| rate(column, series) / top as f64)));
    graph(paths.collect(), vec![(0, grouped(top)), (HEIGHT, "0".to_owned())])
}

/// The scale is logarithmic, since a call takes milliseconds without faults, and seconds during an election.
fn latencies(columns: &[Column]) -> Row {
    let slowest_ms = columns.iter().filter_map(|column| column.traffic.latency_ms(100)).fold(10, u64::max);
    let decades = (slowest_ms - 1).ilog10() + 1;
    // The scale begins below 1 ms, so that fast calls differ from no calls.
    let share = |ms: u64| ((ms.max(1) as f64).log10() + 0.5) / (f64::from(decades) + 0.5);
    let path = |percent| area(columns, |column| column.traffic.latency_ms(percent).map_or(0.0, share));
    let levels = (0..=decades).rev().step_by(decades.div_ceil(3) as usize).map(|decade| 10_u64.pow(decade));
    graph(vec![("slowest", path(100)), ("median", path(50))], levels.map(|ms| (y(share(ms)), length(ms))).collect())
}

fn graph(paths: Vec<(&'static str, String)>, levels: Vec<(u64, String)>) -> Row {
    Row { height: HEIGHT + 14, paths, levels, ..Row::default() }
}

/// The outline of columns whose heights are between 0 and 1.
fn area(columns: &[Column], share: impl Fn(&Column) -> f64) -> String {
    let steps: Vec<_> = columns.iter().map(|column| format!("V{}H{}", y(share(column)), column.right)).collect();
    format!("M0 {HEIGHT}{}V{HEIGHT}z", steps.concat())
}

/// Rounds up, so that a single error is visible.
fn y(share: f64) -> u64 {
    HEIGHT.saturating_sub((share * HEIGHT as f64).ceil() as u64)
}
