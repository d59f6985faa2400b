use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use proptest::prelude::*;
use proptest::sample::select;

use super::pending::PendingKey;
use super::*;
use crate::encoding::codec;
use crate::encoding::codec::DecodeError;
use crate::encoding::freeze::Frozen;
use crate::encoding::freeze::Piece;
use crate::encoding::row::RowKey;
use crate::encoding::row::RowKind;
use crate::types::names::GroupName;

const STREAM: u64 = 7;

#[derive(Debug, Clone)]
enum Step {
    Give { n: u64, consumer: usize, delivered_ms: u64, count: u64 },
    Release { n: u64, count: u64 },
    Remove { n: u64 },
    Seen { consumer: usize },
    DeleteConsumer { consumer: usize },
    Move { n: u64 },
}

fn names() -> Vec<ConsumerName> {
    ["alice", "bob", ""].into_iter().filter_map(|name| ConsumerName::new(name).ok()).collect()
}

fn step() -> impl Strategy<Value = Step> {
    let n = || 0u64..300;
    let consumer = || 0usize..3;
    prop_oneof![
        20 => (n(), consumer(), 0u64..8, 0u64..9)
            .prop_map(|(n, consumer, delivered_ms, count)| Step::Give { n, consumer, delivered_ms, count }),
        6 => (n(), 0u64..9).prop_map(|(n, count)| Step::Release { n, count }),
        10 => n().prop_map(|n| Step::Remove { n }),
        2 => consumer().prop_map(|consumer| Step::Seen { consumer }),
        1 => consumer().prop_map(|consumer| Step::DeleteConsumer { consumer }),
        1 => n().prop_map(|n| Step::Move { n }),
    ]
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    prop::collection::vec(step(), 0..400)
}

/// A group with full pages.
fn filled() -> Group {
    let mut group = Group::new(3, EntryId::MIN, None, 0);
    let consumer = names().first().map_or(0, |name| group.consumers.seen(name, 0));
    (0..300).for_each(|n| group.give(EntryId::new(n, 0), consumer, 4, 1));
    group
}

fn apply(group: &mut Group, step: &Step, now_ms: u64) {
    let id = |n: &u64| EntryId::new(*n, 0);
    let names = names();
    match step {
        Step::Give { n, consumer, delivered_ms, count } => {
            let consumer = group.consumers.seen(&names[*consumer], now_ms);
            group.consumers.active(consumer, now_ms);
            group.give(id(n), consumer, *delivered_ms, *count);
        }
        Step::Release { n, count } => group.release(id(n), *count),
        Step::Remove { n } => _ = group.remove_pending(id(n)),
        Step::Seen { consumer } => _ = group.consumers.seen(&names[*consumer], now_ms),
        Step::DeleteConsumer { consumer } => _ = group.delete_consumer(&names[*consumer]),
        Step::Move { n } => group.set_position(id(n), Some(*n)),
    }
}

fn name() -> GroupName {
    GroupName::new("billing").unwrap()
}

fn all_rows(group: &Group) -> Vec<(RowKey, Bytes)> {
    let mut rows = Piece::default();
    group.all_rows(STREAM, &name(), &crate::NoBlocks, &mut rows).unwrap();
    Frozen::from(rows).into_rows().rows.into_iter().filter_map(|(key, value)| Some((key, value?))).collect()
}

fn frozen(group: &mut Group, stored: &mut BTreeMap<RowKey, Bytes>) {
    let mut rows = Piece::default();
    group.freeze(STREAM, &name(), &mut rows);
    for (key, value) in Frozen::from(rows).into_rows().rows {
        match value {
            Some(value) => stored.insert(key, value),
            None => stored.remove(&key),
        };
    }
}

fn restore(rows: &[(RowKey, Bytes)]) -> Result<Group, DecodeError> {
    let mut restored = None;
    for (key, value) in rows {
        match (&mut restored, ConsumerKey::decode(key), PendingKey::decode(key)) {
            (None, None, None) => restored = Some(Group::restore(value)?),
            (Some(group), Some(ConsumerKey { consumer, .. }), _) => group.consumers.restore(consumer, value)?,
            (Some(group), _, Some(PendingKey { from, .. })) => group.restore_page(from, value)?,
            other => panic!("{other:?}"),
        }
    }
    restored.ok_or(DecodeError::Empty)
}

/// Everything that is derived from the rows.
fn derived(group: &Group) -> impl PartialEq + std::fmt::Debug + use<> {
    let order: Vec<Pending> = group.pending.in_order().copied().collect();
    let own: Vec<BTreeSet<EntryId>> =
        group.consumers.iter_after(None).map(|it| it.pending().iter().copied().collect()).collect();
    let numbers: Vec<_> = group.consumers.rows().map(|(number, row)| (row.name().clone(), number)).collect();
    (order, group.pending.len(), group.pending.released(), own, numbers)
}

/// Compares the derived data with the list by id.
fn check_derived(group: &Group) {
    let all: Vec<Pending> = group.pending.iter_from(EntryId::MIN).copied().collect();
    assert_eq!(group.pending.len(), all.len() as u64);
    assert_eq!(group.pending.released(), all.iter().filter(|pending| pending.consumer.is_none()).count() as u64);
    assert_eq!(group.pending.in_order().count(), all.len());
    for (number, row) in group.consumers.rows() {
        assert_eq!(group.consumers.number(row.name()), Some(number));
        let own = all.iter().filter(|pending| pending.consumer == Some(number)).map(|pending| pending.id);
        assert!(group.consumers.get(number).unwrap().pending().iter().copied().eq(own));
    }
    assert_eq!(group.consumers.count(), group.consumers.rows().count() as u64);
}

/// The order by its definition: a list in which each change finds its position from the end.
#[derive(Default)]
struct NaiveOrder(Vec<(EntryId, Option<u64>)>);

impl NaiveOrder {
    fn remove(&mut self, id: EntryId) {
        self.0.retain(|(other, _)| *other != id);
    }

    fn put(&mut self, id: EntryId, delivered_ms: Option<u64>) {
        self.remove(id);
        let stays_before = |(_, other): &&(EntryId, Option<u64>)| match (other, delivered_ms) {
            (None, _) => true,
            (Some(_), None) => false,
            (Some(other), Some(own)) => *other <= own,
        };
        let at = self.0.iter().filter(stays_before).count();
        self.0.insert(at, (id, delivered_ms));
    }
}

proptest! {
    /// Released entries first, in the order of their release; then by delivery time, and with equal times by their
    /// last change.
    #[test]
    fn keeps_the_order(steps in steps()) {
        let mut group = Group::new(3, EntryId::MIN, None, 0);
        let mut model = NaiveOrder::default();
        for (step, now_ms) in steps.iter().zip(0..) {
            match step {
                Step::Give { n, delivered_ms, .. } => model.put(EntryId::new(*n, 0), Some(*delivered_ms)),
                Step::Release { n, .. } => model.put(EntryId::new(*n, 0), None),
                Step::Remove { n } => model.remove(EntryId::new(*n, 0)),
                Step::DeleteConsumer { consumer } => {
                    let own = group.consumers.named(&names()[*consumer]);
                    own.into_iter().flat_map(|own| own.pending().iter()).for_each(|id| model.remove(*id));
                }
                Step::Seen { .. } | Step::Move { .. } => {}
            }
            apply(&mut group, step, now_ms);
            let order = group.pending.in_order().map(|p| (p.id, p.consumer.map(|_| p.delivered_ms)));
            prop_assert!(order.eq(model.0.iter().copied()));
            check_derived(&group);
        }
    }

    /// Incremental freezes write the same rows as the whole group has, and these restore all derived data,
    /// including the order.
    #[test]
    fn restores_from_rows(steps in steps(), freeze_every in select(vec![1usize, 7, 1000])) {
        let mut group = filled();
        let mut stored = BTreeMap::new();
        for (step, n) in steps.iter().zip(1..) {
            apply(&mut group, step, n as u64);
            if n % freeze_every == 0 {
                frozen(&mut group, &mut stored);
            }
        }
        frozen(&mut group, &mut stored);
        let rows = all_rows(&group);
        prop_assert_eq!(&stored.into_iter().collect::<Vec<_>>(), &rows);
        let restored = restore(&rows).unwrap();
        prop_assert_eq!(derived(&restored), derived(&group));
        prop_assert_eq!(all_rows(&restored), rows);
    }

    /// A rollback leaves no trace in the rows or the derived data, and a clone does not affect later changes.
    #[test]
    fn rolls_back(before in steps(), since in steps()) {
        let mut group = filled();
        let mut stored = BTreeMap::new();
        before.iter().for_each(|step| apply(&mut group, step, 1));
        frozen(&mut group, &mut stored);
        let (rows, beside) = (all_rows(&group), derived(&group));

        let saved = group.clone();
        since.iter().for_each(|step| apply(&mut group, step, 2));
        group = saved;
        prop_assert_eq!(all_rows(&group), rows.clone());
        prop_assert_eq!(derived(&group), beside);
        frozen(&mut group, &mut stored);
        prop_assert_eq!(stored.clone().into_iter().collect::<Vec<_>>(), rows.clone());

        let mut plain = restore(&rows).unwrap();
        let saved = group.clone();
        since.iter().for_each(|step| {
            apply(&mut group, step, 3);
            apply(&mut plain, step, 3);
        });
        drop(saved);
        prop_assert_eq!(all_rows(&group), all_rows(&plain));
        prop_assert_eq!(derived(&group), derived(&plain));
        frozen(&mut group, &mut stored);
        prop_assert_eq!(stored.into_iter().collect::<Vec<_>>(), all_rows(&group));
    }
}

#[test]
fn an_attempt_is_remembered_for_as_long_as_its_consumer_is_there() {
    let mut group = filled();
    let alice = names()[0].clone();
    let attempted = |group: &Group| group.consumers.named(&alice).map(Consumer::attempted_ms);
    let rows = all_rows(&group);
    [5, 7, 6].iter().for_each(|at_ms| group.consumers.get(0).unwrap().note_attempt(*at_ms));
    assert_eq!((attempted(&group), all_rows(&group)), (Some(7), rows), "it stands in no row");
    let saved = group.clone();
    group.delete_consumer(&alice);
    group.consumers.seen(&alice, 9);
    assert_eq!(attempted(&group), Some(0), "it is another");
    group = saved;
    assert_eq!(attempted(&group), Some(7));
    group.delete_consumer(&alice);
    group.consumers.create(&alice, 9);
    assert_eq!(attempted(&group), Some(0));
}

#[test]
fn rows_that_contradict_each_other_are_refused() {
    let row = |pending: Pending| codec::encode(&vec![pending]);
    let good = Pending { id: EntryId::new(1, 0), consumer: Some(0), delivered_ms: 5, delivery_count: 1, put_number: 0 };
    let cases = [
        ("good", good, true),
        ("released", Pending { consumer: None, delivered_ms: 0, ..good }, true),
        ("released, and yet delivered", Pending { consumer: None, ..good }, false),
        ("of nobody known", Pending { consumer: Some(9), ..good }, false),
        ("of the future", Pending { put_number: 300, ..good }, false),
    ];
    let rows = all_rows(&filled());
    let without_pages: Vec<_> = rows.into_iter().filter(|(key, _)| PendingKey::decode(key).is_none()).collect();
    for (case, pending, is_good) in cases {
        let mut group = restore(&without_pages).unwrap();
        assert_eq!(group.restore_page(EntryId::MIN, &row(pending)).is_ok(), is_good, "{case}");
    }
    let twice = vec![good, Pending { id: EntryId::new(2, 0), ..good }];
    let mut group = restore(&without_pages).unwrap();
    assert!(group.restore_page(EntryId::MIN, &codec::encode(&twice)).is_err(), "two in one place of the order");
}
