//! Implements [`ObjectStore`] with a store of the crate `object_store`.

use std::error::Error as _;
use std::fmt;
use std::ops::Range;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt};
use object_store::path::Path;
use object_store::{GetOptions, ObjectStoreExt};

use crate::{Error, Listed, ObjectStore};

pub(crate) struct Adapter {
    pub(crate) location: String,
    pub(crate) store: Box<dyn object_store::ObjectStore>,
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
    let mut text = error.to_string();
    // Only the innermost error says that a connection was refused.
    let cause = std::iter::successors(error.source(), |&cause| cause.source()).last().map(ToString::to_string);
    if let Some(cause) = cause.filter(|cause| !text.contains(cause)) {
        text = format!("{text}: {cause}");
    }
    Error::Failed(without_response_body(&text))
}

/// Replaces the XML of an error by its code. S3 repeats the key id and the session token in some of its errors.
fn without_response_body(text: &str) -> String {
    let Some((before, body)) = text.split_once('<') else { return text.to_owned() };
    let code = body.split_once("<Code>").and_then(|(_, rest)| rest.split_once('<'));
    format!("{before}{}", code.map_or("", |(code, _)| code))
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
        match self.store.get_opts(&self.path(path), options).await {
            Ok(response) => response.bytes().await.map_err(failed),
            Err(object_store::Error::NotFound { .. }) => Err(Error::NotFound(path.to_owned())),
            Err(error) => Err(failed(error)),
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
        match self.store.delete(&self.path(path)).await {
            Ok(()) | Err(object_store::Error::NotFound { .. }) => Ok(()),
            Err(error) => Err(failed(error)),
        }
    }
}
