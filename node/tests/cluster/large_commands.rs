//! The largest commands: what a leader accepts reaches every node, and what it refuses is not in any log.

use crate::support::{Cluster, run, with_stable_leader};
use millstream_client::{Append, Batch, Client, Error, ErrorReason};
use millstream_streams::limits::{COMMAND_BYTES_MAX, ENTRY_BYTES_MAX};

/// A cluster of three whose nodes take entries as large as any may be.
fn cluster() -> Cluster {
    Cluster::start(3, |config| {
        with_stable_leader(config);
        config.limits.entry_bytes_max = ENTRY_BYTES_MAX;
    })
}

/// An entry of size `bytes`, including the name of its field.
fn entry(bytes: usize) -> Append {
    Append::to("large").field("f", vec![b'x'; bytes - 1])
}

fn is_too_large<T>(answer: &Result<T, Error>) -> bool {
    matches!(answer, Err(Error::Refused { reason: ErrorReason::LimitExceeded, .. }))
}

async fn append_small(client: &Client) {
    client.append(Append::to("small").field("f", "v")).await.expect("appended");
}

#[test]
fn the_largest_entry_is_replicated_and_a_larger_one_is_refused() {
    let cluster = cluster();
    let client = cluster.client([1, 2, 3]);
    run(async {
        client.append(entry(ENTRY_BYTES_MAX)).await.expect("appended");
        append_small(&client).await;
    });
    let before = cluster.converged();
    run(async { assert!(is_too_large(&client.append(entry(ENTRY_BYTES_MAX + 1)).await)) });
    assert_eq!(cluster.converged(), before, "nothing was proposed");
}

#[test]
fn the_largest_batch_is_replicated_and_a_larger_one_is_refused() {
    let cluster = cluster();
    let client = cluster.client([1, 2, 3]);
    // What is in the command beside the values is less than 1 KiB.
    let batch = |bytes: usize| Batch::new().add(entry(bytes / 2)).add(entry(bytes - bytes / 2));
    run(async {
        client.batch(batch(COMMAND_BYTES_MAX - 1024)).await.expect("done");
        append_small(&client).await;
    });
    let before = cluster.converged();
    run(async { assert!(is_too_large(&client.batch(batch(COMMAND_BYTES_MAX)).await)) });
    assert_eq!(cluster.converged(), before, "nothing was proposed");
}
