//! Every form marks its wrong input in the words and units of the form, notices stray spaces, and accepts what the pages show.

use super::{Browser, Page, with_console};
use crate::diagnostics::prepare;
use crate::resp::support::Redis;
use crate::support::{Cluster, run};

impl Page {
    /// The name of the only input that is marked, with its row if that is not the first.
    #[track_caller]
    pub(super) fn marked(&self) -> String {
        let parts: Vec<_> = self.body.split("\" aria-invalid=\"true\"").collect();
        let [before, _] = parts[..] else { panic!("not one marked input in {}", self.body) };
        let (earlier, name) = before.rsplit_once(" name=\"").expect("a name");
        match earlier.matches(&format!(" name=\"{name}\"")).count() {
            0 => name.to_owned(),
            row => format!("{name}[{row}]"),
        }
    }

    /// The text of the message.
    #[track_caller]
    pub(super) fn alert(&self) -> String {
        let (_, rest) = self.body.split_once("role=\"alert\">").unwrap_or_else(|| panic!("no alert in {}", self.body));
        rest.split('<').next().unwrap_or_default().replace("&#34;", "\"")
    }
}

/// Each case has the action, the form, the input that must be marked, and the beginning of the message. None may change anything.
fn check_refused(cases: &[(&str, &str, &str, &str)]) {
    let cluster = Cluster::start(1, with_console);
    run(async {
        let (redis, browser) = (&mut Redis::connect(&cluster, 1), Browser::new(&cluster, 1));
        prepare(redis, &["XKEYFIELD s k MKSTREAM", "XADD s * k a", "XGROUP CREATE s g 0", "SET text 1"]).await;
        prepare(redis, &["XCAPACITY s MAXLEN 5000 MAXBYTES 1048576", "XREADGROUP GROUP g ada STREAMS s >"]).await;
        let state = ["XINFO STREAM s FULL", "XINFO POLICY s g", "XINFO KEYFIELD s", "XSCHEDULE NAMES s", "DBSIZE"];
        let before = redis.ask_all(&state).await;
        assert!(!before.iter().any(|reply| reply.starts_with('-')), "{before:?}");
        for (action, form, input, message) in cases {
            let object = if form.starts_with("stream=") { "" } else { "&stream=s&group=g" };
            let link = format!("/action?do={action}{object}");
            let mut page = browser.post(&link, form).await;
            if page.status == 200 {
                page = browser.post(&link, &format!("{form}&reviewed={}", page.hidden("reviewed"))).await;
            }
            assert_eq!((page.status, page.marked()), (400, (*input).to_owned()), "{action}: {form}");
            assert!(page.alert().starts_with(message), "{action}: {form}: {}", page.alert());
        }
        assert_eq!(redis.ask_all(&state).await, before);
    });
}

fn condition(field: &str, test: &str, values: &str) -> String {
    format!("&filter-field={field}&filter-test={test}&filter-values={values}")
}

#[test]
fn the_form_of_a_policy_marks_the_wrong_input() {
    let (long, valid) = ("x".repeat(1_025), condition("a", "exists", ""));
    let cases = [
        ("lease=60d", "lease", "The lease can be at most 30d."),
        ("lease=0s", "lease", "The lease must be at least 1ms."),
        ("lease=30", "lease", "The lease must be a duration with a unit, such as 30s or 5m."),
        ("lease=-1s", "lease", "The lease must not be negative."),
        ("lease=1.5ms", "lease", "The lease must be a whole number of milliseconds."),
        ("lease=1mo", "lease", "The lease must be in days"),
        ("jitter=101", "jitter", "The jitter can be at most 100 %."),
        ("backoff-min=31d", "backoff-min", "The first backoff can be at most 30d."),
        ("backoff-min=1m&backoff-max=1s", "backoff-max", "The longest backoff must not be shorter than the first"),
        ("backoff-min=0s&backoff-max=1s", "backoff-max", "The longest backoff must be empty"),
        ("backoff-min=1s&backoff-max=31d", "backoff-max", "The longest backoff can be at most 30d."),
        ("backoff-max=1s", "backoff-min", "The longest backoff needs a first backoff."),
        ("deliveries=3", "deliveries", "The maximum of deliveries needs a dead-letter stream"),
        ("deliveries=99999999999999999999", "deliveries", "The maximum of deliveries is too large."),
        ("dead-letters=s", "dead-letters", "The dead-letter stream must not be the stream of the group."),
        (
            "dead-letters=text",
            "dead-letters",
            "The dead-letter stream needs another name, because this one belongs to a string.",
        ),
        (&format!("dead-letters={long}"), "dead-letters", "The dead-letter stream can have at most 1,024 bytes."),
        ("max-wait=1h", "max-wait", "The longest wait needs a dead-letter stream"),
        ("deadline=due", "deadline", "The deadline field needs a dead-letter stream"),
        ("failures=0&pause=1s", "failures", "The number of failures in a row must be at least 1."),
        ("failures=5", "pause", "A circuit breaker needs both"),
        ("failures=5&pause=5w", "pause", "The pause can be at most 30d."),
        ("in-flight=0", "in-flight", "The maximum in flight must be at least 1."),
        ("in-flight-each=0", "in-flight-each", "The maximum for each consumer must be at least 1."),
        ("in-flight-tenant=1", "in-flight-tenant", "The maximum for each tenant needs the field with the tenant"),
        ("rate=2000000000&rate-period=1s", "rate", "The rate limit can be at most 1,000,000,000."),
        ("rate=5", "rate-period", "A rate limit needs both"),
        ("rate=5&rate-period=0s", "rate-period", "The period must be at least 1ms."),
        ("rate=5&rate-period=1s&rate-burst=6", "rate-burst", "The burst can be at most 5."),
        (
            "rate=5&rate-period=1s&rate-field=a&fairness=b",
            "rate-field",
            "The rate field must be the field for fairness",
        ),
        ("ordering-key=k", "ordering-key", "The ordering key can only be changed while no entries are pending."),
        ("priority=a&fairness=a", "priority", "The priority field must not be the field whose values take turns."),
        (&format!("fairness={long}"), "fairness", "The fairness field can have at most 1,024 bytes."),
        ("fairness=a&lookahead=1001", "lookahead", "The lookahead can be at most 1,000."),
        (&(valid.clone() + &condition("", "one-of", "a")), "filter-field[1]", "A condition needs a field."),
        (&(valid.clone() + &condition("b", "exists", "a")), "filter-values[1]", "The test \"is one of\" needs values"),
        (&valid.repeat(17), "filter-field[16]", "A filter can have at most 16 conditions."),
        (
            &condition("a", "one-of", &"x%0A".repeat(1_001)),
            "filter-values",
            "A condition can have at most 1,000 values.",
        ),
        (
            &condition("a", "prefix", &long.repeat(16)),
            "filter-values",
            "The whole filter can have at most 16,384 bytes.",
        ),
    ];
    check_refused(&cases.map(|(form, input, message)| ("policy", form, input, message)));
}

#[test]
fn the_other_forms_mark_the_wrong_input() {
    let schedule = |rest: &str| format!("schedule-name=n&name=a&value=b&{rest}");
    check_refused(&[
        ("retention", "age=0s", "age", "The maximum age must be at least 1ms."),
        ("retention", "length=5000", "length", "The maximum length must be below the capacity of 5,000,"),
        ("retention", "size=2MiB", "size", "The maximum size must be below the capacity of 1MiB,"),
        ("retention", "size=much", "size", "The maximum size must be a size such as 1GiB"),
        ("retention", "first=2030-02-30", "first", "This is not a valid date or time. Enter an id,"),
        ("compaction", "keep=0", "keep", "The number of entries of each key must be at least 1."),
        ("compaction", "keep=10001", "keep", "The number of entries of each key can be at most 10,000."),
        ("compaction", "keep=2&field=a&value=b", "keep", "The number of entries of each key must be 1 with tombstones"),
        ("compaction", "field=a&value=b", "keep", "The number of entries of each key must be 1 with tombstones"),
        ("compaction", "keep=1&field=a", "value", "A tombstone needs both a field and a value."),
        ("compaction", "keep=1&lifetime=1h", "field", "A tombstone needs both a field and a value."),
        ("compaction", "keep=1&field=k&value=b", "field", "The field of a tombstone must not be the key field."),
        (
            "compaction",
            "keep=1&field=a&value=b&lifetime=9999d",
            "lifetime",
            "The lifetime of a tombstone can be at most 3650d.",
        ),
        ("key-field", &format!("field={}", "x".repeat(1_025)), "field", "The key field can have at most 1,024 bytes."),
        ("erase", "key=", "key", "Enter the key to erase."),
        ("trim", "length=few", "length", "The number of entries to keep must be a whole number."),
        ("trim", "before=soon", "before", "Enter an id, a duration"),
        ("move", "to=place&place=10", "place", "This is neither a recent time nor an id"),
        ("repeat", "every=1m&name=a&value=b", "schedule-name", "The name must not be empty."),
        ("repeat", &schedule("every=10ms"), "every", "The interval must be at least 1s."),
        ("repeat", &schedule("every=9999d"), "every", "The interval can be at most 3650d."),
        ("repeat", &schedule("every=1m&cron=%40daily"), "every", "Enter either an interval or a cron expression."),
        ("repeat", &schedule("every=1m&time-zone=UTC"), "time-zone", "The time zone is only for a cron expression."),
        ("repeat", &schedule("cron=0+0+30+2+*"), "cron", "The cron expression never fires"),
        ("repeat", &schedule("cron=%40daily&time-zone=Berlin"), "time-zone", "The time zone is unknown"),
        ("repeat", &schedule("every=1m&no-overlap=other"), "no-overlap", "The stream has no such group."),
        (
            "repeat",
            &schedule("every=1m&name=schedule-missed&value="),
            "name[1]",
            "Each tick adds a field with this name",
        ),
        (
            "append",
            "name=a&value=b&name=&value=c",
            "name[1]",
            "An entry needs at least one field, and each field needs",
        ),
        ("append", "stream=&name=a&value=b", "stream", "Enter the name of a stream."),
        ("append", "stream=text&name=a&value=b", "stream", "The stream needs another name"),
    ]);
}

#[test]
fn a_name_with_a_stray_space_is_refused() {
    check_refused(&[
        ("policy", "ordering-key=account+", "ordering-key", "The ordering key ends with a space. Remove it, or put"),
        ("policy", "priority=+rank", "priority", "The priority field begins with a space."),
        ("policy", "fairness=tenant%C2%A0", "fairness", "The fairness field ends with a space."),
        ("policy", "deadline=due%E2%80%8B", "deadline", "The deadline field contains an invisible character."),
        ("policy", "rate=1&rate-period=1s&rate-field=a+", "rate-field", "The rate field ends with a space."),
        ("policy", "dead-letters=dead+", "dead-letters", "The dead-letter stream ends with a space."),
        ("policy", &condition("a+", "exists", ""), "filter-field", "The field ends with a space."),
        ("policy", &condition("a", "one-of", "x+%0D%0Ay"), "filter-values", "A value ends with a space."),
        ("key-field", "field=order+", "field", "The key field ends with a space."),
        ("compaction", "keep=1&field=a+&value=b", "field", "The field of a tombstone ends with a space."),
        ("compaction", "keep=1&field=a&value=b+", "value", "The value of a tombstone ends with a space."),
        ("erase", "key=a+", "key", "The key ends with a space."),
        ("repeat", "schedule-name=n+&every=1m&name=a&value=b", "schedule-name", "The name ends with a space."),
        (
            "repeat",
            "schedule-name=n&every=1m&no-overlap=g+&name=a&value=b",
            "no-overlap",
            "The group ends with a space.",
        ),
        ("append", "name=a+&value=b", "name", "The name of the field ends with a space."),
        ("append", "stream=new+&name=a&value=b", "stream", "The stream ends with a space."),
    ]);
}

#[test]
fn a_space_that_is_meant_is_stored() {
    let cluster = Cluster::start(1, with_console);
    run(async {
        let (redis, browser) = (&mut Redis::connect(&cluster, 1), Browser::new(&cluster, 1));
        let form = "name=%22a+%22&value=b+";
        browser.post("/action?do=append&stream=s", form).await.check(200, &["begins or ends with a space"]);
        assert_eq!(redis.ask("EXISTS s").await, ":0");
        browser.act("do=append&stream=s", form).await.check(200, &["was appended"]);
        assert!(redis.ask("XRANGE s - +").await.ends_with(r#"["a " "b "]]]"#));

        browser.act("do=key-field&stream=s", "field=%22a+%22").await;
        assert!(redis.ask("XINFO KEYFIELD s").await.contains(r#""a ""#));
        browser.get("/action?do=key-field&stream=s").await.check(200, &["value=\"&#34;a &#34;\""]);
    });
}

#[test]
fn forms_accept_what_the_pages_show() {
    let cluster = Cluster::start(1, with_console);
    run(async {
        let (redis, browser) = (&mut Redis::connect(&cluster, 1), Browser::new(&cluster, 1));
        // The second entry has the time 2020-02-29 00:00:00 UTC.
        prepare(redis, &["XADD s 1582934399999 a old", "XADD s 1582934400000 a new", "XGROUP CREATE s g 0"]).await;
        for time in ["2020-02-29+00:00:00+UTC", "2020-02-29+05:30:00+%2B05:30", "+2020-02-28+16:00:00+-08:00+"] {
            for (action, form, review) in [
                ("trim", "delete=all&before", "deletes 1 entry of 2"),
                ("retention", "references=keep&first", "deletes 1 entry of 2"),
                ("move", "to=place&place", "skips 1 entry"),
            ] {
                let link = format!("/action?do={action}&stream=s&group=g");
                browser.post(&link, &format!("{form}={time}")).await.check(200, &[review]);
            }
            let found = browser.get(&format!("/stream?stream=s&from={time}")).await;
            assert!(!found.check(200, &["id=1582934400000-0"]).body.contains("id=1582934399999-0"), "{time}");
        }
        assert_eq!(browser.get("/stream?stream=s&from=2020-02-30").await.marked(), "from");

        let policy = "lease=3+min+20+s&jitter=20+%25&in-flight=+1,000+";
        let shown = ["200s", "20 %", "1,000"];
        browser.act("do=policy&stream=s&group=g", policy).await.check(200, &shown);
        browser.act("do=retention&stream=s", "size=1.5+GiB").await.check(200, &["at most 1.5 GiB"]);
        let schedule = "schedule-name=n&every=every+900d&name=a&value=b";
        browser.act("do=repeat&stream=s", schedule).await.check(200, &["every 900d"]);
    });
}
