//! What is wrong with a request, and where.

use std::fmt::Display;

/// Longer names of a client are cut in an error.
const NAME_CHARS_MAX: usize = 100;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Invalid {
    /// Such as `operations[2].append`. Empty for the whole message.
    path: String,
    pub problem: String,
}

impl Invalid {
    pub(crate) fn new(problem: impl Display) -> Self {
        Self { path: String::new(), problem: problem.to_string() }
    }

    /// Without the position, which is one in a text that the client does not have.
    pub(crate) fn of_json(error: serde_json::Error) -> Self {
        let position = format!(" at line {} column {}", error.line(), error.column());
        Self::new(error.to_string().trim_end_matches(&position))
    }

    /// The same problem, as the object with this property sees it.
    pub(crate) fn within(self, name: &str) -> Self {
        let name: String = name.chars().take(NAME_CHARS_MAX).collect();
        let separator = if self.path.is_empty() || self.path.starts_with('[') { "" } else { "." };
        Self { path: format!("{name}{separator}{}", self.path), ..self }
    }

    /// The same problem, as the list with this element sees it.
    pub(crate) fn at(self, index: usize) -> Self {
        self.within(&format!("[{index}]"))
    }

    /// The wrong part of the request.
    pub fn field(&self) -> &str {
        if self.path.is_empty() { "message" } else { &self.path }
    }
}
