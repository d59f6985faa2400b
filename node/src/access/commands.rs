//! What a command of the state machine needs: the actions of [`ACTIONS`](super::ACTIONS), and the streams.

use millstream_streams::{Command, Guard, Query, StreamName};

use super::actions;

/// Calls `check` with each action that a command needs, and its streams.
pub(super) fn check_needs<E>(
    command: &Command,
    check: &mut impl FnMut(usize, &[&StreamName]) -> Result<(), E>,
) -> Result<(), E> {
    let (name, subcommand, streams): (_, _, Vec<&StreamName>) = match command {
        Command::Append(command) => ("xadd", None, vec![&command.stream]),
        Command::DeleteEntries(command) => ("xdel", None, vec![&command.stream]),
        Command::Trim(command) => ("xtrim", None, vec![&command.stream]),
        Command::DeleteStream(command) => ("del", None, vec![&command.stream]),
        Command::SetLastId(command) => ("xsetid", None, vec![&command.stream]),
        Command::ConfigureStream(command) => ("xcfgset", None, vec![&command.stream]),
        Command::RecordIdempotency(command) => ("xidmprecord", None, vec![&command.stream]),
        Command::CreateGroup(command) => ("xgroup", Some("create"), vec![&command.stream]),
        Command::SetGroupPosition(command) => ("xgroup", Some("setid"), vec![&command.stream]),
        Command::DeleteGroup(command) => ("xgroup", Some("destroy"), vec![&command.stream]),
        Command::CreateConsumer(command) => ("xgroup", Some("createconsumer"), vec![&command.stream]),
        Command::DeleteConsumer(command) => ("xgroup", Some("delconsumer"), vec![&command.stream]),
        Command::ReadGroup(command) => ("xreadgroup", None, command.streams.iter().map(|read| &read.stream).collect()),
        Command::Ack(command) => ("xack", None, vec![&command.stream]),
        Command::AckAndDelete(command) => ("xackdel", None, vec![&command.stream]),
        Command::Nack(command) => ("xnack", None, vec![&command.stream]),
        Command::Claim(command) => ("xclaim", None, vec![&command.stream]),
        Command::AutoClaim(command) => ("xautoclaim", None, vec![&command.stream]),
        Command::DeleteAll(_) => ("flushall", None, Vec::new()),
        Command::ChangeUsers(change) => {
            let only_deletes = change.set.is_empty();
            ("acl", Some(if only_deletes { "deluser" } else { "setuser" }), Vec::new())
        }
        Command::Query(query) => of_query(query),
        Command::Pipeline(pipeline) => return pipeline.requests.iter().try_for_each(|it| check_needs(it, check)),
        Command::Batch(batch) => {
            batch.operations.iter().try_for_each(|operation| check_needs(operation, check))?;
            if batch.guards.is_empty() {
                return Ok(());
            }
            let guarded = |guard: &'_ Guard| match guard {
                Guard::Unchanged { stream, .. } | Guard::Absent { stream } => stream.clone(),
            };
            let guarded: Vec<StreamName> = batch.guards.iter().map(guarded).collect();
            return check(action("watch", None), &guarded.iter().collect::<Vec<_>>());
        }
        Command::OpenSession(_)
        | Command::CloseSession(_)
        | Command::CreateCluster(_)
        | Command::RegisterNode(_)
        | Command::EnforceRetention(_) => return Ok(()),
    };
    check(action(name, subcommand), &streams)
}

fn of_query(query: &Query) -> (&'static str, Option<&'static str>, Vec<&StreamName>) {
    match query {
        Query::Range(query) => ("xrange", None, vec![&query.stream]),
        Query::Read(read) => ("xread", None, read.streams.iter().map(|read| &read.stream).collect()),
        Query::Stream(stream) | Query::Details { stream, .. } => ("xinfo", Some("stream"), vec![stream]),
        Query::Length(stream) => ("xlen", None, vec![stream]),
        Query::PendingSummary { stream, .. } => ("xpending", None, vec![stream]),
        Query::Pending(query) => ("xpending", None, vec![&query.stream]),
        Query::Groups { stream, .. } => ("xinfo", Some("groups"), vec![stream]),
        Query::Consumers { stream, .. } => ("xinfo", Some("consumers"), vec![stream]),
    }
}

/// An action that is missing in the table is not permitted.
fn action(name: &str, subcommand: Option<&str>) -> usize {
    actions::find(name, subcommand).unwrap_or(usize::MAX)
}
