//! The short report for a terminal.

use std::collections::BTreeSet;

use millstream_text::number::grouped;

use crate::operations::{request, result};
use crate::program::pauses;
use crate::traffic::Traffic;
use crate::words::{clip, instant, length, plural};
use crate::{Program, Timeline};

const COLUMNS: u64 = 68;
/// Of more checks than these, only the failed ones are listed.
const CHECKS_MAX: usize = 16;
const OPERATIONS_MAX: usize = 3;
const CASES_MAX: usize = 3;

pub(crate) fn render(timeline: &Timeline) -> String {
    let traffic = Traffic::total(&timeline.calls);
    let mut lines = vec![format!("{} ({})", clip(&timeline.title, 100), length(timeline.duration_ms))];
    lines.extend(lanes(timeline));
    lines.push(format!(
        "Clients: {}, {} refused, {} with unknown outcome; median latency {}, maximum {}",
        plural(timeline.calls.len(), "call"),
        grouped(traffic.refused),
        grouped(traffic.unknown),
        traffic.latency(50),
        traffic.latency(100),
    ));
    lines.extend(checks(timeline));
    if let Some((_, failure)) = timeline.failures().first() {
        lines.push(format!("First violation: {}", clip(&failure.problem, 400)));
        lines.extend(timeline.involved(failure).into_iter().take(OPERATIONS_MAX).map(|call| {
            let (request, result) = (clip(&request(call), 70), clip(&result(call), 70));
            format!(
                "  call {} by {} at {}: {request} -> {result}",
                call.made,
                clip(&call.client, 30),
                instant(call.made_ms)
            )
        }));
    }
    lines.extend(timeline.program.iter().flat_map(program));
    lines.extend(timeline.verdicts().iter().map(|(subject, it)| format!("{subject}: {}: {}", it.word, it.reason)));
    lines.iter().flat_map(|line| [line.trim_end(), "\n"]).collect()
}

fn lanes(timeline: &Timeline) -> Vec<String> {
    let columns =
        (0..COLUMNS).map(|it| (timeline.duration_ms * it / COLUMNS, timeline.duration_ms * (it + 1) / COLUMNS));
    let (mut lines, mut legend) = (Vec::new(), BTreeSet::new());
    if !timeline.faults.is_empty() {
        let has_fault = |(from, to)| timeline.faults.iter().any(|fault| fault.start_ms < to && from <= fault.end_ms);
        let signs: String = columns.clone().map(|column| if has_fault(column) { '#' } else { ' ' }).collect();
        lines.push(format!("  {:8} {signs}", "faults"));
    }
    for lane in &timeline.nodes {
        let signs = columns.clone().map(|(from, to)| {
            let Some((_, state)) = lane.states.iter().rfind(|(ms, _)| *ms <= from.midpoint(to)) else { return ' ' };
            let look = state.look();
            legend.insert(format!("{} {}", look.sign, look.name));
            look.sign
        });
        lines.push(format!("  {:8} {}", clip(&lane.name, 8), signs.collect::<String>()));
    }
    if !legend.is_empty() {
        lines.push(format!("  {:8} ({})", "", Vec::from_iter(legend).join(", ")));
    }
    lines
}

fn program(program: &Program) -> Vec<String> {
    let Program { streams, groups, .. } = program;
    let stream_pauses: Vec<_> = streams.iter().flat_map(|stream| &stream.pauses).copied().collect();
    let group_pauses: Vec<_> = groups.iter().flat_map(|group| &group.pauses).copied().collect();
    let appended = grouped(streams.iter().map(|stream| stream.appended).sum());
    let mut lines = vec![
        format!("Program: {} {}", clip(&program.command, 60), clip(&program.ending, 120)),
        format!("  {}: {appended} appended, {}", plural(streams.len(), "stream"), pauses(&stream_pauses)),
    ];
    if !groups.is_empty() {
        lines.push(format!(
            "  {}: {} undelivered, {} pending, {} delivered again, {}, {}",
            plural(groups.len(), "group"),
            grouped(groups.iter().map(|group| group.lag).sum()),
            grouped(groups.iter().map(|group| group.pending).sum()),
            grouped(groups.iter().map(|group| group.repeated_deliveries).sum()),
            plural(program.dead_letters(), "dead letter"),
            pauses(&group_pauses),
        ));
    }
    for check in &program.checks {
        lines.push(check_line(check.result.look().0, &check.name, &check.counted));
        let Some(finding) = &check.finding else { continue };
        let cases = finding.cases.iter().take(CASES_MAX).map(|case| format!("  {}", case.line()));
        let texts = [clip(&finding.problem, 400)].into_iter().chain(cases).chain([clip(&finding.advice, 600)]);
        lines.extend(texts.map(|text| format!("{:6} {text}", "")));
    }
    lines
}

fn check_line(word: &str, name: &str, counted: &str) -> String {
    format!("{word:6} {:38} {}", clip(name, 80), clip(counted, 200))
}

fn checks(timeline: &Timeline) -> Vec<String> {
    let listed = timeline.checks.iter().filter(|check| timeline.checks.len() <= CHECKS_MAX || check.failure.is_some());
    let mut lines = Vec::new();
    for check in listed {
        let word = if check.failure.is_some() { "FAILED" } else { "ok" };
        lines.push(check_line(word, check.title(), &check.counted));
    }
    if lines.len() < timeline.checks.len() {
        lines.push(format!("{:6} {}", "ok", plural(timeline.checks.len() - lines.len(), "check")));
    }
    lines
}
