//! The sequences of passes behind the options of `migrate`, and their results.

use std::os::unix::ffi::OsStrExt;
use std::time::{Duration, Instant};

use millstream_text::escape::bytes_as_text;
use serde_json::json;

use crate::clients::Clients;
use crate::error::{Error, Result};
use crate::migration::Migration;
use crate::options::Follow;
use crate::report::{Finding, Subject, Tally};
use crate::used_commands;
use crate::visit::Step;

const EMPTY_SOURCE: &str = "nothing is selected. Check the address, the database, --key and --exclude; if they are right, add --allow-empty-source";
/// Millstream's estimate of the memory of a key, besides its name and elements.
const KEY_BYTES: u64 = 100;

/// Fails with [`Error::Refused`] if something cannot be copied or deleted, or if nothing is selected.
pub(crate) async fn dry_run(migration: &Migration<'_>) -> Result<()> {
    let report = &migration.context.report;
    let mut tally = migration.pass(Step::DryRun).await?;
    let mut value_bytes = 0;
    for (kind, size) in &tally.sizes {
        let text = format!("{kind}: {} keys, {} elements, {} bytes", size.keys, size.elements, size.bytes);
        report.event(
            "size",
            &text,
            json!({ "type": kind, "keys": size.keys, "elements": size.elements, "bytes": size.bytes }),
        )?;
        value_bytes += if *kind == "stream" { 0 } else { size.bytes + KEY_BYTES * size.keys };
    }
    if let Some(free) = migration.context.limits.free_value_bytes.filter(|free| *free < value_bytes) {
        let reason = format!("the values need at least {value_bytes} bytes, and maxmemory of the target leaves {free}");
        report.finding(Finding::NotCopied, Subject::Server, &reason)?;
        tally.not_copied += 1;
    }
    report_empty_selection(migration, &tally)?;
    let unsupported = if migration.is_way_in() { used_commands::report_unsupported(migration).await? } else { 0 };
    let Tally { not_copied, conflicts, only_in_target, deleted, .. } = tally;
    let keys = tally.keys();
    let entries = tally.entries();
    let text = format!(
        "dry run: {keys} keys with {entries} entries; {not_copied} not copied, {conflicts} conflicts, {deleted} keys to delete, \
         {unsupported} unsupported commands"
    );
    let json = json!({
        "keys": keys, "entries": entries, "not_copied": not_copied, "conflicts": conflicts, "only_in_target": only_in_target,
        "deleted": deleted, "unsupported_commands": unsupported,
    });
    report.event("dry_run", &text, json)?;
    refuse_deletions(&tally, "nothing was changed")?;
    match not_copied + conflicts {
        0 if is_empty(migration, &tally) => Err(Error::Refused(EMPTY_SOURCE.to_owned())),
        0 => Ok(()),
        _ => Err(Error::Refused("not everything can be copied".to_owned())),
    }
}

/// Compares without writing. Fails with [`Error::Refused`] unless the sides are equal.
pub(crate) async fn compare(migration: &Migration<'_>) -> Result<()> {
    let started = Instant::now();
    verdict(migration, &migration.pass(Step::Compare).await?, started).await
}

/// Copies and compares. Fails with [`Error::Refused`] unless the sides are equal.
pub(crate) async fn copy(migration: &Migration<'_>, follow: Option<Follow>) -> Result<()> {
    let report = &migration.context.report;
    let mut started = Instant::now();
    refuse_conflicts(&migration.pass(Step::Check).await?, "nothing was changed")?;
    if let Some(Follow { finish, interval, is_quick }) = follow {
        tokio::select! {
            outcome = keep_copying(migration, interval) => outcome?,
            () = finish => {}
        }
        started = Instant::now();
        if !is_quick {
            migration.forget_comparisons();
        }
    }
    migration.context.is_final.set(true);
    let Tally { keys_behind, entries_behind, deleted, .. } = copy_once(migration).await?;
    let seconds = seconds(started);
    let text =
        format!("copied {keys_behind} keys and {entries_behind} entries, and deleted {deleted} keys, in {seconds} s");
    let json = json!({ "keys": keys_behind, "entries": entries_behind, "deleted": deleted, "seconds": seconds });
    report.event("copied", &text, json)?;

    let mut tally = migration.pass(Step::Compare).await?;
    if tally.different == 0 {
        tally.not_copied += migration.hand_over().await?;
    }
    let outcome = verdict(migration, &tally, started).await;
    // After a difference the marks stay, so that the same command can continue.
    if tally.different == 0
        && let Err(error) = migration.remove_records().await
    {
        report.finding(
            Finding::Note,
            Subject::Server,
            &format!("cannot remove the keys millstream-migrate:*: {error}"),
        )?;
    }
    outcome
}

async fn copy_once(migration: &Migration<'_>) -> Result<Tally> {
    let tally = migration.pass(Step::Copy).await?;
    refuse_conflicts(&tally, "they were not changed")?;
    Ok(tally)
}

/// Returns only after an error.
async fn keep_copying(migration: &Migration<'_>, interval: Duration) -> Result<()> {
    let report = &migration.context.report;
    let mut is_first = true;
    loop {
        let started = Instant::now();
        let Tally { keys_behind, entries_behind, deleted, .. } = copy_once(migration).await?;
        let seconds = seconds(started);
        let text = format!(
            "lag: {seconds} s; this pass copied {entries_behind} entries, changed {keys_behind} keys and deleted {deleted}"
        );
        let json = json!({ "seconds": seconds, "entries": entries_behind, "keys": keys_behind, "deleted": deleted });
        report.event("lag", &text, json)?;
        if std::mem::take(&mut is_first) {
            let process = std::process::id();
            let text =
                format!("following. To finish, stop the application, then press Enter or run `kill -USR1 {process}`");
            report.event("following", &text, json!({ "pid": process }))?;
        }
        tokio::time::sleep(interval).await;
    }
}

fn refuse_deletions(tally: &Tally, consequence: &str) -> Result<()> {
    match tally.deletions_refused {
        0 => Ok(()),
        keys => Err(Error::Refused(format!(
            "deleting {keys} keys of the target needs the option that is printed with them; {consequence}"
        ))),
    }
}

/// Also fails if deletions were refused.
fn refuse_conflicts(tally: &Tally, consequence: &str) -> Result<()> {
    refuse_deletions(tally, consequence)?;
    match tally.conflicts {
        0 => Ok(()),
        keys => Err(Error::Refused(format!(
            "the target has other data in {keys} keys; {consequence}. --exclude leaves them out, and --replace overwrites them"
        ))),
    }
}

/// Whether the source has no selected keys, and the options do not allow that.
fn is_empty(migration: &Migration<'_>, tally: &Tally) -> bool {
    tally.selected == 0 && !migration.context.allows_empty_source
}

fn report_empty_selection(migration: &Migration<'_>, tally: &Tally) -> Result<()> {
    let note = |reason: &str| migration.context.report.finding(Finding::Note, Subject::Server, reason);
    if tally.selected == 0 {
        return note("the source has no selected keys");
    }
    for pattern in migration.context.selection.unmatched() {
        note(&format!("--key {} selects no key of the source", bytes_as_text(pattern.as_bytes())))?;
    }
    Ok(())
}

async fn verdict(migration: &Migration<'_>, tally: &Tally, started: Instant) -> Result<()> {
    let Tally { different, not_copied, only_in_target, .. } = *tally;
    let keys = tally.keys();
    let entries = tally.entries();
    let seconds = seconds(started);
    report_empty_selection(migration, tally)?;
    if migration.reads_replicas() {
        let reason = "the verdict is about replicas, which may lack the last writes of their primaries";
        migration.context.report.finding(Finding::Note, Subject::Server, reason)?;
    }
    let (verdict, mut text, problem) = match (different, not_copied) {
        (0, 0) if is_empty(migration, tally) => ("empty", "no keys were compared".to_owned(), Some(EMPTY_SOURCE)),
        (0, 0) => ("equal", format!("{keys} keys with {entries} entries"), None),
        (0, _) => (
            "incomplete",
            format!("{keys} keys with {entries} entries are equal, except for {not_copied} items that are not copied"),
            Some("not everything could be copied"),
        ),
        _ => (
            "different",
            format!("{different} keys differ"),
            Some("the sides differ. If the application still runs, stop it and repeat the migration"),
        ),
    };
    if 0 < only_in_target {
        text.push_str(&format!("; the target also has {only_in_target} other keys"));
    }
    let mut text = format!("{verdict}: {text} ({seconds} s)");
    let mut json = json!({
        "verdict": verdict, "keys": keys, "entries": entries, "different": different, "not_copied": not_copied,
        "only_in_target": only_in_target, "seconds": seconds,
    });
    Clients::of_source(migration).await?.describe(&mut text, &mut json);
    migration.context.report.event("verdict", &text, json)?;
    problem.map_or(Ok(()), |problem| Err(Error::Refused(problem.to_owned())))
}

/// Rounded to milliseconds.
fn seconds(since: Instant) -> f64 {
    (since.elapsed().as_secs_f64() * 1_000.0).round() / 1_000.0
}
