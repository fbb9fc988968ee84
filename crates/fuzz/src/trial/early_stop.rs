//! Decides whether the clients of a test case may stop once they and the cluster are stable.

use sim_core::Span;
use sim_engine::Counter;
use sim_scenario::plan::Plan;
use sim_scenario::step::{Step, WorkloadAssertion, WorkloadOperand};

/// The interval at which clients that measure outages write to each shard.
pub(crate) const SHARD_WRITE_INTERVAL: Span = Span::secs(1);

/// Allows an early stop for each workload that regularly writes to every shard. Any other workload
/// could stop before it notices that a shard refuses writes.
pub(crate) fn allow(plan: &mut Plan) {
    for workload in &mut plan.workloads {
        let interval = workload.settings.shard_interval;
        workload.may_stop_early = interval.is_some_and(|interval| interval <= SHARD_WRITE_INTERVAL);
    }
}

/// Returns true if further successful commands of a workload cannot change the result of `step`.
pub(crate) fn ignores_successes(step: &Step) -> bool {
    use Counter::{Acknowledged, DetectedLost, DetectedUnacked, Kept, Reads, StaleReads, Writes};

    let Step::ExpectWorkload(_, WorkloadAssertion { counter, operand, .. }) = step else {
        return true;
    };
    match (counter, operand) {
        // Each successful write adds to both sides.
        (Kept, WorkloadOperand::Counter(Acknowledged)) => true,
        (_, WorkloadOperand::Counter(_)) => false,
        (Writes | Acknowledged | Kept | Reads, _) => false,
        // Only a later read reveals these.
        (StaleReads | DetectedLost | DetectedUnacked, _) => false,
        _ => true,
    }
}

#[cfg(test)]
mod tests {
    use crate::trial::{self, promise};
    use crate::{BaseScenario, Campaign, Profile, Signature};
    use sim_core::Seed;

    #[test]
    #[ignore = "slow"]
    fn clients_that_stop_early_measure_what_a_full_run_does() {
        let promises =
            ["longest-outage-ms < 1", "lost = 0"].map(|check| format!("expect workload w {check}"));
        let text = format!(
            "cluster = {{ masters = 3, replicas-per-master = 1, formed = true }}
            config.cluster-node-timeout = 1000
            workload = [{{ name = 'w', rate = 20 }}]
            script.steps = {promises:?}"
        );
        let base = BaseScenario::of(trial::parse(&text).unwrap()).unwrap();
        let campaign = Campaign { profile: Profile::default(), base: Some(base) };

        let (mut early_events, mut full_events) = (0, 0);
        for seed in 0..24 {
            let plan = trial::load(&campaign.generate_case(Seed(seed))).unwrap();
            for target in promises.iter().map(|text| Signature::of_promise(text)) {
                let run = |options, events: &mut u64| {
                    let summary = promise::find_failing_run(&plan, &target, &options)?.summary;
                    *events += summary.stats.events;
                    Some(summary.failure?.label)
                };
                let early = run(trial::early_exit_options(), &mut early_events);
                let full = run(trial::full_run_options(), &mut full_events);
                assert_eq!(early, full, "{seed}");
            }
        }
        assert!(early_events * 3 < full_events * 2, "{early_events} and {full_events}");
    }
}
