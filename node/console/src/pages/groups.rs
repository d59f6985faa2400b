//! The groups of one stream.

use askama::Template;
use axum::response::Response;
use millstream_node_admin::StreamFilter;

use super::group_table::GroupTable;
use super::heads::{StreamHead, badge};
use crate::failure::Result;
use crate::frame::Frame;
use crate::parameters::Parameters;
use crate::visit::{Visit, render};
use crate::{links, text};

#[derive(Template)]
#[template(path = "groups.html")]
struct Groups<'a> {
    frame: &'a Frame,
    parameters: &'a Parameters,
    head: StreamHead,
    table: GroupTable<'a>,
}

pub(crate) async fn show(visit: &Visit) -> Result<Response> {
    let head = StreamHead::read(visit)?;
    let table = GroupTable::read(visit, "/stream/groups", StreamFilter::One(head.name.clone())).await?;
    Ok(render(&Groups { frame: &visit.frame, parameters: &visit.parameters, head, table }))
}
