//! Reads and copies the expiries of the fields of a hash.

use super::elements;
use super::kind::Kind;
use super::pages::Pages;
use crate::error::{Error, Result};
use crate::key::{Key, Writes};
use crate::net::commands::{Commands, words};
use crate::net::link::Link;

/// For each field its expiry as a Unix time in milliseconds, or `None`. The list is empty if no field can have one.
pub(super) type Expiries = Vec<Option<i64>>;

/// Reads the expiries for a page of a hash, whose `strings` are its fields and values. Returns none once the source has shown that
/// it lacks the command.
pub(super) async fn read(key: &Key<'_, '_>, link: &Link, strings: &[&[u8]]) -> Result<Expiries> {
    let may_expire = &key.context.source_may_expire_fields;
    let fields: Vec<&[u8]> = strings.iter().copied().step_by(2).collect();
    let mut expiries = Vec::new();
    for part in elements::parts(&fields, 1).into_iter().take_while(|_| may_expire.get()) {
        let mut read = Commands::default();
        read.add_list(words!["HPEXPIRETIME", key.name, "FIELDS", part.len()], part, &[]);
        match link.call(read).await {
            Ok([times]) => {
                for time in times.element().items()? {
                    expiries.push(match time.parse()? {
                        -1 => None,
                        // The field is gone since the page was read, so it counts as expired.
                        -2 => Some(0),
                        time => Some(time),
                    });
                }
            }
            Err(Error::Rejected(cause)) if cause.contains("ERR unknown command") => may_expire.set(false),
            Err(error) => return Err(error),
        }
    }
    Ok(if expiries.len() == fields.len() { expiries } else { Vec::new() })
}

/// The same for a page of any value, but only if the expiries are copied.
pub(super) async fn read_if_copied(key: &Key<'_, '_>, link: &Link, kind: Kind, strings: &[&[u8]]) -> Result<Expiries> {
    if kind == Kind::Hash && key.context.limits.has_field_expiry {
        read(key, link, strings).await
    } else {
        Ok(Vec::new())
    }
}

/// Gives the fields of a page the expiries `wanted`, where they differ from `current`.
pub(super) async fn write(
    key: &Key<'_, '_>,
    strings: &[&[u8]],
    wanted: &Expiries,
    current: &Expiries,
    writes: &mut Writes<'_>,
) -> Result<()> {
    for (at, (field, expiry)) in strings.iter().step_by(2).zip(wanted).enumerate() {
        if *expiry != current.get(at).copied().flatten() {
            writes.flush_if_full().await?;
            match expiry {
                Some(time) => writes.commands.add(words!["HPEXPIREAT", key.name, time, "FIELDS", "1", field]),
                None => writes.commands.add(words!["HPERSIST", key.name, "FIELDS", "1", field]),
            }
        }
    }
    Ok(())
}

/// Changes the expiries that differ, after the target has got all fields of the source.
pub(super) async fn update(key: &Key<'_, '_>, writes: &mut Writes<'_>) -> Result<()> {
    writes.flush().await?;
    let mut pages = Pages::new(&key.source, Kind::Hash);
    while let Some(page) = pages.next(key).await? {
        let strings = page.strings()?;
        let wanted = read(key, &key.source, &strings).await?;
        write(key, &strings, &wanted, &read(key, key.target, &strings).await?, writes).await?;
    }
    Ok(())
}
