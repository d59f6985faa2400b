//! Syncs a large file in steps. A sync of the log waits for all that the disk was given before, so clients would otherwise wait
//! for a whole checkpoint or snapshot.
//!
//! The steps follow the order of the file. Syncs between the writes would be simpler, but redb writes its pages in another order,
//! so that the kernel could not merge them: the disk got five times as many requests.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use millstream_node_world::File;
use parking_lot::{Mutex, MutexGuard};

/// Writes are counted for regions of this size, and a step has at least as many written bytes.
const STEP_BYTES: u64 = 1 << 20;

pub(super) struct IncrementalSync {
    file: Arc<dyn File>,
    /// Bytes written since the last sync, by the end of the region in which each write began.
    written: Mutex<BTreeMap<u64, u64>>,
}

impl IncrementalSync {
    pub(super) fn new(file: Arc<dyn File>) -> Self {
        Self { file, written: Mutex::default() }
    }

    fn written(&self) -> MutexGuard<'_, BTreeMap<u64, u64>> {
        self.written.lock()
    }
}

impl File for IncrementalSync {
    fn write_all_at(&self, buf: &[u8], offset: u64) -> io::Result<()> {
        self.file.write_all_at(buf, offset)?;
        *self.written().entry((offset + 1).next_multiple_of(STEP_BYTES)).or_default() += buf.len() as u64;
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        let regions = std::mem::take(&mut *self.written());
        let mut start = 0;
        let mut bytes = 0;
        for (end, written) in regions {
            bytes += written;
            if STEP_BYTES <= bytes {
                self.file.flush_range(start..end)?;
                start = end;
                bytes = 0;
            }
        }
        self.file.sync()
    }

    fn read_exact_at(&self, buf: &mut [u8], offset: u64) -> io::Result<()> {
        self.file.read_exact_at(buf, offset)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.file.set_len(len)
    }

    fn punch_hole(&self, range: std::ops::Range<u64>) -> io::Result<bool> {
        self.file.punch_hole(range)
    }

    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }

    fn disk_bytes(&self) -> io::Result<u64> {
        self.file.disk_bytes()
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]
mod tests {
    use std::ops::Range;

    use millstream_node_world::{Fs, OpenMode, RealFs};

    use super::*;

    const BAD_REGION: u64 = 100;

    /// Records the regions that are flushed, and `None` for a sync.
    #[derive(Default)]
    struct Recorder(Mutex<Vec<Option<Range<u64>>>>);

    impl File for Recorder {
        fn read_exact_at(&self, _: &mut [u8], _: u64) -> io::Result<()> {
            Ok(())
        }
        fn write_all_at(&self, _: &[u8], _: u64) -> io::Result<()> {
            Ok(())
        }
        fn set_len(&self, _: u64) -> io::Result<()> {
            Ok(())
        }
        fn len(&self) -> io::Result<u64> {
            Ok(0)
        }
        fn flush_range(&self, range: Range<u64>) -> io::Result<()> {
            self.0.lock().push(Some(range.start / STEP_BYTES..range.end / STEP_BYTES));
            if range.contains(&(BAD_REGION * STEP_BYTES)) { Err(io::Error::other("bad sector")) } else { Ok(()) }
        }
        fn sync(&self) -> io::Result<()> {
            self.0.lock().push(None);
            Ok(())
        }
    }

    #[test]
    fn steps_follow_the_file_and_end_with_a_sync_or_the_first_error() {
        let recorder = Arc::new(Recorder::default());
        let file = IncrementalSync::new(recorder.clone());
        let sync_after_halves = |regions: &[u64]| {
            for region in regions {
                file.write_all_at(&vec![1; STEP_BYTES as usize / 2], region * STEP_BYTES).unwrap();
            }
            (file.sync().is_ok(), std::mem::take(&mut *recorder.0.lock()))
        };
        assert_eq!(sync_after_halves(&[9, 0, 7, 3, 0]), (true, vec![Some(0..1), Some(1..8), None]));
        assert_eq!(sync_after_halves(&[9]), (true, vec![None]));
        assert_eq!(sync_after_halves(&[1, BAD_REGION, 200, 201]), (false, vec![Some(0..101)]));
    }

    #[test]
    fn steps_may_lie_beyond_the_end_of_a_real_file() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("file");
        let file = IncrementalSync::new(RealFs.open(&path, OpenMode::CreateNew).unwrap());
        for region in 0..3 {
            file.write_all_at(&vec![7; STEP_BYTES as usize], region * STEP_BYTES).unwrap();
        }
        file.set_len(3).unwrap();
        file.sync().unwrap();
        assert_eq!(RealFs.read(&path).unwrap(), [7; 3]);
    }
}
