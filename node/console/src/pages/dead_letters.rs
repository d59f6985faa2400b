//! The dead letters of a group, the newest first, and their most frequent reasons. Other groups may share their stream.

use std::time::Duration;

use askama::Template;
use axum::response::Response;
use millstream_node_admin::Examined;
use millstream_streams::redis::table;
use millstream_streams::{DeadLetter, EntryId, GroupReport, RangeQuery, StreamName};

use super::ROWS;
use super::heads::{GroupHead, may, policy_info};
use crate::failure::Result;
use crate::filters::LetterFilter;
use crate::frame::Frame;
use crate::parameters::Parameters;
use crate::reason::{self, Reason};
use crate::reason_counts::ReasonCounts;
use crate::text::Preview;
use crate::visit::{Visit, render};
use crate::{links, text};

const PATH: &str = "/group/dead-letters";
/// The parameters that say which dead letters are meant.
const FILTER: &[&str] = &["stream", "group", "reason", "text"];
/// A page that examined more entries is not updated.
const LIVE_EXAMINED_MAX: u64 = 1_000;
const EXAMINE_TIME_MAX: Duration = Duration::from_millis(300);

#[derive(Template)]
#[template(path = "dead_letters.html")]
struct DeadLetters<'a> {
    frame: &'a Frame,
    head: GroupHead,
    parameters: &'a Parameters,
    /// `None` if the group has no dead-letter stream.
    source: Option<StreamName>,
    found: Found,
    examined: Examined,
    /// The most frequent kinds of reasons, with their numbers.
    kinds: Vec<(String, u64)>,
    is_search: bool,
    may_redrive: bool,
    may_discard: bool,
    first: Option<String>,
    next: Option<String>,
}

/// The dead letters that match, among the examined entries.
#[derive(Default)]
struct Found {
    count: u64,
    /// The newest ones.
    letters: Vec<Letter>,
    /// The newest one that is not among those.
    next: Option<EntryId>,
    oldest: EntryId,
    by_kind: ReasonCounts,
}

struct Letter {
    /// The id in the dead-letter stream.
    id: EntryId,
    /// The id in the stream of the group.
    origin: EntryId,
    fields: Preview,
    consumer: String,
    deliveries: u64,
    reason: Reason,
}

impl Found {
    fn add(&mut self, id: EntryId, letter: DeadLetter<'_>) {
        self.count += 1;
        self.oldest = id;
        self.by_kind.add(reason::kind(letter.reason));
        if ROWS <= self.letters.len() {
            self.next.get_or_insert(id);
            return;
        }
        self.letters.push(Letter {
            id,
            origin: letter.id,
            fields: Preview::of(letter.fields.into_iter()),
            consumer: text::line(letter.consumer, 120),
            deliveries: letter.deliveries,
            reason: Reason::of(letter.reason),
        });
    }
}

impl DeadLetters<'_> {
    fn is_live(&self) -> bool {
        self.examined.count <= LIVE_EXAMINED_MAX
    }

    /// The dead letters whose kinds of reasons are not shown.
    fn others(&self) -> u64 {
        self.found.count - self.kinds.iter().map(|(_, count)| count).sum::<u64>()
    }

    /// Returns true if the page has examined only a part of the stream.
    fn is_partial(&self) -> bool {
        self.first.is_some() || self.examined.next.is_some()
    }

    fn kind_link(&self, kind: &str) -> String {
        self.parameters.link(PATH, &["stream", "group", "text", "to"], &[("reason", kind)])
    }

    /// The form of an action on the matches that the page has counted, or without a search on all dead letters.
    fn bulk_link(&self, action: &str) -> String {
        let link = self.parameters.link("/action", FILTER, &[("do", action)]);
        match self.found.letters.first().filter(|_| self.is_search) {
            Some(newest) => {
                links::to(&link, &[("from", &self.found.oldest.to_string()), ("to", &newest.id.to_string())])
            }
            None => link,
        }
    }

    fn download_link(&self) -> String {
        self.parameters.link("/group/dead-letters/download", FILTER, &[])
    }

    /// The page that begins with the entries that this one has not examined.
    fn older_link(&self) -> Option<String> {
        self.examined.next.map(|next| self.parameters.link(PATH, FILTER, &[("to", &next.to_string())]))
    }
}

pub(crate) async fn show(visit: &Visit) -> Result<Response> {
    let Visit { admin, caller, frame, parameters, .. } = visit;
    let head = GroupHead::read(visit).await?;
    let GroupReport { stream, group, .. } = &head.report;
    let source = policy_info(visit, stream, group).await?.policy.and_then(|policy| policy.dead_letter_stream);
    let filter = LetterFilter::of(parameters)?;
    let end = parameters.optional_id("to")?;
    let mut found = Found::default();
    let mut examined = Examined::default();
    if let Some(stream) = source.clone() {
        let query = RangeQuery {
            stream,
            start: EntryId::MIN,
            end: end.unwrap_or(EntryId::MAX),
            reverse: true,
            count: 0,
            key: None,
        };
        let pass = admin.examine_for(caller, query, EXAMINE_TIME_MAX, |entry| {
            if let Some(letter) = filter.letter(entry) {
                found.add(entry.id, letter);
            }
        });
        examined = pass.await?;
    }
    let kinds = std::mem::take(&mut found.by_kind).into_leading();
    Ok(render(&DeadLetters {
        frame,
        parameters,
        is_search: filter.is_search(),
        may_redrive: may(visit, const { table::named("xredrive") }, stream),
        may_discard: source.as_ref().is_some_and(|source| may(visit, const { table::named("xdel") }, source)),
        first: end.map(|_| parameters.link(PATH, FILTER, &[])),
        next: found.next.or(examined.next).map(|next| parameters.link(PATH, FILTER, &[("to", &next.to_string())])),
        source,
        found,
        examined,
        kinds,
        head,
    }))
}
