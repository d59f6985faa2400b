//! `history` and `recover`: the way from a mistake back to the data.

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt;

use bytes::Bytes;
use clap::{ArgGroup, Args};
use millstream_client::Client;
use millstream_client::proto::admin::recover_key_request::Before;
use millstream_client::proto::admin::{self as pb};
use millstream_escape as escape;
use millstream_units::time::{self, Zone};
use serde_json::json;

use super::archive::{call, point_json, point_text, window_text};
use crate::clock;
use crate::error::CliError;
use crate::output::{Output, say, warn};

/// Finds in the archive what has deleted or trimmed a stream or another key, and prints the commands that bring it back
#[derive(Args)]
pub(crate) struct History {
    key: OsString,
    /// The Redis database of the key
    #[arg(long, value_name = "N", default_value_t = 0)]
    db: u32,
    /// Where the search begins, such as 14:05, 3d or 2026-12-26. A later time is faster
    #[arg(long, value_name = "TIME", default_value = "1d", value_parser = past)]
    since: u64,
}

/// Copies a stream with its groups, or another key, from the archive into the cluster. It never overwrites a key. The new key has
/// no expiry and no retention
#[derive(Args)]
#[command(group = ArgGroup::new("point").required(true))]
pub(crate) struct Recover {
    key: OsString,
    /// The Redis database of the key
    #[arg(long, value_name = "N", default_value_t = 0)]
    db: u32,
    /// Recover the key as it was just before this time, such as 14:05, 10m or 2026-12-26T14:05:30Z
    #[arg(long, value_name = "TIME", value_parser = past, group = "point")]
    before: Option<u64>,
    /// Recover the key as it was just before the command at this log index, which `history` and the audit log show
    #[arg(long, value_name = "N", group = "point")]
    before_index: Option<u64>,
    /// The name of the new key [default: its own name]
    #[arg(long = "as", value_name = "KEY")]
    target: Option<OsString>,
}

fn past(text: &str) -> Result<u64, String> {
    time::parse_past(text, Zone::Local, clock::start_ms()).map_err(|error| error.to_string())
}

impl History {
    pub(crate) async fn run(self, client: &Client, out: &mut Output) -> Result<(), CliError> {
        let key = Bytes::from(self.key.into_vec());
        let request = pb::GetHistoryRequest { key: key.clone(), database: self.db, since_unix_ms: self.since };
        let history = call(client, request).await?;
        history.problems.iter().for_each(|problem| warn(escape::line(problem)));
        if 0 < history.omitted {
            say(format_args!("{} earlier events are left out", history.omitted));
        }
        if history.events.is_empty() {
            let searched: Vec<_> = history.searched.iter().map(window_text).collect();
            say(format_args!(
                "nothing was removed from this key since {}; searched {}",
                clock::date(self.since),
                searched.join(" and ")
            ));
        }
        for pb::HistoryEvent { at, command, effect, removed, commands, user, address } in history.events {
            let recover = recover_command(&key, self.db, at.unwrap_or_default().log_index, history.exists);
            let mut text = format!("{}: {effect} by {command}, {removed} removed", point_text(at));
            text.extend((1 < commands).then(|| format!(" in {commands} commands from then on")));
            text.extend((!user.is_empty()).then(|| format!(", user {user}")));
            text.extend((!address.is_empty()).then(|| format!(" at {address}")));
            let known = |text: String| Some(text).filter(|text| !text.is_empty());
            let json = json!({
                "at": point_json(at),
                "command": command,
                "effect": effect,
                "removed": removed,
                "commands": commands,
                "user": known(user),
                "address": known(address),
                "recover": recover,
            });
            out.result(format!("{}\n  {recover}", escape::line(&text)), json)?;
        }
        Ok(())
    }
}

/// The command that brings a key back as it was before a log index. `exists`: its name is taken.
fn recover_command(key: &[u8], db: u32, log_index: u64, exists: bool) -> String {
    let mut options = format!("--before-index {log_index}");
    options.extend((db != 0).then(|| format!(" --db {db}")));
    options.extend(exists.then(|| format!(" --as={}", shell_word(&[key, b":recovered"].concat()))));
    match key.starts_with(b"-") {
        true => format!("millstream recover {options} -- {}", shell_word(key)),
        false => format!("millstream recover {} {options}", shell_word(key)),
    }
}

/// A word that a shell reads as these bytes.
fn shell_word(bytes: &[u8]) -> String {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"_-.:/@".contains(&byte);
    match std::str::from_utf8(bytes) {
        Ok(text) if !text.is_empty() && text.bytes().all(is_plain) => text.to_owned(),
        Ok(text) if !text.contains(|c| c == '\'' || c == '\\' || char::is_control(c) || escape::is_unsafe(c)) => {
            format!("'{text}'")
        }
        _ => {
            let escaped =
                |&byte: &u8| if is_plain(byte) { char::from(byte).to_string() } else { format!("\\{byte:03o}") };
            format!("$'{}'", bytes.iter().map(escaped).collect::<String>())
        }
    }
}

impl Recover {
    pub(crate) async fn run(self, client: &Client, out: &mut Output) -> Result<(), CliError> {
        let key = Bytes::from(self.key.into_vec());
        let target = self.target.map_or_else(|| key.clone(), |target| target.into_vec().into());
        let before = self.before.map(Before::BeforeUnixMs).or(self.before_index.map(Before::BeforeLogIndex));
        let request = pb::RecoverKeyRequest { key, database: self.db, target: Some(target.clone()), before };
        let pb::Recovery { from, key_type, length, groups, was_present, notes } = call(client, request).await?;
        let (name, time) = (escape::bytes_as_text(&target), point_text(from));
        let mut text = match was_present {
            true => format!("the {key_type} {name} already has the data of {time}"),
            false => format!("recovered the {key_type} {name} as of {time}; length: {length}, groups: {groups}"),
        };
        text.extend(notes.iter().map(|note| format!("\nnote: {}", escape::line(note))));
        let json = json!({
            "key": escape::bytes_as_json(&target),
            "from": point_json(from),
            "type": key_type,
            "length": length,
            "groups": groups,
            "was_present": was_present,
            "notes": notes,
        });
        Ok(out.result(text, json)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_stays_one_word_of_the_printed_command() {
        assert_eq!(recover_command(b"orders", 0, 7, false), "millstream recover orders --before-index 7");
        assert_eq!(
            recover_command(b"-a $(b)", 2, 7, true),
            "millstream recover --before-index 7 --db 2 --as='-a $(b):recovered' -- '-a $(b)'"
        );
        assert_eq!(shell_word(b"it's\n\xff"), r"$'it\047s\012\377'");
    }
}
