//! The deadlines of a policy, which are an extension.

use millstream_streams::*;

use crate::flow::value_of;
use crate::groups::Reader;
use crate::policy::Failure;

impl Reader<'_, '_> {
    /// Makes a dead letter of an entry if it must not be delivered any more, and returns true then.
    pub(crate) fn expire(&mut self, id: EntryId, fields: &Fields) -> bool {
        let policy = self.group.policy.as_ref().unwrap();
        let text = policy.deadline_field.as_ref().and_then(|name| value_of(fields, name)).filter(|it| !it.is_empty());
        let deadline = text.map(|text| String::from_utf8_lossy(text).parse::<f64>().ok().filter(|it| it.is_finite()));
        let reason = match deadline {
            _ if policy.max_wait_ms.is_some_and(|wait_ms| wait_ms < self.unix_ms.saturating_sub(id.ms)) => "expired",
            Some(Some(deadline_ms)) if deadline_ms != 0.0 && deadline_ms < self.unix_ms as f64 => "expired",
            Some(None) => "invalid deadline",
            _ => return false,
        };
        if let Some(waiting) = self.group.waiting.remove(&id) {
            self.corners.reach("policy: a waiting entry expired");
            self.group.pass_on_key(&waiting);
        }
        self.group.fail(id, 0, Failure { mode: NackMode::Fatal, reason, delay_ms: None, is_loss: false });
        *self.group.counters.expired.get_or_insert(0) += 1;
        true
    }
}
