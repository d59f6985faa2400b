//! Selects the streams and groups of the user's program that deserve attention, since there may be thousands.

use std::cmp::Reverse;

use crate::words::{clip, length};
use crate::{GroupActivity, Period, Program, StreamActivity};

impl Program {
    /// The dead letters of all groups.
    pub(crate) fn dead_letters(&self) -> usize {
        self.groups.iter().map(|group| group.dead_letters as usize).sum()
    }

    /// The streams, those that paused longest first.
    pub(crate) fn ranked_streams(&self) -> Vec<&StreamActivity> {
        let mut streams: Vec<_> = self.streams.iter().collect();
        streams.sort_by_key(|stream| Reverse((longest_ms(&stream.pauses), stream.appended)));
        streams
    }

    /// The groups, those with the most unfinished entries first.
    pub(crate) fn ranked_groups(&self) -> Vec<&GroupActivity> {
        let mut groups: Vec<_> = self.groups.iter().collect();
        groups.sort_by_key(|it| {
            Reverse((it.pending + it.lag + it.dead_letters, longest_ms(&it.pauses), it.repeated_deliveries))
        });
        groups
    }
}

impl GroupActivity {
    pub(crate) fn name(&self) -> String {
        format!("{} / {}", clip(&self.stream, 60), clip(&self.group, 60))
    }
}

impl Period {
    pub(crate) fn length_ms(&self) -> u64 {
        self.end_ms.saturating_sub(self.start_ms)
    }
}

fn longest_ms(pauses: &[Period]) -> u64 {
    pauses.iter().map(Period::length_ms).max().unwrap_or(0)
}

/// For example "3 pauses of up to 2.4 s".
pub(crate) fn pauses(pauses: &[Period]) -> String {
    let longest = length(longest_ms(pauses));
    match pauses.len() {
        0 => "no pause".to_owned(),
        1 => format!("1 pause of {longest}"),
        count => format!("{count} pauses of up to {longest}"),
    }
}
