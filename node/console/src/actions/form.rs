//! The parts of a form.

use crate::failure::{Failure, Result};
use crate::input::{Input, Kind};
use crate::parameters::Parameters;
use crate::quoted;

/// The fields of an entry that the form offers without scripts.
pub(super) const PAIRS_MIN: usize = 3;
/// The fields of an entry, or the conditions of a filter, that a form can send.
const ROWS_MAX: usize = 1_000;

pub(super) const PAIR_NAME: Input = Input::new("name", "Field", Kind::Text).called("the name of the field");
pub(super) const PAIR_VALUE: Input = Input::new("value", "Value", Kind::Text);
pub(super) const FILTER_FIELD: Input = Input::new("filter-field", "Field", Kind::Field);
const FILTER_TEST: &str = "filter-test";
pub(super) const FILTER_VALUES: Input = Input::new("filter-values", "Values", Kind::Text).called("a value");
/// The filter as a whole is marked at its first values.
const FILTER: Input = FILTER_VALUES.called("the whole filter").sets("bytes of policy.filter");

/// The tests of a filter's condition, with their labels.
pub(super) const TESTS: [(&str, &str); 3] = [("one-of", "is one of"), ("prefix", "starts with"), ("exists", "exists")];

#[derive(Default, Clone)]
pub(super) struct Form {
    pub(super) title: &'static str,
    /// The labels and names of what the action concerns.
    pub(super) subjects: Vec<(&'static str, String)>,
    /// What will happen.
    pub(super) effect: &'static str,
    pub(super) controls: Vec<Control>,
    /// Sentences about the number of entries that the action affects, or about what else it changes.
    pub(super) impact: Vec<String>,
    /// The ids of the first of those entries, each with the beginning of its content.
    pub(super) entries: Vec<(String, String)>,
    /// The number of the others.
    pub(super) further_entries: u64,
    /// The same action for the entries that this form does not cover.
    pub(super) later: Option<String>,
    /// The number of affected entries depends on the input, so the form is always shown again with that number before the action runs.
    pub(super) needs_review: bool,
    pub(super) button: &'static str,
    /// The action can lose entries.
    pub(super) is_destructive: bool,
    /// The inputs are shown in two columns.
    pub(super) is_wide: bool,
    /// The page to return to.
    pub(super) back: String,
}

#[derive(Clone)]
pub(super) enum Control {
    Heading(&'static str),
    Text {
        input: Input,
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
#[derive(Debug, Clone)]
pub(super) struct Condition {
    pub(super) field: String,
    /// One of [`TESTS`].
    pub(super) test: String,
    /// One in each line.
    pub(super) values: String,
}

impl Condition {
    /// What a browser sends for a row that the user has not touched.
    pub(super) fn empty() -> Self {
        Self { field: String::new(), test: TESTS[0].0.to_owned(), values: String::new() }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.field.is_empty() && self.values.is_empty()
    }

    /// All rows that a user has sent, including empty ones.
    pub(super) fn all(sent: &Parameters) -> impl Iterator<Item = Self> {
        let rows = sent.all(FILTER_FIELD.name).zip(sent.all(FILTER_TEST)).zip(sent.all(FILTER_VALUES.name));
        rows.map(|((field, test), values)| Self {
            field: field.to_owned(),
            test: test.to_owned(),
            values: lines(values),
        })
    }
}

/// The names and values that a user has sent, including empty ones.
pub(super) fn pairs(sent: &Parameters) -> impl Iterator<Item = (&str, &str)> {
    sent.all(PAIR_NAME.name).zip(sent.all(PAIR_VALUE.name))
}

/// Browsers send every line end of a text area as CRLF.
fn lines(sent: &str) -> String {
    sent.replace("\r\n", "\n")
}

impl Form {
    /// Replaces the values by those that the user has sent. Rows end with an empty one, which the script copies for a further row.
    pub(super) fn filled_from(mut self, sent: &Parameters) -> Result<Self> {
        if ROWS_MAX < pairs(sent).count().max(Condition::all(sent).count()) {
            return Err(Failure::invalid("The form has too many rows. Nothing was changed."));
        }
        for control in &mut self.controls {
            match control {
                Control::Heading(_) => {}
                Control::Text { input: Input { name, .. }, value, .. }
                | Control::Choice { name, value, .. }
                | Control::Hidden { name, value } => {
                    if let Some(sent) = sent.all(name).next() {
                        sent.clone_into(value);
                    }
                }
                Control::Pairs(rows) => {
                    *rows = pairs(sent).map(|(name, value)| (name.to_owned(), lines(value))).collect();
                    let used = rows.iter().rposition(|(name, value)| !name.is_empty() || !value.is_empty());
                    rows.resize(used.map_or(0, |last| last + 2).max(PAIRS_MIN), Default::default());
                }
                Control::Conditions(rows) => {
                    if Condition::all(sent).next().is_some() {
                        *rows = Condition::all(sent).collect();
                    }
                    if rows.last().is_none_or(|last| !last.is_empty()) {
                        rows.push(Condition::empty());
                    }
                }
            }
        }
        Ok(self)
    }

    /// What a browser would send for this form. A setting that a request leaves out therefore keeps its value.
    pub(super) fn values(&self) -> Parameters {
        let mut values = Vec::new();
        for control in &self.controls {
            match control {
                Control::Heading(_) => {}
                Control::Text { input: Input { name, .. }, value, .. }
                | Control::Choice { name, value, .. }
                | Control::Hidden { name, value } => values.push((*name, value)),
                Control::Pairs(rows) => {
                    for (name, value) in rows {
                        values.extend([(PAIR_NAME.name, name), (PAIR_VALUE.name, value)]);
                    }
                }
                Control::Conditions(rows) => {
                    for Condition { field, test, values: lines } in rows {
                        values.extend([(FILTER_FIELD.name, field), (FILTER_TEST, test), (FILTER_VALUES.name, lines)]);
                    }
                }
            }
        }
        Parameters(values.into_iter().map(|(name, value)| (name.to_owned(), value.clone())).collect())
    }

    /// Refuses a choice that the form does not offer.
    pub(super) fn check_choices(&self) -> Result<()> {
        for control in &self.controls {
            if let Control::Choice { label, options, value, .. } = control
                && !options.iter().any(|(option, _)| option == value)
            {
                return Err(Failure::invalid(format!("Choose one of the options of \"{label}\".")));
            }
        }
        Ok(())
    }

    /// Puts a refusal into the words of the input that it concerns, if the form has one.
    pub(super) fn explain(&self, failure: Failure) -> Failure {
        let Some(refusal) = &failure.refusal else { return failure };
        let explained = self.controls.iter().find_map(|control| match control {
            Control::Text { input, .. } => input.explain(refusal),
            Control::Conditions(_) => FILTER.explain(refusal),
            _ => None,
        });
        explained.unwrap_or(failure)
    }
}

pub(super) fn empty_input(input: Input, hint: &'static str) -> Control {
    Control::Text { input, hint, value: String::new() }
}

pub(super) fn number_input(input: Input, hint: &'static str, number: Option<u64>) -> Control {
    Control::Text { input, hint, value: number.map(|number| input.show(number)).unwrap_or_default() }
}

pub(super) fn text_input(input: Input, hint: &'static str, bytes: Option<&[u8]>) -> Control {
    Control::Text { input, hint, value: bytes.map(quoted::show).unwrap_or_default() }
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
