//! Generates the plain types of the client libraries from the `.proto` files. `proto/generate.sh` writes them.
//!
//! `model` describes the messages without regard to a language. Each other module writes one language.

mod go;
mod model;
mod python;
mod rust;
mod rust_types;
mod typescript;

use std::io::{self, Write};
use std::path::Path;
use std::process::Command;
use std::{env, fs};

use model::{Model, Presence};

/// The text of the comment that precedes generated code. What stands above it in a file is handwritten.
const MARKER: &str = "The rest of this file is generated from the .proto files by proto/generate.sh. Do not edit it.";

/// Compares the generated part of a file with `code`, or replaces it.
fn update(path: &str, code: &str) {
    let file = Path::new("..").join(path);
    let old = fs::read_to_string(&file).expect("readable");
    let (handwritten, _) = old.split_once(MARKER).expect("the file has the marker");
    let new = format!("{handwritten}{MARKER}\n\n{code}");
    if new != old {
        assert!(env::var_os("MILLSTREAM_GENERATE").is_some(), "{path} is out of date: run proto/generate.sh");
        fs::write(file, new).expect("written");
    }
}

#[test]
fn the_libraries_are_up_to_date() {
    let model = Model::compile();
    update("client/python/src/millstream/_types.py", &python::types(&model));
    update("client/python/src/millstream/__init__.py", &python::exports(&model));
    update("client/node/src/generated.ts", &typescript::types(&model));
    update("client/go/generated.go", &go::types(&model));

    let has_rustfmt = Command::new("rustfmt").arg("--version").output().is_ok_and(|output| output.status.success());
    if has_rustfmt {
        update("client/src/generated.rs", &rust::types(&model));
    } else {
        // The test harness would hide the output of `eprintln!`.
        writeln!(io::stderr(), "skipped: the generated types of the Rust library need rustfmt").expect("written");
    }
}

/// Programs that were written before a setting existed do not set it, and older nodes do not report it.
#[test]
fn each_setting_is_optional() {
    let model = Model::compile();
    // Each message with the highest number of the fields that it has always required.
    let messages = [
        ("Capacity", 0),
        ("Compaction", 0),
        ("ConfigureStreamRequest", 2),
        ("Defaults", 0),
        ("OffloadLimits", 0),
        ("Policy", 0),
        ("Retention", 5),
        ("StreamConfig", 2),
        ("Tombstone", 2),
    ];
    for (name, last_required) in messages {
        for field in model.message(name).fields {
            let is_allowed = field.presence != Presence::Required || field.number <= last_required;
            assert!(is_allowed, "{name}.{} must be optional", field.name);
        }
    }
}

/// The libraries find the option for a field by its number.
#[test]
fn each_field_of_a_policy_has_an_option_with_its_number() {
    let model = Model::compile();
    let fields: Vec<_> = model.message("Policy").fields.iter().map(|field| field.number).collect();
    let options: Vec<_> = model.enumeration("PolicyOption").values.iter().map(|value| value.number).collect();
    assert_eq!(fields, options, "Policy and PolicyOption must have the same numbers in the same order");
}
