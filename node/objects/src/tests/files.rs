//! Directories, and files that hang.

use std::io::ErrorKind;
use std::sync::mpsc;

use futures::future::join_all;

use super::server::Server;
use super::*;
use crate::threads::Threads;

/// Opening a named pipe hangs while it has no writer.
fn create_hanging_file(path: &Path) {
    assert!(std::process::Command::new("mkfifo").arg(path).status().unwrap().success());
}

/// The end of this test also shows that the runtime does not wait for the threads.
#[tokio::test(start_paused = true)]
async fn an_object_or_a_file_with_credentials_that_hangs_gives_an_error() {
    let root = tempfile::tempdir().unwrap();
    let file = root.path().join("1");
    create_hanging_file(&file);
    let directory = open(root.path().to_str().unwrap(), &S3Options::default()).unwrap();
    let (_server, bucket) = Server::start(S3Options { credentials_file: Some(file), ..S3Options::default() }).await;
    for store in [directory, bucket] {
        let problem = store.get("1", None).await.unwrap_err().to_string();
        assert!(problem.contains("the file system hangs: no progress for 30 s"), "{problem}");
    }
}

#[tokio::test(start_paused = true)]
async fn calls_that_hang_use_few_threads_which_are_free_again_afterwards() {
    let threads = Threads::new(2);
    let file_system = Arc::new(tokio::sync::RwLock::new(()));
    let outage = file_system.write().await;
    let (sender, continued) = mpsc::channel();
    for _ in 0..3 {
        let calls = (0..100).map(|_| {
            let (file_system, sender) = (file_system.clone(), sender.clone());
            threads.run(move |step| {
                drop(file_system.blocking_read());
                sender.send(step(0).is_ok()).map_err(std::io::Error::other)
            })
        });
        assert!(join_all(calls).await.into_iter().all(|result| result.unwrap_err().kind() == ErrorKind::TimedOut));
    }
    drop((outage, sender));
    assert_eq!(continued.iter().collect::<Vec<_>>(), [false, false]);
    tokio::time::resume();
    assert_eq!(threads.run(|_| Ok(7)).await.unwrap(), 7);
}

#[tokio::test]
async fn a_slow_call_and_those_behind_it_take_as_long_as_they_need() {
    let _clock = stop_clock();
    let threads = Threads::new(1);
    let (sender, receiver) = mpsc::sync_channel(0);
    let slow = threads.run(move |step| receiver.iter().try_for_each(step));
    let file_system = async move {
        for _ in 0..100 {
            pass_seconds(1).await;
            sender.send(0).unwrap();
        }
    };
    let (first, second, ()) = tokio::join!(slow, threads.run(|_| Ok(())), file_system);
    first.and(second).unwrap();
}

#[tokio::test]
async fn a_listing_is_full_although_files_vanish_or_are_unfinished() {
    let root = tempfile::tempdir().unwrap();
    let store = open(root.path().to_str().unwrap(), &S3Options::default()).unwrap();
    std::fs::create_dir(root.path().join("log")).unwrap();
    // A broken link has a name and no metadata, like a file that is deleted during the listing.
    std::os::unix::fs::symlink("gone", root.path().join("log/2")).unwrap();
    std::fs::write(root.path().join("log/1#1"), "unfinished").unwrap();
    let content: Bytes = (0..200_000_u32).map(|number| (number % 251) as u8).collect();
    for path in ["log/4", "log/1", "log/3"] {
        store.put(path, content.clone()).await.unwrap();
    }
    let expected = ["1", "3"].map(|name| Listed { name: name.to_owned(), bytes: 200_000 });
    assert_eq!(store.list("log", "", 2).await.unwrap(), expected);
    assert_eq!(store.get("log/1", Some(5..150_000)).await.unwrap(), content[5..150_000]);
    for path in ["log/../log/1", "log/1/2"] {
        assert!(matches!(store.get(path, None).await, Err(Error::Refused(_))), "{path}");
    }
}
