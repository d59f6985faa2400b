//! Another directory appears at the path of the data directory, as when its disk is mounted late. Two renames replace the mount.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use millstream_client::Append;
use millstream_node::config::Engine;
use millstream_node::offline;
use millstream_node::world::{PinnedFs, World};

use super::running::{ANY_PORTS, Running};
use crate::support::{Cluster, image, run};

fn mount(directory: &Path) {
    fs::rename(directory.join("data"), directory.join("covered")).expect("renamed");
    fs::rename(directory.join("disk"), directory.join("data")).expect("renamed");
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "it needs Linux")]
fn the_node_ends_and_starts_again_on_the_disk() {
    let directory = tempfile::tempdir().expect("a directory");
    let directory = directory.path();
    let start = |name: &str| {
        let content = format!("{ANY_PORTS}data-dir = '{name}'\nlog-segment-bytes = '64KiB'");
        fs::write(directory.join("node.toml"), content).expect("written");
        let mut node = Running::start(directory);
        node.logs("millstream-node is up");
        node
    };
    assert_eq!(start("disk").stop(), Some(0));
    let before = image(&directory.join("disk"));

    let mut early = start("data");
    mount(directory);
    assert_eq!(early.ends(), Some(1));
    assert!(early.log.contains("the data directory data is no longer the directory that this node"), "{}", early.log);
    assert!(before == image(&directory.join("data")), "the disk has changed");
    assert_eq!(start("data").stop(), Some(0));
}

/// Here nothing ends the node, so every kind of file is created, replaced and removed after the mount.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "it needs Linux")]
fn no_file_of_the_log_or_of_an_engine_reaches_the_disk() {
    for engine in [Engine::Sled, Engine::Redb, Engine::Memory] {
        let directory = tempfile::tempdir().expect("a directory");
        let (data, covered) = (directory.path().join("data"), directory.path().join("covered"));
        for name in ["data", "disk"] {
            fs::create_dir(directory.path().join(name)).expect("created");
        }
        let pinned = Arc::new(PinnedFs::new(&data).expect("pinned"));
        mount(directory.path());
        let mut cluster = Cluster::start_on(
            1,
            |config| {
                (config.data_dir, config.engine) = (data.clone(), engine);
                (config.log.segment_bytes, config.log.bytes_kept, config.checkpoint.entries) = (16 << 10, 0, 10);
            },
            |_| pinned.clone(),
        );
        run(async {
            let client = cluster.client([1]);
            for _ in 0..40 {
                client.append(Append::to("orders").field("a", "b".repeat(4_000))).await.expect("appended");
            }
        });
        cluster.eventually("a purge of the log", || (10 < cluster.status(1).first_log_index).then_some(()));
        cluster.stop(1);
        assert_eq!(fs::read_dir(&data).expect("listed").count(), 0, "{engine:?}");
        assert!(offline::verify(&World::real(), &covered, None, &mut |_, _| ()).expect("checked").fine, "{engine:?}");
    }
}
