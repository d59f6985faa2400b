//! Checks that the archive restores the states that the cluster has had.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use millstream_node::archive::{Archive, ArchiveError, Until, Window};
use millstream_node::archiver::Replayer;
use millstream_timeline::FaultKind;

use super::{Cluster, Failure, failure, host};
use crate::checks::Check;
use crate::describe::Description;
use crate::objects::SimObjects;

const CHECK: Check = Check::ArchiveRestores;
/// Time limit for the archive to catch up, which may need a new base.
const CATCH_UP: Duration = Duration::from_secs(30);

impl Cluster {
    pub fn objects(&self) -> &SimObjects {
        &self.objects
    }

    /// Runs `meanwhile` with an empty store. Then the objects return and hide the new ones, as the mount of a file system does.
    pub fn with_archive_unmounted(
        &mut self,
        meanwhile: impl FnOnce(&mut Self) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let (from, mounted) = (self.elapsed(), std::mem::take(&mut *self.objects.content.objects()));
        let result = meanwhile(self);
        *self.objects.content.objects() = mounted;
        let fault = Description::new(FaultKind::Storage, &[""; 0], "unmount the archive");
        self.record(|recording, now| recording.add_fault(from.as_millis() as u64, now, fault));
        // A later call can share a download that has begun before the mount.
        self.unmounted = Some((from.as_millis() as u64, self.elapsed().as_millis() as u64 + 200));
        result
    }

    /// The archive, read without faults and without latency.
    fn archive(&self) -> Option<Archive> {
        Archive::select(&(self.objects.content.clone() as _), None).now_or_never()?.ok()
    }

    /// What the archive claims that it can restore.
    pub fn archive_windows(&self) -> Vec<Window> {
        let content = self.archive().and_then(|archive| archive.content().now_or_never()?.ok());
        content.map(|content| content.windows).unwrap_or_default()
    }

    /// The greatest index that a running node has applied.
    pub fn applied_index(&self) -> u64 {
        self.statuses().into_iter().filter_map(|(_, status)| Some(status?.applied_index)).max().unwrap_or(0)
    }

    /// The greatest log index in the archive, which may lie after a gap.
    fn archived_index(&self) -> Option<u64> {
        let last = |path: &String| path.split_once("/log/")?.1.split('-').next()?.parse().ok();
        self.objects.content.objects().keys().filter_map(last).max()
    }

    /// Repairs the object store, and waits until the archive can restore all that is applied now, and its own end: a gap must get a
    /// new base. Then [checks](Self::check_archive) it.
    pub fn archive_catches_up(&mut self, samples: usize) -> Result<(), Failure> {
        self.objects.set_faults(0);
        self.objects.set_down(false);
        let applied = Some(self.applied_index());
        self.run_until(CHECK, CATCH_UP, |cluster| {
            applied.max(cluster.archived_index()) <= cluster.archive_windows().last().map(|it| it.last.log_index)
        })?;
        self.check_archive(samples)
    }

    /// Fails if the archive has or has had a gap.
    pub fn check_archive_has_no_gap(&mut self) -> Result<(), Failure> {
        // A base may be stored a moment before the log that leads to it, which is no gap.
        self.run_until(CHECK, CATCH_UP, |cluster| {
            cluster.archive_windows().last().map(|window| window.first.log_index) <= cluster.archived_index()
        })?;
        let windows = self.archive_windows();
        if windows.len() == 1 && !self.witness().marks().contains_key("archive_gap") {
            return Ok(());
        }
        Err(failure(CHECK, format!("it has had a gap although the log was kept; its windows are {windows:?}")))
    }

    /// Restores both ends of each window and `samples` random points in it, and passes the states to the witness.
    pub fn check_archive(&mut self, samples: usize) -> Result<(), Failure> {
        self.record_check(CHECK);
        let archive = self.archive().ok_or_else(|| failure(CHECK, "there is no archive"))?;
        // A restore would hide this, because it uses an older base in place of a damaged one.
        let is_last_part = |path: &&String| path.contains("/base/") && path.ends_with("-1");
        let finished = self.objects.content.objects().keys().filter(is_last_part).count() as u64;
        if archive.content().now_or_never().and_then(Result::ok).is_some_and(|content| finished < content.bases) {
            return Err(failure(CHECK, "a base counts although it lacks its last part"));
        }
        let mut indexes = Vec::new();
        for Window { first, last } in self.archive_windows() {
            indexes.extend([first.log_index, last.log_index]);
            indexes
                .extend((0..samples).map(|_| first.log_index + self.rng.below(last.log_index - first.log_index + 1)));
        }
        let (world, runtime) = host::separate_machine(self.time.clone()).map_err(|error| failure(CHECK, error))?;
        let restore = async {
            let replayer = Replayer::temporary(&world, archive, &host::data_dir(), Arc::new(drop))?;
            for until in indexes.into_iter().map(Until::Index).chain([Until::End]) {
                let replay = replayer.replay(until).await?;
                let index = replay.point().log_index;
                if ![Until::End, Until::Index(index)].contains(&until) {
                    return Err(ArchiveError::Invalid(format!("a restore to {until:?} has ended at {index}")));
                }
                replayer.check_segments(&replay.state, true).await?;
                let rows = replay.state.all_rows(replay.blocks());
                self.witness.note_restored(index, &rows.map_err(|error| ArchiveError::Damaged(error.to_string()))?);
                self.witness.recount("the archive", &replay.state);
                self.marks.mark("archive_restored");
            }
            Ok(())
        };
        runtime.block_on(restore).map_err(|error: ArchiveError| failure(CHECK, error))
    }
}
