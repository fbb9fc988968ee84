//! Tests the fuzzer's report: its size, its order, its replay commands and the time limit.

use sim_core::{Seed, Span};
use sim_engine::{Exemption, Harm, Invariant};
use sim_fuzz::report::{
    FuzzReport, ReplayCommand, ReportContext, directory_name_in, folder_name, replay,
};
use sim_fuzz::trial::{self, CaseHarm, HarmCount, HarmKind};
use sim_fuzz::{
    CampaignStats, FailingCases, FaultKindSet, Finding, KnownIssue, ShrunkCase, Signature,
    SignatureKind, ViolationCause,
};
use sim_scenario::ScenarioFile;
use textwrap::core::display_width;

use crate::common;
#[cfg(unix)]
use crate::support::process::clean_command;
use crate::support::project::Project;
use crate::support::size::sample;

fn found(name: &str) -> ScenarioFile {
    let bytes = std::fs::read(common::path(&format!("scenarios/found/{name}.toml"))).unwrap();
    sim_scenario::parse("found.toml", &bytes, &[]).unwrap()
}

/// Results that are made up, so that the layout can be tested without searching.
struct Results {
    tally: CampaignStats,
    findings: Vec<Finding>,
    file: ScenarioFile,
}

impl Results {
    fn new() -> Results {
        let count = HarmCount { cases: 1_000_000, max: 123_456_789, worst_seed: 987_654_321 };
        let kinds = [HarmKind::AllowedLoss, HarmKind::DualMasters, HarmKind::OngoingOutage];
        let mut stats = CampaignStats::default();
        stats.case_count = 1_000_000;
        stats.property_cases =
            Invariant::PROPERTIES.into_iter().map(|it| (it, 1_000_000)).collect();
        stats.exemptions = Exemption::ALL.into_iter().map(|it| (it, 1_000)).collect();
        stats.harm = kinds.into_iter().map(|kind| (kind, count)).collect();
        Results { tally: stats, findings: Vec::new(), file: found("restarted_master_is_empty") }
    }

    fn add_unshrunk(&mut self, signature: Signature, seed: u64, harm: Harm) {
        let cases = FailingCases {
            count: 1,
            worst: Some(CaseHarm { seed, harm }),
            ..FailingCases::default()
        };
        self.tally.violations.insert(signature, cases);
    }

    fn add(&mut self, seed: u64, cause: ViolationCause, lost_writes: u64, downtime: u64) {
        let message = format!("violation {seed} {}", "with a long description");
        let signature =
            Signature { invariant: Invariant::Durability, kind: SignatureKind::Text(message) };
        let harm = Harm { lost_writes, downtime: Span::secs(downtime), ..Harm::default() };
        self.add_unshrunk(signature.clone(), seed, harm);
        let (file, versions) = (self.file.clone(), Vec::new());
        let shrunk = ShrunkCase {
            file,
            candidates_tried: 0,
            cause: cause.clone(),
            versions,
            harm,
            server_evidence: None,
        };
        let (fault_kinds, seed) = (FaultKindSet::of(&shrunk.file), Seed(seed));
        self.findings.push(Finding {
            signature,
            merged_signatures: Vec::new(),
            fault_kinds,
            seed,
            shrunk,
            cause,
        });
    }

    fn report(&self) -> FuzzReport<'_> {
        FuzzReport { stats: &self.tally, findings: &self.findings }
    }

    fn screen(&self, context: &ReportContext) -> String {
        let mut text = Vec::new();
        self.report().write_brief(context, &mut text).unwrap();
        String::from_utf8(text).unwrap()
    }
}

fn known() -> ViolationCause {
    ViolationCause::KnownIssue(KnownIssue::all().iter().max_by_key(|it| it.name.len()).unwrap())
}

/// Returns the seeds of the replay commands, in order.
fn seeds(screen: &str) -> Vec<u64> {
    let commands = screen.split("\n  sim fuzz ").skip(1);
    let id = commands.map(|command| command.split_once("--show ").unwrap().1);
    id.map(|id| id.split(['-', ' ', '\n']).next().unwrap().parse().unwrap()).collect()
}

#[track_caller]
fn assert_fits(screen: &str) {
    assert!(screen.lines().count() <= 22, "{screen}");
    assert!(screen.lines().all(|line| display_width(line) <= 80), "{screen}");
}

#[test]
#[ignore = "slow"]
fn the_screen_fits_and_known_findings_never_displace_new_ones() {
    let promise = Signature::of_promise(&format!("expect on 7000 get {} = 1", "키".repeat(90)));
    for (known_count, new_count) in sample(2, [(200, 200), (200, 1), (200, 0), (1, 0), (0, 0)]) {
        let mut results = Results::new();
        for seed in 0..known_count {
            results.add(1_000 + seed, known(), 1_000_000, 600);
        }
        for seed in 0..new_count {
            results.add(2_000 + seed, ViolationCause::Unknown, 0, 1);
        }
        if new_count > 1 {
            results.add_unshrunk(promise.clone(), u64::MAX, Harm::default());
        }
        for (path_length, notes) in [(1, 0), (20, 1), (200, 4), (2_000, 0), (2_000, 20)] {
            let path = "경/".repeat(path_length);
            let context = ReportContext {
                failed_promises: vec![promise.clone(); usize::from(new_count > 1)],
                notes: vec!["a note ".repeat(20); notes],
                details: Some(format!("{path}report.txt").into()),
                replay: ReplayCommand { fuzz_args: vec!["--out".into(), path], run_args: vec![] },
                ..ReportContext::default()
            };
            let screen = results.screen(&context);
            assert_fits(&screen);
            let expected = match new_count {
                0 => 1_000..=1_999,
                1 => 2_000..=2_999,
                _ => u64::MAX..=u64::MAX,
            };
            let shown = seeds(&screen);
            assert_eq!(shown.is_empty(), known_count == 0, "{screen}");
            assert!(shown.iter().all(|seed| expected.contains(seed)), "{screen}");
            assert!(screen.contains(&format!("{new_count} new, {known_count} known")), "{screen}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn findings_are_sorted_by_lost_writes_and_then_by_downtime() {
    let mut results = Results::new();
    results.add(1, known(), 0, 5);
    results.add(2, known(), 0, 90);
    assert_eq!(seeds(&results.screen(&ReportContext::default())), [2, 1]);
    results.add(3, known(), 7, 0);
    results.add(4, known(), 8, 1);
    let screen = results.screen(&ReportContext::default());
    assert_eq!(seeds(&screen), [4, 3], "{screen}");
    assert!(screen.contains("The replay loses 8 writes. Resembles `"), "{screen}");
}

#[test]
fn failures_that_were_not_shrunk_are_listed() {
    let mut results = Results::new();
    let signature = Signature {
        invariant: Invariant::Durability,
        kind: SignatureKind::Text("a write is lost".into()),
    };
    results.add_unshrunk(signature, 17, Harm { lost_keys: 3, ..Harm::default() });
    let screen = results.screen(&ReportContext::default());
    let entry = "Not shrunk: durability: a write is lost\n  \
                 sim fuzz --show 17 | sim run -\n";
    assert!(screen.contains(entry), "{screen}");
    assert_eq!(results.report().worst_new_kind(), None);
    assert!(screen.contains("0 new, 0 known; 1 violation not shrunk."), "{screen}");
    assert!(screen.starts_with("UNDECIDED"), "{screen}");
}

#[test]
fn findings_with_the_same_violation_and_faults_have_different_directories() {
    let mut results = Results::new();
    results.add(1, known(), 0, 0);
    let finding = results.findings[0].clone();
    let other = Finding { seed: Seed(finding.seed.0 + 1), ..finding.clone() };
    let both = [finding, other];
    let name = |index| directory_name_in(std::path::Path::new("findings"), &both[index], &both);
    assert_eq!(name(0), folder_name(&both[1]));
    assert_ne!(name(0), name(1));
}

#[test]
fn each_promise_has_its_own_short_directory_name() {
    let mut results = Results::new();
    results.add(1, known(), 0, 0);
    let name = |operator: &str| {
        let signature =
            Signature::of_promise(&format!("expect on 7000 get {} {operator} 1", "k".repeat(300)));
        folder_name(&Finding { signature, ..results.findings[0].clone() })
    };
    assert_ne!(name("<"), name(">"));
    assert!(name("<").len() < 150);
}

#[test]
fn the_worst_test_case_does_not_depend_on_the_order_of_merging() {
    let stats = |(worst_seed, size): (u64, u64)| {
        let mut results = Results::new();
        let count = HarmCount { cases: 1, max: size, worst_seed };
        results.tally.harm = [(HarmKind::AllowedLoss, count)].into();
        let harm = Harm { lost_keys: size, ..Harm::default() };
        results.add_unshrunk(Signature::of_promise("expect cluster ok"), worst_seed, harm);
        results.tally
    };
    let mut parts = [(1, 2), (9, 5), (4, 5)].map(stats);
    for _ in 0..parts.len() {
        parts.rotate_left(1);
        let mut total = CampaignStats::default();
        for part in &parts {
            total.merge(part);
        }
        assert_eq!(
            total.harm[&HarmKind::AllowedLoss],
            HarmCount { cases: 3, max: 5, worst_seed: 4 }
        );
        assert_eq!(total.violations.values().next().unwrap().worst.unwrap().seed, 4);
    }
}

#[test]
#[ignore = "slow"]
fn the_explanation_includes_steps_that_only_prepare_the_violation() {
    let file = found("forgotten_master_is_not_replaced");
    let broken = trial::run_case(&trial::load(&file).unwrap()).violations;
    let text = replay::annotated_scenario(&file, broken.first().unwrap());
    let header: String = text.lines().take_while(|line| line.starts_with('#')).collect();
    for step in ["is killed", "cluster forget"] {
        assert!(header.to_lowercase().contains(step), "{text}");
    }
}

#[test]
fn a_failed_promise_is_explained_by_its_lost_write() {
    let text = "cluster = { masters = 3, replicas-per-master = 1, formed = true }\n\
                config.cluster-node-timeout = 1000\n\
                workload = [{ name = 'shop', rate = 20, started = true }]\n\
                script.steps = ['wait 1s', 'kill 7000 for 100ms', 'wait 4s', 'expect workload shop lost = 0']";
    let file = sim_scenario::parse("shop.toml", text.as_bytes(), &[]).unwrap();
    let text =
        replay::annotated_scenario(&file, &Signature::of_promise("expect workload shop lost = 0"));
    assert!(text.contains("acknowledges the write") && text.contains("7000 is killed"), "{text}");
}

#[test]
#[ignore = "slow"]
fn reaching_the_time_limit_is_a_normal_end() {
    let project = Project::with(&[]);
    let finished = project.sim("fuzz --for 200ms --jobs 1 --out hunt");
    std::assert_matches!(finished.code, Some(0 | 1 | 3 | 4), "{finished:?}");
    let is_undecided = finished.code == Some(4);
    assert_eq!(finished.stdout.contains("UNDECIDED"), is_undecided, "{finished:?}");
    // The search announces itself, and a slow machine also logs its progress.
    let messages = finished.stderr.lines().filter(|line| !line.starts_with("running "));
    assert_eq!(messages.count(), if is_undecided { 3 } else { 1 }, "{finished:?}");
    assert_fits(&finished.stdout);
    assert!(project.has("hunt/report.txt") && project.has("hunt/report.html"));

    // A fast machine could inject every fault in 200 ms.
    project.sim("fuzz --for 1us --out brief").assert(0, &["PARTIAL: "]).assert_lacks("UNDECIDED");
    assert!(project.read("brief/report.txt").contains("faults never injected"));
}

#[test]
#[ignore = "slow"]
fn a_failed_promise_is_reported_even_if_its_cause_is_known() {
    let scenario = "cluster = { masters = 3, replicas-per-master = 1, formed = true }\n\
                    config.cluster-node-timeout = 2000\n\
                    script.steps = ['expect invariant durability holds']";
    let profile = "base = 'partitions'\nsettings.appendonly = ['no']\nweights.kill = 1000";
    let project = Project::with(&[("mine.toml", scenario), ("kills.toml", profile)]);
    let finished = project.sim("fuzz mine.toml --profile kills.toml --seeds 0..19");
    finished.assert(1, &["FAILED: a promise", "Counterexample: replicated-writes-survive"]);
}

#[test]
#[ignore = "slow"]
fn show_rejects_what_it_cannot_replay() {
    let project = Project::with(&[]);
    project.sim("fuzz --show seven").assert(2, &["invalid `--show seven`"]);
    project.sim("fuzz --show 0-nothing").assert(2, &["no finding `0-nothing`"]);
    project.sim("fuzz --show 0 --out missing").assert(2, &["missing is not a campaign"]);
    project.sim("fuzz --show 0 --out hunt --as redis-8.10").assert(2, &["remove either"]);
    assert!(!project.has("missing"));
}

#[cfg(unix)]
#[test]
#[ignore = "slow"]
fn printed_commands_replay_their_findings() {
    let profile =
        "steps = '1..2'\nmasters = 3\nreplicas-per-master = 1\ndefects = ['pfail-is-fail']\n";
    let project = Project::with(&[("my profile.toml", profile)]);
    let program = std::path::Path::new(env!("CARGO_BIN_EXE_sim"));
    let shell = |script: &str| {
        let path = format!("{}:/usr/bin:/bin", program.parent().unwrap().display());
        let mut shell = clean_command("/bin/sh");
        shell.args(["-c", script]).env("PATH", path).current_dir(project.path(""));
        crate::support::project::Finished::of(&mut shell)
    };
    let long = format!("--out 'a hunt/{}'", "x".repeat(100));
    let mut transcripts = Vec::new();
    for out in ["", &long] {
        let search = "sim fuzz --as redis-8.10 --profile 'my profile.toml' --seeds 0..9";
        let screen = shell(&format!("{search} {out}")).stdout;
        // The first finding is printed during the search.
        assert_fits(&screen[screen.find("FAILED").unwrap()..]);
        let command = screen.split_once("\n  sim fuzz ").expect("a finding").1;
        let command = command.split_inclusive("| sim run -").next().unwrap();
        let replayed = shell(&format!("sim fuzz {command}"));
        replayed.assert(1, &["violated", "# Violation: "]);
        transcripts.push(replayed.stdout);
    }
    assert_eq!(transcripts[0], transcripts[1]);
}

#[test]
#[ignore = "slow"]
fn shrink_states_the_harm_and_the_known_weakness() {
    let shrunk = Project::with(&[]).sim("fuzz shrink @found/restarted_master_is_empty");
    shrunk.assert(0, &["\n# The replay loses ", "\n# The cause is `quick-restart-loses-data`"]);
}

#[test]
#[ignore = "slow"]
fn anomalies_follow_the_harm_to_clients() {
    let mut results = Results::new();
    results.add(1, known(), 0, 90);
    results.findings[0].signature.invariant = Invariant::OneVotePerEpoch;
    results.add(2, known(), 0, 1);
    assert_eq!(seeds(&results.screen(&ReportContext::default())), [2, 1]);
}

#[test]
fn only_untested_properties_stay_on_the_screen() {
    let mut results = Results::new();
    let screen = results.screen(&ReportContext::default());
    assert!(!screen.contains("tested") && !screen.contains("exemption"), "{screen}");

    results.tally.property_cases.insert(Invariant::Durability, 0);
    assert!(results.screen(&ReportContext::default()).contains("\nnever tested: durability\n"));

    let mut full = Vec::new();
    results.report().write(None, &mut full).unwrap();
    let full = String::from_utf8(full).unwrap();
    assert!(full.contains("availability 1000000") && full.contains("exemption `"), "{full}");
}

/// Returns the scenario of a finding that has these steps and this harm, and no clients.
fn diagnosed(steps: &[&str], invariant: Invariant, harm: Harm) -> String {
    let text = format!(
        "cluster = {{ masters = 3, formed = true }}\nconfig.cluster-node-timeout = 1000\n\
         script.steps = {steps:?}"
    );
    let file = sim_scenario::parse("a.toml", text.as_bytes(), &[]).unwrap();
    let cause = ViolationCause::Unknown;
    let shrunk = ShrunkCase {
        file,
        candidates_tried: 0,
        cause,
        versions: Vec::new(),
        harm,
        server_evidence: None,
    };
    replay::diagnosed_scenario(
        &shrunk,
        &Signature { invariant, kind: SignatureKind::Text("a violation".into()) },
    )
}

#[test]
fn a_lasting_outage_names_the_faults_that_never_end() {
    let harm = Harm { downtime: Span::secs(5), is_down: true, ..Harm::default() };
    for (fault, note) in [
        ("kill 7000", " (7000 stays dead)"),
        ("partition 7000 | rest", " (a partition never heals)"),
        ("partition 7000 | rest for 1s", ""),
    ] {
        let text = diagnosed(&[fault, "wait 5s"], Invariant::Availability, harm);
        assert!(
            text.contains(&format!(
                "# The replay ends in an outage, after 5s of downtime{note}.\n"
            )),
            "{text}"
        );
    }
}

#[test]
fn a_write_that_is_lost_after_its_workload_has_stopped_is_explained() {
    let text = "cluster = { masters = 3, replicas-per-master = 1, formed = true }\n\
                config.cluster-node-timeout = 1000\n\
                workload = [{ name = 'shop', rate = 20, started = true }]\n\
                script.steps = ['partition 7000 | rest', 'wait 800ms', 'stop workload shop', \
                'wait 4s', 'expect workload shop lost = 0']";
    let file = sim_scenario::parse("shop.toml", text.as_bytes(), &[]).unwrap();
    let text =
        replay::annotated_scenario(&file, &Signature::of_promise("expect workload shop lost = 0"));
    assert!(text.contains("acknowledges the write") && text.contains("7003 is promoted"), "{text}");
}

#[test]
#[ignore = "slow"]
fn a_long_campaign_prints_a_remedy_before_it_ends() {
    use std::io::{BufRead as _, BufReader};
    use std::process::Stdio;

    let project = Project::with(&[]);
    let mut command = project.command("fuzz @node_down --seeds 433..999999");
    let mut search = command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
    let mut lines = BufReader::new(search.stdout.take().unwrap()).lines().map(Result::unwrap);
    let remedy = lines.find(|line| line.starts_with("Remedy"));
    search.kill().unwrap();
    search.wait().unwrap();
    assert!(remedy.unwrap().starts_with("Remedy for this counterexample: `appendonly yes`"));
}
