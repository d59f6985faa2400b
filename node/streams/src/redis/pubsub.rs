//! The commands of pub/sub. A node executes those that change the subscriptions of a connection.

use super::arguments::{Arguments, ErrorReply, Parsed};
use super::call::{Call, Encoder};
use super::encode::{self, Payloads};
use super::local::Local::{Subscribe, Unsubscribe};
use super::resp::Resp;
use super::spec::Execution::{Container, Help, Node, Parse};
use super::spec::KeyPositions::ShardChannels;
use super::spec::{ANY, CommandSpec, spec};
use super::topology;
use super::values::reply;
use crate::commands::values::ChannelRead;
use crate::commands::{Command, Outcome, Publish, Query, ReadValues, Reply};
use crate::limits::NAME_BYTES_MAX;
use crate::types::blob::Blob;
use crate::types::channel::SubscriptionKind::{self, Channel, Pattern, ShardChannel};

#[rustfmt::skip]
pub(super) const ROWS: &[CommandSpec] = &[
    spec("publish", 3, "pubsub loading stale fast", Parse(|it, encode| publish(it, encode, false), receivers))
        .docs("pubsub", "2.0.0", "Sends a message to the subscribers of a channel.", "channel message"),
    spec("spublish", 3, "pubsub loading stale fast", Parse(|it, encode| publish(it, encode, true), receivers))
        .keys(ShardChannels { last: 1 }, ANY)
        .docs("pubsub", "7.0.0", "Sends a message to the subscribers of a shard channel.", "shardchannel message"),
    spec("subscribe", -2, "denyoom pubsub noscript loading stale", Node(Subscribe(Channel)))
        .docs("pubsub", "2.0.0", "Subscribes to channels.", "channel ..."),
    spec("psubscribe", -2, "denyoom pubsub noscript loading stale", Node(Subscribe(Pattern)))
        .docs("pubsub", "2.0.0", "Subscribes to the channels that match patterns.", "pattern:pattern ..."),
    spec("ssubscribe", -2, "denyoom pubsub noscript loading stale", Node(Subscribe(ShardChannel)))
        .keys(ShardChannels { last: -1 }, ANY)
        .docs("pubsub", "7.0.0", "Subscribes to shard channels.", "shardchannel ..."),
    spec("unsubscribe", -1, "pubsub noscript loading stale", Node(Unsubscribe(Channel)))
        .docs("pubsub", "2.0.0", "Ends subscriptions to channels.", "[channel ...]"),
    spec("punsubscribe", -1, "pubsub noscript loading stale", Node(Unsubscribe(Pattern)))
        .docs("pubsub", "2.0.0", "Ends subscriptions to patterns.", "[pattern:pattern ...]"),
    spec("sunsubscribe", -1, "pubsub noscript loading stale", Node(Unsubscribe(ShardChannel)))
        .keys(ShardChannels { last: -1 }, ANY)
        .docs("pubsub", "7.0.0", "Ends subscriptions to shard channels.", "[shardchannel ...]"),
    spec("pubsub", -2, "", Container)
        .docs("pubsub", "2.8.0", "A container for commands that describe the subscriptions of all nodes.", ""),
    spec("pubsub|channels", -2, "pubsub loading stale", Parse(|it, encode| names(it, encode, Channel), reply))
        .docs("pubsub", "2.8.0", "Returns the channels that have subscribers.", "[pattern:pattern]"),
    spec("pubsub|help", 2, "loading stale", Help)
        .docs("pubsub", "6.2.0", "Prints this help.", ""),
    spec("pubsub|numpat", 2, "pubsub loading stale",
        Parse(|it, encode| Ok(read(it, encode, ChannelRead::Count(Pattern))), reply))
        .docs("pubsub", "2.8.0", "Returns the number of patterns that have subscribers.", ""),
    spec("pubsub|numsub", -2, "pubsub loading stale", Parse(|it, encode| subscribers(it, encode, Channel), reply))
        .docs("pubsub", "2.8.0", "Returns the numbers of subscribers of channels.", "[channel ...]"),
    spec("pubsub|shardchannels", -2, "pubsub loading stale",
        Parse(|it, encode| names(it, encode, ShardChannel), reply))
        .docs("pubsub", "7.0.0", "Returns the shard channels that have subscribers.", "[pattern:pattern]"),
    spec("pubsub|shardnumsub", -2, "pubsub loading stale",
        Parse(|it, encode| subscribers(it, encode, ShardChannel), reply))
        .docs("pubsub", "7.0.0", "Returns the numbers of subscribers of shard channels.", "[shardchannel ...]"),
];

/// The name of a channel, or a pattern. Fails if it has more than [`NAME_BYTES_MAX`] bytes.
pub fn channel(name: &[u8]) -> Parsed<Blob> {
    if NAME_BYTES_MAX < name.len() {
        let text = format!("a channel or a pattern may have {NAME_BYTES_MAX} bytes at most in Millstream");
        return Err(ErrorReply::limit(text));
    }
    Ok(name.into())
}

fn publish(arguments: &mut Arguments<'_>, encode: Encoder, is_sharded: bool) -> Parsed<Call> {
    let channel = channel(arguments.next()?)?;
    if topology::is_sentinel_event(SubscriptionKind::of_channel(is_sharded), &channel) {
        return Err(ErrorReply::limit("this channel is reserved for the events of Sentinel in Millstream"));
    }
    Ok(Call::command(Publish { channel, is_sharded, payload: arguments.next()?.into() }, encode))
}

fn receivers(_: &Command, outcome: &Outcome, _: &mut Payloads) -> Resp {
    match outcome {
        Ok(Reply::Published(published)) => encode::integer(published.receivers),
        Ok(_) => encode::mismatched(),
        Err(refusal) => encode::refused(refusal),
    }
}

fn names(arguments: &Arguments<'_>, encode: Encoder, kind: SubscriptionKind) -> Parsed<Call> {
    if 1 < arguments.len() {
        return Err(arguments.invalid_tail("PUBSUB"));
    }
    let pattern = arguments.peek().map(|pattern| channel(pattern)).transpose()?;
    Ok(read(arguments, encode, ChannelRead::Names(kind, pattern)))
}

fn subscribers(arguments: &Arguments<'_>, encode: Encoder, kind: SubscriptionKind) -> Parsed<Call> {
    let names = arguments.rest().iter().map(|name| channel(name)).collect::<Parsed<_>>()?;
    Ok(read(arguments, encode, ChannelRead::Subscribers(kind, names)))
}

fn read(arguments: &Arguments<'_>, encode: Encoder, operation: ChannelRead) -> Call {
    let read = ReadValues { name: arguments.name().into(), keys: Vec::new(), operation: operation.into(), seed: None };
    Call::command(Query::Values(read), encode)
}
