//! The assumptions behind a what-if verdict, and the settings that could invalidate it.

use std::collections::BTreeSet;
use std::io;

use crate::report::whatif::words::{
    WrappingWriter, approx_duration, names, with_verb, write_labelled,
};
use crate::report::whatif::{data, pods, sides, start};
use crate::settings;
use crate::whatif::{self, Prediction};
use sim_node::KnownDifference;
use sim_runner::differences;
use sim_scenario::units::plural;
use sim_scenario::{Provenance, non_default_directives};

/// The maximum number of settings to name in a text report.
const NAMES_MAX: usize = 20;

/// Returns the assumptions of one case, apart from the server's version.
pub(super) fn for_case(prediction: &Prediction) -> Vec<String> {
    let plan = &prediction.plan;
    let replaces_pods = whatif::pods::steps(plan).next().is_some();
    let mut assumed = server_assumptions(prediction, replaces_pods || prediction.has_restarts());
    assumed.extend_from_slice(&prediction.settings.assumptions);
    assumed.extend(start::link_assumptions(prediction));
    assumed.extend(fault_assumptions(prediction));
    assumed.extend(pods::assumptions(plan));
    assumed.extend(pods::kubelet_assumptions(prediction));

    let absent = names(plan, &plan.absent());
    if !absent.is_empty() {
        let until = if replaces_pods { "until replaced" } else { "as in the listing" };
        assumed.push(format!("{} down {until}", with_verb(&absent, "stays", "stay")));
    }
    assumed
}

/// Returns the defaults that matter most, and all settings that differ from the defaults.
fn server_assumptions(prediction: &Prediction, has_restarts: bool) -> Vec<String> {
    let Some(node) = prediction.plan.nodes.first() else { return Vec::new() };
    let changed = non_default_directives(&node.config).0;
    let is_default = |name: &str| !changed.iter().any(|directive| directive.is(name));

    let mut assumed = Vec::new();
    if is_default("cluster-node-timeout") {
        assumed.push(format!("node timeout {}", approx_duration(prediction.node_timeout())));
    }
    if is_default("cluster-require-full-coverage") {
        assumed.push("full coverage required".to_owned());
    }

    // `masterauth` only serves to keep a simulated link down.
    let mut directives = settings::changed_directives(&node.config);
    directives.retain(|line| !line.starts_with("masterauth "));
    if let Some(per_node) = start::aof_assumptions(prediction) {
        directives.retain(|line| !line.starts_with("appendonly "));
        assumed.extend(per_node);
    } else if has_restarts && is_default("appendonly") {
        assumed.push("no AOF".to_owned());
    }
    if prediction.plan.facts.save_points == Provenance::Observed {
        directives.retain(|line| !line.starts_with("save "));
    }
    assumed.extend(directives);
    assumed
}

/// Returns the assumptions that the simulation made about the faults, one clause each.
fn fault_assumptions(prediction: &Prediction) -> Vec<String> {
    let mut assumed = Vec::new();
    if prediction.only_kills {
        assumed.push("only the processes fail".to_owned());
    }
    if prediction.restarts_immediately {
        assumed.push("a server restarts at once".to_owned());
    }
    match whatif::restarts::added_count(&prediction.plan) {
        0 => {}
        1 => assumed.push("the changed node is restarted".to_owned()),
        _ => assumed.push(
            "the changed nodes are restarted in turn, replicas first, each once the cluster has settled"
                .to_owned(),
        ),
    }
    let unchanged = whatif::restarts::unchanged_nodes(&prediction.plan).len();
    if unchanged > 0 {
        assumed.push(format!("no restart applies the change on {}", plural(unchanged, "node")));
    }
    if let Some(time) = prediction.move_time {
        assumed.push(format!("a node that moves is down for {}", approx_duration(time)));
    }
    if let Some(reboot) = prediction.reboot_time {
        assumed.push(format!("a reboot takes {}", approx_duration(reboot)));
    }
    assumed.extend(data::figures(prediction, false));
    assumed.extend(data::instant_data_assumption(prediction));
    if sides::is_partitioned(prediction)
        && !prediction.trial.results().iter().any(|run| run.partitions_clients)
    {
        assumed.push("clients reach both sides".to_owned());
    }
    if let Some(cut) = prediction.assumed_partition_time {
        assumed.push(format!("the partition lasts {}", approx_duration(cut)));
    }
    assumed
}

/// Returns the assumptions of any of the cases.
pub(super) fn for_any_case(predictions: &[&Prediction]) -> Vec<String> {
    let mut assumed = Vec::new();
    for text in predictions.iter().flat_map(|prediction| for_case(prediction)) {
        if !assumed.contains(&text) {
            assumed.push(text);
        }
    }
    assumed
}

/// Returns the assumptions that all cases share. The `--vary` setting is not among them.
pub(super) fn shared_by_all_cases(predictions: &[&Prediction]) -> Vec<String> {
    let mut assumed = for_any_case(predictions);
    for prediction in predictions {
        let own = for_case(prediction);
        assumed.retain(|text| own.contains(text));
    }
    assumed
}

/// Adds the reasons why a real cluster may contradict a headline.
pub(super) fn with_caveats(mut headline: String, predictions: &[&Prediction]) -> String {
    if let Some(restarts) = predictions.iter().find_map(|it| it.added_restarts()) {
        headline = format!("{restarts} {headline}");
    }
    if !unrecognised_settings(predictions).is_empty() {
        headline.insert_str(0, "UNCERTAIN: some settings were not understood. Without them: ");
    }
    if predictions
        .iter()
        .any(|prediction| prediction.settings.has_operator && !prediction.is_survived())
    {
        headline += " The operator may repair the cluster, which is not simulated.";
    }
    headline
}

/// Returns the known differences from real servers that any run has reached.
pub(super) fn known_differences(predictions: &[&Prediction]) -> BTreeSet<KnownDifference> {
    let runs = predictions.iter().flat_map(|prediction| prediction.trial.results());
    runs.flat_map(|run| run.differences.iter().copied()).collect()
}

/// Writes the gaps of the model and of the settings, either of which can invalidate the verdict.
pub(super) fn write_gaps(
    predictions: &[&Prediction],
    out: &mut WrappingWriter<'_>,
) -> io::Result<()> {
    for difference in known_differences(predictions) {
        write_labelled(out, "Note", &differences::sentence(difference, ""))?;
    }
    write_unrecognised(predictions, out)
}

fn write_unrecognised(predictions: &[&Prediction], out: &mut WrappingWriter<'_>) -> io::Result<()> {
    let names = unrecognised_settings(predictions);
    if names.is_empty() {
        return Ok(());
    }
    let mut list = names[..names.len().min(NAMES_MAX)].join(", ");
    if names.len() > NAMES_MAX {
        list += &format!(" and {} more (see --format json)", names.len() - NAMES_MAX);
    }
    write_labelled(out, "Config", &format!("Not understood: {list}."))
}

fn unrecognised_settings<'a>(predictions: &[&'a Prediction]) -> Vec<&'a str> {
    let names = predictions.iter().flat_map(|prediction| &prediction.settings.unrecognised);
    Vec::from_iter(names.map(String::as_str).collect::<BTreeSet<_>>())
}
