//! The times of cron expressions.
#![allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]

use croner::parser::{CronParser, FixedTimeRule};
use jiff::Timestamp;
use jiff::tz::TimeZoneDatabase;
use millstream_streams::{Cron, Recurrence};

/// The first times from an instant on, as local dates with their offsets.
fn times(expression: &str, zone: &str, start: &str, count: usize) -> Vec<String> {
    let start_ms = start.parse::<Timestamp>().unwrap().as_millisecond() as u64;
    let local = |ms: u64| {
        let zone = TimeZoneDatabase::bundled().get(zone).unwrap();
        Timestamp::from_millisecond(ms as i64).unwrap().to_zoned_datetime(zone).strftime("%F %T%:z").to_string()
    };
    let recurrence = Recurrence::Cron(Cron::new(expression, Some(zone)).unwrap());
    recurrence.times_from(start_ms, count).into_iter().map(local).collect()
}

/// The patterns are those of croner's documentation. 1 January 2027 is a Friday.
#[test]
fn the_documented_patterns_have_their_times() {
    for (expression, expected) in [
        ("18 * * * 5", ["2027-01-01 00:18:00", "2027-01-01 01:18:00"]),
        ("*/10 * * * * *", ["2027-01-01 00:00:10", "2027-01-01 00:00:20"]),
        ("5 */2 * * * *", ["2027-01-01 00:00:05", "2027-01-01 00:02:05"]),
        ("0/20 * * * *", ["2027-01-01 00:20:00", "2027-01-01 00:40:00"]),
        ("0 0 L * ?", ["2027-01-31 00:00:00", "2027-02-28 00:00:00"]),
        ("0 0 * * 5#L", ["2027-01-29 00:00:00", "2027-02-26 00:00:00"]),
        ("0 0 * * 5#2", ["2027-01-08 00:00:00", "2027-02-12 00:00:00"]),
        ("0 0 15W MAY,AUG *", ["2027-05-14 00:00:00", "2027-08-16 00:00:00"]),
        ("0 0 1W 5 *", ["2027-05-03 00:00:00", "2028-05-01 00:00:00"]),
        ("0 0 1 * +MON", ["2027-02-01 00:00:00", "2027-03-01 00:00:00"]),
        ("0 0 5 * mon", ["2027-01-04 00:00:00", "2027-01-05 00:00:00"]),
        ("0 0 * * 7", ["2027-01-03 00:00:00", "2027-01-10 00:00:00"]),
        ("0 0 29 2 +MON", ["2044-02-29 00:00:00", "2072-02-29 00:00:00"]),
        ("@weekly", ["2027-01-03 00:00:00", "2027-01-10 00:00:00"]),
        ("@yearly", ["2028-01-01 00:00:00", "2029-01-01 00:00:00"]),
    ] {
        let expected = expected.map(|time| format!("{time}+00:00"));
        assert_eq!(times(expression, "UTC", "2027-01-01T00:00:01Z", 2), expected, "{expression}");
    }
}

#[test]
fn a_fixed_time_that_the_clocks_skip_fires_once_after_the_gap() {
    for (zone, expression, start, expected) in [
        (
            "Europe/Berlin",
            "30 2 * * *",
            "2026-03-28T12:00Z",
            ["2026-03-29 03:00:00+02:00", "2026-03-30 02:30:00+02:00"],
        ),
        (
            "America/New_York",
            "30 2,14 * * *",
            "2026-03-08T00:00Z",
            ["2026-03-08 03:00:00-04:00", "2026-03-08 14:30:00-04:00"],
        ),
        (
            "Australia/Lord_Howe",
            "15 2 * * *",
            "2026-10-03T00:00Z",
            ["2026-10-04 02:30:00+11:00", "2026-10-05 02:15:00+11:00"],
        ),
    ] {
        assert_eq!(times(expression, zone, start, 2), expected);
    }
}

#[test]
fn a_fixed_time_that_the_clocks_repeat_fires_the_first_time() {
    for (zone, expression, start, expected) in [
        (
            "Europe/Berlin",
            "30 2 * * *",
            "2026-10-24T12:00Z",
            ["2026-10-25 02:30:00+02:00", "2026-10-26 02:30:00+01:00"],
        ),
        (
            "America/New_York",
            "30 1,14 * * *",
            "2026-11-01T00:00Z",
            ["2026-11-01 01:30:00-04:00", "2026-11-01 14:30:00-05:00"],
        ),
        (
            "Australia/Lord_Howe",
            "45 1 * * *",
            "2026-04-04T00:00Z",
            ["2026-04-05 01:45:00+11:00", "2026-04-06 01:45:00+10:30"],
        ),
    ] {
        assert_eq!(times(expression, zone, start, 2), expected);
    }
}

/// The leader continues from the tick that it has stored, which can be at the end of a gap or in a repeated hour.
#[test]
fn a_search_from_each_tick_finds_that_tick_and_the_same_next_one() {
    for zone in ["Europe/Berlin", "America/New_York", "Australia/Lord_Howe"] {
        for expression in ["15 2 * * *", "45 1 * * *", "0,30 1-3 * * *", "*/30 1-3 * * SUN"] {
            let recurrence = Recurrence::Cron(Cron::new(expression, Some(zone)).unwrap());
            let ticks = recurrence.times_from(1_767_225_600_000, 2_200);
            for pair in ticks.windows(2).take_while(|pair| pair[0] < 1_798_761_600_000) {
                assert_eq!(recurrence.times_from(pair[0], 2), pair, "{expression} in {zone}");
            }
        }
    }
}

#[test]
fn a_fixed_time_fires_after_a_gap_that_ends_on_the_next_day() {
    assert_eq!(times("30 23 27 3 *", "America/Nuuk", "2027-03-01T00:00Z", 1), ["2027-03-28 00:00:00-01:00"]);
}

#[test]
fn the_search_finds_the_times_that_the_search_of_croner_finds() {
    let parser = CronParser::builder().fixed_time_rule(FixedTimeRule::All).build();
    let expressions = [
        "15 2 * * *",
        "0,30 0-3 * * *",
        "*/20 1-3 * * SUN",
        "*/30 2 25 10 *",
        "30 2 25 10 *",
        "20,40 59 1,2 * 3,4,10,11 0",
        "*/30 2 24-31 3 +SUN",
        "0 0 29 2 +MON",
        "0 12 LW * *",
        "0 0 13 * 5#2",
    ];
    let starts = ["2026-03-08T06:59:59Z", "2026-03-29T01:00:00Z", "2026-10-25T00:45:00Z", "2026-10-25T01:15:00Z"];
    for name in ["UTC", "Europe/Berlin", "America/New_York", "Australia/Lord_Howe", "Africa/Casablanca"] {
        let zone = TimeZoneDatabase::bundled().get(name).unwrap();
        for (expression, start) in expressions.iter().flat_map(|it| starts.map(|start| (it, start))) {
            let (pattern, start) = (parser.parse(expression).unwrap(), start.parse::<Timestamp>().unwrap());
            let first = start.to_zoned_datetime(zone.clone());
            let expected = std::iter::successors(Some(first), |it| pattern.find_next_occurrence(it, false).ok());
            let expected: Vec<_> = expected.skip(1).take(8).map(|it| it.timestamp().as_millisecond() as u64).collect();
            let recurrence = Recurrence::Cron(Cron::new(expression, Some(name)).unwrap());
            let found = recurrence.times_from(start.as_millisecond() as u64 + 1, 8);
            assert_eq!(found, expected, "{expression} in {name} after {start}");
        }
    }
}

#[test]
fn an_expression_for_every_hour_follows_the_real_time() {
    let repeated = ["2026-10-25 02:30:00+02:00", "2026-10-25 02:30:00+01:00", "2026-10-25 03:30:00+01:00"];
    let skipped = ["2026-03-29 01:30:00+01:00", "2026-03-29 03:30:00+02:00"];
    for expression in ["30 * * * *", "30 */1 * * *", "0 30 0/1 * * ?", "30 0-23 * * *", "30 0-11,12-23 * * *"] {
        assert_eq!(times(expression, "Europe/Berlin", "2026-10-25T00:00Z", 3), repeated, "{expression}");
        assert_eq!(times(expression, "Europe/Berlin", "2026-03-29T00:00Z", 2), skipped, "{expression}");
    }
}

#[test]
fn equal_expressions_fire_alike_when_the_clocks_change() {
    let database = TimeZoneDatabase::bundled();
    let zones = ["Europe/Berlin", "America/Nuuk", "America/Santiago", "Australia/Lord_Howe", "Antarctica/Troll"];
    let pairs = [
        ("*/30 0-3,23 * * *", "0,30 0-3,23 * * *"),
        ("0 */12 * * *", "0 0,12 * * *"),
        ("15 2/2 * * *", "15 2,4,6,8,10,12,14,16,18,20,22 * * *"),
        ("@hourly", "0 0 0/1 * * ?"),
    ];
    for zone in zones {
        let rules = database.get(zone).unwrap();
        for change in rules.following("2027-01-01T00:00Z".parse().unwrap()).take(2) {
            let start = (change.timestamp() - jiff::SignedDuration::from_hours(3)).to_string();
            for (one, other) in pairs {
                assert_eq!(times(one, zone, &start, 12), times(other, zone, &start, 12), "{one} in {zone}");
            }
        }
    }
    // The clocks skip that midnight.
    assert_eq!(times("0 */12 * * *", "America/Santiago", "2026-09-06T00:00Z", 1), ["2026-09-06 01:00:00-03:00"]);
}

/// 1 January 2027 is a Friday.
#[test]
fn an_ambiguous_expression_is_refused_with_a_spelling_that_has_the_other_meaning() {
    for (ambiguous, hint, spelling, first_day) in [
        ("0 4 1-7 * */7", "+*/7", "0 4 1-7 * +*/7", "2027-01-03"),
        ("0 4 */2 * MON", "+MON", "0 4 */2 * +MON", "2027-01-11"),
        ("0 4 */2 * MON", "1-31/2", "0 4 1-31/2 * MON", "2027-01-01"),
        ("0 4 */1 * MON", "+MON", "0 4 */1 * +MON", "2027-01-04"),
        ("0 0 4 8-14 * MON", "+MON", "0 0 4 8-14 * +MON", "2027-01-11"),
        ("0 0 4 ? * 2-6", "MON-FRI", "0 0 4 ? * MON-FRI", "2027-01-01"),
        ("0 0 4 ? * 6#2", "FRI#2", "0 0 4 ? * FRI#2", "2027-01-08"),
        ("0 0 4 ? * 6L", "FRI#L", "0 0 4 ? * FRI#L", "2027-01-29"),
    ] {
        let refusal = Cron::new(ambiguous, None).unwrap_err().to_string();
        assert!(refusal.contains("is ambiguous") && refusal.contains(hint), "{ambiguous}: {refusal}");
        assert_eq!(times(spelling, "UTC", "2027-01-01T00:00Z", 1), [format!("{first_day} 04:00:00+00:00")]);
    }
}

#[test]
fn a_stored_expression_that_is_ambiguous_keeps_its_days() {
    let stored: Cron = minicbor::decode(&minicbor::to_vec(("0 0 4 ? * 2", "UTC")).unwrap()).unwrap();
    let tuesday = "2027-01-05T04:00Z".parse::<Timestamp>().unwrap().as_millisecond() as u64;
    assert_eq!(Recurrence::Cron(stored).times_from(tuesday - 3 * 86_400_000, 1), [tuesday]);
}

#[test]
fn a_refusal_has_its_reason() {
    for (expression, zone, reason) in [
        ("61 * * * *", "UTC", "out of bounds"),
        ("* * *", "UTC", "Invalid pattern"),
        ("0 0 0 1 1 * 2030", "UTC", "leave out the last field"),
        ("0 4 * * fri-mon", "UTC", "write two ranges"),
        ("0 22-2 * * *", "UTC", "write two ranges"),
        ("0 4 L-2 * *", "UTC", "write L or"),
        ("H 4 * * THU", "UTC", "write a number"),
        ("@every 1h", "UTC", "use an interval"),
        ("CRON_TZ=Asia/Tokyo 0 9 * * *", "UTC", "a separate option"),
        ("", "UTC", "empty"),
        ("*/90 * * * *", "UTC", "the step 90 is more than the 60"),
        ("0 0 1,0/36 * * *", "UTC", "the step 36 is more than the 24"),
        ("0 0 30 2 *", "UTC", "never fires"),
        ("* * * 31 2,4 *", "Europe/Berlin", "never fires"),
        ("@daily", "Europe/Atlantis", "Europe/Berlin"),
        ("@daily", "Etc/Unknown", "Europe/Berlin"),
        (&"1,".repeat(200), "UTC", "256"),
    ] {
        let refusal = Cron::new(expression, Some(zone)).unwrap_err().to_string();
        assert!(refusal.contains(reason), "{expression}: {refusal}");
    }
}

#[test]
fn spaces_and_the_case_of_the_zone_are_no_change() {
    assert_eq!(Cron::new(" 0  2 * * *", Some("europe/berlin")), Cron::new("0 2 * * *", Some("Europe/Berlin")));
}
