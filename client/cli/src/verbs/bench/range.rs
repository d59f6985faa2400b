//! `bench range`: reads of consecutive entries.

use std::ops::Bound;

use clap::Args;
use millstream_client::{Client, EntryId, Error, Range};

use super::driver::{Done, Load, Workload};
use super::fill::{Fill, Stock};
use super::schedule::Turn;

/// Measures ranges that start at varying entries of a stream
#[derive(Args)]
pub(crate) struct RangeBench {
    #[command(flatten)]
    pub(super) load: Load,
    #[command(flatten)]
    fill: Fill,
    /// Entries returned by each call; fewer at the end of the stream
    #[arg(long, value_name = "ENTRIES", default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    count: u32,
}

impl RangeBench {
    pub(super) fn workload(&self) -> ReadRange {
        ReadRange::new(self.fill.stock(&self.load), self.count)
    }
}

#[derive(Clone)]
pub(super) struct ReadRange {
    stock: Stock,
    count: u32,
    /// The milliseconds of the first and the last id.
    ms: (u64, u64),
}

impl ReadRange {
    pub(super) fn new(stock: Stock, count: u32) -> Self {
        Self { stock, count, ms: (0, 0) }
    }
}

impl Workload for ReadRange {
    async fn prepare(&mut self, client: &Client) -> Result<(), Error> {
        let stream = self.stock.fill(client).await?;
        self.ms = (stream.first_entry.map_or(0, |first| first.id.ms), stream.last_id.ms);
        Ok(())
    }

    async fn call(&self, client: &Client, turn: Turn) -> Result<Done, Error> {
        let start = Bound::Included(EntryId::new(spread(turn.number, self.ms), 0));
        let page = client.range(Range::of(&self.stock.stream).start(start).page_size(self.count)).await?;
        Ok(Done { operation: "range", entries: page.entries.len() as u64 })
    }
}

/// Distributes consecutive numbers evenly over `first..=last`, far from each other.
fn spread(number: u64, (first, last): (u64, u64)) -> u64 {
    /// 2^64 divided by the golden ratio.
    const STEP: u64 = 0x9E37_79B9_7F4A_7C15;
    let width = u128::from(last.saturating_sub(first)) + 1;
    first + ((u128::from(number.wrapping_mul(STEP)) * width) >> 64) as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn range_starts_are_spread_over_the_stream() {
        let mut starts: Vec<u64> = (0..10).map(|number| spread(number, (100, 109))).collect();
        assert!(starts.windows(2).all(|pair| 1 < pair[0].abs_diff(pair[1])), "{starts:?}");
        starts.sort_unstable();
        starts.dedup();
        assert!(8 <= starts.len() && starts.iter().all(|start| (100..110).contains(start)), "{starts:?}");
        assert_eq!(spread(7, (5, 5)), 5);
    }
}
