//! Tests that causal chains stay intact when messages are buffered.

use std::cell::RefCell;
use std::rc::Rc;

use crate::network::{NodeNo, Site};
use crate::world::interception::Interception;
use crate::world::observe::{Observer, RecordPayload, Subscription, WorldRecord};
use crate::world::tests::harness::{LOCALHOST, Seen, WorldHarness, words};
use sim_core::text::Level;
use sim_core::{EventId, Ids, Span};
use sim_node::MessageType;

/// The event, cause and description of each record.
type Notes = Rc<RefCell<Vec<(EventId, EventId, String)>>>;

struct CauseRecorder(Notes);

impl Observer for CauseRecorder {
    fn subscription(&self) -> Subscription {
        Subscription::all(Level::Debug)
    }

    fn record(&mut self, record: &WorldRecord<'_>, _: &Ids) {
        let what = match record.payload {
            RecordPayload::Sent { packet, .. } => format!("sent {}", packet.current_epoch.0),
            RecordPayload::Delivered { packet, .. } => {
                format!("delivered {}", packet.current_epoch.0)
            }
            RecordPayload::ClientConnecting { .. } => "dials".to_owned(),
            RecordPayload::ClientCommand { args, .. } => format!("asks {}", text(args)),
            RecordPayload::Command { args, .. } => format!("reads {}", text(args)),
            RecordPayload::Reply { .. } => "answers".to_owned(),
            RecordPayload::ClientEvent { event, .. } => format!("hears {event:?}"),
            RecordPayload::Connecting { .. } => "connecting".to_owned(),
            RecordPayload::LinkUp { .. } => "link up".to_owned(),
            _ => return,
        };
        self.0.borrow_mut().push((record.event, record.cause, what));
    }
}

fn text(args: &[Vec<u8>]) -> String {
    String::from_utf8_lossy(&args.join(&b' ')).into_owned()
}

fn watched(nodes: u16) -> (WorldHarness, Notes) {
    let (mut harness, notes) = (WorldHarness::new(nodes), Notes::default());
    harness.world.observe(Box::new(CauseRecorder(Rc::clone(&notes))));
    (harness, notes)
}

/// Returns the causal chain of the last record with the given text, newest first. The chain ends at
/// an external action or at the first observed event.
fn chain(notes: &Notes, last: &str) -> Vec<String> {
    let notes = notes.borrow();
    let begun = notes.first().expect("there should be at least one record").0;
    let mut found = notes.iter().rev().find(|(_, _, what)| what == last);
    let mut chain = Vec::new();
    while let Some((_, cause, what)) = found {
        chain.push(what.clone());
        found = notes.iter().find(|(event, _, _)| event == cause);
        assert!(found.is_some() || *cause < begun, "missing cause in {chain:?}");
    }
    chain
}

#[test]
fn buffered_packet_keeps_its_cause() {
    let (mut harness, notes) = watched(2);
    harness.link(0, 1);
    harness.world.cut(NodeNo(0), NodeNo(1));
    harness.exec(0, "send 1");
    harness.run(Span::secs(3));
    assert_eq!(harness.seen(1), [Seen::Accepted]);
    harness.world.heal();
    harness.run(Span::secs(10));
    assert_eq!(harness.seen(1), [Seen::Accepted, Seen::Packet(1)]);
    assert_eq!(chain(&notes, "delivered 1")[..3], ["delivered 1", "reads send 1", "asks send 1"]);
}

#[test]
fn intercepted_packets_keep_their_causes() {
    let (mut harness, notes) = watched(2);
    harness.link(0, 1);
    harness.apply(|world| {
        world.intercept((NodeNo(0), NodeNo(1), MessageType::Ping.into()), Interception::Hold)
    });
    harness.exec(0, "send 1");
    harness.exec(0, "send 2");
    harness.world.release(NodeNo(0), NodeNo(1));
    harness.run(Span::secs(1));
    for packet in 1..=2 {
        let [delivered, reads, asks] =
            ["delivered", "reads send", "asks send"].map(|word| format!("{word} {packet}"));
        assert_eq!(chain(&notes, &delivered)[..3], [delivered, reads, asks]);
    }
}

#[test]
fn packet_sent_during_handshake_keeps_its_cause() {
    let (mut harness, notes) = watched(2);
    harness.send(0, "connect 17001");
    harness.send(0, "send 1");
    harness.run(Span::secs(1));
    assert_eq!(chain(&notes, "delivered 1")[..2], ["delivered 1", "reads send 1"]);
    assert_eq!(
        chain(&notes, "link up")[..3],
        ["link up", "reads connect 17001", "asks connect 17001"]
    );
}

#[test]
fn reply_is_cause_of_next_client_action() {
    let (mut harness, notes) = watched(2);
    let client = harness.world.client_connect(LOCALHOST, 7000);
    harness.run(Span::millis(5));
    assert!(harness.world.take_client_event(client).is_some());
    harness.world.client_send(client, words("ping"));
    assert!(harness.next_event(client, harness.world.now() + Span::secs(1)).is_some());
    let reply_event = harness.world.current_cause();
    harness.run(Span::secs(1));
    assert_eq!(
        harness.world.current_cause(),
        EventId::EXTERNAL,
        "the reason should reset when time advances"
    );
    harness.world.set_cause(reply_event);
    let next = harness.world.client_connect(LOCALHOST, 7001);
    harness.world.client_send(next, words("ping 2"));
    harness.run(Span::secs(1));
    assert_eq!(
        chain(&notes, "reads ping 2"),
        [
            "reads ping 2",
            "asks ping 2",
            "hears Reply(Status(\"OK\"))",
            "reads ping",
            "asks ping",
            "hears Connected",
            "dials"
        ]
    );
}

#[test]
fn unprompted_client_action_has_no_cause() {
    let (mut harness, notes) = watched(1);
    harness.world.cut(Site::Clients, NodeNo(0));
    harness.world.client_connect(LOCALHOST, 7000);
    assert_eq!(chain(&notes, "dials"), ["dials"]);
}
