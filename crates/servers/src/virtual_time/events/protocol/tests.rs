//! Feeds the monitor with the evidence that correct and faulty servers would leave.

use std::fmt::Write as _;
use std::sync::Arc;

use super::*;
use crate::virtual_time::NodeSnapshot;
use sim_core::{Millis, Reply, Slot, Span, args};
use sim_engine::Violation;
use sim_engine::codec::bus::encode;
use sim_node::{Epoch, Flags, Gossip, MessageType, Packet, PacketPool};

const NONE: [&str; 0] = [];

#[derive(Clone, Copy)]
enum Entry {
    Master { epoch: u64, slot: u16 },
    ReplicaOf(usize),
    Unlisted,
}

/// Masters 0 to 2 with one slot each, replicas 3 and 4, and a node timeout of one second.
struct Lab {
    monitor: ProtocolMonitor,
    /// The table of each node.
    tables: [[Entry; 5]; 5],
}

fn id(node: usize) -> String {
    (node + 1).to_string().repeat(40)
}

fn number(node: usize) -> NodeNo {
    NodeNo(node as u32)
}

impl Lab {
    fn new() -> Lab {
        let config =
            Config { mode: Mode::Cluster, node_timeout: Millis(1_000), ..Config::default() };
        let master = |slot| Entry::Master { epoch: u64::from(slot) + 1, slot };
        let table = [master(0), master(1), master(2), Entry::ReplicaOf(0), Entry::ReplicaOf(1)];
        let monitor = ProtocolMonitor::new(Paths::new(5), vec![config; 5]);
        let mut lab = Lab { monitor, tables: [table; 5] };
        for node in 0..5 {
            lab.monitor.on_warmed_up(number(node), Version::default());
            lab.poll(node);
        }
        lab.ping(1, 0);
        lab.wait(10_000);
        lab
    }

    fn wait(&mut self, millis: u64) {
        self.monitor.now += Span::millis(millis);
    }

    fn listing(&self, node: usize) -> String {
        let mut text = String::new();
        for (peer, entry) in self.tables[node].into_iter().enumerate() {
            let myself = if peer == node { "myself," } else { "" };
            let fields = match entry {
                Entry::Master { epoch, slot } => format!("master - 0 0 {epoch} connected {slot}"),
                Entry::ReplicaOf(master) => format!("slave {} 0 0 1 connected", id(master)),
                Entry::Unlisted => continue,
            };
            writeln!(text, "{} 127.0.0.1:700{peer}@1700{peer} {myself}{fields}", id(peer)).unwrap();
        }
        text
    }

    fn file(&self, node: usize, last_vote: u64) -> Vec<u8> {
        format!("{}vars currentEpoch 7 lastVoteEpoch {last_vote}\n", self.listing(node)).into()
    }

    fn poll(&mut self, node: usize) {
        let info = Reply::Bulk(b"cluster_state:ok\r\n".to_vec());
        let nodes = Reply::Bulk(self.listing(node).into());
        self.monitor.on_poll(
            number(node),
            &NodeSnapshot::from_replies(&info, &nodes).unwrap(),
            true,
        );
    }

    fn sync(&mut self, node: usize, last_vote: u64) {
        self.monitor.on_config_synced(number(node), &self.file(node, last_vote));
    }

    fn name(&mut self, node: usize) -> NodeIx {
        self.monitor.ids.intern(id(node).parse().unwrap())
    }

    fn packet(&mut self, kind: MessageType, from: usize) -> Packet {
        let mut packet = *PacketPool::default().take(kind, self.name(from));
        packet.current_epoch = Epoch(7);
        match self.tables[from][from] {
            Entry::Master { epoch, slot } => {
                packet.config_epoch = Epoch(epoch);
                packet.slots = Arc::new(Slot::new(slot).into_iter().collect());
            }
            Entry::ReplicaOf(master) => packet.replica_of = Some(self.name(master)),
            Entry::Unlisted => unreachable!("a node lists itself"),
        }
        packet
    }

    fn deliver(&mut self, packet: &Packet, to: usize) {
        self.monitor.on_packet_read(number(to), &encode(packet, &self.monitor.ids));
    }

    fn ping(&mut self, from: usize, to: usize) {
        let packet = self.packet(MessageType::Ping, from);
        self.deliver(&packet, to);
    }

    /// Sends node 0 gossip about node 2.
    fn gossip(&mut self, from: usize, flags: Flags) {
        let mut packet = self.packet(MessageType::Ping, from);
        let node = self.name(2);
        packet.gossip.push(Gossip {
            node,
            endpoint: Ids::EMPTY_ENDPOINT,
            ping_sent: 0,
            pong_received: 0,
            flags,
        });
        self.deliver(&packet, 0);
    }

    /// Promotes replica 3 or 4 in epoch 7, without any log line.
    fn elect(&mut self, winner: usize, voters: &[usize], saved_vote: u64) {
        let request = self.packet(MessageType::AuthRequest, winner);
        self.monitor.on_packet_sent(number(winner), &encode(&request, &self.monitor.ids));
        for &voter in voters {
            self.sync(voter, saved_vote);
            let vote = self.packet(MessageType::AuthAck, voter);
            self.deliver(&vote, winner);
        }
        self.list_promotion(winner, winner, 7);
    }

    fn list_promotion(&mut self, node: usize, winner: usize, epoch: u64) {
        let old_master = winner - 3;
        self.tables[node][winner] = Entry::Master { epoch, slot: old_master as u16 };
        self.tables[node][old_master] = Entry::ReplicaOf(winner);
        self.sync(node, 0);
    }

    fn report(&self) -> Report {
        self.monitor.combined_report(Report::default())
    }

    fn violations(&self) -> Vec<&'static str> {
        self.report().violations().map(Violation::id).collect()
    }
}

#[test]
fn a_winner_needs_saved_votes_from_a_majority_of_slot_owners() {
    for (voters, saved_vote, expected) in [
        (&[1, 2][..], 7, &[][..]),
        (&[1], 7, &["elected-by-minority"]),
        (&[1, 4], 7, &["elected-by-minority"]),
        (&[1, 2], 6, &["vote-sent-unsaved"]),
    ] {
        let mut lab = Lab::new();
        lab.elect(3, voters, saved_vote);
        assert_eq!(lab.violations(), expected, "{voters:?}");
        assert_eq!(lab.report().count(Invariant::ElectedByMajority), 1);
    }
}

#[test]
fn a_double_vote_gives_two_winners() {
    let mut lab = Lab::new();
    lab.elect(3, &[1, 2], 7);
    lab.elect(4, &[0, 2], 7);
    assert_eq!(lab.violations(), ["voted-twice", "two-winners"]);
}

#[test]
fn fail_needs_current_reports_from_masters() {
    let minority = &["fail-by-minority"][..];
    for (reporter, flags, age, expected) in [
        (1, &[Flags::PFAIL][..], 2_000, &[][..]),
        (1, &[Flags::PFAIL], 4_000, minority),
        (3, &[Flags::PFAIL], 0, minority),
        (1, &[Flags::PFAIL, Flags::MASTER], 1, minority),
        // The withdrawal may have been read after the decision.
        (1, &[Flags::PFAIL, Flags::MASTER], 0, &[]),
    ] {
        let mut lab = Lab::new();
        for &flags in flags {
            lab.gossip(reporter, flags);
        }
        lab.wait(age);
        let message = format!("Marking node {} as failing (quorum reached).", id(2));
        lab.monitor.on_log(NodeNo(0), &format!("1:M 27 May 2021 00:00:00.000 * {message}"));
        assert_eq!(lab.violations(), expected, "{reporter} {flags:?} {age}");
        assert_eq!(lab.report().count(Invariant::FailRequiresQuorum), 1);
    }
}

#[test]
fn a_claim_is_only_judged_if_one_packet_explains_the_change() {
    for (senders, expected) in [(&[4][..], &["claim-without-higher-epoch"][..]), (&[1, 4], &[])] {
        let mut lab = Lab::new();
        lab.list_promotion(4, 4, 1);
        lab.tables[1][1] = Entry::ReplicaOf(4);
        for &sender in senders {
            lab.ping(sender, 2);
        }
        lab.list_promotion(2, 4, 1);
        assert_eq!(lab.violations(), expected);
        assert_eq!(
            lab.report().lacks_evidence(Invariant::HigherEpochWinsSlot),
            expected.is_empty()
        );
    }
}

#[test]
fn only_the_epoch_of_a_master_must_not_fall() {
    let mut lab = Lab::new();
    lab.list_promotion(4, 4, 7);
    assert_eq!(lab.violations(), NONE, "node 1 is now listed as a replica with epoch 1");

    lab.tables[4][2] = Entry::Master { epoch: 2, slot: 2 };
    lab.poll(4);
    assert_eq!(lab.violations(), ["peer-epoch-decreased"]);
}

#[test]
fn a_restarted_master_must_wait() {
    for (delay, expected) in [(2_000, &[][..]), (100, &["served-early-after-start"])] {
        let mut lab = Lab::new();
        lab.monitor.on_fault(&Fault::Kill(NodeNo(0)));
        lab.monitor.on_process_started(NodeNo(0), Version::default(), Some(&lab.file(0, 0)));
        lab.wait(delay);
        lab.monitor.on_log(NodeNo(0), "Cluster state changed: ok");
        lab.poll(0);
        assert_eq!(lab.violations(), expected);
        assert_eq!(lab.report().count(Invariant::RejoinDelay), 1);
    }
}

#[test]
fn a_forgotten_node_must_stay_away_for_a_minute() {
    for (delay, expected) in [(60_000, &[][..]), (30_000, &["readded-by-gossip"])] {
        let mut lab = Lab::new();
        let command = Arc::new(args(["CLUSTER", "FORGET", &id(4)]));
        lab.monitor.on_command_sent(NodeNo(0), &command);
        lab.monitor.on_command_ended(NodeNo(0), &command, true);
        for entry in [Entry::Unlisted, Entry::ReplicaOf(1)] {
            lab.tables[0][4] = entry;
            lab.poll(0);
            lab.wait(delay);
        }
        assert_eq!(lab.violations(), expected);
    }
}

#[test]
fn unknown_formats_leave_the_rules_unchecked() {
    let inputs = [ProtocolMonitor::on_packet_read, ProtocolMonitor::on_config_synced];
    for input in inputs {
        let mut lab = Lab::new();
        input(&mut lab.monitor, NodeNo(0), b"RCmb\0\0\0\x0a\0\x02");
        lab.elect(3, &[1], 0);
        let report = lab.report();
        assert_eq!(lab.violations(), NONE);
        assert!(Invariant::protocol_rules().all(|rule| report.is_unobservable(rule)));
    }
}

#[test]
fn a_reworded_log_leaves_its_rules_unchecked() {
    for (verb, is_unobservable) in [("Marking node", false), ("Flagging", true)] {
        let mut lab = Lab::new();
        lab.gossip(1, Flags::PFAIL);
        let message = format!("{verb} {} as failing (quorum reached).", id(2));
        lab.monitor.on_log(NodeNo(0), &format!("1:M 27 May 2021 00:00:00.000 * {message}"));

        let file = String::from_utf8(lab.file(0, 0)).unwrap();
        lab.monitor.on_config_synced(
            NodeNo(0),
            file.replace("17002 master", "17002 master,fail").as_bytes(),
        );
        assert_eq!(lab.report().is_unobservable(Invariant::FailRequiresQuorum), is_unobservable);
    }
}

#[test]
fn an_unrecognised_bus_leaves_the_rules_unchecked() {
    for has_seen_packets in [true, false] {
        let mut lab = Lab::new();
        lab.monitor.has_seen_packets = has_seen_packets;
        lab.monitor.check_bus_is_visible(NodeNo(0), "cluster_stats_messages_ping_received:1\r\n");
        assert_eq!(lab.report().is_unobservable(Invariant::ElectedByMajority), !has_seen_packets);
    }
}

#[test]
fn only_news_trigger_a_poll() {
    let mut lab = Lab::new();
    lab.ping(2, 0);
    lab.ping(3, 0);
    assert!(!lab.monitor.needs_poll(NodeNo(0)));

    lab.tables[3][3] = Entry::ReplicaOf(2);
    lab.ping(3, 0);
    assert!(lab.monitor.needs_poll(NodeNo(0)));
}

#[test]
fn a_replica_with_slots_is_excused_only_where_the_version_allows_it() {
    for (version, is_violation) in [("redis-8.10", true), ("valkey-8.1", false)] {
        let mut lab = Lab::new();
        lab.monitor.on_warmed_up(number(0), Version::named(version).unwrap());
        lab.poll(0);

        // Node 0 reads a promotion and a demotion before its table is seen again.
        lab.tables[4][4] = Entry::Master { epoch: 7, slot: 1 };
        lab.ping(4, 0);
        lab.tables[1][1] = Entry::ReplicaOf(4);
        lab.ping(1, 0);
        let file = String::from_utf8(lab.file(0, 0)).unwrap();
        let demoted = file.replace("17001 master -", &format!("17001 slave {}", id(4)));
        lab.monitor.on_config_synced(number(0), demoted.as_bytes());

        let report = lab.report();
        let mut violations = report.violations();
        let is_found = violations.any(|found| found.violates(Invariant::OnlyMastersOwnSlots));
        assert_eq!(is_found, is_violation, "{version}");
    }
}
