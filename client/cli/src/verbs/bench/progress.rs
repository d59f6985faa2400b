//! The progress of a measurement, on a terminal.

use std::sync::Arc;
use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressStyle};
use tokio::task::JoinHandle;

use super::record::Record;

const INTERVAL: Duration = Duration::from_millis(200);

pub(super) struct Progress {
    bar: ProgressBar,
    /// `None` if there is no terminal.
    updates: Option<JoinHandle<()>>,
}

impl Progress {
    /// indicatif draws the bar on stderr, and only if that is a terminal.
    pub(super) fn start(clients: u32, duration: Duration, record: Arc<Record>) -> Self {
        let ms = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
        let mut bar = ProgressBar::new(ms(duration));
        if let Ok(style) = ProgressStyle::with_template("{prefix} {bar:30} {msg}") {
            bar = bar.with_style(style);
        }
        if bar.is_hidden() {
            return Self { bar, updates: None };
        }
        bar.set_prefix(format!("{clients} clients"));
        let updated = bar.clone();
        let updates = tokio::spawn(async move {
            let started = Instant::now();
            loop {
                tokio::time::sleep(INTERVAL).await;
                let elapsed = started.elapsed();
                let calls = record.calls();
                updated.set_message(format!("{:.0}/s", calls as f64 / elapsed.as_secs_f64()));
                updated.set_position(ms(elapsed.min(duration)));
            }
        });
        Self { bar, updates: Some(updates) }
    }

    pub(super) fn finish(self) {
        if let Some(updates) = self.updates {
            updates.abort();
        }
        self.bar.finish_and_clear();
    }
}
