//! The streams of all databases.

use std::collections::BTreeSet;

use askama::Template;
use axum::response::Response;
use millstream_node_admin::{StreamColumn, StreamList, StreamPage};
use millstream_streams::StreamName;
use millstream_streams::redis::table;

use super::sorted_list::{Column, Kind, Pager, SortedList};
use crate::failure::Result;
use crate::frame::Frame;
use crate::parameters::Parameters;
use crate::visit::{Visit, render};
use crate::{links, text};

const COLUMNS: &[Column<StreamColumn>] = &[
    Column { key: StreamColumn::Name, name: "name", label: "Stream", kind: Kind::Name },
    Column { key: StreamColumn::Length, name: "entries", label: "Entries", kind: Kind::Number },
    Column { key: StreamColumn::Bytes, name: "size", label: "Size", kind: Kind::Number },
    Column { key: StreamColumn::Groups, name: "groups", label: "Groups", kind: Kind::Number },
    Column { key: StreamColumn::LastEntry, name: "last-entry", label: "Last entry", kind: Kind::Number },
];

#[derive(Template)]
#[template(path = "streams.html")]
struct Streams<'a> {
    frame: &'a Frame,
    parameters: &'a Parameters,
    list: SortedList<'a, StreamColumn>,
    page: &'a StreamPage,
    pager: Pager,
    full: BTreeSet<&'a StreamName>,
    compacted: BTreeSet<&'a StreamName>,
    may_append: bool,
}

impl Streams<'_> {
    /// The classes in the style sheet and the labels beside the name of a stream.
    fn badges(&self, stream: &StreamName) -> Vec<(&'static str, &'static str)> {
        let full = self.full.contains(stream).then_some(("warn", "Full"));
        let compacted = self.compacted.contains(stream).then_some(("plain", "Compacted"));
        full.into_iter().chain(compacted).collect()
    }
}

pub(crate) async fn show(visit: &Visit) -> Result<Response> {
    let Visit { admin, caller, frame, parameters, .. } = visit;
    let list = SortedList::new("/streams", parameters, COLUMNS, StreamColumn::Name)?;
    let wanted = StreamList { name: parameters.search("streams").unwrap_or_default(), rows: list.rows };
    let page = admin.list_streams(caller, &wanted).await?;
    let names = || page.streams.iter().map(|(name, _)| name);
    let is_compacted = |name: &&StreamName| admin.key_field_of(name).is_some_and(|info| info.compaction.is_some());
    Ok(render(&Streams {
        frame,
        parameters,
        pager: list.pager(page.total, frame.now_ms.saturating_sub(page.time_ms)),
        list,
        page: &page,
        full: admin.full_streams(names()),
        compacted: names().filter(is_compacted).collect(),
        may_append: caller.check(const { table::named("xadd") }, [].into_iter()).is_ok(),
    }))
}
