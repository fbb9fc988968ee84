//! Tests for the events and actions of a remote node.

use std::sync::Arc;

use super::puppet::{LOCALHOST, Seen, Stage};
use crate::codec::bus;
use crate::network::NodeNo;
use crate::world::remote::{RemoteAct, RemoteEvent, RemoteLink};
use crate::world::{ClientEvent, FaultError};
use sim_node::wire::packet::{Epoch, MessageType, PacketPool};
use sim_store::id::Ids;
use sim_store::resp::{Reply, args};
use sim_store::time::Span;

const REAL: NodeNo = NodeNo(1);

/// Encodes a PING with the given current epoch.
fn packet(epoch: u64) -> Vec<u8> {
    let mut ids = Ids::new();
    let sender = ids.intern("9f876cbd724438705f7a5ee8bfda9c4d7999aaba".parse().unwrap());
    let mut packet = PacketPool::default().take(MessageType::Ping, sender);
    packet.current_epoch = Epoch(epoch);
    bus::encode(&packet, &ids)
}

fn epoch_of(event: &RemoteEvent) -> u64 {
    let RemoteEvent::Said(bytes) = event else { panic!("{event:?}") };
    bus::decode(bytes, &mut Ids::new()).unwrap().current_epoch.0
}

/// Connects node 0 to the remote node and returns the pending link.
fn dialled(stage: &mut Stage) -> RemoteLink {
    stage.pull(0, "connect 17001");
    let (link, event) = stage.world.remote_news().unwrap();
    assert_eq!(event, RemoteEvent::Dialled((LOCALHOST, 17_001).into()));
    link
}

fn acts(stage: &mut Stage, link: RemoteLink, act: RemoteAct) {
    stage.world.remote_act(link, act);
    stage.run(Span::millis(5));
}

#[test]
fn a_server_that_was_dialled_accepts_hears_speaks_and_closes() {
    let mut stage = Stage::with_real_server(1);
    let link = dialled(&mut stage);
    assert_eq!(stage.seen(0), [], "the connect should wait for the server");
    acts(&mut stage, link, RemoteAct::Accept);
    acts(&mut stage, link, RemoteAct::Say(packet(8)));
    stage.pull(0, "send 7");
    let (from, said) = stage.world.remote_news().unwrap();
    assert_eq!((from, epoch_of(&said)), (link, 7));
    acts(&mut stage, link, RemoteAct::Close);
    assert_eq!(stage.seen(0), [Seen::Up, Seen::Packet(8), Seen::Closed]);
    acts(&mut stage, link, RemoteAct::Say(packet(9)));
    assert_eq!(stage.seen(0).len(), 3, "a closed connection should deliver nothing");
}

#[test]
fn a_server_that_is_down_refuses() {
    let mut stage = Stage::with_real_server(1);
    let link = dialled(&mut stage);
    acts(&mut stage, link, RemoteAct::Close);
    assert_eq!(stage.seen(0), [Seen::Refused]);
}

#[test]
fn a_server_connects_and_is_told_when_that_is_over() {
    let mut stage = Stage::with_real_server(1);
    let link = stage.world.next_remote_link();
    let [from, to] = [7_001, 17_000].map(|port| (LOCALHOST, port).into());
    stage.world.remote_act(link, RemoteAct::Connect(from, to));
    // The server can send before the connection is established.
    acts(&mut stage, link, RemoteAct::Say(packet(5)));
    assert_eq!(stage.seen(0), [Seen::Accepted, Seen::Packet(5)]);
    stage.pull(0, "back 6");
    let (_, said) = stage.world.remote_news().unwrap();
    assert_eq!(epoch_of(&said), 6);
    stage.order(|world| world.kill(NodeNo(0)));
    stage.run(Span::millis(5));
    assert_eq!(stage.world.remote_news(), Some((link, RemoteEvent::Closed)));
    // A refused connect is also reported as a close.
    let link = stage.world.next_remote_link();
    acts(&mut stage, link, RemoteAct::Connect(from, to));
    assert_eq!(stage.world.remote_news(), Some((link, RemoteEvent::Closed)));
}

#[test]
fn a_server_is_cut_off_like_any_node() {
    let mut stage = Stage::with_real_server(1);
    let link = dialled(&mut stage);
    acts(&mut stage, link, RemoteAct::Accept);
    stage.world.cut(NodeNo(0), REAL);
    stage.world.cut(REAL, NodeNo(0));
    stage.pull(0, "send 7");
    acts(&mut stage, link, RemoteAct::Say(packet(8)));
    assert_eq!(stage.world.remote_news(), None);
    assert_eq!(stage.seen(0), [Seen::Up]);
    stage.world.heal();
    stage.run(Span::secs(2));
    assert_eq!(stage.world.remote_news().map(|(_, said)| epoch_of(&said)), Some(7));
    assert_eq!(stage.seen(0), [Seen::Up, Seen::Packet(8)]);
}

#[test]
fn a_server_answers_commands_and_is_started_by_no_step() {
    let mut stage = Stage::with_real_server(1);
    let client = stage.world.client_connect(LOCALHOST, 7_001);
    stage.world.client_send(client, Arc::new(args(["PING"])));
    stage.run(Span::millis(5));
    let (link, _) = stage.world.remote_news().unwrap();
    acts(&mut stage, link, RemoteAct::Accept);
    let command = RemoteEvent::Said(b"*1\r\n$4\r\nPING\r\n".to_vec());
    assert_eq!(stage.world.remote_news(), Some((link, command)));
    acts(&mut stage, link, RemoteAct::Say(b"+PONG\r\n".to_vec()));
    assert_eq!(stage.world.client_take(client), Some(ClientEvent::Connected));
    let pong = ClientEvent::Reply(Reply::Status("PONG".to_owned()));
    assert_eq!(stage.world.client_take(client), Some(pong));
    assert_eq!(stage.world.start(REAL), Err(FaultError::Real));
    assert_eq!(stage.world.kill(REAL), Err(FaultError::Real));
}
