//! What the clients of a workload have in common.

use crate::network::{NodeNo, Site};
use crate::workload::acks::AckLog;
use crate::workload::books::{AckedValue, KeyNo, WriteBooks};
use crate::workload::checks::Checks;
use crate::workload::outage::{WriteAttempt, WriteOutages};
use crate::workload::phrases::Phrases;
use crate::workload::places::{PlaceBook, PlaceNo, knows_slots};
use crate::workload::settings::Settings;
use crate::workload::summary::ClientTally;
use crate::workload::transport::Transport;
use crate::world::ProcessStatus;

/// What all clients of a workload share.
#[derive(Debug)]
pub(crate) struct Shared {
    /// The place of the workload in its crew.
    pub(crate) number: u32,
    pub(crate) settings: Settings,
    pub(crate) places: PlaceBook,
    pub(crate) books: WriteBooks,
    /// Takes the place of `books` if the servers are real.
    pub(crate) acks: AckLog,
    pub(crate) checks: Checks,
    pub(crate) phrases: Phrases,
    pub(crate) tally: ClientTally,
    pub(crate) outages: WriteOutages,
    /// Whether clients begin commands.
    pub(crate) begins: bool,
}

impl Shared {
    /// A write was acknowledged by the node at a place.
    pub(crate) fn acknowledged(
        &mut self,
        net: &impl Transport,
        key: KeyNo,
        written: AckedValue,
        at: PlaceNo,
    ) {
        self.tally.acknowledged += 1;
        self.outages.succeeded(self.books.slot(key), at, net.now());
        match net.world() {
            Some(world) => {
                if let Some(by) = self.places.node_at(world, at) {
                    self.books.acknowledged(world, key, written, by);
                }
            }
            None => self.acks.acknowledge(self.books.name(key), written.value),
        }
        if self.settings.checks {
            self.checks.told(key, written.value);
        }
    }

    /// Whether clients can reach a node that could tell them where slots are. Assumed for real servers.
    pub(crate) fn can_reach_a_node(&self, net: &impl Transport) -> bool {
        let Some(world) = net.world() else { return true };
        let clients = self.settings.site.gate();
        let is_open = |node: NodeNo| {
            let (node, graph) = (Site::Node(node), world.graph());
            ![(clients, node), (node, clients)]
                .iter()
                .any(|&(from, to)| graph.between(from, to).is_closed())
        };
        self.places.members().iter().any(|&node| {
            world.status(node) == ProcessStatus::Running
                && is_open(node)
                && world.node(node).is_some_and(knows_slots)
        })
    }

    /// A command has failed. Whether a key can be read says nothing of
    /// writes, unless the client looks before it writes.
    pub(crate) fn failed(&mut self, key: KeyNo, attempt: WriteAttempt, is_read: bool) {
        if !is_read || self.settings.checks {
            self.outages.failed(self.books.slot(key), attempt);
        }
    }

    /// A command was refused with an error.
    pub(crate) fn refused(
        &mut self,
        key: KeyNo,
        attempt: WriteAttempt,
        is_read: bool,
        error: &str,
    ) {
        self.failed(key, attempt, is_read);
        if is_read {
            self.tally.failed_reads += 1;
            return;
        }
        let code = error.split(' ').next().unwrap_or_default();
        match self.tally.refused.get_mut(code) {
            Some(count) => *count += 1,
            None => {
                self.tally.refused.insert(code.to_owned(), 1);
            }
        }
    }
}
