//! `millstream-node health`: asks a running node whether it serves. For containers, which have no other program.

use std::io::{self, Read, Write};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpStream, ToSocketAddrs};
use std::time::Duration;

use clap::Args;

/// Timeout of connecting and of each read.
const TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Args)]
pub(crate) struct Health {
    /// Address of the node's HTTP server [default: that of --http-listen]
    #[arg(value_name = "HOST:PORT")]
    address: Option<String>,
    /// Ask whether the node runs, not whether it can serve calls
    #[arg(long)]
    live: bool,
}

impl Health {
    /// `listen`: the address at which the node listens. Fails with the reason why the node does not serve.
    pub(crate) fn check(&self, listen: Option<&str>) -> Result<(), String> {
        let address = self.address.as_deref().or(listen).ok_or("name the node's address, or set --http-listen")?;
        let page = if self.live { "/livez" } else { "/readyz" };
        let answer = get(address, page).map_err(|error| match error.kind() {
            io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut => {
                format!("{address}: no answer within {} s", TIMEOUT.as_secs())
            }
            _ => format!("{address}: {error}"),
        })?;
        let (head, body) = answer.split_once("\r\n\r\n").unwrap_or((&answer, ""));
        match head.split(' ').nth(1) {
            Some("200") => Ok(()),
            _ => Err(format!("{address}: {}", if body.is_empty() { head } else { body }.trim())),
        }
    }
}

fn get(address: &str, page: &str) -> io::Result<String> {
    let mut connected = Err(io::ErrorKind::NotFound.into());
    for found in address.to_socket_addrs()? {
        connected = TcpStream::connect_timeout(&reachable(found), TIMEOUT);
        if connected.is_ok() {
            break;
        }
    }
    let mut connection = connected?;
    connection.set_read_timeout(Some(TIMEOUT))?;
    write!(connection, "GET {page} HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n")?;
    let mut answer = String::new();
    connection.read_to_string(&mut answer)?;
    Ok(answer)
}

/// A node that listens at all addresses is reached at the loopback.
fn reachable(mut address: SocketAddr) -> SocketAddr {
    match address.ip() {
        IpAddr::V4(ip) if ip.is_unspecified() => address.set_ip(Ipv4Addr::LOCALHOST.into()),
        IpAddr::V6(ip) if ip.is_unspecified() => address.set_ip(Ipv6Addr::LOCALHOST.into()),
        _ => {}
    }
    address
}
