//! The loop of the live view.

use std::pin::pin;

use futures::future::Fuse;
use futures::{FutureExt, StreamExt};
use ratatui::crossterm::event::Event;

use super::draw::draw;
use super::overview::Overview;
use super::screen::{Action, Screen};
use super::source::Source;
use super::terminal::{self, FullScreen};
use crate::error::CliError;

/// Runs until a key or a signal ends it. The calls run beside each other, so a node that hangs delays no keys.
///
/// # Errors
///
/// Those of [`Overview::record`] and of the terminal.
pub(super) async fn run(source: &Source<'_>, overview: Overview) -> Result<(), CliError> {
    let end_signal = terminal::end_signal().map_err(|error| CliError::Usage(format!("cannot handle signals: {error}")));
    let mut end_signal = pin!(end_signal?);
    let mut full_screen = FullScreen::enter()?;
    let mut events = terminal::events();
    let mut nodes = pin!(source.ticks().then(|()| source.nodes()));
    let mut users = pin!(source.ticks().then(|()| source.users()));
    let mut groups = pin!(source.ticks().then(|()| source.groups()));
    let mut explanation = pin!(Fuse::terminated());
    let mut screen = Screen::new(overview);
    loop {
        full_screen.draw(|frame| draw(frame, &mut screen))?;
        tokio::select! {
            () = &mut end_signal => return Ok(()),
            Some(nodes) = nodes.next() => screen.overview.nodes = nodes,
            Some(reading) = users.next() => screen.overview.users.record(reading),
            Some(answer) = groups.next() => screen.record(answer)?,
            answer = &mut explanation => screen.show(answer),
            Some(event) = events.recv() => {
                // After a change of the size, drawing is all there is to do.
                let Event::Key(key) = event? else { continue };
                match screen.press(key) {
                    Some(Action::Quit) => return Ok(()),
                    Some(Action::Explain { stream, group }) => explanation.set(source.explain(stream, group).fuse()),
                    None => {}
                }
            }
        }
    }
}
