//! Named schedules: debounce, intervals and cron expressions.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "in a test a panic is a failure")]

use millstream_streams::limits::{CRON_STEPS_MAX, FIRED_ENTRIES_MAX};
use millstream_streams::*;
use millstream_streams_model::Model;

use crate::jobs::Jobs;
use crate::merges::node::Node;
use crate::support::{Store, redis_command};

/// Where the clock of [`Jobs`] starts: a whole hour.
const START_MS: u64 = 1_800_000_000_000;
const HOUR_MS: u64 = 3_600_000;
/// Both have a tick in each second. Requests are split at spaces, so the expression has tabs.
const EACH_SECOND: [&str; 2] = ["EVERY 1000", "CRON *\t*\t*\t*\t*\t*"];

fn checked() -> Jobs {
    Jobs::checked_by(Some(Model::default()), "LEASE 600000")
}

/// The values of these fields in each entry of the stream `s`.
fn values<const N: usize>(state: &State, store: &Store, names: [&str; N]) -> Vec<[String; N]> {
    let (start, end) = (EntryId::MIN, EntryId::MAX);
    let all = RangeQuery { stream: "s".parse().unwrap(), start, end, reverse: false, count: u32::MAX, key: None };
    let value = |entry: &Entry, name: &str| {
        let found = entry.fields.iter().find(|(it, _)| *it == name.as_bytes());
        found.map(|(_, value)| String::from_utf8_lossy(value).into_owned()).unwrap_or_default()
    };
    let entries = state.range(&all).run(store, usize::MAX).unwrap().entries;
    entries.iter().map(|entry| names.map(|name| value(entry, name))).collect()
}

/// The planned second of each entry since the start, and its missed ticks.
fn ticks(jobs: &Jobs) -> Vec<(u64, u64)> {
    let all = values(&jobs.state, &jobs.store, ["schedule-planned", "schedule-missed"]);
    all.iter()
        .map(|[planned, missed]| ((planned.parse::<u64>().unwrap() - START_MS) / 1_000, missed.parse().unwrap()))
        .collect()
}

fn listed(jobs: &mut Jobs) -> ScheduleInfo {
    let Reply::Answer(Answer::Schedules(mut page)) = jobs.run("XSCHEDULE NAMES s") else { panic!() };
    page.schedules.remove(0)
}

fn counters(jobs: &mut Jobs) -> [u64; 4] {
    let TickCounters { appended, missed, skipped_full, skipped_overlap } = listed(jobs).recurring.unwrap().counters;
    [appended, missed, skipped_full, skipped_overlap]
}

fn due_timers(jobs: &Jobs) -> FireTimers {
    jobs.state.plan_timers(vec![Timer::Schedule("s".parse().unwrap())], jobs.now_ms)
}

#[test]
fn a_name_replaces_the_entry_that_waits() {
    for (option, appended_at) in [("", 1_600), (" KEEPDUE", 1_000)] {
        let mut jobs = checked();
        for version in 1..=3 {
            jobs.run(&format!("XSCHEDULE ADD s NAME index{option} DELAY 1000 version {version}"));
            jobs.restart();
            jobs.wait(300);
        }
        assert_eq!(listed(&mut jobs).next_times_ms(), [START_MS + appended_at]);
        jobs.wait(5_000);
        assert_eq!(values(&jobs.state, &jobs.store, ["version"]), [["3"]]);
        assert_eq!(jobs.state.named_schedule_count(&"s".parse().unwrap()), 0);
    }
}

#[test]
fn a_name_of_one_kind_is_not_replaced_by_the_other() {
    let mut jobs = checked();
    jobs.run("XSCHEDULE ADD s NAME once DELAY 1000 a 1");
    jobs.run("XSCHEDULE REPEAT s again EVERY 1000 a 1");
    assert!(jobs.refusal("XSCHEDULE REPEAT s once EVERY 1000 a 1").contains("an entry that waits"));
    assert!(jobs.refusal("XSCHEDULE ADD s NAME again DELAY 1 a 1").contains("a recurring schedule"));
    assert!(jobs.refusal("XSCHEDULE PAUSE s typo").contains("no such recurring schedule"));
    assert!(jobs.refusal("XSCHEDULE REPEAT s other NOOVERLAP typo EVERY 1000 a 1").contains("typo"));
}

#[test]
fn declaring_a_schedule_again_changes_nothing() {
    for times in EACH_SECOND {
        let mut jobs = checked();
        let request = format!("XSCHEDULE REPEAT s report {times} kind daily");
        assert!(matches!(jobs.run(&request), Reply::RecurringSet(RecurringSet { changed: true, .. })));
        for _ in 0..5 {
            // The tick is due, and has not fired yet.
            jobs.now_ms += 1_000;
            assert!(matches!(jobs.run(&request), Reply::RecurringSet(RecurringSet { changed: false, .. })));
            jobs.wait(0);
        }
        assert_eq!(ticks(&jobs), [1, 2, 3, 4, 5].map(|second| (second, 0)));
        assert_eq!(values(&jobs.state, &jobs.store, ["kind", "schedule-name"])[0], ["daily", "report"]);
    }
}

#[test]
fn one_entry_stands_for_the_ticks_of_an_outage() {
    let missed = 3 * CRON_STEPS_MAX;
    for times in EACH_SECOND {
        let mut jobs = checked();
        jobs.run(&format!("XSCHEDULE REPEAT s report {times} a 1"));
        jobs.wait(1_000);
        jobs.restart();
        jobs.now_ms += 1_000 * (missed + 1);
        assert_eq!(jobs.state.lateness(jobs.now_ms), Lateness { schedules_ms: 1_000 * missed, retries_ms: 0 });
        jobs.wait(1_000);
        assert_eq!(ticks(&jobs), [(1, 0), (missed + 2, missed), (missed + 3, 0)]);
        assert_eq!(counters(&mut jobs), [3, missed, 0, 0]);
        assert_eq!(jobs.state.lateness(jobs.now_ms), Lateness::default());
    }
}

#[test]
fn the_commands_of_two_leaders_fire_a_tick_once() {
    for times in EACH_SECOND {
        let mut jobs = checked();
        jobs.run(&format!("XSCHEDULE REPEAT s report {times} a 1"));
        jobs.now_ms += 1_000;
        let fire = due_timers(&jobs);
        for _ in 0..3 {
            jobs.apply(fire.clone().into()).outcome.unwrap();
            jobs.now_ms += 600;
        }
        jobs.wait(1_200);
        let all = ticks(&jobs);
        assert!(all.is_sorted_by(|a, b| a.0 < b.0), "{all:?}");
        assert_eq!(all.iter().map(|(_, missed)| missed + 1).sum::<u64>(), 4, "{all:?}");
    }
}

#[test]
fn no_tick_is_repeated_when_the_clocks_are_set_back() {
    for times in EACH_SECOND {
        let mut jobs = checked();
        jobs.run(&format!("XSCHEDULE REPEAT s report {times} a 1"));
        jobs.wait(3_000);
        jobs.apply(SetTimeOffset { offset_ms: -2_500 }.into()).outcome.unwrap();
        // Neither do other times bring them back, even after a run by hand.
        jobs.run("XSCHEDULE TRIGGER s report");
        jobs.run("XSCHEDULE REPEAT s report EVERY 2000 a 1");
        jobs.wait(4_000);
        assert_eq!(ticks(&jobs), [1, 2, 3, 0, 4].map(|second| (second, 0)));
    }
}

#[test]
fn a_schedule_continues_after_a_clock_that_was_far_ahead() {
    let set_offset = |jobs: &mut Jobs, offset_ms| jobs.apply(SetTimeOffset { offset_ms }.into()).outcome.unwrap();
    for (times, ticks_meanwhile) in EACH_SECOND.into_iter().flat_map(|times| [(times, 0), (times, 1)]) {
        for is_paused in [false, true] {
            let mut jobs = checked();
            set_offset(&mut jobs, 24 * HOUR_MS as i64);
            jobs.run(&format!("XSCHEDULE REPEAT s report {times} a 1"));
            jobs.wait(1_000 * ticks_meanwhile);
            if is_paused {
                jobs.run("XSCHEDULE PAUSE s report");
            }
            set_offset(&mut jobs, 0);
            jobs.restart();
            jobs.run("XSCHEDULE RESUME s report");
            jobs.wait(2_000);
            let since = ticks(&jobs).split_off(ticks_meanwhile as usize);
            assert_eq!(since, [(ticks_meanwhile + 1, 0), (ticks_meanwhile + 2, 0)], "{times}");
            assert_eq!(listed(&mut jobs).recurring.unwrap().last.unwrap().planned_ms, jobs.now_ms);
        }
    }
}

#[test]
fn the_upgrade_restarts_a_schedule_that_a_wrong_clock_has_stopped_in_0_7() {
    let (mut node, declaration) = (Node::following(Rules::V0_7), "XSCHEDULE REPEAT s report EVERY 1000 a 1");
    node.apply(SetTimeOffset { offset_ms: 24 * HOUR_MS as i64 }.into()).outcome.unwrap();
    node.run(declaration);
    node.wait(1_000);
    node.apply(SetTimeOffset { offset_ms: 0 }.into()).outcome.unwrap();
    node.run(declaration);
    node.wait(1_000);
    assert_eq!(values(&node.state, &node.store, ["a"]).len(), 1);
    node.apply(FinishUpgrade { version: levels::Version::NEWEST }.into()).outcome.unwrap();
    node.wait(1_000);
    node.wait(1_000);
    assert!(1 < values(&node.state, &node.store, ["a"]).len());
}

#[test]
fn a_paused_schedule_makes_nothing_up_and_can_be_triggered() {
    let mut jobs = checked();
    jobs.run("XSCHEDULE REPEAT s report CRON @hourly a 1");
    assert_eq!(listed(&mut jobs).next_times_ms(), [1, 2, 3].map(|hour| START_MS + hour * HOUR_MS));
    jobs.run("XSCHEDULE PAUSE s report");
    jobs.run("XSCHEDULE REPEAT s report CRON @hourly a 2");
    jobs.restart();
    assert_eq!((jobs.next_timer(), listed(&mut jobs).next_times_ms()), (None, Vec::new()));
    jobs.wait(2 * HOUR_MS + 5_000);
    jobs.run("XSCHEDULE TRIGGER s report");
    jobs.run("XSCHEDULE RESUME s report");
    jobs.wait(HOUR_MS);
    jobs.run("XSCHEDULE DEL s report");
    assert_eq!((ticks(&jobs), jobs.next_timer()), (vec![(7_205, 0), (10_800, 0)], None));
}

#[test]
fn a_tick_is_skipped_while_the_last_entry_is_unfinished() {
    let mut jobs = checked();
    jobs.run("XSCHEDULE REPEAT s report NOOVERLAP g EVERY 1000 a 1");
    jobs.wait(2_000);
    let running = jobs.read("ada", 9);
    jobs.wait(1_000);
    jobs.ack(&running);
    jobs.wait(2_000);
    // A cancelled entry is finished, although the group never reads it.
    jobs.run(&format!("XDELEX s DELREF IDS 1 {}", START_MS + 4_000));
    jobs.wait(1_000);
    assert_eq!((ticks(&jobs), counters(&mut jobs)), (vec![(1, 0), (6, 0)], [3, 0, 0, 3]));
}

#[test]
fn a_schedule_is_reported_while_it_keeps_skipping() {
    let mut jobs = checked();
    let skipped = |jobs: &Jobs| -> Vec<_> {
        let schedules = jobs.state.skipping_schedules(&"s".parse().unwrap());
        schedules.iter().map(|it| (it.name.to_string(), it.ticks)).collect()
    };
    jobs.run("XSCHEDULE REPEAT s report NOOVERLAP g EVERY 1000 a 1");
    jobs.wait(4_000);
    let running = jobs.read("ada", 9);
    jobs.restart();
    assert_eq!(skipped(&jobs), [("report".to_owned(), 3)]);
    jobs.ack(&running);
    assert_eq!(skipped(&jobs), []);
    jobs.wait(2_000);
    assert_eq!(skipped(&jobs), [("report".to_owned(), 1)]);
}

#[test]
fn a_trigger_does_not_hide_the_unfinished_entry_of_a_tick() {
    let mut jobs = checked();
    jobs.run("XSCHEDULE REPEAT s report NOOVERLAP g EVERY 1000 a 1");
    jobs.wait(1_500);
    let running = jobs.read("ada", 9);
    jobs.run("XSCHEDULE TRIGGER s report");
    let triggered = jobs.read("bob", 9);
    jobs.ack(&triggered);
    jobs.restart();
    jobs.wait(1_000);
    assert_eq!(counters(&mut jobs), [2, 0, 0, 1]);
    jobs.ack(&running);
    jobs.wait(1_000);
    assert_eq!(counters(&mut jobs), [3, 0, 0, 1]);
}

#[test]
fn one_entry_stands_for_the_ticks_that_have_waited_for_room() {
    for times in EACH_SECOND {
        for (remedy, kept) in [("XTRIM s MAXLEN 0", 0), ("XCAPACITY s MAXLEN 9", 2)] {
            let mut jobs = checked();
            jobs.run("XCAPACITY s MAXLEN 2");
            jobs.run(&format!("XSCHEDULE REPEAT s report {times} a 1"));
            jobs.wait(50_000);
            jobs.restart();
            jobs.wait(50_000);
            assert!(jobs.refusal("XSCHEDULE TRIGGER s report").contains("capacity"));
            jobs.run(remedy);
            jobs.wait(100);
            assert_eq!((ticks(&jobs).split_off(kept), counters(&mut jobs)), (vec![(100, 97)], [3, 97, 0, 0]));
        }
    }
}

#[test]
fn a_tick_that_waits_takes_few_commands_and_delays_no_scheduled_entry() {
    let mut jobs = checked();
    jobs.run("XSCHEDULE ADD s DELAY 100500 a 1");
    jobs.run("XSCHEDULE REPEAT s report EVERY 1000 a 1");
    jobs.run("XCAPACITY s MAXLEN 1");
    let mut firings = Vec::new();
    while jobs.length("s") < 2 {
        let (at_ms, _) = jobs.next_timer().unwrap();
        firings.push(at_ms - START_MS);
        jobs.wait(at_ms - jobs.now_ms);
    }
    assert_eq!(firings, [1_000, 2_000, 3_000, 4_000, 6_000, 10_000, 18_000, 34_000, 64_000, 94_000, 100_500]);
}

#[test]
fn a_request_that_cannot_mean_what_it_says_is_refused() {
    let error = |request: &str| {
        let words: Vec<_> = request.split(' ').map(|word| bytes::Bytes::copy_from_slice(word.as_bytes())).collect();
        let found = redis::dispatch::find(&words).ok().unwrap();
        redis::dispatch::parse(found, &words, 0).err().map(|error| error.text)
    };
    for (request, reason) in [
        ("ADD s AT 1800000000 a 1", "ERR AT: 1800000000 is before 1973, so it is probably in seconds"),
        ("ADD s IDMPAUTO shop NAME n DELAY 5 a 1", "ERR IDMPAUTO: cannot be used with a name"),
        ("ADD s DELAY 5 NAME n a 1", "NAME must precede"),
        ("ADD s DELAY 5 a 1 NAME n", "NAME must precede"),
        ("REPEAT s n EVERY 1000 tz Asia/Tokyo a 1", "TZ needs CRON"),
        ("ADD s NAME n DELAY 5 keepdue a 1", "KEEPDUE must precede"),
        ("ADD s DELAY 5 a 1 IdmpAuto shop", "IDMPAUTO must precede"),
        ("ADD s DELAY 5 idmp shop 7 a 1", "IDMP must precede"),
        ("REPEAT s n cron @daily tz Asia/Tokyo a 1", "TZ must precede"),
        ("REPEAT s n CRON @daily a 1 TZ Asia/Tokyo", "TZ must precede"),
        ("REPEAT s n EVERY 1000 a 1 nooverlap g", "NOOVERLAP must precede"),
    ] {
        let error = error(&format!("XSCHEDULE {request}")).unwrap_or_default();
        assert!(error.contains(reason), "{request}: {error}");
    }
    for request in [
        "ADD s AT 0 a 1",
        "ADD s AT 94694400000 a 1",
        "ADD s IDMP shop 7 NAME n DELAY 5 a 1",
        "ADD s DELAY 5 name Ada",
        "REPEAT s n TZ UTC CRON @daily tz Asia/Tokyo",
        "REPEAT s n CRON @daily kind tz",
    ] {
        assert_eq!(error(&format!("XSCHEDULE {request}")), None, "{request}");
    }
}

#[test]
fn many_schedules_fire_in_steps_and_share_their_times() {
    let (mut jobs, count) = (Jobs::new("LEASE 1000"), FIRED_ENTRIES_MAX + 100);
    let Command::SetRecurring(set) = redis_command(0, "XSCHEDULE REPEAT s n CRON @hourly a 1") else { panic!() };
    for number in 0..count {
        jobs.apply(SetRecurring { name: number.to_string().parse().unwrap(), ..set.clone() }.into()).outcome.unwrap();
    }
    jobs.now_ms += HOUR_MS;
    let fire = due_timers(&jobs);
    assert_eq!(fire.cron_ticks.as_ref().unwrap().len(), 1);
    jobs.apply(fire.into()).outcome.unwrap();
    assert_eq!(jobs.length("s"), FIRED_ENTRIES_MAX);
    jobs.wait(100);
    assert_eq!(jobs.length("s"), count);
}

#[test]
fn an_undo_merges_schedules_by_their_names() {
    let mut node = Node::new();
    for name in ["kept", "declared", "deleted"] {
        node.run(&format!("XSCHEDULE REPEAT s {name} EVERY 1000 version old"));
    }
    for name in ["waiting", "replaced", "overtaken"] {
        node.run(&format!("XSCHEDULE ADD s NAME {name} DELAY 3000 version old name {name}"));
    }
    node.wait(1_000);
    let mistake = node.run("DEL s").index;
    node.run("XSCHEDULE REPEAT s declared EVERY 1000 version new; XSCHEDULE DEL s deleted");
    node.run("XSCHEDULE ADD s NAME replaced DELAY 2000 version new name replaced");
    node.run("XSCHEDULE ADD s NAME overtaken DELAY 0 version new name overtaken");
    node.wait(1_000);
    assert_eq!(node.undo(mistake), Ok(true));
    node.wait(1_200);
    node.wait(100);
    let entries =
        values(&node.state, &node.store, ["schedule-name", "name", "schedule-planned", "schedule-missed", "version"]);
    let mut entries: Vec<_> =
        entries.iter().map(|entry| entry.join(" ").split_whitespace().collect::<Vec<_>>().join(" ")).collect();
    entries.sort();
    let expected = [
        "declared 2000 0 old",
        "declared 3000 0 new",
        "declared 4000 0 new",
        "deleted 2000 0 old",
        "kept 2000 0 old",
        "kept 4000 1 old",
        "overtaken new",
        "replaced new",
        "waiting old",
    ];
    assert_eq!(entries, expected);
}

#[test]
fn a_copy_under_another_name_does_not_tick() {
    for (target, entries) in [("s", 1), ("copy", 0)] {
        let (mut earlier, mut node) = (Node::new(), Node::new());
        earlier.run("XSCHEDULE REPEAT s report EVERY 1000 a 1");
        let target: Key = target.parse().unwrap();
        let copy = undo::KeyCopy::new(&earlier.state, &"s".parse().unwrap(), &target).unwrap();
        let key: Key = format!("{}1", undo::TEMPORARY_PREFIX).parse().unwrap();
        for (n, step) in copy.first_steps().chain(copy.last_steps(0)).enumerate() {
            node.apply(Import { key: key.clone(), is_first: n == 0, step }.into()).outcome.unwrap();
        }
        node.wait(1_000);
        assert_eq!(node.state.named_schedule_count(&target), 1);
        let (start, end) = (EntryId::MIN, EntryId::MAX);
        let all = RangeQuery { stream: target, start, end, reverse: false, count: 10, key: None };
        assert_eq!(node.state.range(&all).run(&node.store, usize::MAX).unwrap().entries.len(), entries);
    }
}

#[test]
fn resuming_has_its_own_permission() {
    for (paused, expected) in [(true, "xschedule|pause"), (false, "xschedule|resume")] {
        let command = PauseSchedule { stream: "s".parse().unwrap(), name: "report".parse().unwrap(), paused };
        assert_eq!(redis::permissions::check(&command.into(), &mut |spec, _| Err(spec.name)), Err(expected));
    }
}

#[test]
fn the_fields_of_a_tick_are_reserved() {
    let refusal = Jobs::new("LEASE 1000").refusal("XSCHEDULE REPEAT s report EVERY 1000 schedule-planned 1");
    assert!(refusal.contains("must not have schedule-planned"), "{refusal}");
}

#[test]
fn a_held_cluster_can_stop_a_schedule_before_it_catches_up() {
    for (verb, is_applied) in [("PAUSE", true), ("DEL", true), ("TRIGGER", false)] {
        let command = redis_command(0, &format!("XSCHEDULE {verb} s report"));
        assert_eq!(command.passes(&ClusterHold::Forming), is_applied, "{verb}");
    }
}

#[test]
fn watch_notices_the_changes_of_a_recurring_schedule() {
    let mut jobs = Jobs::new("NONE");
    for (request, is_noticed) in [
        ("REPEAT s report EVERY 1000 a 1", true),
        ("REPEAT s report EVERY 1000 a 1", false),
        ("REPEAT s report EVERY 1000 a 2", true),
        ("REPEAT s report EVERY 2000 a 2", true),
        ("PAUSE s report", true),
        ("DEL s report", true),
    ] {
        let guard = jobs.state.watch("s".parse().unwrap(), jobs.now_ms);
        jobs.run(&format!("XSCHEDULE {request}"));
        jobs.restart();
        assert_eq!(jobs.state.check_guards(&[guard], jobs.now_ms).is_err(), is_noticed, "{request}");
    }
}

#[test]
fn a_held_cluster_can_change_the_expiry_of_a_group() {
    for (options, is_applied) in [
        ("UPDATE UNSET MAXWAIT", true),
        ("UPDATE MAXWAIT 9000", true),
        ("UPDATE MAXWAIT 9000 LEASE 9", false),
        ("NONE", false),
    ] {
        let command = redis_command(0, &format!("XGROUP POLICY s g {options}"));
        assert_eq!(command.passes(&ClusterHold::Restored), is_applied, "{options}");
    }
}
