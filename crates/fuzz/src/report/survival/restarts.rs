//! Reports a replica that does not sync after a restart.

use crate::report::layout::{COLUMNS, wrap_with_indents};
use crate::report::survival::table::RowResult;
use crate::report::survival::{FaultCases, SurvivalReport};
use crate::trial;
use crate::trial::replicas::UnsyncedReplica;
use sim_analysis::remedy::{Change, Remedy, probes, sizes};
use sim_core::{Seed, Time};
use sim_scenario::ScenarioFile;
use sim_scenario::plan::Plan;

const PASSWORD_REMEDY: &str = "Remedy: make `masterauth` match the password on every \
    node, and save both in its config file, as CONFIG REWRITE does.";

impl SurvivalReport<'_> {
    /// Returns a clause on the first restart that fails.
    pub(in crate::report) fn describe_failed_restart(&self) -> Option<String> {
        let Some((seed, unsynced)) = self.report.stats.first_unsynced_replica() else {
            return self.describe_regression_by_restart();
        };
        let fault = self.describe(self.survival.loss(Seed(seed)));
        Some(format!("{} does not sync after {fault}", self.node_name(unsynced.replica)))
    }

    /// Returns the result of the row of restarts, if one of them fails this check.
    pub(super) fn failed_restart_row(restarts: &[FaultCases<'_>]) -> Option<RowResult> {
        let is_unsynced = |restart: &&FaultCases<'_>| {
            restart.cases.iter().any(|(_, case)| case.unsynced_replica.is_some())
        };
        let failing = restarts.iter().filter(is_unsynced);
        let names = Vec::from_iter(failing.filter_map(|restart| restart.name.clone()));
        (!names.is_empty()).then(|| RowResult::failing(&names, "a replica does not sync"))
    }

    pub(super) fn failed_restart_paragraph(&self) -> Vec<String> {
        let Some((seed, unsynced)) = self.report.stats.first_unsynced_replica() else {
            return Vec::new();
        };
        let sentence = format!("After this restart, {}.", self.describe_unsynced_replica(unsynced));

        let mut lines = self.steps(&self.campaign.generate_case(Seed(seed)));
        lines.extend(wrap_with_indents(&sentence, "  ", "  "));
        if let Some(remedy) = self.sync_remedy(unsynced, Some(Seed(seed))) {
            lines.extend(wrap_with_indents(&remedy, "  ", "  "));
        }
        lines.extend(self.report.context.replay.timeline_lines(&seed.to_string(), COLUMNS));
        lines
    }

    /// Returns the remedy for a replica that does not sync in the test case of `seed`. A setting is
    /// only named if it ends a loop there.
    pub(super) fn sync_remedy(
        &self,
        unsynced: &UnsyncedReplica,
        seed: Option<Seed>,
    ) -> Option<String> {
        if unsynced.has_wrong_credentials {
            return Some(PASSWORD_REMEDY.to_owned());
        }

        let file = self.campaign.generate_case(seed?);
        let plan = trial::load(&file).ok()?;
        if let Some(remedy) = probe_remedy(&file, &plan) {
            return Some(format!(
                "Remedy: {remedy}, with which this test case has no restart loop."
            ));
        }

        let remedy = Remedy(vec![Change::ReplicaBufferLimit(sizes::buffer_limit(&plan)?)]);
        let changed = trial::load(&remedy.applied_to(&file)).ok()?;
        let loops = |plan| !trial::recovery(plan, Time::ZERO).resync_loops.is_empty();
        if !loops(&plan) || loops(&changed) {
            return None;
        }
        Some(format!("Remedy: {remedy}, with which this test case has no resync loop."))
    }

    pub(super) fn describe_unsynced_replica(&self, unsynced: &UnsyncedReplica) -> String {
        let replica = self.node_name(unsynced.replica);
        let master = self.node_name(unsynced.master);
        let reason = unsynced.reason.as_ref().map(|reason| format!(": {reason}"));
        format!("{replica} does not sync with {master}{}", reason.unwrap_or_default())
    }
}

/// Returns the smallest change that ends the restart loop of a test case, if it has one.
fn probe_remedy(file: &ScenarioFile, plan: &Plan) -> Option<Remedy> {
    let loops = |plan: &Plan| {
        let run = trial::run_case_with_service(&trial::promise::without_checks(plan));
        !run.recovery.restart_loops.is_empty()
    };
    let remedies = probes::remedies(plan);
    if remedies.is_empty() || !loops(plan) {
        return None;
    }
    remedies
        .into_iter()
        .find(|remedy| trial::load(&remedy.applied_to(file)).is_ok_and(|changed| !loops(&changed)))
}
