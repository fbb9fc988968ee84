//! Which acknowledged writes may be lost, and by what.

use super::*;
use crate::invariants::tale::Tale;

#[test]
fn a_replica_that_leaves_its_master_was_never_connected_to_the_next_one() {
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
fn a_failover_in_good_order_loses_nothing() {
    let (at, heir, master) = (Time(7), NodeNo(3), NodeNo(0));
    let cause = Cause::Failover { heir, master: Some(master), epoch: 4 };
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
            heir,
            over,
            replaced,
            by: Mandate::Nobody,
            is_agreed,
            is_elected: true,
        };
        let promotions = vec![promotion];
        let starts = vec![(began, master)];
        let writes = Writes { promotions, starts, ..Writes::default() };
        let mut report = Report::default();
        writes.manual_failovers_lose_nothing(&[event], std::slice::from_ref(&loss), &mut report);
        let ways: Vec<&str> = report.breaches().map(|breach| breach.id()).collect();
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
    for (second, trouble, has_it) in [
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
            troubles: Vec::from_iter(trouble),
            ..Writes::default()
        };
        let promise = writes.broken_promise(Span::secs(2), &loss, &event);
        assert_eq!(promise.is_some(), has_it, "{promise:?}");
    }
}

#[test]
fn a_node_that_has_not_heard_of_the_new_master_does_not_get_its_writes() {
    // Node 4 has taken over from node 0, which has followed it since. Node 3 has followed node 0, or was the master itself
    // before node 0, and stands still.
    let at = |seconds| Time::ZERO + Span::secs(seconds);
    let phase = |since, master: Option<u32>, is_linked| Phase {
        since: at(since),
        master: master.map(NodeIx),
        is_linked,
    };
    let promotion = |over, heir| {
        let (replaced, over, heir) = (NodeIx(over), Some(NodeNo(over)), NodeNo(heir));
        Promotion {
            at: at(2),
            heir,
            over,
            replaced,
            by: Mandate::Nobody,
            is_agreed: true,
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
        let heir = (NodeNo(4), NodeIx(4));
        assert_eq!(writes.was_replicated(heir, at(5), at(9)), is_replicated);
    }
}

#[test]
fn a_master_does_not_answer_for_a_replica_that_was_told_to_drop_its_data() {
    // Node 0 comes back empty at 5. Its replica follows it again at 7, and is told to follow another master then or now.
    let at = |seconds| Time::ZERO + Span::secs(seconds);
    let phase = |since, master, is_linked| Phase {
        since: at(since),
        master: Some(NodeIx(master)),
        is_linked,
    };
    for (told, follows, is_broken) in [
        (Some(6), Some(phase(7, 1, true)), false),
        (Some(8), Some(phase(7, 0, true)), true),
        (None, Some(phase(7, 0, true)), true),
        (None, None, false),
    ] {
        let phases = [phase(0, 0, true), phase(4, 0, false)].into_iter().chain(follows);
        let phases = phases.collect();
        let told = told.map(|told| (at(told), NodeNo(3)));
        let writes = Writes {
            phases: [(NodeNo(3), phases)].into(),
            names: [0, 3].map(|node| (NodeNo(node), vec![(at(0), NodeIx(node))])).into(),
            ends: [(at(4), NodeNo(0))].into_iter().chain(told).collect(),
            ..Writes::default()
        };
        let (key, acknowledged) = (String::from("key"), Some((at(1), NodeNo(0))));
        let loss = Loss { key, value: 1, acknowledged, event: 0 };
        let event = Event { at: at(5), cause: Cause::Restart(NodeNo(0)), lost: 1 };
        let promise = writes.broken_promise(Span::secs(2), &loss, &event);
        assert_eq!(promise.is_some(), is_broken, "{promise:?}");
    }
}

#[test]
fn a_replica_that_was_taken_out_of_the_cluster_does_not_stand_for_its_master_2_9() {
    // Node 3 is the replica of master 0, which ends.
    for (forgotten, is_replicated) in [(3, false), (4, true)] {
        let (mut tale, mut writes) = (Tale::new(), Writes::default());
        tale.show(&mut writes, 3, Notice::MasterLink { up: true });
        tale.pass(Span::secs(5));
        let acknowledged = tale.now();
        tale.pass(Span::secs(5));
        tale.show(&mut writes, 1, Notice::Obeyed(Order::Forget(NodeIx(forgotten))));
        writes.ends.push((tale.now(), NodeNo(0)));
        tale.pass(Span::secs(5));
        let master = (NodeNo(0), NodeIx(0));
        assert_eq!(writes.was_replicated(master, acknowledged, tale.now()), is_replicated);
    }
}

#[test]
fn a_failover_does_not_answer_for_a_master_that_was_replaced_before_8_5_1() {
    let (by, second) = (NodeNo(0), NodeNo(4));
    let promoted = |at, heir, over| Promotion {
        at: Time(at),
        heir,
        over: Some(over),
        replaced: NodeIx(over.0),
        by: Mandate::Nobody,
        is_agreed: true,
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
fn a_failover_does_not_answer_for_what_the_old_master_never_got_8_3() {
    let (by, second, third) = (NodeNo(0), NodeNo(4), NodeNo(3));
    for (is_agreed, expected) in [(false, true), (true, false)] {
        let promoted = |at, heir, over, is_agreed| Promotion {
            at: Time(at),
            heir,
            over: Some(over),
            replaced: NodeIx(over.0),
            by: Mandate::Nobody,
            is_agreed,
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
fn what_a_master_has_acknowledged_goes_with_its_slots() {
    let second = |number| Time::ZERO + Span::secs(number);
    let (master, heir) = (NodeNo(0), NodeNo(1));
    let promotion = Promotion {
        at: second(2),
        heir: NodeNo(3),
        over: Some(master),
        replaced: NodeIx(0),
        by: Mandate::Nobody,
        is_agreed: false,
        is_elected: true,
    };
    for (acknowledged, promotions, expected) in
        [(1, vec![], true), (6, vec![], false), (1, vec![promotion], false)]
    {
        let writes = Writes { promotions, imports: vec![(second(5), heir)], ..Writes::default() };
        let write = (master, second(acknowledged));
        assert_eq!(writes.was_left_behind(write, heir, second(9)), expected);
    }
}

#[test]
fn a_replaced_master_may_go_on_for_a_while() {
    let second = |number| Time::ZERO + Span::secs(number);
    let promoted = |at| Promotion {
        at: second(at),
        heir: NodeNo(3),
        over: None,
        replaced: NodeIx(0),
        by: Mandate::Nobody,
        is_agreed: false,
        is_elected: true,
    };
    // Node 3 was a replica again between 5 and 20.
    let mut writes = Writes { promotions: vec![promoted(1), promoted(20)], ..Writes::default() };
    let goes_on = |writes: &Writes, at| {
        writes.goes_on_too_long(NodeNo(3), (NodeNo(0), second(at)), second(40), Span::secs(2))
    };
    assert_eq!([15, 22, 30].map(|at| goes_on(&writes, at)), [false, false, true]);
    writes.misled.insert(NodeNo(1), second(28));
    assert!(goes_on(&writes, 30), "another master counts a node that was told to take over");
    writes.misled.insert(NodeNo(0), second(28));
    assert!(!goes_on(&writes, 30), "it counts that one itself");
    writes.misled.clear();
    writes.resumed.push((second(25), NodeNo(0)));
    assert!(!goes_on(&writes, 30), "it has stopped meanwhile");
}
