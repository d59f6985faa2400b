//! Builds a key in several log entries from the steps that a [`KeyCopy`](crate::undo::KeyCopy) makes of another state.
//!
//! The key has a temporary name until the last step. Each step postpones its expiry, so an import that is given up leaves nothing
//! behind, and one whose key was deleted meanwhile is refused.

use minicbor::{Decode, Encode};

use super::common::apply::{Apply, Context, Stop};
use super::merge::Merge;
use super::values::{KeyWrite, ValueWrite, WriteValues};
use crate::encoding::block::BlockError;
use crate::encoding::codec;
use crate::limits::IMPORT_EXPIRY_MS;
use crate::stream::Stream;
use crate::stream::config::{Extensions, StreamConfig};
use crate::stream::counters::Counters;
use crate::stream::group::Group;
use crate::stream::group::import::{ExportedGroup, Member};
use crate::stream::group::policy::Policy;
use crate::stream::idempotency::{IdempotencyKey, ProducerId};
use crate::stream::schedule::{Named, Schedule};
use crate::types::blob::Blob;
use crate::types::entry::{Entry, Fields};
use crate::types::entry_id::EntryId;
use crate::types::names::{GroupName, Key, ScheduleName};
use crate::types::refusal::Refusal;

/// One step of the recovery of a key. Only nodes make this command.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Import {
    /// The temporary key.
    #[n(0)]
    pub key: Key,
    /// The step creates the key. Otherwise the key must exist.
    #[n(1)]
    pub is_first: bool,
    #[n(2)]
    pub step: ImportStep,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Imported {
    /// A merge has more live entries to copy, so the same step must be sent again.
    #[n(0)]
    #[cbor(with = "codec::flag", has_nil)]
    pub must_repeat: bool,
}

/// A part of a key. It is encoded, because it consists of private types.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
#[cbor(transparent)]
pub struct ImportStep(#[n(0)] Blob);

#[derive(Debug, Encode, Decode)]
pub(crate) enum Step {
    #[n(0)]
    Stream(#[n(0)] StreamPart),
    #[n(1)]
    Value(#[n(0)] ValueWrite),
    /// Completes the policies, and gives the key this name.
    #[n(2)]
    Finish(#[n(0)] Key, #[n(1)] Vec<(GroupName, Policy)>),
    #[n(3)]
    Merge(#[n(0)] Merge),
    /// Creates a stream with a key field, so that its entries are indexed as they arrive.
    #[n(4)]
    KeyField(#[n(0)] Blob),
}

/// The parts of a stream.
#[derive(Debug, Encode, Decode)]
pub(crate) enum StreamPart {
    #[n(0)]
    Entries(#[n(0)] Vec<(EntryId, Fields)>),
    /// The last number is that of the last ticket.
    #[n(1)]
    Head(#[n(0)] Counters, #[n(1)] StreamConfig, #[n(2)] u64),
    #[n(2)]
    IdempotencyKeys(#[n(0)] Vec<(ProducerId, IdempotencyKey, EntryId)>),
    #[n(3)]
    Group(#[n(0)] GroupName, #[n(1)] Box<ExportedGroup>),
    #[n(4)]
    Members(#[n(0)] GroupName, #[n(1)] Vec<Member>),
    #[n(5)]
    Scheduled(#[n(0)] Vec<(EntryId, Fields)>),
    #[n(6)]
    Extensions(#[n(0)] Extensions),
    /// They follow the scheduled entries.
    #[n(7)]
    NamedSchedules(#[n(0)] Vec<(ScheduleName, Named)>),
}

impl ImportStep {
    /// Appends entries. Only the key field and groups may come before these steps.
    pub fn entries(entries: Vec<Entry>) -> ImportStep {
        Self::of(Step::Stream(StreamPart::Entries(entries.into_iter().map(|it| (it.id, it.fields)).collect())))
    }

    /// The number of the variant of [`Step`]. It decodes nothing else.
    fn variant(&self) -> Option<u32> {
        let mut decoder = minicbor::Decoder::new(codec::body(&self.0).ok()?);
        decoder.array().and_then(|_| decoder.u32()).ok()
    }

    fn is_merge(&self) -> bool {
        self.variant() == Some(3)
    }

    /// The number of the variant of [`StreamPart`], if it is one. It decodes nothing else.
    fn part(&self) -> Option<u32> {
        let mut decoder = minicbor::Decoder::new(codec::body(&self.0).ok()?);
        decoder.array().and_then(|_| decoder.u32()).ok().filter(|variant| *variant == 0)?;
        decoder.array().and_then(|_| decoder.array()).and_then(|_| decoder.u32()).ok()
    }

    /// Returns true if 0.4.0 cannot decode it. It decodes no entries.
    pub(crate) fn is_of_0_5(&self) -> bool {
        let is_new = |member: &Member| matches!(member, Member::Waiting(..) | Member::Deferred(..));
        match self.part() {
            Some(4) => {
                matches!(codec::decode(&self.0), Ok(Step::Stream(StreamPart::Members(_, all))) if all.iter().any(is_new))
            }
            part => part == Some(6) || self.is_merge(),
        }
    }

    /// The key that a [`Step::Finish`] creates.
    pub(crate) fn copy_target(&self) -> Option<Key> {
        if let Ok(Step::Finish(target, _)) = (self.variant()? == 2).then(|| codec::decode(&self.0))? {
            Some(target)
        } else {
            None
        }
    }

    pub(crate) fn merge(&self) -> Option<Merge> {
        if let Ok(Step::Merge(merge)) = self.is_merge().then(|| codec::decode(&self.0))? { Some(merge) } else { None }
    }

    pub(crate) fn of(step: Step) -> ImportStep {
        ImportStep(codec::encode(&step)[..].into())
    }
}

/// The refusal of a step that does not continue the earlier ones.
fn changed() -> Refusal {
    Refusal::invalid("key", "the temporary key of the recovery was changed or deleted; recover the key again")
}

impl Apply for Import {
    type Reply = Imported;

    fn keys(&self) -> Vec<&Key> {
        vec![&self.key]
    }

    fn byte_len(&self) -> usize {
        self.step.0.len()
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<Imported, Stop> {
        let step = codec::decode(&self.step.0).map_err(|error| Refusal::invalid("step", error.to_string()))?;
        if self.is_first == context.state.value_type(&self.key).is_some() {
            return Err(changed().into());
        }
        let is_merge = matches!(step, Step::Merge(_));
        context.undone_if_refused(|context| self.apply_step(step, context))?;
        Ok(Imported { must_repeat: is_merge && context.state.value_type(&self.key).is_some() })
    }
}

impl Import {
    fn apply_step(&self, step: Step, context: &mut Context<'_>) -> Result<(), Stop> {
        let keyspace = &mut context.state.keyspace;
        match step {
            Step::Stream(part) => {
                keyspace.check_stream(&self.key)?;
                let incarnation = if let StreamPart::Group(..) = part { keyspace.next_incarnation() } else { 0 };
                let first_token = keyspace.tokens;
                let mut stream = keyspace.stream_or_create(&self.key, None);
                part.add_to(&mut stream, incarnation, first_token).ok_or_else(changed)?;
                stream.touch(context.index);
            }
            Step::KeyField(field) => {
                keyspace.check_stream(&self.key)?;
                keyspace.stream_or_create(&self.key, None).check_indexable()?;
                keyspace.set_key_field(&self.key, Some(&field));
                keyspace.touch(&self.key, context.index);
            }
            Step::Value(write) => {
                WriteValues { may_grow: true, ..WriteValues::internal(vec![self.key.clone()], write) }
                    .apply(context)?;
            }
            Step::Finish(target, policies) => return self.finish(target, &policies, context),
            Step::Merge(merge) => match merge.apply(&self.key, context) {
                Ok(false) => {}
                // The target is not a key of this command, so no caller expects its segments.
                Err(Stop::Failed(BlockError::Offloaded(segment))) => return Err(Refusal::Offloaded(segment).into()),
                ended => return ended.map(drop),
            },
        }
        let expiry_ms = context.now_ms.saturating_add(IMPORT_EXPIRY_MS);
        context.state.keyspace.set_expiry(&self.key, Some(expiry_ms), context.index);
        Ok(())
    }

    fn finish(&self, target: Key, policies: &[(GroupName, Policy)], context: &mut Context<'_>) -> Result<(), Stop> {
        context.expire_key(&target);
        if context.state.value_type(&target).is_some() {
            return Err(Refusal::invalid("target", "the key was created meanwhile; choose another name").into());
        }
        let rules = context.state.rule_set();
        for (name, policy) in policies {
            policy.check_options(&target)?;
            let (_, group) = context.state.keyspace.find_group_mut(&self.key, name)?;
            (rules.set_policy)(group, Some(&(rules.complete_policy)(policy.clone())), context.now_ms)?;
        }
        context.state.keyspace.set_expiry(&self.key, None, context.index);
        let rename = WriteValues::internal(vec![self.key.clone(), target], KeyWrite::Rename { replace: false });
        rename.apply(context).map(drop)
    }
}

impl StreamPart {
    /// Returns `None` if the part does not fit the stream. The numbers are for a new group, which must not repeat the
    /// tokens that it has issued after its export.
    fn add_to(self, stream: &mut Stream, incarnation: u64, first_token: u64) -> Option<()> {
        let require = |condition: bool| condition.then_some(());
        match self {
            StreamPart::Entries(entries) => {
                for (id, fields) in entries {
                    require(stream.entries.counters().last_id < id)?;
                    stream.entries.append(id, &fields);
                }
            }
            StreamPart::Head(Counters { length, last_id, entries_added, max_deleted_id, .. }, config, last_ticket) => {
                let present = stream.entries.counters();
                require(present.length == length && present.last_id <= last_id && stream.schedule.is_none())?;
                stream.entries.set_last_id(last_id, entries_added, max_deleted_id);
                stream.forget_unfinished();
                stream.set_config(config);
                stream.schedule = (0 < last_ticket).then(|| Box::new(Schedule::new(last_ticket)));
            }
            StreamPart::Extensions(extensions) => stream.change_extensions(|own| *own = extensions),
            StreamPart::IdempotencyKeys(keys) => {
                keys.iter().for_each(|(producer, key, id)| stream.producers_mut().record(producer, key, *id, u32::MAX));
            }
            StreamPart::Group(name, group) => {
                require(!stream.groups.contains_key(&name))?;
                stream.add_group(name, Group::import(incarnation, *group, first_token));
            }
            StreamPart::Members(name, members) => {
                let (_, group) = stream.with_group(&name)?;
                members.into_iter().for_each(|member| group.import_member(member));
            }
            StreamPart::Scheduled(entries) => {
                for (ticket, fields) in entries {
                    require(ticket.seq <= stream.schedule_mut().added())?;
                    stream.schedule_mut().set(ticket, Some(fields));
                }
            }
            StreamPart::NamedSchedules(schedules) => {
                for (name, named) in schedules {
                    require(stream.schedule_mut().may_name(&named))?;
                    stream.schedule_mut().set_named(&name, Some(named));
                }
            }
        }
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::stream::group::unread::{Partition, Waiting};

    #[test]
    fn only_the_new_parts_of_a_stream_need_the_new_level() {
        let waiting = Waiting { partition: Partition::of(Default::default()), key: None, place: None, is_held: false };
        let members = |members| StreamPart::Members(GroupName::new("g").unwrap(), members);
        let parts = [
            StreamPart::Entries(Vec::new()),
            members(Vec::new()),
            members(vec![Member::Waiting(EntryId::MAX, waiting)]),
            StreamPart::Extensions(Extensions::default()),
        ];
        assert_eq!(parts.map(|part| ImportStep::of(Step::Stream(part)).is_of_0_5()), [false, false, true, true]);
    }
}
