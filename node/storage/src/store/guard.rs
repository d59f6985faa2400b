//! Calls an engine and turns its panics into errors.

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};

use super::error::StoreError;

/// Calls the engine of this name. A panic means damaged data, like an error that says so.
pub(super) fn guarded<T>(engine: &str, call: impl FnOnce() -> Result<T, StoreError>) -> Result<T, StoreError> {
    // A panic leaves none of our own data half changed, and the engine is not used after an error.
    match catch_unwind(AssertUnwindSafe(call)) {
        Ok(Err(StoreError::Io(error))) => Err(from_io(error)),
        Ok(result) => result,
        Err(panic) => {
            let said = panic
                .downcast_ref::<String>()
                .map(String::as_str)
                .or_else(|| panic.downcast_ref::<&str>().copied())
                .unwrap_or("no message");
            Err(StoreError::corrupt(format!("{engine} panicked: {said}")))
        }
    }
}

/// A file that is truncated or has invalid content is damaged; this is not an error of the operating system.
fn from_io(error: io::Error) -> StoreError {
    match error.kind() {
        io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof => StoreError::corrupt(error.to_string()),
        _ => StoreError::Io(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_panic_is_damage() {
        let error = guarded("sled", || -> Result<(), StoreError> { panic!("as sled does") }).expect_err("fails");
        assert!(matches!(error, StoreError::Corrupt { what } if what.contains("as sled does")));
    }

    #[test]
    fn a_short_file_is_damage_and_a_full_disk_is_not() {
        let fails =
            |kind: io::ErrorKind| guarded("redb", || -> Result<(), StoreError> { Err(io::Error::from(kind).into()) });
        assert!(matches!(fails(io::ErrorKind::UnexpectedEof), Err(StoreError::Corrupt { .. })));
        assert!(matches!(fails(io::ErrorKind::StorageFull), Err(StoreError::Io(_))));
    }
}
