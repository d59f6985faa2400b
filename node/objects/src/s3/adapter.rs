//! Implements [`ObjectStore`] with the S3 client of the crate `object_store`.

use std::fmt;
use std::ops::Range;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt};
use object_store::aws::AmazonS3;
use object_store::path::Path;
use object_store::{GetOptions, ObjectStore as _, ObjectStoreExt};

use super::failure::{Failure, Kind};
use crate::{Error, Listed, ObjectStore};

pub(crate) struct Adapter {
    pub(crate) location: String,
    pub(crate) store: AmazonS3,
    pub(crate) prefix: Path,
}

/// Leaves out the store, whose description may contain credentials.
impl fmt::Debug for Adapter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.location)
    }
}

impl Adapter {
    fn path(&self, path: &str) -> Path {
        self.prefix.parts().chain(Path::from(path).parts()).collect()
    }
}

fn failed(error: object_store::Error) -> Error {
    Failure::from(error).into()
}

#[async_trait::async_trait]
impl ObjectStore for Adapter {
    fn location(&self) -> &str {
        &self.location
    }

    async fn put(&self, path: &str, content: Bytes) -> Result<(), Error> {
        self.store.put(&self.path(path), content.into()).await.map(drop).map_err(failed)
    }

    async fn get(&self, path: &str, range: Option<Range<u64>>) -> Result<Bytes, Error> {
        let options = GetOptions { range: range.map(Into::into), ..GetOptions::default() };
        match self.store.get_opts(&self.path(path), options).await.map_err(Failure::from) {
            Ok(response) => response.bytes().await.map_err(failed),
            Err(Failure { kind: Kind::Missing, .. }) => Err(Error::NotFound(path.to_owned())),
            Err(failure) => Err(failure.into()),
        }
    }

    /// Relies on the order in which S3 lists objects.
    async fn list(&self, folder: &str, after: &str, limit: usize) -> Result<Vec<Listed>, Error> {
        let prefix = self.path(folder);
        let objects = match after {
            "" => self.store.list(Some(&prefix)),
            _ => self.store.list_with_offset(Some(&prefix), &self.path(&format!("{folder}/{after}"))),
        };
        let listed = objects.take(limit).map_ok(|object| Listed {
            name: object.location.filename().unwrap_or_default().to_owned(),
            bytes: object.size,
        });
        listed.try_collect().await.map_err(failed)
    }

    async fn delete(&self, path: &str) -> Result<(), Error> {
        match self.store.delete(&self.path(path)).await.map_err(Failure::from) {
            Ok(()) | Err(Failure { kind: Kind::Missing, .. }) => Ok(()),
            Err(failure) => Err(failure.into()),
        }
    }
}
