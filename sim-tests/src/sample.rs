//! Chooses some of the scenarios or mutants, for a run that has no time for all of them.

use std::num::NonZeroUsize;

use clap::Args;

use crate::entropy::Rng;

/// The options that select a sample.
#[derive(Args, Debug, Clone)]
pub struct Sample {
    /// Run only this many, chosen by --sample-seed
    #[arg(long = "sample", value_name = "N")]
    size: Option<NonZeroUsize>,
    /// The same seed chooses the same sample
    #[arg(long, value_name = "SEED", default_value_t = 0, requires = "size")]
    sample_seed: u64,
}

impl Sample {
    /// Removes the items that are not in the sample. Removes nothing if no sample was requested.
    pub fn retain<T>(&self, items: &mut Vec<T>, name: impl Fn(&T) -> &str) {
        if let Some(size) = self.size {
            items.sort_by_key(|item| Rng::stream(self.sample_seed, name(item)).next_u64());
            items.truncate(size.get());
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn sample(size: usize, sample_seed: u64) -> Vec<String> {
        let mut items: Vec<_> = (0..100).map(|number| number.to_string()).collect();
        Sample { size: NonZeroUsize::new(size), sample_seed }.retain(&mut items, String::as_str);
        items
    }

    #[test]
    fn a_seed_repeats_its_sample_and_other_seeds_reach_all_items() {
        assert_eq!(sample(4, 7).len(), 4);
        assert_eq!(sample(4, 7), sample(4, 7));
        let chosen: BTreeSet<_> = (0..500).flat_map(|seed| sample(4, seed)).collect();
        assert_eq!(chosen.len(), 100);
    }

    #[test]
    fn all_items_remain_without_a_size_or_with_a_larger_one() {
        assert_eq!(sample(0, 7).len(), 100);
        assert_eq!(sample(101, 7).len(), 100);
    }
}
