//! Signs and sends the requests that `object_store` builds. Its own client shows no progress of an upload, and cannot correct a clock.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicI64};
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::Bytes;
use http::request::Parts;
use http::{Method, Response};
use http_body_util::BodyExt;
use jiff::Timestamp;
use jiff::fmt::rfc2822::DateTimeParser;
use md5::{Digest, Md5};
use object_store::ClientOptions;
use object_store::aws::{AwsCredential, AwsCredentialProvider};
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
};

use super::failure::{Failure, Kind};
use super::signature::{sha256_hex, sign};
use crate::progress::{CHUNK_BYTES, Progress};

const CONNECT_TIME: Duration = Duration::from_secs(5);
/// A smaller difference between the clocks is not the reason for a refusal. Amazon accepts 15 minutes.
const SKEW_SECONDS_MIN: u64 = 60;
/// The most memory that the announced length of a response reserves.
const RESERVED_BYTES_MAX: u64 = 16 << 20;

#[derive(Debug, Clone)]
pub(super) struct Transport {
    client: reqwest::Client,
    credentials: AwsCredentialProvider,
    region: String,
    /// How far the clock of the store is ahead of this machine's.
    skew_seconds: Arc<AtomicI64>,
    has_answered: Arc<AtomicBool>,
}

/// A request before it is signed.
struct Prepared {
    head: Parts,
    content: Bytes,
    content_hash: String,
}

fn invalid(error: impl std::error::Error + 'static) -> Failure {
    Failure::new(Kind::Refused, &error)
}

async fn prepare(request: HttpRequest) -> Result<Prepared, Failure> {
    let (mut head, body) = request.into_parts();
    let content = body.collect().await.map_err(invalid)?.to_bytes();
    if head.method != Method::PUT {
        return Ok(Prepared { head, content_hash: sha256_hex(&content), content });
    }
    // The hashes of a large object would delay the other tasks of this thread.
    let hashed = tokio::task::spawn_blocking(move || {
        // Object Lock requires a checksum. Several stores refuse the newer headers `x-amz-checksum-*`.
        head.headers.insert("content-md5", BASE64_STANDARD.encode(Md5::digest(&content)).parse().map_err(invalid)?);
        Ok(Prepared { head, content_hash: sha256_hex(&content), content })
    });
    hashed.await.map_err(invalid)?
}

/// A body that records a step whenever the connection takes a chunk.
fn watched_body(content: Bytes, progress: Arc<Progress>) -> reqwest::Body {
    let chunks = (0..content.len()).step_by(CHUNK_BYTES).map(move |start| {
        let chunk = content.slice(start..content.len().min(start + CHUNK_BYTES));
        progress.step(chunk.len());
        Ok::<_, Infallible>(chunk)
    });
    reqwest::Body::wrap_stream(futures::stream::iter(chunks))
}

/// How far the clock of the store is ahead, in seconds.
fn skew_in(response: &Response<Bytes>) -> Option<i64> {
    let date = DateTimeParser::new().parse_timestamp(response.headers().get(http::header::DATE)?).ok()?;
    Some(date.as_second() - Timestamp::now().as_second())
}

impl Transport {
    pub(super) fn new(credentials: AwsCredentialProvider, region: String, allows_http: bool) -> Result<Self, String> {
        let client = reqwest::Client::builder()
            .user_agent(concat!("millstream/", env!("CARGO_PKG_VERSION")))
            .connect_timeout(CONNECT_TIME)
            .http1_only()
            .https_only(!allows_http)
            .build()
            .map_err(|error| invalid(error).text)?;
        Ok(Self { client, credentials, region, skew_seconds: Arc::default(), has_answered: Arc::default() })
    }

    /// For a request that was not sent. If the store has never answered, a wrong setting is more likely than an outage.
    fn not_sent(&self, what: &str, error: &(dyn std::error::Error + 'static)) -> Failure {
        let kind = if self.has_answered.load(Relaxed) { Kind::Temporary } else { Kind::Refused };
        Failure { kind, text: format!("{what}: {}", Failure::new(kind, error)) }
    }

    async fn execute(&self, request: HttpRequest) -> Result<Response<Bytes>, Failure> {
        let credential = self.credentials.get_credential().await;
        let credential = credential.map_err(|error| self.not_sent("cannot get credentials", &error))?;
        let request = prepare(request).await?;
        let assumed = self.skew_seconds.load(Relaxed);
        let mut response = self.send(&request, &credential, assumed).await?;
        // Stores have different codes for a wrong time.
        if matches!(response.status().as_u16(), 400 | 401 | 403)
            && let Some(skew) = skew_in(&response).filter(|skew| SKEW_SECONDS_MIN <= skew.abs_diff(assumed))
        {
            self.skew_seconds.store(skew, Relaxed);
            response = self.send(&request, &credential, skew).await?;
        }
        if response.status().is_success() { Ok(response) } else { Err(Failure::of_response(&response, &credential)) }
    }

    async fn send(
        &self,
        Prepared { head, content, content_hash }: &Prepared,
        credential: &AwsCredential,
        skew_seconds: i64,
    ) -> Result<Response<Bytes>, Failure> {
        let progress = Arc::new(Progress::default());
        let mut request = reqwest::Request::new(head.method.clone(), head.uri.to_string().parse().map_err(invalid)?);
        *request.headers_mut() = head.headers.clone();
        *request.body_mut() = (!content.is_empty()).then(|| watched_body(content.clone(), progress.clone()));
        let time = Timestamp::from_second(Timestamp::now().as_second() + skew_seconds).map_err(invalid)?;
        sign(&mut request, content_hash, credential, &self.region, time).map_err(invalid)?;
        match progress.watch(self.transfer(request, &progress)).await {
            Ok(Ok(response)) => Ok(response),
            Ok(Err(error)) if error.is_connect() => Err(self.not_sent("cannot connect", &error)),
            Ok(Err(error)) => Err(Failure::new(Kind::Temporary, &error)),
            Err(stalled) => Err(Failure::new(Kind::Stalled, &stalled)),
        }
    }

    async fn transfer(&self, request: reqwest::Request, progress: &Progress) -> reqwest::Result<Response<Bytes>> {
        let mut response = self.client.execute(request).await?;
        self.has_answered.store(true, Relaxed);
        progress.step(0);
        let mut content = Vec::with_capacity(response.content_length().unwrap_or(0).min(RESERVED_BYTES_MAX) as usize);
        while let Some(chunk) = response.chunk().await? {
            progress.step(0);
            content.extend_from_slice(&chunk);
        }
        Ok(Response::from(response).map(|_| content.into()))
    }
}

#[async_trait::async_trait]
impl HttpService for Transport {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let (method, uri) = (request.method().clone(), request.uri().clone());
        self.execute(request).await.map(|response| response.map(Into::into)).map_err(|Failure { kind, text }| {
            // `object_store` repeats requests after the first of these. All requests of the archive are idempotent.
            let class = if kind == Kind::Temporary { HttpErrorKind::Request } else { HttpErrorKind::Unknown };
            HttpError::new(class, Failure { kind, text: format!("{text} ({method} {uri})") })
        })
    }
}

impl HttpConnector for Transport {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}
