//! Makes a socket drop incoming segments, like a machine that is off or unreachable.
//!
//! Linux discards a segment without any answer if its TTL is below the socket's minimum. Local
//! segments have a TTL of 64, so a minimum of 255 drops all of them. Unlike a packet filter, this
//! needs no privileges.

use std::io;
use std::net::{TcpListener, TcpStream};
use std::os::fd::AsFd;
use std::sync::OnceLock;
use std::time::Duration;

use socket2::SockRef;

/// How long the probe waits for a loopback connection, which normally takes microseconds.
const PROBE_TIMEOUT: Duration = Duration::from_millis(20);

/// Returns true if [`set`] has an effect. Some kernels, such as gVisor, accept the option and
/// ignore it, so the first call tries it out.
pub(super) fn is_available() -> bool {
    static IS_AVAILABLE: OnceLock<bool> = OnceLock::new();
    let probe = || -> io::Result<bool> {
        let listener = TcpListener::bind(("127.0.0.1", 0))?;
        set(&listener, true)?;
        let outcome = TcpStream::connect_timeout(&listener.local_addr()?, PROBE_TIMEOUT);
        Ok(outcome.is_err_and(|error| error.kind() == io::ErrorKind::TimedOut))
    };
    *IS_AVAILABLE.get_or_init(|| probe().unwrap_or(false))
}

/// Starts or stops dropping the segments that arrive at a socket.
pub(super) fn set(socket: &impl AsFd, is_silent: bool) -> io::Result<()> {
    set_min_ttl(&SockRef::from(socket), if is_silent { 255 } else { 0 })
}

#[cfg(target_os = "linux")]
fn set_min_ttl(socket: &SockRef<'_>, ttl: u32) -> io::Result<()> {
    if socket.local_addr()?.is_ipv6() {
        socket.set_min_hopcount_v6(ttl)?;
    }
    // An IPv6 socket can also carry IPv4 connections.
    socket.set_min_ttl_v4(ttl)
}

#[cfg(not(target_os = "linux"))]
fn set_min_ttl(_: &SockRef<'_>, _: u32) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}
