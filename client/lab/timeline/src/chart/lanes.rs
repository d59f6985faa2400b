//! The rows that consist of periods: phases, faults, the states of nodes, pauses and calls.

use millstream_workload::history::Call;

use super::{Bar, Chart, ROWS_MAX, Row, WIDTH, text_width};
use crate::operations::request;
use crate::traffic::end_ms;
use crate::words::{clip, length};
use crate::{Fault, NodeState, Program, Timeline};

/// If the faults need more lines with their descriptions, these are left to the tooltips and the table.
const LABELLED_LINES_MAX: u64 = 6;
/// Further simultaneous faults share the last line.
const LINES_MAX: u64 = 12;

impl Chart {
    pub(super) fn add_phases(&mut self, run: &Timeline) {
        let bars =
            periods(&run.phases).map(|(from, to, name)| self.bar("phase", from, to, name).labelled([clip(name, 60)]));
        self.add("Phases", Row { height: 22, is_heading: true, bars: bars.collect(), ..Row::default() });
    }

    pub(super) fn add_faults(&mut self, run: &Timeline) {
        if run.faults.is_empty() {
            return;
        }
        let mut bars = Vec::new();
        for fault in &run.faults {
            let (bar, label) = (self.fault(fault), clip(&fault.description, 48));
            self.shade += &format!("M{} 0h{}v1H{0}z", bar.x, bar.width);
            bars.push(Bar {
                height: 6,
                width: bar.width.max(5),
                label_x: bar.x.min(WIDTH - text_width(&label)),
                label,
                ..bar
            });
        }
        let mut line_height = 24;
        let mut lines = pack(&mut bars);
        if lines.iter().any(|line| LABELLED_LINES_MAX <= *line) {
            bars.iter_mut().for_each(|bar| (bar.label, bar.label_x) = (String::new(), bar.x));
            (lines, line_height) = (pack(&mut bars), 10);
        }
        for (bar, line) in bars.iter_mut().zip(lines) {
            bar.y = (line + 1).min(LINES_MAX) * line_height - 9;
            bar.label_y = bar.y.saturating_sub(4);
        }
        self.add_heading("Faults", run.faults.iter().map(|fault| (fault.kind.name(), fault.kind.name())));
        let height = bars.iter().map(|bar| bar.y + 9).max().unwrap_or(0);
        self.add("", Row { height, bars, ..Row::default() });
    }

    fn fault(&self, fault: &Fault) -> Bar {
        self.bar(fault.kind.name(), fault.start_ms, fault.end_ms, &fault.description)
    }

    pub(super) fn add_nodes(&mut self, run: &Timeline) {
        let looks = run.nodes.iter().flat_map(|lane| &lane.states).map(|(_, state)| state.look());
        self.add_heading("Nodes", looks.map(|look| (look.class, look.name)));
        for (node, lane) in run.nodes.iter().enumerate() {
            // Leaving out what the next state would cover limits the number of bars to the width.
            let visible = periods(&lane.states).filter(|(from, to, _)| self.x(*from) < self.x(*to));
            let states = visible.map(|(from, to, state)| {
                let look = state.look();
                let labels = match state {
                    NodeState::Answers { term, .. } => {
                        vec![format!("{}, term {term}", look.name), format!("term {term}"), term.to_string()]
                    }
                    _ => vec![look.name.to_owned()],
                };
                self.bar(look.class, from, to, &labels[0]).labelled(labels)
            });
            let faults = run.faults.iter().filter(|fault| fault.nodes.contains(&node));
            let bars = states.chain(faults.map(|fault| Bar { y: 21, height: 4, ..self.fault(fault) })).collect();
            self.add(&lane.name, Row { height: 31, bars, ..Row::default() });
        }
    }

    pub(super) fn add_program(&mut self, program: &Program) {
        let streams =
            program.ranked_streams().into_iter().take(ROWS_MAX).map(|it| (it.stream.clone(), "no-appends", &it.pauses));
        let groups =
            program.ranked_groups().into_iter().take(ROWS_MAX).map(|it| (it.name(), "no-progress", &it.pauses));
        let rows: Vec<_> = streams.chain(groups).collect();
        let findings: Vec<_> =
            program.checks.iter().filter_map(|check| Some((&check.name, check.finding.as_ref()?))).collect();
        if !rows.is_empty() || !findings.is_empty() {
            let pauses = [("no-appends", "pause in appends"), ("no-progress", "pause of a group that had work")];
            let mistake = (!findings.is_empty()).then_some(("involved", "mistake"));
            self.add_heading("Your program", mistake.into_iter().chain(pauses));
        }
        for (name, finding) in findings {
            let bars = finding.cases.iter().map(|case| {
                let bar = self.bar("involved", case.period.start_ms, case.period.end_ms, &case.subject);
                Bar { width: bar.width.max(6), ..bar }
            });
            self.add(name, track(bars.collect()));
        }
        for (name, class, pauses) in rows {
            let bars = pauses
                .iter()
                .map(|it| self.bar(class, it.start_ms, it.end_ms, "pause").labelled([length(it.length_ms())]));
            self.add(&name, track(bars.collect()));
        }
    }

    pub(super) fn add_operations(&mut self, calls: &[&Call]) {
        if !calls.is_empty() {
            self.add_heading("First violation", [("involved", "operation involved")]);
        }
        for call in calls.iter().take(ROWS_MAX) {
            let bar = self.bar("involved", call.made_ms, end_ms(call), &request(call));
            let (label, width) = (clip(&request(call), 64), bar.width.max(6));
            let label_x = bar.x.checked_sub(text_width(&label) + 6).unwrap_or(bar.x + width + 6);
            let bars = vec![Bar { width, label, label_x, ..bar }];
            self.add(&format!("call {}", call.made), Row { height: 24, bars, ..Row::default() });
        }
    }
}

/// A row with a line behind its bars.
fn track(bars: Vec<Bar>) -> Row {
    Row { height: 24, bars, levels: vec![(10, String::new())], ..Row::default() }
}

/// Each item with its start and with the start of the next one.
fn periods<T>(starts: &[(u64, T)]) -> impl Iterator<Item = (u64, u64, &T)> {
    let ends = starts.iter().skip(1).map(|(ms, _)| *ms).chain([u64::MAX]);
    starts.iter().zip(ends).map(|((start, item), end)| (*start, end, item))
}

/// Sorts the bars, and returns for each the first line in which it and its label cover nothing.
fn pack(bars: &mut [Bar]) -> Vec<u64> {
    bars.sort_by_key(|bar| bar.label_x);
    let mut ends: Vec<u64> = Vec::new();
    let lines = bars.iter().map(|bar| {
        let line = ends.iter().position(|end| *end <= bar.label_x).unwrap_or(ends.len());
        ends.resize(ends.len().max(line + 1), 0);
        ends[line] = (bar.x + bar.width).max(bar.label_x + text_width(&bar.label));
        line as u64
    });
    lines.collect()
}
