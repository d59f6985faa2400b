//! Errors of a migration, by what the caller does about them.

/// Why a migration, or the work on one key, has failed.
///
/// Messages are safe to print: text from a server has been escaped, and no message contains a password.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// A connection has failed, or the server cannot answer at present. The outcome of a write is unknown. Retried.
    #[error("{0}")]
    Unavailable(String),
    /// A key has changed between two commands. The key is read again.
    #[error("{0}")]
    Changed(String),
    /// The server has refused a command, or its reply cannot be used. Other keys continue.
    #[error("{0}")]
    Rejected(String),
    /// The key exceeds a limit of the target. Other keys continue.
    #[error("{0}")]
    Limit(String),
    /// Ends the migration: a server refuses all further work.
    #[error("{0}")]
    Refused(String),
    /// Ends the migration: a server has been unavailable for too long.
    #[error("{0}")]
    TimedOut(String),
    /// Ends the migration: the options do not fit the servers, or stdout cannot be written.
    #[error("{0}")]
    Usage(String),
}

pub(crate) type Result<T> = std::result::Result<T, Error>;

impl Error {
    /// Classifies an error reply. `server` names its sender.
    pub(crate) fn of_reply(server: &str, reply: &[u8]) -> Self {
        let message = format!("{server}: {}", printable(reply));
        match reply.split(|byte| *byte == b' ').next().unwrap_or_default() {
            b"CLUSTERDOWN" | b"TRYAGAIN" | b"LOADING" | b"UNKNOWN" | b"MASTERDOWN" | b"READONLY" | b"BUSY"
            | b"NOREPLICAS" | b"MOVED" | b"ASK" => Error::Unavailable(message),
            b"WRONGTYPE" | b"NOGROUP" | b"BUSYGROUP" => Error::Changed(message),
            b"NOAUTH" | b"WRONGPASS" | b"OOM" | b"MISCONF" | b"DENIED" => Error::Refused(message),
            // Waiting would not help: no worker reads the target yet.
            code if code == b"FULL" || reply.starts_with(b"EXECABORT Transaction discarded because of: FULL ") => {
                Error::Rejected(format!(
                    "{message}. Remove the capacity with `millstream capacity STREAM --off`, and repeat the migration"
                ))
            }
            _ if reply == b"ERR no such key" => Error::Changed(message),
            _ => Error::Rejected(message),
        }
    }

    pub(crate) fn malformed() -> Self {
        Error::Rejected("a reply has an unexpected form".to_owned())
    }
}

/// A sentence of a server, with its control characters escaped.
pub(crate) fn printable(text: &[u8]) -> String {
    let mut escaped = String::new();
    for character in String::from_utf8_lossy(text).chars() {
        match character {
            '\'' | '"' => escaped.push(character),
            _ => escaped.extend(character.escape_debug()),
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_replies_are_classified_and_escaped() {
        let of = |reply: &str| Error::of_reply("target", reply.as_bytes());
        assert!(matches!(of("UNKNOWN the leader did not answer"), Error::Unavailable(_)));
        assert!(matches!(of("ERR no such key"), Error::Changed(_)));
        assert!(matches!(of("OOM command not allowed"), Error::Refused(_)));
        assert!(matches!(of("FULL stream"), Error::Rejected(message) if message.contains("--off")));
        assert_eq!(of("NOPERM key '\x1b[2J'"), Error::Rejected("target: NOPERM key '\\u{1b}[2J'".to_owned()));
    }
}
