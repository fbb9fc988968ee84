//! Reads a workload's keys back from real servers, on the wall clock or on virtual time.

use std::net::SocketAddr;

use sim_core::{Args, Reply, args};
use sim_engine::WriteCommand;

/// The number of requests after which a chain of redirects counts as a loop.
const MAX_REQUESTS: usize = 8;

/// Returns a key's counter value or list length, following MOVED and ASK from the node at
/// `address`. `call` sends commands to a node, and returns the last reply.
pub(crate) fn read_count(
    mut address: SocketAddr,
    write: WriteCommand,
    key: &str,
    mut call: impl FnMut(SocketAddr, &[Args]) -> Option<Reply>,
) -> Option<u32> {
    let commands = [args(["ASKING"]), count_command(write, key)];
    let mut is_asking = false;
    for _ in 0..MAX_REQUESTS {
        let reply = call(address, if is_asking { &commands } else { &commands[1..] })?;
        let Some(error) = reply.error() else { return parse_count(&reply) };

        let words: Vec<&str> = error.split(' ').collect();
        let [code @ ("MOVED" | "ASK"), _slot, target] = words[..] else { return None };
        let (host, port) = target.rsplit_once(':')?;
        // A redirect may have no host, or a name, in which case only the port is usable.
        address = SocketAddr::new(host.parse().unwrap_or(address.ip()), port.parse().ok()?);
        is_asking = code == "ASK";
    }
    None
}

pub(crate) fn count_command(write: WriteCommand, key: &str) -> Args {
    args([if write == WriteCommand::Incr { "GET" } else { "LLEN" }, key])
}

pub(crate) fn parse_count(reply: &Reply) -> Option<u32> {
    let count = match *reply {
        Reply::Nil => 0,
        Reply::Int(count) => count,
        Reply::Bulk(_) => reply.text()?.parse().ok()?,
        _ => return None,
    };
    u32::try_from(count.max(0)).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_read_follows_moved_and_ask_but_not_forever() {
        let call = |to: SocketAddr, commands: &[Args]| {
            Some(match (to.port(), commands.len()) {
                (1, 1) => Reply::Error("MOVED 5 127.0.0.1:2".into()),
                (2, 1) => Reply::Error("ASK 5 :3".into()),
                (3, 2) => Reply::Int(7),
                _ => Reply::Error("MOVED 5 127.0.0.1:4".into()),
            })
        };
        let from = |port| read_count(([127, 0, 0, 1], port).into(), WriteCommand::Incr, "k", call);
        assert_eq!([from(1), from(4)], [Some(7), None]);
    }
}
