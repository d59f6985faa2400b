//! A received snapshot as several files, which are removed as they are read. So the snapshot and the store that is built from it
//! together take little more space than that store.

use std::io;
use std::sync::Arc;

use millstream_node_world::{File, OpenMode, World};
use parking_lot::Mutex;

use super::send::Spool;

/// A snapshot is divided into this many files at most.
const PIECES_MAX: u64 = 32;
/// Bytes of a file at least, except the last one.
const PIECE_BYTES_MIN: u64 = 64 << 10;

/// The length of the files of a snapshot with this length.
pub(super) fn piece_bytes(length: u64) -> u64 {
    length.div_ceil(PIECES_MAX).max(PIECE_BYTES_MIN)
}

/// It is written from its start to its end, and then read once in the same order.
pub(super) struct Pieces {
    world: World,
    /// Has the beginning of the names of the files.
    name: Spool,
    length: u64,
    /// Those that were begun. `None`: it was read.
    pieces: Mutex<Vec<Option<Piece>>>,
}

struct Piece {
    file: Arc<dyn File>,
    _spool: Spool,
}

impl Pieces {
    pub(super) fn new(world: &World, name: Spool, length: u64) -> Self {
        Self { world: world.clone(), name, length, pieces: Mutex::default() }
    }

    pub(super) fn name(&self) -> &Spool {
        &self.name
    }

    /// The number of the piece with this offset, the offset in that piece, and how many of `bytes` are in it.
    fn locate(&self, offset: u64, bytes: usize) -> io::Result<(usize, u64, usize)> {
        if self.length < offset.saturating_add(bytes as u64) {
            return Err(io::Error::new(io::ErrorKind::UnexpectedEof, "the snapshot is shorter"));
        }
        let size = piece_bytes(self.length);
        Ok(((offset / size) as usize, offset % size, (size - offset % size).min(bytes as u64) as usize))
    }
}

fn file_of(pieces: &[Option<Piece>], number: usize) -> io::Result<&dyn File> {
    let piece = pieces.get(number).and_then(Option::as_ref);
    piece.map(|piece| &*piece.file).ok_or_else(|| io::Error::other("this part of the snapshot is not there"))
}

impl File for Pieces {
    fn write_all_at(&self, mut buf: &[u8], mut offset: u64) -> io::Result<()> {
        let mut pieces = self.pieces.lock();
        while !buf.is_empty() {
            let (number, within, bytes) = self.locate(offset, buf.len())?;
            if number == pieces.len() {
                let spool = self.name.numbered(number);
                pieces.push(Some(Piece { file: self.world.fs.open(&spool.path, OpenMode::CreateNew)?, _spool: spool }));
            }
            file_of(&pieces, number)?.write_all_at(&buf[..bytes], within)?;
            (buf, offset) = (&buf[bytes..], offset + bytes as u64);
        }
        Ok(())
    }

    fn read_exact_at(&self, mut buf: &mut [u8], mut offset: u64) -> io::Result<()> {
        let mut pieces = self.pieces.lock();
        while !buf.is_empty() {
            let (number, within, bytes) = self.locate(offset, buf.len())?;
            pieces.iter_mut().take(number).for_each(|piece| *piece = None);
            let (part, rest) = buf.split_at_mut(bytes);
            file_of(&pieces, number)?.read_exact_at(part, within)?;
            (buf, offset) = (rest, offset + bytes as u64);
        }
        Ok(())
    }

    fn len(&self) -> io::Result<u64> {
        Ok(self.length)
    }

    fn set_len(&self, _len: u64) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// A start removes the files, so nothing needs to be durable.
    fn sync(&self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]
mod tests {
    use millstream_node_storage::DataDir;

    use super::super::send::prepare_spool;
    use super::*;

    #[test]
    fn the_files_of_a_snapshot_are_removed_as_they_are_read() {
        let (world, directory) = (World::real(), tempfile::tempdir().unwrap());
        let data_dir = DataDir::open(&world, &directory.path().join("data"), 1).unwrap();
        prepare_spool(&world, &data_dir.spool_path()).unwrap();
        let files = || world.fs.list(&data_dir.spool_path()).unwrap().len();
        let content: Vec<u8> = (0..300_000_u32).map(|n| (n % 251) as u8).collect();
        let pieces = Pieces::new(&world, Spool::new(&world, &data_dir, "incoming"), 300_000);
        for (chunk, n) in content.chunks(70_000).zip(0..) {
            pieces.write_all_at(chunk, n * 70_000).unwrap();
        }
        assert!(pieces.write_all_at(&[0], 300_000).is_err());
        assert_eq!(files(), 5);
        let mut read = vec![0; 300_000];
        for ((chunk, n), left) in read.chunks_mut(100_000).zip(0..).zip([4, 2, 1]) {
            pieces.read_exact_at(chunk, n * 100_000).unwrap();
            assert_eq!(files(), left);
        }
        assert!(read == content && pieces.read_exact_at(&mut [0], 0).is_err());
        drop(pieces);
        assert_eq!(files(), 0);
    }
}
