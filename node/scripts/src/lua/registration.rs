//! Reads and checks the functions that a library has passed to `redis.register_function`.

use std::collections::HashSet;

use bytes::Bytes;
use mlua::{Error, Result, Table, Value};

use super::value::bytes;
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
pub(super) fn read(tables: &Table) -> Result<Vec<Registration>> {
    let mut functions = Vec::new();
    let mut names = HashSet::new();
    let mut size = 0;
    for table in tables.sequence_values::<Table>() {
        let table = table?;
        let name = bytes(&table.raw_get("function_name")?).and_then(|name| valid_name(&name));
        let name = name.ok_or_else(|| Error::runtime(INVALID_NAME))?;
        if !names.insert(name.clone()) {
            return Err(Error::runtime("Function already exists in the library"));
        }
        let description = bytes(&table.raw_get("description")?).map(|text| Bytes::copy_from_slice(&text));
        let mut flags = Flags::default();
        for flag in table.raw_get::<Option<Table>>("flags")?.iter().flat_map(Table::sequence_values::<Value>) {
            let known = bytes(&flag?).and_then(|flag| flags.set(&flag.to_ascii_lowercase()));
            known.ok_or_else(|| Error::runtime("unknown flag given"))?;
            size += 1;
        }
        let function = Registration { name, description, flags };
        size += function.bytes();
        if size > SOURCE_BYTES_MAX {
            return Err(Error::runtime(format!("the names and descriptions exceed {SOURCE_BYTES_MAX} bytes")));
        }
        functions.push(function);
    }
    Ok(functions)
}
