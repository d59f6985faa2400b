//! Tails of fake nodes that report trims.

use futures::StreamExt;
use millstream_client::{EntryId, Error, Tail};

use crate::support::Cluster;

#[tokio::test(start_paused = true)]
async fn a_tail_reports_the_entries_that_it_has_missed() {
    let (start, middle) = (Tail::of("s").after(EntryId::MIN), Tail::of("s").after(EntryId::new(1, 0)));
    // Each read returns one entry.
    for (tail, expected) in
        [(middle.clone(), vec![Some(5)]), (middle.skip_trims(), vec![None; 3]), (start, vec![None, None, Some(9)])]
    {
        let cluster = Cluster::new(&["a:1"]);
        cluster.report_trims(&[5, 5, 9]);
        let trimmed = |item: Result<_, Error>| match item.err()? {
            Error::Trimmed { trimmed_id, .. } => Some(trimmed_id.seq),
            error => panic!("{error}"),
        };
        let items: Vec<_> = cluster.client(&["a:1"]).tail(tail.clone()).take(3).map(trimmed).collect().await;
        assert_eq!(items, expected, "{tail:?}");
    }
}
