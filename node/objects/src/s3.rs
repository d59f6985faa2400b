//! Configures the client for S3.

use std::path::PathBuf;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use object_store::aws::AmazonS3Builder;
use object_store::path::Path;
use object_store::{ClientOptions, RetryConfig};

use crate::adapter::Adapter;
use crate::credentials::{CredentialsFile, checked};

/// The time limit of a request. Most objects have at most 8 MiB.
const TIMEOUT: Duration = Duration::from_secs(30);

/// The variables with which a cloud tells a process where it gets the credentials of its role.
const ROLE_VARIABLES: [&str; 6] = [
    "AWS_WEB_IDENTITY_TOKEN_FILE",
    "AWS_ROLE_ARN",
    "AWS_ROLE_SESSION_NAME",
    "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
    "AWS_CONTAINER_CREDENTIALS_FULL_URI",
    "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE",
];

/// How to reach a bucket.
#[derive(Debug, Clone, Default)]
pub struct S3Options {
    /// The URL of the server. `None`: that in `AWS_ENDPOINT_URL`, or Amazon's.
    pub endpoint: Option<String>,
    /// `None`: that in `AWS_REGION` or `AWS_DEFAULT_REGION`, or `us-east-1`.
    pub region: Option<String>,
    /// `None`: the keys are in `AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY`.
    pub credentials_file: Option<PathBuf>,
    /// Without keys, ask the cloud's metadata service or token service for credentials.
    pub uses_cloud_role: bool,
    /// `None`: the default of the bucket.
    pub encryption: Option<Encryption>,
}

/// The server-side encryption of new objects.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Encryption {
    /// With keys that the store manages.
    S3,
    /// With this key of the key management service, or with its default key.
    Kms(Option<String>),
}

impl FromStr for Encryption {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match (text, text.strip_prefix("kms:")) {
            ("s3", _) => Ok(Self::S3),
            ("kms", _) => Ok(Self::Kms(None)),
            (_, Some(key)) => Ok(Self::Kms(Some(checked("the key", key)?))),
            _ => Err("expected s3, kms or kms:KEY".to_owned()),
        }
    }
}

/// Returns the value of an environment variable.
type Environment<'a> = &'a dyn Fn(&str) -> Option<String>;

/// Opens `BUCKET/PREFIX`.
pub(crate) fn open(place: &str, options: &S3Options, environment: Environment<'_>) -> Result<Adapter, String> {
    let environment = &|name: &str| environment(name).filter(|value| !value.is_empty());
    let is_name =
        |text: &str| !text.is_empty() && text.bytes().all(|it| it.is_ascii_alphanumeric() || b".-_".contains(&it));
    let (bucket, prefix) = place.split_once('/').unwrap_or((place, ""));
    // The message does not repeat the text, which may contain a password.
    if !is_name(bucket) {
        return Err("the name of a bucket consists of letters, digits, dots and hyphens".to_owned());
    }
    let prefix = Path::parse(prefix).map_err(|error| error.to_string())?;
    // The callers repeat what has failed, and must learn of an outage soon.
    let retry = RetryConfig { max_retries: 2, retry_timeout: Duration::from_secs(5), ..RetryConfig::default() };
    let client = ClientOptions::new().with_timeout(TIMEOUT);
    let mut builder = AmazonS3Builder::new().with_bucket_name(bucket).with_retry(retry).with_client_options(client);
    if let Some(endpoint) = options.endpoint.clone().or_else(|| environment("AWS_ENDPOINT_URL")) {
        let url =
            endpoint_url(&endpoint).ok_or("the endpoint must be a URL such as https://HOST:PORT, without a user")?;
        builder = builder.with_allow_http(url.scheme() == "http").with_endpoint(url.as_str().trim_end_matches('/'));
    }
    match options.region.clone().or_else(|| environment("AWS_REGION")).or_else(|| environment("AWS_DEFAULT_REGION")) {
        Some(region) if is_name(&region) => builder = builder.with_region(region),
        Some(_) => return Err("the name of a region consists of letters, digits and hyphens".to_owned()),
        None => {}
    }
    builder = match &options.encryption {
        None => builder,
        Some(Encryption::S3) => with(builder, "aws_server_side_encryption", "AES256")?,
        Some(Encryption::Kms(None)) => with(builder, "aws_server_side_encryption", "aws:kms")?,
        Some(Encryption::Kms(Some(key))) => builder.with_sse_kms_encryption(key),
    };
    // reqwest uses the provider of the process. An error means that there is one already.
    #[allow(deprecated, reason = "the alternative, aws-lc-rs, takes minutes to compile")]
    let _ = rustls::crypto::ring::default_provider().install_default();
    let store = with_credentials(builder, options, environment)?.build().map_err(|error| error.to_string())?;
    Ok(Adapter { location: format!("s3://{place}"), store: Box::new(store), prefix })
}

fn endpoint_url(text: &str) -> Option<reqwest::Url> {
    let is_plain = text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_:/[]".contains(&byte));
    reqwest::Url::parse(text).ok().filter(|url| is_plain && matches!(url.scheme(), "http" | "https"))
}

fn with(builder: AmazonS3Builder, name: &str, value: &str) -> Result<AmazonS3Builder, String> {
    let key = name.to_ascii_lowercase().parse().map_err(|error: object_store::Error| error.to_string())?;
    Ok(builder.with_config(key, checked(name, value)?))
}

/// A builder without credentials would ask the metadata service, so that needs the consent of the operator.
fn with_credentials(
    builder: AmazonS3Builder,
    options: &S3Options,
    environment: Environment<'_>,
) -> Result<AmazonS3Builder, String> {
    if let Some(path) = &options.credentials_file {
        let file = CredentialsFile(path.clone());
        file.parse(std::fs::read(path))?;
        return Ok(builder.with_credentials(Arc::new(file)));
    }
    let variables: &[&str] = if environment("AWS_ACCESS_KEY_ID").is_some() {
        &["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"]
    } else if options.uses_cloud_role {
        &ROLE_VARIABLES
    } else {
        return Err("there are no credentials: set --archive-credentials-file, or AWS_ACCESS_KEY_ID and \
                    AWS_SECRET_ACCESS_KEY, or --archive-cloud-role"
            .to_owned());
    };
    let mut values = variables.iter().filter_map(|name| Some((name, environment(name)?)));
    values.try_fold(builder, |builder, (name, value)| with(builder, name, &value))
}
