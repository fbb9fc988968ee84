//! Conditions for `wait until` and `expect`, such as `7000 sees 7002 fail` or `cluster ok`.
//!
//! Conditions inspect the processes, the network, and what the nodes report or store. This
//! module has the canonical grammar; [`phrases`](crate::step::phrases) handles the alternative wordings.

pub(super) mod fields;

use crate::condition::fields::CLUSTER_INFO;
use crate::diagnostic::{Diagnostic, Topic};
use crate::node_directory::NodeDirectory;
use crate::source::ByteSpan;
use crate::suggest;
use crate::units::{self, InvalidValue};
use crate::words::{Cursor, Word, unknown_name};
use sim_core::{SLOTS, Slot};
use sim_engine::NodeNo;

/// A predicate on the state of the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Condition {
    Not(Box<Condition>),
    /// The condition holds for each of these nodes. Nodes that are not running are skipped.
    EachRunning(Vec<(NodeNo, Condition)>),
    /// The condition holds for each of these nodes, including nodes that are not running.
    Each(Vec<(NodeNo, Condition)>),
    /// Every running node reports this `cluster_state`.
    Cluster(ClusterInfoState),
    /// All running nodes agree on the owner of every slot.
    NodesAgree,
    /// No running node sees two masters with the same config epoch.
    EpochsDiffer,
    /// Every running node sees this node as the slot owner. `None` means that the slot is
    /// unassigned.
    SlotOwner(Slot, Option<NodeNo>),
    /// Whether the node's process is running and accepts clients.
    Running(NodeNo, bool),
    /// The node reports this `cluster_state`.
    State(NodeNo, ClusterInfoState),
    /// The node knows this many nodes, including itself.
    KnownNodes(NodeNo, u64),
    /// The first node lists the second with this status in CLUSTER NODES.
    PeerStatus(NodeNo, NodeNo, PeerStatus),
    /// Compares a numeric field of the node's CLUSTER INFO.
    Field(NodeNo, Field, Comparison, FieldOperand),
    /// The node stores a key with this string value. `(nil)` also matches a missing key.
    Key(NodeNo, String, String),
    /// The output of the previous command contains this text.
    Output(String),
    All(Vec<Condition>),
    /// Like `SlotOwner`, for an inclusive range of slots.
    RangeOwner(Slot, Slot, Option<NodeNo>),
    /// Compares the number of slots that the node lists as its own.
    SlotCount(NodeNo, Comparison, u64),
    /// All slots are served, and every running node reports `cluster_state:ok` and redirects
    /// clients to a working master.
    Healthy,
    /// Clients can read and write every slot, on a master that reaches the majority of masters.
    Served,
    /// The state of the cluster will not change without another step. This takes time to establish,
    /// so it only occurs as the whole condition of `wait until`.
    Settled,
}

impl Condition {
    fn negated(self) -> Condition {
        Condition::Not(Box::new(self))
    }

    /// Builds `a or b`, which is stored as `not (not a and not b)`.
    #[must_use]
    pub fn any_of(alternatives: Vec<Condition>) -> Condition {
        Condition::All(alternatives.into_iter().map(Condition::negated).collect()).negated()
    }

    /// Returns true if `is_match` accepts this condition or any of its parts.
    pub fn contains(&self, is_match: &dyn Fn(&Condition) -> bool) -> bool {
        if is_match(self) {
            return true;
        }
        match self {
            Condition::Not(inner) => inner.contains(is_match),
            Condition::EachRunning(each) | Condition::Each(each) => {
                each.iter().any(|(_, part)| part.contains(is_match))
            }
            Condition::All(parts) => parts.iter().any(|part| part.contains(is_match)),
            _ => false,
        }
    }

    /// Returns the parts that are not built from other conditions.
    #[must_use]
    pub fn elementary_parts(&self) -> Vec<&Condition> {
        match self {
            Condition::Not(inner) => inner.elementary_parts(),
            Condition::EachRunning(each) | Condition::Each(each) => {
                each.iter().flat_map(|(_, part)| part.elementary_parts()).collect()
            }
            Condition::All(parts) => parts.iter().flat_map(Condition::elementary_parts).collect(),
            elementary => vec![elementary],
        }
    }

    /// Returns true if the condition tests the output of the previous command.
    #[must_use]
    pub fn reads_output(&self) -> bool {
        self.contains(&|part| matches!(part, Condition::Output(_)))
    }

    /// Returns this condition with PFAIL replaced by FAIL, or `None` if it does not mention PFAIL.
    ///
    /// A step that waits for PFAIL must also accept FAIL, because a node can be marked as failed
    /// without ever being listed as `fail?`.
    pub fn with_pfail_as_fail(&self) -> Option<Condition> {
        match self {
            Condition::PeerStatus(node, peer, PeerStatus::Pfail) => {
                Some(Condition::PeerStatus(*node, *peer, PeerStatus::Fail))
            }
            Condition::Each(each) => {
                let mut replaced = Vec::new();
                for (node, part) in each {
                    replaced.push((*node, part.with_pfail_as_fail()?));
                }
                Some(Condition::Each(replaced))
            }
            Condition::All(parts) => {
                let mentions_pfail = parts.iter().any(|part| part.with_pfail_as_fail().is_some());
                if !mentions_pfail {
                    return None;
                }
                let replaced = parts
                    .iter()
                    .map(|part| part.with_pfail_as_fail().unwrap_or_else(|| part.clone()));
                Some(Condition::All(replaced.collect()))
            }
            // `a or b` is stored as `not (not a and not b)`. Only the alternatives that mention
            // PFAIL are kept.
            Condition::Not(inner) => {
                let Condition::All(parts) = &**inner else { return None };
                let mut alternatives = Vec::new();
                for part in parts {
                    if let Condition::Not(alternative) = part
                        && let Some(replaced) = alternative.with_pfail_as_fail()
                    {
                        alternatives.push(replaced);
                    }
                }
                if alternatives.is_empty() { None } else { Some(Condition::any_of(alternatives)) }
            }
            _ => None,
        }
    }

    /// Builds the condition `NODE joined`, which holds once the node is ready to be used by
    /// `redis-cli --cluster`.
    ///
    /// The node must report `cluster_state:ok`, and its handshake with every running node must be
    /// complete on both sides. Other new nodes that have no peers yet are ignored.
    pub fn joined(node: NodeNo, directory: &NodeDirectory) -> Condition {
        let mut parts = Vec::new();
        for peer in directory.members().filter(|peer| *peer != node) {
            parts.push((peer, Condition::Running(node, true)));
            for (observer, seen) in [(peer, node), (node, peer)] {
                let peer_is_alone = Condition::KnownNodes(peer, 1);
                let handshake_is_done = Condition::PeerStatus(observer, seen, PeerStatus::Ok);
                parts.push((peer, Condition::any_of(vec![peer_is_alone, handshake_is_done])));
            }
        }
        parts.push((node, Condition::State(node, ClusterInfoState::Ok)));
        Condition::EachRunning(parts)
    }
}

/// The value of `cluster_state` in CLUSTER INFO.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClusterInfoState {
    Ok,
    Fail,
}

/// The status of a node in another node's CLUSTER NODES output.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PeerStatus {
    Fail,
    /// Listed with the `fail?` flag.
    Pfail,
    /// Listed without any failure or handshake flag.
    Ok,
    Connected,
    Disconnected,
    Handshake,
    Master,
    Replica,
    /// Listed as a replica of this master.
    ReplicaOf(NodeNo),
    /// Not listed.
    Unknown,
}

/// The name of a numeric field in CLUSTER INFO.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Field(pub String);

impl Field {
    /// Returns true if the failure of a master, or the resulting election, changes the field.
    #[must_use]
    pub fn reflects_failures(&self) -> bool {
        matches!(
            self.0.as_str(),
            "cluster_slots_ok"
                | "cluster_slots_pfail"
                | "cluster_slots_fail"
                | "cluster_current_epoch"
        )
    }
}

/// The right-hand side of a comparison.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FieldOperand {
    Number(u64),
    /// Another field of the same CLUSTER INFO reply.
    Field(Field),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Comparison {
    Equal,
    Less,
    AtMost,
    Greater,
    AtLeast,
}

/// The keywords for `cluster_state` values.
pub(crate) const STATES: [(&str, ClusterInfoState); 2] =
    [("ok", ClusterInfoState::Ok), ("fail", ClusterInfoState::Fail)];

/// The keywords that can follow `sees NODE`.
pub const PEER_STATUSES: [(&str, PeerStatus); 9] = [
    ("ok", PeerStatus::Ok),
    ("fail", PeerStatus::Fail),
    ("pfail", PeerStatus::Pfail),
    ("connected", PeerStatus::Connected),
    ("disconnected", PeerStatus::Disconnected),
    ("handshake", PeerStatus::Handshake),
    ("master", PeerStatus::Master),
    ("replica", PeerStatus::Replica),
    ("unknown", PeerStatus::Unknown),
];

pub(crate) const COMPARISONS: [(&str, Comparison); 5] = [
    ("=", Comparison::Equal),
    ("<", Comparison::Less),
    ("<=", Comparison::AtMost),
    (">", Comparison::Greater),
    (">=", Comparison::AtLeast),
];

/// The keywords that can start a condition. A condition can also start with a node.
pub const CONDITION_KEYWORDS: [&str; 7] =
    ["not", "all", "cluster", "nodes", "epochs", "slot", "output"];
/// The keywords that can follow a node in a condition.
pub const PREDICATES: [&str; 5] = ["sees", "state", "knows", "running", "stopped"];

impl Comparison {
    #[must_use]
    pub fn holds<T: Ord>(self, left: T, right: T) -> bool {
        match self {
            Comparison::Equal => left == right,
            Comparison::Less => left < right,
            Comparison::AtMost => left <= right,
            Comparison::Greater => left > right,
            Comparison::AtLeast => left >= right,
        }
    }
}

/// Parses a condition, stopping at `within` or the end of the line.
///
/// # Errors
/// Fails if the condition is missing or invalid.
pub fn parse(cursor: &mut Cursor<'_>) -> Result<Condition, Diagnostic> {
    let start = cursor.clone();
    let word = cursor.take("a condition")?;
    match word.text.as_str() {
        "not" => negation(cursor),
        "cluster" if cursor.peek_is("healthy") => {
            cursor.keyword("healthy").map(|_| Condition::Healthy)
        }
        "cluster" if cursor.peek_is("settles") => {
            Err(misplaced_settles_error(cursor.keyword("settles")?.span.clone()))
        }
        "cluster" => Ok(Condition::Cluster(cursor.one_of("`ok` or `fail`", &STATES)?)),
        "nodes" => cursor.keyword("agree").map(|_| Condition::NodesAgree),
        "epochs" => cursor.keyword("differ").map(|_| Condition::EpochsDiffer),
        "slot" if cursor.peek_is("served") => cursor.keyword("served").map(|_| Condition::Served),
        "slot" => slot_owner(cursor),
        "all" => predicate_for_each(cursor.roster().members(), cursor).map(Condition::EachRunning),
        "others" => parse_others(cursor),
        "output" => {
            cursor.keyword("contains")?;
            Ok(Condition::Output(cursor.take("a quoted string")?.text.clone()))
        }
        _ => {
            // The word is not a keyword, so read it again as the start of a node list.
            let mut rewound = start;
            let condition = parse_node_condition(word, &mut rewound)?;
            *cursor = rewound;
            Ok(condition)
        }
    }
}

/// Returns the error for `cluster settles` in any place but directly after `wait until`.
pub(crate) fn misplaced_settles_error(span: ByteSpan) -> Diagnostic {
    let message = "`cluster settles` only works as a wait of its own";
    Diagnostic::new(message, span, "no single instant shows this")
        .hint("write `wait until cluster settles` as a separate step")
}

/// Parses the condition after `not`. Double negation is rejected, which also bounds the recursion.
fn negation(cursor: &mut Cursor<'_>) -> Result<Condition, Diagnostic> {
    if let Some(second) = cursor.take_if("not") {
        let error =
            Diagnostic::new("only one `not` is allowed", second.span.clone(), "second `not`");
        return Err(error.hint("remove both, since they cancel out"));
    }
    Ok(Condition::Not(Box::new(parse(cursor)?)))
}

/// Parses one predicate and applies it to each of `nodes`.
fn predicate_for_each(
    nodes: impl Iterator<Item = NodeNo>,
    cursor: &mut Cursor<'_>,
) -> Result<Vec<(NodeNo, Condition)>, Diagnostic> {
    let is_negated = is_negation(cursor);
    if is_negated {
        cursor.take("`not`")?;
    }

    // Parse the same words once for each node.
    let mut conditions = Vec::new();
    let mut after_predicate = cursor.clone();
    for node in nodes {
        after_predicate = cursor.clone();
        for condition in predicate(node, &mut after_predicate)? {
            conditions.push((node, if is_negated { condition.negated() } else { condition }));
        }
    }

    if conditions.is_empty() {
        let message = "this condition applies to no nodes";
        let error = Diagnostic::new(message, cursor.last_span(), "no nodes are left to check");
        return Err(error.with_topic(Topic::UnknownNode));
    }
    *cursor = after_predicate;
    Ok(conditions)
}

fn is_negation(cursor: &Cursor<'_>) -> bool {
    !is_key(cursor) && cursor.peek_is("not")
}

/// Returns true if the next word is followed by `=`. Such a word is always parsed as a key, so that
/// adding a keyword does not break existing scenarios.
fn is_key(cursor: &Cursor<'_>) -> bool {
    cursor.remaining().get(1).is_some_and(|word| word.text == "=")
}

/// Parses `others sees NODE… FLAG`. The observers are all running nodes except the listed ones,
/// since a node never flags itself.
fn parse_others(cursor: &mut Cursor<'_>) -> Result<Condition, Diagnostic> {
    let mut lookahead = cursor.clone();
    lookahead.take_if("not");
    lookahead.keyword("sees")?;
    let seen = lookahead.node_list()?;
    let observers = cursor.roster().members().filter(|node| !seen.contains(node));
    predicate_for_each(observers, cursor).map(Condition::EachRunning)
}

/// Parses the rest of `slot 0 owner 7000` or `slot 0-999 owner none`.
fn slot_owner(cursor: &mut Cursor<'_>) -> Result<Condition, Diagnostic> {
    let bounds = cursor.value("a slot or a range such as `0-999`", slot_range)?;
    cursor.keyword("owner")?;
    let owner = match cursor.take_if("none") {
        Some(_) => None,
        None => Some(cursor.node()?),
    };

    match bounds.map(|number| u16::try_from(number).ok().and_then(Slot::new)) {
        [Some(first), Some(last)] if first == last => Ok(Condition::SlotOwner(first, owner)),
        [Some(first), Some(last)] => Ok(Condition::RangeOwner(first, last, owner)),
        _ => Err(cursor.missing_word_error("a slot")),
    }
}

/// Parses `N` or `N-M`, and returns the first and last slot.
fn slot_range(text: &str) -> Result<[u64; 2], InvalidValue> {
    let (first, last) = match text.split_once('-') {
        Some((first, last)) if !first.is_empty() => (first, last),
        _ => (text, text),
    };
    let max = u64::from(SLOTS) - 1;
    let first = units::count(first, 0, max)?;
    let last = units::count(last, first, max)?;
    Ok([first, last])
}

/// Parses a condition that starts with one or more nodes. `first_word` is the cursor's next word.
fn parse_node_condition(
    first_word: &Word,
    cursor: &mut Cursor<'_>,
) -> Result<Condition, Diagnostic> {
    let looks_like_node = first_word.text.starts_with(|c: char| c.is_ascii_digit() || c == '[')
        || matches!(first_word.text.as_str(), "zone" | "host")
        || cursor.begins_with_node(first_word);
    if !looks_like_node {
        return Err(unknown_condition(first_word));
    }

    let nodes = cursor.node_list()?;
    let is_negated = is_negation(cursor);
    let mut per_node = predicate_for_each(nodes.into_iter(), cursor)?;

    // `7000 is not master` describes 7000's own view, so it also requires 7000 to be running.
    if is_negated && !per_node.iter().any(|(_, part)| negates_process_state(part)) {
        let parts =
            per_node.into_iter().flat_map(|(node, part)| [Condition::Running(node, true), part]);
        return Ok(Condition::All(parts.collect()));
    }

    if per_node.len() == 1 {
        let (_, condition) = per_node.remove(0);
        return Ok(condition);
    }
    Ok(Condition::Each(per_node))
}

/// Returns true for `not running` and `not stopped`.
fn negates_process_state(condition: &Condition) -> bool {
    matches!(condition, Condition::Not(inner) if matches!(**inner, Condition::Running(..)))
}

fn unknown_condition(word: &Word) -> Diagnostic {
    let error = unknown_name(word, "a condition", CONDITION_KEYWORDS.to_vec());
    let is_typo = suggest::nearest(&word.text, CONDITION_KEYWORDS).is_some();
    if is_typo { error } else { error.hint(EXAMPLES) }
}

const EXAMPLES: &str = "try `cluster is ok`, `7003 is master` or `7000 sees 7002 fail`; see `sim help conditions` for the full list";

/// Parses the predicate that follows a node. `sees` with several nodes yields one condition per
/// node.
fn predicate(node: NodeNo, cursor: &mut Cursor<'_>) -> Result<Vec<Condition>, Diagnostic> {
    let precedes_equals_sign = is_key(cursor);
    let word = cursor.take("a condition such as `is master` or `sees NODE fail`")?;
    let condition = match word.text.as_str() {
        // A quoted word is always a key, even if it matches a keyword.
        _ if word.quoted => key(node, word, cursor)?,
        "sees" => return parse_sees(node, cursor),
        "state" => Condition::State(node, cursor.one_of("`ok` or `fail`", &STATES)?),
        "knows" => return parse_knows(node, cursor),
        "owns" if !precedes_equals_sign => slot_count(node, cursor)?,
        "running" => Condition::Running(node, true),
        "stopped" => Condition::Running(node, false),
        "joined" if !precedes_equals_sign => Condition::joined(node, cursor.roster()),
        "cluster_state" => {
            cursor.take_if("=");
            Condition::State(node, cursor.one_of("`ok` or `fail`", &STATES)?)
        }
        _ => field_or_key(node, word, cursor)?,
    };
    Ok(vec![condition])
}

/// Parses `sees NODE… FLAG`, `sees myself FLAG` or `sees NODE… replica of NODE`.
fn parse_sees(node: NodeNo, cursor: &mut Cursor<'_>) -> Result<Vec<Condition>, Diagnostic> {
    let seen = match cursor.take_if("myself") {
        Some(_) => vec![node],
        None => cursor.node_list()?,
    };
    let mut status = cursor.one_of("a flag, such as `fail` or `master`", &PEER_STATUSES)?;
    if status == PeerStatus::Replica && cursor.take_if("of").is_some() {
        status = PeerStatus::ReplicaOf(cursor.node()?);
    }
    Ok(seen.into_iter().map(|seen| Condition::PeerStatus(node, seen, status)).collect())
}

/// Parses `knows COUNT` or `knows NODE…`.
fn parse_knows(node: NodeNo, cursor: &mut Cursor<'_>) -> Result<Vec<Condition>, Diagnostic> {
    // A number that is valid as a count is never read as a port.
    let max = cursor.roster().len() as u64;
    if let Some(word) = cursor.peek()
        && units::count(&word.text, 1, max).is_err()
        && cursor.begins_with_node(word)
    {
        let peers = cursor.node_list()?.into_iter();
        let known =
            peers.map(|peer| Condition::PeerStatus(node, peer, PeerStatus::Unknown).negated());
        return Ok(known.collect());
    }

    let count = cursor.value("the number of known nodes", |text| units::count(text, 1, max))?;
    Ok(vec![Condition::KnownNodes(node, count)])
}

/// Parses the rest of `owns 4096 slots` or `owns > 0 slots`.
fn slot_count(node: NodeNo, cursor: &mut Cursor<'_>) -> Result<Condition, Diagnostic> {
    let comparison = optional_comparison(cursor)?;
    let count = cursor.value("a number of slots", |text| units::count(text, 0, SLOTS.into()))?;
    cursor.keyword("slots")?;
    Ok(Condition::SlotCount(node, comparison, count))
}

/// Parses a comparison operator. Without one, the values must be equal.
fn optional_comparison(cursor: &mut Cursor<'_>) -> Result<Comparison, Diagnostic> {
    if cursor.peek().is_some_and(|word| COMPARISONS.iter().any(|(name, _)| *name == word.text)) {
        return cursor.one_of("a comparison", &COMPARISONS);
    }
    Ok(Comparison::Equal)
}

/// Parses a comparison whose left side, `word`, is a CLUSTER INFO field or an unquoted key.
fn field_or_key(
    node: NodeNo,
    word: &Word,
    cursor: &mut Cursor<'_>,
) -> Result<Condition, Diagnostic> {
    let name = &word.text;
    if let Some(&(_, max)) = CLUSTER_INFO.iter().find(|(field, _)| field == name) {
        let comparison = optional_comparison(cursor)?;
        let operand = operand(cursor, max)?;
        return Ok(Condition::Field(node, Field(name.clone()), comparison, operand));
    }

    if !cursor.peek_is("=") {
        return Err(bad_predicate(word));
    }
    // `NAME = VALUE` compares a key, but the user may have meant an INFO field of that name.
    if fields::is_likely_key(name) {
        let message = format!("`{name}` is treated as a key");
        let warning = Diagnostic::new(message, word.span.clone(), "INFO has a field of this name");
        cursor.warn(
            warning.hint(format!("write `info {name}` for the field, or `'{name}'` for the key")),
        );
    } else if fields::is_reserved(name) {
        return Err(bad_predicate(word));
    }
    key(node, word, cursor)
}

/// Parses a CLUSTER INFO field, or a number up to `max`.
fn operand(cursor: &mut Cursor<'_>, max: u64) -> Result<FieldOperand, Diagnostic> {
    let word = cursor.take("a number")?;
    if fields::is_counter(&word.text) {
        return Ok(FieldOperand::Field(Field(word.text.clone())));
    }
    word.parse_with("a number", |text| units::count(text, 0, max)).map(FieldOperand::Number)
}

fn key(node: NodeNo, word: &Word, cursor: &mut Cursor<'_>) -> Result<Condition, Diagnostic> {
    cursor.keyword("=")?;
    let value = cursor.take("a quoted value")?;
    Ok(Condition::Key(node, word.text.clone(), value.text.clone()))
}

/// Parses the name of a numeric CLUSTER INFO field.
pub(super) fn field(cursor: &mut Cursor<'_>) -> Result<Field, Diagnostic> {
    const EXPECTED: &str = "a CLUSTER INFO field";
    let word = cursor.take(EXPECTED)?;
    if fields::is_counter(&word.text) {
        return Ok(Field(word.text.clone()));
    }
    let names = CLUSTER_INFO.iter().map(|(name, _)| name.as_str()).collect();
    Err(unknown_name(word, EXPECTED, names))
}

fn bad_predicate(word: &Word) -> Diagnostic {
    let counters = CLUSTER_INFO.iter().map(|(name, _)| name.as_str());
    let hint = match suggest::nearest(&word.text, PREDICATES.into_iter().chain(counters)) {
        Some(near) => format!("did you mean `{near}`?"),
        None if word.text.starts_with("cluster_") => {
            "use a numeric CLUSTER INFO field, such as `cluster_slots_ok` or `cluster_known_nodes`"
                .to_owned()
        }
        None => EXAMPLES.to_owned(),
    };
    let message = format!("unexpected `{}`", word.text);
    Diagnostic::new(message, word.span.clone(), "expected a condition on the node").hint(hint)
}
