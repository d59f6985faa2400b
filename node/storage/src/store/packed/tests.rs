//! Tests with small packs and partitions, on an engine that records its changes and can lose the last ones.

#![allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};

use proptest::prelude::*;

use super::super::rows::{KeyRange, Obsolete, Piece, RawBatch, RawPiece, RawStore};
use super::super::state_store::verify_all;
use super::*;

const SMALL: Sizes = Sizes { pack_bytes: 64, partition_packs: 12, scan_bytes: 100, write_bytes: 300, step_rows: 7 };

type Model = BTreeMap<Vec<u8>, Bytes>;

/// Like sled, it keeps a prefix of its atomic changes after a crash.
#[derive(Clone, Default)]
struct Engine(Arc<Mutex<Recorded>>);

#[derive(Default)]
struct Recorded {
    map: Model,
    changes: Vec<Vec<RawPiece>>,
}

impl Engine {
    fn recorded(&self) -> parking_lot::MutexGuard<'_, Recorded> {
        self.0.lock()
    }

    fn change(&self, pieces: Vec<RawPiece>) {
        let mut recorded = self.recorded();
        for (key, value) in pieces.clone() {
            match value {
                Some(value) => recorded.map.insert(key, value),
                None => recorded.map.remove(&key),
            };
        }
        recorded.changes.push(pieces);
    }

    fn changes(&self) -> usize {
        self.recorded().changes.len()
    }

    /// The engine after a crash that has kept this many changes.
    fn crashed(&self, changes: usize) -> Self {
        let crashed = Self::default();
        self.recorded().changes[..changes].iter().for_each(|change| crashed.change(change.clone()));
        crashed
    }

    fn keys(&self, (start, end): KeyRange) -> Vec<Vec<u8>> {
        self.recorded().map.range(start..end).map(|(key, _)| key.clone()).collect()
    }

    /// The number and the bytes of the values that were written from the change `from` on.
    fn written(&self, from: usize) -> (usize, usize) {
        let recorded = self.recorded();
        let values = || recorded.changes[from..].iter().flatten().filter_map(|(_, value)| value.as_ref());
        (values().count(), values().map(Bytes::len).sum())
    }

    fn open(&self, sizes: Sizes) -> PackedStore {
        PackedStore { sizes, ..PackedStore::open(RowStore::open(Box::new(self.clone())).unwrap()).unwrap() }
    }

    /// An engine with these rows in format 1.
    fn without_packs(rows: &Model) -> Self {
        let engine = Self::default();
        let batch = rows.iter().map(|(key, value)| (key.clone(), Some(value.clone()))).collect();
        RowStore::open(Box::new(engine.clone())).unwrap().commit(batch).unwrap();
        engine
    }
}

impl RawStore for Engine {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        Ok(self.recorded().map.get(key).cloned())
    }

    fn scan(&self, mut start: Vec<u8>, end: Vec<u8>) -> Rows<'_> {
        Box::new(std::iter::from_fn(move || {
            let (key, value) =
                self.recorded().map.range(start.clone()..).next().map(|(k, v)| (k.clone(), v.clone()))?;
            start = keys::after(&key);
            (key < end).then_some(Ok((key, value)))
        }))
    }

    fn apply(&self, batch: RawBatch, obsolete: Obsolete) -> Result<(), StoreError> {
        let mut pieces = Vec::new();
        for (key, value) in batch {
            let range = self.get(&key)?.and_then(|before| obsolete(&key, &before, value.as_deref()));
            pieces.extend(range.into_iter().flat_map(|range| self.keys(range)).map(|key| (key, None)));
            pieces.push((key, value));
        }
        self.change(pieces);
        Ok(())
    }

    fn add(&self, pieces: Vec<Piece>) -> Result<(), StoreError> {
        pieces.iter().for_each(|piece| self.change(vec![(piece.key.clone(), Some(Bytes::new()))]));
        pieces.into_iter().for_each(|piece| self.change(vec![piece.into_raw()]));
        Ok(())
    }

    fn remove(&self, ranges: Vec<KeyRange>) -> Result<(), StoreError> {
        ranges.into_iter().flat_map(|range| self.keys(range)).for_each(|key| self.change(vec![(key, None)]));
        Ok(())
    }

    fn sync(&self) -> Result<(), StoreError> {
        Ok(())
    }

    fn disk_bytes(&self) -> Result<u64, StoreError> {
        Ok(self.recorded().map.values().map(|value| value.len() as u64).sum())
    }
}

/// Keys before the packed ones, and on both sides of the reserved ones.
fn key(number: u32) -> Vec<u8> {
    let prefix: &[u8] = match number % 16 {
        0 => &[0],
        1..9 => &[1, 3],
        _ => &[1, 0xf0],
    };
    [prefix, &number.to_be_bytes()].concat()
}

fn value(length: usize, seed: usize) -> Bytes {
    vec![seed as u8; length].into()
}

fn rows(store: &PackedStore) -> Model {
    store.scan(&[], keys::END).collect::<Result<_, _>>().unwrap()
}

fn compressed_packs(store: &PackedStore) -> Vec<pack::PackRef> {
    let version = store.version();
    version.index.runs().flat_map(|run| &run.packs).filter(|pack| pack.compressed_bytes.is_some()).cloned().collect()
}

/// Checks that the engine has the packs of the index and no others, and no migrated rows.
fn check_nothing_is_left_over(store: &PackedStore) {
    let version = store.version();
    let mut expected: BTreeSet<_> = version.index.runs().map(|run| keys::run(run.number)).collect();
    expected.extend(version.index.runs().flat_map(|run| &run.packs).map(|pack| keys::pack(pack.number)));
    expected.insert(keys::MANIFEST.to_vec());
    let stored = store.packs.rows.scan(keys::FIRST_PACKED, keys::END).map(|row| row.map_err(StoreError::from));
    let stored = stored.map(|row| row.unwrap().0);
    let stored = stored.filter(|key| key.starts_with(keys::RESERVED) || version.manifest.is_packed(key));
    assert_eq!(stored.collect::<BTreeSet<_>>(), expected);
}

#[derive(Debug, Clone)]
enum Action {
    Commit(Vec<(u32, Option<usize>)>),
    DeleteRange(u32, u32),
    Migrate,
    Reclaim,
}

fn action() -> impl Strategy<Value = Action> {
    let length = prop_oneof![20 => 0..20_usize, 4 => 20..80_usize, 1 => Just(30_000)];
    prop_oneof![
        8 => prop::collection::vec((0..200_u32, prop::option::weighted(0.8, length)), 0..30).prop_map(Action::Commit),
        1 => (0..200_u32, 0..200_u32).prop_map(|(start, count)| Action::DeleteRange(start, count)),
        4 => Just(Action::Migrate),
        2 => Just(Action::Reclaim),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 48, ..ProptestConfig::default() })]

    #[test]
    fn a_crash_keeps_a_whole_commit_or_nothing_of_it(
        earlier_rows in prop::option::of(prop::collection::vec((0..200_u32, 0..80_usize), 0..100)),
        actions in prop::collection::vec((action(), prop::option::weighted(0.3, any::<prop::sample::Index>())), 1..70),
    ) {
        let mut model: Model = earlier_rows.iter().flatten().map(|(n, length)| (key(*n), value(*length, 0xff))).collect();
        let mut engine = if earlier_rows.is_some() { Engine::without_packs(&model) } else { Engine::default() };
        let mut store = engine.open(SMALL);
        for (seed, (action, crash)) in actions.into_iter().enumerate() {
            let (before, changes) = (model.clone(), engine.changes());
            let batch: Batch = match &action {
                Action::Commit(rows) => rows.iter().map(|(n, length)| (key(*n), length.map(|l| value(l, seed)))).collect(),
                Action::DeleteRange(start, count) => (*start..start + count).map(|n| (key(n), None)).collect(),
                Action::Migrate | Action::Reclaim => Batch::new(),
            };
            for (key, value) in batch.clone() {
                match value {
                    Some(value) => model.insert(key, value),
                    None => model.remove(&key),
                };
            }
            if matches!(action, Action::Migrate) {
                store.migrate_step().unwrap();
            } else if matches!(action, Action::Reclaim) {
                while store.reclaim(0).unwrap() {}
            } else {
                store.commit(batch).unwrap();
            }
            prop_assert_eq!(&rows(&store), &model);
            if let Some(crash) = crash {
                engine = engine.crashed(changes + crash.index(engine.changes() - changes + 1));
                store = engine.open(SMALL);
                let found = rows(&store);
                prop_assert!(found == model || found == before);
                model = found;
            }
            for key in (0..200).step_by(3).map(key) {
                prop_assert_eq!(store.get(&key).unwrap(), model.get(&key).cloned());
            }
            let (start, end) = (key(seed as u32 * 7 % 200), key(seed as u32 * 13 % 200));
            let scanned: Model = store.scan(&start, &end).map(Result::unwrap).collect();
            prop_assert!(scanned.iter().eq(model.iter().filter(|(key, _)| (&start..&end).contains(key))));
        }
        while store.needs_migration() {
            store.migrate_step().unwrap();
        }
        store.commit(Batch::new()).unwrap();
        check_nothing_is_left_over(&store);
        let verified = verify_all(&store, |_| {}).unwrap();
        prop_assert_eq!((verified.rows, verified.damaged), (model.len() as u64, Vec::new()));
        prop_assert_eq!(rows(&engine.open(SMALL)), model);
    }
}

#[test]
fn the_engine_gets_far_fewer_rows_than_there_are_changed_streams() {
    let engine = Engine::default();
    let store = engine.open(Sizes::DEFAULT);
    let (streams, checkpoints) = (2_000_u32, 30_u32);
    for checkpoint in 0..checkpoints {
        // A head, an index row, and a new part of a body for each stream.
        let of_stream = |stream: u32| {
            let key = |kind: u8, part: u32| [&[1, kind][..], &stream.to_be_bytes(), &part.to_be_bytes()].concat();
            [(key(3, 0), 80), (key(4, 0), 60), (key(240, checkpoint), 120)].map(|(key, n)| (key, Some(value(n, 1))))
        };
        store.commit((0..streams).flat_map(of_stream).collect()).unwrap();
    }
    // Each pack counts twice, as it is empty at first.
    let (values, _) = engine.written(0);
    assert!(values / 2 < (streams * checkpoints / 8) as usize, "{values} values");
    assert_eq!(store.scan(&[], keys::END).count() as u32, streams * (2 + checkpoints));
    assert!(store.version().index.0.iter().all(|partition| partition.runs.len() <= 10));
}

#[test]
fn large_values_are_written_once_and_their_space_is_freed() {
    let engine = Engine::default();
    let store = engine.open(Sizes { partition_packs: 64, ..Sizes::DEFAULT });
    // Rows of this kind are not compressed.
    let body = |n: u32| [&[1, 23][..], &n.to_be_bytes()].concat();
    for commit in 0..100 {
        store.commit((0..10).map(|n| (body(10 * commit + n), Some(value(12_000, 1)))).collect()).unwrap();
    }
    let (_, bytes) = engine.written(0);
    assert!(bytes < 12_200_000, "{bytes} bytes for 12,000,000");
    assert!(10 < store.version().index.0.len(), "the partitions were split");
    store.commit((0..900).map(|n| (body(n), None)).collect()).unwrap();
    assert!(store.disk_bytes().unwrap() < 1_500_000, "1,200,000 bytes are in use");
    store.commit((900..1_000).map(|n| (body(n), None)).collect()).unwrap();
    assert_eq!(store.version().index.runs().count(), 0);
    check_nothing_is_left_over(&store);
}

#[test]
fn readers_see_each_row_while_it_is_merged() {
    let store = Engine::default().open(SMALL);
    let constant: Model = (0..150).map(|n| (key(2 * n), value(n as usize % 50, 1))).collect();
    store.commit(constant.iter().map(|(key, value)| (key.clone(), Some(value.clone()))).collect()).unwrap();
    let is_done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            while !is_done.load(Ordering::Acquire) {
                let scanned = rows(&store);
                for (key, value) in &constant {
                    assert_eq!((store.get(key).unwrap().as_ref(), scanned.get(key)), (Some(value), Some(value)));
                }
            }
        });
        for round in 0..150 {
            store.commit((0..20).map(|n| (key((round + n * 7) % 150 * 2 + 1), Some(value(9, 2)))).collect()).unwrap();
        }
        is_done.store(true, Ordering::Release);
    });
}

#[test]
fn a_missing_pack_or_run_is_damage() {
    let engine = Engine::default();
    let store = engine.open(SMALL);
    store.commit((1..9).map(|n| (key(n), Some(value(20, 1)))).collect()).unwrap();
    let run = store.version().index.runs().next().unwrap().clone();
    let pack = &run.packs[1];
    store.packs.rows.commit(vec![(keys::pack(pack.number), None)]).unwrap();

    let store = engine.open(SMALL);
    assert!(matches!(store.get(&pack.first), Err(StoreError::Corrupt { .. })));
    let verified = verify_all(&store, |_| {}).unwrap();
    assert_eq!((verified.rows, verified.damaged.len()), (8 - u64::from(pack.rows), 1), "the other packs are read");
    store.packs.rows.commit(vec![(keys::run(run.number), None)]).unwrap();
    let opened = PackedStore::open(RowStore::open(Box::new(engine)).unwrap());
    assert!(matches!(opened, Err(StoreError::Corrupt { what }) if what.contains("0 of 1 runs")));
}

#[test]
fn a_damaged_row_stops_the_migration_and_no_row_is_removed() {
    let engine = Engine::without_packs(&(1..9).map(|n| (key(n), value(20, 1))).collect());
    let (damaged, _) = engine.recorded().map.iter().nth(3).map(|(key, value)| (key.clone(), value.clone())).unwrap();
    engine.change(vec![(damaged, Some(value(32, 0xa5)))]);
    let before = engine.recorded().map.clone();
    assert!(matches!(engine.open(SMALL).migrate_step(), Err(StoreError::Corrupt { .. })));
    assert_eq!(engine.recorded().map, before);
}

#[test]
fn reserved_keys_are_refused_and_change_nothing() {
    let store = Engine::default().open(SMALL);
    for key in [keys::MANIFEST.to_vec(), keys::END.to_vec(), vec![2; 9_000]] {
        assert!(store.commit(vec![(vec![2], Some(value(1, 1))), (key.clone(), Some(value(1, 1)))]).is_err());
        assert_eq!(store.get(&key).unwrap(), None);
    }
    store.commit(Batch::new()).unwrap();
    assert_eq!(rows(&store), Model::new());
}

#[test]
fn reclaiming_frees_rows_that_are_too_few_for_a_merge() {
    let store = Engine::default().open(Sizes::DEFAULT);
    store.commit((0..100).map(|n| (vec![1, 3, n], Some(value(10_000, 0)))).collect()).unwrap();
    store.commit((0..100).step_by(10).map(|n| (vec![1, 3, n], None)).collect()).unwrap();
    assert!(1_000_000 < store.packed_bytes(keys::END).unwrap());
    while store.reclaim(u64::MAX).unwrap() {}
    assert_eq!((store.packed_bytes(keys::END).unwrap(), rows(&store).len()), (900_000, 90));
    check_nothing_is_left_over(&store);
}

#[test]
fn only_bodies_are_compressed() {
    let engine = Engine::default();
    let row = |kind: u8, n: u8| (vec![1, kind, n], Some(value(12_000, 1)));
    let compressed = |store: &PackedStore| compressed_packs(store).iter().map(|pack| pack.first[2]).collect::<Vec<_>>();
    let store = engine.open(Sizes::DEFAULT);
    store.commit(vec![row(3, 2), row(240, 3)]).unwrap();
    assert_eq!(compressed(&store), [3]);

    let store = engine.open(Sizes::DEFAULT);
    let random = Bytes::from(compression::tests::noise(12_000));
    store.commit(vec![row(240, 4), (vec![1, 240, 5], Some(random.clone()))]).unwrap();
    assert_eq!(compressed(&store), [3, 4]);
    assert_eq!(store.get(&[1, 240, 3]).unwrap(), Some(value(12_000, 1)));
    assert_eq!(store.get(&[1, 240, 5]).unwrap(), Some(random));
    let PackSizes { uncompressed, stored } = store.pack_sizes().unwrap();
    assert_eq!((uncompressed, store.packed_bytes(keys::END).unwrap()), (48_000, 48_000));
    assert!((24_000..24_200).contains(&stored), "{stored}");
}

#[test]
fn small_bodies_are_compressed_together_also_after_merges() {
    let engine = Engine::default();
    let store = engine.open(Sizes::DEFAULT);
    let key = |stream: u8, part: u8| vec![1, 240, stream, part];
    for part in 0..20 {
        store.commit((0..200).map(|stream| (key(stream, part), Some(value(500, stream.into())))).collect()).unwrap();
    }
    let store = engine.open(Sizes::DEFAULT);
    store.commit((0..200).map(|stream| (key(stream, 0), None)).collect()).unwrap();
    while store.reclaim(u64::MAX).unwrap() {}
    assert!(store.disk_bytes().unwrap() < 200_000, "the rows have 1,900,000 bytes");
    assert_eq!((rows(&store).len(), store.get(&key(7, 9)).unwrap()), (19 * 200, Some(value(500, 7))));
}

#[test]
fn a_compressed_pack_that_is_malformed_is_damage() {
    let store = Engine::default().open(Sizes::DEFAULT);
    store.commit(vec![(vec![1, 240], Some(value(12_000, 1)))]).unwrap();
    let pack = compressed_packs(&store).remove(0);
    // The checksum of the row is correct.
    let malformed = value(pack.stored_bytes() as usize, 0xff);
    store.packs.rows.commit(vec![(keys::pack(pack.number), Some(malformed))]).unwrap();
    assert!(matches!(store.get(&[1, 240]), Err(StoreError::Corrupt { what }) if what.contains("decompressed")));
    assert_eq!(verify_all(&store, |_| {}).unwrap().damaged.len(), 1);
}
