//! Draws the live view. A low terminal omits the users and the nodes, and a narrow one the last columns of the groups.

use millstream_client::GroupHealth;
use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::style::{Style, Stylize};
use ratatui::text::Line;
use ratatui::widgets::Paragraph;
use unicode_width::{UnicodeWidthChar, UnicodeWidthStr};

use super::overview::Overview;
use super::screen::{Panel, Screen};

/// The titles and three groups.
const GROUP_LINES_MIN: usize = 4;
/// The number of columns of the groups' table that are names.
const NAMES: usize = 2;

pub(super) fn draw(frame: &mut Frame<'_>, screen: &mut Screen) {
    let area = frame.area();
    let keys_height = u16::from(GROUP_LINES_MIN < area.height.into());
    let [body, footer] = Layout::vertical([Constraint::Fill(1), Constraint::Length(keys_height)]).areas(area);
    let (lines, keys) = match &mut screen.panel {
        Some(panel) => {
            screen.page = usize::from(body.height).saturating_sub(1).max(1);
            (panel_lines(panel, body), "Esc back   q quit   ↑↓ scroll")
        }
        None => (overview_lines(screen, body), "q quit   Enter explain   ↑↓ PgUp PgDn select"),
    };
    frame.render_widget(Paragraph::new(lines), body);
    frame.render_widget(keys.dim(), footer);
}

fn overview_lines(screen: &mut Screen, area: Rect) -> Vec<Line<'static>> {
    let overview = &screen.overview;
    let height = usize::from(area.height);
    let problems = overview.problems().into_iter().map(|problem| Line::from(problem).red().bold());
    let mut lines: Vec<Line<'_>> = problems.collect();
    let room = height.saturating_sub(GROUP_LINES_MIN).max(lines.len());
    lines.extend(overview.summary().into_iter().map(Line::from));
    if lines.is_empty() {
        lines.push("connecting...".into());
    }
    for part in [node_lines(overview), user_lines(overview), vec![Line::default()]] {
        if lines.len() + part.len() <= room {
            lines.extend(part);
        }
    }
    if overview.groups.is_some() {
        lines.truncate(room);
    }
    match overview.no_groups() {
        Some(line) => lines.push(line.into()),
        None => lines.extend(group_lines(screen, area.width.into(), height.saturating_sub(lines.len()))),
    }
    lines
}

fn node_lines(overview: &Overview) -> Vec<Line<'static>> {
    let of_row = |has_problem| if has_problem { Style::new().red() } else { Style::new() };
    let first = if overview.nodes.is_denied { Style::new().dim() } else { Style::new().bold() };
    let styles = [first].into_iter().chain(overview.nodes.rows.iter().map(|node| of_row(node.has_problem())));
    let lines = overview.node_lines().into_iter().zip(styles).map(|(line, style)| Line::styled(line, style));
    [Line::default()].into_iter().chain(lines).collect()
}

fn user_lines(overview: &Overview) -> Vec<Line<'static>> {
    let mut lines = overview.users.lines().into_iter().map(Line::from);
    let Some(titles) = lines.next() else { return Vec::new() };
    [Line::default(), titles.bold()].into_iter().chain(lines).collect()
}

/// The titles, and the rows around the selected one.
fn group_lines(screen: &mut Screen, width: usize, height: usize) -> Vec<Line<'static>> {
    let Some(groups) = &screen.overview.groups else { return Vec::new() };
    let selected = screen.selected;
    let page = height.saturating_sub(1).max(1);
    let first = screen.first_visible.min(groups.rows.len().saturating_sub(page));
    let first = first.clamp((selected + 1).saturating_sub(page), selected);
    screen.first_visible = first;
    screen.page = page;

    let table = groups.table().fit(width, NAMES);
    let mut lines = table.lines();
    let titles = lines.next().map(|titles| Line::from(titles).bold());
    let rows = lines.zip(&groups.rows).enumerate().skip(first).take(page).map(|(index, (line, group))| {
        let style = match group.report.health {
            GroupHealth::Ok if !group.report.stream_full => Style::new(),
            GroupHealth::Stuck => Style::new().red(),
            _ => Style::new().yellow(),
        };
        let padding = " ".repeat(width.saturating_sub(line.width()));
        Line::styled(line + &padding, if index == selected { style.reversed() } else { style })
    });
    titles.into_iter().chain(rows).collect()
}

fn panel_lines(panel: &mut Panel, area: Rect) -> Vec<Line<'static>> {
    let text: Vec<String> = panel.lines.iter().flat_map(|line| wrap(line, area.width.into())).collect();
    panel.scroll = panel.scroll.min((1 + text.len()).saturating_sub(area.height.into()));
    let title = Line::from(panel.title.clone()).bold().reversed();
    [title].into_iter().chain(text.into_iter().skip(panel.scroll).map(Line::from)).collect()
}

/// Breaks a line at spaces, and inside of longer words. A paragraph of ratatui can wrap, but does not tell how many lines
/// result, which limits scrolling.
fn wrap(text: &str, width: usize) -> Vec<String> {
    let mut lines = Vec::new();
    let mut line = String::new();
    for word in text.split_inclusive(' ') {
        if !line.is_empty() && width < line.width() + word.trim_end().width() {
            lines.push(std::mem::take(&mut line));
        }
        for c in word.chars() {
            if c != ' ' && !line.is_empty() && width < line.width() + c.width().unwrap_or(0) {
                lines.push(std::mem::take(&mut line));
            }
            line.push(c);
        }
    }
    lines.push(line);
    lines
}

#[cfg(test)]
mod tests {
    use millstream_client::{Error, Explanation};
    use ratatui::Terminal;
    use ratatui::backend::TestBackend;
    use ratatui::crossterm::event::KeyCode;
    use ratatui::style::Modifier;

    use super::*;
    use crate::verbs::top::groups::tests::page;
    use crate::verbs::top::nodes::Nodes;
    use crate::verbs::top::screen::tests::screen;
    use crate::view::tests::view;

    /// The lines of a terminal, with `<` after those in reverse video.
    fn drawn(screen: &mut Screen, width: u16, height: u16) -> Vec<String> {
        let mut terminal = Terminal::new(TestBackend::new(width, height)).expect("infallible");
        terminal.draw(|frame| draw(frame, screen)).expect("infallible");
        let line = |y| {
            let buffer = terminal.backend().buffer();
            let mut text = String::new();
            let mut x = 0;
            while x < width {
                text.push_str(buffer[(x, y)].symbol());
                x += buffer[(x, y)].symbol().width().max(1) as u16;
            }
            let is_reversed = 0 < width && buffer[(0, y)].modifier.contains(Modifier::REVERSED);
            format!("{}{}", text.trim_end(), if is_reversed { " <" } else { "" })
        };
        (0..height).map(line).collect()
    }

    #[test]
    fn nodes_totals_and_groups_are_drawn() {
        let mut screen = screen(&["orders", "注文"]);
        screen.overview.nodes = Nodes::of(&view(1, &[2]));
        screen.record(Ok(page(3_000, &[("orders", 1_200, 107), ("注文", 1_001, 7)]))).expect("a report");
        assert_eq!(
            drawn(&mut screen, 80, 13),
            [
                "node 2 does not answer the leader",
                "node 1 leads; streams 2, groups 2, not ok 0",
                "in/s 100, out/s 50, lag 114, pending 0, dead letters 0",
                "",
                "node  role         address  health   applied lag  disk",
                "   1  leader       n1:7420  serving            0  ok",
                "   2  unreachable  n2:7420  down               -  -",
                "",
                "stream  group  health  lag  pending  in/s  out/s  oldest  dead  consumers",
                "orders  g      ok      107        0   100     50       -     0          0 <",
                "注文    g      ok        7        0   0.5    0.5       -     0          0",
                "",
                "q quit   Enter explain   ↑↓ PgUp PgDn select",
            ]
        );
    }

    #[test]
    fn a_small_terminal_shows_problems_and_the_selected_group() {
        let mut screen = screen(&["a", "b", "c", "d", "a-stream-with-a-long-name"]);
        screen.overview.nodes = Nodes::of(&view(3, &[]));
        screen.record(Err(Error::Deadline)).expect("not final");
        screen.press(KeyCode::End.into());
        assert_eq!(
            drawn(&mut screen, 36, 6),
            [
                "the groups are out of date, retrying",
                "stream            group  health  lag",
                "c                 g      ok        7",
                "d                 g      ok        7",
                "a-stream-with-a…  g      ok        7 <",
                "q quit   Enter explain   ↑↓ PgUp PgD",
            ]
        );
        // After the terminal has grown, no rows stay hidden.
        assert!(drawn(&mut screen, 80, 24).iter().any(|line| line.starts_with("a  ")));
        for key in [KeyCode::Up, KeyCode::Enter] {
            screen.press(key.into());
            for (width, height) in (0..12).flat_map(|width| (0..12).map(move |height| (width, height))) {
                assert_eq!(drawn(&mut screen, width, height).len(), usize::from(height));
            }
        }
    }

    #[test]
    fn names_and_sentences_are_drawn_as_text() {
        let mut screen = screen(&["\x1b[2J\u{202e}\n"]);
        assert!(drawn(&mut screen, 100, 8).iter().any(|line| line.starts_with(r"\u{1b}[2J\u{202e}\n  g ")));
        screen.press(KeyCode::Enter.into());
        let mut explanation = Explanation::default();
        explanation.sentences = vec!["Consumer \x1b]0;x\x07 has kept an entry.".to_owned()];
        explanation.next_step = "注文".repeat(8);
        screen.show(Ok(explanation));
        let expected = [
            r"group g of \u{1b}[2J\u{202e}\n <",
            r"Consumer \u{1b}]0;x\u{7} has",
            "kept an entry.",
            "",
            "Next step:",
            "注文注文注文注文注文注文注文注",
            "文",
            "Esc back   q quit   ↑↓ scroll",
        ];
        assert_eq!(drawn(&mut screen, 31, 8), expected);
        screen.press(KeyCode::End.into());
        assert_eq!(drawn(&mut screen, 31, 3), [expected[0], expected[5], expected[6]]);
    }

    #[test]
    fn empty_states_say_what_is_missing() {
        assert_eq!(drawn(&mut Screen::new(Overview::new(String::new())), 80, 24)[0], "connecting...");
        let mut screen = screen(&[]);
        screen.overview.nodes.is_denied = true;
        let lines = drawn(&mut screen, 80, 24);
        assert!(lines[3].contains("cluster|status") && lines[5].starts_with("no groups; "), "{lines:#?}");
    }
}
