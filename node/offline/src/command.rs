//! The tools as commands: their arguments, what they print, and the codes they exit with.

use std::io::{IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, Instant};

use clap::{Args, Subcommand};
use millstream_node_archive::ArchiveError;
use millstream_node_archiver::OnProgress;
use millstream_node_world::World;
use parking_lot::Mutex;

use super::archive::{ArchiveTool, run as run_archive};
use super::backup::{BackupArguments, backup as run_backup, describe};
use super::dump::{Dump, Part, dump as run_dump};
use super::error::ToolError;
use super::restore::{RestoreArguments, restore as run_restore};
use super::source::StoreArguments;
use super::verify::{Checked, Report, verify as run_verify};

/// Exit code: everything was checked and nothing is damaged.
const EXIT_OK: u8 = 0;
/// Exit code: something is damaged.
const EXIT_DAMAGED: u8 = 1;
/// Exit code: something could not be checked, or the tool has failed.
const EXIT_FAILED: u8 = 2;

/// Time between two updates of the progress.
const INTERVAL: Duration = Duration::from_millis(500);

/// A tool for the data directory of a node that does not run.
#[derive(Debug, Subcommand)]
pub enum Tool {
    /// Checks all checksums of a data directory and the consistency of its parts; changes nothing
    ///
    /// Exit code: 0 if nothing is damaged, 1 if something is damaged, 2 if something could not be checked.
    Verify(VerifyArguments),
    /// Prints the content of a data directory: the log, the state, or the identity of its node
    Dump(DumpArguments),
    /// Makes a backup from a data directory, with all writes that its node has received; changes nothing
    ///
    /// It needs neither a majority nor a password. Exit code: 0 if the backup is complete, 1 if the directory is damaged,
    /// 2 for other errors.
    Backup(BackupArguments),
    /// Creates the data directory of the first node of a new cluster from a backup or an archive
    ///
    /// The directory must be absent or empty. Start other nodes with --join, add them with `millstream cluster add`, and
    /// give them votes with `millstream cluster promote`. The offloaded entries of a backup go to --archive, or else to the disk.
    Restore(RestoreArguments),
    /// Examines an archive or a backup file, without a running cluster
    #[command(subcommand)]
    Archive(ArchiveTool),
}

#[derive(Debug, Args)]
pub struct VerifyArguments {
    /// Directory for a temporary copy of the state, which is read instead of the original [default: the system's
    /// temporary directory]
    #[arg(long)]
    pub scratch: Option<PathBuf>,
    /// Print the result as JSON
    #[arg(long)]
    pub json: bool,
}

#[derive(Debug, Args)]
pub struct DumpArguments {
    /// Directory for a temporary copy of the state, which is read instead of the original [default: the system's
    /// temporary directory]
    #[arg(long)]
    pub scratch: Option<PathBuf>,
    /// What to print
    #[arg(value_enum, default_value = "log")]
    pub part: Part,
    /// Start at this log index
    #[arg(long, default_value_t = 0)]
    pub from: u64,
    /// Maximum number of log records or rows [default: all]
    #[arg(long)]
    pub limit: Option<u64>,
    /// Print one JSON object per line
    #[arg(long)]
    pub json: bool,
}

/// Runs a tool: prints to stdout and stderr, and returns the exit code.
pub fn run(world: &World, data_dir: &Path, store: &StoreArguments, tool: Tool) -> ExitCode {
    let code = match tool {
        Tool::Verify(arguments) => verify(world, data_dir, &arguments),
        Tool::Dump(arguments) => dump(world, data_dir, &arguments),
        Tool::Backup(arguments) => backup(world, data_dir, store, &arguments),
        Tool::Restore(arguments) => restore(world, data_dir, store, arguments),
        Tool::Archive(tool) => archive(world, store, tool),
    };
    ExitCode::from(code)
}

fn verify(world: &World, data_dir: &Path, arguments: &VerifyArguments) -> u8 {
    let VerifyArguments { scratch, json } = arguments;
    let mut progress = Progress::new();
    let verified = run_verify(world, data_dir, scratch.as_deref(), &mut |what, done| progress.show(what, done));
    progress.end();
    match verified {
        Ok(report) => {
            let text = if *json { json_of(&report) } else { text_of(&report) };
            // The reader may have closed the pipe.
            let _ = writeln!(std::io::stdout(), "{text}");
            exit_code(&report)
        }
        Err(error) => failed(&error),
    }
}

fn dump(world: &World, data_dir: &Path, arguments: &DumpArguments) -> u8 {
    let DumpArguments { scratch, part, from, limit, json } = arguments;
    let what = Dump { part: *part, from: *from, limit: limit.unwrap_or(u64::MAX), json: *json };
    let mut progress = Progress::new();
    let mut out = std::io::BufWriter::new(std::io::stdout().lock());
    let mut is_empty = true;
    let dumped = run_dump(
        world,
        data_dir,
        scratch.as_deref(),
        what,
        &mut |what, done| progress.show(what, done),
        // Ends when the reader has closed the pipe.
        &mut |line| {
            is_empty = false;
            writeln!(out, "{line}").is_ok()
        },
    );
    let _ = out.flush();
    progress.end();
    if dumped.is_ok() && is_empty && *part == Part::Store && 0 < what.limit {
        let _ = writeln!(std::io::stderr(), "the store has no checkpoint yet; `dump log` shows the data of this node");
    }
    match dumped {
        Ok(()) => EXIT_OK,
        Err(error) => failed(&error),
    }
}

fn backup(world: &World, data_dir: &Path, store: &StoreArguments, arguments: &BackupArguments) -> u8 {
    let archive = match store.options() {
        Ok(archive) => archive,
        Err(problem) => return failed(&ToolError::Offloaded(ArchiveError::Invalid(problem))),
    };
    let mut progress = Progress::new();
    let written =
        block_on(run_backup(world, data_dir, arguments, &archive, &mut |what, done| progress.show(what, done)));
    progress.end();
    match written.map_err(ToolError::io("cannot start")).flatten() {
        Ok(replayed) => {
            // The reader may have closed the pipe.
            let _ = writeln!(std::io::stdout(), "{}", describe(&arguments.file, &replayed));
            EXIT_OK
        }
        Err(error) => failed(&error),
    }
}

fn restore(world: &World, data_dir: &Path, store: &StoreArguments, arguments: RestoreArguments) -> u8 {
    match with_progress(|on_progress| run_restore(world, data_dir, arguments, store, on_progress)) {
        Ok(message) => {
            let _ = writeln!(std::io::stdout(), "{message}");
            EXIT_OK
        }
        Err(message) => {
            let _ = writeln!(std::io::stderr(), "millstream-node: {message}");
            EXIT_FAILED
        }
    }
}

fn archive(world: &World, store: &StoreArguments, tool: ArchiveTool) -> u8 {
    match with_progress(|on_progress| run_archive(world, tool, store, on_progress)) {
        Ok((output, is_fine)) => {
            // The reader may have closed the pipe.
            let _ = writeln!(std::io::stdout(), "{output}");
            if is_fine { EXIT_OK } else { EXIT_DAMAGED }
        }
        Err(error) => {
            let _ = writeln!(std::io::stderr(), "millstream-node: {error}");
            if let ArchiveError::Damaged(_) = error { EXIT_DAMAGED } else { EXIT_FAILED }
        }
    }
}

/// Runs a future, and shows what it reports.
fn with_progress<T, E: From<ArchiveError>, F: Future<Output = Result<T, E>>>(
    work: impl FnOnce(OnProgress) -> F,
) -> Result<T, E> {
    let progress = Arc::new(Mutex::new(Progress::new()));
    let shown = progress.clone();
    let result = block_on(work(Arc::new(move |text| shown.lock().show_text(format_args!("{text}")))));
    progress.lock().end();
    result.map_err(ArchiveError::from)?
}

/// Runs a future. Fails if no runtime can be created.
fn block_on<T>(work: impl Future<Output = T>) -> std::io::Result<T> {
    Ok(tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(work))
}

fn failed(error: &ToolError) -> u8 {
    let _ = writeln!(std::io::stderr(), "millstream-node: {error}");
    match error {
        ToolError::Damaged(_) => EXIT_DAMAGED,
        _ => EXIT_FAILED,
    }
}

fn exit_code(report: &Report) -> u8 {
    match (report.is_damaged(), report.fine) {
        (true, _) => EXIT_DAMAGED,
        (false, true) => EXIT_OK,
        (false, false) => EXIT_FAILED,
    }
}

fn json_of(report: &Report) -> String {
    serde_json::to_string_pretty(report).unwrap_or_else(|error| error.to_string())
}

fn text_of(report: &Report) -> String {
    let mut lines: Vec<String> = report.parts.iter().flat_map(lines_of).collect();
    let (damaged, unchecked) = report
        .parts
        .iter()
        .fold((0, 0), |(damaged, unchecked), part| (damaged + part.damage.len(), unchecked + part.unchecked.len()));
    lines.push(match (damaged, unchecked) {
        (0, 0) => format!("{}: no damage found", report.data_dir),
        (0, _) => format!("{}: no damage found, but not everything could be checked", report.data_dir),
        (_, _) => format!("{}: damaged; keep this directory until the node runs again", report.data_dir),
    });
    lines.join("\n")
}

fn lines_of(part: &Checked) -> Vec<String> {
    let verdict = match (part.damage.is_empty(), part.unchecked.is_empty()) {
        (false, _) => "DAMAGED",
        (true, false) => "not checked",
        (true, true) => "ok",
    };
    let counts: Vec<String> = part.counts.iter().map(|(what, number)| format!("{what} {number}")).collect();
    let mut lines = vec![format!("{:<11}{verdict:<12}{}", part.part, counts.join(", ")).trim_end().to_owned()];
    let also = |lines: &mut Vec<String>, mark: &str, texts: &[String]| {
        lines.extend(texts.iter().map(|text| format!("           {mark}{text}")));
    };
    also(&mut lines, "", &part.notes);
    also(&mut lines, "damage: ", &part.damage);
    also(&mut lines, "not checked: ", &part.unchecked);
    lines
}

/// Prints the progress to stderr. On a terminal it updates one line.
struct Progress {
    last: Option<Instant>,
    on_terminal: bool,
    shown: bool,
}

impl Progress {
    fn new() -> Self {
        Self { last: None, on_terminal: std::io::stderr().is_terminal(), shown: false }
    }

    fn show(&mut self, what: &str, done: u64) {
        self.show_text(format_args!("{what}: {done}"));
    }

    fn show_text(&mut self, text: std::fmt::Arguments<'_>) {
        let interval = if self.on_terminal { INTERVAL } else { 10 * INTERVAL };
        // The first update comes after one interval, so small directories get none.
        let since = *self.last.get_or_insert_with(Instant::now);
        if since.elapsed() < interval {
            return;
        }
        self.last = Some(Instant::now());
        if self.on_terminal {
            let _ = write!(std::io::stderr(), "\r{text}\x1b[K");
            self.shown = true;
        } else {
            let _ = writeln!(std::io::stderr(), "{text}");
        }
    }

    fn end(&mut self) {
        if self.shown {
            let _ = write!(std::io::stderr(), "\r\x1b[K");
        }
    }
}
