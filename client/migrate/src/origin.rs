//! Remembers in the target from which servers the copies were made.
//!
//! A running migration notices a restart of its source. A repeated one needs this note for that, because it would otherwise delete
//! the copies of all that the source has lost. No option passes the check, since a repetition has the same options.

use futures::future::try_join_all;

use crate::context::Database;
use crate::error::{Error, Result};
use crate::net::commands::command;
use crate::net::continuity;
use crate::net::info::Info;

const SEPARATOR: &str = "\n\n";

/// Fails with [`Error::Refused`] if a server from which copies were made no longer serves the source.
pub(crate) async fn check(database: &Database) -> Result<()> {
    let Some(noted) = read(database).await? else { return Ok(()) };
    if !has_copies(database).await? {
        return Ok(());
    }
    let servers = servers(database).await?;
    let continues = |before: Info| servers.iter().any(|now| continuity::change(&before, now).is_none());
    if noted.split(SEPARATOR).map(Info::from_text).all(continues) {
        return Ok(());
    }
    Err(Error::Refused(format!(
        "the source has restarted or was replaced since the last pass, and may have lost data of which the target has the only \
         copy; nothing was changed. --compare lists the differences. To make the target equal to the source anyway, run \
         `DEL {}` in the target's copy of database {}, and repeat the command",
        key(database),
        database.number
    )))
}

/// Notes the present servers. Each pass does so, because a cluster can get other primaries during a migration.
pub(crate) async fn note(database: &Database) -> Result<()> {
    let servers: Vec<String> = servers(database).await?.iter().map(continuity::identity).collect();
    let text = servers.join(SEPARATOR);
    if !servers.is_empty() && read(database).await?.as_ref() != Some(&text) {
        database.writer.write(command!["SET", key(database), text]).await?;
    }
    Ok(())
}

/// Removes the note, unless the copies of another selection still need it.
pub(crate) async fn remove(database: &Database) -> Result<()> {
    if !has_copies(database).await? {
        database.writer.write(command!["UNLINK", key(database)]).await?;
    }
    Ok(())
}

fn key(database: &Database) -> String {
    format!("{}:source", database.record)
}

async fn has_copies(database: &Database) -> Result<bool> {
    Ok(database.target.number::<u64>(command!["HLEN", database.record]).await? != 0)
}

async fn read(database: &Database) -> Result<Option<String>> {
    let [noted] = database.target.call(command!["GET", key(database)]).await?;
    if noted.element().is_null() {
        return Ok(None);
    }
    noted.element().parse().map(Some)
}

/// The servers from which keys are read, without nodes of Millstream, which lose nothing at a restart.
async fn servers(database: &Database) -> Result<Vec<Info>> {
    let readers = database.source.readers();
    let replies = try_join_all(readers.iter().map(|reader| reader.call::<1>(command!["INFO"]))).await?;
    let mut servers = replies.iter().map(|[reply]| Info::of(reply)).collect::<Result<Vec<_>>>()?;
    servers.retain(|server| !server.is_millstream());
    Ok(servers)
}
