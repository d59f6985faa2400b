#![allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]

use std::sync::Arc;

use futures::FutureExt;
use millstream_streams::{Change, GroupName, StreamName};
use tokio::sync::oneshot;

use super::*;

const ONE_ENTRY: Demand = Demand { entries: 1, is_awaited: true };

fn stream(name: &str) -> StreamName {
    StreamName::new(name).unwrap()
}

fn group(name: &str) -> GroupName {
    GroupName::new(name).unwrap()
}

fn appended(name: &str, entries: u64) -> [Change; 1] {
    [Change::Appended { stream: stream(name), entries }]
}

fn is_woken(waiter: &GroupWaiter) -> bool {
    waiter.woken().now_or_never().is_some()
}

fn queue(watch: &Arc<Watch>, group_name: &str, streams: &[&str]) -> GroupWaiter {
    let streams: Vec<_> = streams.iter().map(|name| stream(name)).collect();
    watch.group_waiter(&group(group_name), &streams, false, ONE_ENTRY)
}

fn claiming(watch: &Arc<Watch>, group_name: &str, name: &str) -> GroupWaiter {
    watch.group_waiter(&group(group_name), &[stream(name)], true, ONE_ENTRY)
}

fn released(name: &str, group_name: &str, entries: u64) -> [Change; 1] {
    [Change::Released { stream: stream(name), group: group(group_name), entries }]
}

#[track_caller]
fn check_empty(watch: &Watch) {
    let waiting = watch.waiting();
    assert_eq!(waiting.places.taken, 0);
    assert!(waiting.readers.is_empty() && waiting.queues.queues.is_empty() && waiting.queues.waiters.is_empty());
}

#[test]
fn waiters_woken_together_read_in_queue_order() {
    let watch = Watch::new(10);
    let (mut first, mut second, third) =
        (queue(&watch, "g", &["s", "t"]), queue(&watch, "g", &["s"]), queue(&watch, "g", &["s"]));
    let has_turn = |waiter: &GroupWaiter| waiter.turn().now_or_never().is_some();
    assert!(has_turn(&third), "nobody was woken");
    watch.notify(&appended("s", 3));
    assert!(has_turn(&first) && !has_turn(&second) && !has_turn(&third));
    first.begin_check();
    assert!(!has_turn(&second), "it looks, and may ask");
    first.passed();
    assert!(has_turn(&second) && !has_turn(&third));
    second.begin_check();
    second.end_check();
    assert!(has_turn(&third));
    // A new waiter also waits for the waiters that were woken.
    let newcomer = queue(&watch, "g", &["t"]);
    watch.notify(&appended("t", 1));
    let mut turn = Box::pin(newcomer.turn());
    assert!(turn.as_mut().now_or_never().is_none());
    first.begin_check();
    first.end_check();
    assert!(turn.now_or_never().is_some());
    // Woken again, and gone.
    watch.notify(&appended("t", 1));
    assert!(!has_turn(&third));
    drop(first);
    assert!(has_turn(&second) && !has_turn(&third), "its wake went to the next");
    drop(second);
    assert!(has_turn(&third));
}

#[test]
fn every_reader_of_a_stream_is_woken_and_no_other() {
    let watch = Watch::new(10);
    let ada = watch.reader([&stream("orders"), &stream("orders")]);
    let bob = watch.reader([&stream("orders"), &stream("mail")]);
    let eve = watch.reader([&stream("mail")]);
    assert_eq!(watch.places_taken(), 4, "a stream named twice takes one place");
    watch.notify(&appended("orders", 1));
    // The wake came before the wait and is not lost.
    assert!(ada.changed().now_or_never().is_some());
    assert!(bob.changed().now_or_never().is_some());
    assert!(eve.changed().now_or_never().is_none());
    assert!(ada.changed().now_or_never().is_none(), "one wake, one look");
    watch.notify(&[Change::StreamDeleted { stream: stream("mail") }]);
    assert!(eve.changed().now_or_never().is_none(), "a stream may come back");
    watch.notify_all();
    assert!(eve.changed().now_or_never().is_some());
    drop((ada, bob, eve));
    check_empty(&watch);
}

#[test]
fn each_new_entry_wakes_one_waiter_in_queue_order() {
    let watch = Watch::new(10);
    let waiters: Vec<_> = (0..4).map(|_| queue(&watch, "billing", &["orders"])).collect();
    let other_group = queue(&watch, "", &["orders"]);
    watch.notify(&appended("orders", 2));
    assert_eq!(waiters.iter().map(is_woken).collect::<Vec<_>>(), [true, true, false, false]);
    assert!(is_woken(&other_group), "each group gets every entry");
    watch.notify(&appended("orders", 1));
    assert_eq!(waiters.iter().map(is_woken).collect::<Vec<_>>(), [false, false, true, false]);
}

#[test]
fn a_waiter_that_finds_nothing_keeps_its_position() {
    let watch = Watch::new(10);
    let mut ada = queue(&watch, "billing", &["orders"]);
    let bob = queue(&watch, "billing", &["orders"]);
    watch.notify(&appended("orders", 1));
    assert!(is_woken(&ada));
    assert_eq!(ada.begin_check(), None);
    ada.end_check();
    watch.notify(&appended("orders", 1));
    assert!(is_woken(&ada) && !is_woken(&bob), "ada still stands before bob");
}

#[test]
fn an_unused_wakeup_passes_to_the_next_waiter() {
    let watch = Watch::new(10);
    let ada = queue(&watch, "billing", &["orders", "mail"]);
    let mut bob = queue(&watch, "billing", &["orders"]);
    let mut eve = queue(&watch, "billing", &["orders"]);
    watch.notify(&appended("orders", 1));
    // Ada's client is gone before she could look.
    drop(ada);
    assert!(is_woken(&bob) && !is_woken(&eve));
    // Bob looks, proposes, and is gone before the delivery came.
    bob.begin_check();
    drop(bob);
    assert!(is_woken(&eve));
    // Eve is served, and another entry came meanwhile: that wake is not lost either.
    eve.begin_check();
    let zoe = queue(&watch, "billing", &["orders"]);
    watch.notify(&appended("orders", 1));
    eve.end_check();
    assert!(!is_woken(&zoe));
    drop(eve);
    assert!(is_woken(&zoe));
    drop(zoe);
    check_empty(&watch);
}

#[test]
fn a_served_waiter_wakes_no_other_waiter() {
    let watch = Watch::new(10);
    let mut ada = queue(&watch, "billing", &["orders"]);
    let bob = queue(&watch, "billing", &["orders"]);
    watch.notify(&appended("orders", 1));
    ada.begin_check();
    ada.end_check();
    drop(ada);
    assert!(!is_woken(&bob));
}

#[test]
fn waiters_are_notified_of_deletions() {
    let watch = Watch::new(10);
    let mut billing = queue(&watch, "billing", &["orders", "mail"]);
    let mut audit = queue(&watch, "audit", &["orders"]);
    watch.notify(&[Change::GroupDeleted { stream: stream("mail"), group: group("billing") }]);
    assert!(is_woken(&billing) && !is_woken(&audit));
    assert_eq!(billing.begin_check(), Some(stream("mail")));
    watch.notify(&[Change::StreamDeleted { stream: stream("orders") }]);
    assert_eq!(audit.begin_check(), Some(stream("orders")));
    assert_eq!(billing.begin_check(), Some(stream("mail")), "the first loss stands");
}

#[test]
fn the_first_append_after_a_group_was_moved_back_wakes_all_its_waiters() {
    let watch = Watch::new(10);
    let mut waiters = ["billing", "billing", "audit", "audit"].map(|group| queue(&watch, group, &["orders"]));
    watch.notify(&[Change::GroupMovedBack { stream: stream("orders"), group: group("billing") }]);
    assert_eq!(waiters.each_ref().map(is_woken), [false; 4]);
    watch.notify(&appended("orders", 1));
    assert_eq!(waiters.each_ref().map(is_woken), [true, true, true, false]);
    for waiter in &mut waiters {
        waiter.begin_check();
        waiter.end_check();
    }
    watch.notify(&appended("orders", 1));
    assert_eq!(waiters.each_ref().map(is_woken), [true, false, true, false]);
}

#[test]
fn released_entries_wake_claiming_waiters() {
    let watch = Watch::new(10);
    let plain = queue(&watch, "billing", &["orders"]);
    let claiming = ["billing", "billing", "billing", "audit"].map(|group| claiming(&watch, group, "orders"));
    let elsewhere = self::claiming(&watch, "billing", "mail");
    assert_eq!(claiming.iter().map(GroupWaiter::claims_before).collect::<Vec<_>>(), [0, 1, 2, 0]);
    watch.notify(&released("orders", "billing", 2));
    assert_eq!(claiming.iter().map(is_woken).collect::<Vec<_>>(), [true, true, false, false]);
    assert!(!is_woken(&plain) && !is_woken(&elsewhere));
    // New entries are for all, in their order.
    watch.notify(&appended("orders", 2));
    assert!(is_woken(&plain) && is_woken(&claiming[2]), "the two before have yet to look");
}

#[test]
fn an_unused_wakeup_for_released_entries_passes_to_the_next_claiming_waiter() {
    let watch = Watch::new(10);
    let ada = claiming(&watch, "billing", "orders");
    let plain = queue(&watch, "billing", &["orders"]);
    let bob = claiming(&watch, "billing", "orders");
    watch.notify(&released("orders", "billing", 1));
    drop(ada);
    assert!(is_woken(&bob), "ada has not looked");
    assert!(is_woken(&plain), "it may have been new entries as well");
}

#[test]
fn deleting_all_streams_notifies_consumers_and_keeps_readers_waiting() {
    let watch = Watch::new(10);
    let reader = watch.reader([&stream("orders")]);
    let mut billing = queue(&watch, "billing", &["orders"]);
    let mut audit = claiming(&watch, "audit", "mail");
    watch.notify(&[Change::AllDeleted]);
    assert!(is_woken(&billing) && is_woken(&audit));
    assert_eq!((billing.begin_check(), audit.begin_check()), (Some(stream("orders")), Some(stream("mail"))));
    assert!(reader.changed().now_or_never().is_none(), "the stream may come back");
}

/// Lookups of waiters for each of `count` readers of one group: to register and find nothing; to be woken by one entry for
/// each, ask in turn, and leave; and to leave while the others stay asleep.
fn costs(count: u64) -> [u64; 3] {
    let watch = Watch::new(usize::MAX);
    let lookups = || std::mem::take(&mut watch.waiting().queues.lookups);
    let wait = || {
        let mut waiter = queue(&watch, "billing", &["orders"]);
        // As a read does: the first look may be at an old state.
        for _ in 0..2 {
            waiter.begin_check();
            assert!(waiter.turn().now_or_never().is_some());
        }
        waiter.end_check();
        waiter
    };
    let waiters: Vec<_> = (0..count).map(|_| wait()).collect();
    let registered = lookups();
    (0..count).for_each(|_| watch.notify(&appended("orders", 1)));
    // The last asks first, and has to wait for all others.
    let mut turns: Vec<_> = waiters.iter().map(|waiter| Box::pin(waiter.turn())).collect();
    fn has_turn(turn: &mut std::pin::Pin<Box<impl Future<Output = ()>>>) -> bool {
        turn.as_mut().now_or_never().is_some()
    }
    assert_eq!(turns.iter_mut().rev().map(has_turn).filter(|has_turn| *has_turn).count(), 1);
    for (n, waiter) in waiters.iter().enumerate() {
        assert!(n == 0 || has_turn(&mut turns[n]), "{n}");
        waiter.passed();
    }
    drop(turns);
    for mut waiter in waiters {
        waiter.begin_check();
        waiter.end_check();
    }
    let served = lookups();
    drop((0..count).map(|_| wait()).collect::<Vec<_>>());
    let left = lookups() - registered;
    check_empty(&watch);
    [registered, served, left].map(|lookups| lookups.div_ceil(count))
}

#[test]
fn a_waiter_costs_the_same_however_many_there_are() {
    let few = costs(10);
    assert!(few.iter().all(|lookups| (1..=12).contains(lookups)), "{few:?}");
    assert_eq!([costs(1_000), costs(10_000)], [few, few]);
}

/// Also returns what resolves when the append waits for no more reads.
fn offer(watch: &Arc<Watch>, name: &str, entries: usize) -> (Unapplied, oneshot::Receiver<()>) {
    let (awaited, reads) = oneshot::channel();
    let entries = watch.awaited_entries(vec![stream(name); entries].iter());
    (watch.offer(entries, Arc::new(awaited)), reads)
}

#[test]
fn entries_are_offered_to_as_many_waiters_as_they_need() {
    let watch = Watch::new(10);
    let large = Demand { entries: 5, is_awaited: true };
    let (first, second) = (queue(&watch, "g", &["s"]), watch.group_waiter(&group("g"), &[stream("s")], false, large));
    let (third, other_group) = (queue(&watch, "g", &["s"]), queue(&watch, "h", &["s"]));
    assert!(watch.awaited_entries([stream("t")].iter()).is_empty());
    let (unapplied, mut reads) = offer(&watch, "s", 6);
    assert_eq!([&first, &second, &third, &other_group].map(is_woken), [true, true, false, true]);
    let offers = [&first, &second, &third, &other_group].map(GroupWaiter::take_offer);
    assert_eq!(offers.each_ref().map(Option::is_some), [true, true, false, true]);
    assert!((&mut reads).now_or_never().is_none(), "the append waits for the reads");
    drop(offers);
    assert!(reads.now_or_never().is_some());
    drop((first, second, third, other_group, unapplied));
    check_empty(&watch);
}

#[test]
fn a_queue_without_waiters_ends_although_appends_overlap() {
    let watch = Watch::new(10);
    let waiter = queue(&watch, "g", &["s"]);
    let (first, _) = offer(&watch, "s", 2);
    drop(waiter);
    let _second = offer(&watch, "s", 1);
    drop(first);
    assert!(watch.awaited_entries([stream("s")].iter()).is_empty());
}

#[test]
fn an_offer_does_not_pass_a_waiter_that_takes_none() {
    let watch = Watch::new(10);
    let first = watch.group_waiter(&group("g"), &[stream("s")], false, Demand { entries: 0, is_awaited: true });
    let second = queue(&watch, "g", &["s"]);
    let _unapplied = offer(&watch, "s", 2);
    assert!(!first.ask_for_offer() && !second.ask_for_offer());
}

#[test]
fn an_offer_does_not_pass_a_waiter_whose_read_may_be_empty() {
    let watch = Watch::new(10);
    let (first, second) = (queue(&watch, "g", &["s"]), queue(&watch, "g", &["s"]));
    first.proposed();
    let (_unapplied, reads) = offer(&watch, "s", 1);
    assert!(!second.ask_for_offer() && reads.now_or_never().is_some());
    assert!(first.ask_for_offer(), "its read was empty");
    first.proposed();
    let _later = offer(&watch, "s", 1);
    drop(first);
    assert!(is_woken(&second) && second.take_offer().is_some());
}

#[test]
fn a_read_that_arrives_after_an_append_gets_one_offer_until_the_append_is_applied() {
    let watch = Watch::new(10);
    let earlier = queue(&watch, "g", &["s"]);
    earlier.proposed();
    let (unapplied, _) = offer(&watch, "s", 2);
    drop(earlier);
    let next = queue(&watch, "g", &["s"]);
    assert!(next.ask_for_offer() && next.take_offer().is_some());
    drop(unapplied);
    assert!(!next.ask_for_offer());
    drop(next);
    check_empty(&watch);
}
