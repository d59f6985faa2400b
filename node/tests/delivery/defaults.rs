//! Defaults by name pattern, over both protocols.

use std::time::Duration;

use futures::TryStreamExt;
use millstream_client::{Capacity, Client, Defaults, ErrorReason, OffloadLimits, Policy, PolicyOption, Retention};

use crate::resp::support::{Redis, with_resp};
use crate::support::{Cluster, run};

#[test]
fn defaults_are_listed_previewed_applied_and_deleted() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let (client, mut redis) = (cluster.client([1]), Redis::connect(&cluster, 1));
        redis.ask_all(&["XADD s 1 t a", "XADD s 2 t a", "XGROUP CREATE s g 0"]).await;
        let policy = Policy::new().fairness_field("t").max_in_flight_per_tenant(1);
        let defaults = Defaults::new()
            .retention(Retention { max_length: Some(5), ..Retention::default() })
            .capacity(Capacity::new().max_length(6).max_bytes(700).max_unfinished(8))
            .offload(OffloadLimits::new())
            .policy(policy.clone());
        assert!(!client.set_defaults("s*", defaults.clone()).await.expect("set").existed);
        assert_eq!(client.list_defaults().await.expect("listed"), [("s*".into(), defaults)]);
        let preview: Vec<_> = client.preview_defaults("s*").try_collect().await.expect("previewed");
        let settings: Vec<_> = preview.iter().map(|it| (it.setting.as_str(), it.group.as_deref())).collect();
        assert_eq!(settings, [("retention", None), ("capacity", None), ("policy", Some("g"))]);
        assert_eq!(client.apply_defaults("s*").try_collect::<Vec<_>>().await, Ok(preview));
        assert!(client.delete_defaults("s*").await.expect("deleted").existed);

        redis.ask("XREADGROUP GROUP g ada STREAMS s >").await;
        let info = client.get_policy("s", "g").await.expect("read");
        let completed = policy.clone().backoff(Duration::from_secs(1), Duration::from_secs(60));
        assert_eq!((info.policy, info.in_flight, info.waiting), (Some(completed), 1, 1));
        client.update_policy("s", "g", Policy::new(), &[PolicyOption::MaxInFlightPerTenant]).await.expect("updated");
        let left = Policy::new().fairness_field("t").backoff(Duration::from_secs(1), Duration::from_secs(60));
        assert_eq!(client.get_policy("s", "g").await.expect("read").policy, Some(left));
        client.set_policy("s", "g", policy).await.expect("set");
    });
}

#[test]
fn xdefaults_keeps_its_place_in_pipelines_and_transactions_and_refuses_invalid_settings() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let mut redis = Redis::connect(&cluster, 1);
        let offload = "XDEFAULTS SET * OFFLOAD KEEPAGE 1000";
        let replies =
            redis.ask_all(&["XDEFAULTS SET s CAPACITY MAXLEN 1", offload, "XADD s 1 f v", "XADD s 2 f v"]).await;
        assert!(
            replies[0] == "OK" && replies[1].contains("--archive") && replies[3].starts_with("-FULL "),
            "{replies:?}"
        );
        assert_eq!(redis.ask_all(&["MULTI", "XDEFAULTS DEL s", "XDEFAULTS LIST", "EXEC"]).await[3], "[:1 []]");
        assert!(redis.ask_all(&["MULTI", offload, "EXEC"]).await[2].starts_with("-EXECABORT "));
        let defaults = Defaults::new().offload(OffloadLimits::new().max_age(Duration::from_secs(1)));
        let error = cluster.client([1]).set_defaults("*", defaults).await.expect_err("no archive");
        assert_eq!((error.reason(), error.metadata("field")), (Some(ErrorReason::InvalidArgument), Some("offload")));
        for invalid in [
            "SET s",
            "SET s MAXLEN 1",
            "SET s RETENTION ACKED",
            "SET s CAPACITY NONE CAPACITY NONE",
            "SET s POLICY TENANTINFLIGHT 1",
            "APPLY s 0",
            "PREVIEW s -1",
        ] {
            assert!(redis.ask(&format!("XDEFAULTS {invalid}")).await.starts_with("-ERR "), "{invalid}");
        }
        assert_eq!(redis.ask("XDEFAULTS LIST").await, "[]");
    });
}

#[test]
fn defaults_need_administrative_rights() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let mut redis = Redis::connect(&cluster, 1);
        assert_eq!(redis.ask("ACL SETUSER ada on >secret ~* +@stream +@read +@write").await, "OK");
        assert_eq!(redis.ask("AUTH ada secret").await, "OK");
        for call in ["SET * CAPACITY NONE", "DEL *", "LIST", "PREVIEW * 0", "APPLY * 0"] {
            assert!(redis.ask(&format!("XDEFAULTS {call}")).await.starts_with("-NOPERM "), "{call}");
        }
        let client = Client::connect(cluster.client_options([1]).with_user("ada", "secret")).expect("valid");
        for (error, action) in [
            (client.set_defaults("*", Defaults::new().capacity(Capacity::new())).await.err(), "xdefaults|set"),
            (client.delete_defaults("*").await.err(), "xdefaults|del"),
            (client.list_defaults().await.err(), "xdefaults|list"),
            (client.preview_defaults("*").try_collect::<Vec<_>>().await.err(), "xdefaults|preview"),
            (client.apply_defaults("*").try_collect::<Vec<_>>().await.err(), "xdefaults|apply"),
        ] {
            assert_eq!(error.expect("denied").metadata("action"), Some(action));
        }
    });
}
