//! The configuration file: TOML whose keys are the names of the flags.
//!
//! Its values replace the defaults of the flags, so that flags and environment variables take precedence.

use std::error::Error as _;
use std::path::{Path, PathBuf};

use clap::builder::Resettable;
use clap::{Arg, ArgAction, Command};
use toml::{Table, Value};

/// A path in a configuration file.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct NamedPath {
    pub(crate) key: String,
    pub(crate) path: PathBuf,
    /// Otherwise it is a directory, which need not exist yet.
    pub(crate) is_file: bool,
}

fn read(path: &Path) -> Result<Table, String> {
    let in_file = |problem: String| format!("{}: {problem}", path.display());
    let content = std::fs::read(path).map_err(|error| in_file(error.to_string()))?;
    let text = millstream_text::encoding::decode(&content).map_err(|error| in_file(error.to_string()))?;
    text.parse().map_err(|error: toml::de::Error| in_file(error.to_string()))
}

/// Returns the command with the values of the file as defaults.
pub(crate) fn apply(command: Command, path: &Path) -> Result<Command, String> {
    let applied = read(path)?.iter().try_fold(command, |command, (key, value)| set(command, key, value));
    applied.map_err(|problem| format!("{}: {problem}", path.display()))
}

/// The files and directories that the file names. The name of a flag's value in the help text says whether it is one.
pub(crate) fn paths(command: &Command, path: &Path) -> Result<Vec<NamedPath>, String> {
    let named = |(key, value): (&String, &Value)| {
        let text = value.as_str().filter(|text| !text.is_empty())?;
        let arg = command.get_arguments().find(|arg| arg.get_long() == Some(key.as_str()))?;
        let (path, is_file) = match arg.get_value_names()?.first()?.as_str() {
            "FILE" => (text.into(), true),
            "LOCATION" if text.contains("://") => (millstream_objects::credentials_file_in(text)?, true),
            "LOCATION" | "DATA_DIR" => (text.into(), false),
            _ => return None,
        };
        Some(NamedPath { key: key.clone(), path, is_file })
    };
    Ok(read(path)?.iter().filter_map(named).collect())
}

/// Returns `command` with its environment variables disabled.
pub(crate) fn without_environment(command: Command) -> Command {
    command.mut_args(|arg| arg.env(Resettable::Reset))
}

fn set(command: Command, key: &str, value: &Value) -> Result<Command, String> {
    let named = |name: &str| command.get_arguments().find(|arg| arg.get_long() == Some(name) && name != "config");
    let Some(arg) = named(key) else {
        let similar = key.replace('_', "-");
        let hint = named(&similar).map_or_else(String::new, |_| format!("; the key is {similar}"));
        return Err(format!("unknown key {key}{hint}"));
    };
    let text = text_of(arg, value).map_err(|problem| format!("{key}: {problem}"))?;
    if !is_switch(arg) {
        let parsed =
            without_environment(command.clone()).try_get_matches_from([String::new(), format!("--{key}={text}")]);
        parsed.map_err(|error| format!("{key}: {}", problem_of(&error)))?;
    }
    let id = arg.get_id().clone();
    Ok(command.mut_arg(id, |arg| arg.default_value(text)))
}

fn is_switch(arg: &Arg) -> bool {
    matches!(arg.get_action(), ArgAction::SetTrue)
}

/// The value as it would follow the flag.
fn text_of(arg: &Arg, value: &Value) -> Result<String, String> {
    match value {
        Value::Boolean(value) if is_switch(arg) => Ok(value.to_string()),
        _ if is_switch(arg) => Err("expected true or false".to_owned()),
        Value::String(text) => Ok(text.clone()),
        Value::Integer(number) => Ok(number.to_string()),
        Value::Array(items) if arg.get_value_delimiter().is_some() && !items.is_empty() => {
            Ok(items.iter().map(|item| text_of(arg, item)).collect::<Result<Vec<_>, _>>()?.join(","))
        }
        // Members with their addresses.
        Value::Table(table) => {
            let pairs = table.iter().map(|(key, value)| Ok(format!("{key}={}", text_of(arg, value)?)));
            Ok(pairs.collect::<Result<Vec<_>, String>>()?.join(","))
        }
        _ => Err("expected a string or a whole number".to_owned()),
    }
}

/// What is wrong with a value, without the name of the flag.
pub(crate) fn problem_of(error: &clap::Error) -> String {
    let whole = error.to_string();
    let first = whole.lines().next().unwrap_or_default().trim_start_matches("error: ").to_owned();
    error.source().map_or(first, ToString::to_string)
}
