//! The search of `sim help WORDS`.

use sim_node::config::{self, Support};

use crate::support::project::{Finished, Project, unwrapped};
use crate::support::size::sample;

fn help(words: &str) -> Finished {
    unwrapped(Finished::of(Project::with(&[]).command("help").arg(words)))
}

/// Returns the first cell of each row of the tables in a text, without its markup.
fn first_cells(markdown: &str) -> Vec<String> {
    let lines = Vec::from_iter(markdown.lines());
    let rows =
        lines.windows(2).filter(|pair| pair[0].starts_with('|') && pair[1].starts_with("| "));
    rows.map(|pair| pair[1].split('|').nth(1).unwrap().trim().replace('`', "")).collect()
}

#[test]
fn a_question_gets_its_passage_first() {
    const FIRST_PASSAGE_MAX: usize = 420;

    let cases = [
        ("packet loss", "drop 10% 7000 -> 7001"),
        ("cluster-node-timeout", "how long a node may be unreachable"),
        ("does min-replicas-to-write prevent loss", "limits the window"),
        ("is Sentinel simulated", "Sentinel is not simulated"),
        ("clusterdown", "refuses clients"),
        ("fail HOLD", "2 T after the flag was set"),
        ("how do I slow down a disk", "slow disk 7000"),
        ("how many nodes can I simulate", "10,000"),
        ("what does exit code 2 mean", "invalid input"),
        ("clock skew", "clock-offset"),
        ("does WAIT prevent lost writes", "Only if a replica"),
        ("pause a node", "SIGSTOP"),
        ("change the seed", "--seed 2"),
        ("which Rust version do I need", "1.100"),
        ("fail?", "has not replied within the node timeout"),
    ];
    for (question, answer) in sample(2, cases) {
        let text = help(question).assert(0, &[]).stdout.clone();
        assert!(text.find(answer).is_some_and(|at| at < FIRST_PASSAGE_MAX), "{question}: {text}");
    }
    help("how do I bake sourdough bread").assert(2, &["has no page or passage"]);
}

#[test]
fn every_phase_can_be_looked_up() {
    // The names are the string literals of these two functions.
    let source = include_str!("../../../../crates/analysis/src/trace/formatter/phases.rs");
    let mut phases = Vec::new();
    for (start, end) in [("pub fn name(", "\n    }"), ("fn obstacle_name(", "\n}")] {
        let (_, rest) = source.split_once(start).unwrap();
        phases.extend(rest.split(end).next().unwrap().split('"').skip(1).step_by(2));
    }
    assert!(phases.len() > 30 && phases.contains(&"next ping"), "{phases:?}");

    for phase in sample(2, phases) {
        help(phase).assert(0, &["Phases of an outage (`sim man phases`)", phase]);
    }
}

#[test]
fn every_verdict_can_be_looked_up() {
    let programs = include_str!("../../../../docs/applications.md");
    let (_, results) = programs.split_once("### Read the results").unwrap();
    let results = results.split("\n### ").next().unwrap();
    let diagnoses = include_str!("../../../../docs/diagnosis.md");
    let (_, diagnoses) = diagnoses.split_once("## Problems that `sim diagnose` reports").unwrap();
    let verdicts = [first_cells(results), first_cells(diagnoses)].concat();
    assert!(verdicts.len() > 40, "{verdicts:?}");

    for verdict in sample(2, verdicts.iter().flat_map(|cell| cell.split(", "))) {
        help(verdict).assert(0, &[verdict]);
    }
}

#[test]
fn every_modelled_directive_can_be_looked_up() {
    let original = config::directives().map(|directive| (directive.name, directive.support));
    let later = config::all_newer_directives().map(|directive| (directive.name, directive.support));
    let modelled = original.chain(later).filter(|(_, support)| *support == Support::Modelled);
    for (name, _) in sample(2, modelled) {
        help(name).assert(0, &[&format!("`{name}` takes effect in the model")]);
    }
    help("tcp-keepalive").assert(0, &["is not modelled"]);
}
