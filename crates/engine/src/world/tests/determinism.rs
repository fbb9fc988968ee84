//! Tests for determinism and the event budget.

use std::cell::RefCell;
use std::rc::Rc;

use crate::network::NodeNo;
use crate::world::observe::{Observer, RecordPayload, Subscription, WorldRecord};
use crate::world::queue::EventId;
use crate::world::tests::harness::{WorldHarness, setup};
use sim_core::text::Level;
use sim_core::{Ids, Seed, Span};

/// An event and its cause, plus a label for packet sends and deliveries.
type Note = (EventId, EventId, Option<&'static str>);

struct Notes(Rc<RefCell<Vec<Note>>>);

impl Observer for Notes {
    fn subscription(&self) -> Subscription {
        Subscription::all(Level::Debug)
    }

    fn record(&mut self, record: &WorldRecord<'_>, _: &Ids) {
        let what = match record.payload {
            RecordPayload::Sent { .. } => Some("sent"),
            RecordPayload::Delivered { .. } => Some("delivered"),
            _ => None,
        };
        self.0.borrow_mut().push((record.event, record.cause, what));
    }
}

fn play(seed: u64, watched: bool) -> (u64, Vec<Note>) {
    let notes = Rc::default();
    let mut harness = WorldHarness::with(crate::world::Setup { seed: Seed(seed), ..setup(3) });
    if watched {
        harness.world.observe(Box::new(Notes(Rc::clone(&notes))));
    }
    harness.link(0, 1);
    harness.link(2, 1);
    harness.exec(0, "send 1");
    harness.world.partition(&[vec![NodeNo(0)]]);
    harness.exec(0, "send 2");
    harness.apply(|world| world.pause(NodeNo(2)));
    harness.run(Span::millis(700));
    harness.world.heal();
    harness.apply(|world| world.kill(NodeNo(1)));
    harness.run(Span::secs(1));
    let fingerprint = harness.world.fingerprint();
    drop(harness);
    (fingerprint, Rc::try_unwrap(notes).expect("the world has been dropped").into_inner())
}

#[test]
fn same_seed_gives_same_run_with_or_without_observers() {
    let (fingerprint, notes) = play(1, true);
    assert!(notes.len() > 20);
    assert_eq!(play(1, true), (fingerprint, notes));
    assert_eq!(play(1, false).0, fingerprint);
    assert_ne!(play(2, false).0, fingerprint);
}

#[test]
fn delivery_is_caused_by_send() {
    let (_, notes) = play(1, true);
    let sent =
        notes.iter().find(|note| note.2 == Some("sent")).expect("a packet should have been sent");
    let delivered = notes
        .iter()
        .find(|note| note.2 == Some("delivered"))
        .expect("a packet should have been delivered");
    assert_eq!(delivered.1, sent.0);
    assert!(sent.1.0 > 0, "the send should be caused by a client command");
}

#[test]
fn run_stops_when_budget_is_exhausted() {
    let setup = crate::world::Setup { event_budget: 1_000, ..setup(1) };
    let mut harness = WorldHarness::with(setup);
    let end = harness.world.now() + Span::secs(1_000);
    let spent = harness.world.run_until(end).unwrap_err();
    assert_eq!(spent.to_string(), "the run exceeded its budget of 1000 events");
    assert!(harness.world.now() < end);
}
