//! `--where`: selects entries by their fields. The program compares them, so it reads every entry of the range.

use clap::Args;
use millstream_client::Entry;

use crate::parse;

#[derive(Args)]
pub(crate) struct Filter {
    /// Only entries that have a field with exactly this value; if repeated, all must match
    #[arg(long = "where", value_name = "FIELD=VALUE", value_parser = parse::field)]
    conditions: Vec<(String, String)>,
}

impl Filter {
    pub(crate) fn is_given(&self) -> bool {
        !self.conditions.is_empty()
    }

    /// Whether the entry meets all conditions. Of several fields with the same name, any may match.
    pub(crate) fn matches(&self, entry: &Entry) -> bool {
        self.conditions.iter().all(|(name, value)| {
            entry.fields.iter().any(|field| field.0 == name.as_bytes() && field.1 == value.as_bytes())
        })
    }
}

#[cfg(test)]
mod tests {
    use millstream_client::EntryId;

    use super::*;

    #[test]
    fn all_conditions_must_match_whole_values() {
        let fields = [("tag", "a"), ("tag", "b=c"), ("note", "")].map(|(name, value)| (name.into(), value.into()));
        let entry = Entry { id: EntryId::MIN, fields: fields.to_vec() };
        let matches = |conditions: &[&str]| {
            let conditions = conditions.iter().map(|text| parse::field(text).expect("valid")).collect();
            Filter { conditions }.matches(&entry)
        };
        assert!(matches(&[]) && matches(&["tag=a", "tag=b=c", "note="]));
        assert!(!matches(&["tag=a", "note=x"]) && !matches(&["tag=b"]) && !matches(&["tag=A"]) && !matches(&["x="]));
    }
}
