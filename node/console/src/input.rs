//! One input of a form. It shows its value, reads it back, and says what is wrong with it in the words and units of the form.

use millstream_streams::limits::NAME_BYTES_MAX;
use millstream_streams::{EntryId, NameError, Refusal};

use super::failure::{self, Failure, Result};
use super::parameters::{Parameters, whole_number};
use super::retention::exact_size;
use super::{position, quoted, text};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Count,
    Percent,
    /// The number is in milliseconds.
    Duration,
    /// The number is in bytes.
    Size,
    Text,
    /// The name of a field in a setting, which has at most [`NAME_BYTES_MAX`] bytes.
    Field,
    Stream,
    Group,
}

#[derive(Clone, Copy)]
pub(super) struct Input {
    /// The name under which a browser sends it.
    pub(super) name: &'static str,
    pub(super) label: &'static str,
    kind: Kind,
    /// What a sentence calls it, if not "the" and its label.
    subject: Option<&'static str>,
    /// Its name in a [`Refusal`].
    setting: Option<&'static str>,
    /// Which of the inputs with this name it is, from 0.
    row: usize,
}

impl Input {
    pub(super) const fn new(name: &'static str, label: &'static str, kind: Kind) -> Self {
        Self { name, label, kind, subject: None, setting: None, row: 0 }
    }

    pub(super) const fn called(self, subject: &'static str) -> Self {
        Self { subject: Some(subject), ..self }
    }

    pub(super) const fn sets(self, setting: &'static str) -> Self {
        Self { setting: Some(setting), ..self }
    }

    pub(super) fn in_row(self, row: usize) -> Self {
        Self { row, ..self }
    }

    pub(super) fn subject(&self) -> String {
        self.subject.map_or_else(|| format!("the {}", self.label.to_lowercase()), str::to_owned)
    }

    /// The text that [`Self::number`] reads as exactly this number.
    pub(super) fn show(&self, number: u64) -> String {
        match self.kind {
            Kind::Duration => position::exact_duration(number),
            Kind::Size => exact_size(number),
            _ => number.to_string(),
        }
    }

    /// A limit with its unit, for a sentence.
    pub(super) fn amount(&self, number: u64) -> String {
        match self.kind {
            Kind::Count => text::number(number),
            Kind::Percent => format!("{number} %"),
            Kind::Duration | Kind::Size => self.show(number),
            Kind::Text | Kind::Field | Kind::Stream | Kind::Group => text::counted(number, "byte", "bytes"),
        }
    }

    /// The text without the spaces around it, where those cannot have a meaning; `None` if it is empty.
    pub(super) fn trimmed<'p>(&self, form: &'p Parameters) -> Option<&'p str> {
        Some(form.text(self.name).trim()).filter(|text| !text.is_empty())
    }

    pub(super) fn number(&self, form: &Parameters) -> Result<Option<u64>> {
        let Some(text) = self.trimmed(form) else { return Ok(None) };
        let whole = |text| whole_number(text).map_err(|problem| self.invalid(problem));
        let number = match self.kind {
            // The page of the schedules shows an interval as "every 15m".
            Kind::Duration => position::duration_ms(text.strip_prefix("every ").unwrap_or(text))
                .map_err(|problem| self.invalid(problem)),
            Kind::Size => {
                millstream_text::size::parse(text).map_err(|_| self.invalid("must be a size such as 1GiB or 500MB"))
            }
            Kind::Percent => whole(text.strip_suffix('%').unwrap_or(text).trim_end()),
            _ => whole(text),
        };
        number.map(Some)
    }

    /// The first id at the place that the input names.
    pub(super) fn place(&self, form: &Parameters, now_ms: u64) -> Result<Option<EntryId>> {
        let id = self.trimmed(form).map(|text| position::first_id(text, now_ms));
        id.transpose().map_err(|failure| self.mark(failure))
    }

    pub(super) fn bytes(&self, form: &Parameters) -> Result<Option<Vec<u8>>> {
        form.get(self.name).map(|text| self.bytes_of(text)).transpose()
    }

    pub(super) fn bytes_of(&self, text: &str) -> Result<Vec<u8>> {
        let bytes = quoted::parse(text).map_err(|problem| self.invalid(problem))?;
        match self.kind {
            Kind::Field if bytes.is_empty() => Err(self.invalid("must not be empty")),
            Kind::Field if NAME_BYTES_MAX < bytes.len() => Err(self.exceeds(NAME_BYTES_MAX as u64)),
            _ => Ok(bytes),
        }
    }

    /// The name of a key, a group or a schedule, which `new` takes in its text form.
    pub(super) fn text_form<T>(
        &self,
        form: &Parameters,
        new: impl FnOnce(String) -> std::result::Result<T, NameError>,
    ) -> Result<Option<T>> {
        let Some(bytes) = self.bytes(form)? else { return Ok(None) };
        let text = String::from_utf8(bytes)
            .map_err(|_| self.invalid("must be text; write other bytes as in millstream://0/a%FF"))?;
        new(text).map(Some).map_err(|error| self.invalid_name(error))
    }

    pub(super) fn invalid_name(&self, error: NameError) -> Failure {
        match error {
            NameError::Empty => self.invalid("must not be empty"),
            NameError::TooLong { max, .. } => self.exceeds(max as u64),
        }
    }

    /// `problem` continues a sentence that begins with the subject, or is a sentence of its own.
    pub(super) fn invalid(&self, problem: &str) -> Failure {
        self.mark(Failure::invalid(failure::about(&self.subject(), problem)))
    }

    /// Makes the form show the failure at this input.
    pub(super) fn mark(&self, failure: Failure) -> Failure {
        Failure { input: Some((self.name, self.row)), ..failure }
    }

    fn exceeds(&self, limit: u64) -> Failure {
        let is_number = matches!(self.kind, Kind::Count | Kind::Percent | Kind::Duration | Kind::Size);
        self.invalid(&format!("can {} at most {}", if is_number { "be" } else { "have" }, self.amount(limit)))
    }

    /// Returns `None` unless the refusal is about this input.
    pub(super) fn explain(&self, refusal: &Refusal) -> Option<Failure> {
        let is_own = |field: &str| self.setting == Some(field);
        Some(match refusal {
            Refusal::LimitExceeded { field, limit } if is_own(field) => self.exceeds(*limit),
            Refusal::InvalidArgument { field, problem } if is_own(field) => {
                match problem.strip_prefix("must be at least ").and_then(|least| least.parse().ok()) {
                    Some(least) => self.invalid(&format!("must be at least {}", self.amount(least))),
                    None => self.invalid(problem),
                }
            }
            Refusal::WrongType { found } if self.kind == Kind::Stream => {
                self.invalid(&format!("needs another name, because this one belongs to a {}", found.name()))
            }
            Refusal::GroupNotFound { .. } if self.kind == Kind::Group => self.invalid("the stream has no such group"),
            _ => return None,
        })
    }
}
