//! Formats the events of a run as sentences.
//!
//! `sim timeline`, `sim why`, `sim watch`, the lessons and the browser select and group events at
//! different levels of detail. They all pass the result to a [`EventFormatter`] as typed values, so an
//! event reads the same everywhere.

mod events;
mod explanations;
mod faults;
mod impairments;
mod losses;
pub mod milestones;
mod partitions;
mod phases;
mod status;
mod summaries;
mod tasks;

pub use events::has_never_connected;
pub use explanations::Explanation;
pub use losses::{describe_loss, lost_commands, lost_writes, missing_writes, restored_commands};
pub(in crate::trace) use partitions::PathChange;
pub use status::{MembershipPhrase, StatusMessage};
pub use summaries::{Participants, SummaryAction};

use crate::trace::Trace;
use crate::trace::format::{DisplayNames, capitalize, verb};
use sim_engine::NodeNo;
use sim_scenario::NodeDirectory;

/// Describes events and states, using the display names of the nodes.
#[derive(Debug, Clone, Copy)]
pub struct EventFormatter<'a> {
    names: &'a DisplayNames,
    roster: &'a NodeDirectory,
    /// True for a run on real servers, where only the observed state can serve as a reason.
    is_real: bool,
}

impl<'a> EventFormatter<'a> {
    #[must_use]
    pub fn new(names: &'a DisplayNames, trace: &'a Trace<'_>) -> EventFormatter<'a> {
        EventFormatter { names, roster: &trace.plan.roster, is_real: trace.is_real() }
    }

    /// Returns a narrator for a run on the model that has no recorded story.
    #[must_use]
    pub fn for_model(names: &'a DisplayNames, directory: &'a NodeDirectory) -> EventFormatter<'a> {
        EventFormatter { names, roster: directory, is_real: false }
    }

    fn name(&self, node: NodeNo) -> &str {
        self.names.name(node)
    }

    /// Lists nodes with the form of a verb that agrees with them.
    fn subject_with_verb(
        &self,
        nodes: &[NodeNo],
        one: &'static str,
        several: &'static str,
    ) -> String {
        format!("{} {}", self.names.list(nodes), verb(nodes.len(), one, several))
    }
}

/// Capitalises a clause and adds a full stop. Node names keep their case, and a command line is left
/// as it is, so that it can be copied.
#[must_use]
pub fn sentence(clause: &str, names: &DisplayNames) -> String {
    let first_word = clause.split([' ', ',']).next().unwrap_or_default();
    let programs = ["redis-cli", "valkey-cli", "redis-server", "valkey-server", "sim"];
    if first_word.is_empty()
        || programs.contains(&first_word)
        || sim_scenario::step::is_container_tool(first_word)
    {
        return clause.to_owned();
    }
    if names.contains(first_word) {
        return format!("{clause}.");
    }
    format!("{}.", capitalize(clause))
}
