//! Tests for slot claims and UPDATE messages (§5.6, §5.8, §5.10).

use super::*;
use crate::effect::Exit;
use crate::lab::{Lab, id, share, slot};
use crate::wire::flags::Flags;
use crate::wire::packet::MessageType;
use sim_core::Defect;

fn claim(
    lab: &mut Lab,
    by: usize,
    epoch: u64,
    slots: impl IntoIterator<Item = u16>,
) -> Box<Packet> {
    let mut ping = lab.message(by, MessageType::Ping);
    ping.config_epoch = Epoch(epoch);
    ping.slots = Arc::new(slots.into_iter().map(slot).collect());
    ping
}

fn owner(lab: &mut Lab, at: usize, number: u16) -> Option<usize> {
    let owner = lab.node(at).bus.slots.owner(slot(number))?;
    (0..9).find(|&node| lab.find(at, node) == Some(owner))
}

#[test]
fn valkey_9_gives_granted_slots_to_an_older_claim() {
    for (version, target, winner) in
        [("valkey-8.1", 1, 0), ("valkey-9.1", 2, 1), ("valkey-9.2", 1, 1), ("valkey-9.2", 2, 0)]
    {
        let mut lab = Lab::formed(3, 0, 3_000);
        lab.set_version(sim_core::Version::named(version).unwrap());
        lab.run(300);
        let target = lab.peer(0, target);
        let bus = &mut lab.node(0).bus;
        bus.table.peer_mut(bus.myself).config_epoch = Epoch(9);
        bus.set_granted_slots(vec![(bus.table.node(target), [slot(1)].into_iter().collect())]);
        let ping = claim(&mut lab, 1, 2, [1, 2]);
        lab.deliver(0, 1, &ping);
        assert_eq!([owner(&mut lab, 0, 1), owner(&mut lab, 0, 2)], [Some(winner), Some(0)]);
    }
}

#[test]
fn claim_needs_strictly_higher_epoch_5_8_3() {
    let mut lab = Lab::formed(3, 0, 3_000);
    lab.run(300);
    lab.clear_records();
    let third = lab.peer(0, 2);
    lab.node(0).bus.table.peer_mut(third).config_epoch = Epoch(7);
    let ping = claim(&mut lab, 1, 7, [1, 2, 12_000]);
    lab.deliver(0, 1, &ping);
    assert_eq!(owner(&mut lab, 0, 1), Some(1));
    assert_eq!(owner(&mut lab, 0, 12_000), Some(2), "an equal epoch does not win");
    assert!(lab.saves.contains(&(0, true)));
}

#[test]
fn stale_and_replica_claims_are_ignored_5_8_3() {
    for (by, epoch, defect) in
        [(1, 0, Defect::ClaimsIgnoreEpochs), (4, 9, Defect::ReplicasClaimSlots)]
    {
        for inject in [false, true] {
            let mut lab = Lab::formed(3, 3, 3_000);
            lab.run(300);
            lab.inject_defects(inject.then_some(defect));
            let ping = claim(&mut lab, by, epoch, [12_000]);
            lab.deliver(0, by, &ping);
            let expected = if inject { by } else { 2 };
            assert_eq!(owner(&mut lab, 0, 12_000), Some(expected), "{defect:?}");
        }
    }
}

#[test]
fn any_claim_takes_unassigned_slot_5_8_3() {
    let mut lab = Lab::formed(3, 0, 3_000);
    lab.run(300);
    lab.node(0).bus.del_slot(slot(12_000));
    let ping = claim(&mut lab, 1, 0, [12_000]);
    lab.deliver(0, 1, &ping);
    assert_eq!(owner(&mut lab, 0, 12_000), Some(1));
}

#[test]
fn unclaimed_slot_keeps_its_owner_5_8_3() {
    let mut lab = Lab::formed(3, 0, 3_000);
    lab.run(300);
    let ping = claim(&mut lab, 1, 9, [6_000]);
    lab.deliver(0, 1, &ping);
    assert_eq!(owner(&mut lab, 0, 6_001), Some(1));
}

#[test]
fn importing_slot_is_never_rebound_5_8_3() {
    let mut lab = Lab::formed(3, 0, 3_000);
    lab.run(300);
    let from = lab.peer(0, 2);
    lab.node(0).bus.slots.importing.insert(slot(12_000), from);
    let ping = claim(&mut lab, 1, 9, [12_000, 12_001]);
    lab.deliver(0, 1, &ping);
    assert_eq!(owner(&mut lab, 0, 12_000), Some(2));
    assert_eq!(owner(&mut lab, 0, 12_001), Some(1));
}

#[test]
fn a_master_that_loses_its_last_slot_follows_the_winner_5_8_5() {
    let mut lab = Lab::formed(3, 0, 3_000);
    lab.run(300);
    let winner = lab.peer(0, 1);
    let mut ping = claim(&mut lab, 1, 9, []);
    ping.slots = share(0, 3);
    lab.deliver(0, 1, &ping);
    assert_eq!(lab.node(0).bus.my_master(), Some(winner));
    assert!(lab.node(0).bus.table.flags(winner).any(Flags::MIGRATE_TO));
    let text =
        format!("Configuration change detected. Reconfiguring myself as a replica of {}", id(1));
    assert!(lab.logged(0, &text));
}

#[test]
fn defect_keeps_old_master_from_demoting_5_8_5() {
    let mut lab = Lab::formed(3, 0, 3_000);
    lab.run(300);
    lab.inject_defects([Defect::OldMastersStayMasters]);
    let mut ping = claim(&mut lab, 1, 9, []);
    ping.slots = share(0, 3);
    lab.deliver(0, 1, &ping);
    let me = lab.node(0).bus.myself;
    assert_eq!(lab.node(0).bus.table.peer(me).slot_count, 0);
    assert!(lab.node(0).bus.is_master());
}

#[test]
fn replica_follows_new_owner_of_last_slot_5_8_5() {
    let mut lab = Lab::formed(2, 2, 3_000);
    lab.run(300);
    let (old, winner) = (lab.peer(2, 0), lab.peer(2, 1));
    let mut ping = claim(&mut lab, 1, 9, []);
    ping.slots = share(0, 2);
    lab.deliver(2, 1, &ping);
    assert_eq!(lab.node(2).bus.my_master(), Some(winner));
    assert!(lab.node(2).bus.table.replicas(old).is_empty());
}

#[test]
fn migration_disabled_follows_only_exact_successor_5_8_5() {
    for (extra, follows) in [(None, true), (Some(16_000), false)] {
        let mut lab = Lab::formed(3, 0, 3_000);
        lab.run(300);
        lab.node(0).config.allow_replica_migration = false;
        let mut ping = claim(&mut lab, 1, 9, []);
        ping.slots = Arc::new(share(0, 3).iter().chain(extra.map(slot)).collect());
        lab.deliver(0, 1, &ping);
        assert_eq!(!lab.node(0).bus.is_master(), follows);
    }
}

#[test]
fn a_master_that_keeps_slots_stays_a_master_5_8_5() {
    let mut lab = Lab::formed(3, 0, 3_000);
    lab.run(300);
    let ping = claim(&mut lab, 1, 9, 0..5_000);
    lab.deliver(0, 1, &ping);
    assert!(lab.node(0).bus.is_master());
}

#[test]
fn update_about_myself_is_discarded_5_8_1() {
    let mut lab = Lab::formed(3, 0, 3_000);
    lab.run(300);
    let mut update = lab.message(1, MessageType::Update);
    let node = lab.ids.intern(id(0));
    let slots = Arc::default();
    update.body = Body::Update { node, config_epoch: Epoch(9), slots };
    lab.deliver(0, 1, &update);
    assert!(lab.logged(0, "Discarding UPDATE message about myself."));
}

#[test]
fn replica_with_unknown_master_crashes_on_claim_5_8_3() {
    let mut lab = Lab::formed(2, 1, 3_000);
    lab.run(300);
    let (me, master) = (lab.peer(2, 2), lab.peer(2, 0));
    let bus = &mut lab.node(2).bus;
    bus.remove_replica(master, me);
    bus.table.peer_mut(me).set_replica_of(None);
    bus.del_slot(slot(101));
    for (claimed, exits) in [(100, vec![]), (101, vec![(2, Exit::Crash)])] {
        let ping = claim(&mut lab, 1, 9, [claimed]);
        lab.deliver(2, 1, &ping);
        assert_eq!(lab.exits, exits, "{claimed}");
    }
    assert!(lab.logged(2, "Accessing address: 0x848"));
}

#[test]
fn update_needs_higher_epoch_5_10() {
    for (epoch, counts) in [(2, false), (3, true)] {
        let mut lab = Lab::formed(2, 1, 3_000);
        lab.run(300);
        let mut update = lab.message(1, MessageType::Update);
        let node = lab.ids.intern(id(1));
        let slots = Arc::new([slot(5)].into_iter().collect());
        update.body = Body::Update { node, config_epoch: Epoch(epoch), slots };
        lab.deliver(0, 1, &update);
        let expected = if counts { 1 } else { 0 };
        assert_eq!(owner(&mut lab, 0, 5), Some(expected));
    }
}

#[test]
fn an_update_makes_a_replica_a_master_5_10() {
    let mut lab = Lab::formed(2, 1, 3_000);
    lab.run(300);
    let promoted = lab.peer(1, 2);
    let mut update = lab.message(0, MessageType::Update);
    let node = lab.ids.intern(id(2));
    update.body = Body::Update { node, config_epoch: Epoch(9), slots: share(0, 2) };
    lab.deliver(1, 0, &update);
    assert!(lab.node(1).bus.table.flags(promoted).is_master());
    assert_eq!(owner(&mut lab, 1, 5), Some(2));
}

#[test]
fn update_with_unknown_node_is_ignored_5_10() {
    let mut lab = Lab::formed(3, 0, 3_000);
    lab.run(300);
    let stranger = lab.ids.intern(id(77));
    for (from, about) in [(id(77), id(1)), (id(2), id(77))] {
        let mut update = lab.message(1, MessageType::Update);
        update.sender = lab.ids.intern(from);
        let node = lab.ids.intern(about);
        update.body = Body::Update { node, config_epoch: Epoch(9), slots: share(0, 3) };
        lab.deliver(0, 1, &update);
    }
    assert_eq!(lab.node(0).bus.table.find(stranger), None);
    assert!(lab.node(0).bus.is_master());
}

#[test]
fn old_claims_are_answered_with_one_update_5_6_7() {
    let mut lab = Lab::formed(3, 0, 3_000);
    lab.run(300);
    lab.clear_records();
    let ping = claim(&mut lab, 1, 2, [6_000, 11_000, 16_000, 100]);
    let third = lab.peer(0, 2);
    lab.node(0).bus.table.peer_mut(third).config_epoch = Epoch(8);
    lab.deliver(0, 1, &ping);
    assert_eq!(lab.count(0, 1, MessageType::Update), 1);
    let text = format!(
        "Node {} has old slots configuration, sending an UPDATE message about {}",
        id(1),
        id(2)
    );
    assert!(lab.logged(0, &text));
    let update = lab.sent.iter().find(|sent| sent.packet.kind == MessageType::Update);
    let Body::Update { config_epoch, slots, .. } = &update.unwrap().packet.body else {
        panic!("expected an UPDATE body")
    };
    assert_eq!((*config_epoch, slots.len()), (Epoch(8), share(2, 3).len()));
}

#[test]
fn stale_replica_claim_only_triggers_update_5_6_5_5_6_7() {
    let mut lab = Lab::formed(3, 3, 3_000);
    lab.run(300);
    lab.clear_records();
    let third = lab.peer(0, 2);
    lab.node(0).bus.table.peer_mut(third).config_epoch = Epoch(8);
    let ping = claim(&mut lab, 4, 7, [6_000, 11_000]);
    lab.deliver(0, 4, &ping);
    assert_eq!(owner(&mut lab, 0, 11_000), Some(2), "a replica's claim should be ignored (§5.6.6)");
    assert_eq!(lab.count(0, 4, MessageType::Update), 1);
    let ping = claim(&mut lab, 4, 7, share(1, 3).iter().map(Slot::number));
    lab.deliver(0, 4, &ping);
    assert_eq!(
        lab.count(0, 4, MessageType::Update),
        1,
        "a claim that matches the master's slots needs no UPDATE"
    );
}

#[test]
fn only_masters_collide_on_epoch_5_6_8() {
    for (sender, collides) in [(1, true), (4, false)] {
        let mut lab = Lab::formed(3, 3, 3_000);
        lab.run(300);
        let me = lab.node(0).bus.myself;
        let peer = lab.peer(0, sender);
        lab.node(0).bus.table.peer_mut(me).config_epoch = Epoch(2);
        lab.node(0).bus.table.peer_mut(peer).config_epoch = Epoch(2);
        let mut ping = lab.message(sender, MessageType::Ping);
        ping.config_epoch = Epoch(2);
        lab.deliver(0, sender, &ping);
        let own_epoch = lab.node(0).bus.table.peer(me).config_epoch;
        assert_eq!(own_epoch, if collides { Epoch(4) } else { Epoch(2) });
    }
}

#[test]
fn stale_epoch_does_not_collide_5_11() {
    let mut lab = Lab::formed(2, 0, 3_000);
    lab.run(300);
    let (me, peer) = (lab.node(0).bus.myself, lab.peer(0, 1));
    lab.node(0).bus.table.peer_mut(me).config_epoch = Epoch(2);
    lab.node(0).bus.table.peer_mut(peer).config_epoch = Epoch(5);
    lab.clear_records();
    let mut ping = lab.message(1, MessageType::Ping);
    ping.config_epoch = Epoch(2);
    lab.deliver(0, 1, &ping);
    assert_eq!(lab.node(0).bus.table.peer(me).config_epoch, Epoch(2));
    assert!(lab.saves.iter().all(|(node, _)| *node != 0));
}

#[test]
fn replica_follows_only_when_its_master_is_emptied_5_8_2() {
    let mut lab = Lab::formed(2, 2, 3_000);
    lab.run(300);
    let winner = lab.peer(2, 1);
    // The replica only switches once its own master has lost every slot.
    let ping = claim(&mut lab, 1, 9, (0..8_191).chain(8_192..16_384));
    lab.deliver(2, 1, &ping);
    assert_ne!(lab.node(2).bus.my_master(), Some(winner), "one slot is left");
    let ping = claim(&mut lab, 1, 9, 0..16_384);
    lab.deliver(2, 1, &ping);
    assert_eq!(lab.node(2).bus.my_master(), Some(winner));
}

#[test]
fn keys_of_lost_slots_are_deleted_5_8_6() {
    let mut lab = Lab::formed(3, 0, 3_000);
    lab.run(300);
    for key in ["{06S}a", "{06S}b", "{foo}c"] {
        lab.node(0).keys.insert_string(key.as_bytes(), b"");
    }
    let ping = claim(&mut lab, 1, 9, [0]);
    lab.deliver(0, 1, &ping);
    assert_eq!(lab.node(0).keys.count_in_slot(slot(0)), 0);
    assert_eq!(lab.node(0).keys.len(), 1, "other keys stay");
}
