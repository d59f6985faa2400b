//! The flags with which a node and the tools reach an archive.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use clap::Args;
use millstream_node_archive::{Archive, ArchiveError};
use millstream_node_archiver::OnProgress;
use millstream_objects::{Encryption, ObjectStore, Retries, S3Options};

/// The heading of these flags in the help text.
pub const ARCHIVE_HEADING: &str = "Archive";

#[derive(Debug, Args)]
pub struct StoreArguments {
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

    /// Opens a store for a tool, which repeats its reads after temporary failures.
    pub(super) fn open_with_retries(
        &self,
        location: &str,
        on_progress: &OnProgress,
    ) -> Result<Arc<dyn ObjectStore>, ArchiveError> {
        Ok(Retries::reporting_to(on_progress).around(self.open(location, None).map_err(ArchiveError::Invalid)?))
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
        let store = self.open_with_retries(&location, on_progress)?;
        Archive::select(&store, self.source_cluster.as_deref()).await.map(Some)
    }
}
