//! The addresses of the pages. Names are parameters and not parts of a path, because they can be anything, such as `..`.

use millstream_streams::{ConsumerName, EntryId, GroupName, Key, ScheduleName, StreamName};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_encode};

const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b':');

pub(super) fn to(path: &str, parameters: &[(&str, &str)]) -> String {
    let mut link = path.to_owned();
    for (name, value) in parameters {
        link.extend([if link.contains('?') { "&" } else { "?" }, name, "="]);
        link.extend(percent_encode(value.as_bytes(), ESCAPED));
    }
    link
}

pub(super) fn stream(path: &str, stream: &StreamName) -> String {
    to(path, &[("stream", stream.as_str())])
}

pub(super) fn group(path: &str, stream: &StreamName, group: &GroupName) -> String {
    to(path, &[("stream", stream.as_str()), ("group", group.as_str())])
}

pub(super) fn entry(of: &StreamName, id: &EntryId) -> String {
    to(&stream("/stream/entry", of), &[("id", &id.to_string())])
}

/// The page that explains an entry in one group.
pub(super) fn explained(stream: &StreamName, of: &GroupName, id: &EntryId) -> String {
    to(&group("/stream/entry", stream, of), &[("id", &id.to_string())])
}

pub(super) fn key(key: &Key) -> String {
    to("/key", &[("key", key.as_str())])
}

/// The entries of a stream that have this value in its key field.
pub(super) fn history(of: &StreamName, key: &str) -> String {
    to(&stream("/stream", of), &[("key", key)])
}

/// The form that searches the archive for this key, or for all keys if a form cannot hold its name.
pub(super) fn archive_search(key: &Key) -> String {
    let name = str::from_utf8(key.as_bytes()).ok().filter(|name| !name.contains(char::is_control));
    to("/archive", &[("key", name.unwrap_or_default()), ("db", &key.db().to_string())])
}

/// The form of an action on one entry of a group.
pub(super) fn entry_action(action: &str, stream: &StreamName, of: &GroupName, id: &EntryId) -> String {
    to(&group(&to("/action", &[("do", action)]), stream, of), &[("id", &id.to_string())])
}

/// The form of an action on a named schedule.
pub(super) fn schedule_action(action: &str, of: &StreamName, name: &ScheduleName) -> String {
    to(&stream(&to("/action", &[("do", action)]), of), &[("schedule", name.as_str())])
}

/// The form that cancels an entry in all groups.
pub(super) fn cancel_job(of: &StreamName, id: &EntryId) -> String {
    to(&stream("/action?do=cancel-job", of), &[("id", &id.to_string())])
}

/// The form that releases all entries of a consumer.
pub(super) fn release_all(stream: &StreamName, of: &GroupName, consumer: &ConsumerName) -> String {
    to(&group("/action?do=release-all", stream, of), &[("consumer", consumer.as_str())])
}

/// A name as the value of a form field. Browsers change line ends there, so names with control characters are escaped.
pub(super) fn form_value(db: u8, text: &str, bytes: &[u8]) -> String {
    match text.contains(char::is_control) || text != text.trim() {
        true => format!("millstream://{db}/{}", percent_encode(bytes, ESCAPED)),
        false => text.to_owned(),
    }
}

/// Returns true for a link to a page of the console, and false for anything that could lead to another site.
pub(super) fn is_local(link: &str) -> bool {
    link.starts_with('/')
        && !link.starts_with("//")
        && link.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'\\')
}
