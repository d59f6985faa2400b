//! URLs of Redis servers.

use percent_encoding::percent_decode_str;

const PORT: u16 = 6379;

/// `redis[s]://[[USER]:PASSWORD@]HOST[:PORT][,HOST[:PORT]…][/DATABASE]`.
#[derive(Default, PartialEq, Eq)]
#[cfg_attr(test, derive(Debug))]
pub struct Url {
    pub is_tls: bool,
    pub user: Option<Vec<u8>>,
    pub password: Option<Vec<u8>>,
    /// At least one `host:port`.
    pub addresses: Vec<String>,
    pub database: Option<u32>,
}

impl Url {
    /// # Errors
    ///
    /// What was expected. It contains no part of the text, in which a password may be anywhere by mistake.
    pub fn parse(text: &str) -> Result<Self, &'static str> {
        let (is_tls, rest) = match text.trim().split_once("://") {
            Some(("redis", rest)) => (false, rest),
            Some(("rediss", rest)) => (true, rest),
            _ => return Err("expected redis://HOST[:PORT][/DATABASE], or rediss:// for TLS"),
        };
        let (login, rest) = rest.rsplit_once('@').unwrap_or(("", rest));
        let (user, password) = login.split_once(':').unwrap_or((login, ""));
        let decode = |text: &str| (!text.is_empty()).then(|| percent_decode_str(text).collect());
        if rest.contains(['?', '#']) {
            return Err("a URL cannot have parameters");
        }
        let (hosts, database) = match rest.split_once('/').unwrap_or((rest, "")) {
            (hosts, "") => (hosts, None),
            (hosts, number) => (hosts, Some(number.parse().map_err(|_| "expected the number of a database after /")?)),
        };
        let addresses = hosts.split(',').map(address).collect::<Result<_, _>>()?;
        Ok(Self { is_tls, user: decode(user), password: decode(password), addresses, database })
    }
}

fn address(text: &str) -> Result<String, &'static str> {
    let (host, port) = match text.rsplit_once(':') {
        Some((host, port)) if !text.ends_with(']') => (host, port.parse().ok().filter(|port| *port != 0)),
        _ => (text, Some(PORT)),
    };
    let is_name = !host.is_empty() && host.chars().all(|c| c.is_ascii_alphanumeric() || "-._".contains(c));
    let in_brackets = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
    if !is_name && in_brackets.is_none_or(|host| host.parse::<std::net::Ipv6Addr>().is_err()) {
        return Err("expected a host name, an IPv4 address, or an IPv6 address in brackets");
    }
    Ok(format!("{host}:{}", port.ok_or("expected a port from 1 to 65535")?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_parts_of_a_url_are_read() {
        let expected = Url {
            is_tls: true,
            user: Some(b"ada".to_vec()),
            password: Some(b"p@:/ \xff".to_vec()),
            addresses: ["a:1", "[::1]:6379", "[::1]:2", "b.example:6379"].map(str::to_owned).into(),
            database: Some(3),
        };
        assert_eq!(Url::parse("rediss://ada:p@:/%20%ff@a:1,[::1],[::1]:2,b.example/3"), Ok(expected));
        let expected = Url { password: Some(b"p".to_vec()), addresses: vec!["a:6379".to_owned()], ..Url::default() };
        assert_eq!(Url::parse("redis://:p@a/"), Ok(expected));
    }

    #[test]
    fn invalid_urls_are_refused() {
        for text in ["a:1", "http://a", "redis://", "redis://a,", "redis://a:0", "redis://a/x", "redis://a?db=1"] {
            assert!(Url::parse(text).is_err(), "{text}");
        }
    }
}
