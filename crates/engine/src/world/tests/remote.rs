//! Tests for the events and actions of a remote node.

use std::sync::Arc;

use super::harness::{LOCALHOST, Seen, WorldHarness};
use crate::codec::bus;
use crate::network::NodeNo;
use crate::world::remote::{RemoteAction, RemoteEvent, RemoteLink};
use crate::world::{ClientEvent, FaultError};
use sim_core::{Ids, Reply, Span, args};
use sim_node::{Epoch, MessageType, PacketPool};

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
    let RemoteEvent::Received(bytes) = event else { panic!("{event:?}") };
    bus::decode(bytes, &mut Ids::new()).unwrap().current_epoch.0
}

/// Connects node 0 to the remote node and returns the pending link.
fn dialled(harness: &mut WorldHarness) -> RemoteLink {
    harness.exec(0, "connect 17001");
    let (link, event) = harness.world.take_remote_event().unwrap();
    assert_eq!(event, RemoteEvent::Connecting((LOCALHOST, 17_001).into()));
    link
}

fn acts(harness: &mut WorldHarness, link: RemoteLink, action: RemoteAction) {
    harness.world.apply_remote_action(link, action);
    harness.run(Span::millis(5));
}

#[test]
fn inbound_connection_exchanges_packets_and_closes() {
    let mut harness = WorldHarness::with_real_server(1);
    let link = dialled(&mut harness);
    assert_eq!(harness.seen(0), [], "the connect should wait for the server");
    acts(&mut harness, link, RemoteAction::Accept);
    acts(&mut harness, link, RemoteAction::Send(packet(8)));
    harness.exec(0, "send 7");
    let (from, event) = harness.world.take_remote_event().unwrap();
    assert_eq!((from, epoch_of(&event)), (link, 7));
    acts(&mut harness, link, RemoteAction::Close);
    assert_eq!(harness.seen(0), [Seen::Up, Seen::Packet(8), Seen::Closed]);
    acts(&mut harness, link, RemoteAction::Send(packet(9)));
    assert_eq!(harness.seen(0).len(), 3, "a closed connection should deliver nothing");
}

#[test]
fn close_before_accept_refuses_connection() {
    let mut harness = WorldHarness::with_real_server(1);
    let link = dialled(&mut harness);
    acts(&mut harness, link, RemoteAction::Close);
    assert_eq!(harness.seen(0), [Seen::Refused]);
}

#[test]
fn outbound_connection_reports_close() {
    let mut harness = WorldHarness::with_real_server(1);
    let link = harness.world.next_remote_link();
    let [from, to] = [7_001, 17_000].map(|port| (LOCALHOST, port).into());
    harness.world.apply_remote_action(link, RemoteAction::Connect(from, to));
    // The server can send before the connection is established.
    acts(&mut harness, link, RemoteAction::Send(packet(5)));
    assert_eq!(harness.seen(0), [Seen::Accepted, Seen::Packet(5)]);
    harness.exec(0, "back 6");
    let (_, event) = harness.world.take_remote_event().unwrap();
    assert_eq!(epoch_of(&event), 6);
    harness.apply(|world| world.kill(NodeNo(0)));
    harness.run(Span::millis(5));
    assert_eq!(harness.world.take_remote_event(), Some((link, RemoteEvent::Closed)));
    // A refused connection is also reported as `Closed`.
    let link = harness.world.next_remote_link();
    acts(&mut harness, link, RemoteAction::Connect(from, to));
    assert_eq!(harness.world.take_remote_event(), Some((link, RemoteEvent::Closed)));
}

#[test]
fn remote_node_can_be_partitioned() {
    let mut harness = WorldHarness::with_real_server(1);
    let link = dialled(&mut harness);
    acts(&mut harness, link, RemoteAction::Accept);
    harness.world.cut(NodeNo(0), REAL);
    harness.world.cut(REAL, NodeNo(0));
    harness.exec(0, "send 7");
    acts(&mut harness, link, RemoteAction::Send(packet(8)));
    assert_eq!(harness.world.take_remote_event(), None);
    assert_eq!(harness.seen(0), [Seen::Up]);
    harness.world.heal();
    harness.run(Span::secs(2));
    assert_eq!(harness.world.take_remote_event().map(|(_, event)| epoch_of(&event)), Some(7));
    assert_eq!(harness.seen(0), [Seen::Up, Seen::Packet(8)]);
}

#[test]
fn remote_node_serves_clients_but_rejects_process_faults() {
    let mut harness = WorldHarness::with_real_server(1);
    let client = harness.world.client_connect(LOCALHOST, 7_001);
    harness.world.client_send(client, Arc::new(args(["PING"])));
    harness.run(Span::millis(5));
    let (link, _) = harness.world.take_remote_event().unwrap();
    acts(&mut harness, link, RemoteAction::Accept);
    let command = RemoteEvent::Received(b"*1\r\n$4\r\nPING\r\n".to_vec());
    assert_eq!(harness.world.take_remote_event(), Some((link, command)));
    acts(&mut harness, link, RemoteAction::Send(b"+PONG\r\n".to_vec()));
    assert_eq!(harness.world.take_client_event(client), Some(ClientEvent::Connected));
    let pong = ClientEvent::Reply(Reply::Status("PONG".to_owned()));
    assert_eq!(harness.world.take_client_event(client), Some(pong));
    assert_eq!(harness.world.start(REAL), Err(FaultError::Real));
    assert_eq!(harness.world.kill(REAL), Err(FaultError::Real));
}
