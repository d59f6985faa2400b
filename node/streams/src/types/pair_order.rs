//! The order of keys that consist of two numbers.

/// Orders a struct by its two `u64` fields, as `derive` would. It compares them as one number, which needs no branch. Searches for such
/// keys are much of the work of a group.
macro_rules! order_by_pair {
    ($name:ident, $high:ident, $low:ident) => {
        impl Ord for $name {
            #[inline]
            fn cmp(&self, other: &Self) -> std::cmp::Ordering {
                let number = |&$name { $high, $low }: &Self| u128::from($high) << 64 | u128::from($low);
                number(self).cmp(&number(other))
            }
        }

        impl PartialOrd for $name {
            #[inline]
            fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
                Some(self.cmp(other))
            }
        }
    };
}

pub(crate) use order_by_pair;
