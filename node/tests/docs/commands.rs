//! The list of commands in `docs/redis.md` is that of the command table. `MILLSTREAM_GENERATE=1` rewrites it.

use std::collections::BTreeMap;

use millstream_streams::redis::table;

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/redis.md");
const BEGIN: &str = "<!-- commands: begin -->\n";
const END: &str = "<!-- commands: end -->\n";

fn list() -> String {
    let mut groups: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for command in table::commands() {
        groups.entry(command.group).or_default().push(command.name.to_uppercase());
    }
    let rows = groups.iter().map(|(group, names)| format!("| {group} | {} |\n", names.join(", ")));
    format!("| group | commands |\n|---|---|\n{}", rows.collect::<String>())
}

#[test]
fn the_page_lists_every_command() {
    let page = std::fs::read_to_string(PAGE).expect("readable");
    let (before, rest) = page.split_once(BEGIN).expect("the first marker");
    let (listed, after) = rest.split_once(END).expect("the second marker");
    if std::env::var_os("MILLSTREAM_GENERATE").is_some() {
        std::fs::write(PAGE, [before, BEGIN, &list(), END, after].concat()).expect("writable");
    } else {
        assert_eq!(listed, list(), "run this test with MILLSTREAM_GENERATE=1");
    }
}
