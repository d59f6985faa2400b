//! Requests to S3.

use std::time::Duration;

use jiff::fmt::rfc2822::DateTimePrinter;
use jiff::{SignedDuration, Timestamp};
use object_store::aws::{AwsAuthorizer, AwsCredential};
use parking_lot::Mutex;
use tokio::io::AsyncWriteExt;
use tokio::join;

use super::server::{Server, environment};
use super::*;
use crate::s3::signature::{sha256_hex, sign};

type Report = Arc<dyn Fn(String) + Send + Sync>;

fn error(code: &str) -> String {
    format!("<Error><Code>{code}</Code></Error>")
}

#[tokio::test]
async fn an_upload_has_a_checksum_and_a_deletion_needs_no_bulk_call() {
    let (server, store) =
        Server::start(S3Options { encryption: "kms:my-key".parse().ok(), ..S3Options::default() }).await;
    let (request, result) = join!(server.answer(200, ""), store.put("log/1", "abc".into()));
    assert_eq!((request.head.lines().next(), result), (Some("PUT /bucket/a/log/1 HTTP/1.1"), Ok(())));
    assert_eq!(request.header("content-md5"), Some("kAFQmDzST7DWlj99KOF/cg=="));
    assert_eq!(request.header("content-length"), Some("3"));
    assert_eq!(request.header("x-amz-server-side-encryption-aws-kms-key-id"), Some("my-key"));
    for status in [204, 404] {
        let (request, result) = join!(server.answer(status, ""), store.delete("log/1"));
        assert_eq!((request.head.lines().next(), result), (Some("DELETE /bucket/a/log/1 HTTP/1.1"), Ok(())));
    }
}

#[tokio::test]
async fn an_error_begins_with_the_message_of_the_store_and_has_no_credential() {
    let (server, store) = Server::start(S3Options::default()).await;
    let long = format!("{}hidden-key and more", "x".repeat(470));
    for (body, start) in [
        (
            "<Error><Code>Denied</Code><Message>&quot;hidden-id&quot; has hidden%2Ftoken</Message><Token>hidden</Token></Error>",
            "Denied: \"***\" has *** (GET http://127.0.0.1:",
        ),
        ("<html>hidden</html>", "status 403 Forbidden (GET "),
        ("no\x1b[2J\nentry", "status 403 Forbidden: no"),
        (&long, "status 403 Forbidden: xxx"),
    ] {
        let (_, result) = join!(server.answer(403, body), store.list("log", "", 1));
        let text = format!("{} {store:?}", result.unwrap_err());
        assert!(text.starts_with(start) && !text.contains(char::is_control), "{text}");
        assert!(!text.contains("hidden") && !text.contains("more"), "{text}");
    }
}

#[tokio::test]
async fn wrong_settings_and_missing_objects_are_not_repeated() {
    let report: Report = Arc::new(|text| panic!("{text}"));
    let (server, store) = Server::start(S3Options::default()).await;
    let store = Retries::reporting_to(&report).around(store);
    let get = async |status, body: String| join!(server.answer(status, &body), store.get("log/1", None)).1;
    for (status, code) in [(403, "SignatureDoesNotMatch"), (404, "NoSuchBucket"), (301, "PermanentRedirect")] {
        let result = get(status, error(code)).await;
        assert!(matches!(&result, Err(Error::Refused(text)) if text.starts_with(code)), "{result:?}");
    }
    assert_eq!(get(404, error("NoSuchKey")).await, Err(Error::NotFound("log/1".to_owned())));
}

#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "it needs Linux")]
async fn a_store_that_is_down_counts_as_a_wrong_address_until_it_has_answered() {
    let (server, store) = Server::start(S3Options::default()).await;
    let _port = server.stop();
    assert!(matches!(store.get("1", None).await, Err(Error::Refused(text)) if text.starts_with("cannot connect")));
    let (server, store) = Server::start(S3Options::default()).await;
    join!(server.answer(200, ""), store.get("1", None)).1.unwrap();
    let _port = server.stop();
    assert!(matches!(store.get("1", None).await, Err(Error::Failed(text)) if text.starts_with("cannot connect")));
}

#[tokio::test]
async fn a_read_outlasts_slow_down_and_broken_connections() {
    let report: Report = Arc::new(drop);
    let (server, store) = Server::start(S3Options::default()).await;
    tokio::spawn(async move {
        for (status, code) in [(503, "SlowDown"), (429, "TooManyRequests"), (400, "RequestTimeout")] {
            server.answer(status, &error(code)).await;
        }
        server.accept().await.send_head(200, "", 7).await;
        server.answer(200, "content").await
    });
    assert_eq!(Retries::reporting_to(&report).around(store).get("log/1", None).await.unwrap(), "content");
}

#[tokio::test(start_paused = true)]
async fn retries_end_after_five_minutes_or_with_their_work() {
    let report: Report = Arc::new(drop);
    let retries = Retries::reporting_to(&report);
    let attempts = async || {
        let (start, times) = (tokio::time::Instant::now(), Mutex::new(Vec::new()));
        let fail = || async {
            times.lock().push(start.elapsed());
            Err::<(), _>("busy")
        };
        assert_eq!(retries.run(|_| Some(String::new()), fail).await, Err("busy"));
        times.into_inner()
    };
    let times = attempts().await;
    assert_eq!(times[..4], [0, 200, 600, 1_400].map(Duration::from_millis));
    assert_eq!(times[26..], [Duration::from_secs(300)]);
    drop(report);
    assert_eq!(attempts().await, [Duration::ZERO]);
}

#[tokio::test]
async fn a_slow_transfer_takes_as_long_as_it_needs() {
    let (server, store) = Server::start(S3Options::default()).await;
    let _clock = stop_clock();
    tokio::spawn(async move {
        let mut upload = server.accept().await;
        while 0 < upload.unread_bytes {
            upload.read(64 << 10).await;
            pass_seconds(1).await;
        }
        upload.answer(200, "", "").await;
        let mut download = server.accept().await;
        download.send_head(200, "", 200).await;
        for _ in 0..200 {
            download.connection.write_all(b"x").await.unwrap();
            pass_seconds(1).await;
        }
    });
    store.put("log/1", vec![0; 200 * (64 << 10)].into()).await.unwrap();
    assert_eq!(store.get("log/1", None).await.unwrap().len(), 200);
}

#[tokio::test]
async fn a_transfer_without_progress_fails() {
    let (server, store) = Server::start(S3Options::default()).await;
    let _clock = stop_clock();
    let stall = async || {
        let mut request = server.accept().await;
        request.send_head(200, "", 1).await;
        pass_seconds(u64::MAX).await;
    };
    let download = Box::pin(async { store.get("log/1", None).await.map(drop) });
    for (transfer, seconds) in [(store.put("log/1", vec![0; 5 << 20].into()), 150), (download, 30)] {
        let result = tokio::select! {
            result = transfer => result,
            () = stall() => unreachable!(),
        };
        let start = format!("no progress for {seconds} s");
        assert!(matches!(&result, Err(Error::Failed(text)) if text.starts_with(&start)), "{result:?}");
    }
}

#[tokio::test]
async fn requests_are_signed_with_the_time_of_the_store() {
    let (server, store) = Server::start(S3Options::default()).await;
    for (minutes, expected_refusals) in [(20, 1), (20, 0), (-600_000, 1), (0, 1), (0, 0)] {
        let mut refusals = 0;
        let serve = async {
            loop {
                let request = server.accept().await;
                let now = Timestamp::now() + SignedDuration::from_mins(minutes);
                let signed = request.header("x-amz-date").unwrap().parse().unwrap();
                if now.duration_since(signed).abs() < SignedDuration::from_mins(15) {
                    return request.answer(200, "", "").await;
                }
                refusals += 1;
                assert!(refusals <= expected_refusals);
                let date = DateTimePrinter::new().timestamp_to_rfc9110_string(&now).unwrap();
                request.answer(403, &format!("date: {date}\r\n"), &error("RequestTimeTooSkewed")).await;
            }
        };
        join!(serve, store.put("log/1", "abc".into())).1.unwrap();
        assert_eq!(refusals, expected_refusals);
    }
}

#[test]
fn signatures_equal_those_of_object_store() {
    for (url, token) in [
        ("https://bucket.s3.test/my%20archive%C3%BC/log/1", None),
        ("http://[::1]:9000/bucket?prefix=a+b%2F%2B~*&list-type=2&list=&continuation-token=%3D", Some("to/ken=")),
    ] {
        let credential =
            AwsCredential { key_id: "id".into(), secret_key: "se/cret".into(), token: token.map(Into::into) };
        let expected = http::Request::put(url).header("content-md5", "a==").header("content-length", 3);
        let mut expected = expected.body(Bytes::from("abc").into()).unwrap();
        let mut request = reqwest::Request::new(http::Method::PUT, url.parse().unwrap());
        *request.headers_mut() = expected.headers().clone();
        AwsAuthorizer::new(&credential, "s3", "eu-west-1").try_authorize(&mut expected, None).unwrap();
        let time = expected.headers()["x-amz-date"].to_str().unwrap().parse().unwrap();
        sign(&mut request, &sha256_hex(b"abc"), &credential, "eu-west-1", time).unwrap();
        assert_eq!(request.headers(), expected.headers());
    }
}

#[test]
fn the_endpoint_follows_the_flags_and_then_the_variables() {
    let both = [("AWS_ENDPOINT_URL", "https://all.test"), ("AWS_ENDPOINT_URL_S3", "https://s3.test:9000")];
    let endpoint = |bucket, flag: Option<&str>, is_virtual_hosted, variables| {
        let options = S3Options { endpoint: flag.map(Into::into), is_virtual_hosted, ..S3Options::default() };
        s3::endpoint(bucket, "eu-west-1", &options, &environment(variables)).map(String::from)
    };
    assert_eq!(endpoint("b", Some("http://flag.test"), false, &both[..]).unwrap(), "http://flag.test/");
    assert_eq!(endpoint("b", None, false, &both).unwrap(), "https://s3.test:9000/");
    assert_eq!(endpoint("b", None, false, &both[..1]).unwrap(), "https://all.test/");
    assert_eq!(endpoint("b", None, true, &both).unwrap(), "https://b.s3.test:9000/");
    assert_eq!(endpoint("b", None, true, &[]).unwrap(), "https://b.s3.eu-west-1.amazonaws.com/");
    assert!(endpoint("b", Some("http://127.0.0.1"), true, &[]).unwrap_err().contains("not an IP address"));
    assert!(endpoint("B", None, true, &both).unwrap_err().contains("lower case"));
}
