//! Stream commands in a cluster.

use crate::effect::{Input, LinkId};
use crate::lab::{Lab, slot};
use sim_core::{Reply, args};

const READER: LinkId = LinkId(2_000_001);

fn send(lab: &mut Lab, node: usize, words: &str) {
    lab.input(node, Input::Command(READER, args(words.split(' ')).into()));
}

fn replies(lab: &Lab) -> Vec<Reply> {
    let own = lab.replies.iter().filter(|(_, to, _)| *to == READER);
    own.filter_map(|(.., reply)| reply.clone()).collect()
}

/// Returns three masters and one replica, with a client blocked in XREAD on the replica.
fn waiting_at_replica() -> Lab {
    let mut lab = Lab::formed(3, 1, 5_000);
    lab.run(3_000);
    send(&mut lab, 3, "READONLY");
    send(&mut lab, 3, "XREAD BLOCK 0 STREAMS {b} 0");
    lab.replies.clear();
    lab
}

#[test]
fn blocked_xread_on_replica_sees_master_write_11_13() {
    let mut lab = waiting_at_replica();
    lab.run(2_000);
    assert_eq!(replies(&lab), [], "the client stays blocked on the replica");
    let added = lab.ask(0, "XADD {b} * foo bar");
    let item = Reply::Array(vec![
        added.clone(),
        Reply::Array(vec![Reply::bulk("foo"), Reply::bulk("bar")]),
    ]);
    let of_key = Reply::Array(vec![Reply::bulk("{b}"), Reply::Array(vec![item])]);
    let Reply::Bulk(text) = added else { panic!("expected an ID") };
    assert_eq!(text, format!("{}-0", lab.now.millis().0).as_bytes());
    lab.replies.retain(|(node, ..)| *node == 3);
    assert_eq!(replies(&lab), [Reply::Array(vec![of_key])]);
    let keys = lab.node(0).keys.clone();
    assert_eq!(keys, lab.node(3).keys, "the replica uses the ID that the master generated");
}

#[test]
fn blocked_xread_on_replica_is_redirected_when_slot_moves_11_13() {
    let mut lab = waiting_at_replica();
    let owner = lab.peer(3, 1);
    lab.act(3, |node, _| {
        node.bus.del_slot(slot(3_300));
        node.bus.add_slot(slot(3_300), owner);
    });
    lab.run(1_100);
    assert_eq!(replies(&lab), [Reply::Error("MOVED 3300 10.0.0.2:7000".to_owned())]);
}

#[test]
fn generated_ids_never_go_backwards() {
    let mut lab = Lab::formed(3, 1, 5_000);
    lab.run(3_000);
    let ahead = lab.now.millis().0 + 10_000;
    lab.ask(0, &format!("XADD {{b}} {ahead}-5 f v"));
    assert_eq!(lab.ask(0, "XADD {b} * f v"), Reply::bulk(format!("{ahead}-6")));
    lab.run(10_500);
    let now = lab.now.millis().0;
    assert_eq!(lab.ask(0, "XADD {b} * f v"), Reply::bulk(format!("{now}-0")));
}
