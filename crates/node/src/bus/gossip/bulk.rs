//! Merges a gossip section in bulk (§5.9).
//!
//! Every packet in a 1,000-node cluster carries 100 entries. Almost all of them describe a node
//! that both sides consider healthy, so `Bus::merge_entry` would only advance a pong time. The
//! [table](crate::table) does that for many entries at once, and the plain rule gets the others. A
//! property test checks that the result is the same.

use super::max_pong_secs;
use crate::bus::{Bus, BusCtx};
use crate::wire::packet::Packet;
use crate::wire::section::Gossip;

impl Bus {
    /// Has the effect of calling `merge_entry` for each of the packet's entries, but calls it only
    /// where more than a pong time may change.
    #[inline]
    pub(super) fn merge_each_entry(
        &mut self,
        ctx: &mut BusCtx<'_>,
        packet: &Packet,
        merge_entry: impl Fn(&mut Bus, &mut BusCtx<'_>, &Packet, &Gossip) + Copy + 'static,
    ) {
        // In a healthy cluster, the compact entries are usually all there is.
        let section = &packet.gossip;
        let max_pong_secs = max_pong_secs(ctx);
        let unmerged = &mut ctx.out.gossip_scratch.unmerged;
        unmerged.reserve(section.len());
        self.table.merge_compact(section, max_pong_secs, unmerged);
        if unmerged.is_empty() && section.is_all_compact() {
            return;
        }

        // The buffer is borrowed from the outbox, so that merging does not allocate.
        let mut unmerged = std::mem::take(unmerged);
        self.merge_in_order(ctx, packet, &unmerged, max_pong_secs, merge_entry);
        unmerged.clear();
        ctx.out.gossip_scratch.unmerged = unmerged;

        self.merge_in_order(ctx, packet, section.unshared_entries(), max_pong_secs, merge_entry);
        section.prefetch_shared();
        for block in section.shared_blocks() {
            self.merge_in_order(ctx, packet, block, max_pong_secs, merge_entry);
        }
    }

    /// Merges entries that are not in compact form.
    fn merge_in_order(
        &mut self,
        ctx: &mut BusCtx<'_>,
        packet: &Packet,
        mut entries: &[Gossip],
        max_pong_secs: u32,
        merge_entry: impl Fn(&mut Bus, &mut BusCtx<'_>, &Packet, &Gossip) + Copy + 'static,
    ) {
        while !entries.is_empty() {
            // If an earlier entry led to a decision, continue after the node has applied it.
            if ctx.has_pending_decision() {
                let remaining = entries.to_vec();
                self.after_decisions_with(ctx, packet, move |bus, ctx, packet| {
                    bus.merge_in_order(ctx, packet, &remaining, max_pong_secs, merge_entry)
                });
                return;
            }

            // The table merges entries about healthy peers, and stops at any other entry.
            let merged_count = self.table.merge(entries, max_pong_secs);
            let Some((gossip, remaining)) = entries[merged_count..].split_first() else { return };
            entries = remaining;
            merge_entry(self, ctx, packet, gossip);
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::{RngSeed, TestRunner};

    use super::*;
    use crate::Node;
    use crate::effect::{Ctx, Outbox};
    use crate::lab::{Lab, endpoint};
    use crate::table::{FailReport, PeerIx};
    use crate::wire::flags::Flags;
    use crate::wire::packet::MessageType;
    use sim_core::text::Level;
    use sim_core::{Endpoint, Ids, Millis, Version};

    /// Enough nodes to fill a SIMD group and leave a remainder.
    const NODES: usize = 20;
    const MASTERS: usize = 5;

    /// A change to one side's record of a peer. Times are in seconds before now.
    #[derive(Debug, Clone)]
    enum Change {
        Flag(Flags),
        PendingPing,
        Pong { age: i64 },
        Report { by: usize, age: i64 },
        Move,
        Forget,
    }

    #[derive(Debug, Clone)]
    struct Case {
        version: Version,
        sender: usize,
        receiver: usize,
        is_sender_known: bool,
        /// The nodes in the packet, besides the sender's PFAIL nodes.
        sample: Vec<bool>,
        at_sender: Vec<(usize, Change)>,
        at_receiver: Vec<(usize, Change)>,
    }

    fn changes() -> impl Strategy<Value = Vec<(usize, Change)>> {
        // The extreme ages do not fit in a pong offset, and negative ones are in the future.
        let age = || prop_oneof![8 => 0..40_i64, 1 => -3..0_i64, 1 => -400..400_i64];
        let change = prop_oneof![
            6 => prop::sample::select(vec![Flags::PFAIL, Flags::FAIL]).prop_map(Change::Flag),
            1 => Just(Change::Flag(Flags::NOADDR)),
            4 => Just(Change::PendingPing),
            12 => age().prop_map(|age| Change::Pong { age }),
            6 => (0..MASTERS, 0..40_i64).prop_map(|(by, age)| Change::Report { by, age }),
            1 => Just(Change::Move),
            1 => Just(Change::Forget),
        ];
        prop::collection::vec((0..NODES, change), 0..20)
    }

    fn cases() -> impl Strategy<Value = Case> {
        let version = prop::sample::select(Version::ALL.map(|(_, version)| version).to_vec());
        let pair = (0..2 * MASTERS, 0..2 * MASTERS).prop_filter("two nodes", |(a, b)| a != b);
        let sample = prop::collection::vec(prop::bool::weighted(0.8), NODES);
        (version, pair, prop::bool::weighted(0.9), sample, changes(), changes()).prop_map(
            |(version, (sender, receiver), is_sender_known, sample, at_sender, at_receiver)| Case {
                version,
                sender,
                receiver,
                is_sender_known,
                sample,
                at_sender,
                at_receiver,
            },
        )
    }

    /// Returns a copy of a node with the changes applied. The members of a formed cluster have the
    /// same indices in every table.
    fn changed(lab: &mut Lab, case: &Case, at: usize, changes: &[(usize, Change)]) -> Node {
        let mut node = lab.node(at).clone();
        node.config.version = case.version;
        node.bus.rules.version = case.version;

        let now = lab.now.millis();
        let ago = |age: i64| now - Millis(age * 1_000);
        for (about, change) in changes {
            let peer = PeerIx::nth(*about);
            let is_endpoint = [case.sender, case.receiver].contains(about);
            let table = &mut node.bus.table;
            if peer == node.bus.myself || !table.order().contains(&peer) {
                continue;
            }
            match *change {
                Change::Flag(flag) => table.set_flags(peer, flag),
                Change::PendingPing => table.set_ping_sent(peer, now),
                Change::Pong { age } => table.set_pong_received(peer, ago(age)),
                Change::Report { by, age } => {
                    table
                        .put_report(peer, FailReport { reporter: PeerIx::nth(by), time: ago(age) });
                }
                Change::Move => {
                    let moved = Endpoint { port: 9_000, ..endpoint(*about) };
                    table.set_endpoint(peer, lab.ids.intern_endpoint(moved));
                }
                Change::Forget if *about >= MASTERS && !is_endpoint => {
                    let mut ctx =
                        Ctx { now: lab.now, ids: &mut lab.ids, out: &mut Outbox::default() };
                    node.with_bus(&mut ctx, |bus, ctx| bus.remove_node(ctx, peer));
                }
                Change::Forget => {}
            }
        }
        node
    }

    /// Builds a heartbeat with compact, full and shared entries, as far as the table allows.
    fn heartbeat(lab: &mut Lab, case: &Case) -> Box<Packet> {
        let mut packet = lab.message(case.sender, MessageType::Ping);
        let mut table = changed(lab, case, case.sender, &case.at_sender).bus.table;
        table.prepare_section(&mut packet.gossip, NODES);
        for &peer in table.order() {
            if case.sample[peer.index()] && table.is_eligible(peer) {
                table.add_to_gossip(peer, &mut packet.gossip);
            }
        }
        table.add_suspects(NODES, &mut packet.gossip);
        packet
    }

    /// Runs `merge` on a copy of the node, and describes its table and effects. The effects are
    /// sorted, because compact entries have no order.
    fn outcome(
        lab: &Lab,
        mut node: Node,
        merge: impl FnOnce(&mut Bus, &mut BusCtx<'_>),
    ) -> Vec<String> {
        let mut ids: Ids = lab.ids.clone();
        let mut out =
            Outbox { log_level: Some(Level::Verbose), wants_notices: true, ..lab.out.clone() };
        node.with_bus(&mut Ctx { now: lab.now, ids: &mut ids, out: &mut out }, merge);

        let mut lines: Vec<String> =
            out.effects.iter().map(|effect| format!("{effect:?}")).collect();
        lines.sort();
        let table = &node.bus.table;
        for &peer in table.order() {
            let line = node.bus.node_line(&ids, peer);
            lines.push(format!("{line} {:?}", table.fail_reports(peer)));
        }
        lines.push(format!("{:?} {:?}", node.bus.todo, node.replication.status()));
        lines
    }

    #[test]
    fn bulk_merge_equals_merging_each_entry_5_9() {
        let mut lab = Lab::formed(MASTERS, NODES - MASTERS, 15_000);
        lab.run(300);
        let lab = std::cell::RefCell::new(lab);

        let config = ProptestConfig {
            cases: 600,
            rng_seed: RngSeed::Fixed(1),
            failure_persistence: None,
            ..ProptestConfig::default()
        };
        let result = TestRunner::new(config).run(&cases(), |case| {
            let lab = &mut *lab.borrow_mut();
            let packet = heartbeat(lab, &case);
            let receiver = changed(lab, &case, case.receiver, &case.at_receiver);
            let sender = case.is_sender_known.then_some(PeerIx::nth(case.sender));

            let plain = outcome(lab, receiver.clone(), |bus, ctx| {
                for gossip in packet.gossip.iter() {
                    bus.after_decisions_with(ctx, &*packet, move |bus, ctx, packet| {
                        bus.merge_entry(ctx, sender, packet, &gossip)
                    });
                }
            });
            let bulk = outcome(lab, receiver, |bus, ctx| bus.merge_gossip(ctx, sender, &packet));
            prop_assert_eq!(bulk, plain);
            Ok(())
        });
        result.unwrap();
    }
}
