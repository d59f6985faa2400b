//! Changes the defaults for a pattern, and applies them to the streams that exist.

use minicbor::{Decode, Encode};

use super::common::apply::{Apply, Context, Stop};
use super::key_field::check_key_field;
use super::set_policy::{SetPolicy, check_dead_letter_stream};
use crate::encoding::block::BlockError;
use crate::encoding::digest::Summary;
use crate::keyspace::defaults::Defaults;
use crate::limits::{DEFAULTS_MAX, DEFAULTS_PATTERN_BYTES_MAX};
use crate::stream::dead_letter;
use crate::stream::group::Group;
use crate::stream::group::policy::Policy;
use crate::types::blob::Blob;
use crate::types::capacity::Capacity;
use crate::types::glob;
use crate::types::names::{GroupName, StreamName};
use crate::types::refusal::Refusal;
use crate::types::segment::LocalLimits;

/// One step ends after the stream with which it reaches this work. Each stream costs 1, and a matching one or a group costs
/// [`MATCH_WORK`].
const STEP_WORK: u64 = 20_000;
const MATCH_WORK: u64 = 100;

/// Replaces or deletes the defaults for a pattern (XDEFAULTS SET, XDEFAULTS DEL). Existing streams and groups keep their settings.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct SetDefaults {
    /// As for KEYS, with 1 to [`DEFAULTS_PATTERN_BYTES_MAX`] bytes. A cluster has at most [`DEFAULTS_MAX`] patterns.
    #[n(0)]
    pub pattern: Blob,
    /// At least one setting. `None` deletes the pattern.
    #[n(1)]
    pub defaults: Option<Box<Defaults>>,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct DefaultsSet {
    /// The pattern had defaults before.
    #[n(0)]
    pub existed: bool,
}

fn check_pattern(pattern: &Blob) -> Result<(), Refusal> {
    if pattern.is_empty() {
        return Err(Refusal::invalid("pattern", "must not be empty"));
    }
    Refusal::check_limit("pattern", pattern.len() as u64, DEFAULTS_PATTERN_BYTES_MAX)
}

impl Apply for SetDefaults {
    type Reply = DefaultsSet;

    fn keys(&self) -> Vec<&StreamName> {
        Vec::new()
    }

    fn byte_len(&self) -> usize {
        self.defaults.iter().flat_map(|defaults| &defaults.policy).map(Policy::byte_len).sum()
    }

    fn check(&self) -> Result<(), Refusal> {
        check_pattern(&self.pattern)?;
        let Some(defaults) = self.defaults.as_deref() else { return Ok(()) };
        if *defaults == Defaults::default() {
            return Err(Refusal::invalid("defaults", "at least one setting is needed"));
        }
        defaults.key_field.as_ref().map_or(Ok(()), check_key_field)?;
        let retention = defaults.retention.unwrap_or_default();
        retention.check()?;
        defaults.capacity.unwrap_or_default().check(&retention)?;
        // A star alone stands for the group's own stream.
        let Some((policy, own)) = defaults.policy.as_ref().zip(StreamName::new("*").ok()) else { return Ok(()) };
        policy.check_options(&own).and_then(|()| policy.check_combination())
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<DefaultsSet, Stop> {
        let patterns = &mut context.state.keyspace.defaults;
        let existed = patterns.get(&self.pattern).is_some();
        Refusal::check_limit(
            "patterns",
            patterns.len() + u64::from(!existed && self.defaults.is_some()),
            DEFAULTS_MAX,
        )?;
        let present = patterns.get(&self.pattern).and_then(|it| it.retention).unwrap_or_default();
        let mut defaults = self.defaults.as_deref().cloned();
        if let Some(Defaults { retention: Some(retention), .. }) = &mut defaults {
            *retention = retention.replacing(present);
        }
        patterns.set(&self.pattern, defaults);
        Ok(DefaultsSet { existed })
    }
}

/// One step that gives existing streams and their groups the settings that new ones would get from a pattern (XDEFAULTS APPLY,
/// XDEFAULTS PREVIEW). It replaces their own settings of those kinds, and can be repeated.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ApplyDefaults {
    /// It must have defaults.
    #[n(0)]
    pub pattern: Blob,
    /// 0, or that of the last reply.
    #[n(1)]
    pub cursor: u64,
    /// Only lists the changes.
    #[n(2)]
    pub is_preview: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct DefaultsApplied {
    /// It can be empty although more follow.
    #[n(0)]
    pub changes: Vec<SettingChange>,
    /// 0 after the last step.
    #[n(1)]
    pub cursor: u64,
}

/// A setting that differs from the defaults.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct SettingChange {
    #[n(0)]
    pub stream: StreamName,
    #[n(1)]
    pub setting: Setting,
    /// The stream or group has had another setting of this kind.
    #[n(2)]
    pub replaces: bool,
    /// Why the setting stays as it is; `None` if it changes.
    #[n(3)]
    pub problem: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum Setting {
    /// About this many entries are beyond its limits now.
    #[n(0)]
    Retention(#[n(0)] u64),
    #[n(1)]
    Capacity,
    #[n(2)]
    Offload,
    #[n(3)]
    Policy(#[n(0)] GroupName),
    #[n(4)]
    KeyField,
}

impl Setting {
    /// The name of its field in [`Defaults`].
    pub fn name(&self) -> &'static str {
        match self {
            Self::Retention(_) => "retention",
            Self::Capacity => "capacity",
            Self::Offload => "offload",
            Self::Policy(_) => "policy",
            Self::KeyField => "key_field",
        }
    }
}

impl Apply for ApplyDefaults {
    type Reply = DefaultsApplied;

    fn keys(&self) -> Vec<&StreamName> {
        Vec::new()
    }

    fn byte_len(&self) -> usize {
        0
    }

    fn check(&self) -> Result<(), Refusal> {
        check_pattern(&self.pattern)
    }

    fn summarize(&self, reply: &DefaultsApplied, summary: &mut Summary) {
        summary.number(reply.changes.len() as u64);
        summary.number(reply.cursor);
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<DefaultsApplied, Stop> {
        if context.state.keyspace.defaults.get(&self.pattern).is_none() {
            return Err(Refusal::invalid("pattern", "has no defaults; set them first").into());
        }
        let (mut streams, mut work, mut cursor) = (Vec::new(), 0, 0);
        for object in context.state.keyspace.objects_from(self.cursor) {
            if context.budget.available_work(STEP_WORK) <= work {
                cursor = object.info.incarnation;
                break;
            }
            work += 1;
            if glob::matches(&self.pattern, object.info.key.as_bytes()) {
                work += MATCH_WORK * (1 + object.stream.groups.len() as u64);
                streams.push(object.info.key.clone());
            }
        }
        context.budget.spend_work(work.min(STEP_WORK));
        let mut changes = Vec::new();
        streams.iter().try_for_each(|name| self.apply_to(name, context, &mut changes))?;
        Ok(DefaultsApplied { changes, cursor })
    }
}

impl ApplyDefaults {
    pub(super) fn is_preview(&self) -> bool {
        self.is_preview
    }

    fn apply_to(
        &self,
        name: &StreamName,
        context: &mut Context<'_>,
        changes: &mut Vec<SettingChange>,
    ) -> Result<(), BlockError> {
        let Some(stream) = context.state.keyspace.stream(name) else { return Ok(()) };
        let parse = context.state.rule_set().stream_in_origin;
        let source = dead_letter::source(&stream.entries, name.db(), context.blocks, parse)?;
        let mut new = context.state.keyspace.defaults.chosen_from(Some(&self.pattern), name, source.as_ref());
        let mut note = |setting, replaces, refusal: Option<&Refusal>| {
            changes.push(SettingChange {
                stream: name.clone(),
                setting,
                replaces,
                problem: refusal.map(Refusal::to_string),
            });
        };
        let (retention, capacity) = (stream.config().retention, stream.extensions().capacity);
        let offload = stream.entries.segments().map(|segments| segments.limits).unwrap_or_default();
        new.retention = new.retention.map(|new| new.replacing(retention)).filter(|new| *new != retention);
        new.capacity.take_if(|new| *new == capacity);
        new.offload.take_if(|new| *new == offload);
        let new_retention = new.retention.unwrap_or(retention);
        let conflict =
            stream.check_retention(&new_retention).and(new.capacity.unwrap_or(capacity).check(&new_retention)).err();
        if let Some(new) = &new.retention {
            note(
                Setting::Retention(stream.estimate_beyond(new, context.unix_ms())),
                retention.has_limit(),
                conflict.as_ref(),
            );
        }
        if new.capacity.is_some() {
            note(Setting::Capacity, capacity != Capacity::default(), conflict.as_ref());
        }
        if new.offload.is_some() {
            let refusal = stream.check_offloadable().err();
            note(Setting::Offload, offload != LocalLimits::default(), refusal.as_ref());
            if refusal.is_some() {
                new.offload = None;
            }
        }
        let key_field = stream.entries.key_field();
        new.key_field.take_if(|new| key_field.map_or(new.is_empty(), |own| own == new));
        if let Some(field) = new.key_field.take() {
            let refusal = if field.is_empty() { None } else { stream.check_indexable().err() };
            note(Setting::KeyField, key_field.is_some(), refusal.as_ref());
            new.key_field = refusal.is_none().then_some(field);
        }
        if conflict.is_some() {
            (new.retention, new.capacity) = (None, None);
        }
        let (policy, mut commands) = (new.policy.take().map(context.state.rule_set().complete_policy), Vec::new());
        for (group, found) in stream.groups.iter().filter(|(_, it)| policy.is_some() && it.policy() != policy.as_ref())
        {
            let set_policy = context.state.rule_set().set_policy;
            let refusal = check_dead_letter_stream(&context.state.keyspace, found.policy(), policy.as_ref())
                .and_then(|()| set_policy(&mut Group::clone(found), policy.as_ref(), context.now_ms))
                .err();
            note(Setting::Policy(group.clone()), found.policy().is_some(), refusal.as_ref());
            commands.push(SetPolicy {
                stream: name.clone(),
                group: group.clone(),
                policy: policy.clone().map(Box::new),
                update: None,
            });
        }
        if self.is_preview {
            return Ok(());
        }
        if new != Defaults::default() {
            context.state.keyspace.configure(name, &new);
            context.state.keyspace.touch(name, context.index);
        }
        // The changes have their refusals already.
        commands.iter().for_each(|command| drop(command.apply(context)));
        Ok(())
    }
}
