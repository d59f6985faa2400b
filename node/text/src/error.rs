//! The errors of all parsers.

/// The length of the longest text that is parsed, in bytes.
pub const TEXT_BYTES_MAX: usize = 256;

/// Why a text is not a duration, a size or a point in time.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    #[error("the value is empty")]
    Empty,
    #[error("the value is longer than {TEXT_BYTES_MAX} bytes")]
    TooLong,
    /// The text has none of the accepted forms.
    #[error("the value has an unknown format")]
    Syntax,
    #[error("the number has no unit")]
    MissingUnit,
    #[error("the value is negative")]
    Negative,
    #[error("the value is too large")]
    Overflow,
    /// The value is not a multiple of the smallest unit that the caller can use, which is named in the plural.
    #[error("the value is not a whole number of {0}")]
    NotWhole(&'static str),
    #[error("months and years have no fixed length")]
    CalendarUnit,
    /// The text begins like a date, but is none. The field says why.
    #[error("{0}")]
    Date(String),
    #[error("the time zone in TZ is unknown: correct it, or add Z or an offset to the time")]
    UnknownLocalZone,
}

impl Error {
    /// A message for the user: "expected", the `forms` that the caller accepts, and the reason if it says more.
    pub fn expected(&self, forms: &str) -> String {
        match self {
            Self::Syntax => format!("expected {forms}"),
            Self::UnknownLocalZone => self.to_string(),
            _ => format!("expected {forms}: {self}"),
        }
    }
}

/// Returns the text without surrounding spaces, unless it is empty or too long.
pub(crate) fn trimmed(text: &str) -> Result<&str, Error> {
    match text.trim() {
        _ if TEXT_BYTES_MAX < text.len() => Err(Error::TooLong),
        "" => Err(Error::Empty),
        text => Ok(text),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_names_the_forms_and_the_reason() {
        assert_eq!(Error::Syntax.expected("a size"), "expected a size");
        assert_eq!(Error::Negative.expected("a size"), "expected a size: the value is negative");
    }
}
