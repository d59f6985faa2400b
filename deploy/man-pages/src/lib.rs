//! Completions and man pages, generated from the definition of a program's command line.

use std::io::{self, Write};
use std::path::PathBuf;

use clap::{Command, Subcommand};
use clap_complete::Shell;

/// Verbs that each program has.
#[derive(Debug, Subcommand)]
pub enum Manual {
    /// Prints a script that completes commands and options in a shell
    Completions {
        /// The shell that runs the script
        shell: Shell,
    },
    /// Writes the man pages to a directory, which must exist
    #[command(hide = true)]
    ManPages { directory: PathBuf },
}

impl Manual {
    pub fn run(self, mut command: Command) -> io::Result<()> {
        match self {
            Self::Completions { shell } => {
                let name = command.get_name().to_owned();
                // `generate` panics if it cannot write.
                let mut script = Vec::new();
                clap_complete::generate(shell, &mut command, name, &mut script);
                io::stdout().write_all(&script)
            }
            Self::ManPages { directory } => clap_mangen::generate_to(command, directory),
        }
    }
}
