//! The numbers of subscribers in cluster mode.
//!
//! A node of a Redis Cluster counts only its own subscribers, and cluster clients add up the replies of all nodes. In the other
//! modes a client talks to one node, so the state machine counts the subscribers of all.

use millstream_node_config::RespMode;
use millstream_streams::ClusterLimit;
use millstream_streams::commands::values::{ChannelRead, ValueRead};
use millstream_streams::redis::call::Call;
use millstream_streams::redis::listings::Visible;
use millstream_streams::redis::{Resp, encode, glob};
use millstream_streams::{Command, Query, ReadValues};

use super::Connection;

impl Connection {
    /// In cluster mode, makes a call that counts subscribers count only those of this node.
    pub(super) fn count_own_subscribers(&self, call: &mut Call) {
        if self.server.options.mode != RespMode::Cluster {
            return;
        }
        let Call::Execute(operation) = call else { return };
        match &operation.commands[..] {
            [Command::Query(Query::Values(ReadValues { operation: ValueRead::Channel(read), .. }))] => {
                *call = Call::Reply(self.describe_own_subscribers(read));
            }
            [Command::Publish(publish)] => {
                let receivers =
                    self.server.service.node().watch().channels().receivers(&publish.channel, publish.is_sharded);
                operation.set_reply(encode::integer(receivers as u64));
            }
            _ => {}
        }
    }

    /// PUBSUB. It needs no leader.
    fn describe_own_subscribers(&self, read: &ChannelRead) -> Resp {
        let channels = self.server.service.node().watch().channels();
        match read {
            ChannelRead::Count(kind) => encode::integer(channels.names(*kind) as u64),
            ChannelRead::Subscribers(kind, names) => {
                let count = |name| encode::integer(channels.subscribers_of(*kind, name) as u64);
                Resp::Array(names.iter().flat_map(|name| [Resp::Bulk(name.into()), count(name)]).collect())
            }
            ChannelRead::Names(kind, pattern) => {
                let mut names = channels.list(*kind);
                names.retain(|name| pattern.as_ref().is_none_or(|pattern| glob::matches(pattern, name)));
                let account = self.current_account();
                names.retain(|name| account.as_ref().is_some_and(|account| account.may_use_channel(name)));
                if self.limit(ClusterLimit::Reply) < names.iter().map(|name| name.len()).sum() {
                    return Resp::Error(self.limit_error(ClusterLimit::Reply));
                }
                Resp::Array(names.iter().map(|name| Resp::Bulk(name.into())).collect())
            }
        }
    }
}
