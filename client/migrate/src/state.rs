//! The state of a key on one side, and its comparison with the other side.

use crate::error::{Error, Result, printable};
use crate::key::Key;
use crate::limits::Limits;
use crate::mark::Mark;
use crate::net::commands::command;
use crate::net::link::Link;
use crate::net::reply::Reply;
use crate::stream::compare;
use crate::stream::info::StreamInfo;
use crate::value::{self, Kind, Summary};
use crate::writer::parse_time_ms;

/// A key that expires within this many milliseconds may already be gone on one side. It is also the precision of an expiry that
/// is calculated.
const EXPIRY_TOLERANCE_MS: i64 = 1_000;

pub(crate) struct State {
    pub(crate) content: Content,
    /// A Unix time.
    pub(crate) expiry_ms: Option<i64>,
}

pub(crate) enum Content {
    Stream(StreamInfo),
    Value(Summary),
    /// The name of a type that cannot be copied, such as that of a module.
    Other(String),
}

impl State {
    /// `None`: the key is missing.
    pub(crate) async fn read(key: &Key<'_, '_>, link: &Link) -> Result<Option<Self>> {
        let (kind, expiry) = type_and_expiry(link, key.name).await?;
        let expiry_ms = match expiry {
            -2 => return Ok(None),
            -1 => None,
            time => Some(time),
        };
        let content = match kind.element().bytes()? {
            b"none" => return Ok(None),
            b"stream" => Content::Stream(StreamInfo::read(key, link).await?),
            name => match Kind::named(name) {
                Some(kind) => Content::Value(value::summarize(key, link, kind).await?),
                None => Content::Other(printable(name)),
            },
        };
        Ok(Some(Self { content, expiry_ms }))
    }

    /// Takes the expiry of the target if the difference may come from its calculation.
    pub(crate) fn align_expiry(&mut self, key: &Key<'_, '_>, target: &State) {
        if key.has_redis_6()
            && let Some((own, copy)) = self.expiry_ms.zip(target.expiry_ms)
            && own.abs_diff(copy) <= EXPIRY_TOLERANCE_MS.unsigned_abs()
        {
            self.expiry_ms = Some(copy);
        }
    }

    /// Whether both are equal values other than streams, with the same expiry.
    pub(crate) fn has_value_of(&self, other: &State) -> bool {
        let Some((own, value)) = self.value().zip(other.value()) else { return false };
        (own.kind, own.digest, self.expiry_ms) == (value.kind, value.digest, other.expiry_ms)
    }

    pub(crate) fn value(&self) -> Option<&Summary> {
        match &self.content {
            Content::Value(value) => Some(value),
            _ => None,
        }
    }

    pub(crate) fn stream(&self) -> Option<&StreamInfo> {
        match &self.content {
            Content::Stream(stream) => Some(stream),
            _ => None,
        }
    }

    /// The mark of a complete copy in this state.
    pub(crate) fn mark(&self, key: &Key<'_, '_>) -> Mark {
        Mark::Copied(self.digest(key))
    }

    /// Whether the key is as the migration has left it.
    pub(crate) fn matches(&self, key: &Key<'_, '_>, mark: Mark) -> bool {
        !matches!(self.content, Content::Other(_))
            && mark.matches(self.digest(key), self.stream().map(|stream| stream.last_id))
    }

    fn digest(&self, key: &Key<'_, '_>) -> u128 {
        let expiry_ms = key.expiry_in_mark(self.expiry_ms);
        match &self.content {
            Content::Stream(stream) => stream.mark_digest(expiry_ms),
            Content::Value(value) => value.mark_digest(expiry_ms),
            Content::Other(_) => 0,
        }
    }

    /// As in the reply to TYPE.
    pub(crate) fn kind(&self) -> &str {
        match &self.content {
            Content::Stream(_) => "stream",
            Content::Value(value) => value.kind.name(),
            Content::Other(name) => name,
        }
    }

    /// Fails with [`Error::Limit`] if the key cannot be copied to a server. Streams are checked while they are read.
    pub(crate) fn check(&self, limits: &Limits) -> Result<()> {
        match &self.content {
            Content::Stream(_) => Ok(()),
            Content::Value(value) if value.kind == Kind::String => limits.check_string(value.bytes),
            Content::Value(value) => limits.check_element(value.largest_element_bytes),
            Content::Other(name) => Err(Error::Limit(format!("the type {name} is not supported"))),
        }
    }

    /// Describes the first difference between this state of the source and that of the target.
    pub(crate) async fn difference(&self, key: &Key<'_, '_>, target: &State) -> Result<Option<String>> {
        let difference = match (&self.content, &target.content) {
            (Content::Stream(source), Content::Stream(target)) => compare::difference(key, source, target).await?,
            (Content::Value(own), Content::Value(copy)) if own.kind == copy.kind => (own.settled_digest
                != copy.settled_digest)
                .then(|| format!("the {} has other contents", own.kind.name())),
            _ => Some(format!("type: {} in the source, {} in the target", self.kind(), target.kind())),
        };
        Ok(difference.or_else(|| (self.expiry_ms != target.expiry_ms).then(|| "the expiry differs".to_owned())))
    }
}

/// The reply to TYPE, and the number that PEXPIRETIME returns.
async fn type_and_expiry(link: &Link, name: &[u8]) -> Result<(Reply, i64)> {
    let read = command!["TYPE", name];
    if !link.is_redis_6() {
        let [kind, expiry] = link.call(read.and(&command!["PEXPIRETIME", name])).await?;
        return Ok((kind, expiry.element().parse()?));
    }
    // With this order, a delay between the commands can only make an expiry later, so no lock ends early.
    let [kind, left, time] = link.call(read.and(&command!["PTTL", name]).and(&command!["TIME"])).await?;
    let left_ms: i64 = left.element().parse()?;
    Ok((kind, if left_ms < 0 { left_ms } else { parse_time_ms(&time)?.saturating_add(left_ms) }))
}

/// Whether the key on one side was missing, or had an expiry that has passed or is about to.
pub(crate) async fn is_gone(key: &Key<'_, '_>, link: &Link, state: Option<&State>) -> Result<bool> {
    match state {
        None => Ok(true),
        Some(state) if state.value().is_some_and(Summary::expires_soon) => Ok(true),
        Some(State { expiry_ms: None, .. }) => Ok(false),
        Some(_) => Ok(matches!(link.number(command!["PTTL", key.name]).await?, -2 | 0..=EXPIRY_TOLERANCE_MS)),
    }
}
