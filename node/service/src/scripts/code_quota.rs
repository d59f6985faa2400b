//! Finds the quota that bounds the scripts of a user. Quotas apply to keys, and a script has none.

use millstream_scripts::{CodeQuota, SOURCE_BYTES_MAX};
use millstream_streams::levels::VERSION_0_8;
use millstream_streams::{QuotaLimit, State, User};

/// Each kind of code may take this part of the quota's smaller limit on bytes.
const CODE_DIVISOR: u64 = 16;

/// Returns the quota of the user's first key pattern that lies within one. Patterns that allow writes come first, because a team may also
/// read the keys of another.
pub(super) fn code_quota(state: &State, user: &User) -> Option<CodeQuota> {
    // A leader of 0.7.0 would not update the lists of a quota.
    if state.feature_level() < VERSION_0_8 {
        return None;
    }
    let (writable, readable): (Vec<_>, Vec<_>) = user.patterns.iter().partition(|it| it.write);
    writable.into_iter().chain(readable).find_map(|it| {
        let (prefix, quota) = state.quota_of_name(it.pattern.as_bytes())?;
        let (_, bytes) =
            quota.limits().filter(|(limit, _)| *limit != QuotaLimit::Keys).min_by_key(|(_, bytes)| *bytes)?;
        let bytes_max = usize::try_from(bytes / CODE_DIVISOR).unwrap_or(usize::MAX).max(SOURCE_BYTES_MAX);
        Some(CodeQuota { prefix: prefix.into(), bytes_max })
    })
}
