//! The object store of the archive: a bucket of S3, or a directory.
//!
//! [`ObjectStore`] has only the calls that every such store supports. In particular it has no conditional write, because some
//! servers ignore the condition.

mod directory;
mod memory;
mod progress;
mod retry;
mod s3;
#[cfg(test)]
mod tests;
mod threads;

use std::fmt;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;

pub use crate::directory::is_directory;
pub use crate::memory::MemoryStore;
pub use crate::retry::Retries;
use crate::s3::settings::Place;
pub use crate::s3::{Encryption, S3Options};

/// Why a request has failed. No text contains a credential.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error("the object {0} is missing")]
    NotFound(String),
    /// Another attempt may succeed. A write or a deletion may still take effect.
    #[error("{0}")]
    Failed(String),
    /// Like [`Error::Failed`], but the operator must probably correct something: the keys, the bucket, the address or a permission.
    #[error("{0}")]
    Refused(String),
}

/// An object in a listing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Listed {
    /// The name within its folder.
    pub name: String,
    pub bytes: u64,
}

/// Stores objects under paths such as `folder/name`. A call to S3 or a directory fails if it makes no progress for 30 s, or
/// for up to 150 s in a large upload.
#[async_trait::async_trait]
pub trait ObjectStore: fmt::Debug + Send + Sync + 'static {
    /// The URL or the directory, for messages.
    fn location(&self) -> &str;

    /// Creates or replaces an object, atomically and durably.
    async fn put(&self, path: &str, content: Bytes) -> Result<(), Error>;

    /// Reads an object, or a range of its bytes. The result is shorter if the object ends within the range.
    async fn get(&self, path: &str, range: Option<Range<u64>>) -> Result<Bytes, Error>;

    /// The first `limit` objects in a folder without subfolders whose names are greater than `after`, ordered by name.
    async fn list(&self, folder: &str, after: &str, limit: usize) -> Result<Vec<Listed>, Error>;

    /// Whether a listing costs as much as the folder has objects, however few of them it returns.
    fn reads_whole_folder(&self) -> bool {
        false
    }

    /// Deletes an object. It is no error if there is none.
    async fn delete(&self, path: &str) -> Result<(), Error>;
}

/// What [`ObjectStore::location`] would return for a URL or an absolute path. The text is not validated.
pub fn location_name(location: &str) -> String {
    let place = location.strip_prefix("s3://").and_then(|rest| Place::parse(rest, &S3Options::default()).ok());
    place.map_or_else(|| location.trim_end_matches('/').to_owned(), |place| place.name)
}

/// The file that a URL names with `credentials-file`.
pub fn credentials_file_in(location: &str) -> Option<PathBuf> {
    Place::parse(location.strip_prefix("s3://")?, &S3Options::default()).ok()?.options.credentials_file
}

/// Prepares the access to `s3://BUCKET/PREFIX` or to a directory. It sends no request, and creates nothing. Settings after a
/// URL, as in `?region=NAME&endpoint=URL&credentials-file=FILE`, replace those of `options`.
///
/// # Errors
///
/// A message for the operator if the location or an option is invalid, or if there are no credentials.
pub fn open(location: &str, options: &S3Options) -> Result<Arc<dyn ObjectStore>, String> {
    match location.split_once("://") {
        Some(("s3", rest)) => Ok(Arc::new(s3::open(rest, options, &|name| std::env::var(name).ok())?)),
        // A URL that lacks a slash would put the only backup on the disk of the node.
        None if !location.is_empty() && !location.to_ascii_lowercase().starts_with("s3:") => {
            if options.encryption.is_some() {
                return Err("only S3 has server-side encryption; encrypt the file system of a directory".to_owned());
            }
            Ok(Arc::new(directory::Directory::new(Path::new(location))?))
        }
        _ => Err("expected s3://BUCKET/PREFIX or a directory".to_owned()),
    }
}
