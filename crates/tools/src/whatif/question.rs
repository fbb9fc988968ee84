//! A question, and the scenarios that it becomes.

use std::net::IpAddr;

use crate::whatif::faults::{Extent, FAULT, stays_cut};
use crate::whatif::mistakes;
use sim_scenario::diagnostic::Rejected;
use sim_scenario::listing::{ListedCluster, ListedNode};
use sim_scenario::plan::Plan;
use sim_scenario::step::{ProcessAction, Step};
use sim_scenario::{Added, FileSource, Files};
use sim_store::time::Span;

const SCRIPT: &str = "the script";
const SETTINGS: &str = "the settings";
/// How long the cluster runs before anything happens: its nodes' crons are then at any point of their round.
const BEFORE: &str = "wait 5s..7s";
/// A fault may last for days.
const LIMIT: &str = "720h";
/// How many clients share the rate.
const CLIENTS: u32 = 10;

/// Lets a step name nodes that are down.
const LENIENT: &str = "script.strict=false";

/// Marks in the script, which say when something was done.
pub(super) const FAULT_MARK: &str = "note the fault";
pub(super) const CURE_MARK: &str = "note the cure";

/// What an operator wants to know.
#[derive(Clone)]
pub struct WhatifQuestion<'a> {
    /// His cluster.
    pub cluster: ListedCluster,
    /// What happens to it, as a scenario's steps say it.
    pub faults: Vec<String>,
    /// His redis.conf, if he has given one: the name of a file that `files` reads.
    pub redis_conf: Option<String>,
    /// His zones, each with its hosts.
    pub zones: Vec<(String, Vec<String>)>,
    /// Keys of the scenario that are set, as `key=value`.
    pub set: Vec<String>,
    /// How many writes there are per second.
    pub rate: u32,
    /// How many runs there are at most.
    pub runs: u32,
    /// Reads the files that are named.
    pub files: Files<'a>,
}

/// What is done about a fault.
#[derive(Debug, Clone, Default)]
pub(super) struct ExtraSteps {
    /// Steps before anything happens, which clients do not count.
    pub(super) before: Vec<String>,
    /// Steps just before the fault. What clients notice of them counts.
    pub(super) first: Vec<String>,
    /// Steps when it has shown that the cluster does not recover, or long after it has.
    pub(super) after: Vec<String>,
    /// Keys of the scenario.
    pub(super) set: Vec<String>,
}

impl WhatifQuestion<'_> {
    /// The scenario: the faults, and then nothing until it is certain what comes of them.
    ///
    /// # Errors
    /// If the faults or the settings mean nothing.
    pub fn plan(&self) -> Result<Plan, Box<Rejected>> {
        self.changed(&ExtraSteps::default())
    }

    /// Returns the scenario without the faults, reading its files from `files`.
    ///
    /// # Errors
    /// Returns the errors in the settings and in the redis.conf.
    pub fn settings(&self, files: &dyn FileSource) -> Result<Plan, Box<Rejected>> {
        let (head, lines) = (self.head(), [Added { place: SCRIPT, text: "wait 1s" }]);
        sim_scenario::compose_from(
            SETTINGS,
            head.as_bytes(),
            &self.set,
            &self.cluster,
            &lines,
            files,
        )
        .map_err(|rejected| mistakes::explained(self, rejected))
    }

    /// The same with something done about it.
    pub(super) fn changed(&self, change: &ExtraSteps) -> Result<Plan, Box<Rejected>> {
        // How long things take is known when the settings are read.
        let plan = self.compose(&change.set, &[Added { place: SCRIPT, text: "wait 1s" }])?;
        let times = Times::of(&plan);
        let wait = |span: Span| (SCRIPT, format!("wait {}s", whole(span).as_micros() / 1_000_000));
        let ours = |lines: &[String]| -> Vec<(&str, String)> {
            lines.iter().map(|line| (SCRIPT, line.clone())).collect()
        };
        let mut lines: Vec<(&str, String)> = vec![(SCRIPT, BEFORE.to_owned())];
        lines.extend(ours(&change.before));
        lines.push((SCRIPT, FAULT_MARK.to_owned()));
        lines.extend(ours(&change.first));
        lines.extend(self.faults.iter().map(|line| (FAULT, line.clone())));
        let fault = self.compose(&change.set, &added(&lines))?;
        let extent = Extent::of(&fault);
        if stays_cut(&fault) {
            lines.push(wait(extent.begun + times.cut));
            lines.push((SCRIPT, "heal".to_owned()));
        }
        if !change.after.is_empty() {
            lines.push(wait(extent.begun + times.stuck));
            lines.push((SCRIPT, CURE_MARK.to_owned()));
            lines.extend(ours(&change.after));
        }
        // A fault that ends by itself is judged after that.
        lines.push(wait(extent.over + times.horizon));
        self.compose(&change.set, &added(&lines))
    }

    fn compose(&self, set: &[String], lines: &[Added<'_>]) -> Result<Plan, Box<Rejected>> {
        match self.composed(set, lines) {
            Err(rejected) => match self.without_the_dead(set, lines) {
                Some(plan) => Ok(plan),
                None => Err(mistakes::explained(self, rejected)),
            },
            plan => plan,
        }
    }

    /// A host is named as a whole, although some of its nodes may be down already. These stay down.
    fn without_the_dead(&self, set: &[String], lines: &[Added<'_>]) -> Option<Plan> {
        if self.cluster.nodes.iter().all(|node| node.is_up) {
            return None;
        }
        let set: Vec<String> = set.iter().cloned().chain([LENIENT.to_owned()]).collect();
        let mut plan = self.composed(&set, lines).ok()?;
        let absent = plan.absent();
        let mut is_changed = false;
        for step in &mut plan.steps {
            if let Step::Process(action, nodes) = &mut step.step
                && !matches!(action, ProcessAction::Start | ProcessAction::Restart)
            {
                let named = nodes.len();
                nodes.retain(|node| !absent.contains(node));
                is_changed |= nodes.len() < named;
            }
        }
        plan.strict = true;
        is_changed.then_some(plan)
    }

    fn composed(&self, set: &[String], lines: &[Added<'_>]) -> Result<Plan, Box<Rejected>> {
        let set: Vec<String> = self.set.iter().chain(set).cloned().collect();
        let head = self.head();
        sim_scenario::compose(SETTINGS, head.as_bytes(), &set, &self.cluster, lines, self.files)
    }

    /// Everything above the script.
    fn head(&self) -> String {
        let quoted = |text: &str| toml::Value::String(text.to_owned()).to_string();
        let conf = self.redis_conf.as_deref();
        let conf = conf.map_or(String::new(), |name| format!("redis-conf = {}\n", quoted(name)));
        let mut zones = String::new();
        for (zone, hosts) in &self.zones {
            let hosts: Vec<String> = hosts.iter().map(|host| quoted(host)).collect();
            zones.push_str(&format!("{} = [{}]\n", quoted(zone), hosts.join(", ")));
        }
        let zones = if zones.is_empty() { zones } else { format!("[cluster.zone-hosts]\n{zones}") };
        // A client that tries again adds nothing to one that tries next, and takes time.
        let clients = CLIENTS.min(self.rate);
        let rate = (self.rate + clients / 2) / clients;
        format!(
            "limit = \"{LIMIT}\"\n{conf}[cluster]\n{zones}[[workload]]\nname = \"clients\"\nclients = {clients}\n\
             rate = {rate}\npipeline = 20\nretries = 0\nstarted = true\n[script]\nsteps = []\n"
        )
    }

    /// The machines that nodes run on.
    pub(super) fn hosts(&self) -> Vec<IpAddr> {
        let mut hosts: Vec<IpAddr> =
            self.cluster.nodes.iter().map(|node| node.address.ip()).collect();
        hosts.sort_unstable();
        hosts.dedup();
        hosts
    }

    /// What an operator calls them, in the same order.
    pub(super) fn host_names(&self) -> Vec<String> {
        let nodes = || self.cluster.nodes.iter();
        let name = |ip: IpAddr| nodes().find(|node| node.address.ip() == ip).map(ListedNode::host);
        self.hosts().into_iter().filter_map(name).collect()
    }
}

fn added<'l>(lines: &'l [(&'l str, String)]) -> Vec<Added<'l>> {
    lines.iter().map(|(place, text)| Added { place, text }).collect()
}

/// How long what takes.
#[derive(Debug, Clone, Copy)]
pub(super) struct Times {
    /// How long the network is cut, if the question does not say when that ends: until replicas have taken over.
    pub(super) cut: Span,
    /// After what time it is certain that no replica takes over at once.
    stuck: Span,
    /// After what time no replica takes over any more: two elections may have failed by then.
    horizon: Span,
}

impl Times {
    pub(super) fn of(plan: &Plan) -> Times {
        let timeouts = plan.nodes.iter().map(|node| node.config.node_timeout.0);
        let timeout = Span::millis(timeouts.max().unwrap_or_default().unsigned_abs());
        Times {
            cut: whole(timeout.times(2) + Span::secs(2)),
            stuck: whole(timeout.times(2) + Span::secs(10)),
            horizon: whole(timeout.times(6) + Span::secs(20)),
        }
    }
}

/// Rounded up to a second.
fn whole(span: Span) -> Span {
    Span::secs(span.as_micros().div_ceil(1_000_000))
}

/// Whether the network is mended at some time although the faults do not say when.
pub(super) fn is_healed_for_them(plan: &Plan) -> bool {
    let is_ours = |at: usize| plan.source.piece(at).name == SCRIPT;
    plan.steps.iter().any(|step| step.text == "heal" && is_ours(step.span.start))
}
