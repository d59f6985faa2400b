//! Known problems of sled, with a test for each.

use std::collections::BTreeMap;
use std::path::Path;

use millstream_node::config::Engine;
use millstream_node::storage::StoreError;

use super::support::{Churn, Noise, Random, all, open, pattern, put, temporary};

/// sled never syncs the files in this directory.
fn blobs(state: &Path) -> usize {
    std::fs::read_dir(state.join("1/sled/blobs")).map_or(0, Iterator::count)
}

/// sled moves a leaf that is larger than a quarter of a segment to a file that it never syncs. A leaf has up to 16 of
/// our pieces, and the versions that replaced them since the leaf was last rewritten.
#[test]
fn blob_files_never_appear() {
    let (directory, mut random) = (temporary(), Random(1));
    let (_dir, store) = open(directory.path(), Engine::Sled).expect("opens");
    let mut model = BTreeMap::new();
    for round in 0..30_usize {
        let mut batch = Vec::new();
        for _ in 0..20 {
            // Adjacent rows of one full piece, which are replaced often, and rows of many pieces.
            let key = vec![b'k', random.below(40) as u8];
            let pieces = [1, 1, 1, 1, 8][random.below(5) as usize];
            let value = pattern(pieces * (24 << 10), round);
            model.insert(key.clone(), value.clone());
            batch.retain(|(other, _)| *other != key);
            batch.push((key, Some(value)));
        }
        store.commit(batch).expect("commits");
        assert_eq!(blobs(directory.path()), 0, "round {round}");
    }
    assert_eq!(all(&*store), model);
}

#[test]
fn a_commit_is_refused_if_a_blob_file_appears() {
    let directory = temporary();
    let (_dir, store) = open(directory.path(), Engine::Sled).expect("opens");
    store.commit(vec![put(b"row", "1")]).expect("commits");
    std::fs::write(directory.path().join("1/sled/blobs/17"), b"x").expect("writes");
    let error = store.commit(vec![put(b"row", "2")]).expect_err("refuses");
    assert!(matches!(&error, StoreError::Io(_)) && error.to_string().contains("does not sync"), "{error}");
}

/// sled overwrites a segment as soon as its content was written elsewhere. `power.rs` tests power failures during this.
#[test]
fn segments_that_are_used_again_lose_nothing() {
    let (directory, noise) = (temporary(), Noise::new());
    let churn = Churn { blocks: 600, live: 600, block_bytes: 20 << 10, pages: 100 };
    let (mut number, mut written) = (0, 0);
    for _ in 0..4 {
        let (_dir, store) = open(directory.path(), Engine::Sled).expect("opens");
        assert_eq!(churn.check(&*store, &noise), Ok(number));
        for _ in 0..15 {
            number += 1;
            let batch = churn.batch(number, &noise);
            written += batch.iter().filter_map(|(_, value)| value.as_ref()).map(bytes::Bytes::len).sum::<usize>();
            store.commit(batch).expect("commits");
        }
        assert_eq!(churn.check(&*store, &noise), Ok(number));
    }
    let length = std::fs::metadata(directory.path().join("1/sled/db")).expect("is there").len();
    assert!(length < written as u64 * 3 / 4, "{length} bytes of {written}: segments were used again");
}

/// sled does not validate its settings, and panics or fails if they are damaged.
#[test]
fn an_open_that_panics_is_an_error() {
    let directory = temporary();
    drop(open(directory.path(), Engine::Sled).expect("opens"));
    std::fs::write(directory.path().join("1/sled/conf"), b"segment_size: what\n").expect("writes");
    assert!(open(directory.path(), Engine::Sled).is_err());
}

/// sled rewrites whole leaves, unless the packs are spaced out.
#[test]
fn large_rows_are_written_once() {
    let directory = temporary();
    let (_dir, store) = open(directory.path(), Engine::Sled).expect("opens");
    let (value, rows) = (pattern(12_000, 0), 2_000_u32);
    for batch in 0..2 {
        store
            .commit(
                (0..rows / 2).map(|row| put(&[&[2, batch], &row.to_be_bytes()[..]].concat(), value.clone())).collect(),
            )
            .expect("commits");
    }
    // Nothing was deleted, so the file has all that sled has written.
    let length = std::fs::metadata(directory.path().join("1/sled/db")).expect("is there").len();
    assert!(length < u64::from(rows) * 12_000 * 5 / 4, "{length} bytes");
}
