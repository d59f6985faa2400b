//! Chooses the base from which a replay reaches a point.

use millstream_node_archive::{ArchiveError, Until};
use millstream_text::time::{self, Zone};

use super::crossing::Crossing;
use super::replay::{Replay, Replayer, no_base};

impl Replayer {
    /// Rebuilds the state at `until`, from the newest base before it that is not damaged.
    ///
    /// # Errors
    ///
    /// [`ArchiveError::Damaged`] names the latest point that can be restored. [`ArchiveError::Invalid`]: `until` is outside the
    /// archive, or is a time across which the clock was set.
    pub async fn replay(&self, until: Until) -> Result<Replay, ArchiveError> {
        let bases = self.archive.bases().await?;
        let mut all: Vec<_> = bases.complete.iter().chain(&bases.damaged).collect();
        all.sort_by_key(|base| base.id.point.log_index);
        let end = all.last().map_or(0, |base| base.id.point.log_index);
        let mut damaged_bases = Vec::new();
        let crossing = match (until, all.first()) {
            (Until::BeforeTime(unix_ms), Some(oldest)) => Some(Crossing::find(self, oldest.id.point, unix_ms).await?),
            _ => None,
        };
        all.retain(|base| crossing.map_or(until.includes(base.id.point), |it| it.follows(base.id.point)));
        for base in all.iter().rev() {
            match self.load(base).await {
                Err(ArchiveError::Damaged(problem)) => damaged_bases.push(problem),
                replay => {
                    let mut replay = replay?;
                    replay.damaged_bases = damaged_bases;
                    return match crossing {
                        Some(crossing) => crossing.reach(self, replay, end).await,
                        None => replay.advance(until, end).await,
                    };
                }
            }
        }
        Err(match (damaged_bases.first(), bases.complete.first()) {
            (Some(problem), _) => {
                ArchiveError::Damaged(format!("{problem}; no point up to the requested one can be restored"))
            }
            (None, Some(base)) => {
                let earliest = format!("the earliest point that can be restored is {}", base.id.point);
                ArchiveError::Invalid(match until {
                    // A time without a date can mean yesterday, and the user may have another time zone in mind.
                    Until::BeforeTime(unix_ms) => {
                        format!("{} is too early: {earliest}", time::format(unix_ms, Zone::Utc))
                    }
                    Until::End | Until::Index(_) | Until::BeforeIndex(_) => earliest,
                })
            }
            (None, None) => no_base(),
        })
    }
}
