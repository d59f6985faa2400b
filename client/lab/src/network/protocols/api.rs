//! The writes among the calls of `millstream.v1`, in protobuf and in JSON.

use millstream_proto::v1::batch_operation::Operation;
use millstream_proto::v1::{BatchRequest, SettleAction, Settlement};
use prost::Message;
use serde_json::Value;

use super::write::Write;

/// Each call with the function that describes it.
type Call = (&'static str, fn(&str, &str) -> Write);

const CALLS: [Call; 10] = [
    ("Append", Write::append),
    ("Schedule", Write::append),
    ("Ack", Write::to_stream),
    ("AckAndDelete", Write::to_stream),
    ("Settle", Write::to_stream),
    ("DeleteEntries", Write::to_stream),
    ("DeleteStream", Write::to_value),
    ("SetString", Write::to_value),
    ("SetHashFields", Write::to_value),
    ("DeleteHashFields", Write::to_value),
];

/// `call` may also be spelt as in JSON: `setString` or `set_string`.
fn write(call: &str, target: &str) -> Option<Write> {
    let call = call.replace('_', "");
    let (name, describe) = CALLS.iter().find(|(name, _)| name.eq_ignore_ascii_case(&call))?;
    Some(describe(name, target))
}

/// Only an acknowledgement counts. A library extends and releases deliveries at any time, and a failure stores no result.
pub(super) fn settle(stream: &str, settlements: &[Settlement]) -> Option<Write> {
    let acknowledges = settlements.iter().any(|settlement| settlement.action() == SettleAction::Ack);
    if acknowledges { write("Settle", stream) } else { None }
}

pub(super) fn from_protobuf(call: &str, body: &[u8]) -> Option<Write> {
    let operation = match call {
        "Append" => Operation::Append(Message::decode(body).ok()?),
        "Schedule" => Operation::Schedule(Message::decode(body).ok()?),
        "Ack" => Operation::Ack(Message::decode(body).ok()?),
        "AckAndDelete" => Operation::AckAndDelete(Message::decode(body).ok()?),
        "Settle" => Operation::Settle(Message::decode(body).ok()?),
        "DeleteEntries" => Operation::DeleteEntries(Message::decode(body).ok()?),
        "DeleteStream" => Operation::DeleteStream(Message::decode(body).ok()?),
        "SetString" => Operation::SetString(Message::decode(body).ok()?),
        "SetHashFields" => Operation::SetHashFields(Message::decode(body).ok()?),
        "DeleteHashFields" => Operation::DeleteHashFields(Message::decode(body).ok()?),
        "Batch" => {
            let operations = BatchRequest::decode(body).ok()?.operations;
            let writes = operations.into_iter().filter_map(|operation| from_operation(&operation.operation?));
            return Write::atomic(call, writes.collect());
        }
        _ => return None,
    };
    from_operation(&operation)
}

fn from_operation(operation: &Operation) -> Option<Write> {
    match operation {
        Operation::Append(request) => write("Append", &request.stream),
        Operation::Schedule(request) => write("Schedule", &request.stream),
        Operation::Ack(request) => write("Ack", &request.stream),
        Operation::AckAndDelete(request) => write("AckAndDelete", &request.stream),
        Operation::Settle(request) => settle(&request.stream, &request.settlements),
        Operation::DeleteEntries(request) => write("DeleteEntries", &request.stream),
        Operation::DeleteStream(request) => write("DeleteStream", &request.stream),
        Operation::SetString(request) => write("SetString", &request.key),
        Operation::SetHashFields(request) => write("SetHashFields", &request.key),
        Operation::DeleteHashFields(request) => write("DeleteHashFields", &request.key),
        _ => None,
    }
}

pub(super) fn from_json(call: &str, request: &Value) -> Option<Write> {
    if call == "Batch" {
        let operations = request.get("operations")?.as_array()?.iter().filter_map(Value::as_object).flatten();
        return Write::atomic(call, operations.filter_map(|(call, request)| from_json(call, request)).collect());
    }
    if let Some(settlements) = request.get("settlements").and_then(Value::as_array) {
        let ack = SettleAction::Ack;
        settlements.iter().find(|it| it["action"] == ack.as_str_name() || it["action"] == ack as i32)?;
    }
    write(call, request.get("stream").or(request.get("key"))?.as_str()?)
}
