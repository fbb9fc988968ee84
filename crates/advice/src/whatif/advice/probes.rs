//! The remedy for a pod that a liveness or startup probe stops.

use crate::whatif::advice::{Advice, Advisor};
use crate::whatif::question::Mitigation;
use crate::whatif::{Outcomes, stalled_runs};
use sim_analysis::remedy::probes;
use sim_analysis::trial::Outcome;

impl Advisor<'_> {
    /// Looks for the smallest change with which no probe stops a server.
    pub(super) fn satisfy_probes(&self) -> Option<Advice> {
        if !has_probe_stop(&self.prediction.trial) {
            return None;
        }

        for remedy in probes::remedies(self.plan()) {
            let mitigation = Mitigation { remedy: Some(remedy.clone()), ..Mitigation::default() };
            let Some(trial) = self.simulate(&mitigation) else { continue };
            if !has_probe_stop(&trial) && self.extra_losses(&trial).is_empty() {
                let recovers = trial.always_recovered()
                    && stalled_runs(&trial) == 0
                    && trial.runs_with_resync_loop() == 0;
                return Some(Advice::SatisfyProbes { remedy, recovers });
            }
        }
        None
    }
}

fn has_probe_stop(trial: &Outcomes) -> bool {
    trial.results().iter().any(Outcome::has_probe_stop)
}
