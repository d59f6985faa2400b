//! The reference has every flag of the node with its default, the troubleshooting page quotes only messages that exist, and the
//! Helm chart has enough memory for the defaults.

use std::fs;
use std::path::Path;
use std::process::Command;

use millstream_node::config::RespOptions;
use millstream_streams::limits::VALUE_MEMORY_BYTES_DEFAULT;

const REFERENCE: &str = include_str!("../../../docs/reference.md");
const TROUBLESHOOTING: &str = include_str!("../../../docs/operations/troubleshooting.md");

/// The cells of the rows below the table head that starts with this cell.
fn rows(page: &'static str, head: &str) -> Vec<Vec<&'static str>> {
    let lines = page.lines().skip_while(|line| !line.starts_with(&format!("| {head} |"))).skip(2);
    let rows = lines.map_while(|line| line.strip_prefix('|')?.strip_suffix('|'));
    rows.map(|row| row.split(" | ").map(|cell| cell.trim().trim_matches('`')).collect()).collect()
}

#[test]
fn every_flag_is_there_with_its_default() {
    let help = Command::new(env!("CARGO_BIN_EXE_millstream-node")).arg("--help").output().expect("it runs").stdout;
    let help = String::from_utf8(help).expect("text");
    let options = help.split_once("\nOptions:").expect("options").1;
    // The text after the options has a default that belongs to no flag.
    let options = options.split_once("Further variables:").expect("variables").0;
    let rows = rows(REFERENCE, "flag");
    let mut flags = 0;
    for option in options.split("\n      --").skip(1) {
        let name = option.split([' ', '\n']).next().expect("a name");
        let value = |key: &str| option.split_once(key)?.1.split([']', '=']).next();
        let row = rows.iter().find(|row| row[0] == format!("--{name}"));
        let row = row.unwrap_or_else(|| panic!("the page does not describe --{name}"));
        // Others are described in words.
        if let Some(default) = value("[default: ").filter(|default| !default.contains(' ')) {
            assert_eq!(row[1], default, "--{name}");
        }
        let variable = value("[env: ").expect("each flag has a variable");
        let by_name = format!("MILLSTREAM_{}", name.replace('-', "_").to_uppercase());
        assert!(variable == by_name || REFERENCE.contains(variable), "the page does not name {variable}");
        flags += 1;
    }
    assert_eq!(flags, rows.len(), "the page describes a flag that does not exist");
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
    let rows = rows(TROUBLESHOOTING, "message contains");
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
