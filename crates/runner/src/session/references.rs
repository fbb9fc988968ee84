//! Resolves references to nodes, such as `master of key cart:2` and `{victim}`.
//!
//! A reference by key or slot is replaced by the node's name before the step is parsed. The step is
//! recorded with that name, so a replay does not repeat the lookup.

use std::net::SocketAddr;

use crate::interpreter::{find_in_shard, resolve_in};
use crate::session::{LiveSession, StepError, StepErrorKind};
use crate::simulator::view::WorldView;
use sim_core::Slot;
use sim_engine::NodeNo;
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::plan::{Plan, PlannedStep};
use sim_scenario::step::{self, ShardRole};
use sim_scenario::template::{self, BoundValue};
use sim_scenario::words::{Cursor, Line, Word};

/// The number of words in a reference such as `master of key cart:2`.
const REFERENCE_WORDS: usize = 4;
/// The number of words before `key` or `slot` in a reference.
const ROLE_WORDS: usize = 2;

impl LiveSession<'_> {
    /// Looks up a node by its name, its current address, a variable, or a reference such as
    /// `master of key cart:2`.
    ///
    /// # Errors
    /// Returns an error if `text` does not identify exactly one node.
    pub fn node(&self, text: &str) -> Result<NodeNo, StepError> {
        let text = self.with_node_names(text)?;
        let text = template::expand(&text, |variable| self.node_name_in(variable)).text;

        // Steps may have moved nodes, so try their current addresses first.
        if let Ok(address) = text.parse::<SocketAddr>()
            && let Some(node) = self.plan.roster.all().find(|&node| self.address(node) == address)
        {
            return Ok(node);
        }

        let line = Line::detached(&text);
        let words = line.words().map_err(invalid)?;
        let mut cursor = Cursor::new(&line, &words, &self.plan.roster);
        let node = cursor.node().map_err(invalid)?;
        cursor.finish().map_err(invalid)?;
        Ok(node)
    }

    fn node_name_in(&self, variable: &str) -> Option<String> {
        match self.variables.get(variable)? {
            BoundValue::Node(node) => Some(self.plan.name(*node)),
            BoundValue::Number(_) | BoundValue::Id(_) => None,
        }
    }

    /// Replaces each reference such as `master of key a` or `replica of slot 5` with a node name.
    pub(super) fn with_node_names(&self, text: &str) -> Result<String, StepError> {
        // `let` has its own syntax for references, and the parser reports unbalanced quotes.
        let line = Line::detached(text);
        if step::is_comment(&line) || step::words_from_verb(text).next() == Some("let") {
            return Ok(text.to_owned());
        }
        let Ok(words) = line.words() else { return Ok(text.to_owned()) };

        let mut rewritten = String::new();
        let mut copied_up_to = 0;
        let mut index = 0;
        while index < words.len() {
            let Some(role) = role_at(&words[index..]) else {
                index += 1;
                continue;
            };
            let mut cursor = Cursor::new(&line, &words[index + ROLE_WORDS..], &self.plan.roster);
            let slot = step::slot_or_key(&mut cursor).map_err(invalid)?;

            // After `is`, the words describe a role instead of naming a node.
            if let Some(previous) = words[..index].last()
                && unquoted(previous) == Some("is")
            {
                rewritten += &text[copied_up_to..previous.at];
                rewritten += &self.role_predicate(role, slot)?;
            } else {
                rewritten += &text[copied_up_to..words[index].at];
                rewritten += &self.name_in_shard(role, slot)?;
            }
            rewritten.push(' ');

            index += REFERENCE_WORDS;
            copied_up_to = words.get(index).map_or(text.len(), |next| next.at);
        }

        if rewritten.is_empty() {
            return Ok(text.to_owned());
        }
        rewritten += &text[copied_up_to..];
        Ok(rewritten.trim_end().to_owned())
    }

    /// Translates `is master of slot N` or `is replica of slot N` into the condition language.
    fn role_predicate(&self, role: ShardRole, slot: Slot) -> Result<String, StepError> {
        match role {
            ShardRole::Master => Ok(format!("owns slot {slot}")),
            ShardRole::Replica => {
                Ok(format!("is replica of {}", self.name_in_shard(ShardRole::Master, slot)?))
            }
        }
    }

    fn name_in_shard(&self, role: ShardRole, slot: Slot) -> Result<String, StepError> {
        match find_in_shard(&self.plan, &WorldView(&self.simulation().world), role, slot) {
            Some(node) => Ok(self.plan.name(node)),
            None => Err(StepError::invalid(&format!("slot {slot} has no {}", role.keyword()))),
        }
    }

    /// Replaces the variables in a step of `plan` with their current values.
    pub(super) fn with_variables(
        &self,
        plan: &Plan,
        step: PlannedStep,
    ) -> Result<PlannedStep, StepError> {
        if !step.has_runtime_placeholders {
            return Ok(step);
        }
        let view = WorldView(&self.simulation().world);
        resolve_in(plan, &step, &self.variables, &view, plan.header.seed, self.next_step_number)
            .map_err(invalid)
    }
}

/// Returns the role if the words start with a reference by key or slot.
fn role_at(words: &[Word]) -> Option<ShardRole> {
    let [role, of, kind, ..] = words else { return None };
    match (unquoted(role)?, unquoted(of)?, unquoted(kind)?) {
        ("master" | "primary" | "owner", "of", "key" | "slot") => Some(ShardRole::Master),
        ("replica" | "slave", "of", "key" | "slot") => Some(ShardRole::Replica),
        _ => None,
    }
}

fn unquoted(word: &Word) -> Option<&str> {
    if word.quoted { None } else { Some(&word.text) }
}

pub(super) fn invalid(diagnostic: Diagnostic) -> StepError {
    StepError::of(&diagnostic, StepErrorKind::Invalid)
}
