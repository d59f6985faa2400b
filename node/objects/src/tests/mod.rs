#![allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]

mod bucket;
mod files;
mod server;

use std::os::unix::fs::PermissionsExt;

use super::*;
use crate::s3::credentials::CredentialsFile;

/// Stops the clock of tokio, which then moves only in [`pass_seconds`]. It would otherwise jump while a socket or a thread is busy,
/// but it does not while a blocking task runs.
fn stop_clock() -> impl Drop {
    tokio::time::pause();
    let (sender, receiver) = tokio::sync::oneshot::channel::<()>();
    tokio::task::spawn_blocking(move || receiver.blocking_recv());
    sender
}

async fn pass_seconds(seconds: u64) {
    for _ in 0..seconds {
        // Timers are rounded up to milliseconds.
        tokio::time::advance(std::time::Duration::from_millis(1_001)).await;
    }
}

#[tokio::test]
async fn a_directory_and_the_memory_store_behave_alike() {
    let parent = tempfile::tempdir().unwrap();
    let root = parent.path().join("my archive ü");
    let directory = open(root.to_str().unwrap(), &S3Options::default()).unwrap();
    for store in [directory, Arc::new(MemoryStore::default())] {
        assert_eq!(store.list("a/log", "", 9).await, Ok(Vec::new()));
        for path in ["a/log/3", "a/log/1", "a/log/4", "a/log/2", "a/logs/5"] {
            store.put(path, Bytes::from_static(b"content")).await.unwrap();
        }
        for _ in 0..2 {
            store.delete("a/log/3").await.unwrap();
        }
        let listed = |name: &str| Listed { name: name.to_owned(), bytes: 7 };
        assert_eq!(store.list("a/log", "1", 9).await.unwrap(), [listed("2"), listed("4")]);
        assert_eq!(store.list("a/log", "", 1).await.unwrap(), [listed("1")]);
        assert_eq!(store.get("a/log/1", Some(3..99)).await.unwrap(), "tent");
        assert_eq!(store.get("a/log/3", None).await, Err(Error::NotFound("a/log/3".to_owned())));
    }
    assert_eq!(root.join("a").metadata().unwrap().permissions().mode() & 0o777, 0o700);
}

#[test]
fn credentials_are_read_as_people_save_them() {
    let parse =
        |text: &str| CredentialsFile::new("keys".into()).parse(Ok(text.into())).map(|it| (it.key_id, it.secret_key));
    for text in [
        "[default]\naws_access_key_id = id\naws_secret_access_key = se=cret\n",
        "\u{feff}AWS_ACCESS_KEY_ID=id \r\n# a comment\r\nexport AWS_SECRET_ACCESS_KEY=\"se=cret\"",
    ] {
        assert_eq!(parse(text), Ok(("id".to_owned(), "se=cret".to_owned())));
    }
    assert_eq!(parse("id:secret").unwrap_err(), "keys: a line `aws_access_key_id = …` is missing");
    assert!(parse("aws_access_key_id=a\naws_access_key_id=b").unwrap_err().contains("only one profile"));
    let latin = CredentialsFile::new("keys".into()).parse(Ok(b"aws_access_key_id = gr\xfcn".to_vec()));
    assert_eq!(latin.unwrap_err(), "keys: not valid UTF-8: save the file as UTF-8");
}

#[test]
fn invalid_settings_are_refused_without_repeating_them() {
    let refusal = |place, endpoint: &str| {
        let options = S3Options { endpoint: Some(endpoint.to_owned()), ..S3Options::default() };
        s3::open(place, &options, &|_| None).unwrap_err()
    };
    assert!(refusal("bucket", "http://127.0.0.1:1").starts_with("there are no credentials"));
    for problem in [refusal("id:secret@bucket", "http://127.0.0.1:1"), refusal("bucket", "http://id:secret@127.0.0.1")]
    {
        assert!(!problem.contains("secret") && !problem.contains("no credentials"), "{problem}");
    }
    for location in ["gs://bucket", "s3:/bucket", "S3:bucket"] {
        assert!(open(location, &S3Options::default()).is_err(), "{location}");
    }
}
