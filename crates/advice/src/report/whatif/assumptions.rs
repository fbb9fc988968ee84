//! The assumptions behind a what-if verdict, and the settings that could invalidate it.

use std::collections::BTreeSet;
use std::io;

use crate::report::whatif::words::{WrappingWriter, approx_duration, names, with_verb, wrapped};
use crate::report::whatif::{pods, sides, start};
use crate::settings;
use crate::whatif::{self, Answer};

/// The maximum number of settings to name in a text report.
const NAMES_MAX: usize = 20;

/// Returns the assumptions of one case, apart from the server's version.
pub(super) fn of(answer: &Answer) -> Vec<String> {
    let plan = &answer.plan;
    let replaces_pods = whatif::pods::steps(plan).next().is_some();
    let mut assumed = of_servers(answer, replaces_pods || answer.has_restarts());
    assumed.extend_from_slice(&answer.settings.assumptions);
    assumed.extend(start::link_assumptions(answer));
    assumed.extend(of_faults(answer));
    assumed.extend(pods::assumptions(plan));
    if replaces_pods || plan.roster.chart.is_some() {
        assumed.push("Kubernetes restarts no failed container".to_owned());
    }

    let absent = names(plan, &plan.absent());
    if !absent.is_empty() {
        let until = if replaces_pods { "until replaced" } else { "as in the listing" };
        assumed.push(format!("{} down {until}", with_verb(&absent, "stays", "stay")));
    }
    assumed
}

/// Returns the defaults that matter most, and all settings that differ from the defaults.
fn of_servers(answer: &Answer, has_restarts: bool) -> Vec<String> {
    let Some(node) = answer.plan.nodes.first() else { return Vec::new() };
    let changed = settings::non_default(&node.config).0;
    let is_default = |name: &str| !changed.iter().any(|directive| directive.is(name));

    let mut assumed = Vec::new();
    if is_default("cluster-node-timeout") {
        assumed.push(format!("node timeout {}", approx_duration(answer.node_timeout())));
    }
    if is_default("cluster-require-full-coverage") {
        assumed.push("full coverage required".to_owned());
    }

    // `masterauth` only serves to keep a simulated link down.
    let mut directives = settings::changed(&node.config);
    directives.retain(|line| !line.starts_with("masterauth "));
    if let Some(per_node) = start::aof_assumptions(answer) {
        directives.retain(|line| !line.starts_with("appendonly "));
        assumed.extend(per_node);
    } else if has_restarts && is_default("appendonly") {
        assumed.push("no AOF".to_owned());
    }
    assumed.extend(directives);
    assumed
}

/// Returns the assumptions that the simulation made about the faults, one clause each.
fn of_faults(answer: &Answer) -> Vec<String> {
    let mut assumed = Vec::new();
    if answer.only_kills {
        assumed.push("only the processes fail".to_owned());
    }
    if answer.restarts_at_once {
        assumed.push("a restart takes 2 s".to_owned());
    }
    if let Some(time) = answer.move_time {
        assumed.push(format!("a node that moves is down for {}", approx_duration(time)));
    }
    if let Some(reboot) = answer.reboot {
        assumed.push(format!("a reboot takes {}", approx_duration(reboot)));
    }
    if answer.has_restarts() {
        assumed.push("data loads and saves instantly".to_owned());
    } else if whatif::faults::stops_gracefully(&answer.plan) {
        assumed.push("data saves instantly".to_owned());
    }
    if sides::is_partitioned(answer) && !answer.trial.results().iter().any(|run| run.cuts_clients) {
        assumed.push("clients reach both sides".to_owned());
    }
    if let Some(cut) = answer.cut {
        assumed.push(format!("the partition lasts {}", approx_duration(cut)));
    }
    assumed
}

/// Returns the assumptions of any of the cases.
pub(super) fn of_any(answers: &[&Answer]) -> Vec<String> {
    let mut assumed = Vec::new();
    for text in answers.iter().flat_map(|answer| of(answer)) {
        if !assumed.contains(&text) {
            assumed.push(text);
        }
    }
    assumed
}

/// Returns the assumptions that all cases share. The `--vary` setting is not among them.
pub(super) fn of_all(answers: &[&Answer]) -> Vec<String> {
    let mut assumed = of_any(answers);
    for answer in answers {
        let own = of(answer);
        assumed.retain(|text| own.contains(text));
    }
    assumed
}

/// Adds the reasons why a real cluster may contradict a headline.
pub(super) fn qualified(mut headline: String, answers: &[&Answer]) -> String {
    if !not_understood(answers).is_empty() {
        headline.insert_str(0, "UNCERTAIN: some settings were not understood. Without them: ");
    }
    if answers.iter().any(|answer| answer.settings.has_operator && !answer.is_survived()) {
        headline += " The operator may repair the cluster, which is not simulated.";
    }
    headline
}

pub(super) fn write_not_understood(
    answers: &[&Answer],
    out: &mut WrappingWriter<'_>,
) -> io::Result<()> {
    let names = not_understood(answers);
    if names.is_empty() {
        return Ok(());
    }
    let mut list = names[..names.len().min(NAMES_MAX)].join(", ");
    if names.len() > NAMES_MAX {
        list += &format!(" and {} more (see --format json)", names.len() - NAMES_MAX);
    }
    wrapped(out, "Config", &format!("Not understood: {list}."))
}

fn not_understood<'a>(answers: &[&'a Answer]) -> Vec<&'a str> {
    let names = answers.iter().flat_map(|answer| &answer.settings.not_understood);
    Vec::from_iter(names.map(String::as_str).collect::<BTreeSet<_>>())
}
