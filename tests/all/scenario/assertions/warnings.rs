//! Warnings about assertions that pass without evidence, at Redis's default node timeout.

use sim_runner::warnings::{self, CollectOptions};
use sim_runner::{Finished, Options, Silence};
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::plan::Plan;
use sim_scenario::step::{Command, Step};

use crate::common;
use crate::scenario::assertions::plan;

/// A script whose doubtful step starts with `!`, and the step that the hint should name.
const DOUBTFUL: &[(&str, &str)] = &[
    ("segfault 7002; !wait until cluster is ok", "`wait until cluster recovers`"),
    ("kill 7002; !wait until cluster is ok; wait until 7005 is master", "cluster recovers"),
    ("kill 7002; wait 5s; !expect cluster is ok", "`wait 45s`"),
    ("kill 7002; !expect cluster is ok; start 7002; expect 7002 is master", "`wait 45s`"),
    ("isolate 7002; !expect 7005 is replica for 5s", "`wait 45s`"),
    ("kill 7005; !expect 7005 is not fail", "`wait 45s`"),
    ("kill 7002; !expect on 7000 cluster info contains cluster_state:ok", "`wait 45s`"),
    ("kill 7002; cluster nodes; !expect not output contains fail", "`wait 45s`"),
    ("after 1s kill 7002; !wait until cluster recovers; wait 2s", "`wait 1s`"),
    ("pause 7002 for 3s; !expect get foo = (nil)", "`wait until`"),
    ("kill 7005; !expect on all ping = PONG", "`expect all running`"),
    ("set foo 1; !expect not on 7000 7002 dbsize = 0", "`!=`"),
    ("set k0 1; !expect not 9 times via any get k{n} = (nil)", "`!=`"),
    ("!expect on 7000 get foo contains ':7002'", "`contains MOVED`"),
    ("!expect on 7000 get foo matches '*:7002'", "`contains MOVED`"),
    ("!expect not on 7000 get foo contains CLUSTERDOWN", "`contains MOVED` without `not`"),
    ("!expect on 7000 get foo contains ASK = 0 times", "`contains MOVED`"),
    ("on 7000 get foo; !expect output contains ':7002'", "`expect output contains MOVED`"),
    ("on 7000 get foo; !expect not output contains CLUSTERDOWN", "`expect output contains MOVED`"),
    ("!expect on 7000 get foo contains 7002", "`contains MOVED`"),
    ("on 7000 get foo | wc -l; !expect output contains 2", "`expect output contains MOVED`"),
    ("!on 7000 cluster failover; expect cluster is ok", "`expect output contains ERR`"),
    ("!on 7000 set foo 1; expect get foo = (nil)", "`expect output contains MOVED`"),
    (
        "!redis-cli --cluster del-node 127.0.0.1:7000 {7001.id}; expect cluster is ok",
        "`expect output contains",
    ),
    (
        "set foo 1; on 7002 config set min-replicas-to-write 2; !set foo 2; expect get foo != (nil)",
        "contains NOREPLICAS",
    ),
    ("isolate 7000; wait 30s; !expect not cluster is down", "`expect cluster is ok`"),
    ("cluster nodes; !expect not output contains SLAVE", "`contains slave`"),
    ("!expect on 7005 cluster nodes contains master", "`expect NODE is master`"),
    ("start workload w; isolate 7000; wait 1s; !expect workload w lost = 0", "`wait 45s`"),
    ("kill 7005; wait 30s; !expect no node sees 7005 pfail", "sees PEER ok`"),
    ("!expect not 7000 7003 are masters", "are not masters`"),
    ("!expect 7000 does not own slots 0-10000", "owns slots"),
    ("start workload w; !expect workload w lost = 0", "`wait 5s`"),
    (
        "on 7002 config set maxmemory 1; redis-cli -p 7002 --raw set foo used; !expect output contains used",
        "contains OOM`",
    ),
    ("on all set foo bar; !expect output contains OK", "`expect on all set foo bar contains OK`"),
    ("kill 7002; on 7000 7002 ping; !expect output contains PONG", "`expect on all ping"),
    ("on all role; !expect output contains master", "`expect on all role"),
    ("incrby foo 10; !expect output contains 1", "`contains 10`"),
    ("set foo 10; !expect get foo contains 1", "`contains 10`"),
    (
        "kill 7004; wait 1s; cluster nodes | grep :7004; !expect output contains connected",
        "`contains disconnected`",
    ),
    ("kill 7002; !set foo 1; set bar 2; expect output contains OK", "'Could not connect'"),
    ("!after 1s on 7000 cluster failover; wait 2s; expect 7000 is master", "without `after`"),
    (
        "kill 7002; wait until 7005 is master; start 7002; !wait until 7002 is master",
        "`wait until nodes agree`",
    ),
];

const SOUND: &[&str] = &[
    "on all ping; expect output contains PONG",
    "on all set foo bar; expect output contains MOVED; expect output contains OK",
    "redis-cli -p 7000; > cluster failover; expect output contains ERR; expect 7000 is master",
    "redis-cli -p 7000; > get foo; > set b 1; expect 7000 is master",
    "after 1s on 7003 cluster failover; wait until 7003 is master",
    "kill 7002; wait until 7005 is master; start 7002; expect 7002 is master; wait until 7002 is replica",
    r#"expect on 7000 eval 'return redis.error_reply("boom")' 0 contains boom"#,
    "wait until cluster is ok; expect nodes agree",
    "kill 7002; wait until cluster recovers; expect cluster is ok; expect 7005 is master",
    "kill 7005; expect cluster is ok",
    "kill all; start 7000; expect 7000 cluster_current_epoch = 6",
    "kill 7002; expect cluster is ok for 10s; wait until 7002 is fail",
    "kill 7002; expect 7000 sees 7002 ok for 10s",
    "pause 7002; wait 1s; expect cluster is ok; resume 7002; wait 1s; expect 7002 is master",
    "kill 7002; failover 7005 takeover; wait until cluster recovers; expect cluster is ok",
    "kill 7002; expect 7002 stopped; expect get b = (nil)",
    "on 7000 cluster failover; expect output contains ERR; expect not output contains OK",
    "expect on 7000 get foo contains MOVED",
    "expect not on 7000 7001 cluster nodes contains fail",
    "expect blpop foo 2 = (nil)",
    "start workload w; wait 1s; expect workload w lost = 0",
];

fn run_with_warnings(plan: &Plan) -> (Finished, Vec<Diagnostic>) {
    let (finished, found) = warnings::collect(&mut Silence, CollectOptions::default(), |sink| {
        sim_runner::run(plan, &Options::default(), sink)
    });
    (finished, found.warnings.into_iter().map(|warning| warning.diagnostic).collect())
}

/// Returns the warnings of a run, which must succeed.
#[track_caller]
fn warnings_of(plan: &Plan) -> Vec<Diagnostic> {
    let (finished, warnings) = run_with_warnings(plan);
    assert_eq!(finished.summary.failure, None, "{}", plan.steps.last().unwrap().text);
    warnings
}

/// Returns the warnings about single steps. The scripts here are excerpts, which may end right after
/// a fault, so `verdicts` tests the warning about that.
fn step_warnings_of(plan: &Plan) -> Vec<Diagnostic> {
    let mut warnings = warnings_of(plan);
    warnings.retain(|warning| !warning.message.starts_with("the script ends before"));
    warnings
}

#[test]
fn a_doubtful_step_gets_one_warning_that_names_a_better_step() {
    for (script, better_step) in DOUBTFUL {
        let index = script.split("; ").position(|step| step.starts_with('!')).unwrap();
        let steps: Vec<_> = script.split("; ").map(|step| step.trim_start_matches('!')).collect();
        let plan = plan("", &steps);

        let warnings = step_warnings_of(&plan);
        let [warning] = &warnings[..] else { panic!("{script}: {warnings:?}") };
        assert_eq!(warning.span, plan.steps[index].span, "{script}");
        assert!(warning.hint.as_ref().unwrap().contains(better_step), "{script}: {warning}");
    }
}

#[test]
fn a_failed_command_in_a_session_is_reported_at_its_line() {
    let plan = plan(
        "",
        &[
            "redis-cli -p 7000",
            "> set b 1",
            "> cluster failover",
            "> ping",
            "expect 7000 is master",
        ],
    );
    let warnings = warnings_of(&plan);
    let [warning] = &warnings[..] else { panic!("{warnings:?}") };
    let Step::Command(Command::RedisCli(cli)) = &plan.steps[0].step else { unreachable!() };
    assert_eq!(warning.span, cli.stdin[1].span);
}

#[test]
fn a_sound_script_gets_no_warning() {
    for script in SOUND {
        let steps: Vec<_> = script.split("; ").collect();
        assert_eq!(step_warnings_of(&plan("", &steps)), [], "{script}");
    }
}

#[test]
#[ignore = "slow"]
fn shipped_scenarios_get_no_warning() {
    let mut found = Vec::new();
    for folder in ["scenarios", "teaching/lessons", "examples"] {
        for (path, text) in common::files_below(folder, "toml") {
            if !common::is_scenario(&text) {
                continue;
            }
            let plan = common::load(path.to_str().unwrap(), &[]);
            if plan.test.ignore.is_some() {
                continue;
            }
            for warning in run_with_warnings(&plan).1 {
                let place = plan.source.location(warning.span.start);
                found.push(format!("{}:{}: {warning}", place.name, place.line));
            }
        }
    }
    assert!(found.is_empty(), "{}", found.join("\n"));
}
