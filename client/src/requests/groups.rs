//! The calls that manage and list groups and consumers.

use bytes::Bytes;
use millstream_proto::v1 as pb;

use super::messages;
use crate::types::{Response, receipt};
use crate::{Client, ConsumerCreated, ConsumerDeleted, ConsumerInfo, Error, GroupInfo, GroupPosition, Receipt};

/// A group to create (XGROUP CREATE).
#[derive(Debug, Clone, PartialEq)]
pub struct CreateGroup(pub(crate) pb::CreateGroupRequest);

impl CreateGroup {
    /// Creates `group` in `stream`.
    pub fn new(stream: impl Into<String>, group: impl Into<String>, position: GroupPosition) -> Self {
        let position = Some(position.into());
        Self(pb::CreateGroupRequest { stream: stream.into(), group: group.into(), position, ..Default::default() })
    }

    /// Also creates the stream if it does not exist (MKSTREAM).
    pub fn create_stream(mut self) -> Self {
        self.0.create_stream = true;
        self
    }

    /// Number of entries that the group counts as read, for its lag. Default: unknown.
    pub fn entries_read(mut self, entries: u64) -> Self {
        self.0.entries_read = Some(entries);
        self
    }
}

impl Response for pb::CreateGroupResponse {
    type Value = Receipt;

    fn value(self) -> Receipt {
        receipt(self.receipt)
    }
}

impl Response for pb::SetGroupPositionResponse {
    type Value = Receipt;

    fn value(self) -> Receipt {
        receipt(self.receipt)
    }
}

/// The result of deleting a group (XGROUP DESTROY).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct GroupDeleted {
    /// Whether it existed.
    pub existed: bool,
    /// The position of the command in the log.
    pub receipt: Receipt,
}

impl Response for pb::DeleteGroupResponse {
    type Value = GroupDeleted;

    fn value(self) -> GroupDeleted {
        GroupDeleted { existed: self.deleted, receipt: receipt(self.receipt) }
    }
}

/// A page of groups, sorted by name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupPage {
    /// The groups.
    pub groups: Vec<GroupInfo>,
    /// Token of the next page; `None` after the last.
    pub next: Option<Bytes>,
}

impl Response for pb::ListGroupsResponse {
    type Value = GroupPage;

    fn value(self) -> GroupPage {
        let groups = self.groups.into_iter().map(GroupInfo::from_message);
        GroupPage { groups: groups.collect(), next: next(self.next_page_token) }
    }
}

/// A page of consumers, sorted by name.
#[derive(Debug, Clone, PartialEq)]
pub struct ConsumerPage {
    /// The consumers.
    pub consumers: Vec<ConsumerInfo>,
    /// Token of the next page; `None` after the last.
    pub next: Option<Bytes>,
}

impl Response for pb::ListConsumersResponse {
    type Value = ConsumerPage;

    fn value(self) -> ConsumerPage {
        ConsumerPage { consumers: self.consumers, next: next(self.next_page_token) }
    }
}

fn next(token: Bytes) -> Option<Bytes> {
    Some(token).filter(|token| !token.is_empty())
}

impl Client {
    /// Creates a group.
    pub async fn create_group(&self, create: CreateGroup) -> Result<Receipt, Error> {
        self.send(create.0).await
    }

    /// Sets a group's position (XGROUP SETID). Pending entries stay, except that those with an ordering key after
    /// the position are delivered again in their order. `entries_read` is the number of entries that the
    /// group counts as read; `None` if unknown.
    pub async fn set_group_position(
        &self,
        stream: impl Into<String>,
        group: impl Into<String>,
        position: GroupPosition,
        entries_read: Option<u64>,
    ) -> Result<Receipt, Error> {
        self.send(messages::set_group_position(stream, group, position, entries_read)).await
    }

    /// Removes a group with its pending entries.
    pub async fn delete_group(
        &self,
        stream: impl Into<String>,
        group: impl Into<String>,
    ) -> Result<GroupDeleted, Error> {
        self.send(messages::delete_group(stream, group)).await
    }

    /// Creates a consumer. Reading as a new consumer also creates it.
    pub async fn create_consumer(
        &self,
        stream: impl Into<String>,
        group: impl Into<String>,
        consumer: impl Into<String>,
    ) -> Result<ConsumerCreated, Error> {
        self.send(messages::create_consumer(stream, group, consumer)).await
    }

    /// Removes a consumer and its pending entries. Claim them first if another consumer should process them.
    pub async fn delete_consumer(
        &self,
        stream: impl Into<String>,
        group: impl Into<String>,
        consumer: impl Into<String>,
    ) -> Result<ConsumerDeleted, Error> {
        self.send(messages::delete_consumer(stream, group, consumer)).await
    }

    /// Lists up to 1,000 groups of a stream by name. `page` is the [`GroupPage::next`] of the previous page, or `None`.
    pub async fn list_groups(&self, stream: impl Into<String>, page: Option<Bytes>) -> Result<GroupPage, Error> {
        self.send(messages::list_groups(stream, page)).await
    }

    /// Lists all groups of a stream by name. The pages are read at different times, so groups created or removed in the
    /// meantime may be missing or included.
    pub async fn list_groups_all(&self, stream: impl Into<String>) -> Result<Vec<GroupInfo>, Error> {
        let stream = stream.into();
        let (mut groups, mut page) = (Vec::new(), None);
        loop {
            let response = self.list_groups(&stream, page).await?;
            groups.extend(response.groups);
            page = response.next;
            if page.is_none() {
                return Ok(groups);
            }
        }
    }

    /// Lists up to 1,000 consumers of a group by name. `page` is the [`ConsumerPage::next`] of the previous page, or
    /// `None`.
    pub async fn list_consumers(
        &self,
        stream: impl Into<String>,
        group: impl Into<String>,
        page: Option<Bytes>,
    ) -> Result<ConsumerPage, Error> {
        self.send(messages::list_consumers(stream, group, page)).await
    }

    /// Lists all consumers of a group by name. The pages are read at different times, so consumers created or removed
    /// in the meantime may be missing or included.
    pub async fn list_consumers_all(
        &self,
        stream: impl Into<String>,
        group: impl Into<String>,
    ) -> Result<Vec<ConsumerInfo>, Error> {
        let (stream, group) = (stream.into(), group.into());
        let (mut consumers, mut page) = (Vec::new(), None);
        loop {
            let response = self.list_consumers(&stream, &group, page).await?;
            consumers.extend(response.consumers);
            page = response.next;
            if page.is_none() {
                return Ok(consumers);
            }
        }
    }
}
