//! Every version reads the stores that earlier versions have written: format 1 without packs, and format 2 with them, also
//! compressed.
//!
//! A fixture is a whole state directory as text, without its zeros: `file <name> <length>`, then `<offset> <up to 32
//! bytes>` in hexadecimal digits. `MILLSTREAM_WRITE_FIXTURES=1` writes missing fixtures in the current format; existing ones
//! are never replaced.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use millstream_node::config::Engine;
use millstream_node::storage::{engine_of, verify_all};
use millstream_node::world::World;

use super::support::{ENGINES, all, files, name_of, open, put, temporary};

const CHUNK: usize = 32;
const COMPRESSED: &str = "2-compressed";

fn fixture(format: &str, engine: Engine) -> PathBuf {
    let name = format!("tests/fixtures/store-{format}/{}.txt", name_of(engine));
    Path::new(env!("CARGO_MANIFEST_DIR")).join(name)
}

/// A value in which each byte depends on its position.
fn pattern(length: usize, seed: usize) -> Bytes {
    (0..length).map(|at| (at / 251 + at + seed) as u8).collect()
}

/// The rows in the fixtures.
fn rows(format: &str) -> BTreeMap<Vec<u8>, Bytes> {
    let mut rows: BTreeMap<Vec<u8>, Bytes> =
        (0..12_usize).map(|row| (vec![1, row as u8, 0, 0xff], pattern(row * row * 9, row))).collect();
    rows.insert(Vec::new(), Bytes::new());
    rows.insert(vec![0, 1], "what a checkpoint covers".into());
    rows.insert(b"in two pieces".to_vec(), pattern(25_000, 7));
    if format == COMPRESSED {
        rows.insert(vec![1, 34], "finished".into());
        // A pack of one body, and one of several.
        rows.insert(vec![1, 0xf0, 0], "a large body ".repeat(1_000).into());
        rows.extend((1..9).map(|row| (vec![1, 0xf0, row], "a small body ".repeat(40).into())));
    }
    rows
}

fn write(state: &Path, format: &str, engine: Engine) {
    let (_dir, store) = open(state, engine).expect("opens");
    store.commit(vec![put(b"gone", "soon"), put(b"in two pieces", "not yet")]).expect("commits");
    let mut batch: Vec<_> = rows(format).into_iter().map(|(key, value)| (key, Some(value))).collect();
    batch.push((b"gone".to_vec(), None));
    store.commit(batch).expect("commits");
    // Newer runs, one of them with a tombstone.
    store.commit(vec![put(b"deleted", "soon"), put(b"in two pieces", pattern(25_000, 7))]).expect("commits");
    store.commit(vec![(b"deleted".to_vec(), None)]).expect("commits");
}

fn to_text(state: &Path) -> String {
    let mut text = String::new();
    for path in files(state) {
        let content = std::fs::read(&path).expect("reads");
        let name = path.strip_prefix(state).expect("below it");
        writeln!(text, "file {} {}", name.display(), content.len()).expect("writes");
        for (nth, chunk) in content.chunks(CHUNK).enumerate().filter(|(_, chunk)| chunk.iter().any(|byte| *byte != 0)) {
            write!(text, "{:x} ", nth * CHUNK).expect("writes");
            chunk.iter().for_each(|byte| write!(text, "{byte:02x}").expect("writes"));
            text.push('\n');
        }
    }
    text
}

fn from_text(text: &str, state: &Path) {
    let mut file: Option<(PathBuf, Vec<u8>)> = None;
    let write = |(path, content): (PathBuf, Vec<u8>)| {
        std::fs::create_dir_all(path.parent().expect("a directory")).expect("creates");
        std::fs::write(path, content).expect("writes");
    };
    for line in text.lines() {
        let parts: Vec<&str> = line.split(' ').collect();
        match parts[..] {
            ["file", name, length] => {
                let next = (state.join(name), vec![0; length.parse().expect("a number")]);
                if let Some(done) = file.replace(next) {
                    write(done);
                }
            }
            [offset, digits] => {
                let offset = usize::from_str_radix(offset, 16).expect("a number");
                let (_, content) = file.as_mut().expect("a file comes first");
                for at in 0..digits.len() / 2 {
                    content[offset + at] = u8::from_str_radix(&digits[2 * at..2 * at + 2], 16).expect("two digits");
                }
            }
            _ => panic!("{line}"),
        }
    }
    write(file.expect("there is a file"));
}

/// Writes the files of a fixture to the directory `state`.
pub fn unpack(format: &str, engine: Engine, state: &Path) {
    from_text(&std::fs::read_to_string(fixture(format, engine)).expect("the fixture is there"), state);
    if engine == Engine::Sled {
        // sled needs this directory, and the text has no empty directories.
        std::fs::create_dir_all(state.join("1/sled/blobs")).expect("creates");
    }
}

#[test]
fn stores_of_each_format_open_and_migrate() {
    for (format, engine) in ["1", "2", COMPRESSED].into_iter().flat_map(|format| ENGINES.map(|engine| (format, engine)))
    {
        let path = fixture(format, engine);
        if !path.exists() && std::env::var_os("MILLSTREAM_WRITE_FIXTURES").is_some() {
            let directory = temporary();
            write(directory.path(), format, engine);
            std::fs::create_dir_all(path.parent().expect("a directory")).expect("creates");
            std::fs::write(&path, to_text(directory.path())).expect("writes");
        }
        let directory = temporary();
        unpack(format, engine, directory.path());
        let (dir, store) = open(directory.path(), engine).expect("opens");
        assert_eq!((all(&*store), store.needs_migration()), (rows(format), format == "1"), "{engine:?}");
        let sizes = store.pack_sizes().expect("is known");
        assert_eq!(sizes.stored + 16_000 < sizes.uncompressed, format == COMPRESSED, "{engine:?}");
        assert!(dir.migrate(0).expect("migrates"));
        drop((dir, store));
        let (_dir, store) = open(directory.path(), engine).expect("opens");
        assert_eq!((all(&*store), store.needs_migration()), (rows(format), false), "{engine:?}");
        assert_eq!(verify_all(&*store, |_| {}).expect("reads").damaged, Vec::<String>::new());
        store.commit(vec![put(b"new", "row")]).expect("commits");
        assert_eq!(store.get(b"new").expect("reads"), Some("row".into()));
    }
}

#[test]
fn a_store_without_space_for_its_migration_can_be_changed_and_is_migrated_later() {
    for engine in ENGINES {
        let directory = temporary();
        unpack("1", engine, directory.path());
        let (dir, store) = open(directory.path(), engine).expect("opens");
        assert!(!dir.migrate(u64::MAX).expect("is no error"));
        store.commit(vec![put(b"new", "row"), (b"in two pieces".to_vec(), None)]).expect("commits");
        drop((dir, store));

        let mut expected = rows("1");
        expected.insert(b"new".to_vec(), "row".into());
        expected.remove(&b"in two pieces"[..]);
        let (dir, store) = open(directory.path(), engine).expect("opens");
        assert!(store.needs_migration() && all(&*store) == expected, "{engine:?}");
        assert!(dir.migrate(0).expect("migrates"));
        assert!(!store.needs_migration() && all(&*store) == expected, "{engine:?}");
    }
}

#[test]
fn a_data_directory_names_its_engine() {
    for engine in ENGINES {
        let (data_dir, world) = (temporary(), World::real());
        let found = || engine_of(&world, data_dir.path());
        assert_eq!(found(), None, "it is new");
        let state = data_dir.path().join("state");
        unpack("1", engine, &state);
        assert_eq!(found(), Some(engine));
        std::fs::write(state.join("CURRENT"), "damaged").expect("writes");
        assert_eq!(found(), Some(engine), "by its files");
    }
}
