//! Rows as one file, for a transfer to another node.
//!
//! ```text
//! magic u64
//! blocks   length u32, crc32c u32 (seeded with the checksum before), rows ..
//!          row: key length u32, value length u32, key, value
//! trailer  ffffffff u32, crc32c u32 (seeded likewise, of the count), count of rows u64
//! ```
//! All numbers are little-endian. Each checksum continues the one before, so a block that is missing, repeated or out
//! of order does not verify. A file without its trailer is not a snapshot.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::{Buf, Bytes};
use millstream_node_world::{File, OpenMode, World};

use super::incremental_sync::IncrementalSync;

const MAGIC: &[u8; 8] = b"MILSNAP\x01";
/// A block is written when it has at least this many bytes.
const BLOCK_BYTES: usize = 256 << 10;
/// The limit of a block. A block is this large only if one row is.
const BLOCK_BYTES_MAX: u32 = 1 << 30;
const BLOCK_HEADER: usize = 8;
const ROW_HEADER: usize = 8;
const TRAILER: u32 = u32::MAX;
const TRAILER_BYTES: u64 = 16;

pub struct SnapshotWriter {
    world: World,
    path: PathBuf,
    file: IncrementalSync,
    /// Header and rows of the block being filled.
    block: Vec<u8>,
    /// Where the block will be written.
    offset: u64,
    encoder: SnapshotEncoder,
}

impl SnapshotWriter {
    /// Creates the file. Replaces an existing one.
    pub fn create(world: &World, path: &Path) -> io::Result<Self> {
        if world.fs.exists(path)? {
            world.fs.remove_file(path)?;
        }
        let file = IncrementalSync::new(world.fs.open(path, OpenMode::CreateNew)?);
        file.write_all_at(MAGIC, 0)?;
        let world = world.clone();
        let path = path.to_owned();
        let offset = MAGIC.len() as u64;
        Ok(Self { world, path, file, block: vec![0; BLOCK_HEADER], offset, encoder: SnapshotEncoder::default() })
    }

    /// Fails if the row is too large for a block: about 1 GiB.
    pub fn row(&mut self, key: &[u8], value: &[u8]) -> io::Result<()> {
        self.encoder.push_row(&mut self.block, key, value)?;
        if BLOCK_BYTES <= self.block.len() { self.write_block() } else { Ok(()) }
    }

    fn write_block(&mut self) -> io::Result<()> {
        self.encoder.seal(&mut self.block);
        self.file.write_all_at(&self.block, self.offset)?;
        self.offset += self.block.len() as u64;
        self.block.truncate(BLOCK_HEADER);
        Ok(())
    }

    /// Completes the file and returns its length in bytes. The file and its name are on stable storage then.
    pub fn finish(mut self) -> io::Result<u64> {
        if BLOCK_HEADER < self.block.len() {
            self.write_block()?;
        }
        self.file.write_all_at(&self.encoder.trailer(), self.offset)?;
        self.file.sync()?;
        if let Some(directory) = self.path.parent() {
            self.world.fs.sync_dir(directory)?;
        }
        Ok(self.offset + TRAILER_BYTES)
    }
}

/// Makes the blocks and the trailer of a file, without writing them.
#[derive(Default)]
pub struct SnapshotEncoder {
    crc: u32,
    rows: u64,
}

impl SnapshotEncoder {
    pub const TRAILER_BYTES: u64 = TRAILER_BYTES;

    /// For further rows of a complete file. They take the place of its trailer. Blocks.
    pub fn continuing(file: &dyn File) -> io::Result<Self> {
        let (mut offset, mut crc) = (MAGIC.len() as u64, 0);
        loop {
            // Each block is followed by at least as many bytes.
            let mut header = [0; TRAILER_BYTES as usize];
            file.read_exact_at(&mut header, offset)?;
            let mut header = &header[..];
            let (length, next_crc) = (header.get_u32_le(), header.get_u32_le());
            if length == TRAILER {
                return Ok(Self { crc, rows: header.get_u64_le() });
            }
            offset += BLOCK_HEADER as u64 + u64::from(length);
            crc = next_crc;
        }
    }

    /// The length of a [block](Self::block) whose key and value have this many bytes together.
    pub fn block_bytes(row_bytes: u64) -> u64 {
        (BLOCK_HEADER + ROW_HEADER) as u64 + row_bytes
    }

    /// The next block, with this one row.
    pub fn block(&mut self, key: &[u8], value: &[u8]) -> io::Result<Vec<u8>> {
        let mut block = vec![0; BLOCK_HEADER];
        self.push_row(&mut block, key, value)?;
        self.seal(&mut block);
        Ok(block)
    }

    pub fn trailer(&self) -> Vec<u8> {
        let count = self.rows.to_le_bytes();
        [&TRAILER.to_le_bytes()[..], &crc32c::crc32c_append(self.crc, &count).to_le_bytes(), &count].concat()
    }

    fn push_row(&mut self, block: &mut Vec<u8>, key: &[u8], value: &[u8]) -> io::Result<()> {
        if (BLOCK_BYTES_MAX as usize - BLOCK_BYTES) <= key.len().saturating_add(value.len()) {
            return Err(io::Error::new(io::ErrorKind::InvalidInput, "a row too large for a snapshot"));
        }
        block.extend_from_slice(&(key.len() as u32).to_le_bytes());
        block.extend_from_slice(&(value.len() as u32).to_le_bytes());
        block.extend_from_slice(key);
        block.extend_from_slice(value);
        self.rows += 1;
        Ok(())
    }

    /// Fills in the header of a block.
    fn seal(&mut self, block: &mut [u8]) {
        let (header, rows) = block.split_at_mut(BLOCK_HEADER);
        self.crc = crc32c::crc32c_append(self.crc, rows);
        header[..4].copy_from_slice(&(rows.len() as u32).to_le_bytes());
        header[4..].copy_from_slice(&self.crc.to_le_bytes());
    }
}

/// Iterates over the rows of a file in the order they were written. If the file is damaged, the last item is an error: the
/// rows are complete only if the iteration ends without one.
pub struct SnapshotFile {
    path: PathBuf,
    file: Arc<dyn File>,
    len: u64,
    offset: u64,
    crc: u32,
    /// Rows read so far.
    rows: u64,
    /// The unread rest of the current block.
    block: Bytes,
    ended: bool,
}

impl SnapshotFile {
    /// The content is verified while it is read, not here.
    pub fn open(world: &World, path: &Path) -> io::Result<Self> {
        Self::new(world.fs.open(path, OpenMode::Read)?, path)
    }

    /// Reads an open file once, from its start to its end. Errors name it by `path`.
    pub fn new(file: Arc<dyn File>, path: &Path) -> io::Result<Self> {
        let len = file.len()?;
        let offset = MAGIC.len() as u64;
        let path = path.to_owned();
        let snapshot = Self { path, file, len, offset, crc: 0, rows: 0, block: Bytes::new(), ended: false };
        if len < offset + TRAILER_BYTES {
            return Err(snapshot.damaged("it is too short"));
        }
        let mut magic = [0; MAGIC.len()];
        snapshot.file.read_exact_at(&mut magic, 0)?;
        if magic != *MAGIC {
            return Err(snapshot.damaged("it is not a snapshot, or was written by a newer version"));
        }
        Ok(snapshot)
    }

    fn damaged(&self, what: &str) -> io::Error {
        let message = format!("the snapshot {} is damaged: {what}", self.path.display());
        io::Error::new(io::ErrorKind::InvalidData, message)
    }

    fn next_row(&mut self) -> io::Result<Option<(Vec<u8>, Bytes)>> {
        while self.block.is_empty() {
            if self.ended || self.read_block()? {
                self.ended = true;
                return Ok(None);
            }
        }
        if self.block.len() < ROW_HEADER {
            return Err(self.damaged("a row is truncated"));
        }
        let key = self.block.get_u32_le() as usize;
        let value = self.block.get_u32_le() as usize;
        if self.block.len() < key.saturating_add(value) {
            return Err(self.damaged("a row is truncated"));
        }
        let row = (self.block.split_to(key).to_vec(), self.block.split_to(value));
        self.rows += 1;
        Ok(Some(row))
    }

    /// Reads and verifies the next block. Returns whether it was the trailer.
    fn read_block(&mut self) -> io::Result<bool> {
        let left = self.len.saturating_sub(self.offset);
        if left < TRAILER_BYTES {
            return Err(self.damaged("its end is missing"));
        }
        let mut header = [0; BLOCK_HEADER];
        self.file.read_exact_at(&mut header, self.offset)?;
        let mut header = &header[..];
        let length = header.get_u32_le();
        let crc = header.get_u32_le();
        let is_trailer = length == TRAILER;
        let length = if is_trailer { TRAILER_BYTES as u32 - BLOCK_HEADER as u32 } else { length };
        if BLOCK_BYTES_MAX < length || left < BLOCK_HEADER as u64 + u64::from(length) {
            return Err(self.damaged("a block is truncated"));
        }
        let mut content = vec![0; length as usize];
        self.file.read_exact_at(&mut content, self.offset + BLOCK_HEADER as u64)?;
        self.crc = crc32c::crc32c_append(self.crc, &content);
        self.offset += BLOCK_HEADER as u64 + u64::from(length);
        if self.crc != crc {
            return Err(self.damaged("a block does not match its checksum"));
        }
        let mut block = Bytes::from(content);
        if !is_trailer {
            self.block = block;
            return Ok(false);
        }
        let complete = block.get_u64_le() == self.rows && self.offset == self.len;
        if complete { Ok(true) } else { Err(self.damaged("rows are missing or added")) }
    }
}

impl Iterator for SnapshotFile {
    type Item = io::Result<(Vec<u8>, Bytes)>;

    fn next(&mut self) -> Option<Self::Item> {
        let row = self.next_row().transpose();
        if matches!(row, Some(Err(_))) {
            self.ended = true;
            self.block = Bytes::new();
        }
        row
    }
}
