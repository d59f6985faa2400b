//! Output: text for people, JSON lines for programs.

use std::collections::BTreeSet;
use std::fmt;
use std::io::{self, BufWriter, IsTerminal, Stdout, Write};

use millstream_client::{DeliveredEntry, Entry, EntryId, Redelivery, Removal};
use millstream_text::escape::{self, bytes_as_json, bytes_as_text};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::sync::oneshot;

use crate::table::Table;

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Format {
    /// Lines and tables
    Text,
    /// One JSON object per line
    Json,
}

/// Writes a line to stderr. Unlike `eprintln!`, it does not panic if stderr is closed.
pub(crate) fn say(message: impl fmt::Display) {
    let _ = writeln!(io::stderr(), "{}", escape::lines(&message.to_string()));
}

/// Writes a warning to stderr, unless it was written before: the lines of a batch often repeat an argument.
pub(crate) fn warn(message: impl fmt::Display) {
    static WRITTEN: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    let line = format!("millstream: warning: {message}");
    if WRITTEN.lock().insert(line.clone()) {
        say(line);
    }
}

/// Returns when stdout is a pipe or a socket whose reader has closed it.
pub(crate) async fn reader_gone() {
    let (sender, receiver) = oneshot::channel::<()>();
    // The thread ends with the process.
    std::thread::spawn(move || {
        // Linux reports errors and hang-ups anyway, but macOS watches nothing without an event.
        let mut stdout = libc::pollfd { fd: libc::STDOUT_FILENO, events: libc::POLLHUP, revents: 0 };
        loop {
            // SAFETY: the pointer is to one pollfd, which outlives the call.
            let ready = unsafe { libc::poll(&raw mut stdout, 1, -1) };
            if 0 < ready && stdout.revents & (libc::POLLHUP | libc::POLLERR) != 0 {
                let _ = sender.send(());
                return;
            }
            // macOS cannot watch a terminal or /dev/null, and reports that as an event.
            if 0 < ready || io::Error::last_os_error().kind() != io::ErrorKind::Interrupted {
                return std::mem::forget(sender);
            }
        }
    });
    let _ = receiver.await;
}

/// The stream of an entry, for verbs that read several streams.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Source<'a> {
    /// Always part of JSON output.
    pub(crate) stream: &'a str,
    /// Several streams were requested, so text output names the stream.
    pub(crate) one_of_several: bool,
}

impl Source<'_> {
    /// The text before an entry.
    fn prefix(source: Option<Self>) -> String {
        let named = source.filter(|source| source.one_of_several);
        named.map(|source| format!("{} ", escape::line(source.stream))).unwrap_or_default()
    }

    /// Inserts the stream as the first member of an object.
    fn insert_into(source: Option<Self>, json: &mut Value) {
        if let (Some(source), Value::Object(object)) = (source, json) {
            object.shift_insert(0, "stream".to_owned(), source.stream.into());
        }
    }
}

/// Writes to stdout. It returns errors, including a closed pipe: Rust ignores SIGPIPE, and `println!` would panic.
pub(crate) struct Output {
    format: Format,
    is_terminal: bool,
    out: BufWriter<Stdout>,
    /// Collects the JSON values while `part` runs.
    part: Option<Vec<Value>>,
}

impl Output {
    pub(crate) fn new(format: Option<Format>) -> Self {
        let stdout = io::stdout();
        let is_terminal = stdout.is_terminal();
        let format = format.unwrap_or(if is_terminal { Format::Text } else { Format::Json });
        Self { format, is_terminal, out: BufWriter::new(stdout), part: None }
    }

    /// Prints a result that consists of the results printed by `print`: in JSON as the array `result` of `json`, in
    /// text below `heading`.
    pub(crate) fn part<E: From<io::Error>>(
        &mut self,
        heading: &str,
        mut json: Value,
        print: impl FnOnce(&mut Self) -> Result<(), E>,
    ) -> Result<(), E> {
        if self.format == Format::Text {
            writeln!(self.out, "{heading}")?;
            return print(self);
        }
        self.part = Some(Vec::new());
        let outcome = print(self);
        json["result"] = self.part.take().unwrap_or_default().into();
        outcome?;
        Ok(self.json(json)?)
    }

    pub(crate) fn format(&self) -> Format {
        self.format
    }

    /// Prints text, whatever the format. It may have several lines, so names in it must have passed [`escape::line`].
    pub(crate) fn text(&mut self, text: &str) -> io::Result<()> {
        writeln!(self.out, "{}", escape::lines(text))
    }

    /// Prints a line of JSON, whatever the format.
    pub(crate) fn json(&mut self, json: Value) -> io::Result<()> {
        match &mut self.part {
            Some(part) => part.push(json),
            None if self.is_terminal => writeln!(self.out, "{}", escape::json(&json.to_string()))?,
            None => writeln!(self.out, "{json}")?,
        }
        Ok(())
    }

    pub(crate) fn result(&mut self, text: impl AsRef<str>, json: Value) -> io::Result<()> {
        match self.format {
            Format::Text => self.text(text.as_ref()),
            Format::Json => self.json(json),
        }
    }

    /// `source` is absent if the verb has one stream.
    pub(crate) fn entry(&mut self, source: Option<Source<'_>>, entry: &Entry) -> io::Result<()> {
        match self.format {
            Format::Text => {
                writeln!(self.out, "{}{}{}", Source::prefix(source), entry.id, fields_as_text(entry))
            }
            Format::Json => {
                let mut object = entry_as_json(entry);
                Source::insert_into(source, &mut object);
                self.json(object)
            }
        }
    }

    /// Prints an entry as delivered to a consumer.
    pub(crate) fn delivered(&mut self, source: Source<'_>, delivered: &DeliveredEntry) -> io::Result<()> {
        let DeliveredEntry { entry, deleted, redelivery } = delivered;
        let again = redelivery.filter(|redelivery| 0 < redelivery.delivery_count || 0 < redelivery.idle_ms);
        if !deleted && again.is_none() {
            return self.entry(Some(source), entry);
        }
        let mut json = if *deleted { json!({ "id": entry.id.to_string() }) } else { entry_as_json(entry) };
        let mut text = format!("{}{}{}", Source::prefix(Some(source)), entry.id, fields_as_text(entry));
        Source::insert_into(Some(source), &mut json);
        if *deleted {
            json["deleted"] = true.into();
            text.push_str(" (deleted)");
        }
        if let Some(Redelivery { idle_ms, delivery_count }) = again {
            json["redelivery"] = json!({ "idle_ms": idle_ms, "delivery_count": delivery_count });
            text.push_str(&format!(" (delivered {delivery_count} times before, idle {idle_ms} ms)"));
        }
        self.result(text, json)
    }

    /// Reports that there are more results.
    pub(crate) fn more(&mut self) -> io::Result<()> {
        self.more_of(None)
    }

    /// `source` is absent if the results are not those of one stream.
    pub(crate) fn more_of(&mut self, source: Option<Source<'_>>) -> io::Result<()> {
        let mut json = json!({ "more": true });
        Source::insert_into(source, &mut json);
        self.result(format!("{}(more)", Source::prefix(source)), json)
    }

    /// Prints the result for each id.
    pub(crate) fn removals(&mut self, ids: &[EntryId], results: &[Removal], json: Value) -> io::Result<()> {
        let name = |removal: &Removal| match removal {
            Removal::Deleted => "deleted",
            Removal::NotFound => "not found",
            Removal::Referenced => "referenced",
            Removal::Unknown => "unknown",
        };
        let rows = || ids.iter().zip(results).map(|(id, removal)| (id.to_string(), name(removal)));
        let mut object = json;
        object["results"] =
            rows().map(|(id, name)| json!({ "id": id, "result": name.replace(' ', "_") })).collect::<Vec<_>>().into();
        let text: Vec<String> = rows().map(|(id, name)| format!("{id} {name}")).collect();
        self.result(text.join("\n"), object)
    }

    /// Prints rows as a table, or each row as an object whose keys are the header.
    pub(crate) fn table<const N: usize>(&mut self, header: [&str; N], rows: Vec<[Value; N]>) -> io::Result<()> {
        if self.format == Format::Json {
            for row in rows {
                let keys = header.iter().map(|key| (*key).to_owned());
                let object: serde_json::Map<_, _> = keys.zip(row).filter(|(_, value)| !value.is_null()).collect();
                self.json(Value::Object(object))?;
            }
            return Ok(());
        }
        self.text_table(&Table::of_values(header, rows))
    }

    /// Prints a table as text, whatever the format.
    pub(crate) fn text_table(&mut self, table: &Table) -> io::Result<()> {
        table.lines().try_for_each(|line| writeln!(self.out, "{line}"))
    }

    pub(crate) fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}

pub(crate) fn entry_as_json(entry: &Entry) -> Value {
    let fields = entry.fields.iter().map(|(name, value)| json!([bytes_as_json(name), bytes_as_json(value)]));
    json!({ "id": entry.id.to_string(), "fields": fields.collect::<Vec<_>>() })
}

/// ` name=value` for each field.
pub(crate) fn fields_as_text(entry: &Entry) -> String {
    entry.fields.iter().map(|(name, value)| format!(" {}={}", bytes_as_text(name), bytes_as_text(value))).collect()
}
