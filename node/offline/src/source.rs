//! The flags with which a node and the tools reach an archive.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use clap::Args;
use millstream_node_archive::{Archive, ArchiveError};
use millstream_node_archiver::OnProgress;
use millstream_node_config::ArchiveOptions;
use millstream_objects::{Encryption, ObjectStore, Retries, S3Options};

/// The heading of these flags in the help text.
pub const ARCHIVE_HEADING: &str = "Archive";

#[derive(Debug, Args)]
pub struct StoreArguments {
    /// Where the cluster keeps its continuous backup: s3://BUCKET/PREFIX, or a directory that all nodes share. Each URL can have
    /// its own settings, as in ?region=NAME&endpoint=URL&credentials-file=FILE
    #[arg(long, global = true, help_heading = ARCHIVE_HEADING, env = "MILLSTREAM_ARCHIVE", value_name = "LOCATION")]
    archive: Option<String>,
    /// Server-side encryption of new objects: s3, kms or kms:KEY [default: that of the bucket]
    #[arg(long, global = true, help_heading = ARCHIVE_HEADING, env = "MILLSTREAM_ARCHIVE_ENCRYPTION", value_name = "KIND")]
    archive_encryption: Option<Encryption>,
    /// For a restored cluster: the archive with the offloaded entries of the old cluster, if it differs from --archive
    #[arg(long, global = true, help_heading = ARCHIVE_HEADING, env = "MILLSTREAM_SEGMENTS_FROM", value_name = "LOCATION")]
    segments_from: Option<String>,
    /// URL of the S3 server [default: AWS_ENDPOINT_URL_S3, AWS_ENDPOINT_URL, or that of Amazon]
    #[arg(long, global = true, help_heading = ARCHIVE_HEADING, env = "MILLSTREAM_ARCHIVE_ENDPOINT", value_name = "URL")]
    archive_endpoint: Option<String>,
    /// Address the bucket as BUCKET.HOST instead of HOST/BUCKET, which some S3 servers require
    #[arg(long, global = true, help_heading = ARCHIVE_HEADING, env = "MILLSTREAM_ARCHIVE_VIRTUAL_HOSTED")]
    archive_virtual_hosted: bool,
    /// Region of the bucket [default: AWS_REGION, or us-east-1]
    #[arg(long, global = true, help_heading = ARCHIVE_HEADING, env = "MILLSTREAM_ARCHIVE_REGION", value_name = "NAME")]
    archive_region: Option<String>,
    /// File with aws_access_key_id and aws_secret_access_key; changes need no restart [default: the variables AWS_ACCESS_KEY_ID
    /// and AWS_SECRET_ACCESS_KEY]
    #[arg(long, global = true, help_heading = ARCHIVE_HEADING, env = "MILLSTREAM_ARCHIVE_CREDENTIALS_FILE", value_name = "FILE")]
    archive_credentials_file: Option<PathBuf>,
    /// Without keys, get the credentials of the machine or the pod from the cloud's metadata service or token service
    #[arg(long, global = true, help_heading = ARCHIVE_HEADING, env = "MILLSTREAM_ARCHIVE_CLOUD_ROLE")]
    archive_cloud_role: bool,
    /// Id of the cluster to restore or to follow, if the archive has several [default: the only one]
    #[arg(long, global = true, help_heading = ARCHIVE_HEADING, env = "MILLSTREAM_SOURCE_CLUSTER", value_name = "ID")]
    pub source_cluster: Option<String>,
}

impl StoreArguments {
    /// The options that these flags set. Fails with a message for the operator. Sends no request.
    pub fn options(&self) -> Result<ArchiveOptions, String> {
        let open = |flag: &str, location: &Option<String>, encryption| {
            let store = location.as_ref().map(|location| self.open(location, encryption));
            store.transpose().map_err(|problem| format!("{flag}: {problem}"))
        };
        Ok(ArchiveOptions {
            store: open("--archive", &self.archive, self.archive_encryption.clone())?,
            encryption: self.archive_encryption.clone(),
            source_cluster: self.source_cluster.clone(),
            segments_from: open("--segments-from", &self.segments_from, None)?,
            ..ArchiveOptions::default()
        })
    }

    /// Fails with a message for the operator. Sends no request.
    pub fn open(&self, location: &str, encryption: Option<Encryption>) -> Result<Arc<dyn ObjectStore>, String> {
        let options = S3Options {
            endpoint: self.archive_endpoint.clone(),
            is_virtual_hosted: self.archive_virtual_hosted,
            region: self.archive_region.clone(),
            credentials_file: self.archive_credentials_file.clone(),
            uses_cloud_role: self.archive_cloud_role,
            encryption,
        };
        millstream_objects::open(location, &options)
    }

    /// The archive at a URL or in a directory. `None` for other paths, which are those of backup files.
    pub(super) async fn archive_at(
        &self,
        source: &Path,
        on_progress: &OnProgress,
    ) -> Result<Option<Archive>, ArchiveError> {
        let location = source.to_string_lossy();
        if !location.contains("://") && !millstream_objects::is_directory(source).await? {
            return Ok(None);
        }
        let store = self.open(&location, None).map_err(ArchiveError::Invalid)?;
        let store = Retries::reporting_to(on_progress).around(store);
        Archive::select(&store, self.source_cluster.as_deref()).await.map(Some)
    }
}
