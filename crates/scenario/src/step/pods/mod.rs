//! Kubernetes steps: `delete pod cache-2`, `drain worker-3` and `rolling restart`.

mod kubectl;

pub use crate::pod_options::{
    BackOff, Budget, PodCount, PodOptions, Probe, ProbeCheck, ProbeKind, Readiness,
};
use kubectl::PodFlags;
pub use kubectl::is_kubectl_flag;

use crate::diagnostic::Diagnostic;
use crate::node_directory::{GroupKind, NodeDirectory, looks_like_name};
use crate::source::ByteSpan;
use crate::step::Step;
use crate::units::{self, InvalidValue};
use crate::words::{Cursor, Word, node, unknown_name};
use sim_core::Span;
use sim_engine::NodeNo;

/// A step that terminates pods and starts their replacements.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PodStep {
    pub action: PodAction,
    /// The pods, in the order in which they are deleted. A drain shuffles those of each worker.
    pub nodes: Vec<NodeNo>,
    pub options: PodOptions,
    /// False for `delete --wait=false`, after which the script continues at once.
    pub is_awaited: bool,
}

/// The command that replaces the pods.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PodAction {
    Delete,
    Drain,
    RollingRestart,
}

impl PodAction {
    /// Returns the default options. The downtime is an estimate, which is higher for a drain
    /// because the volume has to be attached to another worker.
    #[must_use]
    pub fn defaults(self) -> PodOptions {
        PodOptions {
            keeps_volume: true,
            keeps_address: false,
            keeps_data: true,
            rewrites_addresses: false,
            fails_over: false,
            awaits_failover: true,
            is_ordered: self == PodAction::RollingRestart,
            budget: None,
            timeout: Span::ZERO,
            probe_delay: Span::ZERO,
            is_sequential: self == PodAction::RollingRestart,
            readiness: Readiness::None,
            downtime: Span::secs(if self == PodAction::Drain { 30 } else { 5 }),
            grace: Span::secs(30),
            loading: Span::ZERO,
            probe_period: Span::secs(10),
            min_ready: Span::ZERO,
            liveness: Probe::NONE,
            startup: Probe::NONE,
        }
    }

    /// Returns the default options for pods that a Helm chart has deployed.
    fn defaults_with(self, chart: PodOptions) -> PodOptions {
        let PodOptions { is_sequential, downtime, .. } = self.defaults();
        let mut options = PodOptions { is_sequential, downtime, ..chart };
        if self != PodAction::Drain {
            options.budget = None;
        }
        if self != PodAction::RollingRestart {
            options.min_ready = Span::ZERO;
        }
        options
    }
}

impl PodStep {
    /// Formats the step with the given targets and its non-default options.
    pub(super) fn words(&self, targets: &str) -> String {
        let verb = match self.action {
            PodAction::Delete => "delete pod",
            PodAction::Drain => "drain",
            PodAction::RollingRestart => "rolling restart",
        };
        let wait = if self.is_awaited { "" } else { " --wait=false" };
        format!("{verb} {targets}{}{wait}", self.options.words(&self.action.defaults()))
    }
}

/// Parses `delete pod POD… [OPTION…]`.
pub(super) fn delete(cursor: &mut Cursor<'_>, _: &Word) -> Result<Step, Diagnostic> {
    let flags = PodFlags::read_all(cursor, PodAction::Delete)?;
    if !cursor.peek().is_some_and(|word| word.text.contains('/')) {
        let hint = "only pods can be deleted; remove this line, or write `stop NAME` and then \
                    `lose disk NAME` to delete a node's data";
        let kinds = [("pod", ()), ("pods", ()), ("po", ())];
        cursor.one_of("`pod`", &kinds).map_err(|error| error.hint(hint))?;
    }
    parse(cursor, PodAction::Delete, flags)
}

/// Parses `drain WORKER… [OPTION…]`.
pub(super) fn drain(cursor: &mut Cursor<'_>, _: &Word) -> Result<Step, Diagnostic> {
    cursor.take_if("node");
    parse(cursor, PodAction::Drain, PodFlags::default())
}

/// Parses `rolling restart [STATEFULSET | POD…] [OPTION…]`.
pub(super) fn rolling_restart(cursor: &mut Cursor<'_>, _: &Word) -> Result<Step, Diagnostic> {
    cursor.keyword("restart")?;
    let flags = PodFlags::read_all(cursor, PodAction::RollingRestart)?;
    if cursor.take_if("statefulset").is_none() {
        cursor.take_if("sts");
    }
    parse(cursor, PodAction::RollingRestart, flags)
}

/// The words that start an option, apart from the flags of kubectl.
pub(super) const OPTIONS: &str = "with without same new prestop one-at-a-time readiness probe-period \
                       min-ready grace loading for probe-delay policy nodes-conf max-unavailable \
                       min-available liveness liveness-period liveness-timeout liveness-failures \
                       liveness-delay startup startup-period startup-timeout startup-failures \
                       startup-delay";

/// Parses the targets, options and kubectl flags of a pod step, which may come in any order.
fn parse(
    cursor: &mut Cursor<'_>,
    action: PodAction,
    mut flags: PodFlags,
) -> Result<Step, Diagnostic> {
    let mut options = match cursor.roster().chart {
        Some(chart) => action.defaults_with(chart),
        None => action.defaults(),
    };

    let mut targets = Vec::new();
    while let Some(word) = cursor.peek() {
        if word.text.starts_with('-') {
            flags.read(cursor, action)?;
        } else if OPTIONS.split(' ').any(|name| name == word.text) {
            parse_option(cursor, action, &mut options)?;
        } else {
            let pods = parse_target(cursor, word, action, targets.is_empty())?;
            cursor.reject_duplicates(&targets, &pods)?;
            targets.extend(pods);
        }
    }
    flags.apply(action, &mut options);

    let nodes = if targets.is_empty() {
        implicit_targets(cursor, action, &flags)?
    } else {
        targets.into_iter().map(|(node, _)| node).collect()
    };
    Ok(Step::Pods(PodStep { action, nodes, options, is_awaited: !flags.returns_at_once }))
}

/// Parses the options that all pod steps have by default.
pub(crate) fn parse_default_options(cursor: &mut Cursor<'_>) -> Result<PodOptions, Diagnostic> {
    let mut options = PodAction::Delete.defaults();
    while let Some(word) = cursor.peek() {
        if ["for", "one-at-a-time"].contains(&word.text.as_str()) {
            let message = format!("`{}` is no property of the pods", word.text);
            return Err(Diagnostic::new(message, word.span.clone(), "write it in the step"));
        }
        parse_option(cursor, PodAction::Drain, &mut options)?;
    }
    Ok(options)
}

/// Parses a pod, worker or StatefulSet, and returns its nodes. `word` is the cursor's next word.
fn parse_target(
    cursor: &mut Cursor<'_>,
    word: &Word,
    action: PodAction,
    is_first_target: bool,
) -> Result<Vec<(NodeNo, ByteSpan)>, Diagnostic> {
    let directory = cursor.roster();
    // kubectl also accepts a resource type, as in `pod/cache-2` and `statefulset/cache`.
    let name = word.text.rsplit('/').next().unwrap_or_default();
    let has_resource_type = name != word.text;

    // Try the name as a group of pods: a StatefulSet, a worker or `all`.
    let group = match action {
        PodAction::RollingRestart => stateful_set(directory, name),
        PodAction::Drain | PodAction::Delete if name == "all" => directory.members().collect(),
        PodAction::Drain => directory.group(GroupKind::Host, name).to_vec(),
        PodAction::Delete => Vec::new(),
    };
    if !group.is_empty() {
        cursor.take("a group of pods")?;
        if action == PodAction::Drain {
            cursor.add_failure_domain(&group);
        }
        return Ok(group.into_iter().map(|node| (node, word.span.clone())).collect());
    }

    if has_resource_type {
        cursor.take("a pod")?;
        let pod = Word { text: name.to_owned(), ..word.clone() };
        return Ok(vec![(node(&pod, directory)?, pod.span)]);
    }
    cursor.node_or_group().map_err(|error| explain(error, word, action, is_first_target, directory))
}

/// Returns the nodes of a step that names no target.
fn implicit_targets(
    cursor: &Cursor<'_>,
    action: PodAction,
    flags: &PodFlags,
) -> Result<Vec<NodeNo>, Diagnostic> {
    let directory = cursor.roster();
    let nodes: Vec<NodeNo> = match action {
        PodAction::Delete if flags.selects_all => directory.members().collect(),
        PodAction::Delete => return Err(cursor.missing_word_error("a pod")),
        PodAction::Drain => return Err(cursor.missing_word_error("a worker")),
        PodAction::RollingRestart => stateful_set(directory, "all"),
    };

    if nodes.is_empty() {
        let sets = stateful_sets(directory).join(", ");
        return Err(cursor.missing_word_error(&format!("the name of a StatefulSet: {sets}")));
    }
    Ok(nodes)
}

/// Improves the error for a word that is neither a target nor an option.
fn explain(
    error: Diagnostic,
    word: &Word,
    action: PodAction,
    is_first_target: bool,
    directory: &NodeDirectory,
) -> Diagnostic {
    // Keep an error that is about another word, or about part of this one.
    if error.span != word.span {
        return error;
    }

    // Ports, addresses and pod names contain a digit, and placeholders contain a brace.
    let may_be_node = word.text.contains(|c: char| c.is_ascii_digit() || c == '{');
    if !may_be_node && !is_first_target {
        return unknown_name(word, "an option", OPTIONS.split(' ').collect());
    }
    match action {
        PodAction::Drain => {
            unknown_name(word, "a worker", directory.group_names(GroupKind::Host).collect())
        }
        PodAction::RollingRestart if !may_be_node => {
            unknown_name(word, "a StatefulSet or pod", stateful_sets(directory))
        }
        // The pods of a StatefulSet are numbered from 0.
        _ if looks_like_name(&word.text) => error.hint(directory.naming_hint(&word.text, 0)),
        _ => error,
    }
}

fn ordinal(directory: &NodeDirectory, node: NodeNo) -> Option<(&str, u32)> {
    split_pod_name(directory.pod(node)?)
}

/// Splits a name such as `cache-2` into the name of the StatefulSet and the ordinal.
#[must_use]
pub fn split_pod_name(pod: &str) -> Option<(&str, u32)> {
    let (set, ordinal) = pod.rsplit_once('-')?;
    Some((set, ordinal.parse().ok()?))
}

fn stateful_sets(directory: &NodeDirectory) -> Vec<&str> {
    let mut sets = Vec::new();
    for (set, _) in directory.members().filter_map(|node| ordinal(directory, node)) {
        if !sets.contains(&set) {
            sets.push(set);
        }
    }
    sets
}

/// Returns the pods of a StatefulSet, highest ordinal first. `all` stands for every node, unless
/// there are several StatefulSets, which Kubernetes would restart independently.
fn stateful_set(directory: &NodeDirectory, name: &str) -> Vec<NodeNo> {
    let is_all = name == "all" && stateful_sets(directory).len() < 2;
    let mut by_ordinal: Vec<(u32, NodeNo)> = Vec::new();
    let mut unnamed = Vec::new();
    for node in directory.members() {
        match ordinal(directory, node) {
            Some((set, ordinal)) if is_all || set == name => {
                // An insertion sort, because the standard one adds kilobytes to the browser build.
                let index = by_ordinal.partition_point(|&(other, _)| other < ordinal);
                by_ordinal.insert(index, (ordinal, node));
            }
            None if is_all => unnamed.push(node),
            _ => {}
        }
    }

    // Pod N is placed N positions from the end, so nodes without a pod name fill the gaps between
    // the known ordinals.
    let mut nodes = unnamed;
    for (ordinal, node) in by_ordinal {
        nodes.insert(nodes.len().saturating_sub(ordinal as usize), node);
    }
    nodes
}

/// Parses one of the [`OPTIONS`] with its value, and stores it in `options`.
fn parse_option(
    cursor: &mut Cursor<'_>,
    action: PodAction,
    options: &mut PodOptions,
) -> Result<(), Diagnostic> {
    let word = cursor.take("an option")?;
    match word.text.as_str() {
        "probe-period" => options.probe_period = cursor.value("a duration", at_least_a_second)?,
        "probe-delay" => options.probe_delay = cursor.value("a duration", units::duration)?,
        "for" => options.downtime = cursor.value("a duration", at_least_a_second)?,
        "min-ready" => options.min_ready = cursor.value("a duration", units::duration)?,
        "loading" => options.loading = cursor.value("a duration", units::duration)?,
        "grace" => options.grace = cursor.value("a duration", units::duration)?,
        "one-at-a-time" => options.is_sequential = true,
        "with" => {
            cursor.keyword("volume")?;
            options.keeps_volume = true;
            options.keeps_data = true;
        }
        "without" => {
            let loses_only_data =
                cursor.one_of("`volume` or `data`", &[("volume", false), ("data", true)])?;
            options.keeps_volume = loses_only_data;
            // `keeps_data` only matters if the volume is kept, and otherwise has its default.
            options.keeps_data = !loses_only_data;
        }
        name @ ("same" | "new") => {
            cursor.keyword("address")?;
            options.keeps_address = name == "same";
        }
        "prestop" => {
            options.awaits_failover = !cursor.peek_is("failover-nowait");
            let hooks = [("failover", true), ("failover-nowait", true), ("none", false)];
            options.fails_over = cursor.one_of("a preStop hook", &hooks)?;
        }
        "nodes-conf" => {
            let choices = [("rewritten", true), ("unchanged", false)];
            options.rewrites_addresses = cursor.one_of("`rewritten` or `unchanged`", &choices)?;
        }
        "policy" => {
            let choices = [("ordered", true), ("parallel", false)];
            options.is_ordered = cursor.one_of("`ordered` or `parallel`", &choices)?;
        }
        "max-unavailable" | "min-available" if action != PodAction::Drain => {
            let message = "only a drain respects a disruption budget";
            return Err(Diagnostic::new(message, word.span.clone(), "remove this option"));
        }
        "max-unavailable" => {
            let count = cursor.value("a number of pods", PodCount::parse)?;
            options.budget = Some(Budget::MaxUnavailable(count));
        }
        "min-available" => {
            let count = cursor.value("a number of pods", PodCount::parse)?;
            options.budget = Some(Budget::MinAvailable(count));
        }
        "readiness" => options.readiness = cursor.one_of("a readiness probe", &Readiness::ALL)?,
        _ => return parse_probe_option(cursor, word, options),
    }
    Ok(())
}

/// Parses the value of an option such as `liveness` or `startup-delay`, and rejects any other `word`.
fn parse_probe_option(
    cursor: &mut Cursor<'_>,
    word: &Word,
    options: &mut PodOptions,
) -> Result<(), Diagnostic> {
    for kind in ProbeKind::ALL {
        let probe = options.probe_mut(kind);
        match word.text.strip_prefix(kind.keyword()) {
            Some("") => probe.check = cursor.one_of("a probe", &ProbeCheck::ALL)?,
            Some("-period") => probe.period = cursor.value("a duration", at_least_a_second)?,
            Some("-timeout") => probe.timeout = cursor.value("a duration", at_least_a_second)?,
            Some("-delay") => probe.delay = cursor.value("a duration", units::duration)?,
            Some("-failures") => {
                let count = |text: &str| units::count(text, 1, Probe::FAILURES_MAX.into());
                probe.failures = cursor.value("a number of failures", count)? as u32;
            }
            _ => continue,
        }
        return Ok(());
    }
    Err(unknown_name(word, "an option", OPTIONS.split(' ').collect()))
}

fn at_least_a_second(text: &str) -> Result<Span, InvalidValue> {
    match units::duration(text)? {
        time if time >= Span::secs(1) => Ok(time),
        _ => Err(InvalidValue { problem: "must be at least 1s".to_owned(), hint: None }),
    }
}
