//! The console for browsers. It uses only [`Admin`] and its service.
//!
//! The node renders each page as HTML, and every page works without scripts. A small script requests the page again every
//! two seconds and applies the differences; it also draws the charts. GET requests change nothing.
//!
//! - [`guard`] refuses requests for other hosts and from other sites, and adds the security headers.
//! - [`visit`] finds the user of a request among the [`sessions`], and turns a page or a [`failure`] into a response.
//! - [`pages`] has a file for each page, and [`actions`] has the forms that change something. Their HTML is in `templates/`.
//! - [`archive`] has the audit log and the pages of an undo, whose work runs in the [`background`].
//! - [`recent_usage`] finds the users who cause the present load.
//! - [`parameters`], [`input`], [`quoted`], [`filters`] and [`position`] parse what users send.
//! - [`links`], [`text`], [`json`], [`reason`] and [`retention`] produce what they see, and [`download`] what they save.

mod actions;
mod archive;
mod assets;
mod background;
mod download;
mod failure;
mod filters;
mod frame;
mod guard;
mod input;
mod json;
mod links;
mod pages;
mod parameters;
mod position;
mod quoted;
mod reason;
mod reason_counts;
mod reason_ids;
mod recent_usage;
mod retention;
mod sessions;
mod text;
mod visit;

use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::DefaultBodyLimit;
use axum::response::Response;
use axum::routing::get;
use futures::future::BoxFuture;
use http::Request;
use millstream_node_admin::Admin;
use millstream_node_service::Sites;
use pages::{
    cluster, dead_letters, entries, entry, group, groups, key, keys, login, overview, policy, scheduled, streams, usage,
};
use sessions::Sessions;
use tower::ServiceExt;
use visit::{Console, page};

/// Further connections are closed. A browser opens up to six.
pub const CONNECTIONS_MAX: usize = 500;
/// The size of a form, such as that for a new entry. Percent-encoding can triple the size of a text.
const FORM_BYTES_MAX: usize = 4 << 20;
/// Anybody can send a login, so it has a lower limit.
const LOGIN_BYTES_MAX: usize = 16 << 10;

pub struct Options {
    /// The host names under which browsers may reach the console, besides IP addresses.
    pub hosts: Vec<String>,
    pub has_tls: bool,
}

/// Returns the function that answers a request. `admin` must have sessions, so that actions survive a change of leaders.
pub fn handler(
    admin: Admin,
    options: Options,
) -> impl Fn(Request<hyper::body::Incoming>) -> BoxFuture<'static, Response> + Clone + Send + 'static {
    let console = Arc::new(Console {
        admin,
        sessions: Sessions::new(options.has_tls),
        background: Arc::default(),
        recent_usage: Arc::default(),
    });
    // A form that is refused shows this page at its own address, and a login leads back to that address.
    let archive_page = || get(page(|visit| Box::pin(archive::overview::show(visit))));
    let router = Router::new()
        .route("/", get(page(|visit| Box::pin(overview::show(visit)))))
        .route("/cluster", get(page(|visit| Box::pin(cluster::show(visit)))))
        .route("/usage", get(page(|visit| Box::pin(usage::show(visit)))))
        .route("/streams", get(page(|visit| Box::pin(streams::show(visit)))))
        .route("/stream", get(page(|visit| Box::pin(entries::show(visit)))))
        .route("/stream/download", get(page(|visit| Box::pin(download::entries(visit)))))
        .route("/stream/entry", get(page(|visit| Box::pin(entry::show(visit)))))
        .route("/stream/groups", get(page(|visit| Box::pin(groups::show(visit)))))
        .route("/stream/scheduled", get(page(|visit| Box::pin(scheduled::show(visit)))))
        .route("/group", get(page(|visit| Box::pin(group::show(visit)))))
        .route("/group/policy", get(page(|visit| Box::pin(policy::show(visit)))))
        .route("/group/dead-letters", get(page(|visit| Box::pin(dead_letters::show(visit)))))
        .route("/group/dead-letters/download", get(page(|visit| Box::pin(download::dead_letters(visit)))))
        .route("/keys", get(page(|visit| Box::pin(keys::show(visit)))))
        .route("/key", get(page(|visit| Box::pin(key::show(visit)))))
        .route("/archive", archive_page().post(page(|visit| Box::pin(archive::forms::search(visit)))))
        .route("/archive/preview", archive_page().post(page(|visit| Box::pin(archive::forms::preview(visit)))))
        .route("/archive/undo", archive_page().post(page(|visit| Box::pin(archive::forms::undo(visit)))))
        .route("/archive/stop", archive_page().post(page(|visit| Box::pin(archive::forms::stop(visit)))))
        .route("/archive/task", get(page(|visit| Box::pin(async { archive::task::show(visit) }))))
        .route("/archive/audit", get(page(|visit| Box::pin(archive::audit::show(visit)))))
        .route(
            "/action",
            get(page(|visit| Box::pin(actions::confirm(visit)))).post(page(|it| Box::pin(actions::execute(it)))),
        )
        .layer(DefaultBodyLimit::max(FORM_BYTES_MAX))
        .route("/login", get(login::show).post(login::log_in).layer(DefaultBodyLimit::max(LOGIN_BYTES_MAX)))
        .route("/logout", axum::routing::post(login::log_out))
        .route("/assets/{name}", get(assets::serve))
        .fallback(page(|_| Box::pin(async { Err(failure::Failure::not_found("The console has no such page.")) })))
        .with_state(console);
    let sites = Arc::new(Sites::new(options.hosts));
    move |request| {
        let (router, sites) = (router.clone(), sites.clone());
        Box::pin(async move {
            let Ok(response) = match guard::refusal(&sites, &request) {
                Some(refusal) => Ok(refusal),
                None => router.oneshot(request.map(Body::new)).await,
            };
            guard::with_security_headers(response)
        })
    }
}
