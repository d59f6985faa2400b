//! A segment: one file of the log.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use millstream_node_world::{File, Fs, OpenMode};

use super::decode::{u32_at, u64_at};

/// Bytes before a segment's first batch.
pub(super) const SEGMENT_HEADER: u64 = 64;

/// The highest byte is the version of the format.
const MAGIC: u64 = 0x0100_4c41_574c_494d;
/// Zeros are written and synced in steps of this many bytes, so that a new segment does not delay the syncs of the
/// current one for long.
const ZEROS: u64 = 1 << 20;
/// Bytes of one write of zeros. Linux caches a file in pieces (folios) as large as the writes that created it, and each later
/// write and sync of a batch examines all blocks of its piece.
const ZEROS_PER_WRITE: u64 = 32 << 10;

pub(super) struct Segment {
    /// Part of the file name and of the seed of the checksums.
    pub(super) sequence: u64,
    /// Seed of all checksums in the segment. It depends on a random salt that no client knows, so no payload can look
    /// like a batch.
    pub(super) seed: u32,
    /// Length of the file in bytes.
    pub(super) size: u64,
    pub(super) path: PathBuf,
    pub(super) file: Arc<dyn File>,
    /// All bytes before this one were synced.
    synced: AtomicU64,
}

impl Segment {
    /// A segment without batches.
    pub(super) fn new(path: PathBuf, file: Arc<dyn File>, header: &SegmentHeader) -> Self {
        let SegmentHeader { sequence, size, .. } = *header;
        Self { sequence, seed: header.seed(), size, path, file, synced: AtomicU64::new(SEGMENT_HEADER) }
    }

    /// All bytes before this one were synced.
    pub(super) fn synced(&self) -> u64 {
        self.synced.load(Ordering::Acquire)
    }

    pub(super) fn set_synced(&self, end: u64) {
        self.synced.store(end, Ordering::Release);
    }
}

impl std::fmt::Debug for Segment {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Segment({})", self.sequence)
    }
}

#[derive(Debug, Clone, Copy)]
pub(super) struct SegmentHeader {
    pub(super) sequence: u64,
    pub(super) size: u64,
    pub(super) salt: u64,
}

impl SegmentHeader {
    /// Reads and verifies a header. `None` if these bytes are not a segment's header.
    pub(super) fn read(bytes: &[u8]) -> Option<Self> {
        let bytes: &[u8; SEGMENT_HEADER as usize] = bytes.get(..SEGMENT_HEADER as usize)?.try_into().ok()?;
        let valid = u64_at(bytes, 0) == MAGIC && u32_at(bytes, 32) == crc32c::crc32c(&bytes[..32]);
        valid.then(|| Self { sequence: u64_at(bytes, 8), salt: u64_at(bytes, 16), size: u64_at(bytes, 24) })
    }

    fn write(&self) -> [u8; SEGMENT_HEADER as usize] {
        let mut bytes = [0; SEGMENT_HEADER as usize];
        bytes[0..8].copy_from_slice(&MAGIC.to_le_bytes());
        bytes[8..16].copy_from_slice(&self.sequence.to_le_bytes());
        bytes[16..24].copy_from_slice(&self.salt.to_le_bytes());
        bytes[24..32].copy_from_slice(&self.size.to_le_bytes());
        let crc = crc32c::crc32c(&bytes[..32]);
        bytes[32..36].copy_from_slice(&crc.to_le_bytes());
        bytes
    }

    fn seed(&self) -> u32 {
        crc32c::crc32c_append(crc32c::crc32c(&self.salt.to_le_bytes()), &self.sequence.to_le_bytes())
    }
}

pub(super) fn path_of(directory: &Path, sequence: u64) -> PathBuf {
    directory.join(format!("{sequence:016x}.wal"))
}

/// `None` if this is not the name of a segment.
pub(super) fn sequence_of(name: &str) -> Option<u64> {
    number_of(name, ".wal")
}

/// The name of a file before it becomes segment `sequence`, and after that segment is purged.
pub(super) fn spare_path_of(directory: &Path, sequence: u64) -> PathBuf {
    directory.join(format!("{sequence:016x}.spare"))
}

/// Whether this is the name of a file that is not part of the log: a spare one, or one that was not complete.
pub(super) fn is_spare(name: &str) -> bool {
    number_of(name, ".spare").is_some()
}

/// The sequence in the name of a segment or of a spare file.
pub(super) fn sequence_of_any(name: &str) -> Option<u64> {
    sequence_of(name).or_else(|| number_of(name, ".spare"))
}

fn number_of(name: &str, extension: &str) -> Option<u64> {
    let digits = name.strip_suffix(extension).filter(|digits| digits.len() == 16)?;
    u64::from_str_radix(digits, 16).ok()
}

/// How a new file gets its zeros.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fill {
    /// They are written, so the sync of a batch has no metadata to write.
    Write,
    /// Their space is only reserved. That halves the bytes written, but each sync also writes metadata.
    Allocate,
}

/// Creates a segment full of zeros. The file and its name are durable then. If that fails, the file is removed.
///
/// The zeros are written here so that the later sync of a batch has no new blocks and no new length to store.
pub(super) fn create(fs: &dyn Fs, directory: &Path, header: &SegmentHeader, fill: Fill) -> io::Result<Segment> {
    let draft = spare_path_of(directory, header.sequence);
    if fs.exists(&draft)? {
        fs.remove_file(&draft)?;
    }
    let file = fs.open(&draft, OpenMode::CreateNew)?;
    let zeros = || match fill == Fill::Allocate && file.allocate(header.size)? {
        true => Ok(()),
        false => write_zeros(&*file, SEGMENT_HEADER, header.size),
    };
    let made = zeros().and_then(|()| adopt(fs, directory, &draft, file, header));
    made.inspect_err(|_| {
        // The error may be a full disk. If the removal fails, the next start removes the file.
        let _ = fs.remove_file(&draft);
    })
}

/// Turns a spare file of the right length into a segment. The header and the new name are durable then.
pub(super) fn reuse(fs: &dyn Fs, directory: &Path, spare: &Path, header: &SegmentHeader) -> io::Result<Segment> {
    let file = fs.open(spare, OpenMode::Write)?;
    adopt(fs, directory, spare, file, header)
}

/// Writes the header, and then renames the file: so a file with the name of a segment always has the right header.
fn adopt(
    fs: &dyn Fs,
    directory: &Path,
    draft: &Path,
    file: Arc<dyn File>,
    header: &SegmentHeader,
) -> io::Result<Segment> {
    file.write_all_at(&header.write(), 0)?;
    if !millstream_streams::mutant!(SegmentHeaderNotSynced) {
        file.sync()?;
    }
    let path = path_of(directory, header.sequence);
    fs.rename(draft, &path)?;
    if !millstream_streams::mutant!(SegmentNameNotSynced) {
        fs.sync_dir(directory)?;
    }
    Ok(Segment::new(path, file, header))
}

/// Writes zeros from `start` to `end`, with a sync after each step.
pub(super) fn write_zeros(file: &dyn File, start: u64, end: u64) -> io::Result<()> {
    let zeros = vec![0; ZEROS_PER_WRITE as usize];
    let mut at = start;
    while at < end {
        let next = (at + 1).next_multiple_of(ZEROS_PER_WRITE).min(end);
        file.write_all_at(&zeros[..(next - at) as usize], at)?;
        if next == end || next.is_multiple_of(ZEROS) {
            file.sync()?;
        }
        at = next;
    }
    Ok(())
}
