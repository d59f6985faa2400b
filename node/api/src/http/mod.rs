//! The API over HTTP. Each request becomes calls of the gRPC handler, so logins, permissions, limits and audit records are the same.
//!
//! - [`connect`]: every unary call as a POST, with the paths and errors of the Connect protocol.
//! - [`webhook`], [`feed`]: the two routes below `/streams/`, whose URLs [`url`] reads.
//! - [`calls`] makes the calls. [`body`] reads a request. [`failure`] turns errors into responses.

mod body;
mod calls;
mod connect;
mod failure;
mod feed;
mod url;
mod webhook;

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::FutureExt;
use futures::future::ready;
use http::header::{CACHE_CONTROL, X_CONTENT_TYPE_OPTIONS};
use http::{HeaderName, HeaderValue, Request, Response, StatusCode};
use millstream_node_access::Sites;
use millstream_node_json::Method;
use millstream_node_service::Service;
use millstream_node_transport::grpc::{Connection, Handler};
use tonic::Code;
use tonic::body::Body;

use self::body::Content;
use self::calls::{Answer, Calls};
use self::failure::Failure;

const STREAMS: &str = "/streams/";

struct Routes {
    service: Service,
    grpc: Handler,
    methods: BTreeMap<String, Method>,
    sites: Sites,
}

/// Answers the requests that are no gRPC calls.
pub fn handler(service: Service, grpc: Handler) -> Result<Handler, String> {
    let config = service.node().config();
    if !config.http_api {
        return Ok(Arc::new(|request, _| {
            drop(request.map(Content));
            let problem = "this port serves gRPC; for HTTP and JSON, start the node with --http-api";
            Box::pin(ready(Ok(
                Failure::of_http(StatusCode::UNSUPPORTED_MEDIA_TYPE, Code::Unimplemented, problem).response()
            )))
        }));
    }
    let sites = Sites::new(config.console_hosts());
    let routes = Routes { service, grpc, methods: millstream_node_json::methods()?, sites };
    Ok(Arc::new(move |request, connection| {
        let answer =
            routes.answer(request.map(Content), connection).unwrap_or_else(|failure| Box::pin(ready(Err(failure))));
        Box::pin(answer.map(|answer| Ok(with_security_headers(answer.unwrap_or_else(Failure::response)))))
    }))
}

impl Routes {
    fn answer(&self, request: Request<Content>, connection: &Connection) -> Result<Answer, Failure> {
        self.check_site(&request)?;
        let calls = Calls::new(self.grpc.clone(), request.headers());
        let path = request.uri().path();
        if let Some(name) = path.strip_prefix(STREAMS) {
            let url = url::Url::read(name, request.uri().query())?;
            return match *request.method() {
                http::Method::POST => webhook::store(&self.service, calls, connection, url, request),
                http::Method::GET => feed::follow(&self.service, calls, connection, url, request.headers()),
                _ => Err(Failure::wrong_method("GET, POST")),
            };
        }
        let method = self.methods.get(path).ok_or_else(|| self.unknown_path(path))?;
        if request.method() != http::Method::POST {
            return Err(Failure::wrong_method("POST"));
        }
        connect::call(&self.service, &calls, connection, method.clone(), request)
    }

    fn unknown_path(&self, path: &str) -> Failure {
        if path.starts_with("/millstream.admin.") {
            let problem = "the calls for administrators need gRPC; use the command line";
            return Failure::of_http(StatusCode::NOT_IMPLEMENTED, Code::Unimplemented, problem);
        }
        let name_in =
            |path: &str| path.trim_end_matches('/').rsplit('/').next().unwrap_or_default().to_ascii_lowercase();
        let problem = match self.methods.keys().find(|known| name_in(known) == name_in(path)) {
            Some(known) => format!("no such path; did you mean {known}?"),
            None => "no such path; there are /streams/NAME, and calls such as /millstream.v1.StreamService/Append"
                .to_owned(),
        };
        Failure::of_http(StatusCode::NOT_FOUND, Code::Unimplemented, problem)
    }

    /// Any page that a developer opens could otherwise reach a node on loopback through the browser.
    fn check_site(&self, request: &Request<Content>) -> Result<(), Failure> {
        // A page that has pointed its own name at this node gains nothing if it needs a password.
        if self.sites.own_host(request).is_none() && self.service.node().users().has_open_user() {
            let problem = "a user of this node needs no password, so it accepts only the host names that it knows; use an IP \
                           address, or add the name with --console-host";
            return Err(Failure::of_http(StatusCode::MISDIRECTED_REQUEST, Code::PermissionDenied, problem));
        }
        if Sites::is_from_other_site(request) {
            let problem =
                "this node accepts no requests from pages of another origin; let your application pass them on";
            return Err(Failure::of_http(StatusCode::FORBIDDEN, Code::PermissionDenied, problem));
        }
        Ok(())
    }
}

fn with_security_headers(mut response: Response<Body>) -> Response<Body> {
    for (name, value) in [
        (CACHE_CONTROL, "no-store"),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (const { HeaderName::from_static("cross-origin-resource-policy") }, "same-origin"),
    ] {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}
