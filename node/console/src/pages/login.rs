//! Logging in and out.

use std::net::SocketAddr;
use std::sync::Arc;

use askama::Template;
use axum::extract::{Request, State};
use axum::response::{IntoResponse, Redirect, Response};
use http::header::SET_COOKIE;
use http::{HeaderMap, StatusCode, Uri};
use millstream_node_service::Denied;
use millstream_streams::DEFAULT_USER;

use crate::failure::{Failure, Result, sentence};
use crate::frame::Frame;
use crate::links;
use crate::visit::{Console, form, parameters, render};

#[derive(Template)]
#[template(path = "login.html")]
struct LoginPage<'a> {
    /// The address to which the form is sent.
    action: String,
    user: &'a str,
    problem: Option<String>,
}

/// The page that the user wanted.
fn next(uri: &Uri) -> String {
    parameters(uri).get("next").filter(|next| links::is_local(next)).unwrap_or("/").to_owned()
}

fn page(uri: &Uri, user: &str, problem: Option<String>) -> Response {
    render(&LoginPage { action: links::to("/login", &[("next", &next(uri))]), user, problem })
}

pub(crate) async fn show(uri: Uri) -> Response {
    page(&uri, "", None)
}

pub(crate) async fn log_in(State(console): State<Arc<Console>>, request: Request) -> Response {
    let (headers, uri) = (request.headers().clone(), request.uri().clone());
    let address = request.extensions().get::<SocketAddr>().map(SocketAddr::ip);
    let mut user = String::new();
    let cookie: Result<String> = async {
        let form = form(request).await?;
        // No user name has a space, so a pasted one is never meant.
        form.text("user").trim().clone_into(&mut user);
        let name = if user.is_empty() { DEFAULT_USER } else { &user };
        let login =
            console.admin.begin_login(address, name, form.text("password").as_bytes()).await.map_err(refused)?;
        console.sessions.open(&headers, login).ok_or_else(|| Failure::internal("the system provides no random numbers"))
    }
    .await;
    match cookie {
        Ok(cookie) => ([(SET_COOKIE, cookie)], Redirect::to(&next(&uri))).into_response(),
        Err(failure) => (failure.status, page(&uri, &user, Some(failure.message))).into_response(),
    }
}

fn refused(denied: Denied) -> Failure {
    let (status, message) = match denied {
        Denied::TooManyAttempts => (StatusCode::TOO_MANY_REQUESTS, sentence(denied)),
        Denied::NoUsersYet => (StatusCode::SERVICE_UNAVAILABLE, sentence(denied)),
        _ => (StatusCode::FORBIDDEN, "The user name or the password is wrong, or the user is disabled.".to_owned()),
    };
    Failure::new(status, "Login failed", message)
}

pub(crate) async fn log_out(State(console): State<Arc<Console>>, headers: HeaderMap) -> Response {
    let next = if console.admin.service.accounts().anonymous().is_ok() { "/" } else { "/login" };
    ([(SET_COOKIE, console.sessions.close(&headers))], Redirect::to(next)).into_response()
}
