//! The fixed limits of scripts, and the version that they see.

/// The largest script or library, in bytes. It bounds the time and the memory of the compiler.
pub const SOURCE_BYTES_MAX: usize = 1 << 20;
/// The deepest nesting of tables in replies, JSON and unpacked MessagePack. Their conversions are recursive.
pub const DEPTH_MAX: usize = 200;
/// The arguments and results of one call of a library function together. Luau's stack has no more room for a call.
pub const CALL_VALUES_MAX: usize = 1_000_000;
/// The number of stored scripts that came from EVAL and not from SCRIPT LOAD.
pub const EVALUATED_SCRIPTS_MAX: usize = 500;
/// What a stored script or library counts in a quota besides its length.
pub(crate) const CODE_OVERHEAD_BYTES: usize = 1024;
/// The value of `redis.REDIS_VERSION`.
pub const REDIS_VERSION: &str = "8.10.0";
