//! Adds the steps that a pasted runbook leaves out: starting its servers, and confirming
//! `redis-cli --cluster create` and `reshard`.
//!
//! A step is only added with `auto-wait`. It is written into the file, so that it survives
//! serialisation.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use crate::diagnostic::{Diagnostic, Topic};
use crate::file::{ScenarioFile, ScriptStep};
use crate::located::Located;
use crate::node_directory::NodeDirectory;
use crate::plan::validate::{MISSING_ANSWER, expects_connection_error};
use crate::plan::warnings::checks_output;
use crate::plan::{InitialCluster, Plan, StepOrigin, unformed};
use crate::query::QueryTarget;
use crate::source::Source;
use crate::step::{CliRunMode, Command, PodStep, ProcessAction, RedisCli, Step};
use crate::units::plural;
use sim_engine::NodeNo;
use sim_engine::redis_cli::{initial_addresses, resolve};

/// Writes the implied steps and `formed` into the file, so that later edits to the script cannot
/// change them.
pub(crate) fn make_explicit(file: &mut ScenarioFile, source: &Source) {
    if file.script.value.has_auto_wait() || unformed::cluster_size(file).is_some() {
        infer(file, source.clone(), Vec::new());
    }
}

/// Assembles a plan, after adding any implied steps to the file.
pub(super) fn infer(
    file: &mut ScenarioFile,
    source: Source,
    parse_errors: Vec<Diagnostic>,
) -> (Plan, Vec<Diagnostic>) {
    let written_cluster = file.cluster.clone();
    let (mut plan, mut errors) = unformed::infer(file, source, parse_errors.clone());
    if !file.script.value.has_auto_wait() {
        plan.notes.extend(unstarted_meet_note(&plan));
        return (plan, errors);
    }

    // The order matters: redis-cli is only certain to prompt once its nodes are running.
    let mut notes = Vec::new();
    for add_step in [add_start, add_confirmations] {
        let Some(note) = add_step(file, &plan, &errors) else { continue };
        notes.push(note);
        // `formed` is inferred again, so that the new plan has its note.
        file.cluster.clone_from(&written_cluster);
        (plan, errors) = unformed::infer(file, plan.source, parse_errors.clone());
    }
    notes.extend(unstarted_meet_note(&plan));
    plan.notes.extend(notes);
    (plan, errors)
}

/// Adds a first step that starts the nodes that the script expects to be running. Returns its note.
fn add_start(file: &mut ScenarioFile, plan: &Plan, errors: &[Diagnostic]) -> Option<String> {
    // CLUSTER MEET with a node that was never started is valid, but no runbook means that.
    let lacks_start = errors.iter().any(|error| error.topic == Topic::NeverStarted);
    if !lacks_start && !plan.roster.is_runbook {
        return None;
    }
    let names: Vec<String> = assumed_running(plan).iter().map(|&node| plan.name(node)).collect();
    if names.is_empty() {
        return None;
    }

    let line = format!("start {}", names.join(" "));
    let note = format!(
        "assuming `{line}` before the first step, because the script uses nodes without starting \
         them"
    );
    let steps = &mut file.script.value.steps;
    let offset = steps.first()?.span.start;
    steps.insert(0, Located { value: ScriptStep::Line(line), span: offset..offset });
    Some(note)
}

/// Adds `> yes` after each command that only lacks its confirmation. Returns a note.
///
/// The questions of `--cluster fix` depend on the state of the cluster, and need written answers.
fn add_confirmations(
    file: &mut ScenarioFile,
    plan: &Plan,
    errors: &[Diagnostic],
) -> Option<String> {
    let script = &mut file.script.value;
    let missing_answer = errors.iter().find(|error| error.message == MISSING_ANSWER);

    // The spans of the commands, by the index of their entry.
    let mut unconfirmed = BTreeMap::new();
    for (index, step) in plan.steps.iter().enumerate() {
        let Step::Command(Command::RedisCli(cli)) = &step.step else { continue };
        let following = &plan.steps[index + 1..];
        let is_last_on_line =
            following.first().is_none_or(|next| next.origin != StepOrigin::SameLine);
        if !lacks_only_confirmation(cli) || step.round.is_some() || !is_last_on_line {
            continue;
        }

        let always_prompts = missing_answer.is_some_and(|error| error.span == step.span);
        // Other scripts skip a step that lacks its answer. A command without standard input cannot
        // have one, and may be meant to fail before it prompts.
        let needs_answer = plan.strict || plan.roster.is_runbook;
        let may_prompt = needs_answer && (cli.has_stdin || !checks_output(following));
        if always_prompts || may_prompt {
            let entries = script.steps.partition_point(|entry| entry.span.start <= step.span.start);
            unconfirmed.insert(entries.checked_sub(1)?, &step.span);
        }
    }
    let place = plan.source.location(unconfirmed.values().next()?.start);

    for (index, entry) in std::mem::take(&mut script.steps).into_iter().enumerate() {
        script.steps.push(entry);
        if let Some(span) = unconfirmed.get(&index) {
            let value = ScriptStep::Line("> yes".to_owned());
            script.steps.push(Located { value, span: span.end..span.end });
        }
    }

    let scope = match unconfirmed.len() - 1 {
        0 => String::new(),
        others => format!(", here and in {}", plural(others, "later command")),
    };
    Some(format!(
        "{}:{}: answering `yes` if redis-cli asks for confirmation{scope}; to decline, add the step \
         `> no`",
        place.name, place.line
    ))
}

/// Returns true if redis-cli has no input, and its only prompt is a confirmation.
fn lacks_only_confirmation(cli: &RedisCli) -> bool {
    let has_option = |option: &str| cli.has_option(option);
    if !cli.stdin.is_empty() || has_option("--cluster-yes") {
        return false;
    }
    match cli.cluster_command() {
        Some("create") => true,
        Some("reshard") => {
            has_option("--cluster-from")
                && has_option("--cluster-to")
                && has_option("--cluster-slots")
        }
        _ => false,
    }
}

/// The first mention of a node in a script.
#[derive(Clone, Copy, PartialEq, Eq)]
enum FirstUse {
    NeedsServer,
    /// CLUSTER MEET also works if the node is started soon afterwards.
    MeetTarget,
    /// The step starts the node, or expects it to be down.
    NeedsNoServer,
}

/// Returns the stopped nodes whose first mention needs a running server.
fn assumed_running(plan: &Plan) -> BTreeSet<NodeNo> {
    let has_variables = plan.steps.iter().any(|planned| matches!(planned.step, Step::Let(..)));
    let mut first_uses = BTreeMap::new();
    for (index, planned) in plan.steps.iter().enumerate() {
        // The nodes of such a step may be sample values.
        if has_variables && planned.has_runtime_placeholders {
            continue;
        }
        // Compose accepts a node that is running.
        let is_lenient = planned.container_rules.is_some_and(|rules| rules.is_compose);
        for (node, usage) in mentioned_nodes(plan, index) {
            let first = first_uses.entry(node).or_insert(usage);
            if *first == FirstUse::MeetTarget && !is_lenient {
                *first = usage;
            }
        }
    }

    first_uses.retain(|_, usage| *usage != FirstUse::NeedsNoServer);
    first_uses.into_keys().filter(|&node| is_new_server(plan, node)).collect()
}

/// Returns true for a simulated node that is neither running nor a member when the run starts.
fn is_new_server(plan: &Plan, node: NodeNo) -> bool {
    let formed_nodes = plan.initial_cluster.map_or(0, InitialCluster::nodes);
    u64::from(node.0) >= formed_nodes
        && !plan.nodes[node.index()].real
        && !plan.absent().contains(&node)
}

/// Returns the nodes that the step at `index` mentions.
fn mentioned_nodes(plan: &Plan, index: usize) -> Vec<(NodeNo, FirstUse)> {
    let all = |nodes: &[NodeNo], usage| nodes.iter().map(|&node| (node, usage)).collect::<Vec<_>>();
    match &plan.steps[index].step {
        Step::Process(ProcessAction::Start, nodes) => all(nodes, FirstUse::NeedsNoServer),
        Step::Command(Command::Server(node)) => all(&[*node], FirstUse::NeedsNoServer),
        Step::Log(nodes) if nodes.len() < plan.roster.len() => all(nodes, FirstUse::NeedsServer),
        Step::Process(_, nodes) => all(nodes, FirstUse::NeedsServer),
        Step::Command(Command::RedisCli(cli)) => {
            let servers = servers_of(cli, &plan.roster);
            let met = meet_targets(cli, &plan.roster);
            if expects_connection_error(&plan.steps[index + 1..]) {
                return all(&[servers, met].concat(), FirstUse::NeedsNoServer);
            }
            [all(&servers, FirstUse::NeedsServer), all(&met, FirstUse::MeetTarget)].concat()
        }
        _ => Vec::new(),
    }
}

/// Returns a note about the first CLUSTER MEET with a node that no step starts.
fn unstarted_meet_note(plan: &Plan) -> Option<String> {
    let mut started: BTreeSet<NodeNo> = BTreeSet::new();
    for planned in &plan.steps {
        match &planned.step {
            // These steps can start any node.
            Step::Process(..) | Step::Pods(_) if planned.has_runtime_placeholders => return None,
            Step::Process(_, nodes) | Step::Pods(PodStep { nodes, .. }) => started.extend(nodes),
            Step::Command(Command::Server(node)) | Step::RestartAt(node, _) => {
                started.extend([node])
            }
            _ => {}
        }
    }

    for planned in plan.steps.iter().filter(|planned| !planned.has_runtime_placeholders) {
        let Step::Command(Command::RedisCli(cli)) = &planned.step else { continue };
        let mut met = meet_targets(cli, &plan.roster).into_iter();
        let Some(node) = met.find(|node| !started.contains(node) && is_new_server(plan, *node))
        else {
            continue;
        };
        let place = plan.source.location(planned.span.start);
        return Some(format!(
            "{}:{}: {2} cannot answer this MEET, because it is never started; to let it join, add \
             `start {2}` before this step",
            place.name,
            place.line,
            plan.name(node)
        ));
    }
    None
}

/// Returns the nodes that redis-cli runs on or connects to.
fn servers_of(cli: &RedisCli, directory: &NodeDirectory) -> Vec<NodeNo> {
    let mut nodes = Vec::from_iter(cli.hosts.container);
    if let Some(QueryTarget::Nodes(targets)) = &cli.targets {
        nodes.extend(targets);
    }

    if let CliRunMode::Direct(node) = cli.mode {
        nodes.extend(node);
        return nodes;
    }
    let initial = initial_addresses(&cli.words);
    let addresses = initial.iter().filter_map(|address| resolve(address).ok());
    nodes.extend(addresses.filter_map(|address| directory.at(address.into())));
    nodes
}

/// Returns the nodes that redis-cli passes to CLUSTER MEET.
fn meet_targets(cli: &RedisCli, directory: &NodeDirectory) -> Vec<NodeNo> {
    let typed = cli.stdin.iter().filter_map(|line| meet_address(&line.words()));
    let addresses = meet_address(cli.command()).into_iter().chain(typed);
    addresses.filter_map(|address| directory.at(address)).collect()
}

fn meet_address(command: &[String]) -> Option<SocketAddr> {
    let [name, subcommand, ip, port, ..] = command else { return None };
    if !name.eq_ignore_ascii_case("cluster") || !subcommand.eq_ignore_ascii_case("meet") {
        return None;
    }
    Some(SocketAddr::new(ip.parse().ok()?, port.parse().ok()?))
}
