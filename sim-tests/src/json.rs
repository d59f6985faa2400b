//! Reports unknown keys in JSON that users have written.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer};

/// For a unit variant of an internally tagged enum, where serde accepts any key despite `deny_unknown_fields`.
pub(crate) fn no_fields<'de, D: Deserializer<'de>>(deserializer: D) -> Result<(), D::Error> {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct NoFields {}
    NoFields::deserialize(deserializer).map(|_| ())
}

/// Parses `text`. An error begins with its line.
pub(crate) fn parse<T: DeserializeOwned>(text: &str) -> Result<T, String> {
    serde_json::from_str(text).map_err(|error| {
        let message = error.to_string();
        let problem = message.rsplit_once(" at line ").map_or(&*message, |(problem, _)| problem);
        // serde reads a tagged enum to its end before it looks at the keys, so the unknown name may be on an earlier line.
        let name = problem.strip_prefix("unknown ").and_then(|rest| rest.split('`').nth(1));
        let line = name.and_then(|name| {
            let quoted = format!("\"{name}\"");
            (1..=error.line()).zip(text.lines()).filter(|(_, line)| line.contains(&quoted)).last()
        });
        format!("line {}: {problem}", line.map_or(error.line(), |(number, _)| number))
    })
}
