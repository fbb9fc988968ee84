//! Tests that an interruption is reported in every phase of a search, and is not stored as a result.

use sim_analysis::domains::DomainKind;
use sim_fuzz::driver::directory::CampaignDir;
use sim_fuzz::driver::{
    ActivityGuard, CampaignActivity, CampaignObserver, CampaignRun, CampaignState, Limits,
    SeedShard, UnfinishedWork,
};
use sim_fuzz::{BaseScenario, Campaign, Profile, SurvivalOptions};
use sim_runner::cancellation::CancellationToken;

use crate::support::project::Project;

const CLUSTER: &str = "cluster = { masters = 3, replicas-per-master = 1, formed = true }\n\
                       config.cluster-node-timeout = 500\n";

type Phase = fn(&CampaignActivity) -> bool;

/// Cancels the campaign when a phase begins.
struct Interrupter {
    token: CancellationToken,
    phase: Phase,
}

impl CampaignObserver for Interrupter {
    fn begin_activity(&mut self, activity: CampaignActivity) -> Option<ActivityGuard> {
        if (self.phase)(&activity) {
            self.token.cancel();
        }
        None
    }
}

fn campaign_of(script: &str) -> Campaign {
    let text = format!("{CLUSTER}{script}");
    let file = sim_scenario::parse("a.toml", text.as_bytes(), &[]).unwrap();
    Campaign { profile: Profile::default(), base: Some(BaseScenario::of(file).unwrap()) }
}

/// Opens a campaign of the seeds `first..=last` in the directory `hunt`.
fn open(project: &Project, campaign: Campaign, first: u64, last: u64) -> CampaignRun {
    let state = CampaignState::new(&campaign, SeedShard::UNSHARDED, first, Some(last));
    let opened = CampaignDir::open(&project.path("hunt"), &campaign, state).unwrap();
    let jobs = rayon::ThreadPoolBuilder::new().num_threads(1).build().unwrap();
    CampaignRun { dir: Some(opened.dir), ..CampaignRun::new(campaign, opened.state, jobs) }
}

fn interrupt(mut run: CampaignRun, last_seed: u64, phase: Phase) -> Vec<UnfinishedWork> {
    let mut observer = Interrupter { token: run.token.clone(), phase };
    run.search(&Limits { time: None, last_seed }, &mut observer).unwrap().0.unfinished
}

#[test]
fn each_phase_of_a_random_search_is_left_unfinished_and_resumes() {
    let project = Project::with(&[]);
    // This seed generates a short case that has a violation.
    let search = |phase| interrupt(open(&project, super::campaign(), 19, 19), 19, phase);
    let assert_incomplete = || {
        project.sim("fuzz report hunt").assert(0, &["the report is incomplete"]);
        assert!(project.read("hunt/report.html").contains("UNDECIDED"));
    };

    let unfinished = search(|activity| matches!(activity, CampaignActivity::Searching(_)));
    std::assert_matches!(unfinished[..], [UnfinishedWork::Cases { count: 1, .. }]);
    assert_incomplete();

    let unfinished = search(|activity| matches!(activity, CampaignActivity::Shrinking(_)));
    std::assert_matches!(unfinished[..], [UnfinishedWork::Shrinking { .. }]);
    assert_incomplete();

    let unfinished = search(|activity| matches!(activity, CampaignActivity::RerunningFindings(_)));
    assert_eq!(unfinished, [UnfinishedWork::Experiments(1)]);
    assert_incomplete();

    assert_eq!(search(|_| false), []);
    project.sim("fuzz report hunt").assert(0, &[]).assert_lacks("incomplete");
    assert!(project.read("hunt/report.html").contains("PASSED"));
}

#[test]
fn a_cancelled_run_of_the_script_is_left_unfinished() {
    let project = Project::with(&[]);
    let run = open(&project, campaign_of("script.steps = ['kill 7003', 'wait 1s']"), 0, 0);
    run.token.cancel();
    assert!(interrupt(run, 0, |_| false).contains(&UnfinishedWork::FaultFreeRuns));
}

#[test]
fn a_remedy_is_left_unfinished_also_after_the_first_counterexample() {
    for stops_at_counterexample in [false, true] {
        let project = Project::with(&[]);
        let script = "script.steps = ['kill 7003', 'expect 7000 is replica']";
        let mut run = open(&project, campaign_of(script), 0, 0);
        run.stops_at_counterexample = stops_at_counterexample;
        let phase: Phase = |activity| matches!(activity, CampaignActivity::TestingRemedies(_));
        assert!(interrupt(run, 0, phase).contains(&UnfinishedWork::Remedy));
    }
}

#[test]
fn interrupted_faults_during_the_script_are_not_blamed_on_the_time() {
    let project = Project::with(&[]);
    let mut options = SurvivalOptions::default();
    options.units.extend([DomainKind::Node]);
    options.runs = Some(1);
    let script = "script.auto-wait = true\nscript.steps = ['restart 7003']";
    let campaign = campaign_of(script).with_survival_search(&options).unwrap();
    let (first, last) = campaign.profile.exhaustive.as_ref().unwrap().case_numbers().into_inner();

    let phase: Phase = |activity| matches!(activity, CampaignActivity::SearchingScript(_));
    let unfinished = interrupt(open(&project, campaign, first, last), last, phase);
    assert!(unfinished.contains(&UnfinishedWork::Script), "{unfinished:?}");
    project.sim("fuzz report hunt").assert(0, &["the report is incomplete"]);
    let page = project.read("hunt/report.html");
    assert!(page.contains("the search was interrupted") && !page.contains("ran out"), "{page}");
}

/// Each test makes `sim` wait for a named pipe, so that the signal arrives in a known phase.
#[cfg(unix)]
mod signals {
    use std::fs::{self, File};
    use std::process::{Child, Stdio};

    use rustix::process::{Pid, Signal, kill_process};

    use crate::support::process::clean_command;
    use crate::support::project::Project;
    use crate::support::served::wait_until;

    fn spawn_with_pipe(project: &Project, args: &str) -> Child {
        assert!(clean_command("mkfifo").arg(project.path("pipe")).status().unwrap().success());
        project.command(args).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
    }

    #[track_caller]
    fn assert_stopped(child: Child, code: i32, message: &str) {
        let output = child.wait_with_output().unwrap();
        assert_eq!(output.status.code(), Some(code), "{output:?}");
        assert!(String::from_utf8_lossy(&output.stderr).contains(message), "{output:?}");
    }

    #[test]
    fn a_signal_ends_work_that_has_no_partial_result() {
        for (args, signal, code, message) in [
            ("fuzz pipe --survive", Signal::INT, 130, "SIGINT: the search has not started"),
            ("fuzz shrink pipe", Signal::TERM, 143, "SIGTERM: the scenario has not been shrunk"),
            ("fuzz pipe --show 1", Signal::TERM, 143, "the scenario has not been printed"),
        ] {
            let project = Project::with(&[]);
            let child = spawn_with_pipe(&project, args);
            let _writer = File::options().write(true).open(project.path("pipe")).unwrap();
            kill_process(Pid::from_child(&child), signal).unwrap();
            assert_stopped(child, code, message);
        }
    }

    #[test]
    fn a_signal_while_the_reports_are_written_is_not_a_success() {
        let project = Project::with(&[]);
        let child = spawn_with_pipe(&project, "fuzz --seeds 4..4 --out hunt --junit pipe");
        wait_until("the report is written", || project.has("hunt/report.txt"));
        kill_process(Pid::from_child(&child), Signal::TERM).unwrap();

        assert!(fs::read_to_string(project.path("pipe")).unwrap().contains("<testsuite"));
        assert_stopped(child, 143, "stopped by SIGTERM after the search");
        project.sim("fuzz report hunt").assert(0, &[]).assert_lacks("incomplete");
    }
}
