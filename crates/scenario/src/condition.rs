//! What a step can wait for or expect: `7000 sees 7002 fail`, `cluster ok`, `slot 5 owner 7001`.
//!
//! A condition is a question about what nodes themselves say or hold; none asks for a truth that no
//! node knows. This is the canonical grammar; [`phrases`](crate::phrases) has the other wordings.

pub(super) mod fields;

use crate::condition::fields::CLUSTER_INFO;
use crate::diagnostic::{Diagnostic, Topic};
use crate::roster::Roster;
use crate::suggest;
use crate::units;
use crate::words::{Cursor, Word, bad_unit, unknown};
use sim_engine::network::NodeNo;
use sim_store::slot::{SLOTS, Slot};

/// A question with yes or no for an answer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Condition {
    /// The opposite of another condition.
    Not(Box<Condition>),
    /// Something is so for each of these nodes that runs.
    Every(Vec<(NodeNo, Condition)>),
    /// A condition holds for each of these nodes, running or not.
    Each(Vec<(NodeNo, Condition)>),
    /// Every running node says this of the cluster's state.
    Cluster(State),
    /// Every running node assigns every slot to the same node.
    NodesAgree,
    /// In the table of every running node, no two masters have the same config epoch.
    EpochsDiffer,
    /// Every running node assigns this slot to that node, or to none.
    SlotOwner(Slot, Option<NodeNo>),
    /// A node's process is up and accepts clients, or not.
    Running(NodeNo, bool),
    /// A node says this of the cluster's state.
    State(NodeNo, State),
    /// A node knows that many nodes, itself included.
    Knows(NodeNo, u64),
    /// How a node sees another.
    Sees(NodeNo, NodeNo, Sight),
    /// A number of a node's CLUSTER INFO.
    Field(NodeNo, Field, Comparison, Operand),
    /// A node holds a key with this string value.
    Key(NodeNo, String, String),
    /// The previous command printed this.
    Output(String),
    /// All of these conditions hold.
    All(Vec<Condition>),
    /// Every running node assigns every slot from the first to the last to that node, or to none.
    RangeOwner(Slot, Slot, Option<NodeNo>),
}

impl Condition {
    /// What ends a wait for a suspicion, too: the node is marked as failed, and may never have been shown as `fail?`.
    pub fn past_suspicion(&self) -> Option<Condition> {
        match self {
            Condition::Sees(node, other, Sight::Pfail) => {
                Some(Condition::Sees(*node, *other, Sight::Fail))
            }
            Condition::Each(each) => {
                let failed = each.iter().map(|(node, it)| Some((*node, it.past_suspicion()?)));
                failed.collect::<Option<_>>().map(Condition::Each)
            }
            Condition::All(parts) if parts.iter().any(|part| part.past_suspicion().is_some()) => {
                let past = |part: &Condition| part.past_suspicion().unwrap_or_else(|| part.clone());
                Some(Condition::All(parts.iter().map(past).collect()))
            }
            // `a or b` is stored as `not (not a and not b)`.
            Condition::Not(inner) => {
                let Condition::All(parts) = &**inner else { return None };
                let past = parts.iter().filter_map(|part| match part {
                    Condition::Not(alternative) => alternative.past_suspicion(),
                    _ => None,
                });
                let past: Vec<_> = past.map(|it| Condition::Not(Box::new(it))).collect();
                (!past.is_empty()).then(|| Condition::Not(Box::new(Condition::All(past))))
            }
            _ => None,
        }
    }

    /// `NODE joined`: the node runs and serves, and every running node has completed the handshake with it, in both
    /// directions. `redis-cli --cluster` needs that much. Other new nodes, which know only themselves, do not count.
    pub fn joined(node: NodeNo, roster: &Roster) -> Condition {
        let not = |condition| Condition::Not(Box::new(condition));
        let parts = roster.members().filter(|peer| *peer != node).flat_map(|peer| {
            let views =
                [Condition::Sees(peer, node, Sight::Ok), Condition::Sees(node, peer, Sight::Ok)];
            let is_pending = |view| Condition::All(vec![not(Condition::Knows(peer, 1)), not(view)]);
            [Condition::Running(node, true)]
                .into_iter()
                .chain(views.map(|view| not(is_pending(view))))
                .map(move |part| (peer, part))
        });
        Condition::Every(parts.chain([(node, Condition::State(node, State::Ok))]).collect())
    }
}

/// What a node says of the cluster's state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum State {
    /// `cluster_state:ok`
    Ok,
    /// `cluster_state:fail`
    Fail,
}

/// How a node sees another: what its CLUSTER NODES line says.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sight {
    /// The flag `fail`.
    Fail,
    /// The flag `fail?`.
    Pfail,
    /// Known, and none of the flags that mean trouble.
    Ok,
    /// The word `connected`.
    Connected,
    /// The word `disconnected`.
    Disconnected,
    /// The flag `handshake`.
    Handshake,
    /// The flag `master`.
    Master,
    /// The flag `slave`.
    Replica,
    /// The flag `slave`, with this node as the master.
    ReplicaOf(NodeNo),
    /// No line at all.
    Unknown,
}

/// The name of a number in CLUSTER INFO.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Field(pub String);

/// What a number is compared with.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Operand {
    /// A number.
    Number(u64),
    /// Another number of the same CLUSTER INFO.
    Field(Field),
}

/// How two numbers are compared.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Comparison {
    /// `=`
    Equal,
    /// `<`
    Less,
    /// `<=`
    AtMost,
    /// `>`
    More,
    /// `>=`
    AtLeast,
}

/// The words for what a node says of the cluster's state.
pub(crate) const STATES: [(&str, State); 2] = [("ok", State::Ok), ("fail", State::Fail)];

/// The words behind `sees NODE`.
pub const SIGHTS: [(&str, Sight); 9] = [
    ("ok", Sight::Ok),
    ("fail", Sight::Fail),
    ("pfail", Sight::Pfail),
    ("connected", Sight::Connected),
    ("disconnected", Sight::Disconnected),
    ("handshake", Sight::Handshake),
    ("master", Sight::Master),
    ("replica", Sight::Replica),
    ("unknown", Sight::Unknown),
];

/// The signs of comparisons.
pub(crate) const COMPARISONS: [(&str, Comparison); 5] = [
    ("=", Comparison::Equal),
    ("<", Comparison::Less),
    ("<=", Comparison::AtMost),
    (">", Comparison::More),
    (">=", Comparison::AtLeast),
];

/// The words that a condition can begin with, besides a node.
pub const OPENINGS: [&str; 7] = ["not", "all", "cluster", "nodes", "epochs", "slot", "output"];
/// The words that can follow a node.
pub const PREDICATES: [&str; 5] = ["sees", "state", "knows", "running", "stopped"];

impl Comparison {
    /// Whether the comparison holds.
    #[must_use]
    pub fn holds<T: Ord>(self, left: T, right: T) -> bool {
        match self {
            Comparison::Equal => left == right,
            Comparison::Less => left < right,
            Comparison::AtMost => left <= right,
            Comparison::More => left > right,
            Comparison::AtLeast => left >= right,
        }
    }
}

/// Reads a condition up to the end of the line, or up to `within`.
///
/// # Errors
/// If there is none.
pub fn parse(cursor: &mut Cursor<'_>) -> Result<Condition, Diagnostic> {
    let mut subject = cursor.clone();
    let word = cursor.take("a condition")?;
    match word.text.as_str() {
        "not" => opposite(cursor),
        "cluster" => Ok(Condition::Cluster(cursor.one_of("`ok` or `fail`", &STATES)?)),
        "nodes" => cursor.keyword("agree").map(|_| Condition::NodesAgree),
        "epochs" => cursor.keyword("differ").map(|_| Condition::EpochsDiffer),
        "slot" => slot_owner(cursor),
        "all" => for_each(cursor.roster().members(), cursor).map(Condition::Every),
        "others" => others(cursor),
        "output" => {
            cursor.keyword("contains")?;
            Ok(Condition::Output(cursor.take("a text, in quotes")?.text.clone()))
        }
        _ => {
            let condition = of_nodes(word, &mut subject)?;
            *cursor = subject;
            Ok(condition)
        }
    }
}

/// What is behind `not`. A second one would say nothing, and any number of them would have no end.
fn opposite(cursor: &mut Cursor<'_>) -> Result<Condition, Diagnostic> {
    if let Some(second) = cursor.take_if("not") {
        let mistake =
            Diagnostic::new("only one `not` is allowed", second.span.clone(), "this is the second");
        return Err(mistake.hint("leave both out"));
    }
    Ok(Condition::Not(Box::new(parse(cursor)?)))
}

/// Reads one predicate, and applies it to each of the nodes.
fn for_each(
    nodes: impl Iterator<Item = NodeNo>,
    cursor: &mut Cursor<'_>,
) -> Result<Vec<(NodeNo, Condition)>, Diagnostic> {
    let is_negated = !is_key(cursor) && cursor.take_if("not").is_some();
    let sign = |it| if is_negated { Condition::Not(Box::new(it)) } else { it };
    let mut each = Vec::new();
    let mut end = cursor.clone();
    for node in nodes {
        end = cursor.clone();
        each.extend(predicate(node, &mut end)?.into_iter().map(|it| (node, sign(it))));
    }
    if each.is_empty() {
        let error =
            Diagnostic::new("this condition is about no node", cursor.last_span(), "none is left");
        return Err(error.about(Topic::UnknownNode));
    }
    *cursor = end;
    Ok(each)
}

/// Returns true if the next word is compared with a value, so that a newer keyword does not shadow a key.
fn is_key(cursor: &Cursor<'_>) -> bool {
    cursor.ahead().get(1).is_some_and(|word| word.text == "=")
}

/// `others sees NODE… FLAG`: every running node but the ones that are seen, since a node never flags itself.
fn others(cursor: &mut Cursor<'_>) -> Result<Condition, Diagnostic> {
    let mut ahead = cursor.clone();
    ahead.take_if("not");
    ahead.keyword("sees")?;
    let seen = ahead.node_list()?;
    let observers = cursor.roster().members().filter(|node| !seen.contains(node));
    for_each(observers, cursor).map(Condition::Every)
}

fn slot_owner(cursor: &mut Cursor<'_>) -> Result<Condition, Diagnostic> {
    let last = u64::from(SLOTS) - 1;
    let (first, last) = cursor.value("a slot, or a range such as `0-999`", |text| {
        let (first, end) =
            text.split_once('-').filter(|(first, _)| !first.is_empty()).unwrap_or((text, text));
        let first = units::count(first, 0, last)?;
        Ok((first, units::count(end, first, last)?))
    })?;
    cursor.keyword("owner")?;
    let owner = match cursor.take_if("none") {
        Some(_) => None,
        None => Some(cursor.node()?),
    };
    match [first, last].map(|number| u16::try_from(number).ok().and_then(Slot::new)) {
        [Some(first), Some(last)] if first == last => Ok(Condition::SlotOwner(first, owner)),
        [Some(first), Some(last)] => Ok(Condition::RangeOwner(first, last, owner)),
        _ => Err(cursor.missing("a slot")),
    }
}

/// A condition that begins with one or more nodes. `first` is the next word of the cursor.
fn of_nodes(first: &Word, cursor: &mut Cursor<'_>) -> Result<Condition, Diagnostic> {
    let looks_like_node = first.text.starts_with(|c: char| c.is_ascii_digit() || c == '[')
        || matches!(first.text.as_str(), "zone" | "host")
        || cursor.begins_with_node(first);
    if !looks_like_node {
        let error = unknown(first, "a condition", &OPENINGS.map(|word| (word, ())));
        return Err(match suggest::nearest(&first.text, OPENINGS) {
            Some(_) => error,
            None => error.hint(EXAMPLES),
        });
    }
    let nodes = cursor.node_list()?;
    let is_negated = !is_key(cursor) && cursor.peek_is("not");
    let mut each = for_each(nodes.into_iter(), cursor)?;
    let about_process = |part: &Condition| matches!(part, Condition::Not(it) if matches!(**it, Condition::Running(..)));
    if is_negated && !each.iter().any(|(_, part)| about_process(part)) {
        // `7000 is not master` is a report of 7000, and a dead node reports nothing.
        let parts =
            each.into_iter().flat_map(|(node, part)| [Condition::Running(node, true), part]);
        return Ok(Condition::All(parts.collect()));
    }
    Ok(if each.len() == 1 { each.remove(0).1 } else { Condition::Each(each) })
}

const EXAMPLES: &str = "for example `cluster is ok`, `7003 is master` or `7000 sees 7002 fail`; \
    `sim help conditions` lists them all";

/// Reads a predicate of a node. `sees` with several nodes yields a condition for each.
fn predicate(node: NodeNo, cursor: &mut Cursor<'_>) -> Result<Vec<Condition>, Diagnostic> {
    let is_key = is_key(cursor);
    let predicate = cursor.take("what is asked of the node")?;
    let condition = match predicate.text.as_str() {
        // In quotes it is a key, whatever it is called.
        _ if predicate.quoted => key(node, predicate, cursor)?,
        "sees" => return sees(node, cursor),
        "state" => Condition::State(node, cursor.one_of("`ok` or `fail`", &STATES)?),
        "knows" => return knows(node, cursor),
        "running" => Condition::Running(node, true),
        "stopped" => Condition::Running(node, false),
        "joined" if !is_key => Condition::joined(node, cursor.roster()),
        "cluster_state" => {
            cursor.take_if("=");
            Condition::State(node, cursor.one_of("`ok` or `fail`", &STATES)?)
        }
        _ => field_or_key(node, predicate, cursor)?,
    };
    Ok(vec![condition])
}

/// `sees NODE… FLAG`, `sees myself FLAG`, `sees NODE… replica of NODE`
fn sees(node: NodeNo, cursor: &mut Cursor<'_>) -> Result<Vec<Condition>, Diagnostic> {
    let seen = match cursor.take_if("myself") {
        Some(_) => vec![node],
        None => cursor.node_list()?,
    };
    let mut sight = cursor.one_of("a flag, such as `fail` or `master`", &SIGHTS)?;
    if sight == Sight::Replica && cursor.take_if("of").is_some() {
        sight = Sight::ReplicaOf(cursor.node()?);
    }
    Ok(seen.into_iter().map(|seen| Condition::Sees(node, seen, sight)).collect())
}

/// `knows COUNT`, `knows NODE…`
fn knows(node: NodeNo, cursor: &mut Cursor<'_>) -> Result<Vec<Condition>, Diagnostic> {
    let most = cursor.roster().len() as u64;
    let count = |text: &str| units::count(text, 1, most);
    if cursor.peek().is_some_and(|word| count(&word.text).is_err() && cursor.begins_with_node(word))
    {
        let knows = |peer| Condition::Not(Box::new(Condition::Sees(node, peer, Sight::Unknown)));
        return Ok(cursor.node_list()?.into_iter().map(knows).collect());
    }
    Ok(vec![Condition::Knows(node, cursor.value("how many nodes it knows", count)?)])
}

fn field_or_key(
    node: NodeNo,
    word: &Word,
    cursor: &mut Cursor<'_>,
) -> Result<Condition, Diagnostic> {
    let Some((name, most)) = CLUSTER_INFO.iter().find(|(name, _)| *name == word.text) else {
        let name = &word.text;
        if cursor.peek_is("=") && fields::is_likely_key(name) {
            cursor.add_note(Some(format!(
                "`{name}` is read as a key. Write `info {name}` for the field of INFO, or quote the key to silence this note"
            )));
            return key(node, word, cursor);
        }
        let key = cursor.peek_is("=") && !fields::is_reserved(name);
        return if key { self::key(node, word, cursor) } else { Err(bad_predicate(word)) };
    };
    let compared =
        cursor.peek().filter(|word| COMPARISONS.iter().any(|(name, _)| *name == word.text));
    let comparison = match compared {
        Some(_) => cursor.one_of("a comparison", &COMPARISONS)?,
        None => Comparison::Equal,
    };
    let value = cursor.take("a number")?;
    let field = Field(name.clone());
    if fields::is_counter(&value.text) {
        let other = Operand::Field(Field(value.text.clone()));
        return Ok(Condition::Field(node, field, comparison, other));
    }
    let number = units::count(&value.text, 0, *most);
    let number = number.map_err(|error| bad_unit("a number", value.span.clone(), error))?;
    Ok(Condition::Field(node, field, comparison, Operand::Number(number)))
}

fn key(node: NodeNo, word: &Word, cursor: &mut Cursor<'_>) -> Result<Condition, Diagnostic> {
    cursor.keyword("=")?;
    let value = cursor.take("the key's value, in quotes")?;
    Ok(Condition::Key(node, word.text.clone(), value.text.clone()))
}

/// Takes the name of a number of CLUSTER INFO.
pub(super) fn field(cursor: &mut Cursor<'_>) -> Result<Field, Diagnostic> {
    const WHAT: &str = "a number of CLUSTER INFO";
    let word = cursor.take(WHAT)?;
    if fields::is_counter(&word.text) {
        return Ok(Field(word.text.clone()));
    }
    let choices: Vec<(&str, ())> =
        CLUSTER_INFO.iter().map(|(name, _)| (name.as_str(), ())).collect();
    Err(unknown(word, WHAT, &choices))
}

fn bad_predicate(word: &Word) -> Diagnostic {
    let counters = CLUSTER_INFO.iter().map(|(name, _)| name.as_str());
    let hint = match suggest::nearest(&word.text, PREDICATES.into_iter().chain(counters)) {
        Some(near) => format!("did you mean `{near}`?"),
        None if word.text.starts_with("cluster_") => {
            "the numbers of CLUSTER INFO, for example cluster_slots_ok, cluster_known_nodes"
                .to_owned()
        }
        None => EXAMPLES.to_owned(),
    };
    let message = format!("unexpected `{}`", word.text);
    Diagnostic::new(message, word.span.clone(), "expected what is asked of the node").hint(hint)
}
