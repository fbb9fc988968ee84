//! Signatures, which identify violations across runs.

use std::cmp::Ordering;
use std::fmt;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::trial::legacy;
use sim_engine::{Counter, Invariant, Report, Violation, ViolationKind};
use sim_scenario::condition::Condition;
use sim_scenario::plan::Plan;
use sim_scenario::step::Step;

const CRASH_PREFIX: &str = "the server crashed: ";

/// Identifies a violation by its invariant and kind, ignoring times and nodes.
///
/// A signature is displayed as `invariant: message` and stored as `invariant: id`. A broken promise
/// has [`Invariant::Promise`], and the text of its `expect` step as both message and ID.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Signature {
    pub invariant: Invariant,
    pub kind: SignatureKind,
}

/// The kind of violation that a [`Signature`] stands for.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum SignatureKind {
    /// A kind that the checker reports.
    Checked(ViolationKind),
    /// The text of a promise. In a stored campaign, it can also be the message of a retired kind,
    /// or an unknown ID.
    Text(String),
}

impl SignatureKind {
    /// Parses the ID, or the current or legacy message, that a campaign has stored.
    fn parse(text: &str) -> SignatureKind {
        let id = legacy::id(text).unwrap_or(text);
        match ViolationKind::from_id(id).or_else(|| ViolationKind::from_message(text)) {
            Some(kind) => SignatureKind::Checked(kind),
            None => SignatureKind::Text(legacy::message(id).unwrap_or(text).to_owned()),
        }
    }
}

impl Signature {
    #[must_use]
    pub fn of(violation: &Violation) -> Signature {
        Signature { invariant: violation.invariant, kind: SignatureKind::Checked(violation.kind) }
    }

    /// Returns the signature of a failed `expect` step, given the step's text.
    #[must_use]
    pub fn of_promise(step: &str) -> Signature {
        Signature { invariant: Invariant::Promise, kind: SignatureKind::Text(step.to_owned()) }
    }

    /// Returns the signature of a real server's crash, such as a failed assertion. Every scenario
    /// implicitly promises that no server crashes.
    #[must_use]
    pub(crate) fn of_crash(site: &str) -> Signature {
        Signature::of_promise(&format!("{CRASH_PREFIX}{site}"))
    }

    #[must_use]
    pub(crate) fn is_crash(&self) -> bool {
        self.promise().is_some_and(|text| text.starts_with(CRASH_PREFIX))
    }

    /// Returns the text of the `expect` step if this is a broken promise.
    #[must_use]
    pub fn promise(&self) -> Option<&str> {
        (self.invariant == Invariant::Promise).then_some(self.message())
    }

    /// Returns true if the violation makes `expect invariant` fail for `invariant`.
    #[must_use]
    pub(crate) fn violates(&self, invariant: Invariant) -> bool {
        self.invariant == invariant || self.property() == Some(invariant)
    }

    /// Returns the end-to-end property of a kind that the checker reports.
    fn property(&self) -> Option<Invariant> {
        match self.kind {
            SignatureKind::Checked(kind) => kind.property(),
            SignatureKind::Text(_) => None,
        }
    }

    /// Returns true if the violated property is one that clients can observe.
    pub(crate) fn concerns_clients(&self) -> bool {
        let properties = [Invariant::Durability, Invariant::Availability, Invariant::SingleOwner];
        properties.into_iter().any(|property| self.violates(property))
    }

    /// Returns the stable ID of this kind of violation, such as `voted-twice`.
    #[must_use]
    pub fn id(&self) -> &str {
        match &self.kind {
            SignatureKind::Checked(kind) => kind.id(),
            SignatureKind::Text(text) => legacy::id_of(text),
        }
    }

    /// Returns the violation message. The wording may change, so store [`Signature::id`] instead.
    #[must_use]
    pub fn message(&self) -> &str {
        match &self.kind {
            SignatureKind::Checked(kind) => kind.message(),
            SignatureKind::Text(text) => text,
        }
    }

    /// Parses `invariant: id`. The violation's current or legacy message is accepted in place of
    /// the ID.
    pub(crate) fn parse(text: &str) -> Option<Signature> {
        let (invariant, kind) = text.split_once(": ")?;
        if invariant == Invariant::Promise.name() {
            return Some(Signature::of_promise(kind));
        }
        Some(Signature {
            invariant: Invariant::named(invariant)?,
            kind: SignatureKind::parse(kind),
        })
    }

    /// Returns the violation in `report` that has this signature.
    pub(crate) fn find_in<'r>(&self, report: &'r Report) -> Option<&'r Violation> {
        report.violations().find(|violation| Signature::of(violation) == *self)
    }

    /// Returns the sort key for signatures that have the same invariant.
    ///
    /// The sort order determines which test cases are shrunk first, and therefore what a campaign
    /// finds. The key uses the legacy messages, which never change, so that rewording a message
    /// does not affect any results.
    fn sort_key(&self) -> (&str, &str) {
        let id = self.id();
        (legacy::messages(id).next().unwrap_or(id), self.message())
    }
}

impl Ord for Signature {
    fn cmp(&self, other: &Signature) -> Ordering {
        self.invariant.cmp(&other.invariant).then_with(|| self.sort_key().cmp(&other.sort_key()))
    }
}

impl PartialOrd for Signature {
    fn partial_cmp(&self, other: &Signature) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl fmt::Display for Signature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.invariant, self.message())
    }
}

impl Serialize for Signature {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&format_args!("{}: {}", self.invariant.name(), self.id()))
    }
}

impl<'de> Deserialize<'de> for Signature {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Signature, D::Error> {
        let text = String::deserialize(deserializer)?;
        Signature::parse(&text)
            .ok_or_else(|| D::Error::custom(format!("invalid signature `{text}`")))
    }
}

/// Returns the end-to-end property that a violation or a user's promise in `plan` concerns.
pub(crate) fn property(plan: &Plan, signature: &Signature) -> Option<Invariant> {
    let Some(promise) = signature.promise() else { return signature.property() };
    match &plan.steps.iter().find(|step| step.text == promise)?.step {
        Step::ExpectWorkload(_, assertion) => match assertion.counter {
            Counter::Kept
            | Counter::Lost
            | Counter::LostByFailover
            | Counter::LostByStaleMaster
            | Counter::DetectedLost => Some(Invariant::Durability),
            Counter::Unknown | Counter::SlotSeconds | Counter::LongestOutage => {
                Some(Invariant::Availability)
            }
            _ => None,
        },
        Step::Expect(condition) | Step::ExpectAlways(condition) => match condition {
            Condition::Cluster(_)
            | Condition::Healthy
            | Condition::Served
            | Condition::State(..) => Some(Invariant::Availability),
            Condition::NodesAgree => Some(Invariant::Convergence),
            Condition::Key(..) => Some(Invariant::Durability),
            _ => None,
        },
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn signature(kind: &str) -> Signature {
        Signature::parse(&format!("one-vote-per-epoch: {kind}")).unwrap()
    }

    #[test]
    fn signatures_are_stored_by_id() {
        // An unknown ID, such as one from a newer build, is preserved.
        for id in ["voted-twice", "unknown-id"] {
            let stored = toml::Value::try_from(signature(id)).unwrap();
            assert_eq!(stored.as_str(), Some(&*format!("one-vote-per-epoch: {id}")));
            assert_eq!(stored.try_into::<Signature>().unwrap(), signature(id));
        }
    }

    #[test]
    fn stored_texts_of_a_current_kind_parse_as_that_kind() {
        let kind = ViolationKind::VotedTwice;
        for text in [kind.id(), kind.message(), "it has voted twice"] {
            assert_eq!(signature(text).kind, SignatureKind::Checked(kind));
        }
    }

    #[test]
    fn promises_are_stored_by_their_text() {
        let promise = Signature::of_promise("expect on 7000 get a = \"b: c\"");
        let stored = toml::Value::try_from(&promise).unwrap();
        assert_eq!(stored.as_str(), Some("promise: expect on 7000 get a = \"b: c\""));
        assert_eq!(stored.try_into::<Signature>().unwrap(), promise);
    }

    #[test]
    fn order_does_not_depend_on_current_messages() {
        let [first, second] = ["config-epoch-sent-unsaved", "vote-request-sent-unsaved"];
        assert!(signature(first).message() < signature(second).message());
        assert!(signature(first) > signature(second));
    }
}
