use minicbor::{Decode, Encode};

use super::common::apply::{Apply, Context, Stop};
use super::{ConfigureStream, CreateGroup, GroupPosition, SetPolicy};
use crate::stream::config::Retention;
use crate::stream::group::policy::{Backoff, Policy};
use crate::stream::references::References;
use crate::types::entry_id::EntryId;
use crate::types::names::{GroupName, StreamName};
use crate::types::refusal::Refusal;

const LEASE_MS: u64 = 30_000;
/// With the default backoff, a job outlasts an outage of 14 minutes.
const MAX_DELIVERIES: u64 = 20;
/// A suffix keeps the dead letters under the permissions and the quota of their stream.
const DEAD_LETTER_SUFFIX: &[u8] = b":dead";

/// Makes a stream and a group a queue of jobs (XGROUP QUEUE). It applies [`CreateGroup`], [`SetPolicy`] and [`ConfigureStream`] as far as
/// they are needed, so a repetition changes nothing.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct DeclareQueue {
    /// A missing stream is created.
    #[n(0)]
    pub stream: StreamName,
    /// A missing group is created before the first entry.
    #[n(1)]
    pub group: GroupName,
    /// The options that the client has named. The others keep their values.
    #[n(2)]
    pub options: Box<Policy>,
    /// The options that the group gets if it still lacks them. They are in the log, so that a later release can choose others.
    #[n(3)]
    pub defaults: Box<Policy>,
    /// Replaces the retention by one that deletes an entry when all groups have finished it.
    #[n(4)]
    pub delete_finished: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct QueueDeclared {
    /// False if the queue was like this already.
    #[n(0)]
    pub changed: bool,
}

impl DeclareQueue {
    /// A declaration with the defaults of this release.
    pub fn new(stream: StreamName, group: GroupName, options: Policy, delete_finished: bool) -> Result<Self, Refusal> {
        let by_suffix = StreamName::from_bytes(stream.db(), &[stream.as_bytes(), DEAD_LETTER_SUFFIX].concat()).ok();
        let Some(dead_letter_stream) = options.dead_letter_stream.clone().or(by_suffix) else {
            return Err(Refusal::invalid(
                "stream",
                "has too long a name for the suffix \":dead\"; name a dead-letter stream",
            ));
        };
        let defaults = Policy {
            lease_ms: Some(LEASE_MS),
            backoff: Some(Backoff::DEFAULT),
            max_deliveries: Some(MAX_DELIVERIES),
            dead_letter_stream: Some(dead_letter_stream),
            ..Policy::default()
        };
        Ok(DeclareQueue { stream, group, options: Box::new(options), defaults: Box::new(defaults), delete_finished })
    }

    fn declare(&self, context: &mut Context<'_>) -> Result<(), Stop> {
        let (stream, group) = (&self.stream, &self.group);
        if context.state.keyspace.find_group(stream, group).is_err() {
            let create = CreateGroup {
                stream: stream.clone(),
                group: group.clone(),
                position: GroupPosition::After(EntryId::MIN),
                create_stream: true,
                entries_read: None,
                defaults: None,
            };
            create.apply(context)?;
        }

        let (found, of_group) = context.state.keyspace.find_group(stream, group)?;
        let (present, retention) = (of_group.policy().cloned().unwrap_or_default(), found.config().retention);
        let (own, mut defaults) = (Policy::clone(&self.options).or(present), Policy::clone(&self.defaults));
        // A dead letter would let the next entries of its key overtake it, so only the client may ask for that.
        if own.ordering_key.is_some() {
            defaults.max_deliveries = None;
        }
        let policy = own.or(defaults);
        let set =
            SetPolicy { stream: stream.clone(), group: group.clone(), policy: Some(Box::new(policy)), update: None };
        set.check()?;
        set.apply(context)?;

        let only_unfinished = Retention { max_length: Some(0), references: References::Acked, ..Retention::default() };
        if self.delete_finished && retention != only_unfinished {
            let configure = ConfigureStream {
                stream: stream.clone(),
                create_stream: false,
                idempotency_duration_s: None,
                idempotency_keys_max: None,
                retention: Some(only_unfinished),
            };
            configure.apply(context)?;
        }
        Ok(())
    }
}

impl Apply for DeclareQueue {
    type Reply = QueueDeclared;

    fn keys(&self) -> Vec<&StreamName> {
        let dead_letter_stream = self.options.dead_letter_stream.as_ref().or(self.defaults.dead_letter_stream.as_ref());
        [&self.stream].into_iter().chain(dead_letter_stream).collect()
    }

    fn byte_len(&self) -> usize {
        self.options.byte_len()
    }

    fn check(&self) -> Result<(), Refusal> {
        self.options.check_options(&self.stream)
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<QueueDeclared, Stop> {
        let changes_before = context.state.keyspace.change_count();
        context.undone_if_refused(|context| self.declare(context))?;
        Ok(QueueDeclared { changed: changes_before < context.state.keyspace.change_count() })
    }
}
