//! What a pass does with one key.

use futures::future::try_join3;

use crate::context::{Context, Database};
use crate::deletion;
use crate::error::{Error, Result};
use crate::key::Key;
use crate::mark::Mark;
use crate::net::commands::command;
use crate::report::Finding;
use crate::retry::retry;
use crate::state::{Content, State, is_gone};
use crate::stream::{self, schedule, survey};
use crate::value;

/// Attempts for a key that changes while it is read, or whose commands are refused.
const ATTEMPTS: usize = 3;

/// Only `Copy` writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Step {
    /// Reports sizes, conflicts, and everything that cannot be copied.
    DryRun,
    /// Reports conflicts, and deletions that need another option.
    Check,
    Copy,
    Compare,
}

/// Applies a step to a key, and reports the result.
///
/// # Errors
///
/// Only those that end the migration.
pub(crate) async fn visit(context: &Context<'_>, database: &Database, step: Step, name: &[u8]) -> Result<()> {
    let attempt = async |has_failed| {
        if has_failed {
            database.source.refresh().await?;
            if step == Step::Copy {
                database.writer.settle().await?;
            }
        }
        let key = Key::new(name, context, database);
        let mut visit = Visit::read(&key).await?;
        visit.use_snapshot(step).await?;
        visit.apply(step).await
    };
    let mut outcome = retry(context.timeout, attempt).await;
    for _ in 1..ATTEMPTS {
        if matches!(outcome, Err(Error::Changed(_) | Error::Rejected(_))) {
            // An attempt that fails on a read does not wait for its last write, so this one must.
            outcome = retry(context.timeout, async |_| attempt(true).await).await;
        }
    }
    context.report.advance(|progress| progress.keys += 1);
    let key = Key::new(name, context, database);
    match (outcome, step) {
        // The copy checks each key again.
        (Err(Error::Changed(_) | Error::Rejected(_) | Error::Limit(_)), Step::Check) => Ok(()),
        (Err(Error::Changed(_)), Step::Copy) => {
            context.report.tally().keys_behind += 1;
            Ok(())
        }
        (Err(Error::Changed(reason) | Error::Rejected(reason)), Step::Compare) => {
            key.report(Finding::Different, &format!("it cannot be compared: {reason}"))
        }
        (Err(Error::Changed(reason) | Error::Rejected(reason) | Error::Limit(reason)), _) => {
            key.report(Finding::NotCopied, &reason)
        }
        (outcome, _) => outcome,
    }
}

/// A key with its state on both sides.
struct Visit<'a, 'out> {
    key: &'a Key<'a, 'out>,
    source: Option<State>,
    target: Option<State>,
    mark: Option<Mark>,
}

impl<'a, 'out> Visit<'a, 'out> {
    async fn read(key: &'a Key<'a, 'out>) -> Result<Self> {
        key.context.limits.check_key(key.name)?;
        let mark = key.target.call(command!["HGET", key.database.record, key.name]);
        let (mut source, target, [mark]) =
            try_join3(State::read(key, &key.source), State::read(key, key.target), mark).await?;
        if let Some((source, target)) = source.as_mut().zip(target.as_ref()) {
            source.align_expiry(key, target);
        }
        Ok(Self { key, source, target, mark: mark.element().bytes().ok().and_then(Mark::parse) })
    }

    /// In the final step, replaces the state of a stream with scheduled entries by one that does not change.
    async fn use_snapshot(&mut self, step: Step) -> Result<()> {
        let key = self.key;
        let context = self.key.context;
        if !context.appends_scheduled || !context.is_final.get() {
            return Ok(());
        }
        match (&mut self.source, step) {
            (Some(State { content: Content::Stream(source), .. }), Step::Copy) => {
                schedule::take_snapshot(key, source).await
            }
            (Some(State { content: Content::Stream(source), .. }), _) => schedule::use_snapshot(key, source).await,
            _ => Ok(()),
        }
    }

    async fn apply(&self, step: Step) -> Result<()> {
        let Some(source) = &self.source else { return self.apply_without_source(step).await };
        if let Err(limit) = source.check(&self.key.context.limits) {
            // An earlier version of the key may have been copied.
            if self.mark.is_some() {
                self.apply_without_source(step).await?;
            }
            return Err(limit);
        }
        if step == Step::Compare {
            return self.compare(source).await;
        }
        if self.key.context.replaces
            && let Some(State { content: Content::Other(kind), .. }) = &self.target
        {
            return Err(Error::Limit(format!(
                "the target has a key of the type {kind} under this name, which is never overwritten; rename or delete it"
            )));
        }
        if let Some(target) = self.target.as_ref().filter(|_| !self.is_own_copy() && !self.key.context.replaces)
            && let Some(difference) = source.difference(self.key, target).await?
            && !is_gone(self.key, self.key.target, Some(target)).await?
        {
            return self.report_conflict(&difference);
        }
        match step {
            Step::Copy => self.copy(source).await,
            Step::DryRun => {
                let stream_bytes = match source.stream() {
                    Some(stream) => survey::survey(self.key, stream).await?,
                    None => 0,
                };
                self.report_omissions(source).await?;
                self.count(source, stream_bytes);
                let target = self.target.as_ref().and_then(State::stream);
                source.stream().map_or(Ok(()), |source| stream::copy::check_defaults(self.key, source, target))
            }
            Step::Check | Step::Compare => Ok(()),
        }
    }

    async fn apply_without_source(&self, step: Step) -> Result<()> {
        let key = self.key;
        let context = self.key.context;
        let Some(target) = &self.target else {
            // Only the mark is left.
            return if step == Step::Copy && self.mark.is_some() { key.delete().await } else { Ok(()) };
        };
        let is_marked = self.mark.is_some();
        if !(self.is_own_copy() || context.deletes_others || (is_marked && context.replaces)) {
            return match step {
                _ if !is_marked || is_gone(key, key.target, Some(target)).await? => Ok(()),
                Step::Compare => key.report(Finding::Different, "the source lacks it"),
                _ => self.report_conflict("the source lacks it"),
            };
        }
        if !self.is_own_copy()
            && let Some(reason) = deletion::reason_to_keep(key, target).await?
        {
            return key.report(Finding::OnlyInTarget, &reason);
        }
        if step != Step::Compare
            && let Some(reason) = deletion::refusal(key, is_marked, is_marked && step == Step::Copy)
        {
            return key.report(Finding::DeletionRefused, reason);
        }
        match step {
            Step::Check => return Ok(()),
            Step::Copy => {
                // Copies that follow the deletions of a running application are only counted.
                if !self.is_own_copy() {
                    key.report(Finding::Deleting, &format!("a {} that the source lacks", target.kind()))?;
                }
                key.delete().await?;
            }
            _ if is_gone(key, key.target, Some(target)).await? => return Ok(()),
            Step::Compare => return key.report(Finding::Different, "the source lacks it"),
            Step::DryRun => key.report(Finding::Note, "it will be deleted, because the source lacks it")?,
        }
        context.report.tally().deleted += 1;
        Ok(())
    }

    fn is_own_copy(&self) -> bool {
        self.target.as_ref().zip(self.mark).is_some_and(|(target, mark)| target.matches(self.key, mark))
    }

    fn report_conflict(&self, difference: &str) -> Result<()> {
        let cause = match self.mark {
            Some(_) => "another program has changed it in the target",
            None => "the target has other data under this name",
        };
        self.key.report(Finding::Conflict, &format!("{cause} ({difference})"))
    }

    async fn copy(&self, source: &State) -> Result<()> {
        let key = self.key;
        let target = self.target.as_ref();
        let has_written = match &source.content {
            Content::Stream(own) => {
                // The earlier comparison says nothing about a stream that another program has written.
                if self.mark.is_some() && !self.is_own_copy() {
                    key.set_compared(Default::default());
                }
                let copy = target.and_then(|target| Some((target.stream()?, target.expiry_ms)));
                stream::copy::copy(key, (own, source.expiry_ms), copy).await?
            }
            Content::Value(own) if target.is_none_or(|target| !target.has_value_of(source)) => {
                // The value may fit into its first page, which is read without a reservation.
                key.reserve(own.bytes).await;
                value::copy(key, own, source.expiry_ms, target.and_then(State::value)).await?;
                true
            }
            Content::Value(_) | Content::Other(_) => false,
        };
        // An equal key is marked, too, so that later changes of the source are copied.
        if let Some(mark) =
            target.map(|target| target.mark(key)).filter(|mark| !has_written && self.mark != Some(*mark))
        {
            key.database.writer.write(key.mark(mark)).await?;
        }
        key.context.report.tally().keys_behind += u64::from(has_written);
        self.count(source, 0);
        Ok(())
    }

    async fn compare(&self, source: &State) -> Result<()> {
        let key = self.key;
        let target = self.target.as_ref();
        // First, so that the comparison notices if a retry becomes a dead letter after it was listed.
        self.report_omissions(source).await?;
        let difference = match target {
            Some(target) => source.difference(key, target).await?,
            None => Some("the target lacks it".to_owned()),
        };
        if let Some(difference) = difference
            && !(is_gone(key, &key.source, Some(source)).await? && is_gone(key, key.target, target).await?)
        {
            key.report(Finding::Different, &difference)?;
        }
        self.count(source, 0);
        Ok(())
    }

    async fn report_omissions(&self, source: &State) -> Result<()> {
        match &source.content {
            Content::Stream(stream) => survey::report_omissions(self.key, stream).await,
            Content::Value(value) => value::report_omissions(self.key, value).await,
            Content::Other(_) => Ok(()),
        }
    }

    fn count(&self, source: &State, stream_bytes: u64) {
        let mut tally = self.key.context.report.tally();
        let name_bytes = self.key.name.len() as u64;
        match &source.content {
            Content::Stream(stream) => tally.add("stream", stream.length, name_bytes + stream_bytes),
            Content::Value(value) => tally.add(value.kind.name(), value.elements, name_bytes + value.bytes as u64),
            Content::Other(_) => {}
        }
    }
}
