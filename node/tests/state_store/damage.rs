//! Damaged files: a read returns an error or the right value, never a wrong one, and never panics.

use std::collections::BTreeMap;
use std::path::Path;

use bytes::Bytes;
use millstream_node::config::Engine;
use millstream_node::storage::{StoreError, verify_all};

use super::fixture;
use super::support::{ENGINES, all, copy_all, main_file, open, pattern, put, read_all, temporary};
use crate::support::{image, sparse};

/// A directory in memory, if there is one, because thousands of stores are opened, and each open syncs.
fn fast_temporary() -> tempfile::TempDir {
    tempfile::tempdir_in("/dev/shm").unwrap_or_else(|_| temporary())
}

/// A store with rows of many sizes, some of them replaced or deleted, which was closed and opened several times.
fn small_store(state: &Path, engine: Engine) {
    for life in 0..3_usize {
        let (_dir, store) = open(state, engine).expect("opens");
        for batch in 0..4_usize {
            let seed = life * 4 + batch;
            let mut rows: Vec<_> = (0..12_usize)
                .map(|row| put(&[(row * 3 + batch) as u8; 5], pattern((row * 97 + seed * 31) % 1_100, seed)))
                .collect();
            rows.push(put(b"wide", pattern(30_000 + seed, seed)));
            rows.push((vec![seed as u8; 5], None));
            store.commit(rows).expect("commits");
        }
    }
}

/// Opens a store that may be damaged and reads all rows in every possible way.
fn served(state: &Path, engine: Engine, expected: &BTreeMap<Vec<u8>, Bytes>) -> Result<(), StoreError> {
    let (dir, store) = open(state, engine)?;
    for (key, value) in expected {
        match store.get(key) {
            Ok(found) => assert_eq!(found.as_ref(), Some(value), "get {}", key.escape_ascii()),
            Err(error) => assert!(matches!(error, StoreError::Corrupt { .. }), "{error}"),
        }
    }
    assert_eq!(store.get(b"nowhere").unwrap_or_default(), None);
    let scanned = read_all(&*store);
    let verified = verify_all(&*store, |_| {});
    match &scanned {
        Ok(rows) => assert!(rows == expected, "{} rows of {} are scanned", rows.len(), expected.len()),
        Err(_) => assert!(verified.as_ref().map_or(true, |verified| !verified.damaged.is_empty())),
    }
    // A migration fails, or keeps all rows.
    if store.needs_migration() {
        dir.migrate(0)?;
        assert!(read_all(&*store)? == *expected, "the migration has changed the rows");
    }
    scanned.and(verified.map(drop))
}

/// Gets the name and the content of a file, and passes damaged versions with a description to the last argument.
type Damage<'a> = &'a mut dyn FnMut(&Path, &[u8], &mut dyn FnMut(Option<&[u8]>, &str));

/// Damages the files of a store in each format.
fn damage_files(engine: Engine, mut damage: impl FnMut(&Path, &[u8], &mut dyn FnMut(Option<&[u8]>, &str))) {
    let (earlier, current) = (fast_temporary(), fast_temporary());
    fixture::unpack("1", engine, earlier.path());
    damage_store(earlier.path(), engine, &mut damage);
    small_store(current.path(), engine);
    damage_store(current.path(), engine, &mut damage);
}

fn damage_store(whole: &Path, engine: Engine, damage: Damage<'_>) {
    let expected = all(&*open(whole, engine).expect("opens").1);
    let copy = fast_temporary();
    let (mut tried, mut noticed) = (0, 0);
    let originals = image(whole);
    for (name, content) in &originals {
        damage(name, content, &mut |content, what| {
            let state = copy.path().join("state");
            let _ = std::fs::remove_dir_all(&state);
            for (file, original) in &originals {
                sparse::write(&state.join(file), content.filter(|_| file == name).unwrap_or(original));
            }
            if content.is_none() {
                std::fs::remove_file(state.join(name)).expect("removes");
            }
            tried += 1;
            let shown = format!("{engine:?}: {} {what}", name.display());
            let result = std::panic::catch_unwind(|| served(&state, engine, &expected));
            match result {
                Ok(Ok(())) => {}
                Ok(Err(StoreError::Corrupt { .. })) => noticed += 1,
                Ok(Err(error)) => panic!("{shown}: {error} is for an operator to mend"),
                Err(_) => panic!("{shown}: see above"),
            }
        });
    }
    println!("{engine:?}: {noticed} of {tried} changes made a difference");
    assert!(0 < noticed);
}

/// The positions with content. Long runs of zeros are unused space.
fn content_at(content: &[u8], step: usize) -> Vec<usize> {
    let used = |at: &usize| !sparse::is_zero(&content[at.saturating_sub(300)..(*at + 300).min(content.len())]);
    (0..content.len()).step_by(step).filter(used).collect()
}

/// The positions to flip: for redb every 97th byte, fewer for the others. `MILLSTREAM_FLIPS=all` flips every 97th byte
/// for all.
fn flip_bytes(engine: Engine) {
    let all = std::env::var("MILLSTREAM_FLIPS").is_ok_and(|flips| flips == "all");
    // Damage in a page of redb's tree may hide rows, but a small store has few such bytes.
    let most = if all || engine == Engine::Redb { usize::MAX } else { 80 };
    damage_files(engine, |_, content, damage| {
        let places = content_at(content, 97.min(content.len() / 40).max(1));
        let every = places.len().div_ceil(most).max(1);
        let mut flipped = content.to_vec();
        for at in places.into_iter().step_by(every) {
            flipped[at] ^= 1 << (at % 8);
            damage(Some(&flipped), &format!("changed at {at}"));
            flipped[at] = content[at];
        }
    });
}

#[test]
fn sled_never_serves_a_flipped_byte() {
    flip_bytes(Engine::Sled);
}

#[test]
fn redb_never_serves_a_flipped_byte() {
    flip_bytes(Engine::Redb);
}

#[test]
fn memory_never_serves_a_flipped_byte() {
    flip_bytes(Engine::Memory);
}

#[test]
fn cut_missing_and_empty_files_are_noticed_or_not_needed() {
    for engine in ENGINES {
        damage_files(engine, |_, content, damage| {
            damage(None, "missing");
            damage(Some(b""), "empty");
            for part in 1..16 {
                let length = content.len() * part / 16;
                damage(Some(&content[..length]), &format!("cut to {length}"));
            }
            damage(Some(&[content, &[0; 5_000]].concat()), "longer by zeros");
            damage(Some(&[content, &[0xa5; 5_000]].concat()), "longer by noise");
        });
    }
}

/// Damage to a whole page or sector, as disks cause it: zeros, random bytes, or the content of another page.
#[test]
fn lost_and_misdirected_writes_are_noticed_or_not_needed() {
    for engine in ENGINES {
        damage_files(engine, |_, content, damage| {
            let places: Vec<usize> = content_at(content, 4_096).into_iter().filter(|at| at % 4_096 == 0).collect();
            for at in places.iter().copied().step_by(places.len().div_ceil(12).max(1)) {
                let end = (at + 4_096).min(content.len());
                for what in ["zeros", "noise", "another page"] {
                    let mut changed = content.to_vec();
                    match what {
                        "zeros" => changed[at..end].fill(0),
                        "noise" => changed[at..end].fill(0x5a),
                        _ => changed.copy_within(..end - at, at),
                    }
                    damage(Some(&changed), &format!("{what} at {at}"));
                }
            }
        });
    }
}

#[test]
fn the_number_of_batches_may_be_behind_and_not_ahead() {
    for engine in ENGINES {
        let directory = temporary();
        let (dir, store) = open(directory.path(), engine).expect("opens");
        let stamp = directory.path().join("1/BATCHES");
        let empty = std::fs::read(&stamp).expect("reads");
        store.commit(vec![put(b"row", "1")]).expect("commits");
        let one = std::fs::read(&stamp).expect("reads");
        store.commit(vec![put(b"row", "2")]).expect("commits");
        drop((dir, store));
        let (before_two, two) = (directory.path().join("copy"), std::fs::read(&stamp).expect("reads"));
        copy_all(&directory.path().join("1"), &before_two);

        // The process was killed between a commit and the write of its number.
        for behind in [&empty, &one, &two] {
            std::fs::write(&stamp, behind).expect("writes");
            let (_dir, store) = open(directory.path(), engine).expect("opens");
            assert_eq!(store.get(b"row").expect("reads"), Some("2".into()));
        }
        let (dir, store) = open(directory.path(), engine).expect("opens");
        store.commit(vec![put(b"row", "3")]).expect("commits");
        drop((dir, store));
        // An older store with the current number.
        let three = std::fs::read(&stamp).expect("reads");
        std::fs::remove_dir_all(directory.path().join("1")).expect("removes");
        copy_all(&before_two, &directory.path().join("1"));
        std::fs::write(&stamp, three).expect("writes");
        let error = open(directory.path(), engine).err().expect("refuses");
        assert!(matches!(&error, StoreError::Corrupt { what } if what.contains("2 of at least 3 batches")), "{error}");
    }
}

#[test]
fn a_damaged_byte_is_never_served() {
    let needle = b"a value that is easy to find in a file";
    for engine in ENGINES {
        let directory = temporary();
        let (dir, store) = open(directory.path(), engine).expect("opens");
        store.commit(vec![put(b"row", &needle[..]), put(b"other", "fine")]).expect("commits");
        drop((dir, store));

        let path = main_file(directory.path(), engine);
        let mut content = std::fs::read(&path).expect("reads");
        // A file can also have outdated copies of a page.
        let places: Vec<usize> = (0..content.len()).filter(|at| content[*at..].starts_with(needle)).collect();
        assert!(!places.is_empty(), "the value is in the file");
        // sled verifies a checksum of each of its messages. The next test covers damage that this does not detect.
        for at in places {
            content[at + 5] ^= 1;
        }
        std::fs::write(&path, content).expect("writes");

        let found = open(directory.path(), engine).and_then(|(_dir, store)| store.get(b"row"));
        assert!(!matches!(&found, Ok(Some(_))), "{engine:?} served {found:?}");
        if engine == Engine::Memory {
            assert!(matches!(found, Err(StoreError::Corrupt { .. })));
        }
    }
}

#[test]
fn a_value_that_the_engine_accepts_is_still_verified() {
    let directory = temporary();
    let (dir, store) = open(directory.path(), Engine::Sled).expect("opens");
    let wide = pattern(100_000, 0);
    store.commit(vec![put(b"row", "value"), put(b"wide", wide.clone())]).expect("commits");
    drop((dir, store));
    {
        // sled's threads may keep the file locked for a moment after it was closed.
        std::fs::File::open(main_file(directory.path(), Engine::Sled)).and_then(|file| file.lock()).expect("unlocked");
        let config = sled::Config::new().path(directory.path().join("1/sled")).segment_size(8 << 20);
        let tree = config.open().and_then(|db| db.open_tree("rows")).expect("sled opens");
        for row in tree.iter() {
            let (key, mut value) = row.expect("sled reads");
            // The pack with the first value, and the last piece of the second value.
            if value.ends_with(b"value") || value.ends_with(&wide[wide.len() - 100..]) {
                let last = value.len() - 1;
                value[last] ^= 1;
                tree.insert(key, value).expect("sled writes");
            }
        }
        tree.flush().expect("sled flushes");
    }
    let (_dir, store) = open(directory.path(), Engine::Sled).expect("opens");
    for key in [&b"row"[..], b"wide"] {
        assert!(matches!(store.get(key), Err(StoreError::Corrupt { .. })), "get");
        let mut scan = store.scan(key, &[0xff]);
        assert!(matches!(scan.next(), Some(Err(StoreError::Corrupt { .. }))), "scan");
    }
}

/// sled opens all of these files without an error: truncated ones with an earlier state, files with a damaged header
/// without any rows. The number of the last batch shows that data is missing.
#[test]
fn a_store_that_has_lost_batches_does_not_open() {
    let directory = temporary();
    let (dir, store) = open(directory.path(), Engine::Sled).expect("opens");
    for round in 0..20_u8 {
        // These keys are not packed, so the file ends with the last batch, and not with the removal of packs.
        let rows = (0..20_u8).map(|row| put(&[0, row], pattern(3000, (round ^ row) as usize))).collect();
        store.commit(rows).expect("commits");
    }
    drop((dir, store));
    let content = std::fs::read(main_file(directory.path(), Engine::Sled)).expect("reads");
    for part in 1..16 {
        let at = content.len() * part / 16;
        let (mut zeroed, mut noisy) = (content.clone(), content.clone());
        zeroed[at..(at + 5000).min(content.len())].fill(0);
        noisy[..at.min(4000)].fill(0xa5);
        for damaged in [&content[..at], &zeroed, &noisy] {
            let copy = temporary();
            copy_all(directory.path(), copy.path());
            std::fs::write(main_file(copy.path(), Engine::Sled), damaged).expect("writes");
            let opened = open(copy.path(), Engine::Sled);
            assert!(matches!(opened, Err(StoreError::Corrupt { .. })), "part {part}: {:?}", opened.err());
        }
    }
}

#[test]
fn a_store_that_fails_at_open_is_an_error() {
    let directory = temporary();
    drop(open(directory.path(), Engine::Sled).expect("opens"));
    std::fs::write(directory.path().join("1/sled/conf"), b"segment_size: what\n").expect("writes");
    assert!(open(directory.path(), Engine::Sled).is_err());
    std::fs::remove_dir_all(directory.path().join("1/sled")).expect("removes");
    std::fs::write(directory.path().join("1/sled"), b"a file where a directory should be").expect("writes");
    assert!(matches!(open(directory.path(), Engine::Sled), Err(StoreError::Io(_))));
}
