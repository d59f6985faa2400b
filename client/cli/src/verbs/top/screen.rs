//! The state of the live view, and the effect of keys on it.

use millstream_client::{Error, Explanation, ReportPage};
use millstream_text::escape;
use ratatui::crossterm::event::{KeyCode, KeyEvent, KeyModifiers};

use super::groups::Group;
use super::overview::Overview;
use crate::verbs::explain;

/// What the loop has to do after a key.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Action {
    Quit,
    Explain { stream: String, group: String },
}

/// The explanation of a group, which covers the tables.
pub(super) struct Panel {
    /// Escaped, as are `lines`.
    pub(super) title: String,
    pub(super) lines: Vec<String>,
    /// Lines of the screen that are scrolled out at the top. Drawing limits it.
    pub(super) scroll: usize,
}

pub(super) struct Screen {
    pub(super) overview: Overview,
    /// The index of the selected group.
    pub(super) selected: usize,
    /// Once the user has selected a group, the selection follows it when the order changes.
    follows: bool,
    /// The index of the first visible group, and how many were visible. Drawing sets them.
    pub(super) first_visible: usize,
    pub(super) page: usize,
    pub(super) panel: Option<Panel>,
}

impl Screen {
    pub(super) fn new(overview: Overview) -> Self {
        Self { overview, selected: 0, follows: false, first_visible: 0, page: 1, panel: None }
    }

    pub(super) fn rows(&self) -> &[Group] {
        self.overview.groups.as_ref().map_or(&[], |groups| &groups.rows)
    }

    /// # Errors
    ///
    /// Those of [`Overview::record`].
    pub(super) fn record(&mut self, answer: Result<ReportPage, Error>) -> Result<(), Error> {
        let before = self.rows().get(self.selected).filter(|_| self.follows).map(|row| row.report.clone());
        self.overview.record(answer)?;
        let found = before.and_then(|before| {
            self.rows().iter().position(|row| row.report.stream == before.stream && row.report.group == before.group)
        });
        self.select(found.unwrap_or(self.selected));
        Ok(())
    }

    /// Fills the panel, unless the user has closed it.
    pub(super) fn show(&mut self, answer: Result<Explanation, Error>) {
        if let Some(panel) = &mut self.panel {
            panel.lines = match answer {
                Ok(explanation) => explain::lines(&explanation),
                Err(error) => vec![escape::line(&error.to_string()).into_owned()],
            };
        }
    }

    pub(super) fn press(&mut self, key: KeyEvent) -> Option<Action> {
        match key.code {
            KeyCode::Char('c') if key.modifiers.contains(KeyModifiers::CONTROL) => return Some(Action::Quit),
            KeyCode::Char('q') => return Some(Action::Quit),
            KeyCode::Esc | KeyCode::Enter if self.panel.is_some() => self.panel = None,
            KeyCode::Esc => return Some(Action::Quit),
            KeyCode::Enter => return self.explain(),
            KeyCode::Up | KeyCode::Char('k') => self.step(-1),
            KeyCode::Down | KeyCode::Char('j') => self.step(1),
            KeyCode::PageUp => self.step(-self.page.cast_signed()),
            KeyCode::PageDown => self.step(self.page.cast_signed()),
            KeyCode::Home => self.step(isize::MIN),
            KeyCode::End => self.step(isize::MAX),
            _ => {}
        }
        None
    }

    fn step(&mut self, lines: isize) {
        match &mut self.panel {
            Some(panel) => panel.scroll = panel.scroll.saturating_add_signed(lines),
            None => {
                self.follows = true;
                self.select(self.selected.saturating_add_signed(lines));
            }
        }
    }

    fn select(&mut self, index: usize) {
        self.selected = index.min(self.rows().len().saturating_sub(1));
    }

    fn explain(&mut self) -> Option<Action> {
        let report = &self.rows().get(self.selected)?.report;
        let stream = report.stream.clone();
        let group = report.group.clone();
        let title = escape::line(&format!("group {group} of {stream}")).into_owned();
        self.panel = Some(Panel { title, lines: vec!["Asking the cluster...".to_owned()], scroll: 0 });
        self.follows = true;
        Some(Action::Explain { stream, group })
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::verbs::top::groups::tests::page;

    /// A screen with a group on each stream.
    pub(in crate::verbs::top) fn screen(streams: &[&str]) -> Screen {
        let mut screen = Screen::new(Overview::new(String::new()));
        update(&mut screen, 1_000, streams);
        screen
    }

    fn update(screen: &mut Screen, time_ms: u64, streams: &[&str]) {
        let streams: Vec<_> = streams.iter().map(|stream| (*stream, time_ms, 7)).collect();
        screen.record(Ok(page(time_ms, &streams))).expect("a report");
    }

    #[test]
    fn the_selection_stays_in_the_table_and_follows_its_group() {
        let mut screen = screen(&["a", "b", "c", "d"]);
        update(&mut screen, 2_000, &["b", "a", "c", "d"]);
        assert_eq!(screen.selected, 0, "the worst group, until the user selects one");
        screen.page = 2;
        let keys = [KeyCode::Up, KeyCode::PageDown, KeyCode::PageDown, KeyCode::Home, KeyCode::End, KeyCode::PageUp];
        let selected = keys.map(|key| (screen.press(key.into()), screen.selected).1);
        assert_eq!(selected, [0, 2, 3, 0, 3, 1]);
        update(&mut screen, 3_000, &["b", "c", "d", "a"]);
        let expected = Action::Explain { stream: "a".to_owned(), group: "g".to_owned() };
        assert_eq!((screen.press(KeyCode::Enter.into()), screen.selected), (Some(expected), 3));
        update(&mut screen, 4_000, &["b", "c"]);
        assert_eq!(screen.selected, 1);
    }

    #[test]
    fn escape_closes_the_explanation_before_it_quits() {
        let mut screen = screen(&["a"]);
        screen.press(KeyCode::Enter.into());
        assert_eq!(screen.press(KeyEvent::new(KeyCode::Char('c'), KeyModifiers::CONTROL)), Some(Action::Quit));
        assert_eq!([KeyCode::Esc; 2].map(|key| screen.press(key.into())), [None, Some(Action::Quit)]);
        screen.show(Ok(Explanation::default()));
        assert!(screen.panel.is_none());
        update(&mut screen, 2_000, &[]);
        let keys = [KeyCode::Down, KeyCode::Enter, KeyCode::Char('q')];
        assert_eq!(keys.map(|key| screen.press(key.into())), [None, None, Some(Action::Quit)]);
    }
}
