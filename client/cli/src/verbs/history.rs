//! `history`: finds a mistake, and prints the command that undoes it.

use std::ffi::OsString;

use clap::Args;
use millstream_client::Client;
use millstream_client::proto::admin::key_selection::Keys;
use millstream_client::proto::admin::{self as pb};
use millstream_text::escape;
use serde_json::json;

use super::archive::{call, point_json, point_text, window_text};
use super::recover::{Source, past};
use crate::error::CliError;
use crate::output::{Output, say, warn};
use crate::text_form;

const SINCE_DEFAULT: &str = "1d";
/// How the problem ends with which a node reports that its archive begins after `--since`.
const BEGINS_LATER: &str = "because this archive begins there";

/// Lists the commands that have deleted or trimmed data, and prints the command that undoes each
#[derive(Args)]
pub(crate) struct History {
    /// Only this key, and with the removal of elements from a value [default: all keys of all databases]
    key: Option<OsString>,
    /// The Redis database of the key
    #[arg(long, value_name = "N", default_value_t = 0, requires = "key")]
    db: u32,
    /// Where the search begins, such as 14:05, 3d or 2026-12-26. A later time is faster
    #[arg(long, value_name = "TIME", default_value = SINCE_DEFAULT, value_parser = past)]
    since: u64,
    #[command(flatten)]
    source: Source,
}

impl History {
    pub(crate) async fn run(self, client: &Client, out: &mut Output) -> Result<(), CliError> {
        let all_keys = self.key.is_none();
        let (db, named) = text_form::parse(self.key.unwrap_or_default(), self.db)?;
        let source = self.source.message();
        let request = pb::GetHistoryRequest {
            key: named.clone(),
            database: db,
            since_unix_ms: self.since,
            all_keys,
            source: source.clone(),
        };
        let history = call(client, request).await?;
        let has_chosen_time = past(SINCE_DEFAULT) != Ok(self.since);
        for problem in warnings(&history, has_chosen_time) {
            warn(escape::line(problem));
        }
        if 0 < history.omitted {
            say(format_args!(
                "{} {} events are left out",
                history.omitted,
                if all_keys { "smaller or routine" } else { "earlier" }
            ));
        }
        if history.events.is_empty() {
            let searched: Vec<_> = history.searched.iter().map(window_text).collect();
            say(format_args!(
                "found no removal after --since in the part of the log that was searched: {}",
                searched.join(" and ")
            ));
        }
        if 1 < history.events.len() {
            say("the oldest event is first; undo only mistakes, and of several the newest first");
        }
        let pb::ArchiveSource { location, cluster_id } = source.unwrap_or_default();
        let flags =
            [("from", location), ("source-cluster", cluster_id)].into_iter().filter(|(_, value)| !value.is_empty());
        let flags: String = flags.map(|(flag, value)| format!("--{flag}={} ", shell_word(value.as_bytes()))).collect();
        for pb::HistoryEvent { at, command, effect, removed, commands, user, address, key, database, keys, undo } in
            history.events
        {
            let (key, database) = if all_keys { (key, database) } else { (named.clone(), db) };
            let point = format!("{flags}--before-index {}", at.unwrap_or_default().log_index);
            let recover = (keys <= 1).then(|| copy_command(&key, database, &point, history.exists || all_keys));
            let is_pattern = matches!(undo, Some(pb::KeySelection { keys: Some(Keys::Pattern(_)), .. }));
            let undo = undo.and_then(|selection| undo_command(selection, &point));
            let mut text = format!("{}: {}", point_text(at), escape::bytes_as_text(&key));
            text.extend((1 < keys).then(|| format!(" and {} other keys", keys - 1)));
            text += &format!(" {effect} by {command}, {removed} removed");
            text.extend((1 < commands).then(|| format!(" in {commands} commands from then on")));
            text.extend((!user.is_empty()).then(|| format!(", user {user}")));
            text.extend((!address.is_empty()).then(|| format!(" at {address}")));
            text.extend(
                is_pattern.then_some(
                    "; try --dry-run first, because the pattern can match keys that were deleted on purpose",
                ),
            );
            let known = |text: String| Some(text).filter(|text| !text.is_empty());
            let json = json!({
                "at": point_json(at),
                "key": escape::bytes_as_json(&key),
                "database": database,
                "keys": keys.max(1),
                "command": command,
                "effect": effect,
                "removed": removed,
                "commands": commands,
                "user": known(user),
                "address": known(address),
                "recover": recover.as_ref().or(undo.as_ref()),
                "undo": undo,
            });
            out.result(format!("{}\n  {}", escape::line(&text), undo.or(recover).unwrap_or_default()), json)?;
        }
        Ok(())
    }
}

/// The problems that matter to the user. Every archive of a new cluster begins after the default of `--since`.
fn warnings(history: &pb::History, has_chosen_time: bool) -> Vec<&str> {
    let needs_earlier = has_chosen_time || history.events.is_empty();
    history.problems.iter().map(String::as_str).filter(|it| needs_earlier || !it.ends_with(BEGINS_LATER)).collect()
}

fn undo_command(pb::KeySelection { database, keys }: pb::KeySelection, point: &str) -> Option<String> {
    let options = format!("--merge {point}{}", db_option(database));
    Some(match keys? {
        Keys::Key(key) => with_key(&text_form::argument(&key, database), &options),
        Keys::Pattern(pattern) => {
            format!("millstream recover --match={} {options}", shell_word(&text_form::argument(&pattern, database)))
        }
        Keys::OfCommand(_) => format!("millstream recover --all {options}"),
    })
}

/// The command that copies a key as it was before a point. `exists`: its name is taken.
fn copy_command(key: &[u8], db: u32, point: &str, exists: bool) -> String {
    let key = &text_form::argument(key, db)[..];
    let target = if exists { format!(" --as={}", shell_word(&[key, b":recovered"].concat())) } else { String::new() };
    with_key(key, &format!("{point}{}{target}", db_option(db)))
}

fn db_option(db: u32) -> String {
    if db == 0 { String::new() } else { format!(" --db {db}") }
}

fn with_key(key: &[u8], options: &str) -> String {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_start_of_the_archive_is_named_only_if_the_user_may_need_more() {
        let (start, damage) =
            ("nothing before 35 could be searched, because this archive begins there", "it is damaged");
        let mut history = pb::History { problems: vec![start.to_owned(), damage.to_owned()], ..Default::default() };
        assert_eq!(warnings(&history, false), [start, damage]);
        history.events.push(pb::HistoryEvent::default());
        assert_eq!(warnings(&history, false), [damage]);
        assert_eq!(warnings(&history, true), [start, damage]);
    }

    #[test]
    fn a_key_stays_one_word_of_the_printed_command() {
        assert_eq!(copy_command(b"orders", 0, "--before-index 7", false), "millstream recover orders --before-index 7");
        assert_eq!(
            copy_command(b"-a $(b)", 2, "--before-index 7", true),
            "millstream recover --before-index 7 --db 2 --as='-a $(b):recovered' -- '-a $(b)'"
        );
        assert_eq!(shell_word(b"it's\n\xff"), r"$'it\047s\012\377'");
    }
}
