//! The page of log messages quotes only messages that exist, and the Helm chart has enough memory for the defaults.

use std::fs;
use std::path::Path;

use millstream_node::config::RespOptions;
use millstream_streams::limits::VALUE_MEMORY_BYTES_DEFAULT;

const LOG_MESSAGES: &str = include_str!("../../../docs/reference/log-messages.md");

/// The cells of the rows below the table head that starts with this cell.
fn rows(page: &'static str, head: &str) -> Vec<Vec<&'static str>> {
    let lines = page.lines().skip_while(|line| !line.starts_with(&format!("| {head} |"))).skip(2);
    let rows = lines.map_while(|line| line.strip_prefix('|')?.strip_suffix('|'));
    rows.map(|row| row.split(" | ").map(|cell| cell.trim().trim_matches('`')).collect()).collect()
}

/// All source files below a directory, with strings that continue on the next line joined.
fn sources(directory: &Path) -> String {
    let paths = fs::read_dir(directory).expect("readable").map(|entry| entry.expect("readable").path());
    let text = |path: &Path| {
        let text = fs::read_to_string(path).expect("UTF-8");
        text.split("\\\n").map(str::trim_start).collect::<String>()
    };
    paths.map(|path| if path.is_dir() { sources(&path) } else { text(&path) }).collect()
}

#[test]
fn quoted_messages_exist() {
    let sources = {
        let node = Path::new(env!("CARGO_MANIFEST_DIR"));
        let crates = fs::read_dir(node).expect("readable").map(|entry| entry.expect("readable").path().join("src"));
        crates.chain([node.join("src")]).filter(|src| src.is_dir()).map(|src| sources(&src)).collect::<String>()
    };
    let rows = rows(LOG_MESSAGES, "message contains");
    assert!(10 < rows.len());
    let missing: Vec<_> =
        rows.iter().flat_map(|row| row[0].split("`, `")).filter(|message| !sources.contains(message)).collect();
    assert!(missing.is_empty(), "no message of the node contains {missing:?}");
}

/// Otherwise Kubernetes would kill a node before it refuses a value or closes a client.
#[test]
fn the_memory_limit_of_the_chart_fits_the_default_limits_of_a_node() {
    /// Caches, buffers and the index of 10 million entries.
    const STREAMS_BYTES: u64 = 700 << 20;
    let values = include_str!("../../../deploy/helm/millstream/values.yaml");
    let (_, limit) = values.split_once("\n  limits:\n    memory: ").expect("a limit");
    let gibibytes: u64 = limit.split_once("Gi\n").expect("a unit").0.parse().expect("a number");
    // A checkpoint keeps the versions of the values that it writes.
    let needed = STREAMS_BYTES + 2 * VALUE_MEMORY_BYTES_DEFAULT + RespOptions::default().clients_bytes_max as u64;
    assert!(needed <= gibibytes << 30, "a node needs {} MiB", needed >> 20);
}
