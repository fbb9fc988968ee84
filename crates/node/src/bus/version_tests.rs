//! Tests for version rules that no scenario exercises in isolation. Each test runs with the rule
//! off and on. The remaining rules are tested in `tests/all/model/versions.rs`.

use std::sync::Arc;

use crate::lab::{Lab, id, slot};
use crate::table::PeerIx;
use crate::wire::flags::Flags;
use crate::wire::packet::{Body, Epoch, MessageType};
use sim_core::{Millis, Rule, Timing, Version};

/// Returns a converged cluster of three masters and three replicas, running the default version
/// plus `rule`.
fn converged(rule: Option<Rule>) -> Lab {
    let mut lab = Lab::formed(3, 3, 3_000);
    lab.run(4_000);
    lab.set_version(rule.map_or(Version::default(), |rule| Version::default().with(rule)));
    (0..6).for_each(|node| lab.node(node).bus.init_shards());
    lab
}

/// Runs `experiment` twice, with `rule` off and then on. Returns both results.
fn without_and_with<T>(rule: Rule, experiment: impl Fn(&mut Lab) -> T) -> (T, T) {
    (experiment(&mut converged(None)), experiment(&mut converged(Some(rule))))
}

fn mark_failing(lab: &mut Lab, at: usize, about: usize) -> PeerIx {
    let peer = lab.peer(at, about);
    lab.node(at).bus.table.set_flags(peer, Flags::FAIL);
    lab.node(at).bus.table.history_mut(peer).fail_time = lab.now.millis();
    peer
}

#[test]
fn delays_are_multiples_of_a_thirtieth_of_the_node_timeout() {
    let version = Version::default().with(Rule::ScaleElectionDelay);
    let of = |timeout| Timing::new(version, Millis(timeout));
    assert_eq!([2_000, 15_000, 60_000].map(|it| of(it).election_delay().0), [66, 500, 500]);
    assert_eq!([of(2_000).rank_delay(), of(2_000).shard_delay()], [Millis(132), Millis(66)]);
}

#[test]
fn the_time_of_a_report_is_rounded_up_to_a_second() {
    let age = |lab: &mut Lab| {
        let mut ping = lab.message(1, MessageType::Ping);
        ping.gossip.push(lab.gossip(2, Flags::MASTER | Flags::PFAIL));
        lab.deliver(0, 1, &ping);
        let about = lab.peer(0, 2);
        let reported = lab.node(0).bus.table.fail_reports(about)[0].time;
        (reported.0 % 1_000 == 0, reported > lab.now.millis())
    };
    assert_eq!(
        without_and_with(Rule::RoundFailureReportTimes, age),
        ((false, false), (true, true))
    );
}

#[test]
fn fail_message_schedules_election_immediately() {
    let plans = |lab: &mut Lab| {
        let about = lab.ids.intern(id(0));
        let mut fail = lab.message(1, MessageType::Fail);
        fail.body = Body::Fail(about);
        lab.clear_records();
        lab.deliver(3, 1, &fail);
        lab.lines.iter().any(|line| line.text.starts_with("Start of election delayed"))
    };
    assert_eq!(without_and_with(Rule::StartFailoverOnFail, plans), (false, true));
}

#[test]
fn a_shard_waits_for_failed_ones_with_a_smaller_id() {
    let waits = |lab: &mut Lab| {
        mark_failing(lab, 4, 0);
        let master = mark_failing(lab, 4, 1);
        lab.on_bus(4, |bus, ctx| bus.schedule_election(ctx, master));
        lab.node(4).bus.election.shard_rank
    };
    assert_eq!(without_and_with(Rule::StaggerElectionsByShard, waits), (0, 1));
}

#[test]
fn smaller_id_breaks_rank_ties() {
    let rank = |rule: Option<Rule>, replica: usize| {
        let mut lab = Lab::formed(1, 2, 3_000);
        lab.run(2_000);
        lab.set_version(rule.map_or(Version::default(), |rule| Version::default().with(rule)));
        let master = lab.peer(replica, 0);
        let my_offset = lab.node(replica).replication.processed_offset();
        let other = lab.peer(replica, 3 - replica);
        lab.node(replica).bus.table.peer_mut(other).repl_offset = my_offset;
        lab.on_bus(replica, |bus, ctx| bus.rank(ctx, master))
    };
    assert_eq!([1, 2].map(|replica| rank(None, replica)), [0, 0]);
    assert_eq!([1, 2].map(|replica| rank(Some(Rule::BreakRankTiesById), replica)), [0, 1]);
}

#[test]
fn best_replica_sets_force_ack() {
    let demands = |lab: &mut Lab| {
        lab.ask(0, "SET shop open");
        lab.run(1_500);
        mark_failing(lab, 3, 0);
        lab.node(3).bus.siblings.my_master_failed = true;
        lab.on_bus(3, |bus, ctx| bus.request_votes(ctx));
        lab.message(3, MessageType::AuthRequest).force_ack
    };
    assert_eq!(without_and_with(Rule::BestReplicaForcesVotes, demands), (false, true));
}

#[test]
fn failed_master_without_slots_is_replaced() {
    let is_replaced = |lab: &mut Lab| {
        let master = mark_failing(lab, 3, 0);
        lab.node(3).bus.del_node_slots(master);
        let node = lab.node(3);
        node.bus.master_to_replace(&node.config).is_some()
    };
    assert_eq!(without_and_with(Rule::EmptyShardFailover, is_replaced), (false, true));
}

#[test]
fn a_master_that_was_just_started_does_not_vote() {
    let votes = |lab: &mut Lab| {
        mark_failing(lab, 1, 0);
        let mut request = lab.message(3, MessageType::AuthRequest);
        request.current_epoch = Epoch(9);
        let now = lab.now.millis();
        let bus = &mut lab.node(1).bus;
        (bus.state_ok, bus.first_state_check, bus.current_epoch) = (false, now, Epoch(9));
        let from = lab.peer(1, 3);
        lab.on_bus(1, |bus, ctx| bus.vote(ctx, from, &request));
        lab.count(1, 3, MessageType::AuthAck)
    };
    assert_eq!(without_and_with(Rule::NoVoteDuringStartup, votes), (1, 0));
}

#[test]
fn stale_demotion_is_ignored() {
    let is_master = |lab: &mut Lab| {
        let successor = lab.ids.intern(id(4));
        let mut ping = lab.message(1, MessageType::Ping);
        (ping.replica_of, ping.config_epoch) = (Some(successor), Epoch(0));
        lab.deliver(0, 1, &ping);
        let sender = lab.peer(0, 1);
        lab.node(0).bus.table.flags(sender).is_master()
    };
    assert_eq!(without_and_with(Rule::IgnoreStaleDemotion, is_master), (false, true));
}

#[test]
fn valkey_8_compares_a_demotion_only_with_the_epoch_of_the_successor() {
    for (version, stays_master) in [("valkey-8.1", false), ("valkey-9.1", true)] {
        let mut lab = converged(None);
        lab.set_version(Version::named(version).unwrap());
        let [sender, successor] = [1, 4].map(|node| lab.peer(0, node));
        let bus = &mut lab.node(0).bus;
        bus.init_shards();
        bus.set_as_master(successor);
        bus.table.peer_mut(successor).config_epoch = Epoch(0);

        let mut ping = lab.message(1, MessageType::Ping);
        ping.replica_of = Some(lab.ids.intern(id(4)));
        ping.config_epoch = Epoch(0);
        lab.deliver(0, 1, &ping);
        assert_eq!(lab.node(0).bus.table.flags(sender).is_master(), stays_master, "{version}");
    }
}

#[test]
fn epoch_from_replica_invalidates_old_master_packet() {
    let is_accepted = |lab: &mut Lab| {
        let [old, mut news] = [1, 4].map(|node| lab.message(node, MessageType::Ping));
        news.gossip.clear();
        (news.current_epoch, news.config_epoch) = (Epoch(9), Epoch(9));
        lab.deliver(0, 4, &news);
        lab.isolate(0);
        lab.run(50);
        lab.deliver(0, 1, &old);
        let (sender, now) = (lab.peer(0, 1), lab.now.millis());
        lab.node(0).bus.table.peer(sender).data_received == now
    };
    assert_eq!(without_and_with(Rule::IgnoreStaleMessages, is_accepted), (true, false));
}

#[test]
fn stale_replica_claim_gets_no_update() {
    let corrections = |lab: &mut Lab| {
        let mut ping = lab.message(3, MessageType::Ping);
        (ping.slots, ping.config_epoch) =
            (Arc::new([slot(12_000)].into_iter().collect()), Epoch(0));
        lab.deliver(0, 3, &ping);
        lab.count(0, 3, MessageType::Update)
    };
    assert_eq!(without_and_with(Rule::IgnoreReplicaSlotClaims, corrections), (1, 0));
}

#[test]
fn ping_carries_shard_id() {
    let has_shard_id = |lab: &mut Lab| {
        let master = lab.ids.intern(id(0));
        lab.run(4_000);
        lab.sent
            .iter()
            .any(|sent| sent.from == 3 && sent.packet.gossip.extensions.shard == Some(master))
    };
    assert_eq!(without_and_with(Rule::ShardIds, has_shard_id), (false, true));
}

#[test]
fn keys_of_the_slots_of_other_nodes_are_deleted_at_the_start() {
    let keys = |lab: &mut Lab| {
        lab.node(0).keys.insert_string(b"foo", b"");
        lab.act(0, |node, ctx| node.verify_keys(ctx));
        lab.node(0).keys.count_in_slot(slot(12_182))
    };
    assert_eq!(without_and_with(Rule::DeleteUnownedKeysOnLoad, keys), (1, 0));
}

/// Returns three masters running `version`, with shard IDs assigned.
fn masters(version: &str) -> Lab {
    let mut lab = Lab::formed(3, 0, 3_000);
    lab.run(300);
    lab.set_version(Version::named(version).unwrap());
    (0..3).for_each(|node| lab.node(node).bus.init_shards());
    lab
}

#[test]
fn master_joining_another_shard_is_accepted_despite_old_epoch() {
    for version in ["redis-8.10", "valkey-8.1", "valkey-9.1"] {
        let mut lab = masters(version);
        let master = lab.ids.intern(id(0));
        let mut ping = lab.message(2, MessageType::Ping);
        (ping.flags, ping.replica_of) = (Flags::REPLICA, Some(master));
        (ping.config_epoch, ping.slots) = (Epoch(1), Arc::default());
        ping.gossip.extensions.shard = Some(master);
        lab.deliver(1, 2, &ping);
        let (sender, master) = (lab.peer(1, 2), lab.peer(1, 0));
        let bus = &lab.node(1).bus;
        assert!(bus.table.flags(sender).is_replica(), "{version}");
        assert!(bus.same_shard(sender, master), "{version}");
    }
}

#[test]
fn valkey_logs_slots_moved_between_shards() {
    for (version, slots, names) in
        [("valkey-8.1", "Slot 0", ["", ""]), ("valkey-9.1", "Slot range [0, 0]", ["1", "3"])]
    {
        let mut lab = masters(version);
        let mut ping = lab.message(2, MessageType::Ping);
        let mut claimed = (*ping.slots).clone();
        claimed.insert(slot(0));
        (ping.slots, ping.config_epoch) = (Arc::new(claimed), Epoch(9));
        lab.deliver(1, 2, &ping);
        let name = |of: &str| match of {
            "" => "()".to_owned(),
            machine => format!("(10.0.0.{machine}:7000)"),
        };
        let expected = format!(
            "{slots} is migrated from node {} {} in shard {} to node {} {} in shard {}.",
            id(0),
            name(names[0]),
            id(0).to_shard_id(),
            id(2),
            name(names[1]),
            id(2).to_shard_id(),
        );
        assert!(lab.logged(1, &expected), "{expected}: {:#?}", lab.lines.last());
    }
}

#[test]
fn valkey_reset_creates_new_shard() {
    let mut lab = Lab::formed(1, 1, 3_000);
    lab.run(4_000);
    lab.set_version(Version::named("valkey-9.1").unwrap());
    (0..2).for_each(|node| lab.node(node).bus.init_shards());
    let shard = |lab: &mut Lab| {
        let me = lab.peer(1, 1);
        lab.node(1).bus.shard(me)
    };
    let before = shard(&mut lab);
    lab.ask(1, "CLUSTER RESET");
    assert!(shard(&mut lab).is_some() && shard(&mut lab) != before);
    let logged = |start: &str| lab.lines.iter().any(|line| line.text.starts_with(start));
    assert!(
        logged("Cluster reset (user request from 'id=") && logged("Moving myself to a new shard ")
    );
}

#[test]
fn a_node_that_is_added_again_gets_another_random_shard() {
    let mut lab = masters("valkey-9.1");
    let mut ping = lab.message(1, MessageType::Ping);
    ping.gossip.push(lab.gossip(77, Flags::MASTER));

    let mut shards = vec![id(77).to_shard_id()];
    for _ in 0..2 {
        lab.deliver(0, 1, &ping);
        let peer = lab.peer(0, 77);
        let shard = lab.nodes[0].as_ref().unwrap().bus.shard_id(&lab.ids, peer).id();
        assert!(!shards.contains(&shard));
        shards.push(shard);
        lab.act(0, |node, ctx| node.bus.remove_node(ctx, peer));
    }
}
