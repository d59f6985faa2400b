//! The arguments and the reply of HELLO, for the Redis port and the Sentinel port.

use bytes::Bytes;
use millstream_streams::redis::arguments::{Arguments, ErrorReply, Parsed};
use millstream_streams::redis::{Resp, Version, encode};

use super::client::client_name;
use super::info::REDIS_VERSION;

/// What a client asks for. `None`: that stays as it is.
#[derive(Default)]
pub(crate) struct Hello {
    pub(crate) version: Option<Version>,
    /// A user and a password.
    pub(crate) login: Option<[Bytes; 2]>,
    pub(crate) name: Option<String>,
}

impl Hello {
    pub(crate) fn parse(left: &mut Arguments<'_>) -> Parsed<Hello> {
        let mut hello = Hello::default();
        if left.peek().is_some() {
            hello.version = Some(match left.integer_or("Protocol version is not an integer or out of range")? {
                2 => Version::Two,
                3 => Version::Three,
                _ => return Err(ErrorReply::new("NOPROTO unsupported protocol version".into())),
            });
        }
        while let Some(option) = left.peek() {
            if left.take_option("AUTH", 2) {
                hello.login = Some([left.next()?.clone(), left.next()?.clone()]);
            } else if left.take_option("SETNAME", 1) {
                hello.name = Some(client_name(left.next()?)?);
            } else {
                let option = String::from_utf8_lossy(option);
                return Err(ErrorReply::err(format!("Syntax error in HELLO option '{option}'")));
            }
        }
        Ok(hello)
    }

    /// The error for a client that must log in first.
    pub(crate) fn not_authenticated() -> ErrorReply {
        ErrorReply::new(
            "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> \
             <pass> option can be used to authenticate the client and select the RESP protocol version at the same time"
                .into(),
        )
    }

    /// A Sentinel has no role.
    pub(crate) fn reply(version: Version, client_id: u64, mode: &str, role: Option<&str>) -> Resp {
        let mut fields = vec![
            ("server", Resp::text("redis")),
            ("version", Resp::text(REDIS_VERSION)),
            ("proto", Resp::Integer(if version == Version::Three { 3 } else { 2 })),
            ("id", encode::integer(client_id)),
            ("mode", Resp::text(mode)),
        ];
        fields.extend(role.map(|role| ("role", Resp::text(role))));
        fields.push(("modules", Resp::Array(Vec::new())));
        encode::map(fields)
    }
}
