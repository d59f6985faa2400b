//! The parameters of an address, and the fields of a form.

use std::num::IntErrorKind;

use millstream_streams::limits::DATABASES;
use millstream_streams::{ConsumerName, EntryId, GroupName, ScheduleName, StreamName};

use super::failure::{Failure, Result, sentence};
use super::{links, quoted};

/// The rows that can be selected for one action. A page has fewer.
const SELECTED_MAX: usize = 100;

#[derive(Debug, Default)]
pub(super) struct Parameters(pub(super) Vec<(String, String)>);

impl Parameters {
    /// The first value with this name. It is empty if there is none.
    pub(super) fn text(&self, name: &str) -> &str {
        self.all(name).next().unwrap_or_default()
    }

    /// The first value with this name, unless it is empty.
    pub(super) fn get(&self, name: &str) -> Option<&str> {
        Some(self.text(name)).filter(|value| !value.is_empty())
    }

    /// The text of a search box, unless it is empty. A pasted text often has a space at its end, and would find nothing. So such spaces
    /// count only within double quotes, as in the other forms.
    pub(super) fn search(&self, name: &str) -> Option<String> {
        let text = self.text(name).trim();
        if text.is_empty() {
            return None;
        }
        match quoted::parse(text).map(String::from_utf8) {
            Ok(Ok(unquoted)) if !unquoted.is_empty() => Some(unquoted),
            _ => Some(text.to_owned()),
        }
    }

    pub(super) fn all<'p>(&'p self, name: &str) -> impl Iterator<Item = &'p str> {
        self.0.iter().filter(move |(found, _)| found == name).map(|(_, value)| value.as_str())
    }

    pub(super) fn optional_key(&self, name: &str) -> Result<Option<StreamName>> {
        self.get(name).map(|text| StreamName::new(text).map_err(|error| Failure::invalid(sentence(error)))).transpose()
    }

    pub(super) fn stream(&self) -> Result<StreamName> {
        self.optional_key("stream")?.ok_or_else(|| missing("stream"))
    }

    /// The name of a group can be empty, so this differs from a missing parameter.
    pub(super) fn optional_group(&self, name: &str) -> Result<Option<GroupName>> {
        self.all(name)
            .next()
            .map(|text| GroupName::new(text).map_err(|error| Failure::invalid(sentence(error))))
            .transpose()
    }

    /// It is empty if the parameter is missing.
    pub(super) fn schedule(&self, name: &str) -> Result<ScheduleName> {
        ScheduleName::new(self.all(name).next().unwrap_or_default()).map_err(|error| Failure::invalid(sentence(error)))
    }

    pub(super) fn stream_and_group(&self) -> Result<(StreamName, GroupName)> {
        Ok((self.stream()?, self.optional_group("group")?.ok_or_else(|| missing("group"))?))
    }

    pub(super) fn optional_id(&self, name: &str) -> Result<Option<EntryId>> {
        self.get(name).map(parse_id).transpose()
    }

    /// The ids of the selected rows, in ascending order and without repetitions.
    pub(super) fn ids(&self) -> Result<Vec<EntryId>> {
        let mut ids = self.all("id").map(parse_id).collect::<Result<Vec<_>>>()?;
        ids.sort_unstable();
        ids.dedup();
        if SELECTED_MAX < ids.len() {
            return Err(Failure::invalid(format!("Select at most {SELECTED_MAX} rows.")));
        }
        Ok(ids)
    }

    pub(super) fn consumer(&self) -> Result<ConsumerName> {
        let text = self.all("consumer").next().ok_or_else(|| missing("consumer"))?;
        ConsumerName::new(text).map_err(|error| Failure::invalid(sentence(error)))
    }

    pub(super) fn id(&self) -> Result<EntryId> {
        self.optional_id("id")?.ok_or_else(|| missing("id"))
    }

    /// A [`whole_number`]. `label` names it in an error.
    pub(super) fn number(&self, name: &str, label: &str) -> Result<Option<u64>> {
        let parse = |text| whole_number(text).map_err(|problem| Failure::invalid(format!("{label} {problem}.")));
        self.get(name).map(str::trim).filter(|text| !text.is_empty()).map(parse).transpose()
    }

    pub(super) fn database(&self) -> Result<u8> {
        let db = u8::try_from(self.number("db", "The database")?.unwrap_or(0)).ok().filter(|db| *db < DATABASES);
        db.ok_or_else(|| Failure::invalid(format!("The database must be a number below {DATABASES}.")))
    }

    /// The address of `path` with the parameters whose names are in `kept`, followed by `added`.
    pub(super) fn link(&self, path: &str, kept: &[&str], added: &[(&str, &str)]) -> String {
        let kept = kept.iter().flat_map(|name| self.all(name).map(|value| (*name, value)));
        let kept = kept.filter(|(name, value)| matches!(*name, "group" | "consumer") || !value.is_empty());
        links::to(path, &kept.chain(added.iter().copied()).collect::<Vec<_>>())
    }
}

/// It may have commas between its thousands. The error continues a sentence that begins with the name of the number.
pub(super) fn whole_number(text: &str) -> std::result::Result<u64, &'static str> {
    let is_grouped = text.split(',').skip(1).all(|digits| digits.len() == 3);
    match text.replace(',', "").parse::<u64>() {
        Ok(number) if is_grouped => Ok(number),
        Err(error) if *error.kind() == IntErrorKind::PosOverflow => Err("is too large"),
        _ => Err("must be a whole number"),
    }
}

fn parse_id(text: &str) -> Result<EntryId> {
    EntryId::parse_with_seq(text.trim(), 0).map_err(|_| Failure::invalid("An entry id has the form 1798251419880-0."))
}

fn missing(name: &str) -> Failure {
    Failure::invalid(format!("The address lacks the parameter \"{name}\"."))
}
