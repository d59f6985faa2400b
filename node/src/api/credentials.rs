//! Who calls: the user in the metadata `authorization`, with the rules of HTTP's Basic authentication.

use std::sync::PoisonError;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::header::AUTHORIZATION;
use http::{HeaderValue, Request};
use tonic::Status;

use super::errors::ApiError;
use crate::access::{self, Caller, Denied};
use crate::service::Service;
use crate::world::Connection;

/// RPCs that need no permission beyond a valid user: a session alone changes nothing.
const FOR_EVERY_USER: [&str; 2] =
    ["/millstream.v1.SessionService/OpenSession", "/millstream.v1.SessionService/CloseSession"];

/// Credentials that were right, and their user.
struct Known {
    header: HeaderValue,
    caller: Caller,
}

/// The caller, if it may call this RPC.
pub(super) fn caller<B>(service: &Service, request: &Request<B>, connection: &Connection) -> Result<Caller, Denied> {
    let caller = match request.headers().get(AUTHORIZATION) {
        Some(header) => authenticated(service, header, connection)?,
        None => service.anonymous()?,
    };
    let path = request.uri().path();
    if !caller.is_unrestricted() && !FOR_EVERY_USER.contains(&path) {
        // An RPC that is missing in the table is not permitted.
        caller.check(access::by_rpc(path).unwrap_or(usize::MAX), [].into_iter()).inspect_err(|denied| {
            service.access.log.add(denied, caller.name(), path, false, String::new());
        })?;
    }
    Ok(caller)
}

/// Checks credentials. A connection remembers the last ones that were right, until the users change.
fn authenticated(service: &Service, header: &HeaderValue, connection: &Connection) -> Result<Caller, Denied> {
    let mut memory = connection.memory.lock().unwrap_or_else(PoisonError::into_inner);
    let known = memory.as_ref().and_then(|memory| memory.downcast_ref::<Known>());
    if let Some(Known { header: known, caller }) = known
        && known == header
        && caller.users_at == service.replica.users_changed_at()
    {
        return Ok(caller.clone());
    }
    let address = connection.peer.map(|peer| peer.ip());
    let (user, password) = parse(header).ok_or(Denied::Malformed)?;
    let caller = service.authenticate(address, &user, &password).inspect_err(|denied| {
        service.access.log.add(denied, &user, "grpc", false, String::new());
    })?;
    *memory = Some(Box::new(Known { header: header.clone(), caller: caller.clone() }));
    Ok(caller)
}

/// User and password.
fn parse(header: &HeaderValue) -> Option<(String, Vec<u8>)> {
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
                    assert!(access::by_rpc(&path).is_some() != FOR_EVERY_USER.contains(&path.as_str()), "{path}");
                    rpcs += 1;
                }
            }
        }
        assert!(30 < rpcs);
    }
}
