//! The first page: the sums over all streams, and the groups that need attention most.

use std::sync::Arc;

use askama::Template;
use axum::response::Response;
use millstream_node_admin::Report;

use super::ROWS;
use super::heads::badge;
use crate::failure::Result;
use crate::frame::Frame;
use crate::visit::{Visit, render};
use crate::{links, text};

#[derive(Template)]
#[template(path = "overview.html")]
struct Overview<'a> {
    frame: &'a Frame,
    prefix: &'a str,
    report: Arc<Report>,
}

pub(crate) async fn show(visit: &Visit) -> Result<Response> {
    let prefix = visit.parameters.optional_key("prefix")?;
    let report = visit.admin.report(&visit.caller, prefix.as_ref(), ROWS).await?;
    Ok(render(&Overview { frame: &visit.frame, prefix: visit.parameters.text("prefix"), report }))
}
