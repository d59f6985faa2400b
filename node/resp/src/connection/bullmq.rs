//! Recognises the workers of BullMQ, which must get no error about the cluster when they complete a job.
//!
//! BullMQ takes any error of that script for an error of the job, and so marks a successful job as failed. If the connection closes
//! instead, ioredis sends the script again until a cluster accepts it. The job's lock makes that safe.

use bytes::Bytes;
use millstream_streams::redis::CommandSpec;

/// The keys of the script are among this many first words of its request.
const WORDS_WITH_KEYS: usize = 20;

/// Returns true for the script with which a worker completes a job. No other script of BullMQ names both of these keys.
pub(super) fn completes_job(found: &CommandSpec, request: &[Bytes]) -> bool {
    let names = |suffix: &[u8]| request.iter().take(WORDS_WITH_KEYS).any(|word| word.ends_with(suffix));
    found.group == "scripting" && names(b":stalled") && names(b":completed")
}
