//! One request for a page: its user, its parameters, and its response.

use std::sync::Arc;
use std::time::Duration;

use askama::Template;
use axum::extract::{Form, FromRequest, Query, Request, State};
use axum::response::{Html, IntoResponse, Redirect, Response};
use futures::future::BoxFuture;
use http::{HeaderMap, Method, StatusCode, Uri};
use millstream_node_admin::Admin;
use millstream_node_service::{Caller, Origin};
use millstream_streams::redis::table;

use super::background::Background;
use super::failure::{Failure, Result, sentence};
use super::frame::{self, Frame};
use super::parameters::Parameters;
use super::recent_usage::RecentUsage;
use super::sessions::Sessions;
use super::{links, text};

/// How long a page waits for a read barrier. It then shows the state of this node, with a warning.
const BARRIER_TIME_MAX: Duration = Duration::from_millis(250);
/// How long a browser may take to send a form.
const FORM_TIME_MAX: Duration = Duration::from_secs(30);

/// What all requests share.
pub(super) struct Console {
    pub(super) admin: Admin,
    pub(super) sessions: Sessions,
    pub(super) background: Arc<Background>,
    pub(super) recent_usage: Arc<RecentUsage>,
}

/// A request of a user.
pub(super) struct Visit {
    pub(super) admin: Admin,
    pub(super) background: Arc<Background>,
    pub(super) recent_usage: Arc<RecentUsage>,
    pub(super) caller: Caller,
    pub(super) frame: Frame,
    pub(super) parameters: Parameters,
    /// The fields of a POST request.
    pub(super) form: Parameters,
}

#[derive(Template)]
#[template(path = "failure.html")]
struct FailurePage<'a> {
    frame: &'a Frame,
    failure: &'a Failure,
    /// The page may work later, so the script keeps requesting it.
    is_live: bool,
    /// The page that searches the archive for the deletion of what is missing.
    undo: Option<String>,
}

type Show = for<'a> fn(&'a Visit) -> BoxFuture<'a, Result<Response>>;

/// Returns the handler of a page. All handlers have one type, so that the code around them is compiled once.
pub(super) fn page(show: Show) -> impl Fn(State<Arc<Console>>, Request) -> BoxFuture<'static, Response> + Clone {
    move |State(console): State<Arc<Console>>, request| {
        let service = console.admin.service.clone();
        // A page takes milliseconds, and a node may have hundreds of browsers.
        Box::pin(async move {
            let shown = service.run_off_runtime(Box::pin(async move { console.visit(show, request).await }));
            shown.await.unwrap_or_else(|_| StatusCode::INTERNAL_SERVER_ERROR.into_response())
        })
    }
}

impl Console {
    async fn visit(&self, show: Show, request: Request) -> Response {
        let (headers, uri, is_post) =
            (request.headers().clone(), request.uri().clone(), request.method() == Method::POST);
        // The first check keeps strangers from causing read barriers. The second one sees the changes of the users until then.
        let is_current = self.caller(&headers).is_some() && self.admin.catch_up(BARRIER_TIME_MAX).await;
        let Some(caller) = self.caller(&headers) else {
            let next = uri.path_and_query().map_or("/", |next| next.as_str());
            return Redirect::to(&links::to("/login", &[("next", next)])).into_response();
        };
        let caller =
            Caller { origin: Origin { protocol: "console", address: request.extensions().get().copied() }, ..caller };
        let parameters = parameters(&uri);
        let count = parameters.text("count").parse().unwrap_or(0);
        let (leader_id, term) = self.admin.leader_and_term();
        let frame = Frame {
            node_id: self.admin.node_id(),
            leader_id,
            is_current,
            term,
            is_standby: self.admin.is_standby(),
            warnings: self.admin.warnings_for(&caller),
            user: (!caller.is_anonymous).then(|| caller.name().to_owned()),
            notice: frame::notice(parameters.text("done"), count),
            now_ms: self.admin.now_ms(),
        };
        let (admin, background) = (self.admin.clone(), self.background.clone());
        let recent_usage = self.recent_usage.clone();
        let mut visit =
            Visit { admin, background, recent_usage, caller, frame, parameters, form: Parameters::default() };
        let shown = async {
            if is_post {
                visit.form = form(request).await?;
            }
            show(&visit).await
        };
        shown.await.unwrap_or_else(|failure| {
            visit.report(&failure);
            let is_live = !is_post && matches!(failure.status, StatusCode::SERVICE_UNAVAILABLE | StatusCode::NOT_FOUND);
            let undo = if failure.status == StatusCode::NOT_FOUND { visit.undo_link() } else { None };
            (failure.status, render(&FailurePage { frame: &visit.frame, failure: &failure, is_live, undo }))
                .into_response()
        })
    }

    /// Returns the user of the session, or else the default user if that needs no password.
    fn caller(&self, headers: &HeaderMap) -> Option<Caller> {
        let logged_in = self.sessions.find(headers).and_then(|login| self.admin.caller_of(&login).ok());
        logged_in.or_else(|| self.admin.service.accounts().anonymous().ok())
    }
}

impl Visit {
    pub(super) fn has_archive(&self) -> bool {
        self.frame.is_standby || self.admin.service.node().config().archive.store.is_some()
    }

    /// Returns `None` unless the address names a stream or another key, and the user can search the archive for it.
    fn undo_link(&self) -> Option<String> {
        self.caller.check(const { table::named("cluster|archive") }, std::iter::empty()).ok()?;
        let key = ["stream", "key"].into_iter().find_map(|name| self.parameters.optional_key(name).ok()?)?;
        self.has_archive().then(|| links::archive_search(&key))
    }

    /// Adds a failure to ACL LOG if the user lacks a permission.
    pub(super) fn report(&self, failure: &Failure) {
        if let Some(denied) = &failure.denied {
            self.admin.report_denied(self.caller.name(), denied);
        }
    }
}

pub(super) fn parameters(uri: &Uri) -> Parameters {
    // Every query is a list of pairs: invalid UTF-8 is replaced, not refused.
    Parameters(Query::try_from_uri(uri).map(|Query(pairs)| pairs).unwrap_or_default())
}

/// Reads the fields of a POST request, within the limit of its route.
pub(super) async fn form(request: Request) -> Result<Parameters> {
    match tokio::time::timeout(FORM_TIME_MAX, Form::from_request(request, &())).await {
        Ok(Ok(Form(fields))) => Ok(Parameters(fields)),
        Ok(Err(refused)) if refused.status() == StatusCode::PAYLOAD_TOO_LARGE => {
            Err(Failure::new(refused.status(), "Too large", "The form is too large. Nothing was changed."))
        }
        Ok(Err(refused)) => Err(Failure::invalid(sentence(refused.body_text()))),
        Err(_) => Err(Failure::new(StatusCode::REQUEST_TIMEOUT, "Too slow", "The form did not arrive in time.")),
    }
}

pub(super) fn render(page: &impl Template) -> Response {
    match page.render() {
        Ok(html) => Html(html).into_response(),
        Err(error) => {
            (StatusCode::INTERNAL_SERVER_ERROR, format!("The page cannot be rendered: {error}\n")).into_response()
        }
    }
}
