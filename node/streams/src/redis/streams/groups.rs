//! XGROUP.

use crate::commands::{
    Command, CreateConsumer, CreateGroup, DeleteConsumer, DeleteGroup, GroupPosition, Outcome, SetGroupPosition,
};
use crate::redis::arguments::{Arguments, ErrorReply, Parsed, id_or_end, strict_id};
use crate::redis::call::{Call, Encoder, Wanted};
use crate::redis::encode::{self, Payloads};
use crate::redis::resp::Resp;
use crate::types::refusal::Refusal;

/// CREATE.
pub(crate) fn create(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    // Redis finds out that an option is repeated only after it has looked up the key.
    let repeats_options = 6 < arguments.len();
    let stream = arguments.stream()?;
    let group = arguments.group()?;
    let position = arguments.next()?;
    let mut create_stream = false;
    let mut entries_read = None;
    while !arguments.is_empty() {
        if arguments.take_word("MKSTREAM") {
            create_stream = true;
        } else if arguments.take_option("ENTRIESREAD", 1) {
            entries_read = read_counter(arguments)?;
        } else {
            return Err(arguments.invalid_tail("XGROUP"));
        }
    }
    let position = match &**position {
        _ if repeats_options => Err(arguments.invalid_tail("XGROUP")),
        b"$" => Ok(GroupPosition::End),
        id => strict_id(id, 0).map(GroupPosition::After),
    };
    match position {
        Ok(position) => Ok(Call::command(
            CreateGroup { stream, group, position, create_stream, entries_read, defaults: None },
            encode,
        )),
        Err(error) if create_stream => Err(error),
        // Redis looks up the key before it checks the id.
        Err(error) => Ok(Call::presence(stream, None, key_required(), Err(error))),
    }
}

/// SETID.
pub(crate) fn set_id(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    let repeats_options = 5 < arguments.len();
    let stream = arguments.stream()?;
    let group = arguments.group()?;
    let position = arguments.next()?;
    let mut entries_read = None;
    while !arguments.is_empty() {
        if !arguments.take_option("ENTRIESREAD", 1) {
            return Err(arguments.invalid_tail("XGROUP"));
        }
        entries_read = read_counter(arguments)?;
    }
    let position = match &**position {
        _ if repeats_options => Err(arguments.invalid_tail("XGROUP")),
        b"$" => Ok(GroupPosition::End),
        // Only here, Redis accepts `-` and `+` as ids.
        id => id_or_end(id, 0).map(GroupPosition::After),
    };
    match position {
        Ok(position) => Ok(Call::command(SetGroupPosition { stream, group, position, entries_read }, encode)),
        Err(error) => {
            let no_group = encode::no_group_for_key(&stream, &group);
            let wanted = vec![
                Wanted { stream: stream.clone(), group: None, missing: key_required() },
                Wanted { stream, group: Some(group), missing: no_group },
            ];
            Ok(Call::all_present(wanted, Err(error)))
        }
    }
}

pub(crate) fn destroy(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    Ok(Call::command(DeleteGroup { stream: arguments.stream()?, group: arguments.group()? }, encode))
}

pub(crate) fn create_consumer(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    let stream = arguments.stream()?;
    let group = arguments.group()?;
    Ok(Call::command(CreateConsumer { stream, group, consumer: arguments.consumer()? }, encode))
}

pub(crate) fn delete_consumer(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    let stream = arguments.stream()?;
    let group = arguments.group()?;
    Ok(Call::command(DeleteConsumer { stream, group, consumer: arguments.consumer()?, if_empty: false }, encode))
}

/// The reply to CREATE and SETID.
pub(crate) fn ok_reply(command: &Command, outcome: &Outcome, payloads: &mut Payloads) -> Resp {
    missing(outcome).unwrap_or_else(|| encode::ok(command, outcome, payloads))
}

/// The reply to CREATECONSUMER and DELCONSUMER.
pub(crate) fn number_reply(_: &Command, outcome: &Outcome, _: &mut Payloads) -> Resp {
    missing(outcome).unwrap_or_else(|| encode::number(outcome))
}

pub(crate) fn destroy_reply(_: &Command, outcome: &Outcome, _: &mut Payloads) -> Resp {
    match outcome {
        Err(Refusal::GroupNotFound { .. }) => Resp::Integer(0),
        outcome => missing(outcome).unwrap_or_else(|| encode::number(outcome)),
    }
}

/// The error of the subcommands for a missing stream or group.
fn missing(outcome: &Outcome) -> Option<Resp> {
    match outcome {
        Err(Refusal::StreamNotFound { .. }) => Some(key_required()),
        Err(Refusal::GroupNotFound { stream, group }) => Some(encode::no_group_for_key(stream, group)),
        _ => None,
    }
}

fn key_required() -> Resp {
    Resp::Error(
        "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM option \
         to create an empty stream automatically."
            .into(),
    )
}

/// -1: not known.
fn read_counter(arguments: &mut Arguments<'_>) -> Parsed<Option<u64>> {
    match arguments.integer()? {
        -1 => Ok(None),
        count => match u64::try_from(count) {
            Ok(count) => Ok(Some(count)),
            Err(_) => Err(ErrorReply::err("value for ENTRIESREAD must be positive or -1")),
        },
    }
}
