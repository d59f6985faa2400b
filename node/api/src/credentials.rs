//! Who calls: the user in the metadata `authorization`, with the rules of HTTP's Basic authentication.

use std::net::IpAddr;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::header::AUTHORIZATION;
use http::{HeaderValue, Request};
use millstream_node_access::{Caller, Denied, RefusedIn};
use millstream_node_service::Service;
use millstream_node_transport::grpc::Connection;
use millstream_streams::redis::{CommandSpec, table};
use tonic::Status;

use super::errors::ApiError;
use super::metered::MeteredCall;

/// RPCs that need no permission beyond a valid user: a session alone changes nothing.
const FOR_EVERY_USER: [&str; 2] =
    ["/millstream.v1.SessionService/OpenSession", "/millstream.v1.SessionService/CloseSession"];

/// In the extensions of the call that stores a webhook. Unlike a header, a client cannot set it.
#[derive(Clone)]
pub(super) struct Webhook;

fn is_webhook<B>(request: &Request<B>) -> bool {
    request.extensions().get::<Webhook>().is_some()
}

/// Credentials that were right, and their user.
struct Known {
    header: HeaderValue,
    caller: Caller,
}

/// The caller, if the users that this node knows permit this RPC. Otherwise [`check_again`] decides.
pub(super) fn caller<B>(service: &Service, request: &Request<B>, connection: &Connection) -> Option<Caller> {
    let caller = match request.headers().get(AUTHORIZATION) {
        Some(header) => authenticated(service, header, connection),
        None => service.accounts().anonymous(),
    };
    let caller = Caller { is_webhook: is_webhook(request), ..caller.ok()? };
    check_rpc(&caller, request.uri().path()).is_ok().then_some(caller)
}

/// The caller, if the current users permit this RPC. Reports a refusal.
pub(super) fn check_again<B>(
    service: Service,
    request: &Request<B>,
    connection: &Connection,
) -> impl Future<Output = Result<Caller, Denied>> + Send + use<B> {
    let header = request.headers().get(AUTHORIZATION).cloned();
    let path = request.uri().path().to_owned();
    let is_webhook = is_webhook(request);
    let client = connection.client.clone();
    let address = connection.client.peer.map(|peer| peer.ip());
    async move {
        let caller = match header {
            Some(header) => log_in(&service, &header, address).await?,
            None => match service.accounts().anonymous() {
                Err(denied) if service.access.depends_on_users(&denied) => {
                    service.accounts().update_users().await;
                    service.accounts().anonymous()?
                }
                anonymous => anonymous?,
            },
        };
        let caller = Caller { is_webhook, ..caller };
        match check_rpc(&caller, &path) {
            Ok(()) => Ok(caller),
            Err(_) => {
                permit_again(&service, &caller, &path, |caller| check_rpc(caller, &path)).await.inspect_err(|_| {
                    if let Ok(call) = MeteredCall::begin(&client, &caller, &path) {
                        call.meter.count_error();
                    }
                })
            }
        }
    }
}

/// Repeats a `check` that has failed with the current users, and returns the caller as of those. Reports a refusal of `action`.
pub(super) async fn permit_again(
    service: &Service,
    caller: &Caller,
    action: &str,
    check: impl FnOnce(&Caller) -> Result<(), Denied>,
) -> Result<Caller, Denied> {
    service.accounts().update_users().await;
    let caller = caller.current(&service.node().users())?;
    check(&caller).inspect_err(|denied| {
        service.access.log.add(denied, caller.name(), action, RefusedIn::Request, String::new())
    })?;
    Ok(caller)
}

/// Resolves when the user of a call is deleted or disabled, or loses the call's password.
pub(super) async fn revoked(service: &Service, caller: &Caller) -> Denied {
    let mut changes = service.node().watch_users();
    loop {
        let users = changes.borrow_and_update().clone();
        if caller.users_at < users.changed_at
            && let Err(denied) = caller.current(&users)
        {
            return denied;
        }
        // The sender lives as long as the service.
        if changes.changed().await.is_err() {
            return Denied::NotAuthenticated;
        }
    }
}

/// Does the `work` of a call, and cancels it when its login is [`revoked`].
pub(super) async fn until_revoked<T>(
    service: &Service,
    caller: &Caller,
    work: impl Future<Output = Result<T, ApiError>>,
) -> Result<T, ApiError> {
    tokio::select! {
        biased;
        denied = revoked(service, caller) => Err(denied.into()),
        result = work => result,
    }
}

fn check_rpc(caller: &Caller, path: &str) -> Result<(), Denied> {
    if caller.is_unrestricted() || FOR_EVERY_USER.contains(&path) {
        return Ok(());
    }
    caller.check(permission_of(caller, path)?, [].into_iter())
}

/// The permission that the RPC with this path needs. An RPC that is missing in the command table is not permitted.
pub(super) fn permission_of(caller: &Caller, path: &str) -> Result<&'static CommandSpec, Denied> {
    table::by_rpc(path).ok_or_else(|| Denied::Action { user: caller.name().to_owned(), action: "" })
}

async fn log_in(service: &Service, header: &HeaderValue, address: Option<IpAddr>) -> Result<Caller, Denied> {
    let Some((user, password)) = parse(header) else {
        service.access.report_failed_login(&service.node().users(), address, "", &Denied::Malformed);
        return Err(Denied::Malformed);
    };
    let caller = service.accounts().log_in(address, &user, &password).await;
    caller.inspect_err(|denied| service.access.log.add(denied, &user, "grpc", RefusedIn::Request, String::new()))
}

/// Checks credentials. A connection remembers the last ones that were right, until the users change.
fn authenticated(service: &Service, header: &HeaderValue, connection: &Connection) -> Result<Caller, Denied> {
    let mut memory = connection.memory.lock();
    let known = memory.as_ref().and_then(|memory| memory.downcast_ref::<Known>());
    if let Some(Known { header: known, caller }) = known
        && known == header
        && caller.users_at == service.node().users_changed_at()
    {
        return Ok(caller.clone());
    }
    let address = connection.client.peer.map(|peer| peer.ip());
    let (user, password) = parse(header).ok_or(Denied::Malformed)?;
    let caller = service.accounts().authenticate(address, &user, &password)?;
    *memory = Some(Box::new(Known { header: header.clone(), caller: caller.clone() }));
    Ok(caller)
}

/// User and password.
pub(super) fn parse(header: &HeaderValue) -> Option<(String, Vec<u8>)> {
    let (scheme, encoded) = header.to_str().ok()?.split_once(' ')?;
    if !scheme.eq_ignore_ascii_case("basic") {
        return None;
    }
    let decoded = STANDARD.decode(encoded.trim()).ok()?;
    let colon = decoded.iter().position(|byte| *byte == b':')?;
    let user = String::from_utf8(decoded.get(..colon)?.to_vec()).ok()?;
    Some((user, decoded.get(colon + 1..)?.to_vec()))
}

/// The caller that the router has found.
pub(super) fn of<T>(request: &tonic::Request<T>) -> Result<Caller, Status> {
    let caller = request.extensions().get::<Caller>().cloned();
    caller.ok_or_else(|| ApiError::from(Denied::NotAuthenticated).into())
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]
mod tests {
    use prost::Message;
    use prost_types::FileDescriptorSet;

    use super::*;

    #[test]
    fn credentials_are_those_of_basic_authentication() {
        let parsed = |text: &str| parse(&HeaderValue::from_str(text).unwrap());
        assert_eq!(parsed("Basic YWxpY2U6czpjcmV0"), Some(("alice".into(), b"s:cret".to_vec())));
        assert_eq!(parsed("basic Og=="), Some((String::new(), Vec::new())));
        for text in ["", "Basic", "Basic ???", "Bearer YWxpY2U6cw==", "Basic YWxpY2U="] {
            assert_eq!(parsed(text), None, "{text}");
        }
    }

    #[test]
    fn every_rpc_has_its_permission() {
        let files = FileDescriptorSet::decode(millstream_proto::DESCRIPTORS).unwrap().file;
        let mut rpcs = 0;
        for file in files.iter().filter(|file| ["millstream.v1", "millstream.admin.v1"].contains(&file.package())) {
            for service in &file.service {
                for method in &service.method {
                    let path = format!("/{}.{}/{}", file.package(), service.name(), method.name());
                    assert!(table::by_rpc(&path).is_some() != FOR_EVERY_USER.contains(&path.as_str()), "{path}");
                    rpcs += 1;
                }
            }
        }
        assert!(30 < rpcs);
    }
}
