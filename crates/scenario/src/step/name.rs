//! The `let` step, which binds a name to a value found at run time: `let victim = any master` or
//! `let epoch = cluster_my_epoch of 7000`.

use crate::condition::{self, Field};
use crate::diagnostic::Diagnostic;
use crate::step::Step;
use crate::units;
use crate::words::{Cursor, Word};
use sim_core::{NodeId, SLOTS, Slot};
use sim_engine::NodeNo;

/// The value that a `let` step binds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LetValue {
    Node(Selector),
    /// The current value of a field in the node's CLUSTER INFO.
    Number(NodeNo, Field),
    /// A node ID, usually written as `{7000.id}`.
    Id(NodeId),
}

/// Selects a node at run time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Selector {
    /// A random running node.
    AnyNode,
    /// A random master that owns slots.
    AnyMaster,
    /// A random replica.
    AnyReplica,
    /// The master that considers itself the owner of this slot.
    OwnerOf(Slot),
    /// A random replica of the given node, based on what the replicas report.
    ReplicaOf(NodeNo),
    /// The node that this replica reports as its master.
    MasterOf(NodeNo),
    /// The master of this slot or one of its replicas, even if that node is not running.
    InShard(ShardRole, Slot),
}

/// The role of a node in the shard that serves a slot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ShardRole {
    Master,
    Replica,
}

impl ShardRole {
    /// Returns the keyword used in steps.
    #[must_use]
    pub const fn keyword(self) -> &'static str {
        match self {
            ShardRole::Master => "master",
            ShardRole::Replica => "replica",
        }
    }
}

const ANY: [(&str, Selector); 3] = [
    ("node", Selector::AnyNode),
    ("master", Selector::AnyMaster),
    ("replica", Selector::AnyReplica),
];

/// Parses `let NAME = SELECTOR`, `let NAME = FIELD of NODE` or `let NAME = ID`.
pub(super) fn parse(cursor: &mut Cursor<'_>, _: &Word) -> Result<Step, Diagnostic> {
    let name = cursor.take("a name")?;
    if !is_valid_name(&name.text) {
        let label = "expected a letter followed by letters, digits, `-` or `_`; `n` and `round` are reserved";
        let message = format!("invalid name `{}`", name.text);
        return Err(Diagnostic::new(message, name.span.clone(), label));
    }
    cursor.keyword("=")?;

    let value = if let Some(word) = cursor.peek()
        && let Ok(id) = word.text.parse()
    {
        cursor.take("an ID")?;
        LetValue::Id(id)
    } else if cursor.peek().is_some_and(|word| word.text.starts_with("cluster_")) {
        number(cursor)?
    } else {
        LetValue::Node(selector(cursor)?)
    };
    Ok(Step::Let(name.text.clone(), value))
}

fn is_valid_name(name: &str) -> bool {
    name.starts_with(|c: char| c.is_ascii_alphabetic())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '-' || c == '_')
        && !matches!(name, "round" | "n")
}

fn number(cursor: &mut Cursor<'_>) -> Result<LetValue, Diagnostic> {
    let field = condition::field(cursor)?;
    cursor.keyword("of")?;
    Ok(LetValue::Number(cursor.node()?, field))
}

/// Parses a selector, such as `any master`, `owner of slot 0` or `replica of 7000`.
fn selector(cursor: &mut Cursor<'_>) -> Result<Selector, Diagnostic> {
    let keywords = ["any", "owner", "replica", "master"].map(|word| (word, word));
    let keyword = cursor.one_of("a node selector or a CLUSTER INFO field", &keywords)?;
    if keyword == "any" {
        return cursor.one_of("`node`, `master` or `replica`", &ANY);
    }

    cursor.keyword("of")?;
    let is_by_slot = cursor.peek_is("key") || cursor.peek_is("slot");
    Ok(match keyword {
        "owner" => Selector::OwnerOf(slot_or_key(cursor)?),
        "master" if is_by_slot => Selector::InShard(ShardRole::Master, slot_or_key(cursor)?),
        "master" => Selector::MasterOf(cursor.node()?),
        _ if is_by_slot => Selector::InShard(ShardRole::Replica, slot_or_key(cursor)?),
        _ => Selector::ReplicaOf(cursor.node()?),
    })
}

/// Parses `slot N`, or `key KEY` for the slot of that key.
///
/// # Errors
/// Fails if the slot is invalid or a word is missing.
pub fn slot_or_key(cursor: &mut Cursor<'_>) -> Result<Slot, Diagnostic> {
    if cursor.take_if("key").is_some() {
        return Ok(Slot::of_key(cursor.take("a key")?.text.as_bytes()));
    }
    cursor.keyword("slot")?;
    let last = u64::from(SLOTS) - 1;
    let number = cursor.value("a slot", |text| units::count(text, 0, last))?;
    u16::try_from(number)
        .ok()
        .and_then(Slot::new)
        .ok_or_else(|| cursor.missing_word_error("a slot"))
}
