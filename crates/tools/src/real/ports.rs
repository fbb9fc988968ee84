//! Free ports of this machine.

use std::net::{Ipv4Addr, TcpListener};
use std::ops::Range;
use std::sync::atomic::{AtomicU16, Ordering};

use crate::real::RealError;

/// Ports for clients. The bus ports lie 10000 above them. Most systems give none of either to clients that connect.
const PORTS: Range<u16> = 11_000..22_768;
/// How far a server's bus port lies above its port for clients.
pub const BUS_OFFSET: u16 = 10_000;

/// How far this process has got. Processes that run at the same time begin at different places.
static TAKEN: AtomicU16 = AtomicU16::new(0);

/// Free ports whose bus ports are free, too. No two calls of this process return the same one soon.
///
/// # Errors
/// If there are not so many.
pub fn free(count: usize) -> Result<Vec<u16>, RealError> {
    let all = PORTS.len() as u32;
    let start = std::process::id().wrapping_mul(97) % all;
    let next = |_| {
        let taken = u32::from(TAKEN.fetch_add(1, Ordering::Relaxed));
        PORTS.start + ((start + taken) % all) as u16
    };
    let found: Vec<u16> = (0..all).map(next).filter(|&port| is_free(port)).take(count).collect();
    if found.len() == count { Ok(found) } else { Err(RealError::NoPorts(count)) }
}

fn is_free(port: u16) -> bool {
    let listens = |port| TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok();
    listens(port) && listens(port + BUS_OFFSET)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_that_is_taken_is_not_free() {
        let [port] = free(1).unwrap()[..] else { panic!("one port was asked for") };
        let _server = TcpListener::bind((Ipv4Addr::LOCALHOST, port + BUS_OFFSET)).unwrap();
        assert!(!is_free(port));
        assert!(!free(20).unwrap().contains(&port));
    }
}
