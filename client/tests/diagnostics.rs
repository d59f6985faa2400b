//! Explanations and reports.

use millstream_client::proto as pb;
use millstream_client::{EntryId, Finding, GroupHealth, GroupReport, Report};

use crate::support::Cluster;
use crate::support::diagnostics::group;

fn streams(groups: &[GroupReport]) -> Vec<&str> {
    groups.iter().map(|group| group.stream.as_str()).collect()
}

#[tokio::test(start_paused = true)]
async fn entries_and_groups_are_explained() {
    let client = Cluster::new(&["a:1"]).client(&["a:1"]);
    let entry = client.explain_entry("s", "g", EntryId::new(7, 2)).await.expect("explained");
    assert_eq!((entry.finding, entry.sentences[0].as_str()), (Finding::InFlight, "Consumer ada has entry 7-2."));
    assert_eq!((entry.consumer.as_deref(), entry.related_id), (Some("ada"), Some(EntryId::new(1, 1))));
    let group = client.explain_group("s", "g").await.expect("explained");
    assert_eq!((group.finding.name(), group.related_id, group.delivery_count), ("stuck", None, None));
}

#[tokio::test(start_paused = true)]
async fn groups_beyond_one_response_are_paged_and_sorted() {
    use pb::GroupHealth::{Behind, Ok, Stuck};
    let cluster = Cluster::new(&["a:1"]);
    cluster.set_groups([
        // A condition of a newer server.
        pb::GroupReport { health: 99, ..group("f", "g", Ok, 0) },
        group("e", "g", Stuck, 0),
        pb::GroupReport { waiting_ms: 9, ..group("d", "g", Behind, 1) },
        pb::GroupReport { pending: u64::MAX, ..group("c", "g", Behind, 2) },
        group("b", "g", Behind, 5),
        group("a1", "g", Ok, 0),
        group("a2", "g", Ok, 0),
    ]);
    let client = cluster.client(&["a:1"]);
    let all = client.report_all("", None).await.expect("reported");
    assert_eq!(streams(&all), ["f", "e", "d", "c", "b", "a1", "a2"]);
    assert_eq!((all[0].health, all[1].health), (GroupHealth::Unknown, GroupHealth::Stuck));
    assert_eq!(cluster.seen("report").len(), 4);

    assert_eq!(streams(&client.report_all("", Some(2)).await.expect("reported")), ["f", "e"]);
    assert_eq!(streams(&client.report_all("a", None).await.expect("reported")), ["a1", "a2"]);
    assert_eq!(cluster.seen("report").len(), 6, "one call each");
    assert_eq!(streams(&client.report_all("", Some(4)).await.expect("reported")), ["f", "e", "d", "c"]);
    assert_eq!(client.report_all("", Some(0)).await, Result::Ok(Vec::new()));

    let first = client.report(Report::by_name(None).count(2)).await.expect("a page");
    assert_eq!((streams(&first.groups), first.totals), (vec!["a1", "a2"], None));
    let second = client.report(Report::by_name(first.next).count(1)).await.expect("a page");
    assert_eq!(streams(&second.groups), ["b"]);
}

#[test]
fn each_finding_has_the_name_of_its_protobuf_value() {
    for finding in (1..).map_while(|number| millstream_client::proto::Finding::try_from(number).ok()) {
        assert_eq!(format!("FINDING_{}", Finding::from(finding).name().to_uppercase()), finding.as_str_name());
    }
}
