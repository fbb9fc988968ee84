//! Reports the restarts after which a node is not as it was.

use crate::campaign::restarts::UnsavedSettings;
use crate::exhaustive::survival::SurvivalFaultKind;
use crate::report::abbreviated_list;
use crate::report::layout::{COLUMNS, wrap_with_indents};
use crate::report::survival::table::RowResult;
use crate::report::survival::{FaultCases, SurvivalReport};
use crate::trial::replicas::UnsyncedReplica;
use sim_core::Seed;

const PASSWORD_REMEDY: &str = "Remedy: make `masterauth` match the password on every node, and save \
                               both in its config file, as CONFIG REWRITE does.";
const REWRITE_REMEDY: &str = "Remedy: run CONFIG REWRITE on each of these nodes after the change.";

impl SurvivalReport<'_> {
    /// Returns a clause on the first restart that fails.
    pub(in crate::report) fn describe_failed_restart(&self) -> Option<String> {
        if let Some(unsaved) = self.report.stats.unsaved_settings() {
            return Some(format!("a restart undoes the change of {}", directives(unsaved)));
        }
        let (seed, unsynced) = self.report.stats.first_unsynced_replica()?;
        let fault = self.describe(self.survival.loss(Seed(seed)));
        Some(format!("{} does not sync after {fault}", self.node_name(unsynced.replica)))
    }

    /// Returns the result of the row of restarts, if one of them fails this check.
    pub(super) fn failed_restart_row(&self, restarts: &[FaultCases<'_>]) -> Option<RowResult> {
        let is_unsynced = |restart: &&FaultCases<'_>| {
            restart.cases.iter().any(|(_, case)| case.unsynced_replica.is_some())
        };
        let failing = restarts.iter().filter(is_unsynced);
        let names = Vec::from_iter(failing.filter_map(|restart| restart.name.clone()));
        if !names.is_empty() {
            return Some(RowResult::failing(&names, "a replica does not sync"));
        }
        let unsaved = self.report.stats.unsaved_settings()?;
        Some(RowResult::failing(&unsaved.nodes, "a setting is undone"))
    }

    pub(super) fn failed_restart_paragraph(&self) -> Vec<String> {
        if !self.survival.has_kind(SurvivalFaultKind::Restart) {
            return Vec::new();
        }
        let unsaved = self.report.stats.unsaved_settings();
        let unsynced = self.report.stats.first_unsynced_replica();

        let mut sentences = Vec::new();
        if let Some(unsaved) = unsaved {
            sentences.push(format!(
                "The script changes {} on {} without CONFIG REWRITE, so a restart undoes that.",
                directives(unsaved),
                abbreviated_list(&unsaved.nodes)
            ));
        }
        let Some((seed, unsynced)) = unsynced else {
            sentences.extend(unsaved.map(|_| REWRITE_REMEDY.to_owned()));
            return sentences.iter().flat_map(|text| wrap_with_indents(text, "  ", "  ")).collect();
        };

        sentences.push(self.describe_unsynced_replica(unsynced));
        let mut lines = self.steps(&self.campaign.generate_case(Seed(seed)));
        lines.extend(wrap_with_indents(&sentences.join(" "), "  ", "  "));
        if unsynced.has_wrong_credentials {
            lines.extend(wrap_with_indents(PASSWORD_REMEDY, "  ", "  "));
        }
        lines.extend(self.report.context.replay.timeline_lines(&seed.to_string(), COLUMNS));
        lines
    }

    fn describe_unsynced_replica(&self, unsynced: &UnsyncedReplica) -> String {
        let replica = self.node_name(unsynced.replica);
        let master = self.node_name(unsynced.master);
        let reason = unsynced.reason.as_ref().map(|reason| format!(": {reason}"));
        let reason = reason.unwrap_or_default();
        format!("After this restart, {replica} does not sync with {master}{reason}.")
    }

    fn node_name(&self, node: u32) -> &str {
        let mut bases = self.campaign.base.iter();
        bases.next().map_or("a node", |base| &base.topology.roster[node as usize].0)
    }
}

fn directives(unsaved: &UnsavedSettings) -> String {
    abbreviated_list(&Vec::from_iter(unsaved.directives.iter().map(|name| format!("`{name}`"))))
}
