//! Sets up the simulated cluster in which a history takes place, and judges a remedy on it.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::diagnosis::evidence::endpoint_of;
use crate::diagnosis::layout::MIN_MASTERS;
use crate::diagnosis::{Diagnosis, RemedyError, union};
use crate::remedy::{self, Action, CommandFormatter, NodeAccess, Score};
use crate::start::StartingState;
use sim_analysis::trial::{self, Outcome};
use sim_core::{NodeId, Seed, Slot, SlotSet, Span};
use sim_engine::{Fault, NodeNo, World};
use sim_node::KnownDifference;
use sim_scenario::listing::{ListedCluster, ListedNode, ListedRole, NodeFacts};
use sim_scenario::plan::{Plan, ScriptBuilder};
use sim_scenario::step::{ProcessAction, RedisCli, Step};
use sim_scenario::{
    ClusterTable, Directive, Located, NodeTable, ScenarioFile, argv, with_node_state,
};

/// In a larger cluster, most of the shards that are not involved are left out of the simulation.
const UNSCALED_SIZE_MAX: usize = 30;

/// The directives that are not passed on. The histories and INFO determine what is on each disk,
/// and the simulated redis-cli has no password. A master without replicas must accept the trial's
/// keys, and gets its replicas in a later round.
const OVERRIDDEN_DIRECTIVES: [&str; 6] = [
    "save",
    "appendonly",
    "requirepass",
    "masterauth",
    "min-replicas-to-write",
    "min-slaves-to-write",
];

/// The data in a running node's memory, or on a stopped node's disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum CopyState {
    Empty,
    /// The copy lacks the most recent key.
    Stale,
    Current,
}

pub(super) const STATES: [CopyState; 3] = [CopyState::Current, CopyState::Stale, CopyState::Empty];

/// The uses of simulated addresses that stand for an unknown one.
#[derive(Debug, Clone, Copy)]
pub(super) enum PlaceholderAddress {
    NewServer = 255,
    NonMember = 254,
    FormerAddress = 253,
    AbsentNode = 252,
}

impl PlaceholderAddress {
    pub(super) fn address(self, number: usize) -> SocketAddr {
        let ip = IpAddr::V4(Ipv4Addr::new(198, 19, self as u8, (number % 250) as u8 + 1));
        SocketAddr::new(ip, 6_379 + (number / 250) as u16)
    }
}

/// Returns a master that stands for a node that the listings lack.
pub(super) fn absent_node(
    template: &ListedNode,
    id: NodeId,
    number: usize,
    slots: SlotSet,
) -> ListedNode {
    ListedNode {
        id,
        address: PlaceholderAddress::AbsentNode.address(number),
        host_name: None,
        role: ListedRole::Master(Box::new(slots)),
        is_up: false,
        nofailover: false,
        facts: NodeFacts::default(),
        ..template.clone()
    }
}

/// The known differences from real servers that the runs of a diagnosis have reached. Clones share it.
#[derive(Debug, Clone, Default)]
pub(super) struct DifferenceLog(Arc<Mutex<BTreeSet<KnownDifference>>>);

impl DifferenceLog {
    fn lock(&self) -> MutexGuard<'_, BTreeSet<KnownDifference>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A history under construction.
#[derive(Debug, Clone)]
pub(super) struct HistorySetup {
    pub(super) script: ScriptBuilder,
    /// The cluster before the fault, in which all nodes are up.
    pub(super) cluster: ListedCluster,
    /// Whether the history leaves a partition, which heals some time after the remedy.
    pub(super) is_partitioned: bool,
    /// The nodes that claim slots without being members, with their current addresses.
    pub(super) claimants: Vec<(NodeNo, SocketAddr)>,
    /// The sum of the waits since the fault.
    pub(super) since_fault: Span,
    differences: DifferenceLog,
}

impl Diagnosis {
    /// Returns the known differences that the tests of remedies have reached so far. They can have
    /// decided against a remedy, as well as for one.
    pub(crate) fn known_differences(&self) -> BTreeSet<KnownDifference> {
        self.differences.lock().clone()
    }

    /// Returns true if only a part of the cluster is simulated.
    #[must_use]
    pub(crate) fn is_scaled_down(&self) -> bool {
        self.cluster().nodes.len() > UNSCALED_SIZE_MAX
    }

    pub(super) fn command_formatter(&self) -> CommandFormatter {
        let mut formatter = CommandFormatter::of(self.cluster());
        let port = self.shards().next().map_or(6_379, |node| node.address.port());
        let placeholder = |host: &str| NodeAccess { host: host.to_owned(), port, pod: None };
        formatter.alias(PlaceholderAddress::NewServer.address(0), placeholder("NEW-HOST"));
        for number in 0..self.replicas_of_unknown_master().len() {
            formatter.alias(PlaceholderAddress::AbsentNode.address(number), placeholder("ADDRESS"));
        }
        for entry in self.entries().filter(|entry| !entry.details.is_id_assumed) {
            formatter.allow_id(entry.id);
        }
        for (number, view) in self.non_members.iter().enumerate() {
            let endpoint = endpoint_of(view).unwrap_or_else(|| placeholder("ADDRESS"));
            formatter.alias(PlaceholderAddress::NonMember.address(number), endpoint);
        }
        formatter
    }

    /// Starts a trial on `cluster`, with all nodes up and keys in every shard. `involved` are the
    /// nodes that must be simulated even if the cluster is large. Running nodes whose shard has a
    /// master start in the observed state, and the caller's history decides the data of the rest.
    pub(super) fn begin_setup(
        &self,
        mut cluster: ListedCluster,
        involved: &[SocketAddr],
    ) -> Result<HistorySetup, RemedyError> {
        if self.is_scaled_down() {
            scale_down(&mut cluster, involved);
        }
        let mut state = self.starting_state();
        state.nodes.retain(|node| self.is_outside_history(node.address, &cluster));
        let mut observed = cluster.clone();
        observed.nodes.retain(|node| state.nodes.iter().any(|it| it.address == node.address));
        for node in &mut cluster.nodes {
            node.is_up = true;
        }
        assign_unowned_slots(&mut cluster, involved);

        // A remedy may also involve servers that are not members yet.
        let mut file = with_node_state(self.scenario_file(&cluster), &cluster, &observed);
        let mut joining = Vec::new();
        for (address, id) in self.possible_new_members() {
            if involved.contains(&address) {
                file.node.push(Located::new(node_table(address, id)));
                joining.push(address);
            }
        }

        let mut setup = HistorySetup {
            script: state.begin_trial(sim_scenario::load_settings(file)?),
            cluster,
            is_partitioned: false,
            claimants: Vec::new(),
            since_fault: Span::ZERO,
            differences: self.differences.clone(),
        };
        self.write_missed_keys(&mut setup, &state);
        setup.push_process_action(ProcessAction::Start, &joining);
        Ok(setup)
    }

    /// Returns the evidence about the running nodes.
    pub(crate) fn starting_state(&self) -> StartingState {
        StartingState::of(self.cluster(), self.credential_error)
    }

    /// Returns true if a node and its master are running at their listed addresses in `before`,
    /// the cluster in which a history begins.
    fn is_outside_history(&self, address: SocketAddr, before: &ListedCluster) -> bool {
        let Some(node) = before.nodes.iter().find(|node| node.address == address) else {
            return false;
        };
        let Some(master) = before.nodes.iter().find(|other| other.id == shard_of(node)) else {
            return false;
        };
        let Some(listed) = self.node(master.id) else { return false };
        node.is_up && master.is_up && listed.is_up && listed.address == master.address
    }

    /// Writes a key that each disconnected replica lacks, so that its promotion counts as a loss.
    fn write_missed_keys(&self, setup: &mut HistorySetup, state: &StartingState) {
        for (address, _) in state.disconnected() {
            let replica = self.cluster().nodes.iter().find(|node| node.address == address);
            let Some(slots) = replica.and_then(|node| self.master_of(node)?.slots()) else {
                continue;
            };

            // The key counts of an open slot decide how it is repaired.
            let open: SlotSet =
                self.entries().flat_map(|entry| &entry.open_slots).map(|open| open.slot).collect();
            if let Some(slot) = slots.iter().find(|slot| !open.contains(*slot)) {
                setup.write_key(slot, "missed");
            }
        }
    }

    /// Returns the empty outsiders with their IDs, and a new server, which has no ID yet.
    fn possible_new_members(&self) -> impl Iterator<Item = (SocketAddr, Option<NodeId>)> {
        let non_members = self.empty_non_members().map(|(address, id)| (address, Some(id)));
        non_members.chain([(PlaceholderAddress::NewServer.address(0), None)])
    }

    /// Returns a scenario for `cluster` with the operator's version and settings, and no steps.
    fn scenario_file(&self, cluster: &ListedCluster) -> ScenarioFile {
        let table = ClusterTable {
            nodes: Some(Located::new(cluster.to_string())),
            version: Some(Located::new(self.version.to_owned())),
            ..Default::default()
        };
        let mut file = ScenarioFile { cluster: Some(Located::new(table)), ..Default::default() };
        file.script.value.strict = Some(Located::new(false));

        for directive in &self.directives.0 {
            if !OVERRIDDEN_DIRECTIVES.iter().any(|name| directive.is(name)) {
                file.config.0.push(directive.clone());
            }
        }
        file.config.0.extend([Directive::new("save", ""), Directive::new("appendonly", "no")]);
        file
    }
}

fn node_table(address: SocketAddr, id: Option<NodeId>) -> NodeTable {
    NodeTable {
        ip: Some(Located::new(address.ip().to_string())),
        port: Located::new(address.port()),
        id: id.map(|id| Located::new(id.to_string())),
        ..Default::default()
    }
}

/// Gives all unowned slots to a master with slots, preferably one that is not involved.
fn assign_unowned_slots(cluster: &mut ListedCluster, involved: &[SocketAddr]) {
    let unowned =
        SlotSet::full().without(&union(cluster.nodes.iter().filter_map(ListedNode::slots)));

    let masters = cluster.nodes.iter_mut().filter(|node| node.slots().is_some());
    let master = masters.min_by_key(|node| involved.contains(&node.address));
    if let Some(ListedNode { role: ListedRole::Master(owned), .. }) = master {
        owned.union_with(&unowned);
    }
}

/// Removes healthy shards that are not involved. Enough remain for a quorum, if there was one.
fn scale_down(cluster: &mut ListedCluster, involved: &[SocketAddr]) {
    let needed =
        cluster.nodes.iter().filter(|node| !node.is_up || involved.contains(&node.address));
    let mut kept: Vec<NodeId> = needed.map(shard_of).collect();

    let masters = cluster.nodes.iter().filter(|node| node.slots().is_some());
    let failed_count = masters.clone().filter(|master| !master.is_up).count();
    let voters: Vec<NodeId> = masters
        .map(|master| master.id)
        .filter(|id| !kept.contains(id))
        .take(failed_count + MIN_MASTERS)
        .collect();
    kept.extend(voters);

    cluster.nodes.retain(|node| kept.contains(&shard_of(node)));
}

/// Identifies a node's shard by the ID of its master.
fn shard_of(node: &ListedNode) -> NodeId {
    node.master().unwrap_or(node.id)
}

impl HistorySetup {
    /// Returns the node that started at an address. An unknown address yields an invalid node, which
    /// makes the script fail validation.
    pub(super) fn node(&self, address: SocketAddr) -> NodeNo {
        self.script.plan.roster.at(address).unwrap_or(NodeNo(u32::MAX))
    }

    pub(super) fn addresses(&self) -> Vec<SocketAddr> {
        self.cluster.nodes.iter().map(|node| node.address).collect()
    }

    pub(super) fn push_process_action(&mut self, action: ProcessAction, addresses: &[SocketAddr]) {
        let nodes: Vec<NodeNo> = addresses.iter().map(|&address| self.node(address)).collect();
        if !nodes.is_empty() {
            self.script.push(Step::Process(action, nodes));
        }
    }

    pub(super) fn inject(&mut self, fault: impl Fn(NodeNo) -> Fault, address: SocketAddr) {
        self.script.push(fault(self.node(address)));
    }

    pub(super) fn send(&mut self, nodes: &[SocketAddr], words: &[String]) {
        for node in nodes {
            self.script.push(RedisCli::for_address(*node, words.to_vec()));
        }
    }

    pub(super) fn mark_fault(&mut self) {
        trial::mark_fault(&mut self.script);
        self.since_fault = Span::ZERO;
    }

    pub(super) fn wait(&mut self, seconds: u64) {
        self.since_fault = self.since_fault + Span::secs(seconds);
        self.script.push(Step::wait(Span::secs(seconds)));
    }

    /// Waits until all nodes have flagged the nodes that stopped answering.
    pub(super) fn wait_for_detection(&mut self) {
        let timeout = self.script.plan.nodes.first().map_or(0, |node| node.config.node_timeout.0);
        let two_timeouts_secs = timeout.unsigned_abs() / 500;
        self.wait(two_timeouts_secs + 2);
    }

    /// Writes a key that is counted at the end.
    pub(super) fn write_key(&mut self, slot: Slot, suffix: &str) {
        let owner: Vec<_> = self
            .cluster
            .nodes
            .iter()
            .filter(|node| node.slots().is_some_and(|slots| slots.contains(slot)))
            .map(|node| node.address)
            .collect();
        self.send(&owner, &argv!["set", trial::key_in(slot) + suffix, 1]);
    }

    /// Leaves each node's disk in the given state, by saving before or after a write to `slots`.
    pub(super) fn save_copies(&mut self, copies: &[(SocketAddr, CopyState)], slots: &[Slot]) {
        for (address, _) in copies.iter().filter(|(_, state)| *state == CopyState::Stale) {
            self.send(&[*address], &argv!["save"]);
        }

        for slot in slots {
            self.write_key(*slot, "recent");
        }
        self.wait(1);

        for (address, _) in copies.iter().filter(|(_, state)| *state == CopyState::Current) {
            self.send(&[*address], &argv!["save"]);
        }
    }

    /// Returns the first slot of each shard.
    pub(super) fn first_slots(&self) -> Vec<Slot> {
        self.cluster.nodes.iter().filter_map(|node| node.slots()?.iter().next()).collect()
    }

    /// Removes `slots` from the view of every node, starting with the masters, which would
    /// otherwise announce them again.
    pub(super) fn unassign(&mut self, slots: &SlotSet) {
        let (owners, others): (Vec<_>, Vec<_>) = self.cluster.nodes.iter().partition(|node| {
            node.slots().is_some_and(|owned| !slots.intersection(owned).is_empty())
        });
        let addresses: Vec<_> = owners.iter().chain(&others).map(|node| node.address).collect();

        let mut words = argv!["cluster", "delslots"];
        words.extend(slots.iter().map(|slot| slot.to_string()));
        self.send(&addresses, &words);
    }

    fn plan(&self, actions: &[Action]) -> Result<Plan, RemedyError> {
        let mut follow_up = Vec::new();

        // No client is sent to a claimant that stays outside the cluster, so it must not be judged.
        for (node, address) in &self.claimants {
            let is_readmitted = actions.iter().any(|action| action.nodes().contains(address));
            if !is_readmitted {
                follow_up.push(Step::Process(ProcessAction::Kill, vec![*node]));
            }
        }

        if self.is_partitioned && !actions.is_empty() {
            follow_up.push(Step::wait(Span::secs(10)));
            follow_up.push(Fault::Heal.into());
        }
        Ok(remedy::build_script_with_follow_up(
            self.script.clone(),
            actions,
            follow_up,
            Span::ZERO,
        )?)
    }

    /// Runs the history and then `actions` once.
    pub(super) fn run(
        &self,
        actions: &[Action],
        seed: Seed,
    ) -> Result<(Outcome, World), RemedyError> {
        let (run, world) = trial::run(&self.plan(actions)?, seed);
        self.differences.lock().extend(&run.differences);
        Ok((run, world))
    }

    /// Returns true if `actions` take effect, and leave all keys served and replicated.
    pub(super) fn is_repaired_by(
        &self,
        actions: &[Action],
        seed: Seed,
    ) -> Result<bool, RemedyError> {
        let (run, world) = self.run(actions, seed)?;
        Ok(run.failure.is_none()
            && actions.iter().all(|action| action.has_taken_effect(&world))
            && Score::of(&run).is_served
            && run.shards.iter().all(|shard| shard.keys.missing() == 0)
            && remedy::is_replication_working(&world))
    }
}
