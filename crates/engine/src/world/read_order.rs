//! The order in which a resumed process reads the input that arrived while it was paused.
//!
//! The order decides whether a replaced master still executes a waiting write.

use std::collections::{BTreeMap, BTreeSet};

use crate::network::Network;
use crate::network::message::{LinkKind, Message};
use crate::world::machine::{ProcessInput, RunningProcess};
use sim_core::{Rule, Since, Version};
use sim_node::LinkId;

/// Redis 6.2 frees a disconnected client only at the end of the event loop iteration.
const FREES_CLIENTS_IMMEDIATELY: Since = Since::redis(7, 0);

/// The parts of the first two event loop iterations after SIGCONT, in order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum ReadPhase {
    /// Valkey 9.2 starts the first iteration with its open bus and replication links.
    PeerLinks,
    /// The first iteration reads the open connections, and only accepts the new ones.
    OpenConnections,
    /// A client socket is read once per iteration, so the second finds the EOF behind a replica's
    /// last ACKs. Until it is freed, the replica counts towards `min-replicas-to-write`.
    SecondRead,
    /// The client port and the bus port each have a queue of new connections. The process empties
    /// the queue that has waited longer first, and reads the connections in the same order.
    FirstListener,
    SecondListener,
    BeforeSleep,
}

/// The sort key of an input.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct ReadRank {
    phase: ReadPhase,
    /// A position in the unsorted inbox.
    position: usize,
}

/// Ranks the inputs of an inbox, which must be visited in order of arrival.
struct InputRanker<'a> {
    network: &'a Network,
    replica_eof_phase: ReadPhase,
    reads_peers_first: bool,
    /// Whether the new connections to the bus port are read first.
    bus_is_first: Option<bool>,
    link_ranks: BTreeMap<LinkId, ReadRank>,
    /// The links on which a replica has sent data.
    replica_links: BTreeSet<LinkId>,
}

impl<'a> InputRanker<'a> {
    fn new(network: &'a Network, version: Version) -> InputRanker<'a> {
        let reads_peers_first = version.has(Rule::ReadPeersBeforeClients);
        let replica_eof_phase = if FREES_CLIENTS_IMMEDIATELY.is_in(version.release()) {
            ReadPhase::SecondRead
        } else {
            ReadPhase::BeforeSleep
        };
        InputRanker {
            network,
            replica_eof_phase,
            reads_peers_first,
            bus_is_first: reads_peers_first.then_some(true),
            link_ranks: BTreeMap::new(),
            replica_links: BTreeSet::new(),
        }
    }

    /// Returns the sort key for the input at `position` in the inbox.
    ///
    /// Call this for each input in inbox order, because it remembers the earlier inputs of each
    /// link.
    fn rank(&mut self, input: &ProcessInput, position: usize) -> ReadRank {
        let Some(link) = input.link() else {
            return ReadRank { phase: ReadPhase::OpenConnections, position };
        };

        // The inputs of a link share the rank of the first, so that they are read together.
        let phase = match input {
            ProcessInput::Message(_, Message::Established) => self.accept_phase(link),
            _ if self.reads_peers_first && self.is_peer_link(link) => ReadPhase::PeerLinks,
            _ => ReadPhase::OpenConnections,
        };
        let link_rank = *self.link_ranks.entry(link).or_insert(ReadRank { phase, position });

        // The exception is an EOF behind a replica's data, which takes another read to find.
        let is_eof = matches!(input, ProcessInput::Message(_, Message::Close | Message::Reset));
        if is_eof && self.replica_links.contains(&link) {
            return link_rank.max(ReadRank { phase: self.replica_eof_phase, position });
        }

        let is_from_replica = matches!(input, ProcessInput::Message(_, Message::Replication(_)))
            && !link.is_initiator();
        if is_from_replica {
            self.replica_links.insert(link);
        }
        link_rank
    }

    fn is_peer_link(&self, link: LinkId) -> bool {
        matches!(self.network.connection(link).kind, LinkKind::Bus(_) | LinkKind::Replication)
    }

    /// Assigns a new connection to the phase of its listener.
    fn accept_phase(&mut self, link: LinkId) -> ReadPhase {
        let is_bus = matches!(self.network.connection(link).kind, LinkKind::Bus(_));
        let bus_is_first = *self.bus_is_first.get_or_insert(is_bus);
        if is_bus == bus_is_first { ReadPhase::FirstListener } else { ReadPhase::SecondListener }
    }
}

impl<P> RunningProcess<P> {
    /// Sorts the inbox by phase. Within a phase, the process reads one connection at a time,
    /// starting with the one that received data first.
    pub(super) fn sort_by_connection(&mut self, network: &Network, version: Version) {
        let mut ranker = InputRanker::new(network, version);
        let mut ranked = Vec::new();
        for (position, pending) in self.inbox.drain(..).enumerate() {
            let rank = ranker.rank(&pending.input, position);
            ranked.push((rank, pending));
        }

        ranked.sort_by_key(|&(rank, _)| rank);
        self.inbox.extend(ranked.into_iter().map(|(_, pending)| pending));
        self.leading_bus_inputs = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::network::NetworkConfig;
    use sim_core::Seed;
    use sim_node::ReplMessage;
    use sim_node::config::Config;

    #[test]
    fn only_an_eof_behind_replica_data_is_postponed() {
        let network = Network::new(NetworkConfig::default(), Seed(1), []);
        let mut ranker = InputRanker::new(&network, Config::default().version);
        let replica = LinkId(1);
        let client = LinkId(3);
        let ack = Message::Replication(Box::new(ReplMessage::Newline));
        let write = Message::Request(Default::default());

        let ack = ranker.rank(&ProcessInput::Message(replica, ack), 0);
        let replica_eof = ranker.rank(&ProcessInput::Message(replica, Message::Close), 1);
        let write = ranker.rank(&ProcessInput::Message(client, write), 2);
        let client_eof = ranker.rank(&ProcessInput::Message(client, Message::Close), 3);

        assert!(ack < write);
        assert!(write < replica_eof);
        assert_eq!(client_eof, write);
    }
}
