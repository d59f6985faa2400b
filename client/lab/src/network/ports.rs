//! Chooses and reserves the ports of a node.

use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpStream, UdpSocket};
use std::time::Duration;

use tokio::net::TcpSocket;

use crate::error::Error;
use crate::options::Options;

const STANDARD_REDIS_PORT: usize = 6379;
/// A port that the system has chosen may be locked.
const FREE_PORT_ATTEMPTS: usize = 20;
const PROBE_TIMEOUT: Duration = Duration::from_millis(200);

/// The addresses of a server. They are equal without a proxy.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Port {
    /// Where others on this machine connect.
    pub(crate) advertised: SocketAddr,
    /// Where the proxy listens: the same port, perhaps at all addresses.
    pub(crate) listen: SocketAddr,
    /// Where the node listens.
    pub(crate) direct: SocketAddr,
}

pub(crate) struct Ports {
    pub(crate) grpc: Port,
    pub(crate) peer: Port,
    pub(crate) redis: Port,
    pub(crate) sentinel: Option<Port>,
    pub(crate) console: Option<Port>,
    pub(crate) metrics: SocketAddr,
}

/// Sockets that are bound and do not listen. On Linux they refuse connections and let a server use their ports, but the system
/// assigns these ports to no other socket while a node is down. Another lab could still name such a port, so the UDP port of the same number
/// serves as a lock.
#[derive(Default)]
pub(crate) struct Reservations(Vec<(Option<TcpSocket>, UdpSocket)>);

impl Reservations {
    /// Reserves the ports of the node `number`.
    pub(crate) fn for_node(&mut self, number: usize, options: &Options) -> Result<Ports, Error> {
        let at = |offset| options.base_port.map_or(0, |base| usize::from(base) + 10 * (number - 1) + offset);
        let redis = if number == 1 && options.has_standard_redis_port { STANDARD_REDIS_PORT } else { at(2) };
        let host = if options.listens_on_all { Ipv4Addr::UNSPECIFIED } else { Ipv4Addr::LOCALHOST };
        let [grpc, peer, redis] = [(host, at(0)), (Ipv4Addr::LOCALHOST, at(1)), (host, redis)].map(|(host, port)| {
            let reserved = self.with_proxy(host, port, options.has_proxies);
            reserved.map_err(|problem| {
                Error::Refused(format!("{problem}; stop what listens there, or choose another --base-port"))
            })
        });
        let without =
            |what: &str, problem: String| (options.say)(&format!("node {number} runs without {what}: {problem}"));
        Ok(Ports {
            grpc: grpc?,
            peer: peer?,
            redis: redis?,
            sentinel: self
                .with_proxy(host, at(5), options.has_proxies)
                .map_err(|it| without("the Sentinel port", it))
                .ok(),
            console: options
                .has_console
                .then(|| {
                    self.with_proxy(host, at(4), options.listens_on_all).map_err(|it| without("the console", it)).ok()
                })
                .flatten(),
            metrics: self
                .reserve(Ipv4Addr::LOCALHOST, at(3))
                .or_else(|_| self.reserve(Ipv4Addr::LOCALHOST, 0))
                .map_err(Error::Refused)?,
        })
    }

    fn with_proxy(&mut self, host: Ipv4Addr, port: usize, has_proxy: bool) -> Result<Port, String> {
        let listen = self.reserve(host, port)?;
        let advertised = (Ipv4Addr::LOCALHOST, listen.port()).into();
        Ok(Port {
            advertised,
            listen,
            direct: if has_proxy { self.reserve(Ipv4Addr::LOCALHOST, 0)? } else { advertised },
        })
    }

    /// Port 0 is any free one.
    fn reserve(&mut self, host: Ipv4Addr, port: usize) -> Result<SocketAddr, String> {
        let number = u16::try_from(port).map_err(|_| format!("port {port} does not exist"))?;
        let bind = || {
            // macOS lets one server listen at 127.0.0.1 and another at all addresses. Clients could then reach the user's real Redis.
            if number != 0
                && !cfg!(target_os = "linux")
                && TcpStream::connect_timeout(&(Ipv4Addr::LOCALHOST, number).into(), PROBE_TIMEOUT).is_ok()
            {
                return Err(io::ErrorKind::AddrInUse.into());
            }
            let socket = TcpSocket::new_v4()?;
            socket.set_reuseaddr(true)?;
            socket.bind((host, number).into())?;
            let address = socket.local_addr()?;
            io::Result::Ok((address, socket, UdpSocket::bind((Ipv4Addr::LOCALHOST, address.port()))?))
        };
        let attempts = if number == 0 { FREE_PORT_ATTEMPTS } else { 1 };
        let bound = (1..attempts).find_map(|_| bind().ok()).map_or_else(bind, Ok);
        let (address, socket, lock) = bound.map_err(|error| match error.kind() {
            io::ErrorKind::AddrInUse => format!("port {port} is taken"),
            _ => format!("port {port} cannot be used: {error}"),
        })?;
        self.0.push((cfg!(target_os = "linux").then_some(socket), lock));
        Ok(address)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_without_a_server_belongs_to_one_lab() {
        let (mut first, mut second) = (Reservations::default(), Reservations::default());
        let port = usize::from(first.reserve(Ipv4Addr::LOCALHOST, 0).expect("a free port").port());
        assert_eq!(second.reserve(Ipv4Addr::LOCALHOST, port), Err(format!("port {port} is taken")));
        assert!(first.reserve(Ipv4Addr::LOCALHOST, port).is_err());
    }
}
