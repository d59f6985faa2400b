//! Which streams and groups use [outlines](crate::encoding::outline), and which fields they need in them.

use super::Stream;
use super::group::Group;
use super::group::policy::Policy;
use crate::encoding::outline::FieldNames;

impl Group {
    /// Returns true if the entries of one delivery may all be in different blocks.
    #[inline]
    pub(crate) fn reorders(&self) -> bool {
        self.policy().is_some_and(Policy::reorders)
    }

    /// The fields on which the group's decisions about an entry depend. `None` if it uses no outlines.
    pub(crate) fn outlined_fields(&self) -> Option<FieldNames> {
        if self.reorders() && !self.uses_earlier_policy() { Some(FieldNames::new(self.field_names())) } else { None }
    }

    fn field_names(&self) -> impl Iterator<Item = &[u8]> {
        self.policy().into_iter().flat_map(Policy::field_names)
    }

    fn uses_earlier_policy(&self) -> bool {
        self.position().is_rewound() || self.unread().has_earlier_partitions()
    }
}

impl Stream {
    /// The same for all groups together. It visits them if one has a policy. The trims of a stream with a key field need whole entries.
    pub(crate) fn outlined_fields(&self) -> Option<FieldNames> {
        if self.entries.key_index().is_some() {
            return None;
        }
        let groups = || self.groups.values();
        if self.has_timers() && groups().any(|it| it.reorders()) && !groups().any(|it| it.uses_earlier_policy()) {
            Some(FieldNames::new(groups().flat_map(|group| group.field_names())))
        } else {
            None
        }
    }
}
