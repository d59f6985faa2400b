//! Finds filters that are probably mistakes. A group skips entries for good, so nothing else would reveal them.

use millstream_node_access::Caller;
use millstream_proto::v1::Finding;
use millstream_streams::redis::table;
use millstream_streams::{Entry, EntryId, FieldCondition, FieldTest, Policy, Query, RangeQuery, StreamName};

use super::explanation::{Explanation, GroupFacts, quoted};
use super::words::{counted, number};
use crate::Admin;

/// The newest entries that are compared with a filter, and their bytes.
pub(super) const SAMPLE_ENTRIES_MAX: u64 = 1_000;
const SAMPLE_BYTES_MAX: usize = 1 << 20;

const CHECK_FILTER: &str = "Check the filter in the policy. If it is wrong, correct it, and move the group back to the entries \
                            that it has skipped (XGROUP SETID). If a retention has deleted them, undo that with the archive.";

impl Admin {
    /// Warns if the filter matches none of the newest entries, or if there are none and it looks like a mistake. It reads entries
    /// only if the caller may run XRANGE, and quotes nothing from them.
    pub async fn explain_filter(
        &self,
        caller: &Caller,
        stream: &StreamName,
        policy: Option<&Policy>,
    ) -> Option<Explanation> {
        let policy = policy?;
        let conditions = policy.filter.as_ref()?;
        let may_read = caller.check(const { table::named("xrange") }, [stream.as_bytes()].into_iter()).is_ok();
        let entries = if may_read { self.newest_entries(stream, SAMPLE_ENTRIES_MAX).await } else { Vec::new() };
        if entries.iter().any(|entry| policy.accepts(&entry.fields)) {
            return None;
        }
        let mut sentences = match entries.len() {
            0 => Vec::new(),
            1 => vec!["The filter does not match the newest entry.".to_owned()],
            count => vec![format!("The filter matches none of the {} newest entries.", number(count as u64))],
        };
        sentences.extend(conditions.iter().filter_map(|it| mistake(it).or_else(|| missing_field(it, &entries))));
        (!sentences.is_empty()).then(|| Explanation {
            finding: Finding::FilterMatchesNothing,
            sentences,
            next_step: CHECK_FILTER.to_owned(),
            ..Explanation::default()
        })
    }

    /// The same warning by the counters, because a retention with ACKED deletes the skipped entries before they can be compared.
    pub(super) fn explain_filter_without_entries(&self, facts: &GroupFacts) -> Option<Explanation> {
        facts.info.policy.as_ref()?.filter.as_ref()?;
        let skipped = facts.info.counters.filtered.filter(|skipped| 0 < *skipped)?;
        let is_empty = self.replica.with_state(|state| state.stream_info(&facts.report.stream)).ok()?.length == 0;
        let is_idle = !facts.consumers.is_empty() && facts.consumers.iter().all(|it| it.inactive_ms.is_none());
        let skipped = counted(skipped, "entry", "entries");
        let sentence = format!("The filter has skipped {skipped}, and no present consumer has received any.");
        (is_empty && is_idle).then(|| Explanation::new(Finding::FilterMatchesNothing, sentence, CHECK_FILTER))
    }

    /// A warning is worth neither a download from the object store nor an error, so the result may be empty.
    pub(super) async fn newest_entries(&self, stream: &StreamName, count: u64) -> Vec<Entry> {
        let local = self.offload_info(stream).map_or(u64::MAX, |info| info.local_entries);
        let count = local.min(count) as u32;
        if count == 0 {
            return Vec::new();
        }
        let query = RangeQuery {
            stream: stream.clone(),
            start: EntryId::MIN,
            end: EntryId::MAX,
            reverse: true,
            count,
            key: None,
        };
        self.service
            .node()
            .answer(&Query::Range(query), SAMPLE_BYTES_MAX)
            .await
            .map(|answered| answered.entries)
            .unwrap_or_default()
    }
}

/// Recognizes what `type!=refund`, `amount>=5` and `region=eu,uk` become.
fn mistake(FieldCondition { field, test }: &FieldCondition) -> Option<String> {
    let name = quoted(field);
    if let Some(sign @ (b'!' | b'<' | b'>')) = field.last() {
        let sign = char::from(*sign);
        return Some(format!(
            "The filter tests a field named {name}. There is no operator {sign}=, so list the wanted values."
        ));
    }
    let FieldTest::OneOf(values) = test else { return None };
    let value = quoted(values.iter().find(|value| value.contains(&b','))?);
    Some(format!(
        "The filter compares the field {name} with the single value {value}. Give several values one by \
         one: on separate lines in the console, with --filter-one-of, or with IN."
    ))
}

fn missing_field(condition: &FieldCondition, entries: &[Entry]) -> Option<String> {
    let has_field = |entry: &Entry| entry.fields.iter().any(|(name, _)| name == condition.field);
    let is_missing = !entries.is_empty() && !entries.iter().any(has_field);
    is_missing.then(|| format!("No recent entry has the field {}.", quoted(&condition.field)))
}
