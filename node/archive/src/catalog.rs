//! Finds out from the names of the objects what can be restored.

use std::sync::Arc;

use millstream_objects::ObjectStore;
use serde::Serialize;

use super::error::ArchiveError;
use super::names::{BaseId, Folder, LogName, PartName};
use super::point::{Point, Window};
use super::store::Archive;

/// A copy of the state.
#[derive(Debug, Clone)]
pub struct Base {
    pub id: BaseId,
    /// The parts that exist, in their order.
    pub parts: Vec<PartName>,
    pub bytes: u64,
}

impl Base {
    /// The first part that is missing before the last existing one.
    pub fn missing_part(&self) -> Option<PartName> {
        let number = (0..).zip(&self.parts).find(|(number, part)| *number != part.number)?.0;
        Some(PartName { base: self.id, number, is_last: false })
    }
}

/// All bases, the oldest first.
#[derive(Debug, Default)]
pub struct Bases {
    pub complete: Vec<Base>,
    /// They were complete, and have lost a part.
    pub damaged: Vec<Base>,
    /// They lack their last part, so their upload is in progress or was given up.
    pub unfinished: Vec<Base>,
}

/// The parts of the log that the archive has.
#[derive(Debug, Default)]
pub struct Coverage {
    /// The first index and the end of each range without a gap, in order.
    ranges: Vec<(u64, Point)>,
    pub bytes: u64,
}

impl Coverage {
    /// `objects` are ordered by name.
    pub fn of(objects: &[(LogName, u64)]) -> Self {
        let mut coverage = Self::default();
        for (name, bytes) in objects {
            let mut first = name.first;
            while let Some((earlier, _)) = coverage.ranges.pop_if(|(_, end)| first <= end.log_index + 1) {
                first = first.min(earlier);
            }
            coverage.ranges.push((first, name.end()));
            coverage.bytes += bytes;
        }
        coverage
    }

    /// The last point that a replay from `start` reaches.
    pub fn reach(&self, start: Point) -> Point {
        let continues = |(first, end): &&(u64, Point)| (*first..=end.log_index).contains(&(start.log_index + 1));
        self.ranges.iter().find(continues).map_or(start, |(_, end)| *end)
    }

    /// The greatest index; 0 if there is no log.
    pub(crate) fn last_index(&self) -> u64 {
        self.ranges.last().map_or(0, |(_, end)| end.log_index)
    }
}

/// What an archive has of one cluster.
#[derive(Debug, Clone, Serialize)]
pub struct Content {
    pub location: String,
    pub cluster_id: String,
    /// The oldest first. There is a gap between two windows.
    pub windows: Vec<Window>,
    pub bases: u64,
    /// The size of the bases and the log.
    pub bytes: u64,
    /// The other clusters at the same location.
    pub other_cluster_ids: Vec<String>,
    /// Gaps and missing objects, as sentences for the operator.
    pub problems: Vec<String>,
}

impl Archive {
    /// The archive of the named cluster, or of the only one in the store.
    ///
    /// # Errors
    ///
    /// [`ArchiveError::Invalid`] with the choices if that does not select exactly one.
    pub async fn select(store: &Arc<dyn ObjectStore>, cluster_id: Option<&str>) -> Result<Self, ArchiveError> {
        let all = Self::all(store).await?;
        let selected: Vec<_> = all.iter().filter(|it| cluster_id.is_none_or(|id| id == it.cluster_id())).collect();
        if let [only] = selected[..] {
            return Ok(only.clone());
        }
        let (mut choices, mut present) = (Vec::new(), Vec::new());
        for archive in &all {
            let end = archive.end().await?;
            // The folder of an old cluster may have been deleted. That of a new one has a heartbeat before its first base.
            if end.is_some() || archive.heartbeat().await?.is_some() {
                present.push(archive);
            }
            let end = end.map_or_else(|| "without a base".to_owned(), |end| format!("up to {end}"));
            choices.push(format!("{} {end}", archive.cluster_id()));
        }
        if let ([only], None) = (&present[..], cluster_id) {
            return Ok((*only).clone());
        }
        let location = store.location();
        Err(ArchiveError::Invalid(match choices.is_empty() {
            true => format!("there is no archive at {location}"),
            false => format!("choose one of the clusters at {location} with --source-cluster: {}", choices.join("; ")),
        }))
    }

    pub async fn bases(&self) -> Result<Bases, ArchiveError> {
        let listed = self.list::<PartName>(Folder::Base, 0, usize::MAX).await?;
        let mut bases = Bases::default();
        for parts in listed.chunk_by(|(a, _), (b, _)| a.base == b.base) {
            let Some((last, _)) = parts.last() else { continue };
            let bytes = parts.iter().map(|(_, bytes)| bytes).sum();
            let base = Base { id: last.base, parts: parts.iter().map(|(name, _)| *name).collect(), bytes };
            match base.missing_part() {
                _ if !last.is_last && !millstream_streams::mutant!(UnfinishedBaseUsed) => bases.unfinished.push(base),
                Some(_) => bases.damaged.push(base),
                None => bases.complete.push(base),
            }
        }
        Ok(bases)
    }

    /// The objects with log entries after `index`.
    pub async fn log_after(&self, index: u64) -> Result<Vec<(LogName, u64)>, ArchiveError> {
        self.list(Folder::Log, index + 1, usize::MAX).await
    }

    /// The latest point that can be restored; `None` without a base.
    pub async fn end(&self) -> Result<Option<Point>, ArchiveError> {
        let Some(start) = self.bases().await?.complete.last().map(|base| base.id.point) else { return Ok(None) };
        Ok(Some(Coverage::of(&self.log_after(start.log_index).await?).reach(start)))
    }

    /// Lists all objects.
    pub async fn content(&self) -> Result<Content, ArchiveError> {
        let bases = self.bases().await?;
        let coverage = Coverage::of(&self.log_after(0).await?);
        let mut windows: Vec<Window> = Vec::new();
        for first in bases.complete.iter().map(|base| base.id.point) {
            if windows.last().is_none_or(|window| window.last.log_index < first.log_index) {
                windows.push(Window { first, last: coverage.reach(first) });
            }
        }
        // A base may be stored a moment before the log that leads to it, which is no gap.
        let before_gaps = windows.iter().filter(|window| window.last.log_index < coverage.last_index());
        let mut problems: Vec<_> = before_gaps.map(|it| format!("the log has a gap after {}", it.last)).collect();
        let missing = bases.damaged.iter().filter_map(Base::missing_part);
        problems.extend(missing.map(|part| format!("the object {} is missing", self.path(Folder::Base, part))));
        if windows.is_empty() {
            problems.push("there is no complete base, so nothing can be restored".to_owned());
        }
        Ok(Content {
            location: self.location().to_owned(),
            cluster_id: self.cluster_id().to_owned(),
            windows,
            bases: bases.complete.len() as u64,
            bytes: coverage.bytes + bases.complete.iter().map(|base| base.bytes).sum::<u64>(),
            other_cluster_ids: self.others().await?.iter().map(|other| other.cluster_id().to_owned()).collect(),
            problems,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overlapping_objects_close_gaps_and_others_remain() {
        let object = |(first, last)| (LogName { last, first, unix_ms: 0, checksum: 0 }, 1);
        let coverage = Coverage::of(&[(1, 4), (7, 8), (3, 9), (10, 12), (14, 20)].map(object));
        let reach = |log_index| coverage.reach(Point { log_index, unix_ms: 0 }).log_index;
        assert_eq!([0, 5, 12, 13, 20, 25].map(reach), [12, 12, 12, 20, 20, 25]);
    }
}
