//! The parts of a form.

use crate::parameters::Parameters;

/// The fields of an entry that the form offers without scripts, and the most that it shows again after an error.
pub(super) const PAIRS_MIN: usize = 3;
const PAIRS_MAX: usize = 1_000;
/// More rows of a filter are ignored when a form is shown again. A policy can have far fewer.
const CONDITIONS_MAX: usize = 100;

/// The tests of a filter's condition, with their labels.
pub(super) const TESTS: [(&str, &str); 3] = [("one-of", "is one of"), ("prefix", "starts with"), ("exists", "exists")];

#[derive(Default)]
pub(super) struct Form {
    pub(super) title: &'static str,
    /// The labels and names of what the action concerns.
    pub(super) subjects: Vec<(&'static str, String)>,
    /// What will happen.
    pub(super) effect: &'static str,
    pub(super) controls: Vec<Control>,
    /// Sentences about the number of entries that the action affects.
    pub(super) impact: Vec<String>,
    /// The same action for the entries that this form does not cover.
    pub(super) later: Option<String>,
    /// The number of affected entries depends on the input, so the form is shown again with that number before the action runs.
    pub(super) needs_review: bool,
    pub(super) button: &'static str,
    /// The action can lose entries.
    pub(super) is_destructive: bool,
    /// The inputs are shown in two columns.
    pub(super) is_wide: bool,
    /// The page to return to.
    pub(super) back: String,
}

pub(super) enum Control {
    Heading(&'static str),
    Text {
        name: &'static str,
        label: &'static str,
        hint: &'static str,
        value: String,
    },
    /// Values with their labels.
    Choice {
        name: &'static str,
        label: &'static str,
        options: &'static [(&'static str, &'static str)],
        value: String,
    },
    Hidden {
        name: &'static str,
        value: String,
    },
    /// The names and values of an entry.
    Pairs(Vec<(String, String)>),
    /// The conditions of a filter.
    Conditions(Vec<Condition>),
}

/// A condition as a form has it.
#[derive(Default, Clone, PartialEq, Eq)]
pub(super) struct Condition {
    pub(super) field: String,
    /// One of [`TESTS`].
    pub(super) test: String,
    /// One in each line.
    pub(super) values: String,
}

impl Condition {
    /// All rows that a user has sent, including empty ones.
    pub(super) fn all(sent: &Parameters) -> impl Iterator<Item = Self> {
        let rows = sent.all("filter-field").zip(sent.all("filter-test")).zip(sent.all("filter-values"));
        // Browsers send every line end of a text area as CRLF.
        rows.map(|((field, test), values)| Self {
            field: field.to_owned(),
            test: test.to_owned(),
            values: values.replace("\r\n", "\n"),
        })
    }
}

impl Form {
    /// Replaces the values by those that the user has sent.
    pub(super) fn filled_from(mut self, sent: &Parameters) -> Self {
        for control in &mut self.controls {
            match control {
                Control::Heading(_) => {}
                Control::Text { name, value, .. }
                | Control::Choice { name, value, .. }
                | Control::Hidden { name, value } => {
                    if let Some(sent) = sent.all(name).next() {
                        sent.clone_into(value);
                    }
                }
                Control::Pairs(pairs) => {
                    let sent = sent.all("name").zip(sent.all("value")).take(PAIRS_MAX);
                    *pairs = sent.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
                    pairs.resize(pairs.len().max(PAIRS_MIN), Default::default());
                }
                Control::Conditions(rows) => {
                    if Condition::all(sent).next().is_some() {
                        *rows = Condition::all(sent).take(CONDITIONS_MAX).collect();
                    }
                }
            }
        }
        self
    }

    /// What a browser would send for this form. A setting that a request leaves out therefore keeps its value.
    pub(super) fn values(&self) -> Parameters {
        let mut values = Vec::new();
        for control in &self.controls {
            match control {
                Control::Heading(_) | Control::Pairs(_) => {}
                Control::Text { name, value, .. }
                | Control::Choice { name, value, .. }
                | Control::Hidden { name, value } => values.push((*name, value)),
                Control::Conditions(rows) => {
                    for Condition { field, test, values: lines } in rows {
                        values.extend([("filter-field", field), ("filter-test", test), ("filter-values", lines)]);
                    }
                }
            }
        }
        Parameters(values.into_iter().map(|(name, value)| (name.to_owned(), value.clone())).collect())
    }
}

pub(super) fn input(name: &'static str, label: &'static str, hint: &'static str, value: Option<String>) -> Control {
    Control::Text { name, label, hint, value: value.unwrap_or_default() }
}

/// The first option is chosen.
pub(super) fn choice(
    name: &'static str,
    label: &'static str,
    options: &'static [(&'static str, &'static str)],
) -> Control {
    let value = options.first().map(|(value, _)| (*value).to_owned()).unwrap_or_default();
    Control::Choice { name, label, options, value }
}

/// Shows whether a value has changed between two requests.
pub(super) fn checksum(value: &impl std::fmt::Debug) -> String {
    format!("{:08x}", crc32c::crc32c(format!("{value:?}").as_bytes()))
}
