//! Tests that causal chains stay intact when messages are buffered.

use std::cell::RefCell;
use std::rc::Rc;

use crate::network::{NodeNo, Site};
use crate::world::observe::{Observer, Record, Wants, What};
use crate::world::tests::puppet::{LOCALHOST, Seen, Stage, words};
use crate::world::traps::Trap;
use sim_node::wire::packet::MessageType;
use sim_store::id::Ids;
use sim_store::text::log::Level;
use sim_store::time::{EventId, Span};

/// The event, cause and description of each record.
type Notes = Rc<RefCell<Vec<(EventId, EventId, String)>>>;

struct Scribe(Notes);

impl Observer for Scribe {
    fn wants(&self) -> Wants {
        Wants::everything(Level::Debug)
    }

    fn record(&mut self, record: &Record<'_>, _: &Ids) {
        let what = match record.what {
            What::Sent { packet, .. } => format!("sent {}", packet.current_epoch.0),
            What::Delivered { packet, .. } => format!("delivered {}", packet.current_epoch.0),
            What::ClientDials { .. } => "dials".to_owned(),
            What::ClientSends { args, .. } => format!("asks {}", text(args)),
            What::Command { args, .. } => format!("reads {}", text(args)),
            What::Reply { .. } => "answers".to_owned(),
            What::ClientHears { event, .. } => format!("hears {event:?}"),
            What::Connecting { .. } => "connecting".to_owned(),
            What::LinkUp { .. } => "link up".to_owned(),
            _ => return,
        };
        self.0.borrow_mut().push((record.event, record.cause, what));
    }
}

fn text(args: &[Vec<u8>]) -> String {
    String::from_utf8_lossy(&args.join(&b' ')).into_owned()
}

fn watched(nodes: u16) -> (Stage, Notes) {
    let (mut stage, notes) = (Stage::new(nodes), Notes::default());
    stage.world.observe(Box::new(Scribe(Rc::clone(&notes))));
    (stage, notes)
}

/// Returns the causal chain of the last record with the given text, newest first. It ends at an
/// external action or at the first observed event.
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
fn a_packet_that_a_kernel_held_knows_who_sent_it() {
    let (mut stage, notes) = watched(2);
    stage.link(0, 1);
    stage.world.cut(NodeNo(0), NodeNo(1));
    stage.pull(0, "send 1");
    stage.run(Span::secs(3));
    assert_eq!(stage.seen(1), [Seen::Accepted]);
    stage.world.heal();
    stage.run(Span::secs(10));
    assert_eq!(stage.seen(1), [Seen::Accepted, Seen::Packet(1)]);
    assert_eq!(chain(&notes, "delivered 1")[..3], ["delivered 1", "reads send 1", "asks send 1"]);
}

#[test]
fn so_does_one_that_ran_into_a_trap_and_what_waited_behind_it() {
    let (mut stage, notes) = watched(2);
    stage.link(0, 1);
    stage.order(|world| {
        world.set_trap((NodeNo(0), NodeNo(1), MessageType::Ping.into()), Trap::Hold)
    });
    stage.pull(0, "send 1");
    stage.pull(0, "send 2");
    stage.world.release(NodeNo(0), NodeNo(1));
    stage.run(Span::secs(1));
    for packet in 1..=2 {
        let [delivered, reads, asks] =
            ["delivered", "reads send", "asks send"].map(|word| format!("{word} {packet}"));
        assert_eq!(chain(&notes, &delivered)[..3], [delivered, reads, asks]);
    }
}

#[test]
fn what_is_sent_before_a_link_is_there_is_no_work_of_the_handshake() {
    let (mut stage, notes) = watched(2);
    stage.tell(0, "connect 17001");
    stage.tell(0, "send 1");
    stage.run(Span::secs(1));
    assert_eq!(chain(&notes, "delivered 1")[..2], ["delivered 1", "reads send 1"]);
    assert_eq!(
        chain(&notes, "link up")[..3],
        ["link up", "reads connect 17001", "asks connect 17001"]
    );
}

#[test]
fn what_a_client_does_because_of_a_reply_has_that_as_its_cause() {
    let (mut stage, notes) = watched(2);
    let client = stage.world.client_connect(LOCALHOST, 7000);
    stage.run(Span::millis(5));
    assert!(stage.world.client_take(client).is_some());
    stage.world.client_send(client, words("ping"));
    stage.world.run_until_client_event(stage.world.now() + Span::secs(1)).unwrap();
    assert!(stage.world.client_take(client).is_some());
    let heard = stage.world.reason();
    stage.run(Span::secs(1));
    assert_eq!(stage.world.reason(), EventId::OUTSIDE, "the reason should reset when time advances");
    stage.world.react_to(heard);
    let next = stage.world.client_connect(LOCALHOST, 7001);
    stage.world.client_send(next, words("ping 2"));
    stage.run(Span::secs(1));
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
fn what_nobody_asked_for_comes_from_outside() {
    let (mut stage, notes) = watched(1);
    stage.world.cut(Site::Clients, NodeNo(0));
    stage.world.client_connect(LOCALHOST, 7000);
    assert_eq!(chain(&notes, "dials"), ["dials"]);
}
