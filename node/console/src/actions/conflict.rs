//! Keeps a form from overwriting the settings that somebody has changed since it was opened.
//!
//! The form carries a checksum of each setting as it was shown. So the node remembers nothing, and can still tell the user's changes
//! from the others. No command is conditional on settings, so a change between this check and the commit is not noticed.

use super::form::{Control, Form, checksum};
use crate::failure::{Failure, Result, sentence};

const SEEN: &str = "seen";

/// Adds the checksums to controls that show stored settings.
pub(super) fn watched(mut controls: Vec<Control>) -> Vec<Control> {
    let checksums: Vec<_> = controls.iter().filter_map(checksum_of).collect();
    controls.push(Control::Hidden { name: SEEN, value: checksums.join(",") });
    controls
}

fn checksum_of(control: &Control) -> Option<String> {
    match control {
        Control::Text { input, value, .. } => Some(checksum(&(input.name, value))),
        Control::Choice { name, value, .. } => Some(checksum(&(name, value))),
        Control::Conditions(rows) => Some(checksum(&rows.iter().filter(|row| !row.is_empty()).collect::<Vec<_>>())),
        Control::Heading(_) | Control::Hidden { .. } | Control::Pairs(_) => None,
    }
}

/// Fails if the settings in `stored` are not those with which `sent` was opened. `sent` then gets all that its user has not changed.
pub(super) fn check(stored: &Form, sent: &mut Form) -> Result<()> {
    let values = sent.values();
    let seen = values.text(SEEN);
    if seen == stored.values().text(SEEN) {
        return Ok(());
    }
    let is_changed = |control: &Control| checksum_of(control).is_some_and(|it| !seen.split(',').any(|old| old == it));
    let mut sentences =
        vec!["Somebody has changed these settings since you opened the form, so nothing was saved.".to_owned()];
    for (stored, sent) in stored.controls.iter().zip(&mut sent.controls) {
        if is_changed(stored) {
            sentences.extend(describe(stored));
        }
        if !is_changed(sent) {
            sent.clone_from(stored);
        }
    }
    sentences.push("The form now combines the new settings with your own changes.".to_owned());
    Err(Failure::outdated(sentences.join(" ")))
}

fn describe(control: &Control) -> Option<String> {
    Some(sentence(match control {
        Control::Text { input, value, .. } if value.is_empty() => format!("{} was removed", input.subject()),
        Control::Text { input, value, .. } => format!("{} is now {value}", input.subject()),
        Control::Choice { label, options, value, .. } => {
            let (_, chosen) = options.iter().find(|(option, _)| option == value)?;
            format!("\"{label}\" is now \"{chosen}\"")
        }
        Control::Conditions(_) => "the filter was changed".to_owned(),
        Control::Heading(_) | Control::Hidden { .. } | Control::Pairs(_) => return None,
    }))
}
