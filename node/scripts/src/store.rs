//! The scripts and libraries in the host's internal database. The keys and their contents are part of the replicated
//! state.

use bytes::Bytes;
use millstream_streams::redis::Resp;

use crate::digest::Sha;
use crate::host::{Abort, CodeQuota, Host};
use crate::limits::{CODE_OVERHEAD_BYTES, EVALUATED_SCRIPTS_MAX};

/// A hash from the SHA-1 of a script to its body.
const SCRIPTS: Bytes = Bytes::from_static(b"scripts");
/// A list of the scripts that only EVAL has stored, oldest first. A call does not reorder it, because that would be a
/// write.
const EVALUATED: Bytes = Bytes::from_static(b"evaluated");
/// A hash from the name of each list of a quota to the weight of its scripts. A quota has the lists `loaded:PREFIX` and
/// `evaluated:PREFIX`, which begin with the oldest script.
const QUOTA_LISTS: Bytes = Bytes::from_static(b"quota-lists");
/// A hash from the SHA-1 of a script to the number of such lists that contain it. Teams often load the same scripts. It lacks the scripts
/// that a user without a quota has loaded, because they stay.
const REFERENCES: Bytes = Bytes::from_static(b"references");
/// A hash from the name of a library to its code.
const LIBRARIES: Bytes = Bytes::from_static(b"libraries");
/// A hash from the lowercase name of a function to the SHA-1 of its library's code, followed by the library's name.
const FUNCTIONS: Bytes = Bytes::from_static(b"functions");

/// The library that contains a function.
pub(crate) struct Owner {
    pub(crate) sha: Sha,
    pub(crate) library: Bytes,
}

impl Owner {
    fn decode(value: &Bytes) -> Option<Self> {
        let (sha, library) = value.split_first_chunk()?;
        Some(Self { sha: *sha, library: value.slice_ref(library) })
    }
}

/// An error of any internal command aborts the request, so that no change is stored in part.
pub(crate) struct Store<'h>(pub(crate) &'h mut dyn Host);

impl Store<'_> {
    pub(crate) fn has_script(&mut self, sha: &[u8]) -> Result<bool, Abort> {
        Ok(self.call(&[word("HEXISTS"), SCRIPTS, copy(sha)])? == Resp::Integer(1))
    }

    pub(crate) fn script(&mut self, sha: &Sha) -> Result<Option<Bytes>, Abort> {
        self.call(&[word("HGET"), SCRIPTS, copy(sha)]).map(bulk)
    }

    /// Stores a script until SCRIPT FLUSH, or until the quota of its user needs the room. See [`Self::add_evaluated_script`] for
    /// `take_use`.
    pub(crate) fn add_loaded_script(
        &mut self,
        sha: &Sha,
        body: &Bytes,
        take_use: impl Fn(&[u8]) -> bool,
    ) -> Result<(), Abort> {
        let is_stored = self.has_script(sha)?;
        let was_evaluated = is_stored && self.integer(&[word("LREM"), EVALUATED, word("1"), copy(sha)])? == 1;
        let is_referenced = is_stored && self.integer(&[word("HEXISTS"), REFERENCES, copy(sha)])? == 1;
        let Some(quota) = self.0.code_quota() else {
            if is_referenced {
                self.call(&[word("HDEL"), REFERENCES, copy(sha)])?;
            }
            if !is_stored {
                self.call(&[word("HSET"), SCRIPTS, copy(sha), body.clone()])?;
            }
            return Ok(());
        };
        let list = quota_list("loaded", &quota);
        let is_permanent = is_stored && !was_evaluated && !is_referenced;
        if is_permanent || matches!(self.call(&[word("LPOS"), list.clone(), copy(sha)])?, Resp::Integer(_)) {
            return Ok(());
        }
        self.add_to_list(list, quota.bytes_max, sha, body, take_use)
    }

    /// Stores a script for a quota, and removes the oldest unused ones of that list until it fits. A refusal would stop the team's
    /// workers until an administrator flushes all scripts, whereas clients load a missing script again.
    fn add_to_list(
        &mut self,
        list: Bytes,
        bytes_max: usize,
        sha: &Sha,
        body: &Bytes,
        take_use: impl Fn(&[u8]) -> bool,
    ) -> Result<(), Abort> {
        let mut bytes = self.add(QUOTA_LISTS, &list, (CODE_OVERHEAD_BYTES + body.len()) as i64)?;
        while (bytes_max as i64) < bytes
            && let Some(oldest) = bulk(self.call(&[word("LPOP"), list.clone()])?)
        {
            if take_use(&oldest) {
                self.call(&[word("RPUSH"), list.clone(), oldest])?;
                continue;
            }
            let weight = CODE_OVERHEAD_BYTES as i64 + self.integer(&[word("HSTRLEN"), SCRIPTS, oldest.clone()])?;
            bytes = self.add(QUOTA_LISTS, &list, -weight)?;
            // A script without references is permanent, and gets the count -1 here.
            let references = self.add(REFERENCES, &oldest, -1)?;
            if references <= 0 {
                self.call(&[word("HDEL"), REFERENCES, oldest.clone()])?;
            }
            if references == 0 {
                self.call(&[word("HDEL"), SCRIPTS, oldest])?;
            }
        }
        self.call(&[word("HSETNX"), SCRIPTS, copy(sha), body.clone()])?;
        self.add(REFERENCES, &copy(sha), 1)?;
        self.call(&[word("RPUSH"), list, copy(sha)]).map(drop)
    }

    /// Stores a new script of EVAL. At the limit, this removes the oldest one that is not in use: `take_use` tells that once for
    /// each use, and such a script moves to the end of the list.
    pub(crate) fn add_evaluated_script(
        &mut self,
        sha: &Sha,
        body: &Bytes,
        take_use: impl Fn(&[u8]) -> bool,
    ) -> Result<(), Abort> {
        // A script that frees memory must run although it cannot be stored.
        if self.0.is_out_of_memory() {
            return Ok(());
        }
        if let Some(quota) = self.0.code_quota() {
            return self.add_to_list(quota_list("evaluated", &quota), quota.bytes_max, sha, body, take_use);
        }
        if let Resp::Integer(count) = self.call(&[word("LLEN"), EVALUATED])?
            && EVALUATED_SCRIPTS_MAX as i64 <= count
        {
            while let Some(oldest) = bulk(self.call(&[word("LPOP"), EVALUATED])?) {
                if !take_use(&oldest) {
                    self.call(&[word("HDEL"), SCRIPTS, oldest])?;
                    break;
                }
                self.call(&[word("RPUSH"), EVALUATED, oldest])?;
            }
        }
        self.call(&[word("HSET"), SCRIPTS, copy(sha), body.clone()])?;
        self.call(&[word("RPUSH"), EVALUATED, copy(sha)]).map(drop)
    }

    pub(crate) fn remove_scripts(&mut self) -> Result<(), Abort> {
        for (list, _) in self.fields(QUOTA_LISTS)? {
            self.call(&[word("DEL"), list])?;
        }
        self.call(&[word("DEL"), SCRIPTS, EVALUATED, QUOTA_LISTS, REFERENCES]).map(drop)
    }

    pub(crate) fn owner(&mut self, function: &[u8]) -> Result<Option<Owner>, Abort> {
        let value = bulk(self.call(&[word("HGET"), FUNCTIONS, function.to_ascii_lowercase().into()])?);
        Ok(value.as_ref().and_then(Owner::decode))
    }

    pub(crate) fn library(&mut self, name: &[u8]) -> Result<Option<Bytes>, Abort> {
        self.call(&[word("HGET"), LIBRARIES, copy(name)]).map(bulk)
    }

    /// Returns the name and code of each library, ordered by name.
    pub(crate) fn libraries(&mut self) -> Result<Vec<(Bytes, Bytes)>, Abort> {
        let mut libraries = self.fields(LIBRARIES)?;
        libraries.sort();
        Ok(libraries)
    }

    /// Returns the replies with the number of libraries and the number of functions.
    pub(crate) fn counts(&mut self) -> Result<(Resp, Resp), Abort> {
        Ok((self.call(&[word("HLEN"), LIBRARIES])?, self.call(&[word("HLEN"), FUNCTIONS])?))
    }

    pub(crate) fn add_library<'a>(
        &mut self,
        name: &[u8],
        sha: &Sha,
        code: &Bytes,
        functions: impl Iterator<Item = &'a str>,
    ) -> Result<(), Abort> {
        self.call(&[word("HSET"), LIBRARIES, copy(name), code.clone()])?;
        let owner = Bytes::from([sha, name].concat());
        for function in functions {
            self.call(&[word("HSET"), FUNCTIONS, function.to_ascii_lowercase().into(), owner.clone()])?;
        }
        Ok(())
    }

    /// Removes a library and its functions. Returns whether it existed.
    pub(crate) fn remove_library(&mut self, name: &[u8]) -> Result<bool, Abort> {
        if self.call(&[word("HDEL"), LIBRARIES, copy(name)])? != Resp::Integer(1) {
            return Ok(false);
        }
        for (function, owner) in self.fields(FUNCTIONS)? {
            if Owner::decode(&owner).is_some_and(|owner| owner.library == name) {
                self.call(&[word("HDEL"), FUNCTIONS, function])?;
            }
        }
        Ok(true)
    }

    pub(crate) fn remove_libraries(&mut self) -> Result<(), Abort> {
        self.call(&[word("DEL"), LIBRARIES, FUNCTIONS]).map(drop)
    }

    fn fields(&mut self, key: Bytes) -> Result<Vec<(Bytes, Bytes)>, Abort> {
        match self.call(&[word("HGETALL"), key])? {
            Resp::Map(pairs) => Ok(pairs.into_iter().filter_map(|(name, value)| bulk(name).zip(bulk(value))).collect()),
            _ => Err(Abort("ERR The stored code could not be read".into())),
        }
    }

    fn integer(&mut self, request: &[Bytes]) -> Result<i64, Abort> {
        match self.call(request)? {
            Resp::Integer(number) => Ok(number),
            _ => Err(Abort("ERR The stored code could not be read".into())),
        }
    }

    /// Adds to a field of a hash, and returns the sum.
    fn add(&mut self, key: Bytes, field: &Bytes, number: i64) -> Result<i64, Abort> {
        self.integer(&[word("HINCRBY"), key, field.clone(), number.to_string().into()])
    }

    fn call(&mut self, request: &[Bytes]) -> Result<Resp, Abort> {
        match self.0.call_internal(request)? {
            Resp::Error(text) => Err(Abort(text)),
            reply => Ok(reply),
        }
    }
}

fn quota_list(kind: &str, quota: &CodeQuota) -> Bytes {
    [kind.as_bytes(), b":", &quota.prefix].concat().into()
}

fn word(text: &'static str) -> Bytes {
    Bytes::from_static(text.as_bytes())
}

fn copy(bytes: &[u8]) -> Bytes {
    Bytes::copy_from_slice(bytes)
}

fn bulk(reply: Resp) -> Option<Bytes> {
    if let Resp::Bulk(bytes) = reply { Some(bytes) } else { None }
}
