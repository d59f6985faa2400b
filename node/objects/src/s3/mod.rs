//! Configures the client for S3.

mod adapter;
pub(crate) mod credentials;
mod failure;
pub(crate) mod settings;
pub(crate) mod signature;
mod transport;

use std::path::PathBuf;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use object_store::RetryConfig;
use object_store::aws::{AmazonS3Builder, AwsCredentialProvider};
use object_store::path::Path;
use reqwest::Url;

use self::adapter::Adapter;
use self::credentials::{CredentialsFile, checked};
use self::settings::Place;
use self::transport::Transport;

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
    /// The URL of the server. `None`: that in `AWS_ENDPOINT_URL_S3` or `AWS_ENDPOINT_URL`, or Amazon's.
    pub endpoint: Option<String>,
    /// Address the bucket as `BUCKET.HOST` instead of `HOST/BUCKET`.
    pub is_virtual_hosted: bool,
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

/// Opens `BUCKET/PREFIX`, which may be followed by [`settings`].
pub(crate) fn open(place: &str, options: &S3Options, environment: Environment<'_>) -> Result<Adapter, String> {
    let Place { path: place, name: location, ref options, ignores_keys } = Place::parse(place, options)?;
    let is_ignored = |name: &str| ignores_keys && name == "AWS_ACCESS_KEY_ID";
    let environment = &|name: &str| environment(name).filter(|value| !value.is_empty() && !is_ignored(name));
    let is_name =
        |text: &str| !text.is_empty() && text.bytes().all(|it| it.is_ascii_alphanumeric() || b".-_".contains(&it));
    let (bucket, prefix) = place.split_once('/').unwrap_or((place, ""));
    // The message does not repeat the text, which may contain a password.
    if !is_name(bucket) {
        return Err("the name of a bucket consists of letters, digits, dots and hyphens".to_owned());
    }
    let prefix = Path::parse(prefix).map_err(|error| error.to_string())?;
    let region = options.region.clone().or_else(|| environment("AWS_REGION"));
    let region = region.or_else(|| environment("AWS_DEFAULT_REGION")).unwrap_or_else(|| "us-east-1".to_owned());
    if !is_name(&region) {
        return Err("the name of a region consists of letters, digits and hyphens".to_owned());
    }
    let endpoint = endpoint(bucket, &region, options, environment)?;
    // A running node repeats what has failed, and must learn of an outage soon. Other callers add `Retries`.
    let retry = RetryConfig { max_retries: 2, retry_timeout: Duration::from_secs(5), ..RetryConfig::default() };
    let mut builder = AmazonS3Builder::new()
        .with_bucket_name(bucket)
        .with_region(&region)
        .with_endpoint(endpoint.as_str().trim_end_matches('/'))
        .with_virtual_hosted_style_request(options.is_virtual_hosted)
        // Some stores lack that call.
        .with_disable_bulk_delete(true)
        .with_retry(retry);
    builder = match &options.encryption {
        None => builder,
        Some(Encryption::S3) => with(builder, "aws_server_side_encryption", "AES256")?,
        Some(Encryption::Kms(None)) => with(builder, "aws_server_side_encryption", "aws:kms")?,
        Some(Encryption::Kms(Some(key))) => builder.with_sse_kms_encryption(key),
    };
    // reqwest uses the provider of the process. An error means that there is one already.
    #[allow(deprecated, reason = "the alternative, aws-lc-rs, takes minutes to compile")]
    let _ = rustls::crypto::ring::default_provider().install_default();
    let credentials = credentials(builder.clone(), options, environment)?;
    let transport = Transport::new(credentials.clone(), region, endpoint.scheme() == "http")?;
    // The transport signs the requests.
    let builder = builder.with_credentials(credentials).with_skip_signature(true).with_http_connector(transport);
    let store = builder.build().map_err(|error| error.to_string())?;
    Ok(Adapter { location, store, prefix })
}

/// The URL of the server. For a virtual-hosted address, its host begins with the bucket.
pub(crate) fn endpoint(
    bucket: &str,
    region: &str,
    options: &S3Options,
    environment: Environment<'_>,
) -> Result<Url, String> {
    let text = options.endpoint.clone().or_else(|| environment("AWS_ENDPOINT_URL_S3"));
    let text = text.or_else(|| environment("AWS_ENDPOINT_URL"));
    let text = text.unwrap_or_else(|| format!("https://s3.{region}.amazonaws.com"));
    let is_plain = text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_:/[]".contains(&byte));
    let url = Url::parse(&text).ok().filter(|url| is_plain && matches!(url.scheme(), "http" | "https"));
    let mut url = url.ok_or("the endpoint must be a URL such as https://HOST:PORT, without a user")?;
    if options.is_virtual_hosted {
        let domain = url.domain().ok_or("--archive-virtual-hosted needs an endpoint with a name, not an IP address")?;
        let host = format!("{bucket}.{domain}");
        // A host in lower case would name another bucket.
        if url.set_host(Some(&host)).is_err() || url.domain() != Some(&host) {
            return Err("--archive-virtual-hosted needs a bucket whose name is a host name in lower case".to_owned());
        }
    }
    Ok(url)
}

fn with(builder: AmazonS3Builder, name: &str, value: &str) -> Result<AmazonS3Builder, String> {
    let key = name.to_ascii_lowercase().parse().map_err(|error: object_store::Error| error.to_string())?;
    Ok(builder.with_config(key, checked(name, value)?))
}

/// A builder without credentials would ask the metadata service, so that needs the consent of the operator.
fn credentials(
    builder: AmazonS3Builder,
    options: &S3Options,
    environment: Environment<'_>,
) -> Result<AwsCredentialProvider, String> {
    if let Some(path) = &options.credentials_file {
        let file = CredentialsFile::new(path.clone());
        file.check()?;
        return Ok(Arc::new(file));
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
    let builder = values.try_fold(builder, |builder, (name, value)| with(builder, name, &value))?;
    // `object_store` offers its providers only as a part of a store.
    Ok(builder.build().map_err(|error| error.to_string())?.credentials().clone())
}
