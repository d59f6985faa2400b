//! The state of a key on one side, and its comparison with the other side.

use super::error::{Error, Result, printable};
use super::key::Key;
use super::limits::Limits;
use super::mark::Mark;
use super::net::commands::command;
use super::net::link::Link;
use super::stream::compare;
use super::stream::info::StreamInfo;
use super::value::{self, Kind, Summary};

/// A key that expires within this many milliseconds may already be gone on one side.
const EXPIRY_TOLERANCE_MS: i64 = 1_000;

pub(super) struct State {
    pub(super) content: Content,
    /// A Unix time.
    pub(super) expiry_ms: Option<i64>,
}

pub(super) enum Content {
    Stream(StreamInfo),
    Value(Summary),
    /// The name of a type that cannot be copied, such as that of a module.
    Other(String),
}

impl State {
    /// `None`: the key is missing.
    pub(super) async fn read(key: &Key<'_, '_>, link: &Link) -> Result<Option<Self>> {
        let [kind, expiry] = link.call(command!["TYPE", key.name].and(&command!["PEXPIRETIME", key.name])).await?;
        let expiry_ms = match expiry.element().parse()? {
            -2 => return Ok(None),
            -1 => None,
            time => Some(time),
        };
        let content = match kind.element().bytes()? {
            b"none" => return Ok(None),
            b"stream" => Content::Stream(StreamInfo::read(link, key.name).await?),
            name => match Kind::named(name) {
                Some(kind) => Content::Value(value::summarize(key, link, kind).await?),
                None => Content::Other(printable(name)),
            },
        };
        Ok(Some(Self { content, expiry_ms }))
    }

    pub(super) fn stream(&self) -> Option<&StreamInfo> {
        match &self.content {
            Content::Stream(stream) => Some(stream),
            _ => None,
        }
    }

    /// The mark of a complete copy in this state.
    pub(super) fn mark(&self) -> Mark {
        Mark::Copied(self.digest())
    }

    /// Whether the key is as the migration has left it.
    pub(super) fn matches(&self, mark: Mark) -> bool {
        !matches!(self.content, Content::Other(_))
            && mark.matches(self.digest(), self.stream().map(|stream| stream.last_id))
    }

    fn digest(&self) -> u128 {
        match &self.content {
            Content::Stream(stream) => stream.mark_digest(self.expiry_ms),
            Content::Value(value) => value.mark_digest(self.expiry_ms),
            Content::Other(_) => 0,
        }
    }

    /// As in the reply to TYPE.
    pub(super) fn kind(&self) -> &str {
        match &self.content {
            Content::Stream(_) => "stream",
            Content::Value(value) => value.kind.name(),
            Content::Other(name) => name,
        }
    }

    /// Fails with [`Error::Limit`] if the key cannot be copied to a server. Streams are checked while they are read.
    pub(super) fn check(&self, limits: &Limits) -> Result<()> {
        match &self.content {
            Content::Stream(_) => Ok(()),
            Content::Value(value) if value.kind == Kind::String => limits.check_string(value.bytes),
            Content::Value(value) => limits.check_element(value.largest_element_bytes),
            Content::Other(name) => Err(Error::Limit(format!("the type {name} is not supported"))),
        }
    }

    /// Describes the first difference between this state of the source and that of the target.
    pub(super) async fn difference(&self, key: &Key<'_, '_>, target: &State) -> Result<Option<String>> {
        let difference = match (&self.content, &target.content) {
            (Content::Stream(source), Content::Stream(target)) => compare::difference(key, source, target).await?,
            (Content::Value(own), Content::Value(copy)) if own.kind == copy.kind => {
                (own.digest != copy.digest).then(|| format!("the {} has other contents", own.kind.name()))
            }
            _ => Some(format!("type: {} in the source, {} in the target", self.kind(), target.kind())),
        };
        Ok(difference.or_else(|| (self.expiry_ms != target.expiry_ms).then(|| "the expiry differs".to_owned())))
    }
}

/// Whether the key on one side was missing, or had an expiry that has passed or is about to.
pub(super) async fn is_gone(key: &Key<'_, '_>, link: &Link, state: Option<&State>) -> Result<bool> {
    match state {
        None => Ok(true),
        Some(State { expiry_ms: None, .. }) => Ok(false),
        Some(_) => Ok(matches!(link.number(command!["PTTL", key.name]).await?, -2 | 0..=EXPIRY_TOLERANCE_MS)),
    }
}
