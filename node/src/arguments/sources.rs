//! Reads the values of the flags from the command line, the environment and the configuration file.

use std::path::{Path, PathBuf};

use clap::{CommandFactory, FromArgMatches};

use super::Arguments;
use crate::config_file;

impl Arguments {
    /// Reads the command line, the environment and the configuration file. If the command line is not valid, this
    /// prints a message and ends the process.
    pub(crate) fn read() -> Result<Self, String> {
        let command = Self::command();
        let matches = command.clone().get_matches();
        let matches = match matches.get_one::<PathBuf>("config") {
            Some(path) => config_file::apply(command, path)?.get_matches(),
            None => matches,
        };
        let arguments = Self::from_arg_matches(&matches).map_err(|error| config_file::problem_of(&error))?;
        Ok(Self { administrator: std::env::var("MILLSTREAM_ADMIN").ok(), ..arguments })
    }

    /// Reads a configuration file without the command line and the environment.
    pub(crate) fn from_file(path: &Path) -> Result<Self, String> {
        let command = config_file::apply(config_file::without_environment(Self::command()), path)?;
        let arguments = command.try_get_matches_from([""]).and_then(|matches| Self::from_arg_matches(&matches));
        arguments.map_err(|error| format!("{}: {}", path.display(), config_file::problem_of(&error)))
    }
}
