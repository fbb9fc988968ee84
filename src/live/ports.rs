//! Real TCP ports that mirror the state of a virtual node: open, refusing or unreachable.

use std::io;
use std::net::{SocketAddr, TcpListener as StdListener};

use mio::net::TcpListener;
use mio::{Interest, Registry, Token};
use socket2::{Domain, Protocol, Socket, Type};

use crate::live::blackhole;
use sim_servers::process::ports::reserve;

/// The length of the accept queue. The kernel may lower it.
const BACKLOG: i32 = 4_096;

/// How a node's port responds to connection attempts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum PortState {
    /// Connections are accepted.
    Open,
    /// The process is down, so connections are refused.
    Refusing,
    /// The host is unreachable, so connection attempts time out.
    Silent,
}

#[derive(Debug)]
pub(super) struct RealPort {
    pub(super) address: SocketAddr,
    pub(super) token: Token,
    socket: PortSocket,
}

#[derive(Debug)]
enum PortSocket {
    Open(TcpListener),
    Closed,
    /// A listener that drops all segments.
    Silenced(TcpListener),
    /// A listener with a full accept queue, which makes the kernel drop further SYNs. It is used on
    /// systems that cannot silence a socket.
    BacklogFull(#[expect(dead_code, reason = "the sockets only need to stay open")] [Socket; 2]),
}

impl RealPort {
    pub(super) fn closed(address: SocketAddr, token: Token) -> RealPort {
        RealPort { address, token, socket: PortSocket::Closed }
    }

    /// Changes how the port responds.
    ///
    /// # Errors
    /// Returns an error if another process has bound the port.
    pub(super) fn set(&mut self, state: PortState, registry: &Registry) -> io::Result<()> {
        let is_unchanged = match &self.socket {
            PortSocket::Open(_) => state == PortState::Open,
            PortSocket::Closed => state == PortState::Refusing,
            PortSocket::Silenced(_) | PortSocket::BacklogFull(_) => state == PortState::Silent,
        };
        if is_unchanged {
            return Ok(());
        }

        // Reuse the listener where possible. Closing it also deregisters it.
        let listener = match std::mem::replace(&mut self.socket, PortSocket::Closed) {
            PortSocket::Open(listener) | PortSocket::Silenced(listener) => Some(listener),
            PortSocket::Closed | PortSocket::BacklogFull(_) => None,
        };
        let is_silent = state == PortState::Silent;
        self.socket = match state {
            PortState::Refusing => PortSocket::Closed,
            PortState::Silent if !blackhole::is_available() => {
                // Fall back to a listener with a full accept queue, for which the kernel drops
                // SYNs. The old listener must release the address first.
                drop(listener);
                PortSocket::BacklogFull(saturated_listener(self.address)?)
            }
            PortState::Silent => {
                let listener = match listener {
                    Some(listener) => listener,
                    None => self.listen(is_silent, registry)?,
                };
                blackhole::set(&listener, is_silent)?;
                PortSocket::Silenced(listener)
            }
            PortState::Open => PortSocket::Open(match listener {
                Some(listener) => {
                    blackhole::set(&listener, is_silent)?;
                    listener
                }
                None => self.listen(is_silent, registry)?,
            }),
        };
        Ok(())
    }

    fn listen(&self, is_silent: bool, registry: &Registry) -> io::Result<TcpListener> {
        let socket = bound_socket(self.address)?;
        if is_silent {
            blackhole::set(&socket, true)?;
        }
        socket.set_nonblocking(true)?;
        socket.listen(BACKLOG)?;
        let mut listener = TcpListener::from_std(socket.into());
        registry.register(&mut listener, self.token, Interest::READABLE)?;
        Ok(listener)
    }

    /// Returns the listener, unless it cannot have connections to accept.
    pub(super) fn listener(&self) -> Option<&TcpListener> {
        match &self.socket {
            PortSocket::Open(listener) | PortSocket::Silenced(listener) => Some(listener),
            PortSocket::Closed | PortSocket::BacklogFull(_) => None,
        }
    }
}

/// Creates a TCP socket that is bound to `address` and is not listening yet.
pub(super) fn bound_socket(address: SocketAddr) -> io::Result<Socket> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, Some(Protocol::TCP))?;
    socket.set_reuse_address(true)?;
    socket.bind(&address.into())?;
    Ok(socket)
}

/// Creates a listener with the smallest backlog, and a connection that fills it.
fn saturated_listener(address: SocketAddr) -> io::Result<[Socket; 2]> {
    let listener = bound_socket(address)?;
    let plug = Socket::new(Domain::for_address(address), Type::STREAM, Some(Protocol::TCP))?;
    listener.listen(0)?;
    plug.connect(&address.into())?;
    Ok([listener, plug])
}

/// Returns the first of `count` consecutive free ports. The port below it is also free, for use as
/// the control port. Other `sim` processes avoid these ports, even while nothing listens on them.
///
/// # Errors
/// Returns an error if no such range is found.
pub fn free_port(count: u16) -> io::Result<u16> {
    const BIND_ATTEMPTS: usize = 100;
    let is_free = |port: u16| StdListener::bind(("127.0.0.1", port)).is_ok();
    for _ in 0..BIND_ATTEMPTS {
        // Pick from below the ephemeral range, where ports are rarely in use, and below the bus
        // ports of other clusters.
        let seed = StdListener::bind(("127.0.0.1", 0))?.local_addr()?.port();
        let first = 11_001 + seed % 9_000;
        let is_reserved = (first - 1..first + count).all(reserve);
        if is_reserved && (first - 1..first + count).all(is_free) {
            return Ok(first);
        }
    }
    Err(io::Error::new(io::ErrorKind::AddrInUse, "no consecutive free ports"))
}

#[cfg(test)]
mod tests {
    use std::net::TcpStream;
    use std::time::Duration;

    use super::*;

    #[test]
    fn port_accepts_refuses_or_times_out() {
        let address = SocketAddr::from(([127, 0, 0, 1], free_port(1).unwrap()));
        let poll = mio::Poll::new().unwrap();
        let mut port = RealPort::closed(address, Token(1));
        let kind = |port: &RealPort| {
            let connected = TcpStream::connect(port.address);
            connected.map(drop).map_err(|error| error.kind())
        };
        assert_eq!(kind(&port), Err(io::ErrorKind::ConnectionRefused));
        port.set(PortState::Silent, poll.registry()).unwrap();
        // Other kernels may round a backlog of zero up, and accept the connection.
        if cfg!(target_os = "linux") {
            let silence = TcpStream::connect_timeout(&address, Duration::from_millis(200));
            assert_eq!(silence.unwrap_err().kind(), io::ErrorKind::TimedOut);
        }
        port.set(PortState::Open, poll.registry()).unwrap();
        assert_eq!(kind(&port), Ok(()));
        assert!(port.listener().is_some_and(|listener| listener.accept().is_ok()));
        port.set(PortState::Refusing, poll.registry()).unwrap();
        assert_eq!(kind(&port), Err(io::ErrorKind::ConnectionRefused));
    }
}
