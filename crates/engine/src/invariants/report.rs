//! What a judge has found.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::invariants::{Invariant, InvariantKind, violation_id, violation_message};
use crate::network::NodeNo;
use crate::world::observe::Record;
use sim_store::time::{EventId, Span, Time};

/// An invariant that was broken.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    /// Which.
    pub invariant: Invariant,
    /// When.
    pub at: Time,
    /// The event during which it happened; [`EventId::OUTSIDE`] if it is something that has not happened.
    pub event: EventId,
    /// A message that describes the violation. The wording may change; match on [`Violation::id`].
    pub way: &'static str,
    /// The nodes that it is about.
    pub nodes: Vec<NodeNo>,
}

impl Violation {
    /// Returns the stable ID of this kind of violation, such as `voted-twice`.
    #[must_use]
    pub fn id(&self) -> &'static str {
        violation_id(self.way)
    }
}

/// What became of the writes that clients were told are done. Redis promises little of them, so what is lost
/// is counted and no breach by itself.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WritesDone {
    /// How many there were.
    pub acknowledged: u64,
    /// How many of them are lost, by the word for what has taken them.
    pub lost: BTreeMap<String, u64>,
}

impl WritesDone {
    /// There were others, too.
    pub fn add(&mut self, other: &WritesDone) {
        self.acknowledged += other.acknowledged;
        for (cause, lost) in &other.lost {
            *self.lost.entry(cause.clone()).or_default() += lost;
        }
    }
}

/// What a judge has found.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Report {
    /// The first breach of each invariant in each way.
    violations: Vec<Violation>,
    /// How often each invariant had something to be held against.
    checked: [u64; Invariant::ALL.len()],
    /// The writes of all clients, when the cluster had settled.
    pub(crate) writes: WritesDone,
    /// The longest time in which two masters served the same slots.
    pub(crate) served_twice: Span,
}

impl Report {
    /// An invariant had something to be held against.
    pub(crate) fn checked(&mut self, invariant: Invariant) {
        self.checked[invariant as usize] += 1;
    }

    /// An invariant was broken by what this record tells.
    pub(crate) fn add_violation(
        &mut self,
        invariant: Invariant,
        id: &'static str,
        record: &Record<'_>,
        nodes: Vec<NodeNo>,
    ) {
        self.add(invariant, id, record.at, record.event, nodes);
    }

    /// What had to come has not come by this time.
    pub(crate) fn add_missed_deadline(
        &mut self,
        invariant: Invariant,
        id: &'static str,
        at: Time,
        nodes: Vec<NodeNo>,
    ) {
        self.add(invariant, id, at, EventId::OUTSIDE, nodes);
    }

    fn add(
        &mut self,
        invariant: Invariant,
        id: &'static str,
        at: Time,
        event: EventId,
        nodes: Vec<NodeNo>,
    ) {
        debug_assert!(violation_message(id).is_some(), "violation `{id}` has no message");
        let way = violation_message(id).unwrap_or(id);
        let is_known = |other: &Violation| (other.invariant, other.way) == (invariant, way);
        if !self.violations.iter().any(is_known) {
            self.violations.push(Violation { invariant, at, event, way, nodes });
        }
    }

    /// The first breach of each invariant in each way, in the order in which they were found.
    pub fn violations(&self) -> impl ExactSizeIterator<Item = &Violation> {
        self.violations.iter()
    }

    /// What became of what clients have written, once the cluster had settled.
    #[must_use]
    pub fn writes(&self) -> &WritesDone {
        &self.writes
    }

    /// The longest time in which two masters served the same slots. The protocol does not promise that there is none.
    #[must_use]
    pub fn served_twice(&self) -> Span {
        self.served_twice
    }

    /// Whether all invariants have held.
    #[must_use]
    pub fn is_clean(&self) -> bool {
        self.violations.is_empty()
    }

    /// The worst kind of promise that was broken.
    #[must_use]
    pub fn worst(&self) -> Option<InvariantKind> {
        self.violations.iter().map(|violation| violation.invariant.kind()).min()
    }

    /// How often an invariant had something to be held against.
    #[must_use]
    pub fn count(&self, invariant: Invariant) -> u64 {
        self.checked[invariant as usize]
    }
}
