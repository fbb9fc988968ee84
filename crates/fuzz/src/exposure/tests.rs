use super::*;
use crate::base::BaseScenario;
use crate::exhaustive::SurvivalOptions;
use crate::profile::Profile;
use crate::trial::checkpoint::Checkpoint;
use crate::trial::{self, LoggedTrial};
use sim_analysis::domains::DomainKind;
use sim_core::Seed;
use sim_runner::{Options, Silence};
use sim_scenario::plan::{Plan, auto_wait};

const RESHARD: &str = "redis-cli --cluster reshard 127.0.0.1:7000 --cluster-from {7000.id} \
                       --cluster-to {7001.id} --cluster-slots 3 --cluster-yes";

fn campaign(version: &str, steps: &[&str]) -> Campaign {
    let text = format!(
        "cluster = {{ masters = 3, replicas-per-master = 1, formed = true, version = '{version}' }}\n\
         config.cluster-node-timeout = 1000\n\
         workload = [{{ name = 'app', rate = 5, started = true }}]\n\
         script.steps = {steps:?}"
    );
    search_of(&text)
}

fn search_of(text: &str) -> Campaign {
    let base = BaseScenario::of(trial::parse(text).unwrap()).unwrap();
    let options = SurvivalOptions { units: [DomainKind::Node].into(), ..Default::default() };
    Campaign { profile: Profile::default(), base: Some(base) }
        .with_survival_search(&options)
        .unwrap()
}

#[track_caller]
fn assert_same(forked: &LoggedTrial, replayed: &LoggedTrial) {
    assert_eq!(forked.summary.fingerprint, replayed.summary.fingerprint);
    assert_eq!(forked.result, replayed.result);
    assert_eq!(forked.workloads, replayed.workloads);
}

/// Compares every `stride`th test case with its run from the start.
fn compare_forks(campaign: &Campaign, stride: usize) {
    let procedure = Procedure::of(campaign, None).unwrap();
    let survey = points::scan_script(&procedure).unwrap();
    let losses = procedure.losses.len();

    let mut compared = 0;
    for number in (0..survey.points.len() * losses).step_by(stride) {
        let (point, loss) = (&survey.points[number / losses], &procedure.losses[number % losses]);
        let Some(nodes) = point.state.layout.affected_members(&loss.domain.nodes) else { continue };
        let stop = &survey.prefixes[point.prefix];
        let case = procedure.case(stop, point, Some((loss.fault, &nodes)));
        let plan = trial::load(&case.file(&procedure)).unwrap();

        // Pause at each earlier point too, as the search does.
        let start = Checkpoint::start(&procedure.plan).unwrap();
        let trunk = start.run_to(&procedure.plan, stop.step_count).unwrap();
        let mut run = stop.fork_and_run(&procedure, &trunk).unwrap();
        for earlier in
            survey.points[..=number / losses].iter().filter(|other| other.prefix == point.prefix)
        {
            run = earlier.advance_run(&procedure.plan, run).unwrap();
        }
        assert_same(
            &run.run_and_audit(&case.plan(&procedure).unwrap(), case.first_fault_step),
            &trial::run_case_with_audit(&plan),
        );
        compared += 1;
    }
    assert!(compared > 2, "{compared}");
}

#[test]
fn a_fork_within_redis_cli_equals_its_replay() {
    compare_forks(&campaign("redis-7.2", &["wait 1s", RESHARD]), 61);
}

#[test]
#[ignore = "slow"]
fn forks_equal_their_replays_in_any_procedure() {
    let scripts: [&[&str]; 3] = [
        &["wait 1s", RESHARD, "expect workload app lost = 0"],
        &["restart 7003", "wait 6s", "failover 7003", "wait until cluster settles"],
        &["kill 7002 for 3s", "redis-cli -p 7004", "> cluster failover", "> ping", "wait 1s..2s"],
    ];
    for (version, script) in ["redis-8.10", "6.2.3", "valkey-9.1"].into_iter().zip(scripts) {
        compare_forks(&campaign(version, script), 37);
    }
}

#[test]
fn a_fork_at_the_end_of_the_setup_equals_its_replay() {
    let campaign = campaign("redis-7.2", &[RESHARD, "wait 1s"]);
    for seed in [100_000, 100_007, 100_013].map(Seed) {
        let mut plan = trial::load(&campaign.generate_case(seed)).unwrap();
        let forked = campaign.run_single_fault(seed, &plan);
        campaign.allow_early_end(&mut plan);
        assert_same(&forked, &trial::run_case_with_audit(&plan));
    }
}

#[test]
fn the_run_without_faults_is_that_of_sim_run() {
    let text = "cluster = { masters = 3, replicas-per-master = 1, formed = true }\n\
                config = { cluster-node-timeout = 500, requirepass = 'x', masterauth = 'x' }\n\
                script.auto-wait = true\n\
                script.steps = ['wait 100ms', 'log 7000', '# note', 'redis-cli -p 7003', '> auth x', \
                  '> save', '> cluster failover', 'restart 1 replica', 'wait 1s..2s', \
                  { repeat = 2, steps = ['redis-cli -a x -c -p 7001 set k{round} v'] }, \
                  'expect slots are served']";
    let options = Options { without_logs: true, ..Options::default() };
    let fingerprint =
        |plan: &Plan| sim_runner::run(plan, &options, &mut Silence).summary.fingerprint;
    let expected = fingerprint(&trial::read(text).unwrap());

    let campaign = search_of(text);
    assert_eq!(fingerprint(&Procedure::of(&campaign, None).unwrap().plan), expected);

    // A test case of the other rows goes on with the wait for the cluster to settle.
    let mut plan = trial::load(&campaign.generate_case(Seed(100_000))).unwrap();
    let end = plan.steps.iter().rposition(|planned| planned.text == auto_wait::WAIT).unwrap();
    plan.steps.truncate(end);
    assert_eq!(fingerprint(&plan), expected);
}

/// Returns the nodes that are killed while both nodes of a shard claim its slots.
fn targets_during_failover(earlier_step: &str) -> Vec<u32> {
    let campaign = search_of(&format!(
        "cluster = {{ masters = 7, replicas-per-master = 1, formed = true }}\n\
         config.cluster-node-timeout = 1000\n\
         script.steps = ['{earlier_step}', 'redis-cli -p 7007 cluster failover', 'wait 1s']"
    ));
    let procedure = Procedure::of(&campaign, None).unwrap();
    let scan = points::scan_script(&procedure).unwrap();
    let has_extra_master =
        |point: &&points::InjectionPoint| point.state.layout.slot_owners().count() == 8;
    let point = scan.points.iter().find(has_extra_master).unwrap();
    (0..14).filter(|&node| point.targets.includes(&[sim_engine::NodeNo(node)])).collect()
}

#[test]
fn a_change_in_the_number_of_masters_tests_equivalent_nodes_once() {
    assert_eq!(targets_during_failover("wait 1ms"), [0, 1, 7, 8]);
}

#[test]
fn a_command_before_the_point_sets_its_shard_apart() {
    let step = "redis-cli -p 7012 config set cluster-replica-no-failover yes";
    assert_eq!(targets_during_failover(step), [0, 1, 5, 7, 8, 12]);
}
