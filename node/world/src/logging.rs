//! Which messages a node logs.

/// The default filter. openraft and sled log a lot, and the node itself logs when a peer is unreachable. `openraft::raft`
/// calls it an error if a call arrives while the node stops.
pub const LOG_FILTER: &str = "info,openraft=error,openraft::raft=off,sled=warn";

/// The filter of log messages, in the syntax of the environment variable `MILLSTREAM_LOG`.
pub trait Logging: Send + Sync + 'static {
    fn filter(&self) -> String;

    /// Replaces the filter, or returns why the new one is not valid.
    fn set_filter(&self, filter: &str) -> Result<(), String>;

    /// The last messages of this process, one in each line, without what clients have sent.
    fn recent(&self) -> String {
        String::new()
    }
}

/// For programs that decide themselves what they log.
pub struct FixedLogging;

impl Logging for FixedLogging {
    fn filter(&self) -> String {
        LOG_FILTER.to_owned()
    }

    fn set_filter(&self, _: &str) -> Result<(), String> {
        Err("this program cannot change its log filter".to_owned())
    }
}

/// The target of audit records. No filter and no limit on repeated messages applies to them.
pub const AUDIT_TARGET: &str = "audit";
