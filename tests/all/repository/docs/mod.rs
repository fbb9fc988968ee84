//! Checks the examples, links and coverage of the manual, and the topics of `sim man`.

#[cfg(unix)]
mod console;
mod search;

use std::collections::BTreeSet;
use std::path::PathBuf;

use sim_analysis::report::SweepReport;
use sim_analysis::sweep;
use sim_core::Seed;
use sim_runner::{Ending, Options, Silence};
use sim_scenario::{condition, step};

use crate::common;
use crate::support::process::sim_command;
use crate::support::project::{Finished, Project};
use crate::support::size::sample;

const README: &str = include_str!("../../../../README.md");
const CHANGELOG: &str = include_str!("../../../../CHANGELOG.md");
const INDEX: &str = include_str!("../../../../docs/README.md");
const WORKLOADS: &str = include_str!("../../../../docs/workloads.md");
const SWEEPS: &str = include_str!("../../../../docs/sweeps.md");
const LESSONS: &str = include_str!("../../../../docs/tables/lesson-format.md");
const SNAPSHOTS: &str = include_str!("../../../../docs/snapshots.md");
const SCENARIO: &str = include_str!("../../../../docs/scenario.md");
const STEPS: &str = include_str!("../../../../docs/steps.md");
const CONDITIONS: &str = include_str!("../../../../docs/conditions.md");
const RUNBOOKS: &str = include_str!("../../../../docs/runbooks.md");
const DATA: &str = include_str!("../../../../docs/data.md");
const ENVIRONMENT: &str = include_str!("../../../../docs/tables/environment.md");
const JSON: &str = include_str!("../../../../docs/tables/json.md");

/// Returns the path and text of every page of the manual except the index.
fn pages() -> Vec<(PathBuf, String)> {
    let mut pages = common::files_below("docs", "md");
    pages.retain(|(path, _)| !path.ends_with("README.md"));
    pages
}

#[test]
fn the_index_links_to_every_page() {
    for (path, _) in pages() {
        let relative = path.strip_prefix(common::path("docs")).unwrap();
        let link = format!("]({})", relative.display()).replace('\\', "/");
        assert!(INDEX.contains(&link), "{link}");
    }
}

#[test]
fn sim_man_serves_every_page() {
    let project = Project::with(&[]);
    let pages = pages();
    let names: Vec<&str> =
        pages.iter().map(|(path, _)| path.file_stem().unwrap().to_str().unwrap()).collect();
    project.sim("man no-such-page").assert(2, &names);
    // `versions` is also a command, so its page is only shown on a terminal.
    for (name, (_, text)) in
        sample(3, names.iter().zip(&pages).filter(|(name, _)| **name != "versions"))
    {
        let title = text.lines().next().unwrap().trim_start_matches("# ");
        let printed = man(name);
        assert_eq!(printed.lines().nth(1), Some(title), "{name}");
        assert!(!printed.contains("\n<!--"), "{name}");
    }
}

/// Each `NAME` that the program or the manual mentions as `sim help NAME` or `sim man NAME`, with a
/// text that it must show.
const MENTIONED_TOPICS: &[(&str, &str)] = &[
    ("changelog", "Corrected results"),
    ("conditions", "nodes agree"),
    ("data", "Data size and write rate"),
    ("exit-codes", "Fuzzing campaigns"),
    ("faults", "before fsync"),
    ("findings", "Bugs outside the catalogue"),
    ("first-test", "Store a snapshot"),
    ("fuzz-profiles", "Fuzz profiles"),
    ("fuzzing", "The campaign directory"),
    ("guides", "predictions"),
    ("invariants", "one-vote-per-epoch"),
    ("lessons", "[lesson]"),
    ("limits", "What is not modelled"),
    ("listings", "--cluster call"),
    ("logs", "Ambiguous causes"),
    ("measures", "stranded-keys"),
    ("packet", "drop 10%"),
    ("paste", "Declare every node"),
    ("placement", "Placement of masters and replicas"),
    ("quorum", "A majority of the masters"),
    ("scenario", "Crash points"),
    ("servers", "Check that a run is deterministic"),
    ("snapshots", "Snapshot files"),
    ("steps", "repeat = 3"),
    ("upgrading", "If a snapshot differs"),
    ("workloads", "lost-by-failover"),
];

#[test]
fn every_mentioned_topic_shows_its_text() {
    let mut files = common::files_below("docs", "md");
    for (directory, extension) in [("src", "rs"), ("src", "toml"), ("crates", "rs")] {
        files.extend(common::files_below(directory, extension));
    }
    let texts = files.iter().map(|(_, text)| text.as_str()).chain([README, CHANGELOG]);

    let mut mentioned = BTreeSet::new();
    for text in texts {
        for rest in ["sim help ", "sim man "].iter().flat_map(|start| text.split(start).skip(1)) {
            let name = rest.split(|c: char| !c.is_ascii_lowercase() && c != '-').next().unwrap();
            if name.starts_with(|c: char| c.is_ascii_lowercase()) {
                mentioned.insert(name);
            }
        }
    }
    // These are commands, whose pages only a terminal shows. A unit test of the manual covers them.
    mentioned.retain(|name| !["page", "tradeoff"].contains(name));
    assert_eq!(mentioned, MENTIONED_TOPICS.iter().map(|&(name, _)| name).collect());

    for (name, expected) in sample(3, MENTIONED_TOPICS) {
        assert!(man(name).contains(expected), "`sim man {name}` lacks `{expected}`");
    }
}

#[test]
fn every_step_is_a_topic() {
    for verb in sample(2, step::verbs()) {
        assert!(man(verb).contains(verb), "{verb}");
    }

    // `start` is also a name for the page on installation.
    let start = man("start");
    assert!(start.contains("start 7000 7001") && start.contains("cargo install"), "{start}");
}

#[test]
fn help_finds_pages_and_headings() {
    let project = Project::with(&[]);
    let cases = [
        ("limits", "Limits of the model"),
        ("exit-codes", "SIGTERM"),
        ("exit code", "SIGTERM"),
        ("upgrading", "model revision"),
        ("pytest", "sim_args"),
        ("helm", "Bitnami"),
        ("TLS", "SIM_TLS_CA"),
        ("server-versions", "valkey-9.1"),
    ];
    for (words, expected) in sample(3, cases) {
        project.sim(&format!("help {words}")).assert(0, &[expected]);
    }
    project.sim("man tls").assert(0, &["sim man served-clusters"]).assert_lacks("pytest");
    assert_eq!(man("helm").matches("defaultConfigOverride").count(), 1);
}

#[test]
#[ignore = "slow"]
fn help_explains_the_protocol() {
    let project = Project::with(&[]);
    project.sim("help gossip").assert(0, &["Glossary", "loglevel=debug", "sim man protocol"]);
    project.sim("help quorum").assert(0, &["A majority of the masters", "quorum reached"]);
    project.sim("help heartbeat").assert(0, &["Gossip", "loglevel=debug"]);
    project.sim("help raft").assert(0, &["Epochs and Raft", "sim man protocol"]);
    project.sim("help resharding").assert(0, &["Repair an open slot"]);

    // This word also occurs in a step, which must not hide its definitions.
    project.sim("help epoch").assert(0, &["config epoch", "let epoch", "sim man protocol"]);
}

#[test]
#[ignore = "slow"]
fn help_searches_the_glossary_and_the_index() {
    let project = Project::with(&[]);
    project.sim("help Split Brain").assert(0, &["two masters serve"]).assert_lacks("quorum");
    project.sim("help promises").assert(0, &["An `expect` step"]);
    project.sim("help bridged").assert(0, &["Glossary", "cut zone a"]);
    project.sim("help failure domain").assert(0, &["Glossary", "fail together"]);
    project.sim("help latency").assert(0, &["sim man environment"]).assert_lacks("Glossary");
}

#[test]
#[ignore = "slow"]
fn help_lists_the_choices_for_a_common_or_unknown_word() {
    let project = Project::with(&[]);
    project.sim("help real").assert(0, &["Add a real server: `sim man served-clusters`"]);
    project
        .sim("help failover")
        .assert(0, &["failover 7003", "about failover: `sim man protocol`"]);
    for word in ["no-such-page", "?!"] {
        project.sim(&format!("help {word}")).assert(2, &["has no page", "first-test", "limits"]);
    }
}

#[test]
fn help_searches_for_words_that_start_with_a_dash() {
    let project = Project::with(&[]);
    project.sim("help kill -9").assert(0, &["the same as `kill`"]);
    project.sim("help redis-cli --cluster fix").assert(0, &["fix"]);
    project.sim("help --survive").assert(0, &["--survive"]).assert_lacks("Usage");

    project.sim("help --help").assert(0, &["Usage: sim"]);

    // The options of every command still apply, and `--out` writes nothing.
    project.sim("help --color always quorum").assert(0, &["\x1b[", "majority"]);
    project.sim("help quorum --color=never").assert(0, &["majority"]).assert_lacks("\x1b[");
    project.sim("help --out pages");
    assert!(!project.has("pages"));
}

#[test]
fn help_finds_every_scenario_key() {
    let project = Project::with(&[]);
    project.sim("help script.auto-wait").assert(0, &["cluster settles", "sim man steps"]);
    project.sim("help cluster.auto-wait").assert(2, &["has no page"]);

    let schema = sim_scenario::schema();
    let tables = schema["$defs"].as_object().unwrap().values().chain([&schema]);
    let keys = tables.filter_map(|table| table["properties"].as_object()).flatten();
    // The help of a command takes precedence.
    let keys = keys
        .filter(|(key, _)| !["test", "lesson", "why", "check", "versions"].contains(&key.as_str()));
    for (key, _) in sample(3, keys) {
        let help = project.sim(&format!("help {key}"));
        let (_, rows) = help.assert(0, &[]).stdout.split_once("Scenario keys\n").expect(key);
        assert!(rows.lines().any(|line| line.ends_with(key)), "{rows}");
    }
}

#[test]
fn help_explains_the_capitals_of_reports() {
    let project = Project::with(&[]);
    let words = "EXPOSED LOSES OUTAGE STAYS PASSED FAILED PARTIAL UNDECIDED NEW REGRESSION CHANGED DIFFERS LOST NO \
                 STALLS UNCERTAIN UNMET";
    for word in sample(2, words.split(' ')) {
        project.sim(&format!("help {word}")).assert(0, &["Glossary", word]);
    }
    project.sim("help CLUSTERDOWN").assert(0, &["Glossary", "refuses clients"]);
    project.sim("help CLUSTERUP").assert(2, &["has no page"]);
}

#[test]
fn only_man_treats_a_word_as_an_output_directory() {
    let project = Project::with(&[]);
    std::fs::create_dir(project.path("helm")).unwrap();

    project.sim("help helm").assert(0, &["Bitnami"]);
    assert!(!project.path("helm/sim.1").exists());

    project.sim("man helm").assert(0, &[]);
    assert!(project.path("helm/sim.1").exists());
}

/// Returns the output of `sim man TOPIC`.
fn man(topic: &str) -> String {
    let output = sim_command().args(["man", topic]).output().unwrap();
    assert!(output.status.success(), "`sim man {topic}` failed");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn every_step_and_condition_is_described() {
    let steps = [STEPS, CONDITIONS, RUNBOOKS].concat();
    for verb in step::verbs().filter(|verb| *verb != "#") {
        let forms = [format!("`{verb} "), format!("`{verb}`")];
        assert!(forms.iter().any(|form| steps.contains(form)), "{verb}");
    }
    for word in condition::CONDITION_KEYWORDS.iter().chain(&condition::PREDICATES) {
        assert!(
            steps.contains(&format!(" {word}")) || steps.contains(&format!("`{word}")),
            "{word}"
        );
    }
    for (view, _) in condition::PEER_STATUSES {
        assert!(CONDITIONS.contains(&format!("`{view}`")), "{view}");
    }
}

#[test]
fn every_key_is_described() {
    let schema = sim_scenario::schema();
    let tables = schema["$defs"].as_object().unwrap().values().chain([&schema]);
    for key in
        tables.filter_map(|table| table["properties"].as_object()).flatten().map(|(key, _)| key)
    {
        let shown = ["`{}", "[{}", "[[{}"].map(|form| form.replace("{}", key));
        let pages = [SCENARIO, DATA, ENVIRONMENT, STEPS, RUNBOOKS, WORKLOADS, LESSONS, SNAPSHOTS];
        let is_in = |page: &str| shown.iter().any(|form| page.contains(form));
        assert!(pages.into_iter().any(is_in), "{key}");
    }
}

#[test]
fn every_example_scenario_runs_to_completion() {
    for document in [SCENARIO, DATA, STEPS, CONDITIONS, RUNBOOKS, WORKLOADS, LESSONS, SNAPSHOTS] {
        let examples = blocks(document, "toml");
        assert!(!examples.is_empty());
        for example in sample(2, examples) {
            let plan = match sim_scenario::load("example", example.as_bytes(), &[]) {
                Ok(plan) => plan,
                Err(rejected) => panic!("{}", rejected.render()),
            };
            let summary = sim_runner::run(&plan, &Options::default(), &mut Silence).summary;
            assert_eq!(summary.ending, Ending::Done, "{example}\n{:?}", summary.failure);
        }
    }
}

#[test]
fn example_scenarios_have_no_warnings() {
    for (path, page) in pages() {
        for example in blocks(&page, "toml").into_iter().filter(|block| block.contains("script")) {
            let plan = sim_scenario::load("example", example.as_bytes(), &[]).unwrap();
            assert_eq!([plan.warnings(), plan.model_warnings()].concat(), [], "{}", path.display());
        }
    }
}

#[test]
fn the_example_of_a_runbook_fails_over() {
    let project = Project::with(&[("a.toml", blocks(RUNBOOKS, "toml")[0])]);
    let promoted = "172.20.0.4:6379@16379 master";
    project.sim("run a.toml").assert(0, &[promoted, "master,fail"]).assert_lacks("warning");
}

/// Returns the contents of the fenced code blocks in the given language.
fn blocks<'a>(document: &'a str, language: &str) -> Vec<&'a str> {
    let fence = format!("```{language}\n");
    document.split(fence.as_str()).skip(1).filter_map(|rest| rest.split("```").next()).collect()
}

#[test]
fn quoted_scenarios_match_their_files() {
    let [abridged] = blocks(README, "toml")[..] else { panic!("expected one scenario") };
    let mut node_down = include_str!("../../../../scenarios/node_down.toml").lines();
    for line in abridged.lines() {
        assert!(node_down.any(|original| original == line), "{line}");
    }

    let protocol = include_str!("../../../../docs/protocol.md");
    assert_eq!(blocks(protocol, "toml"), [include_str!("../../../../examples/failover.toml")]);

    let resharding = include_str!("../../../../docs/guides/resharding.md");
    assert_eq!(blocks(resharding, "toml"), [include_str!("../../../../examples/reshard.toml")]);

    let procedure = include_str!("../../../../docs/guides/check-procedure.md");
    let example = include_str!("../../../../examples/replace_replica.toml");
    assert_eq!(blocks(procedure, "toml"), [example]);

    let guide = include_str!("../../../../docs/guides/fuzz-cluster.md");
    assert_eq!(
        blocks(guide, "toml"),
        [
            include_str!("../../../../examples/six_nodes.toml"),
            include_str!("../../../../examples/two_zones.toml"),
            include_str!("../../../../examples/shop.toml"),
            include_str!("../../../../examples/three_zones.toml"),
            include_str!("../../../../examples/faults.toml")
        ]
    );
}

#[test]
#[ignore = "slow"]
fn the_readme_steps_for_a_first_scenario_work() {
    let project = Project::with(&[]);
    for command in ["new first.toml", "test first.toml --update"] {
        assert!(README.contains(&format!("`sim {command}`")), "{command}");
        project.sim(command).assert(0, &[]);
    }
    project.sim("test first.toml --seeds 0..99").assert(0, &[]);
    let snapshot = project.read("snapshots/first.snap");
    assert!(
        snapshot.contains("cluster_state:ok") && snapshot.contains("master,fail"),
        "{snapshot}"
    );
}

#[test]
fn the_snapshot_of_the_example_test_is_shipped() {
    let mut command = sim_command();
    command.args(["test", "examples/rejoin.toml", "--seeds", "0..2"]).current_dir(common::path(""));
    Finished::of(&mut command).assert(0, &["1 passed"]);
}

#[test]
fn the_picture_of_a_failover_is_current() {
    let mut sim = sim_command();
    let drawn = sim.args(["timeline", "@segfault", "--format", "svg"]).output().unwrap().stdout;
    let stored = include_str!("../../../../docs/failover.svg").replace("\r\n", "\n");
    let update = "cargo run -- timeline @segfault --format svg > docs/failover.svg";
    assert!(drawn == stored.as_bytes(), "the picture is out of date: {update}");
}

/// Returns the anchor that GitHub generates for a heading.
fn anchor(heading: &str) -> String {
    let heading = heading.trim_start_matches('#').trim().to_lowercase();
    let kept = heading.chars().filter(|c| c.is_alphanumeric() || matches!(c, ' ' | '-' | '_'));
    kept.map(|c| if c == ' ' { '-' } else { c }).collect()
}

/// Returns the headings of a page, ignoring `#` lines in code blocks.
fn headings(page: &str) -> impl Iterator<Item = &str> {
    page.split("```").step_by(2).flat_map(str::lines).filter(|line| line.starts_with('#'))
}

#[test]
fn every_link_resolves() {
    let pages = common::files_below("docs", "md").into_iter().map(|(path, _)| path);
    let more =
        ["README.md", "CHANGELOG.md", "CONTRIBUTING.md", "benches/peer/README.md", "web/README.md"]
            .map(common::path);
    for page in pages.chain(more) {
        let text = std::fs::read_to_string(&page).unwrap();
        let links = text.split("](").skip(1).filter_map(|rest| rest.split([')', ' ']).next());
        for link in links.filter(|link| !link.starts_with("http")) {
            let (file, heading) = link.split_once('#').unwrap_or((link, ""));
            let target = if file.is_empty() { page.clone() } else { page.with_file_name(file) };
            assert!(target.exists(), "{}: broken link {link}", page.display());
            if !heading.is_empty() {
                let text = std::fs::read_to_string(&target).unwrap();
                let exists = headings(&text).any(|line| anchor(line) == heading);
                assert!(exists, "{}: broken link {link}", page.display());
            }
        }
    }
}

#[test]
fn the_sweep_json_example_is_current() {
    let text = include_bytes!("../../../../scenarios/master_dies.toml");
    let plan = sim_scenario::load("master_dies.toml", text, &["seed=0".to_owned()]).unwrap();
    let measures = [sweep::Measure::parse("pfail", &plan).unwrap()];
    let seeds: sweep::Seeds = "0".parse().unwrap();
    let sweep = sweep::Sweep { plan: &plan, measures: &measures, seeds };
    let run = sweep.run_one(Seed(0));
    let results = sweep::Results { measures: measures.to_vec(), runs: vec![run] };
    let report = SweepReport { title: &plan.header.title, seeds, results: &results };
    let mut printed = Vec::new();
    report.json(&mut printed).unwrap();
    assert_eq!(blocks(JSON, "json")[1], String::from_utf8(printed).unwrap());
}

#[test]
fn the_example_steps_in_the_schema_are_valid() {
    let shown =
        sim_scenario::schema()["$defs"]["ScriptTable"]["properties"]["steps"]["examples"].take();
    let steps = shown[0].to_string();
    assert!(steps.contains("abort after") && steps.contains("in background"), "{steps}");
    let tables = "[cluster]\nmasters = 3\n[[workload]]\nname = \"shop\"\n";
    let text = format!("{tables}[script]\nsteps = {steps}\n");
    if let Err(rejected) = sim_scenario::load("schema.toml", text.as_bytes(), &[]) {
        panic!("{}", rejected.render());
    }
}

#[test]
fn json_examples_have_the_current_version() {
    for line in blocks(JSON, "json").into_iter().flat_map(str::lines) {
        let value: serde_json::Value = serde_json::from_str(line).unwrap();
        assert_eq!(value["v"], sim_runner::report::json::VERSION);
    }
}

#[test]
fn every_measure_and_event_is_described() {
    for (name, _) in sweep::TOTALS {
        assert!(SWEEPS.contains(&format!("`{name}`")), "{name}");
    }
    for word in sweep::event::keywords() {
        assert!(SWEEPS.contains(&format!("`{word}`")), "{word}");
    }
}

#[test]
fn the_front_page_of_the_manual_has_the_contents() {
    let project = Project::with(&[]);
    let parts = ["Installation", "Start here", "Snapshot tests", "Write scenarios", "Internals"];
    project.sim("help manual").assert(0, &parts).assert_lacks(".TH");
    project.sim("man").assert(0, &parts);
    project.sim("help guides").assert(0, &["teach-class", "kubernetes"]).assert_lacks("Internals");
}

#[test]
fn only_an_unoptimised_build_adds_a_note_before_many_runs() {
    let scenario = "cluster = { masters = 3, formed = true }\nscript.steps = ['wait 1ms']";
    let project = Project::with(&[("a.toml", scenario)]);
    let few = project.sim("sweep a.toml --measure packets --seeds 0..1");
    few.assert(0, &[]).assert_lacks("unoptimised");
    let many = project.sim("sweep a.toml --measure packets --seeds 0..49");
    assert_eq!(many.assert(0, &[]).stderr.contains("unoptimised"), cfg!(debug_assertions));
}
