//! The safeguards for a key of the target that the source lacks. The target may have its only copy.

use crate::error::{Error, Result};
use crate::key::Key;
use crate::state::{Content, State};
use crate::stream::survey;

/// Why the source cannot have had the key, if that is so. Such a key is never deleted.
pub(crate) async fn reason_to_keep(key: &Key<'_, '_>, target: &State) -> Result<Option<String>> {
    let limits = &key.context.source_limits;
    let outcome = match &target.content {
        Content::Stream(stream) if limits.is_millstream() => {
            survey::check_limits(key, key.target, stream, limits, |outcome| outcome).await.map(drop)
        }
        _ => target.check(limits),
    };
    match outcome {
        Ok(()) => Ok(None),
        Err(Error::Limit(reason)) => Ok(Some(kept_because(&reason))),
        Err(error) => Err(error),
    }
}

/// The text of the finding for a key that exceeds a limit of the source.
pub(crate) fn kept_because(limit: &str) -> String {
    format!("it stays unchanged, because it cannot have been copied: {limit}")
}

/// Why the deletion needs another option, if it does. `is_followed`: the running command has seen the key in the source, or has
/// checked its copy before it started to write.
pub(crate) fn refusal(key: &Key<'_, '_>, is_marked: bool, is_followed: bool) -> Option<&'static str> {
    if key.database.source_is_empty.get() && !is_followed && !key.context.allows_empty_source {
        return Some("the source has no selected keys in this database; if that is right, add --allow-empty-source");
    }
    if !is_marked && key.context.needs_selection {
        return Some(
            "it may never have been copied to Millstream; repeat --key and --exclude of the way in, or add --key '*'",
        );
    }
    None
}
