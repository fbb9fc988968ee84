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
    use crate::trial::{self, LoggedTrial, promise};
    use crate::{BaseScenario, Campaign, Profile, Signature};
    use sim_analysis::trial::RunEnd;
    use sim_core::{Seed, Span};
    use sim_engine::Invariant;
    use sim_runner::Ending;

    const SERVED: &str = "expect slots are served";

    /// Returns a test case as a search runs it, and as `sim run` does.
    fn early_and_full(settings: &str, steps: &[&str]) -> [LoggedTrial; 2] {
        let text = format!(
            "cluster = {{ masters = 3, replicas-per-master = 1, formed = true, version = 'redis-7.2' }}
            config.cluster-node-timeout = 1000
            {settings}
            script.steps = {:?}",
            [steps, &["wait 4m", SERVED]].concat()
        );
        let plan = trial::read(&text).unwrap();
        [trial::run_case_with_audit(&plan), trial::run_and_audit(&plan, &trial::full_run_options())]
    }

    #[test]
    fn a_stuck_cluster_breaks_its_promise_without_a_full_run() {
        let [early, full] = early_and_full("", &["kill 7000 7003"]);
        assert!(early.result.violations.contains(&Signature::of_promise(SERVED)));
        assert_eq!(full.summary.ending, Ending::Unexpected);
        assert!(early.summary.stats.events * 4 < full.summary.stats.events);
    }

    #[test]
    fn a_silent_outage_that_ends_breaks_no_promise() {
        let [early, full] = early_and_full("", &["on 7000 client pause 60000 write"]);
        assert_eq!([early.summary.ending, full.summary.ending], [Ending::Done; 2]);
    }

    #[test]
    fn only_a_sync_that_can_succeed_is_awaited() {
        const DATA: &str = "data.size = '1gb'";
        let failover = ["kill 7000", "wait 5s", "start 7000"];

        let [early, full] = early_and_full(DATA, &failover);
        assert_eq!(early.final_state.unsynced_replicas, full.final_state.unsynced_replicas);
        assert!(early.final_state.unsynced_replicas.is_empty());

        let upgrade = [
            "upgrade 7003 to redis-7.4",
            "restart 7003",
            "wait until 7003 master_link_status = up",
        ];
        let [early, full] = early_and_full(DATA, &[upgrade, failover].concat());
        assert_eq!(early.final_state.unsynced_replicas, full.final_state.unsynced_replicas);
        assert_eq!(early.final_state.unsynced_replicas.len(), 1);
        assert_eq!(early.result.violations, full.result.violations);
        assert!(early.result.violations.iter().any(|it| it.violates(Invariant::Convergence)));
        let ends = [early, full].map(|trial| trial.summary.stats.time);
        assert!(ends[0] + Span::secs(60) < ends[1], "{ends:?}");
    }

    #[test]
    #[ignore = "slow"]
    fn no_cluster_recovers_once_it_counts_as_stuck() {
        let mut stuck = 0;
        for (version, timeout) in [("6.2.3", 500), ("redis-8.10", 1_000), ("valkey-9.1", 2_000)] {
            let text = format!(
                "cluster = {{ masters = 3, replicas-per-master = 1, formed = true, version = '{version}' }}
                config.cluster-node-timeout = {timeout}
                script.steps = ['{SERVED}']"
            );
            let base = BaseScenario::of(trial::parse(&text).unwrap()).unwrap();
            let campaign = Campaign { profile: Profile::default(), base: Some(base) };

            for seed in 0..80 {
                let plan = trial::load(&campaign.generate_case(Seed(seed))).unwrap();
                let plan = promise::without_invariant_steps(&plan);
                let early = trial::run_and_audit(&plan, &trial::early_exit_options());
                if early.recovery.end == RunEnd::Stuck {
                    let full = trial::run_and_audit(&plan, &trial::full_run_options());
                    assert_eq!(early.summary.ending, full.summary.ending, "{version} {seed}");
                    stuck += 1;
                }
            }
        }
        assert!(stuck >= 5, "{stuck}");
    }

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
