//! Reads the figures of streams and groups from the metrics of a node. Unlike a query, that needs no leader.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;

use millstream_workload::history::GroupName;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Sample {
    pub(super) applied_index: u64,
    /// The number of streams, including those without metrics.
    pub(super) streams: u64,
    /// The same for groups.
    pub(super) group_count: u64,
    /// Whether a client of this node has called DEL or FLUSHALL.
    pub(super) has_deletions: bool,
    pub(super) appended: BTreeMap<String, u64>,
    pub(super) groups: BTreeMap<GroupName, GroupSample>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct GroupSample {
    pub(super) lag: u64,
    pub(super) pending: u64,
    pub(super) dead_letters: u64,
    /// Only those of this process.
    pub(super) redeliveries: u64,
}

pub(super) async fn read(address: SocketAddr) -> io::Result<Sample> {
    let mut stream = TcpStream::connect(address).await?;
    // Only this format marks its end, and a node can be killed while it answers.
    stream.write_all(b"GET /metrics HTTP/1.0\r\nAccept: application/openmetrics-text\r\n\r\n").await?;
    let mut page = String::new();
    stream.read_to_string(&mut page).await?;
    if page.ends_with("# EOF\n") { Ok(parse(&page)) } else { Err(io::ErrorKind::UnexpectedEof.into()) }
}

fn parse(page: &str) -> Sample {
    let mut sample = Sample::default();
    for (series, value) in page.lines().filter_map(|line| line.strip_prefix("millstream_")?.rsplit_once(' ')) {
        let (name, labels) = series.split_once('{').unwrap_or((series, ""));
        let value = value.parse::<f64>().unwrap_or(0.0) as u64;
        if name.ends_with("_bucket") {
            continue;
        }
        match (name, &label_values(labels)[..]) {
            ("streams", []) => sample.streams = value,
            ("groups", []) => sample.group_count = value,
            ("log_index", [position]) if position == "applied" => sample.applied_index = value,
            ("calls_total", [operation, _]) => {
                sample.has_deletions |= ["delete_all", "delete_stream"].contains(&&**operation)
            }
            ("stream_appended_total", [stream]) => drop(sample.appended.insert(stream.clone(), value)),
            (_, [stream, group]) if name.starts_with("group_") => {
                let group = sample.groups.entry((stream.clone(), group.clone())).or_default();
                match name {
                    "group_lag_entries" => group.lag = value,
                    "group_pending_entries" => group.pending = value,
                    "group_dead_letters_total" => group.dead_letters = value,
                    "group_redeliveries_total" => group.redeliveries = value,
                    _ => {}
                }
            }
            _ => {}
        }
    }
    sample
}

/// The texts between quotes.
fn label_values(labels: &str) -> Vec<String> {
    let (mut values, mut characters) = (Vec::new(), labels.chars());
    while characters.any(|character| character == '"') {
        let next = || match characters.next()? {
            '"' => None,
            '\\' => characters.next().map(|escaped| if escaped == 'n' { '\n' } else { escaped }),
            character => Some(character),
        };
        values.push(std::iter::from_fn(next).collect());
    }
    values
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_may_contain_the_syntax_of_the_page() {
        let sample = parse(r#"millstream_group_lag_entries{stream="{a} \"b\",\n",group="\\"} 12.0"#);
        let expected =
            (("{a} \"b\",\n".to_owned(), "\\".to_owned()), GroupSample { lag: 12, ..GroupSample::default() });
        assert_eq!(sample.groups, [expected].into());
    }
}
