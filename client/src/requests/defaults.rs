//! The settings that new streams and groups get, by patterns of the streams' names.

use bytes::Bytes;
use futures_util::Stream;
use millstream_proto::v1 as pb;

use super::pages;
use crate::types::receipt;
use crate::{Client, Defaults, Error, Receipt, SettingChange};

/// The result of setting or deleting the defaults for a pattern.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct DefaultsChanged {
    /// The pattern had defaults before.
    pub existed: bool,
    /// The position of the command in the log.
    pub receipt: Receipt,
}

/// The changes of one step, and the cursor of the next one.
fn step(changes: Vec<pb::SettingChange>, cursor: u64) -> (Vec<SettingChange>, Option<u64>) {
    let next = if cursor == 0 { None } else { Some(cursor) };
    (changes.into_iter().map(SettingChange::from_message).collect(), next)
}

impl Client {
    /// Replaces the defaults for a pattern of 1 to 256 bytes, such as `jobs:*`. Existing streams and groups keep their settings.
    /// All calls for defaults need administrative rights.
    ///
    /// Errors: INVALID_ARGUMENT without a setting, or with an invalid one; LIMIT_EXCEEDED beyond 2,000 patterns.
    pub async fn set_defaults(&self, pattern: impl Into<Bytes>, defaults: Defaults) -> Result<DefaultsChanged, Error> {
        let defaults = Some(defaults.into_message());
        let done = self.call(pb::SetDefaultsRequest { pattern: pattern.into(), defaults, request: None }).await?;
        Ok(DefaultsChanged { existed: done.replaced, receipt: receipt(done.receipt) })
    }

    /// Deletes the defaults for a pattern. Existing streams and groups keep their settings.
    pub async fn delete_defaults(&self, pattern: impl Into<Bytes>) -> Result<DefaultsChanged, Error> {
        let done = self.call(pb::DeleteDefaultsRequest { pattern: pattern.into(), request: None }).await?;
        Ok(DefaultsChanged { existed: done.deleted, receipt: receipt(done.receipt) })
    }

    /// Returns all patterns in byte order, each with its defaults.
    pub async fn list_defaults(&self) -> Result<Vec<(Bytes, Defaults)>, Error> {
        let (mut all, mut page_token) = (Vec::new(), Bytes::new());
        loop {
            let page = self.call(pb::ListDefaultsRequest { page_token, options: None }).await?;
            for pb::PatternDefaults { pattern, defaults } in page.patterns {
                all.push((pattern, Defaults::from_message(defaults.unwrap_or_default())));
            }
            page_token = page.next_page_token;
            if page_token.is_empty() {
                return Ok(all);
            }
        }
    }

    /// Lists what [`apply_defaults`](Self::apply_defaults) would change. Errors: INVALID_ARGUMENT if the pattern has no defaults.
    pub fn preview_defaults(
        &self,
        pattern: impl Into<Bytes>,
    ) -> impl Stream<Item = Result<SettingChange, Error>> + Send {
        let pattern: Bytes = pattern.into();
        pages::items(0, move |cursor| {
            let request = pb::PreviewDefaultsRequest { pattern: pattern.clone(), cursor, request: None };
            async move { self.call(request).await.map(|done| step(done.changes, done.cursor)) }
        })
    }

    /// Gives existing streams and groups the settings that new ones would get from a pattern, instead of their own settings of those
    /// kinds. It works in steps while the result is read, so read that to its end. It can be repeated, and ignores a request key.
    ///
    /// Errors: INVALID_ARGUMENT if the pattern has no defaults. The steps before an error stay applied.
    pub fn apply_defaults(&self, pattern: impl Into<Bytes>) -> impl Stream<Item = Result<SettingChange, Error>> + Send {
        let pattern: Bytes = pattern.into();
        pages::items(0, move |cursor| {
            let request = pb::ApplyDefaultsRequest { pattern: pattern.clone(), cursor, request: None };
            let client = Client { request_key: None, ..self.clone() };
            async move { client.call(request).await.map(|done| step(done.changes, done.cursor)) }
        })
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::{Capacity, FieldCondition, OffloadLimits, Policy, PolicyOption, RateLimit, Retention};

    #[test]
    fn each_setting_survives_the_wire() {
        let ms = Duration::from_millis;
        let policy = Policy::new()
            .lease(ms(1))
            .backoff(ms(2), ms(3))
            .max_deliveries(4)
            .dead_letter_stream("dead")
            .ordering_key("key")
            .max_in_flight(5)
            .max_in_flight_per_consumer(6)
            .jitter_percent(7)
            .circuit_breaker(8, ms(9))
            .filter(FieldCondition::exists("a"))
            .filter(FieldCondition::one_of("b", ["1", "2"]))
            .rate_limit(RateLimit::new(10, ms(11)).field("tenant").burst(12))
            .priority_field("priority")
            .fairness_field("fairness")
            .lookahead(13)
            .max_in_flight_per_tenant(14)
            .max_wait(ms(15))
            .deadline_field("deadline");
        let numbers: Vec<i32> = policy.options().into_iter().map(|option| option.message().into()).collect();
        assert_eq!(numbers, Vec::from_iter(1..=17));
        assert_eq!(Policy::new().jitter_percent(1).options(), [PolicyOption::Jitter]);

        let all = Defaults::new()
            .retention(Retention { max_age: Some(ms(15)), ..Default::default() })
            .capacity(Capacity::new().max_length(16).max_bytes(0).max_unfinished(17))
            .offload(OffloadLimits::new().max_age(ms(18)).max_bytes(19))
            .policy(policy);
        for defaults in [Defaults::new(), Defaults::new().policy(Policy::new()), all] {
            assert_eq!(Defaults::from_message(defaults.clone().into_message()), defaults);
        }
    }
}
