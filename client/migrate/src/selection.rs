//! The keys that a migration concerns.

use std::cell::RefCell;
use std::ffi::OsString;
use std::os::unix::ffi::OsStrExt;

use millstream_streams::redis::glob;

use crate::mark::PREFIX;

pub(crate) struct Selection {
    /// Empty: all keys.
    pub(crate) included: Vec<OsString>,
    excluded: Vec<OsString>,
    /// The included patterns that have matched no selected key of the source so far.
    unmatched: RefCell<Vec<OsString>>,
}

impl Selection {
    pub(crate) fn new(included: Vec<OsString>, excluded: Vec<OsString>) -> Self {
        Self { unmatched: RefCell::new(included.clone()), included, excluded }
    }

    /// Records a selected key of the source.
    pub(crate) fn note_found(&self, key: &[u8]) {
        self.unmatched.borrow_mut().retain(|pattern| !glob::matches(pattern.as_bytes(), key));
    }

    pub(crate) fn unmatched(&self) -> Vec<OsString> {
        self.unmatched.borrow().clone()
    }

    pub(crate) fn contains(&self, key: &[u8]) -> bool {
        let any = |patterns: &[OsString]| patterns.iter().any(|pattern| glob::matches(pattern.as_bytes(), key));
        (self.included.is_empty() || any(&self.included)) && !any(&self.excluded) && !key.starts_with(PREFIX.as_bytes())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exclusions_take_precedence_and_records_are_never_selected() {
        let selection = Selection::new(vec!["a:*".into(), "m*".into()], vec!["*:old".into()]);
        let keys: [&[u8]; 5] = [b"a:\xff", b"m", b"a:old", b"b", b"millstream-migrate:1"];
        assert_eq!(keys.map(|key| selection.contains(key)), [true, true, false, false, false]);
    }
}
