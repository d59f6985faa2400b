//! Finds the clients of the source that may still write. A comparison misses a client that writes only now and then.

use std::time::Duration;

use futures::future::join_all;
use millstream_streams::redis::Flag;
use millstream_text::escape::bytes_as_text;
use serde_json::{Value, json};

use crate::error::{Error, Result};
use crate::migration::Migration;
use crate::net::commands::command;
use crate::net::connection::CLIENT_NAME;
use crate::net::link::Link;
use crate::report::{Finding, Subject};
use crate::used_commands;

/// How many clients that may write are named in the verdict. The others are only counted.
const NAMED_MAX: usize = 20;
/// The application waits for the verdict, so a silent server gets less time than otherwise.
const WAIT: Duration = Duration::from_secs(3);
/// Commands that write through other commands.
const INDIRECT_WRITES: [&str; 5] = ["multi", "exec", "eval", "evalsha", "fcall"];

/// A line of CLIENT LIST.
struct Client(String);

impl Client {
    fn get(&self, name: &str) -> &str {
        self.0.split(' ').find_map(|field| field.strip_prefix(name)?.strip_prefix('=')).unwrap_or_default()
    }

    fn idle_seconds(&self) -> u64 {
        self.get("idle").parse().unwrap_or(0)
    }

    /// False for migrations, and for the connections of replication and MONITOR.
    fn is_application(&self) -> bool {
        self.get("name") != CLIENT_NAME && !self.get("flags").contains(['S', 'M', 'O'])
    }

    /// Whether its last command may have written. Nothing is known about a command that Millstream lacks.
    fn has_written(&self) -> bool {
        let command = self.get("cmd");
        match used_commands::find(command) {
            // Redis 6 omits the subcommand.
            Some(spec) => spec.has(Flag::Write) || INDIRECT_WRITES.contains(&command) || command == "xgroup",
            None => command != "NULL",
        }
    }
}

/// The clients that are connected to the source.
#[derive(Default)]
pub(crate) struct Clients {
    /// Those whose last command may have written, the most recent first.
    writers: Vec<Client>,
    others: usize,
}

impl Clients {
    /// A server that does not list its clients is reported as a note.
    pub(crate) async fn of_source(migration: &Migration<'_>) -> Result<Self> {
        let lists = match migration.writable_servers().await {
            Ok(servers) => join_all(servers.iter().map(|server| list(server))).await,
            Err(error) => vec![Err(error)],
        };
        let database = migration.source_database().map(|number| number.to_string());
        let mut clients = Self::default();
        for list in lists {
            match list {
                Ok(text) => clients.add(&text, database.as_deref()),
                Err(cause) => {
                    let reason = format!("cannot list the clients that may still write: {cause}");
                    migration.context.report.finding(Finding::Note, Subject::Server, &reason)?;
                }
            }
        }
        clients.writers.sort_by_key(Client::idle_seconds);
        Ok(clients)
    }

    fn add(&mut self, list: &str, database: Option<&str>) {
        for client in list.lines().map(|line| Client(line.to_owned())) {
            if !client.is_application() || database.is_some_and(|number| number != client.get("db")) {
                continue;
            }
            // A connection of another node, which is counted in the list of that node.
            if !client.get("millstream-node").is_empty() {
                continue;
            }
            if client.has_written() {
                self.writers.push(client);
            } else {
                self.others += 1;
            }
        }
    }

    /// Adds the clients to the text and the object of a verdict.
    pub(crate) fn describe(&self, text: &mut String, json: &mut Value) {
        let named = &self.writers[..self.writers.len().min(NAMED_MAX)];
        let object = |client: &Client| {
            json!({
                "address": client.get("addr"), "name": client.get("name"), "user": client.get("user"),
                "command": client.get("cmd"), "idle_seconds": client.idle_seconds(),
            })
        };
        json["writers"] = named.iter().map(object).collect();
        json["writer_count"] = self.writers.len().into();
        json["other_clients"] = self.others.into();
        if !named.is_empty() {
            text.push_str(&format!("\n{} writers are still connected to the source:", self.writers.len()));
        }
        for client in named {
            let [address, name, user, command] =
                ["addr", "name", "user", "cmd"].map(|field| bytes_as_text(client.get(field).as_bytes()));
            text.push_str(&format!(
                "\n  {address}, name {name}, user {user}: {command} {} s ago",
                client.idle_seconds()
            ));
        }
        if 0 < self.others {
            text.push_str(&format!(
                "\n{} clients whose last command was no write are connected to the source",
                self.others
            ));
        }
    }
}

async fn list(server: &Link) -> Result<String> {
    let silent = |_| Error::Unavailable(format!("{}: no answer", server.connection().name()));
    let [reply] = tokio::time::timeout(WAIT, server.call(command!["CLIENT", "LIST"])).await.map_err(silent)??;
    Ok(String::from_utf8_lossy(reply.element().bytes()?).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writers_are_recognised_by_their_last_command() {
        let list = "laddr=x addr=a name= flags=N db=0 cmd=xadd\naddr=b name= flags=b db=0 cmd=xreadgroup\n\
                    addr=c name= flags=N db=0 cmd=evalsha\naddr=d name= flags=N db=0 cmd=setbit\n\
                    addr=e name= flags=N db=0 cmd=client|list\naddr=f name= flags=N db=0 cmd=NULL\n\
                    addr=g name= flags=S db=0 cmd=replconf\naddr=h name= flags=N db=1 cmd=set\n\
                    addr=i name=millstream-migrate flags=T db=0 cmd=exec\n\
                    addr=node2/j name=app flags=N db=0 cmd=xadd millstream-node=2\n";
        let mut clients = Clients::default();
        clients.add(list, Some("0"));
        let writers: Vec<&str> = clients.writers.iter().map(|client| client.get("addr")).collect();
        assert_eq!((writers, clients.others), (vec!["a", "b", "c", "d"], 2));
    }
}
