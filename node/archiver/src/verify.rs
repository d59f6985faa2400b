//! Proves that an archive can be restored, by doing so in a temporary directory.

use millstream_node_archive::{ArchiveError, Base, Until, Window, decode_segment, find_segment};
use millstream_streams::State;
use serde::Serialize;

use super::replay::{Replayer, no_base};

/// The result of a successful check.
#[derive(Debug, Clone, Copy, Serialize)]
pub struct Verification {
    /// The points that were restored.
    pub window: Window,
    pub log_entries: u64,
    /// How often the digest was found equal to that of the cluster.
    pub digests_compared: u64,
}

impl Replayer {
    /// Checks that the segments of a state exist, and with `reads` that they are intact.
    pub async fn check_segments(&self, state: &State, reads: bool) -> Result<(), ArchiveError> {
        let listed = if reads { Default::default() } else { self.archive.segments().await? };
        let segments: Vec<_> = state.segments().filter(|segment| !listed.contains(&segment.id)).collect();
        let mut first_damage = None;
        for (number, segment) in (1..).zip(&segments) {
            (self.on_progress)(format!("reading segment {number} of {}", segments.len()));
            let checked = match find_segment(Some(&self.archive), &[], segment.id).await {
                Ok(object) => self.blocking(move |_| decode_segment(&object).map(drop)).await,
                Err(error) => Err(error),
            };
            match checked {
                // A check that reads all segments continues, because a node may still have a copy of a later segment.
                Err(ArchiveError::Damaged(problem)) => {
                    (self.on_damaged_segment)(*segment, &problem);
                    first_damage.get_or_insert(ArchiveError::Damaged(problem));
                    if !reads {
                        break;
                    }
                }
                checked => checked?,
            }
        }
        first_damage.map_or(Ok(()), Err)
    }

    /// Restores the newest base, or with `all` each base, and the log up to the next one. `end` is the last index that the cluster
    /// has archived, if that is known. With `all`, it also reads every segment of the newest state.
    ///
    /// # Errors
    ///
    /// [`ArchiveError::Damaged`] for the first damage.
    pub async fn verify(&self, all: bool, end: Option<u64>) -> Result<Verification, ArchiveError> {
        let mut bases = self.finished_bases().await?;
        loop {
            let result = self.verify_bases(&bases, all, end).await;
            let Err(ArchiveError::Damaged(_)) = result else { return result };
            // What has left the window during the check is not missing. The list only shrinks, so this loop ends.
            let oldest = self.finished_bases().await?.first().map_or(0, |base| base.id.point.log_index);
            let expired = bases.partition_point(|base| base.id.point.log_index < oldest);
            if expired == 0 || expired == bases.len() {
                return result;
            }
            bases.drain(..expired);
        }
    }

    /// The bases whose upload has ended, the oldest first.
    async fn finished_bases(&self) -> Result<Vec<Base>, ArchiveError> {
        let listed = self.archive.bases().await?;
        let mut bases = [listed.complete, listed.damaged].concat();
        bases.sort_by_key(|base| base.id.point.log_index);
        Ok(bases)
    }

    async fn verify_bases(&self, bases: &[Base], all: bool, end: Option<u64>) -> Result<Verification, ArchiveError> {
        let bases = &bases[if all { 0 } else { bases.len().saturating_sub(1) }..];
        let first = bases.first().ok_or_else(no_base)?.id.point;
        let mut window = Window { first, last: first };
        let mut digests_compared = 0;
        let mut digest = None;
        for (position, base) in bases.iter().enumerate() {
            let replay = self.load(base).await?;
            if digest.is_some_and(|digest| digest != replay.state.digest()) {
                let problem = format!("the base at {} has another digest than the log before it gives", base.id.point);
                return Err(ArchiveError::Damaged(problem));
            }
            let next = bases.get(position + 1).map(|next| next.id.point.log_index);
            let last = next.or(end).map(|last| last.max(base.id.point.log_index));
            let replay = replay.advance(last.map_or(Until::End, Until::Index), last.unwrap_or(0)).await?;
            digests_compared += replay.digests_compared + u64::from(digest.is_some());
            digest = Some(replay.state.digest());
            window.last = replay.point();
            let checked = self.check_segments(&replay.state, all && next.is_none()).await;
            self.discard(replay).await;
            checked?;
        }
        Ok(Verification { window, log_entries: window.last.log_index - first.log_index, digests_compared })
    }
}
