//! The report as a page of HTML. The templates escape markup, and [`clip`] escapes control characters.

use askama::Template;
use millstream_text::number::grouped;

use crate::chart::{self, Chart};
use crate::operations::{request, result};
use crate::program::pauses;
use crate::traffic::Traffic;
use crate::verdict::Verdict;
use crate::words::{clip, instant, length, plural};
use crate::{GroupActivity, Program, Timeline};

/// Further streams and groups of the program are collapsed.
const OPEN_ROWS: usize = 10;

#[derive(Template)]
#[template(path = "page.html")]
struct Page<'a> {
    run: &'a Timeline,
    verdicts: Vec<(&'static str, Verdict)>,
    /// Values with their names, about the user's program. Empty without one.
    program_figures: Vec<(String, &'static str)>,
    /// The same about the run's own clients.
    figures: [(String, &'static str); 7],
    chart: Chart,
    tables: Vec<Table>,
}

/// A table of the program's streams or groups.
struct Table {
    columns: &'static [&'static str],
    /// The rows that are shown at once, and then the others if there are any.
    parts: Vec<Vec<Vec<String>>>,
}

impl Table {
    fn new(columns: &'static [&'static str], mut rows: impl Iterator<Item = Vec<String>>) -> Self {
        let mut parts: Vec<Vec<_>> = vec![rows.by_ref().take(OPEN_ROWS).collect(), rows.collect()];
        parts.retain(|rows| !rows.is_empty());
        Self { columns, parts }
    }
}

pub(crate) fn render(run: &Timeline) -> String {
    let traffic = Traffic::total(&run.calls);
    let figures = [
        (length(run.duration_ms), "duration"),
        (grouped(traffic.appended), "acknowledged entries"),
        (grouped(run.calls.len() as u64), "calls"),
        (grouped(traffic.refused), "refused"),
        (grouped(traffic.unknown), "outcome unknown"),
        (traffic.latency(50), "median latency"),
        (traffic.latency(99), "99th percentile"),
    ];
    let program_figures = run.program.iter().flat_map(program_figures).collect();
    Page { run, verdicts: run.verdicts(), program_figures, figures, chart: Chart::of(run), tables: tables(run) }
        .to_string()
}

fn program_figures(program: &Program) -> [(String, &'static str); 5] {
    let sum = |figure: fn(&GroupActivity) -> u64| grouped(program.groups.iter().map(figure).sum());
    [
        (grouped(program.streams.iter().map(|stream| stream.appended).sum()), "appended by your program"),
        (sum(|group| group.lag), "undelivered"),
        (sum(|group| group.pending), "still pending"),
        (sum(|group| group.repeated_deliveries), "repeated deliveries"),
        (sum(|group| group.dead_letters), "dead letters"),
    ]
}

fn tables(run: &Timeline) -> Vec<Table> {
    let Some(program) = &run.program else { return Vec::new() };
    let streams = program
        .ranked_streams()
        .into_iter()
        .map(|it| vec![clip(&it.stream, 120), grouped(it.appended), pauses(&it.pauses)]);
    let groups = program.ranked_groups().into_iter().map(|it| {
        let counts = [it.lag, it.pending, it.repeated_deliveries, it.dead_letters].map(grouped);
        [it.name()].into_iter().chain(counts).chain([pauses(&it.pauses)]).collect()
    });
    vec![
        Table::new(&["Stream", "Appended", "Pauses"], streams),
        Table::new(
            &["Stream / group", "Undelivered", "Still pending", "Repeated deliveries", "Dead letters", "Pauses"],
            groups,
        ),
    ]
}
