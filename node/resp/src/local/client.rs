//! CLIENT.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use millstream_streams::redis::Resp;
use millstream_streams::redis::arguments::{Arguments, ErrorReply, Parsed, integer, is_word, number};
use millstream_streams::redis::encode;
use millstream_streams::redis::local::ClientCommand;

use crate::connection::{Connection, Replies};
use crate::server::clients::{Client, Unblock};

/// Bytes of a connection's name, and of the name and version of its library.
const NAME_BYTES_MAX: usize = 1 << 10;

impl Connection {
    /// CLIENT REPLY, which has a reply only if it turns replies on.
    fn client_reply(&mut self, left: &mut Arguments<'_>) -> Option<Resp> {
        let word = left.next().ok()?;
        if is_word(word, "ON") {
            self.replies = Replies::On;
            return Some(Resp::OK);
        }
        if is_word(word, "OFF") {
            self.replies = Replies::Off;
            return None;
        }
        if is_word(word, "SKIP") {
            if self.replies != Replies::Off {
                self.replies = Replies::Skip;
            }
            return None;
        }
        Some(ErrorReply::syntax().into())
    }

    /// Returns `None` if the command has no reply.
    pub(crate) async fn client_command(
        &mut self,
        subcommand: ClientCommand,
        left: &mut Arguments<'_>,
    ) -> Parsed<Option<Resp>> {
        let reply = match subcommand {
            ClientCommand::Reply => return Ok(self.client_reply(left)),
            ClientCommand::Id => Ok(encode::integer(self.client.id)),
            ClientCommand::GetName => Ok(match self.client.with_info(|info| info.name.clone()) {
                name if name.is_empty() => Resp::Null,
                name => Resp::text(name),
            }),
            ClientCommand::SetName => {
                let name = client_name(left.next()?)?;
                self.client.with_info(|info| info.name = name);
                Ok(Resp::OK)
            }
            ClientCommand::SetInfo => self.set_info(left),
            ClientCommand::Info => Ok(Resp::Verbatim(format!("{}\n", self.client.line()))),
            ClientCommand::List if left.is_empty() => {
                let of_others = Box::pin(self.server.service.node().named_clients_of_others()).await;
                Ok(Resp::Verbatim(self.list(left)? + &of_others))
            }
            ClientCommand::List => self.list(left).map(Resp::Verbatim),
            ClientCommand::Kill => self.kill(left),
            ClientCommand::Unblock => self.unblock(left),
            ClientCommand::NoEvict | ClientCommand::NoTouch => {
                let word = left.next()?;
                let is_on = is_word(word, "ON");
                if !is_on && !is_word(word, "OFF") {
                    return Err(ErrorReply::syntax());
                }
                self.client.with_info(|info| match subcommand {
                    ClientCommand::NoEvict => info.no_evict = is_on,
                    _ => info.no_touch = is_on,
                });
                Ok(Resp::OK)
            }
        };
        reply.map(Some)
    }

    fn set_info(&self, left: &mut Arguments<'_>) -> Parsed<Resp> {
        let attribute = left.next()?;
        let value = left.next()?;
        let shown = String::from_utf8_lossy(attribute).into_owned();
        let value = client_name(value)
            .map_err(|_| ErrorReply::err(format!("{shown} cannot contain spaces, newlines or special characters.")))?;
        if is_word(attribute, "LIB-NAME") {
            self.client.with_info(|info| info.library = value);
        } else if is_word(attribute, "LIB-VER") {
            self.client.with_info(|info| info.library_version = value);
        } else {
            return Err(ErrorReply::err(format!("Unrecognized option '{shown}'")));
        }
        Ok(Resp::OK)
    }

    /// The lines for the connections of this node.
    fn list(&self, left: &mut Arguments<'_>) -> Parsed<String> {
        let mut clients = self.server.clients.of_both_protocols();
        while !left.is_empty() {
            if left.take_option("TYPE", 1) {
                keep_type(&mut clients, left.next()?)?;
            } else if left.take_option("ID", 1) {
                let ids: Vec<i64> = left.rest().iter().map(client_id).collect::<Parsed<_>>()?;
                clients.retain(|client| ids.contains(&i64::try_from(client.id).unwrap_or(i64::MAX)));
                break;
            } else {
                return Err(ErrorReply::syntax());
            }
        }
        Ok(clients.iter().map(|client| client.line() + "\n").collect())
    }

    fn kill(&mut self, left: &mut Arguments<'_>) -> Parsed<Resp> {
        let old_style = left.len() == 1;
        let mut clients = self.server.clients.of_both_protocols();
        let mut skip_me = !old_style;
        if old_style {
            let address = left.next()?;
            clients.retain(|client| client.address().as_bytes() == &**address);
        }
        while !left.is_empty() {
            if left.take_option("ID", 1) {
                let id = number(left.next()?).filter(|id| 0 < *id);
                let id = id.ok_or_else(|| ErrorReply::err("client-id should be greater than 0"))?;
                clients.retain(|client| i64::try_from(client.id) == Ok(id));
            } else if left.take_option("ADDR", 1) {
                let address = left.next()?;
                clients.retain(|client| client.address().as_bytes() == &**address);
            } else if left.take_option("LADDR", 1) {
                let address = left.next()?;
                clients.retain(|client| client.local_address().as_bytes() == &**address);
            } else if left.take_option("TYPE", 1) {
                keep_type(&mut clients, left.next()?)?;
            } else if left.take_option("USER", 1) {
                let user = String::from_utf8_lossy(left.next()?);
                if self.server.service.node().users().get(&user).is_none() {
                    return Err(ErrorReply::err(format!("No such user '{user}'")));
                }
                clients.retain(|client| client.with_info(|info| info.user() == user));
            } else if left.take_option("MAXAGE", 1) {
                let age = left.integer_or("maxage is not an integer or out of range")?;
                let age = u64::try_from(age).ok().filter(|age| 0 < *age);
                let age = Duration::from_secs(age.ok_or_else(|| ErrorReply::err("maxage should be greater than 0"))?);
                clients.retain(|client| age <= client.connection.since.elapsed());
            } else if left.take_option("SKIPME", 1) {
                let word = left.next()?;
                skip_me = is_word(word, "YES");
                if !skip_me && !is_word(word, "NO") {
                    return Err(ErrorReply::syntax());
                }
            } else {
                return Err(ErrorReply::syntax());
            }
        }
        if skip_me {
            clients.retain(|client| client.id != self.client.id);
        }
        clients.iter().for_each(|client| self.close(client));
        match (old_style, clients.len()) {
            (true, 0) => Err(ErrorReply::err("No such client")),
            (true, _) => Ok(Resp::OK),
            (false, count) => Ok(encode::integer(count as u64)),
        }
    }

    /// Closes a connection. This one gets the reply before.
    fn close(&mut self, client: &Client) {
        if client.id == self.client.id { self.closing = true } else { client.kill() }
    }

    fn unblock(&self, left: &mut Arguments<'_>) -> Parsed<Resp> {
        if 2 < left.len() {
            let text = "unknown subcommand or wrong number of arguments for 'UNBLOCK'. Try CLIENT HELP.";
            return Err(ErrorReply::err(text));
        }
        let id = left.next()?;
        let how = match left.peek() {
            None => Unblock::Timeout,
            Some(word) if is_word(word, "TIMEOUT") => Unblock::Timeout,
            Some(word) if is_word(word, "ERROR") => Unblock::Error,
            Some(_) => {
                return Err(ErrorReply::err("CLIENT UNBLOCK reason should be TIMEOUT or ERROR"));
            }
        };
        let id = integer(id)?;
        let client = u64::try_from(id).ok().and_then(|id| self.server.clients.get(id));
        Ok(Resp::Integer(i64::from(client.is_some_and(|client| client.unblock(how)))))
    }
}

/// Keeps the clients of the type that TYPE names. Other nodes are not clients.
fn keep_type(clients: &mut Vec<Arc<Client>>, kind: &Bytes) -> Parsed<()> {
    let wants_subscribers = is_word(kind, "PUBSUB");
    if wants_subscribers || is_word(kind, "NORMAL") {
        clients.retain(|client| client.with_info(|info| info.is_subscriber()) == wants_subscribers);
    } else if ["MASTER", "REPLICA", "SLAVE"].iter().any(|known| is_word(kind, known)) {
        clients.clear();
    } else {
        return Err(ErrorReply::err(format!("Unknown client type '{}'", String::from_utf8_lossy(kind))));
    }
    Ok(())
}

fn client_id(argument: &Bytes) -> Parsed<i64> {
    let id = number(argument).filter(|id| 0 < *id);
    id.ok_or_else(|| ErrorReply::err("Invalid client ID"))
}

/// A name is printable and has no spaces, so that clients can parse CLIENT LIST.
pub(crate) fn client_name(argument: &Bytes) -> Parsed<String> {
    if NAME_BYTES_MAX < argument.len() {
        return Err(ErrorReply::limit(format!(
            "a client's name may have {NAME_BYTES_MAX} bytes at most in Millstream"
        )));
    }
    let is_good = argument.iter().all(|byte| (b'!'..=b'~').contains(byte));
    match std::str::from_utf8(argument) {
        Ok(name) if is_good => Ok(name.to_owned()),
        _ => Err(ErrorReply::err("Client names cannot contain spaces, newlines or special characters.")),
    }
}
