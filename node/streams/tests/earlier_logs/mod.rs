//! Logs must replay exactly as the releases from 0.3.0 on have applied them.
//!
//! `fixtures/earlier-logs` has a folder for each release, with logs and with the digests that its state machine has computed.
//! Never record them again to make this test pass. `record.sh` checks new random logs in the same way.
//!
//! | file | content |
//! |---|---|
//! | `random-*`, `limits` | from `generate.rs` |
//! | `stories` | the commands of the golden scripts and of tests of single behaviours |
//! | `model-runs` | random commands of `tests/model` |
//! | `corners` | commands for the branches of `src/earlier` that the other logs do not reach |
//!
//! The reference model and the other tests have only the present rules, so nothing else checks the earlier ones.
#![allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]
#![allow(clippy::disallowed_methods, reason = "the logs are files")]

mod generate;
mod replay;

use std::fs;
use std::path::{Path, PathBuf};

use millstream_streams::Rules;

use crate::support::setting;

const RELEASES: [(&str, Rules); 5] = [
    ("0.3.0", Rules::V0_3),
    ("0.4.0", Rules::V0_4),
    ("0.5.0", Rules::V0_5),
    ("0.6.0", Rules::V0_6),
    ("0.7.0", Rules::V0_7),
];

fn given_folder() -> Option<PathBuf> {
    std::env::var_os("MILLSTREAM_EARLIER_LOGS").map(PathBuf::from)
}

#[test]
fn logs_replay_as_they_were_applied() {
    let fixtures = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/earlier-logs");
    let folder = given_folder().unwrap_or(fixtures);
    let mut differences = Vec::new();
    for (release, _) in RELEASES {
        let files = fs::read_dir(folder.join(release)).unwrap().map(|file| file.unwrap().path());
        let logs: Vec<_> = files.filter(|path| path.extension().is_none()).collect();
        assert!(!logs.is_empty(), "{release} has no logs");
        for log in logs {
            let recorded = fs::read_to_string(log.with_extension("digests")).unwrap();
            let replayed = replay::digests(fs::read(&log).unwrap().into());
            if recorded != replayed {
                let first = recorded.lines().zip(replayed.lines()).find(|(recorded, replayed)| recorded != replayed);
                differences.push(format!("{}: {first:?}", log.display()));
            }
        }
    }
    assert!(differences.is_empty(), "recorded and replayed:\n{}", differences.join("\n"));
}

/// For `record.sh`, it also writes the logs.
#[test]
fn generated_logs_switch_to_the_rules_of_their_release() {
    let (first, seeds) = (setting("MILLSTREAM_LOG_SEED").unwrap_or(1), setting("MILLSTREAM_LOG_SEEDS").unwrap_or(1));
    for (release, rules) in RELEASES {
        let mut logs = Vec::new();
        for seed in first..first + seeds {
            logs.push((format!("random-{seed}"), generate::random_log(rules, seed)));
        }
        assert!(logs.iter().all(|(_, log)| log.rules() == rules));
        let Some(folder) = given_folder() else { continue };
        logs.push(("limits".to_owned(), generate::log_at_limits(rules)));
        fs::create_dir_all(folder.join(release)).unwrap();
        for (name, log) in logs {
            fs::write(folder.join(release).join(name), log.encode()).unwrap();
        }
    }
}
