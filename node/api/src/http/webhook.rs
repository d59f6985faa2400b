//! `POST /streams/NAME` stores the body and chosen headers of a request as one entry.

use bytes::Bytes;
use http::header::{AUTHORIZATION, PROXY_AUTHORIZATION};
use http::{HeaderMap, HeaderName, Request, Uri};
use millstream_node_json::id_text;
use millstream_node_service::Service;
use millstream_node_transport::grpc::Connection;
use millstream_proto::json_fields::JSON_FIELDS;
use millstream_proto::v1 as pb;
use millstream_streams::ProducerId;
use prost::Message;
use tonic::Status;

use super::body::{self, Content};
use super::calls::{Answer, Calls, IDEMPOTENCY_KEY, JSON, response};
use super::failure::Failure;
use super::url::Url;
use crate::credentials;
use crate::errors::{ApiError, Result};

const APPEND: &str = "/millstream.v1.StreamService/Append";
const BODY: &str = "body";
/// The parameter with the names of the headers to store.
const HEADERS: &str = "headers";
/// The parameter with the name of the header that identifies a delivery.
const IDEMPOTENCY_HEADER: &str = "idempotency-header";

pub(super) fn store(
    service: &Service,
    calls: Calls,
    connection: &Connection,
    mut url: Url,
    request: Request<Content>,
) -> std::result::Result<Answer, Failure> {
    let [names, key_name] = url.parameters([HEADERS, IDEMPOTENCY_HEADER])?;
    let (head, content) = request.into_parts();
    body::refuse_compression(&head.headers)?;
    let mut append = pb::AppendRequest {
        stream: url.stream,
        fields: chosen_headers(&head.headers, &names.unwrap_or_default())?,
        idempotency: idempotency(&head.headers, key_name)?,
        ..Default::default()
    };
    let must_wait = append.idempotency.is_some() && !service.node().is_upgrade_finished();
    let bytes_max = service.limits.entry_bytes_max;
    let reply = calls.for_webhook().call(connection, Uri::from_static(APPEND), None, async move {
        if must_wait {
            return Err(ApiError::until_upgrade("a webhook with an idempotency key").into());
        }
        append.fields.insert(0, pb::Field { name: BODY.into(), value: body::read(content, bytes_max).await? });
        Ok(append.encode_to_vec().into())
    });
    Ok(Box::pin(async move {
        let appended = pb::AppendResponse::decode(reply.await?.encoded);
        let pb::AppendResponse { id, duplicate, .. } = appended.map_err(|error| Status::internal(error.to_string()))?;
        // A sender is a stranger, who needs to know nothing about the cluster.
        let json = serde_json::json!({ "id": id.map(id_text), "duplicate": duplicate });
        Ok(response(JSON, format!("{json}\n").into()))
    }))
}

/// A field for each header that the request has, with the name in lower case. Several values are joined, as HTTP defines.
fn chosen_headers(headers: &HeaderMap, names: &[u8]) -> Result<Vec<pb::Field>> {
    let mut fields: Vec<pb::Field> = Vec::new();
    for name in names.split(|byte| *byte == b',').filter(|name| !name.is_empty()) {
        let name = header_name(HEADERS, name)?;
        if name == BODY || name == JSON_FIELDS {
            return Err(ApiError::invalid(HEADERS, format!("the name {name} is reserved")));
        }
        let values: Vec<&[u8]> = headers.get_all(&name).iter().map(|value| value.as_bytes()).collect();
        if !values.is_empty() && fields.iter().all(|field| field.name != name.as_str()) {
            fields.push(pb::Field { name: name.to_string().into(), value: values.join(&b", "[..]).into() });
        }
    }
    Ok(fields)
}

fn idempotency(headers: &HeaderMap, key_name: Option<Bytes>) -> Result<Option<pb::Idempotency>> {
    let name = match key_name {
        Some(name) => header_name(IDEMPOTENCY_HEADER, &name)?,
        None if headers.contains_key(IDEMPOTENCY_KEY) => IDEMPOTENCY_KEY,
        None => return Ok(None),
    };
    let key = headers.get(&name).filter(|key| !key.is_empty());
    let missing = || ApiError::invalid(IDEMPOTENCY_HEADER, format!("the request has no value for the header {name}"));
    // Two senders may count their deliveries alike. Neither name can contain a colon.
    let login = headers.get(AUTHORIZATION).and_then(credentials::parse);
    let user = login.map_or_else(|| "default".to_owned(), |(user, _)| user);
    let key = Bytes::from([user.as_bytes(), name.as_ref(), key.ok_or_else(missing)?.as_bytes()].join(&b':'));
    let producer_id = Bytes::copy_from_slice(ProducerId::WEBHOOKS.as_bytes());
    Ok(Some(pb::Idempotency { producer_id, key_choice: Some(pb::idempotency::KeyChoice::Key(key)) }))
}

fn header_name(parameter: &str, name: &[u8]) -> Result<HeaderName> {
    let name =
        HeaderName::from_bytes(name.trim_ascii()).map_err(|_| ApiError::invalid(parameter, "must name headers"))?;
    if name == AUTHORIZATION || name == PROXY_AUTHORIZATION {
        return Err(ApiError::invalid(
            parameter,
            format!("cannot name {name}, because the stream would keep a password"),
        ));
    }
    Ok(name)
}
