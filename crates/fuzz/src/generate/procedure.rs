//! Turns a base scenario into one whose test cases run the whole procedure before their fault.

use std::sync::Arc;

use rayon::prelude::*;

use crate::base::dry_run::ProcedureDryRun;
use crate::base::procedure::ProcedureDryRuns;
use crate::base::promises::AVAILABILITY_PROMISE;
use crate::base::script::UserScript;
use crate::base::{BaseScenario, InvalidBaseScenario, TIMEOUT_MAX, max_recovery_time};
use crate::generate::time_limit;
use crate::profile::Profile;
use crate::trial::{self, PhaseProgress};
use sim_scenario::plan::auto_wait;
use sim_scenario::{Located, ScriptStep};

/// The number of seeds with which a procedure runs as written.
const DRY_RUN_SEEDS: u64 = 12;

impl BaseScenario {
    /// Returns true if `--survive` runs the whole script before each fault.
    #[must_use]
    pub fn is_procedure(&self) -> bool {
        self.script.as_deref().is_some_and(UserScript::is_procedure)
    }

    /// Ends the script by checking that all slots are served, once the cluster has settled.
    pub(crate) fn with_final_promise(&self) -> Result<BaseScenario, InvalidBaseScenario> {
        let mut file = self.file.clone();
        let steps = &mut file.script.value.steps;
        let last = steps.last().cloned().ok_or(InvalidBaseScenario::Invalid)?;
        let is_settled = last.value == ScriptStep::Line(auto_wait::WAIT.to_owned());
        for line in [auto_wait::WAIT, AVAILABILITY_PROMISE].into_iter().skip(is_settled.into()) {
            steps.push(Located {
                value: ScriptStep::Line(line.to_owned()),
                span: last.span.clone(),
            });
        }
        if !is_settled {
            let limit =
                time_limit(&file) + max_recovery_time(self.timeout, self.restart_time).times(2);
            file.limit = Some(Located::new(limit.to_string()));
        }
        Ok(BaseScenario::of(file)?.derived_from(self))
    }

    /// Runs the procedure with several seeds, and returns a base whose test cases start after it.
    /// If the procedure passes but leaves fewer than two members, the base is returned unchanged.
    pub(crate) fn with_dry_runs(self, profile: &Profile, progress: &PhaseProgress) -> BaseScenario {
        let mut base = self.with_procedure_roles();
        let Some(Ok(plan)) = base.as_written(profile).as_ref().map(trial::load) else {
            return self;
        };

        let own_seed = plan.header.seed.0;
        let others =
            (1..=DRY_RUN_SEEDS).filter(|&seed| seed != own_seed).take(DRY_RUN_SEEDS as usize - 1);
        let seeds = Vec::from_iter(std::iter::once(own_seed).chain(others));
        progress.add_work(seeds.len());
        let run_with_seed = |seed| {
            let dry_run = ProcedureDryRun::run(&plan, seed);
            progress.advance();
            dry_run
        };
        let procedure =
            ProcedureDryRuns { runs: seeds.into_par_iter().map(run_with_seed).collect() };

        if procedure.runs[0].failed_step.is_none() {
            let end = procedure.final_cluster();
            if end.topology.nodes().len() < 2 {
                return self;
            }
            let timeouts = end.configs.iter().flatten().map(|config| config.node_timeout.span());
            base.timeout = timeouts.max().unwrap_or(base.timeout).min(TIMEOUT_MAX);
            base.topology = Arc::new(end.topology.clone());
        }
        base.procedure = Some(Arc::new(procedure));
        base
    }

    /// Returns the base with the roles that the lines have in a procedure.
    pub(crate) fn with_procedure_roles(&self) -> BaseScenario {
        let mut base = self.clone();
        let (Some(script), Some((_, as_written))) = (&self.script, self.parse_script()) else {
            return base;
        };
        let mut script = UserScript { background_time: None, ..UserScript::clone(script) };
        script.assign_procedure_roles();
        script.mark_node_checks_script_only();

        // Marking runs a test case, which is built from the preliminary roles.
        base.script = Some(Arc::new(script.clone()));
        base.mark_script_only_checks(&mut script, &as_written);
        base.script = Some(Arc::new(script));
        base
    }
}
