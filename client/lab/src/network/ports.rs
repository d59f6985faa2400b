//! Chooses and reserves the ports of a node.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};

use tokio::net::TcpSocket;

use crate::error::Error;
use crate::options::Options;

const STANDARD_REDIS_PORT: usize = 6379;

/// The two addresses of a server. They are equal without a proxy.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Port {
    /// Where others connect.
    pub(crate) advertised: SocketAddr,
    /// Where the node listens.
    pub(crate) direct: SocketAddr,
}

pub(crate) struct Ports {
    pub(crate) grpc: Port,
    pub(crate) peer: Port,
    pub(crate) redis: Port,
    pub(crate) sentinel: Option<Port>,
    pub(crate) console: Option<SocketAddr>,
    pub(crate) metrics: SocketAddr,
}

/// Sockets that are bound and do not listen. On Linux they refuse connections and let a server use their ports, but the system
/// gives these ports to nobody else while a node is down.
#[derive(Default)]
pub(crate) struct Reservations(Vec<(usize, Option<TcpSocket>)>);

impl Reservations {
    /// Reserves the ports of the node `number`.
    pub(crate) fn for_node(&mut self, number: usize, options: &Options) -> Result<Ports, Error> {
        let at = |offset| options.base_port.map_or(0, |base| usize::from(base) + 10 * (number - 1) + offset);
        let redis = if number == 1 && options.has_standard_redis_port { STANDARD_REDIS_PORT } else { at(2) };
        let [grpc, peer, redis] = [at(0), at(1), redis].map(|port| {
            let reserved = self.with_proxy(port, options.has_proxies);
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
            sentinel: self.with_proxy(at(5), options.has_proxies).map_err(|it| without("the Sentinel port", it)).ok(),
            console: options
                .has_console
                .then(|| self.reserve(at(4)).map_err(|it| without("the console", it)).ok())
                .flatten(),
            metrics: self.reserve(at(3)).or_else(|_| self.reserve(0)).map_err(Error::Refused)?,
        })
    }

    fn with_proxy(&mut self, port: usize, has_proxy: bool) -> Result<Port, String> {
        let advertised = self.reserve(port)?;
        Ok(Port { advertised, direct: if has_proxy { self.reserve(0)? } else { advertised } })
    }

    /// Port 0 is any free one.
    fn reserve(&mut self, port: usize) -> Result<SocketAddr, String> {
        let number = u16::try_from(port).map_err(|_| format!("port {port} does not exist"))?;
        let bind = || {
            if self.0.iter().any(|(reserved, _)| *reserved == port) {
                return Err(io::ErrorKind::AddrInUse.into());
            }
            let socket = TcpSocket::new_v4()?;
            socket.set_reuseaddr(true)?;
            socket.bind((Ipv4Addr::LOCALHOST, number).into())?;
            io::Result::Ok((socket.local_addr()?, socket))
        };
        let (address, socket) = bind().map_err(|error| match error.kind() {
            io::ErrorKind::AddrInUse => format!("port {port} is taken"),
            _ => format!("port {port} cannot be used: {error}"),
        })?;
        self.0.push((address.port().into(), cfg!(target_os = "linux").then_some(socket)));
        Ok(address)
    }
}
