//! The groups of one stream, by name.

use askama::Template;
use axum::response::Response;
use millstream_streams::GroupReport;

use super::heads::{StreamHead, badge};
use super::{ROWS, take_next};
use crate::failure::Result;
use crate::frame::Frame;
use crate::visit::{Visit, render};
use crate::{links, text};

#[derive(Template)]
#[template(path = "groups.html")]
struct Groups<'a> {
    frame: &'a Frame,
    head: StreamHead,
    groups: Vec<GroupReport>,
    first: Option<String>,
    next: Option<String>,
}

pub(crate) async fn show(visit: &Visit) -> Result<Response> {
    let (head, after) = (StreamHead::read(visit)?, visit.parameters.optional_group("after")?);
    let mut groups = visit.admin.groups_for(&visit.caller, &head.name, after.as_ref(), ROWS as u32 + 1).await?;
    let link = head.link("/stream/groups");
    let next =
        take_next(&mut groups).and(groups.last()).map(|last| links::to(&link, &[("after", last.group.as_str())]));
    Ok(render(&Groups { frame: &visit.frame, head, groups, first: after.map(|_| link), next }))
}
