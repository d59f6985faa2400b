//! What the pages say about entries, streams and groups in unusual states, and where they lead.

use std::sync::Arc;

use millstream_objects::MemoryStore;

use super::{Browser, with_console};
use crate::diagnostics::prepare;
use crate::resp::support::Redis;
use crate::support::{Cluster, run};

#[test]
fn a_dead_letter_leads_to_its_entry_which_is_not_called_acknowledged_after_a_discard() {
    let cluster = Cluster::start(1, with_console);
    run(async {
        let redis = &mut Redis::connect(&cluster, 1);
        prepare(redis, &["XADD s 1 order a&b", "XADD s 2 order c", "XKEYFIELD s order", "XGROUP CREATE s g 0"]).await;
        prepare(redis, &["XGROUP POLICY s g DEADLETTER dead", "XREADGROUP GROUP g ada STREAMS s >"]).await;
        prepare(redis, &["XFAIL s g ada declined FATAL 1", "XREAD BLOCK 0 STREAMS dead 0"]).await;
        let browser = Browser::new(&cluster, 1);
        let letter = browser.get("/group/dead-letters?stream=s&group=g").await.link("1-0");
        let page = browser.get(&letter).await;
        browser.get(&page.link("Redrive")).await.check(200, &["affects 1 dead letter"]);

        prepare(redis, &["XGROUP POLICY s g DEADLETTER other"]).await;
        assert!(!browser.get(&letter).await.check(200, &["This is the dead letter"]).body.contains(">Discard<"));
        prepare(redis, &["XGROUP POLICY s g DEADLETTER dead"]).await;
        let discarded = browser.act(page.link("Discard").trim_start_matches("/action?"), "").await;
        discarded.check(200, &["1 dead letter was discarded"]);

        let entry = browser.get(&page.link("1-0")).await;
        entry.check(200, &["badge plain\">Not pending"]);
        assert!(!entry.body.contains("Cancel the job"), "{}", entry.body);
        assert_eq!(entry.link("History of its key"), "/stream?stream=s&key=a%26b");
    });
}

#[test]
fn a_team_sees_its_own_full_quota_and_no_other() {
    let cluster = Cluster::start(1, with_console);
    run(async {
        let redis = &mut Redis::connect(&cluster, 1);
        prepare(redis, &["XADD shop:orders 1 a b", "XADD mail:outbox 1 a b"]).await;
        prepare(redis, &["XQUOTA SET shop: MAXBYTES 1", "XQUOTA SET mail: MAXKEYS 1"]).await;
        prepare(redis, &["ACL SETUSER shop on >secret ~shop:* +@read +scan"]).await;
    });
    let mut browser = Browser::new(&cluster, 1);
    let quotas = ["quota of 1 B, and refuses appends", "quota of 1 key, and refuses new keys"];
    cluster.eventually("counted quotas", || {
        let body = run(browser.get("/")).body;
        quotas.iter().all(|quota| body.contains(quota)).then_some(())
    });
    run(async {
        browser.log_in("shop", "secret").await.check(303, &[]);
        assert!(!browser.get("/").await.check(200, &quotas[..1]).body.contains("mail:"));
        browser.get("/streams").await.check(200, &[">Full<"]);
        browser.get("/stream?stream=shop:orders").await.check(200, &["The stream refuses appends"]);
    });
}

#[test]
fn held_tenants_are_counted_and_released() {
    let cluster = Cluster::start(1, with_console);
    run(async {
        let redis = &mut Redis::connect(&cluster, 1);
        prepare(redis, &["XADD s * tenant a", "XGROUP CREATE s g 0", "XGROUP POLICY s g FAIRBY tenant"]).await;
        prepare(redis, &["XADD s 9999999999999 tenant b", "XREADGROUP GROUP g ada STREAMS s >"]).await;
        prepare(redis, &["XFAIL s g ada busy WAIT 3600000 HOLDTENANT 9999999999999-0"]).await;
        let browser = Browser::new(&cluster, 1);
        let page = browser.get("/group?stream=s&group=g").await;
        page.check(200, &["Tenants on hold</dt><dd>1<", "Asked to wait"]);
        let resumed = browser.act(page.link("End the holds").trim_start_matches("/action?"), "").await;
        assert!(!resumed.check(200, &["The group was resumed"]).body.contains("Tenants on hold"));
    });
}

#[test]
fn the_overview_names_a_policy_without_effect_and_the_list_a_compacted_stream() {
    let cluster = Cluster::start(1, with_console);
    run(async {
        let redis = &mut Redis::connect(&cluster, 1);
        prepare(redis, &["XGROUP CREATE s g $ MKSTREAM", "XKEYFIELD s order", "XCOMPACT s KEEP 1"]).await;
        redis.ask_all(&["XADD s * order 1"; 100]).await;
        prepare(redis, &["XGROUP POLICY s g ORDERBY ordr"]).await;
        let browser = Browser::new(&cluster, 1);
        assert!(!browser.get("/").await.check(200, &["no recent entry has that field"]).body.contains("none needs"));
        browser.get("/streams").await.check(200, &[">Compacted<"]);
    });
}

#[test]
fn a_missing_stream_leads_to_the_search_for_its_deletion() {
    let store = Arc::new(MemoryStore::default());
    let cluster = Cluster::start(1, |config| {
        with_console(config);
        config.archive.store = Some(store.clone());
    });
    run(async {
        let browser = Browser::new(&cluster, 1);
        let missing = browser.get("/stream?stream=millstream://2/orders").await;
        let search = missing.check(404, &[]).link("Find the deletion and undo it");
        browser.get(&search).await.check(200, &["name=\"key\" value=\"orders\"", "<option selected>2<"]);
    });
}
