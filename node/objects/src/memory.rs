//! An object store in memory, for tests and the simulation.

use std::collections::BTreeMap;
use std::ops::{Bound, Range};

use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};

use crate::{Error, Listed, ObjectStore};

/// Answers every request at once.
#[derive(Debug, Default)]
pub struct MemoryStore(Mutex<BTreeMap<String, Bytes>>);

impl MemoryStore {
    /// All objects by their paths.
    pub fn objects(&self) -> MutexGuard<'_, BTreeMap<String, Bytes>> {
        self.0.lock()
    }
}

#[async_trait::async_trait]
impl ObjectStore for MemoryStore {
    fn location(&self) -> &str {
        "memory"
    }

    async fn put(&self, path: &str, content: Bytes) -> Result<(), Error> {
        self.objects().insert(path.to_owned(), content);
        Ok(())
    }

    async fn get(&self, path: &str, range: Option<Range<u64>>) -> Result<Bytes, Error> {
        let content = self.objects().get(path).cloned().ok_or_else(|| Error::NotFound(path.to_owned()))?;
        let Range { start, end } = range.unwrap_or(0..u64::MAX);
        let end = end.min(content.len() as u64);
        Ok(content.slice(start.min(end) as usize..end as usize))
    }

    async fn list(&self, folder: &str, after: &str, limit: usize) -> Result<Vec<Listed>, Error> {
        let folder = format!("{folder}/");
        let objects = self.objects();
        let later = objects.range((Bound::Excluded(format!("{folder}{after}")), Bound::Unbounded));
        let listed = later.map_while(|(path, content)| {
            Some(Listed { name: path.strip_prefix(&folder)?.to_owned(), bytes: content.len() as u64 })
        });
        Ok(listed.take(limit).collect())
    }

    async fn delete(&self, path: &str) -> Result<(), Error> {
        self.objects().remove(path);
        Ok(())
    }
}
