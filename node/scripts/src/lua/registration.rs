//! Reads and checks the functions that a library has passed to `redis.register_function`.

use std::collections::HashSet;

use bytes::Bytes;
use mlua::{Error, Result};

use super::stack::Table;
use crate::limits::SOURCE_BYTES_MAX;
use crate::shebang::{Flags, INVALID_NAME, valid_name};

pub(crate) struct Registration {
    pub(crate) name: String,
    pub(crate) description: Option<Bytes>,
    pub(crate) flags: Flags,
}

impl Registration {
    /// The approximate size in memory.
    pub(crate) fn bytes(&self) -> usize {
        size_of::<Self>() + self.name.len() + self.description.as_ref().map_or(0, Bytes::len)
    }
}

/// Reads a sequence of tables with the fields `function_name`, `description` and `flags`.
pub(super) fn read(tables: Table) -> Result<Vec<Registration>> {
    let mut functions = Vec::new();
    let mut names = HashSet::new();
    let mut size = 0;
    tables.sequence(|table| {
        let table = table.table().ok_or_else(|| Error::runtime(INVALID_NAME))?;
        let name = table.field(c"function_name", |name| name.bytes().and_then(valid_name))?;
        let name = name.ok_or_else(|| Error::runtime(INVALID_NAME))?;
        if !names.insert(name.clone()) {
            return Err(Error::runtime("Function already exists in the library"));
        }
        let description = table.field(c"description", |text| text.bytes().map(Bytes::copy_from_slice))?;
        let mut flags = Flags::default();
        table.field(c"flags", |list| {
            let Some(list) = list.table() else { return Ok(()) };
            list.sequence(|flag| {
                size += 1;
                let known = flag.bytes().and_then(|flag| flags.set(&flag.to_ascii_lowercase()));
                known.ok_or_else(|| Error::runtime("unknown flag given"))
            })
        })??;
        let function = Registration { name, description, flags };
        size += function.bytes();
        if size > SOURCE_BYTES_MAX {
            return Err(Error::runtime(format!("the names and descriptions exceed {SOURCE_BYTES_MAX} bytes")));
        }
        functions.push(function);
        Ok(())
    })?;
    Ok(functions)
}
