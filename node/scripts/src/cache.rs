//! Compiled scripts and libraries, by the SHA-1 of their source. An entry does not mean that its source is stored.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use lru::LruCache;

use crate::digest::Sha;
use crate::failure::Outcome;
use crate::host::{Abort, Host};
use crate::lua::{Chunk, Engine, Kind, Registration};
use crate::shebang::{self, Flags};

/// The bound for the sum of the entries' weights, for scripts and for libraries.
const BYTES_MAX: usize = 16 << 20;
/// The weight of an entry beyond the length of its source.
const ENTRY_BYTES: usize = 1024;

pub(crate) struct Script {
    pub(crate) chunk: Chunk,
    /// `None` if the script has no shebang.
    pub(crate) flags: Option<Flags>,
    /// The script was called again since it was stored, or since it was last spared from eviction.
    pub(crate) is_used: AtomicBool,
    /// A request that must not write has sent the script. EVALSHA finds it while it is in this cache.
    pub(crate) is_local: AtomicBool,
}

pub(crate) struct Library {
    pub(crate) chunk: Chunk,
    pub(crate) name: String,
    pub(crate) functions: Vec<Registration>,
}

#[derive(Default)]
pub(crate) struct Cache {
    pub(crate) scripts: Entries<Script>,
    pub(crate) libraries: Entries<Library>,
    engine: Option<Engine>,
}

impl Cache {
    /// Returns the Lua state to which the compiled code belongs.
    pub(crate) fn engine(&mut self) -> Result<&mut Engine, Abort> {
        match &mut self.engine {
            Some(engine) => Ok(engine),
            empty => Ok(empty.insert(Engine::new()?)),
        }
    }

    /// Returns the script with this body, and compiles it if necessary.
    pub(crate) fn script(&mut self, sha: &Sha, body: &[u8], host: &mut dyn Host) -> Outcome<Arc<Script>> {
        if let Some(script) = self.scripts.get(sha) {
            return Ok(script);
        }
        let (flags, code) = shebang::parse_script(body)?;
        let chunk = self.engine()?.compile(Kind::Script, code, host)?;
        Ok(self.scripts.insert(sha, Script { chunk, flags, is_used: false.into(), is_local: false.into() }, body.len()))
    }

    /// Returns the library with this body. If necessary, compiles it and runs it to find its functions.
    pub(crate) fn library(&mut self, sha: &Sha, body: &[u8], host: &mut dyn Host) -> Outcome<Arc<Library>> {
        if let Some(library) = self.libraries.get(sha) {
            return Ok(library);
        }
        let (name, code) = shebang::parse_library(body)?;
        let engine = self.engine()?;
        let chunk = engine.compile(Kind::Library, code, host)?;
        let functions = engine.list_functions(&chunk, host)?;
        let bytes = body.len() + functions.iter().map(Registration::bytes).sum::<usize>();
        Ok(self.libraries.insert(sha, Library { chunk, name, functions }, bytes))
    }
}

/// Values with their weights, of which the least recently used are removed.
pub(crate) struct Entries<T> {
    entries: LruCache<Sha, (Arc<T>, usize)>,
    bytes: usize,
}

impl<T> Default for Entries<T> {
    fn default() -> Self {
        Self { entries: LruCache::unbounded(), bytes: 0 }
    }
}

impl Entries<Script> {
    /// Returns [`Script::is_local`].
    pub(crate) fn is_local(&self, sha: &[u8]) -> bool {
        let entry = Sha::try_from(sha).ok().and_then(|sha| self.entries.peek(&sha));
        entry.is_some_and(|(script, _)| script.is_local.load(Ordering::Relaxed))
    }

    /// Returns and resets [`Script::is_used`].
    pub(crate) fn take_use(&self, sha: &[u8]) -> bool {
        let entry = Sha::try_from(sha).ok().and_then(|sha| self.entries.peek(&sha));
        entry.is_some_and(|(script, _)| script.is_used.swap(false, Ordering::Relaxed))
    }
}

impl<T> Entries<T> {
    pub(crate) fn get(&mut self, sha: &Sha) -> Option<Arc<T>> {
        self.entries.get(sha).map(|(value, _)| value.clone())
    }

    fn insert(&mut self, sha: &Sha, value: T, bytes: usize) -> Arc<T> {
        let value = Arc::new(value);
        let weight = bytes + ENTRY_BYTES;
        self.bytes += weight;
        while self.bytes > BYTES_MAX
            && let Some((_, (_, removed))) = self.entries.pop_lru()
        {
            self.bytes -= removed;
        }
        self.entries.put(*sha, (value.clone(), weight));
        value
    }
}
