//! Checks the messages of virtual nodes before they are written to a real server.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use sim_core::{Endpoint, Ids};
use sim_engine::codec::{RequestDecoder, bus};
use sim_servers::process::{Allowlist, NotAllowed};

/// Applies the [`Allowlist`] to commands and bus packets. Packets need checking because a real
/// server connects to any address that it finds in gossip.
#[derive(Debug, Default)]
pub(super) struct OutboundCheck {
    allowlist: Allowlist,
    /// Addresses that were announced by the real servers themselves. Virtual nodes are allowed to
    /// pass these on in gossip.
    learned: BTreeSet<Endpoint>,
}

impl OutboundCheck {
    pub(super) fn new(nodes: impl IntoIterator<Item = SocketAddr>) -> OutboundCheck {
        OutboundCheck { allowlist: Allowlist::new(nodes), learned: BTreeSet::new() }
    }

    /// Records the addresses in a packet from a real server.
    pub(super) fn learn(&mut self, packet: &[u8]) {
        self.learned.extend(endpoints(packet));
    }

    pub(super) fn packet(&self, packet: &[u8]) -> Result<(), NotAllowed> {
        for endpoint in endpoints(packet) {
            if endpoint.port != 0 && !self.learned.contains(&endpoint) {
                self.allowlist.check_endpoint(endpoint)?;
            }
        }
        Ok(())
    }

    /// Checks an encoded message, which must consist of complete commands.
    pub(super) fn command(&self, message: &[u8]) -> Result<(), NotAllowed> {
        let mut requests = RequestDecoder::default();
        requests.push(message);
        while let Ok(Some(command)) = requests.take() {
            self.allowlist.check_command(&command)?;
        }
        match requests.buffered_bytes() {
            0 => Ok(()),
            _ => Err(NotAllowed::new("a malformed command", "it cannot be checked")),
        }
    }
}

/// Returns the address of a packet's sender and the addresses in its gossip section.
fn endpoints(packet: &[u8]) -> Vec<Endpoint> {
    let mut ids = Ids::new();
    let Ok(packet) = bus::decode(packet, &mut ids) else { return Vec::new() };
    let gossip = packet.gossip.iter().map(|entry| entry.endpoint);
    gossip.chain([packet.endpoint]).map(|endpoint| ids.endpoint(endpoint)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use sim_core::args;
    use sim_engine::codec::write_command;
    use sim_node::{MessageType, PacketPool};

    fn check() -> OutboundCheck {
        OutboundCheck::new([SocketAddr::from(([127, 0, 0, 1], 7000))])
    }

    #[test]
    fn only_allowed_commands_reach_a_real_server() {
        let verdict = |line: &str| {
            let mut message = Vec::new();
            write_command(&args(line.split(' ')), &mut message);
            check().command(&message).map_err(|refusal| refusal.subject)
        };
        assert_eq!(verdict("RESTORE-ASKING k 0 payload"), Ok(()));
        assert_eq!(verdict("CONFIG SET dir ."), Err("the directive `dir`".to_owned()));
    }

    #[test]
    fn a_packet_names_only_nodes_and_addresses_from_real_servers() {
        let from = |port: u16| {
            let mut ids = Ids::new();
            let sender = ids.intern("9f876cbd724438705f7a5ee8bfda9c4d7999aaba".parse().unwrap());
            let mut packet = PacketPool::default().take(MessageType::Ping, sender);
            let endpoint = Endpoint { port, cport: port + 10_000, ..Endpoint::default() };
            packet.endpoint = ids.intern_endpoint(endpoint);
            bus::encode(&packet, &ids)
        };
        let mut check = check();
        assert_eq!(check.packet(&from(7000)), Ok(()));
        assert_eq!(check.packet(&from(7001)).unwrap_err().subject, "the address `:7001@17001`");
        check.learn(&from(7001));
        assert_eq!(check.packet(&from(7001)), Ok(()));
    }
}
