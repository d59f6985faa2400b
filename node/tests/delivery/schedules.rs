//! Named schedules and expiry through both protocols.

use millstream_proto::v1 as pb;
use millstream_proto::v1::recurrence::Times;

use crate::resp::support::{Redis, with_resp};
use crate::support::{Cluster, run};

/// Named schedules need a finished upgrade.
fn declaration(times: Times, time_zone: &str) -> pb::SetRecurringScheduleRequest {
    pb::SetRecurringScheduleRequest {
        stream: "s".into(),
        name: "report".into(),
        recurrence: Some(pb::Recurrence { times: Some(times), time_zone: time_zone.into(), no_overlap_group: None }),
        fields: vec![pb::Field { name: "kind".into(), value: "sales".into() }],
        request: None,
    }
}

#[test]
fn a_schedule_is_declared_listed_and_controlled() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let (client, mut redis) = (cluster.client([1]), Redis::connect(&cluster, 1));
        let yearly = declaration(Times::Cron("0 0 1 1 *".into()), "Asia/Tokyo");
        let first = client.call(yearly.clone()).await.expect("declared");
        let again = client.call(yearly).await.expect("declared");
        assert_eq!((first.changed, again.changed, again.next_unix_ms), (true, false, first.next_unix_ms));
        // Midnight in Tokyo is 15:00 UTC.
        assert_eq!(first.next_unix_ms.map(|ms| ms % 86_400_000), Some(15 * 3_600_000));
        let id = redis.ask("XSCHEDULE TRIGGER s report").await;
        assert!(
            redis.ask("XRANGE s - +").await.contains(r#""kind" "sales" "schedule-name" "report" "schedule-planned""#)
        );
        let listed = redis.ask("XSCHEDULE NAMES s").await;
        assert!(
            listed.contains(&format!(r#""last-id" {id} "appended" :1"#)) && listed.contains("Asia/Tokyo"),
            "{listed}"
        );

        let list = pb::ListSchedulesRequest { stream: "s".into(), count: 1, ..Default::default() };
        redis.ask("XSCHEDULE ADD s NAME waiting DELAY 3600000 a 1").await;
        let page = client.call(list.clone()).await.expect("listed");
        assert_eq!(
            (page.schedules[0].next_unix_ms.first().copied(), &page.next_start[..]),
            (first.next_unix_ms, "waiting")
        );
        let pause = pb::PauseScheduleRequest { stream: "s".into(), name: "report".into(), request: None };
        assert!(client.call(pause).await.expect("paused").changed);
        assert!(client.call(list).await.expect("listed").schedules[0].paused);
        assert_eq!(
            [redis.ask("XSCHEDULE DEL s report").await, redis.ask("XSCHEDULE DEL s report").await],
            [":1", ":0"]
        );
    });
}

#[test]
fn an_invalid_schedule_is_refused_with_its_reason() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let (client, mut redis) = (cluster.client([1]), Redis::connect(&cluster, 1));
        for (times, zone, reason) in [
            (Times::Cron("0 0 31 4 *".into()), "", "never fires"),
            (Times::Cron("@daily".into()), "Berlin", "time_zone"),
            (Times::EveryMs(999), "", "at least 1000"),
            (Times::EveryMs(1_000), "UTC", "needs a cron expression"),
        ] {
            let error = client.call(declaration(times, zone)).await.expect_err("refused").to_string();
            assert!(error.contains(reason), "{error}");
        }
        assert!(redis.ask("XSCHEDULE REPEAT s n CRON @daily TZ Asia/Tokyo a 1").await.contains("must precede"));
        let in_seconds = pb::ScheduleRequest {
            stream: "s".into(),
            fields: declaration(Times::EveryMs(1_000), "").fields,
            due: Some(pb::schedule_request::Due::UnixMs(1_800_000_000)),
            ..Default::default()
        };
        let error = client.call(in_seconds).await.expect_err("refused").to_string();
        assert!(error.contains("probably in seconds"), "{error}");
        assert_eq!(redis.ask("EXISTS s").await, ":0");
    });
}

#[test]
fn a_blocked_reader_gets_the_tick_behind_expired_entries() {
    let cluster = Cluster::start(3, with_resp);
    run(async {
        let follower = cluster.leader() % 3 + 1;
        let mut redis = Redis::connect(&cluster, follower);
        redis.ask_all(&["XGROUP CREATE s g 0 MKSTREAM", "XGROUP POLICY s g MAXWAIT 600000 DEADLETTER dead"]).await;
        redis.ask_all(&["XADD s 1 a 1", "XADD s 2 a 2"]).await;
        cluster.client([follower]).call(declaration(Times::Cron("* * * * * *".into()), "")).await.expect("declared");
        assert!(redis.ask("XREADGROUP GROUP g ada COUNT 1 BLOCK 0 STREAMS s >").await.contains("schedule-planned"));
        assert!(redis.ask("XREAD COUNT 1 BLOCK 0 STREAMS dead 0").await.contains(r#""dead-letter-reason" "expired""#));
    });
}
