//! Finds free loopback ports for real servers.

use std::collections::VecDeque;
use std::io::ErrorKind;
use std::net::{Ipv4Addr, TcpListener, UdpSocket};
use std::ops::Range;
use std::sync::atomic::{AtomicU16, Ordering};
use std::sync::{Mutex, PoisonError};

use crate::process::RealServerError;

/// The range of client ports. It is chosen so that the bus ports, which are 10000 higher, stay
/// above it and below the usual ephemeral port range.
const PORTS: Range<u16> = 11_000..21_000;
/// The offset of the cluster bus port from the client port.
pub(crate) const BUS_OFFSET: u16 = 10_000;

/// The number of ports tried so far. The search starts at an offset derived from the PID, so that
/// concurrent processes rarely collide.
static PORTS_TRIED: AtomicU16 = AtomicU16::new(0);

/// The number of reservations that a process keeps. Each one takes a file descriptor.
const RESERVATIONS_MAX: usize = 96;
/// The latest reservations, oldest first.
static RESERVATIONS: Mutex<VecDeque<UdpSocket>> = Mutex::new(VecDeque::new());

/// Returns `count` free ports whose bus ports are also free. A port is not reused until the search
/// wraps around.
///
/// # Errors
/// Fails if there are not enough free ports.
pub fn find_free(count: usize) -> Result<Vec<u16>, RealServerError> {
    let mut found = Vec::new();
    for _ in 0..PORTS.len() {
        if found.len() == count {
            break;
        }
        if let Some(port) = claim(next_candidate()) {
            found.push(port);
        }
    }
    if found.len() == count { Ok(found) } else { Err(RealServerError::NoPorts(count)) }
}

/// Advances the search, and returns the next port to try.
fn next_candidate() -> u16 {
    let port_count = PORTS.len() as u32;
    let start = std::process::id().wrapping_mul(97) % port_count;
    let taken = u32::from(PORTS_TRIED.fetch_add(1, Ordering::Relaxed));
    PORTS.start + ((start + taken) % port_count) as u16
}

/// Reserves a TCP port, and returns false if it is already reserved.
///
/// A port looks free until its server has started, and again while the server is down. To keep
/// other `sim` processes from choosing it then, this one binds the UDP port with the same number.
/// The kernel releases the UDP port when the process exits, even after SIGKILL.
#[must_use]
pub fn reserve(port: u16) -> bool {
    let socket = match UdpSocket::bind((Ipv4Addr::LOCALHOST, port)) {
        Ok(socket) => socket,
        // Reservations are advisory, so ignore other errors, such as a sandbox denying UDP.
        Err(error) => return error.kind() != ErrorKind::AddrInUse,
    };

    let mut reservations = RESERVATIONS.lock().unwrap_or_else(PoisonError::into_inner);
    if reservations.len() == RESERVATIONS_MAX {
        reservations.pop_front();
    }
    reservations.push_back(socket);
    true
}

fn claim(port: u16) -> Option<u16> {
    // Probing binds the port, which could make its owner's restart fail, so reserve it first.
    let is_reserved = reserve(port);
    (is_reserved && is_free(port)).then_some(port)
}

fn is_free(port: u16) -> bool {
    can_listen_on(port) && can_listen_on(port + BUS_OFFSET)
}

fn can_listen_on(port: u16) -> bool {
    TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn port_is_not_free_if_its_bus_port_is_bound() {
        let [port] = find_free(1).unwrap()[..] else { panic!("expected exactly one port") };
        let _server = TcpListener::bind((Ipv4Addr::LOCALHOST, port + BUS_OFFSET)).unwrap();
        assert!(!is_free(port));
    }

    #[test]
    fn port_that_another_process_has_reserved_is_not_claimed() {
        let mut candidates = PORTS.map(|_| next_candidate());
        let reservation = candidates.find_map(|port| {
            let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, port)).ok()?;
            is_free(port).then_some(socket)
        });
        let reservation = reservation.expect("some port is free");
        assert_eq!(claim(reservation.local_addr().unwrap().port()), None);
    }
}
