//! Tests that each record links to its cause, and that decisions include their evidence.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::rc::Rc;

use sim_core::text::Level;
use sim_core::{EventId, Ids, Millis, NodeIx, Seed, Span};
use sim_engine::redis_cli::Invocation;
use sim_engine::{
    ClientGroups, InitialTopology, NodeNo, NodeSetup, Observer, Pace, RecordPayload, Setup,
    Simulation, Site, Subscription, WorkloadDriver, WorkloadSettings, WorldRecord,
};
use sim_node::config::Config;
use sim_node::{Coverage, FailEvidence, Notice, PfailReason, PromotionBasis};

const LOCALHOST: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

/// The parts of a record that these tests inspect.
#[derive(Debug, Clone, PartialEq)]
enum RecordSummary {
    Notice(NodeNo, Notice),
    Delivered { from: NodeNo, to: NodeNo },
    Client(&'static str),
    Other,
}

/// Records grouped by event, together with the cause of each event.
#[derive(Default)]
struct Records {
    events: BTreeMap<EventId, (EventId, Vec<RecordSummary>)>,
    groups: BTreeMap<u32, Vec<NodeIx>>,
}

impl Observer for Records {
    fn subscription(&self) -> Subscription {
        Subscription::all(Level::Warning)
    }

    fn record(&mut self, record: &WorldRecord<'_>, ids: &Ids) {
        let kept = match record.payload {
            RecordPayload::Notice { node, notice } => {
                if let Notice::Fail {
                    evidence: FailEvidence::Majority { reporters: group, .. },
                    ..
                }
                | Notice::Promoted {
                    basis: PromotionBasis::Votes { from: group, .. }, ..
                } = notice
                {
                    self.groups.insert(group.0, ids.group(group).to_vec());
                }
                RecordSummary::Notice(node, notice)
            }
            RecordPayload::Delivered { from: Some(Site::Node(from)), to, .. } => {
                RecordSummary::Delivered { from, to }
            }
            RecordPayload::ClientConnecting { .. } => RecordSummary::Client("dials"),
            RecordPayload::ClientCommand { .. } => RecordSummary::Client("sends"),
            RecordPayload::ClientEvent { .. } => RecordSummary::Client("hears"),
            _ => RecordSummary::Other,
        };
        let event = self.events.entry(record.event).or_insert((record.cause, Vec::new()));
        event.1.push(kept);
    }
}

impl Records {
    /// Returns the first notice from node `of` that matches the predicate, and its event.
    fn first(&self, of: NodeNo, predicate: impl Fn(Notice) -> bool) -> Option<(EventId, Notice)> {
        self.events.iter().find_map(|(&event, (_, kept))| {
            kept.iter().find_map(|kept| match *kept {
                RecordSummary::Notice(node, notice) if node == of && predicate(notice) => {
                    Some((event, notice))
                }
                _ => None,
            })
        })
    }

    /// Returns true if `to` is `event` or one of its ancestors in the causal chain. The chain can
    /// have several links, because a node may save its config before it broadcasts a decision.
    fn descends_from(&self, mut event: EventId, to: EventId) -> bool {
        while event > to {
            event = self.events[&event].0;
        }
        event == to
    }

    /// Returns the number of client actions, and how many of them were not triggered by a reply.
    fn client_actions(&self) -> (usize, usize) {
        let is_reply = |cause| {
            let (_, kept) = &self.events[cause];
            kept.contains(&RecordSummary::Client("hears"))
        };
        let actions = self.events.values().filter(|(_, kept)| {
            kept.iter().any(|kept| matches!(kept, RecordSummary::Client("dials" | "sends")))
        });
        let (mut all, mut unprompted) = (0, 0);
        for (cause, _) in actions {
            all += 1;
            match *cause {
                EventId::EXTERNAL => unprompted += 1,
                ref cause => {
                    assert!(is_reply(cause), "a client action should be caused by a reply")
                }
            }
        }
        (all, unprompted)
    }
}

fn stage(initial_topology: Option<InitialTopology>) -> (Simulation, Rc<RefCell<Records>>) {
    let node = |port| {
        let config = Config { port, node_timeout: Millis(2_000), ..Config::default() };
        NodeSetup::new(LOCALHOST, config)
    };
    let nodes = (7000..7006).map(node).collect();
    let mut simulation = Simulation::new(Setup { initial_topology, ..Setup::new(Seed(1), nodes) });
    let records = Rc::default();
    simulation.world.observe(Box::new(Rc::clone(&records)));
    (simulation, records)
}

fn advance(simulation: &mut Simulation, span: Span) {
    simulation.run_until(simulation.now() + span).unwrap();
}

#[test]
fn records_hold_evidence_for_fail_and_promotion() {
    let (mut simulation, records) = stage(Some(InitialTopology::evenly_split(3, 1)));
    advance(&mut simulation, Span::secs(5));
    let name = |no: u32| simulation.world.node(NodeNo(no)).unwrap().cluster().unwrap();
    let name = |no: u32| name(no).table.node(name(no).myself);
    let names: Vec<NodeIx> = (0..6).map(name).collect();
    let node = |name: &NodeIx| NodeNo(names.iter().position(|other| other == name).unwrap() as u32);
    simulation.world.kill(NodeNo(0)).unwrap();
    advance(&mut simulation, Span::secs(10));
    let records = records.borrow();

    let fails = |notice| matches!(notice, Notice::Fail { peer, .. } if peer == names[0]);
    for no in (1..6).map(NodeNo) {
        let (mut event, mut notice) =
            records.first(no, fails).expect("every node should mark the master as FAIL");
        if let Notice::Fail { evidence: FailEvidence::Message(from), .. } = notice {
            // Follow the FAIL message back to the node that reached the quorum.
            let (cause, kept) = &records.events[&event];
            assert!(kept.contains(&RecordSummary::Delivered { from: node(&from), to: no }));
            let counted = records
                .first(node(&from), fails)
                .expect("the sender should have marked the master as FAIL");
            assert!(records.descends_from(*cause, counted.0));
            (event, notice) = counted;
        }
        let Notice::Fail { evidence: FailEvidence::Majority { reporters, needed }, .. } = notice
        else {
            panic!("{notice:?}");
        };
        let reporters = &records.groups[&reporters.0];
        assert_eq!((reporters.len(), needed), (2, 2));
        for reporter in reporters {
            let suspects = |notice| matches!(notice, Notice::Pfail { .. });
            let (before, notice) = records
                .first(node(reporter), suspects)
                .expect("a reporter should have flagged PFAIL");
            assert!(before < event);
            let Notice::Pfail { reason: PfailReason::PingTimeout { elapsed, timeout }, .. } =
                notice
            else {
                panic!("{notice:?}");
            };
            assert!(timeout == Millis(2_000) && elapsed > timeout && elapsed < Millis(2_200));
        }
    }

    let promoted = |notice| matches!(notice, Notice::Promoted { .. });
    let (event, notice) =
        records.first(NodeNo(3), promoted).expect("the replica should be promoted");
    let Notice::Promoted { old_master, epoch, basis: PromotionBasis::Votes { from, needed } } =
        notice
    else {
        panic!("{notice:?}");
    };
    assert_eq!((old_master, needed), (names[0], 2));
    let voters = &records.groups[&from.0];
    assert!(voters.len() >= 2);
    for voter in voters {
        let vote = Notice::Vote { to: names[3], epoch };
        let (given, _) = records
            .first(node(voter), |notice| notice == vote)
            .expect("a voter should have a vote on record");
        assert!(given < event);
    }
    let down = |notice| matches!(notice, Notice::State { ok: false, .. });
    let (_, notice) = records.first(NodeNo(1), down).expect("the cluster should have been down");
    assert_eq!(notice, Notice::State { ok: false, reason: Coverage::OwnerFailed(names[0]) });
}

#[test]
fn redis_cli_actions_are_caused_by_replies() {
    let (mut simulation, records) = stage(None);
    for no in 0..6 {
        simulation.world.start(NodeNo(no)).unwrap();
    }
    advance(&mut simulation, Span::secs(1));
    let mut args: Vec<String> = ["--cluster", "create"].map(str::to_owned).to_vec();
    args.extend((7000..7006).map(|port| format!("127.0.0.1:{port}")));
    args.extend(["--cluster-replicas", "1", "--cluster-yes"].map(str::to_owned));
    simulation.cli.start(&mut simulation.world, Invocation { args, ..Invocation::default() });
    advance(&mut simulation, Span::secs(20));
    assert!(!simulation.cli.any_running());
    let (actions, unprompted) = records.borrow().client_actions();
    assert!(
        actions > 50 && unprompted == 1,
        "{unprompted} of {actions} actions follow no reply, expected 1"
    );
}

#[test]
fn client_actions_are_caused_by_replies_or_timers() {
    for (pace, on_time) in [(Pace::Unbounded, 0..10), (Pace::Interval(Span::millis(10)), 450..520)]
    {
        let (mut simulation, records) = stage(Some(InitialTopology::evenly_split(3, 1)));
        advance(&mut simulation, Span::secs(5));
        let settings = WorkloadSettings { pace, ..WorkloadSettings::new("w") };
        let addresses: Vec<SocketAddr> =
            (7000..7006).map(|port| SocketAddr::new(LOCALHOST, port)).collect();
        let members: Vec<NodeNo> = (0..6).map(NodeNo).collect();
        let workload = WorkloadDriver::new(Seed(1), 0, settings, &addresses, &members);
        simulation.workloads = ClientGroups::new(vec![workload], &mut simulation.world);
        simulation.workloads.named("w").unwrap().start(&simulation.world);
        advance(&mut simulation, Span::secs(5));
        let (actions, unprompted) = records.borrow().client_actions();
        assert!(
            actions > 450 && on_time.contains(&unprompted),
            "{pace:?}: {unprompted} of {actions}"
        );
    }
}
