//! The text formats of metrics: OpenMetrics, and the older one of Prometheus.

use std::fmt;

use millstream_node_metrics::Recorded;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, MetricEncoder, NoLabelSet, text};
use prometheus_client::metrics::MetricType;
use prometheus_client::registry::Registry;

const PREFIX: &str = "millstream";
const OPEN_METRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";
const PROMETHEUS: &str = "text/plain; version=0.0.4; charset=utf-8";

/// A metric, with a row for each combination of its labels.
#[derive(Debug)]
pub(super) struct Family {
    /// Without the prefix.
    name: &'static str,
    help: &'static str,
    kind: MetricType,
    rows: Vec<(Vec<(&'static str, String)>, Value)>,
}

#[derive(Debug)]
pub(super) enum Value {
    Gauge(f64),
    Count(u64),
    /// A counter with a fraction.
    Total(f64),
    Times(Recorded),
}

impl From<f64> for Value {
    fn from(value: f64) -> Self {
        Self::Gauge(value)
    }
}

impl Family {
    fn new(name: &'static str, help: &'static str, kind: MetricType) -> Self {
        Self { name, help, kind, rows: Vec::new() }
    }

    pub(super) fn gauge(name: &'static str, help: &'static str) -> Self {
        Self::new(name, help, MetricType::Gauge)
    }

    /// The text adds `_total` to the name.
    pub(super) fn counter(name: &'static str, help: &'static str) -> Self {
        Self::new(name, help, MetricType::Counter)
    }

    pub(super) fn histogram(name: &'static str, help: &'static str) -> Self {
        Self::new(name, help, MetricType::Histogram)
    }

    pub(super) fn rows<const N: usize, T: Into<String>, V: Into<Value>>(
        mut self,
        rows: impl IntoIterator<Item = ([(&'static str, T); N], V)>,
    ) -> Self {
        let own = |(labels, value): ([(&'static str, T); N], V)| {
            (labels.map(|(name, label)| (name, label.into())).into(), value.into())
        };
        self.rows.extend(rows.into_iter().map(own));
        self
    }

    pub(super) fn row<const N: usize>(self, labels: [(&'static str, &str); N], value: impl Into<Value>) -> Self {
        self.rows([(labels, value)])
    }

    pub(super) fn value(self, value: f64) -> Self {
        self.row([], value)
    }

    pub(super) fn count(self, count: u64) -> Self {
        self.row([], Value::Count(count))
    }

    pub(super) fn record(self, times: Recorded) -> Self {
        self.row([], Value::Times(times))
    }
}

#[derive(Debug)]
struct Page(Vec<Family>);

impl Collector for Page {
    fn encode(&self, mut encoder: DescriptorEncoder) -> fmt::Result {
        for Family { name, help, kind, rows } in &self.0 {
            let mut family = encoder.encode_descriptor(name, help, None, *kind)?;
            for (labels, value) in rows {
                match &labels[..] {
                    [] => put(&mut family, value)?,
                    labels => put(&mut family.encode_family(&labels)?, value)?,
                }
            }
        }
        Ok(())
    }
}

fn put(row: &mut MetricEncoder<'_>, value: &Value) -> fmt::Result {
    match value {
        Value::Gauge(value) => row.encode_gauge(value),
        Value::Count(count) => row.encode_counter::<NoLabelSet, _, u64>(count, None),
        Value::Total(total) => row.encode_counter::<NoLabelSet, _, f64>(total, None),
        Value::Times(Recorded { sum_seconds, count, buckets }) => {
            row.encode_histogram::<NoLabelSet>(*sum_seconds, *count, buckets, None)
        }
    }
}

/// The type and the text of the response to a request that accepts `accepted`.
pub(super) fn encode(families: Vec<Family>, accepted: &str) -> (&'static str, String) {
    let mut registry = Registry::with_prefix(PREFIX);
    registry.register_collector(Box::new(Page(families)));
    let mut text = String::new();
    // Writing to a string cannot fail.
    let _ = text::encode(&mut text, &registry);
    match accepted.contains("application/openmetrics-text") {
        true => (OPEN_METRICS, text),
        false => (PROMETHEUS, as_prometheus(&text)),
    }
}

/// In the older format, the descriptions of counters have the same name as their values. The library's encoder for that
/// format writes `le="1"` for `le="1.0"`, so the names of series would depend on the format.
fn as_prometheus(open_metrics: &str) -> String {
    let counters: Vec<&str> =
        open_metrics.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.strip_suffix(" counter")).collect();
    let mut text = String::with_capacity(open_metrics.len());
    for line in open_metrics.lines().filter(|line| *line != "# EOF") {
        let mut words = line.splitn(4, ' ');
        match (words.next(), words.next(), words.next(), words.next()) {
            (Some("#"), Some(what), Some(name), Some(rest)) if counters.contains(&name) => {
                text.push_str(&format!("# {what} {name}_total {rest}"));
            }
            _ => text.push_str(line),
        }
        text.push('\n');
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_cannot_break_the_text() {
        let family = Family::gauge("stream_bytes", "Bytes").row([("stream", "a\"\\b\nc")], 1.0);
        let (_, text) = encode(vec![family], "");
        assert_eq!(text.lines().last(), Some(r#"millstream_stream_bytes{stream="a\"\\b\nc"} 1.0"#));
    }

    #[test]
    fn both_formats_name_counters_as_they_require() {
        let families = || {
            vec![
                Family::counter("calls", "Calls").row([("outcome", "ok")], Value::Count(3)),
                Family::gauge("streams", "Streams").value(2.0),
            ]
        };
        let (content_type, text) = encode(families(), "application/openmetrics-text; version=1.0.0, */*");
        assert_eq!(content_type, OPEN_METRICS);
        assert_eq!(
            text,
            "# HELP millstream_calls Calls\n# TYPE millstream_calls counter\nmillstream_calls_total{outcome=\"ok\"} 3\n\
             # HELP millstream_streams Streams\n# TYPE millstream_streams gauge\nmillstream_streams 2.0\n# EOF\n"
        );
        let (content_type, text) = encode(families(), "*/*");
        assert_eq!(content_type, PROMETHEUS);
        assert_eq!(
            text,
            "# HELP millstream_calls_total Calls\n# TYPE millstream_calls_total counter\n\
             millstream_calls_total{outcome=\"ok\"} 3\n\
             # HELP millstream_streams Streams\n# TYPE millstream_streams gauge\nmillstream_streams 2.0\n"
        );
    }
}
