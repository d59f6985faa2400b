//! Converts the filter of a policy to the rows of its form, and back.

use millstream_streams::limits::{FILTER_CONDITIONS_MAX, FILTER_VALUES_MAX};
use millstream_streams::{Blob, FieldCondition, FieldTest};

use super::form::{Condition, Control, FILTER_FIELD, FILTER_VALUES};
use crate::failure::Result;
use crate::parameters::Parameters;
use crate::{quoted, text};

/// The rows for new conditions.
const EMPTY_ROWS: usize = 2;

pub(super) fn control(filter: &[FieldCondition]) -> Control {
    let mut rows: Vec<_> = filter.iter().map(row_of).collect();
    rows.resize(rows.len() + EMPTY_ROWS, Condition::empty());
    Control::Conditions(rows)
}

fn row_of(FieldCondition { field, test }: &FieldCondition) -> Condition {
    let (test, values) = match test {
        FieldTest::OneOf(values) => ("one-of", values.iter().map(|value| quoted::show(value)).collect()),
        FieldTest::Prefix(prefix) => ("prefix", vec![quoted::show(prefix)]),
        FieldTest::Exists => ("exists", Vec::new()),
    };
    Condition { field: quoted::show(field), test: test.to_owned(), values: values.join("\n") }
}

pub(super) fn parse(form: &Parameters) -> Result<Option<Vec<FieldCondition>>> {
    let mut conditions = Vec::new();
    for (number, row) in Condition::all(form).enumerate().filter(|(_, row)| !row.is_empty()) {
        if conditions.len() as u64 == FILTER_CONDITIONS_MAX {
            let problem = format!("a filter can have at most {FILTER_CONDITIONS_MAX} conditions");
            return Err(FILTER_FIELD.in_row(number).invalid(&problem));
        }
        conditions.push(condition(number, &row)?);
    }
    Ok((!conditions.is_empty()).then_some(conditions))
}

fn condition(number: usize, row: &Condition) -> Result<FieldCondition> {
    let (field_input, values_input) = (FILTER_FIELD.in_row(number), FILTER_VALUES.in_row(number));
    if row.field.is_empty() {
        return Err(field_input.invalid("a condition needs a field. To remove it, empty its values, too"));
    }
    let field = field_input.bytes_of(&row.field)?;
    let lines: Vec<_> = row.values.lines().filter(|line| !line.is_empty()).collect();
    if FILTER_VALUES_MAX < lines.len() as u64 {
        let problem = format!("a condition can have at most {} values", text::number(FILTER_VALUES_MAX));
        return Err(values_input.invalid(&problem));
    }
    let value = |line: &str| values_input.bytes_of(line).map(|bytes| Blob::from(bytes.as_slice()));
    let test = match (row.test.as_str(), lines.as_slice()) {
        ("one-of", [_, ..]) => FieldTest::OneOf(lines.iter().map(|line| value(line)).collect::<Result<_>>()?),
        ("prefix", [line]) => FieldTest::Prefix(value(line)?),
        ("exists", []) => FieldTest::Exists,
        _ => {
            let problem = "the test \"is one of\" needs values, \"starts with\" needs one, and \"exists\" takes none";
            return Err(values_input.invalid(problem));
        }
    };
    Ok(FieldCondition { field, test })
}
