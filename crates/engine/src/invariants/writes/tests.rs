//! Which acknowledged writes may be lost, and by what.

use super::*;
use crate::invariants::mock_cluster::MockCluster;

#[test]
fn same_instant_phase_is_replaced() {
    let phase = |since, master, is_linked| {
        let (since, master) = (Time(since), Some(NodeIx(master)));
        Phase { since, master, is_linked }
    };
    let mut phases = vec![phase(1, 0, true)];
    enter(&mut phases, phase(5, 3, true));
    enter(&mut phases, phase(5, 3, false));
    enter(&mut phases, phase(7, 3, false));
    assert_eq!(phases, [phase(1, 0, true), phase(5, 3, false)]);
}

#[test]
fn coordinated_failover_loses_no_writes() {
    let (at, successor, master) = (Time(7), NodeNo(3), NodeNo(0));
    let cause = Cause::Failover { heir: successor, master: Some(master), epoch: 4 };
    let event = Event { at, cause, lost: 1 };
    let key = String::from("key");
    let loss = Loss { key, value: 1, acknowledged: Some((Time(5), master)), event: 0 };
    for (is_agreed, began, is_broken) in
        [(true, Time(4), true), (true, Time(6), false), (false, Time(4), false)]
    {
        let over = Some(master);
        let replaced = NodeIx(0);
        let promotion = Promotion {
            at,
            successor,
            over,
            replaced,
            by: PromotionBasis::Nobody,
            is_coordinated: is_agreed,
            is_elected: true,
        };
        let promotions = vec![promotion];
        let starts = vec![(began, master)];
        let writes = Writes { promotions, starts, ..Writes::default() };
        let mut report = Report::default();
        writes.manual_failovers_lose_nothing(&[event], std::slice::from_ref(&loss), &mut report);
        let ways: Vec<&str> = report.violations().map(|violation| violation.id()).collect();
        let expected = ["new-master-lacks-writes"];
        assert_eq!(ways, expected[..usize::from(is_broken)]);
    }
}

#[test]
fn a_replica_that_is_cut_off_does_not_get_the_slots_that_its_master_imports() {
    let at = |seconds| Time::ZERO + Span::secs(seconds);
    let phase = |seconds, master, is_linked| Phase {
        since: at(seconds),
        master: Some(NodeIx(master)),
        is_linked,
    };
    let cause = Cause::Failover { heir: NodeNo(4), master: Some(NodeNo(1)), epoch: 4 };
    let event = Event { at: at(9), cause, lost: 1 };
    let acknowledged = Some((at(1), NodeNo(0)));
    let loss = Loss { key: String::from("key"), value: 1, acknowledged, event: 0 };
    let names = [0, 1].map(|node| (NodeNo(node), vec![(Time::ZERO, NodeIx(node))]));
    for (second, disturbance, has_it) in [
        (phase(3, 1, true), None, true),
        (phase(3, 1, false), None, false),
        // What was sent during a cut is still under way.
        (phase(3, 1, true), Some((at(8), Some(at(12)))), false),
    ] {
        let replicas =
            [(NodeNo(3), vec![phase(0, 0, true)]), (NodeNo(4), vec![phase(0, 1, true), second])];
        let writes = Writes {
            phases: replicas.into(),
            names: names.clone().into(),
            disturbances: Vec::from_iter(disturbance),
            ..Writes::default()
        };
        let violation = writes.violation_reason(Span::secs(2), &loss, &event);
        assert_eq!(violation.is_some(), has_it, "{violation:?}");
    }
}

#[test]
fn node_unaware_of_new_master_lacks_its_writes() {
    // Node 4 has taken over from node 0, which has followed it since. Node 3 has followed node 0, or was the master itself
    // before node 0, and stands still.
    let at = |seconds| Time::ZERO + Span::secs(seconds);
    let phase = |since, master: Option<u32>, is_linked| Phase {
        since: at(since),
        master: master.map(NodeIx),
        is_linked,
    };
    let promotion = |over, successor| {
        let (replaced, over, successor) = (NodeIx(over), Some(NodeNo(over)), NodeNo(successor));
        Promotion {
            at: at(2),
            successor,
            over,
            replaced,
            by: PromotionBasis::Nobody,
            is_coordinated: true,
            is_elected: true,
        }
    };
    let (cut_off, follows) = (phase(0, Some(0), false), phase(7, Some(4), true));
    let cases = [
        (promotion(0, 4), vec![cut_off], vec![], false),
        (promotion(0, 4), vec![cut_off, follows], vec![], true),
        (promotion(3, 4), vec![phase(0, None, false)], vec![], false),
        (promotion(3, 4), vec![phase(0, None, false)], vec![(at(1), NodeNo(3))], true),
        (promotion(5, 6), vec![cut_off], vec![], true),
    ];
    // Node 0 may have lost its nodes.conf since, and have another name.
    let renamed = [vec![], vec![(at(3), NodeIx(9))]].into_iter();
    for (new_name, (promotion, phases, ends, is_replicated)) in
        renamed.flat_map(|name| cases.clone().map(|case| (name.clone(), case)))
    {
        let linked = vec![phase(0, Some(4), true)];
        let mut names: BTreeMap<_, _> =
            [0, 3, 4].map(|node| (NodeNo(node), vec![(at(0), NodeIx(node))])).into();
        names.entry(NodeNo(0)).or_default().extend(new_name);
        let writes = Writes {
            phases: [(NodeNo(0), linked), (NodeNo(3), phases)].into(),
            names,
            promotions: vec![promotion],
            ends,
            ..Writes::default()
        };
        let successor = (NodeNo(4), NodeIx(4));
        assert_eq!(writes.was_replicated(successor, at(5), at(9)), is_replicated);
    }
}

#[test]
fn loss_is_exempt_if_replica_was_repointed() {
    // Node 0 comes back empty at 5. Its replica follows it again at 7, and is told to follow another master then or now.
    let at = |seconds| Time::ZERO + Span::secs(seconds);
    let phase = |since, master, is_linked| Phase {
        since: at(since),
        master: Some(NodeIx(master)),
        is_linked,
    };
    for (commanded_at, follows, is_broken) in [
        (Some(6), Some(phase(7, 1, true)), false),
        (Some(8), Some(phase(7, 0, true)), true),
        (None, Some(phase(7, 0, true)), true),
        (None, None, false),
    ] {
        let phases = [phase(0, 0, true), phase(4, 0, false)].into_iter().chain(follows);
        let phases = phases.collect();
        let commanded_at = commanded_at.map(|commanded_at| (at(commanded_at), NodeNo(3)));
        let writes = Writes {
            phases: [(NodeNo(3), phases)].into(),
            names: [0, 3].map(|node| (NodeNo(node), vec![(at(0), NodeIx(node))])).into(),
            ends: [(at(4), NodeNo(0))].into_iter().chain(commanded_at).collect(),
            ..Writes::default()
        };
        let (key, acknowledged) = (String::from("key"), Some((at(1), NodeNo(0))));
        let loss = Loss { key, value: 1, acknowledged, event: 0 };
        let event = Event { at: at(5), cause: Cause::Restart(NodeNo(0)), lost: 1 };
        let violation = writes.violation_reason(Span::secs(2), &loss, &event);
        assert_eq!(violation.is_some(), is_broken, "{violation:?}");
    }
}

#[test]
fn forgotten_replica_does_not_count_2_9() {
    // Node 3 is the replica of master 0, which ends.
    for (forgotten, is_replicated) in [(3, false), (4, true)] {
        let (mut mock, mut writes) = (MockCluster::new(), Writes::default());
        mock.feed_check(&mut writes, 3, Notice::MasterLink { up: true });
        mock.advance(Span::secs(5));
        let acknowledged = mock.now();
        mock.advance(Span::secs(5));
        mock.feed_check(&mut writes, 1, Notice::Obeyed(AdminCommand::Forget(NodeIx(forgotten))));
        writes.ends.push((mock.now(), NodeNo(0)));
        mock.advance(Span::secs(5));
        let master = (NodeNo(0), NodeIx(0));
        assert_eq!(writes.was_replicated(master, acknowledged, mock.now()), is_replicated);
    }
}

#[test]
fn writes_to_already_replaced_master_are_exempt_8_5_1() {
    let (by, second) = (NodeNo(0), NodeNo(4));
    let promoted = |at, successor, over| Promotion {
        at: Time(at),
        successor,
        over: Some(over),
        replaced: NodeIx(over.0),
        by: PromotionBasis::Nobody,
        is_coordinated: true,
        is_elected: false,
    };
    // Node 4 takes over from node 0, and node 3 from node 4.
    let promotions = vec![promoted(3, second, by), promoted(7, NodeNo(3), second)];
    let writes = Writes { promotions, ..Writes::default() };
    let is_excused = |at, by| {
        let (key, acknowledged) = (String::from("key"), Some((Time(at), by)));
        writes.was_replaced(&Loss { key, value: 1, acknowledged, event: 0 }, Time(7))
    };
    assert_eq!(
        [(2, by), (5, by), (5, second)].map(|(at, by)| is_excused(at, by)),
        [false, true, false]
    );
}

#[test]
fn writes_that_old_master_lacked_are_exempt_8_3() {
    let (by, second, third) = (NodeNo(0), NodeNo(4), NodeNo(3));
    for (is_agreed, expected) in [(false, true), (true, false)] {
        let promoted = |at, successor, over, is_agreed| Promotion {
            at: Time(at),
            successor,
            over: Some(over),
            replaced: NodeIx(over.0),
            by: PromotionBasis::Nobody,
            is_coordinated: is_agreed,
            is_elected: false,
        };
        let promotions = vec![promoted(3, second, by, is_agreed), promoted(7, third, second, true)];
        let writes = Writes { promotions, ..Writes::default() };
        let loss =
            |by| Loss { key: "key".into(), value: 1, acknowledged: Some((Time(2), by)), event: 0 };
        assert_eq!(writes.was_cut_off(&loss(by), Time(7)), expected);
        assert!(!writes.was_cut_off(&loss(second), Time(7)));
    }
}

#[test]
fn acknowledged_writes_move_with_their_slots() {
    let second = |number| Time::ZERO + Span::secs(number);
    let (master, successor) = (NodeNo(0), NodeNo(1));
    let promotion = Promotion {
        at: second(2),
        successor: NodeNo(3),
        over: Some(master),
        replaced: NodeIx(0),
        by: PromotionBasis::Nobody,
        is_coordinated: false,
        is_elected: true,
    };
    for (acknowledged, promotions, expected) in
        [(1, vec![], true), (6, vec![], false), (1, vec![promotion], false)]
    {
        let writes =
            Writes { promotions, imports: vec![(second(5), successor)], ..Writes::default() };
        let write = (master, second(acknowledged));
        assert_eq!(writes.was_left_behind(write, successor, second(9)), expected);
    }
}

#[test]
fn replaced_master_may_serve_briefly() {
    let second = |number| Time::ZERO + Span::secs(number);
    let promoted = |at| Promotion {
        at: second(at),
        successor: NodeNo(3),
        over: None,
        replaced: NodeIx(0),
        by: PromotionBasis::Nobody,
        is_coordinated: false,
        is_elected: true,
    };
    // Node 3 was a replica again between 5 and 20.
    let mut writes = Writes { promotions: vec![promoted(1), promoted(20)], ..Writes::default() };
    let serves_too_long = |writes: &Writes, at| {
        writes.serves_too_long(NodeNo(3), (NodeNo(0), second(at)), second(40), Span::secs(2))
    };
    assert_eq!([15, 22, 30].map(|at| serves_too_long(&writes, at)), [false, false, true]);
    writes.saw_takeover.insert(NodeNo(1), second(28));
    assert!(
        serves_too_long(&writes, 30),
        "another master counts a node that was told to take over"
    );
    writes.saw_takeover.insert(NodeNo(0), second(28));
    assert!(!serves_too_long(&writes, 30), "it counts that one itself");
    writes.saw_takeover.clear();
    writes.resumed.push((second(25), NodeNo(0)));
    assert!(!serves_too_long(&writes, 30), "it has stopped meanwhile");
}
