//! Signatures, which identify violations across runs.

use std::cmp::Ordering;
use std::fmt;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::trial::legacy;
use sim_engine::{Counter, Invariant, Report, Violation, ViolationKind};
use sim_node::clients::command;
use sim_scenario::condition::Condition;
use sim_scenario::plan::{Plan, PlannedStep};
use sim_scenario::step::{Command, Step};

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

    // The same `expect output` can follow a setup command, and later a query.
    let index = plan.steps.iter().rposition(|step| step.text == promise)?;
    match &plan.steps[index].step {
        Step::ExpectReply(query) => reply_property(&Vec::from_iter(query.command_at(0))),
        Step::Expect(condition) if condition.reads_output() => {
            reply_property(&last_command(&plan.steps[..index])?)
        }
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

/// Like [`property`], but for a violation in the run that `report` describes. A read fails if its key
/// is lost, but also if nobody serves the key.
pub(crate) fn property_in_run(
    plan: &Plan,
    signature: &Signature,
    report: &Report,
) -> Option<Invariant> {
    let property = property(plan, signature);
    let is_reply = |planned: &PlannedStep| {
        let checks_reply = matches!(planned.step, Step::ExpectReply(_))
            || planned.step.condition().is_some_and(Condition::reads_output);
        checks_reply && signature.promise() == Some(&planned.text)
    };
    if property.is_some() && report.harm().is_down && plan.steps.iter().any(is_reply) {
        return Some(Invariant::Availability);
    }
    property
}

/// Returns the Redis command whose reply ends the output of `steps`.
fn last_command(steps: &[PlannedStep]) -> Option<Vec<String>> {
    let latest = steps.iter().rfind(|planned| matches!(planned.step, Step::Command(_)))?;
    let Step::Command(Command::RedisCli(cli)) = &latest.step else { return None };
    if cli.is_session() {
        return Some(cli.stdin.last()?.text.split_whitespace().map(str::to_owned).collect());
    }
    Some(cli.command().to_vec())
}

/// Returns the property that a check of the reply to a command concerns.
fn reply_property(words: &[String]) -> Option<Invariant> {
    let args = Vec::from_iter(words.iter().map(|word| word.to_ascii_lowercase().into_bytes()));
    if args == [&b"cluster"[..], b"info"] {
        return Some(Invariant::Availability);
    }
    if args == [b"dbsize"] {
        return Some(Invariant::Durability);
    }

    let has_key = command::spec_of(&args)?.keys.first != 0;
    if !has_key {
        return None;
    }
    Some(if command::is_query(&args) { Invariant::Durability } else { Invariant::Availability })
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
    fn a_check_of_a_reply_has_the_property_of_its_command() {
        use Invariant::{Availability, Durability};

        let output = "expect output contains 'x'";
        for (steps, expected) in [
            (&["redis-cli -c -p 7000 get foo", output][..], Some(Durability)),
            (&["redis-cli -c -p 7000", "> set foo x", "> GET foo", output], Some(Durability)),
            (&["set foo x", output, "get foo", output], Some(Durability)),
            (&["expect get foo = x"], Some(Durability)),
            (&["expect on 7000 dbsize = 1"], Some(Durability)),
            (&["expect set foo x = OK"], Some(Availability)),
            (&["redis-cli -p 7000 cluster info", output], Some(Availability)),
            (&["get foo", "redis-cli -p 7000 config get save", output], None),
            (&["get foo", "cat 7000/redis.log", output], None),
        ] {
            let text =
                format!("cluster = {{ masters = 3, formed = true }}\nscript.steps = {steps:?}");
            let plan = sim_scenario::load("a.toml", text.as_bytes(), &[]).unwrap();
            let promise = Signature::of_promise(steps.last().unwrap());
            assert_eq!(property(&plan, &promise), expected, "{steps:?}");
        }
    }

    #[test]
    fn order_does_not_depend_on_current_messages() {
        let [first, second] = ["config-epoch-sent-unsaved", "vote-request-sent-unsaved"];
        assert!(signature(first).message() < signature(second).message());
        assert!(signature(first) > signature(second));
    }
}
