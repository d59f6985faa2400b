//! Keeps a scheduled `backup --force` from replacing the last backup of a lost cluster by one of the empty cluster in its place.

use std::fs::File;
use std::io::{ErrorKind, Read};
use std::path::Path;

use millstream_text::escape;

use crate::error::CliError;

/// The first bytes of each backup.
const MAGIC: &[u8] = b"MILSNAP";
/// A backup begins with the members, and then with the row that has the id of its cluster as plain text.
const HEAD_BYTES: u64 = 1 << 20;

/// Fails if `file` is a backup of a cluster whose data the cluster `cluster_id` does not continue.
pub(super) fn check_replaceable(file: &Path, cluster_id: &str) -> Result<(), CliError> {
    // Opening a named pipe would wait for a writer.
    if !file.is_file() {
        return Ok(());
    }
    let mut head = Vec::new();
    match File::open(file).and_then(|opened| opened.take(HEAD_BYTES).read_to_end(&mut head)) {
        Err(error) if error.kind() != ErrorKind::NotFound => {
            return Err(CliError::Usage(format!("cannot check whose backup {} is: {error}", file.display())));
        }
        _ => {}
    }
    // A cluster that was restored or promoted keeps the first half of the id.
    let shared = &cluster_id.as_bytes()[..cluster_id.len() / 2];
    if !head.starts_with(MAGIC) || !shared.is_empty() && head.windows(shared.len()).any(|part| part == shared) {
        return Ok(());
    }
    Err(CliError::Usage(format!(
        "{} is the backup of another cluster than {}, and may be the last copy of its data: restore it, or move it away and repeat \
         this command",
        file.display(),
        escape::line(cluster_id)
    )))
}
