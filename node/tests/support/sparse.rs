//! Files that consist mostly of zeros. That of a small sled store has many MiB, and tests of damage write it hundreds of times.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::Path;

const ZEROS: &[u8] = &[0; 16 << 10];

/// Compares slices, which is also fast in a build that is not optimised.
pub(crate) fn is_zero(bytes: &[u8]) -> bool {
    bytes.chunks(ZEROS.len()).all(|chunk| chunk == &ZEROS[..chunk.len()])
}

/// Writes a file with holes instead of long runs of zeros, and creates its directory.
pub(crate) fn write(path: &Path, content: &[u8]) {
    fs::create_dir_all(path.parent().expect("has one")).expect("creates");
    let file = File::create(path).expect("creates");
    file.set_len(content.len() as u64).expect("grows");
    for (chunk, offset) in content.chunks(ZEROS.len()).zip((0..).step_by(ZEROS.len())) {
        if !is_zero(chunk) {
            file.write_all_at(chunk, offset).expect("writes");
        }
    }
}
