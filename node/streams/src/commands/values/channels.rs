//! The queries of PUBSUB. They cover the subscribers of all nodes.

use minicbor::{Decode, Encode};

use super::access::Checked;
use super::limit::Limit;
use crate::commands::subscribers::Counts;
use crate::types::blob::Blob;
use crate::types::channel::SubscriptionKind;
use crate::types::datum::Datum;

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum ChannelRead {
    /// The names that have subscribers, and that match the pattern if there is one.
    #[n(0)]
    Names(#[n(0)] SubscriptionKind, #[n(1)] Option<Blob>),
    /// Each of these names, followed by the number of its subscribers.
    #[n(1)]
    Subscribers(#[n(0)] SubscriptionKind, #[n(1)] Vec<Blob>),
    /// The number of names that have subscribers.
    #[n(2)]
    Count(#[n(0)] SubscriptionKind),
}

impl ChannelRead {
    pub(super) fn kind(&self) -> SubscriptionKind {
        let (Self::Names(kind, _) | Self::Subscribers(kind, _) | Self::Count(kind)) = self;
        *kind
    }

    /// `counts` are those of [`ChannelRead::kind`].
    pub(super) fn answer(&self, counts: &Counts, limit: &mut Limit) -> Checked<Datum> {
        match self {
            Self::Names(_, pattern) => limit.array(counts.names(pattern.as_deref()).iter().map(|name| &**name)),
            Self::Subscribers(_, names) => {
                let mut items = Vec::with_capacity(2 * names.len());
                for name in names {
                    limit.count(0)?;
                    items.extend([Datum::Bytes(limit.take(name)?), Datum::Integer(counts.of_name(name).cast_signed())]);
                }
                Ok(Datum::Array(items))
            }
            Self::Count(_) => Ok(Datum::count(counts.names(None).len())),
        }
    }
}
