//! The histories that leave a shard without a working master.
//!
//! The listings show how the master appears to its peers, but not which node has which data. A
//! history therefore assigns a state to each copy of the shard. INFO and logs rule out some states.

use std::net::SocketAddr;

use crate::diagnosis::setup::{CopyState, HistorySetup, STATES};
use crate::diagnosis::shards::{BrokenShard, MasterSymptom, ShardRepair};
use crate::diagnosis::{Diagnosis, Staleness};
use sim_analysis::trial;
use sim_core::NodeId;
use sim_engine::Fault;
use sim_scenario::argv;
use sim_scenario::listing::ListedNode;
use sim_scenario::step::ProcessAction;

/// With more copies than this, all but one are in the same state.
const INDEPENDENT_COPIES: usize = 3;
/// Allows for INFO being taken some time after the listing.
const COLLECTION_SECS: u64 = 600;
/// A smaller pong time is a placeholder rather than a Unix time in milliseconds.
const EARLIEST_PONG: u64 = 1_000_000_000_000;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ShardHistory {
    /// The state of each copy, in the order of [`BrokenShard::copies`].
    states: Vec<CopyState>,
    /// Whether the master is still running. Its copy is then out of reach, and counts as empty.
    is_partitioned: bool,
    /// Whether the master has restarted without its nodes.conf, as the shard's claimant.
    is_claimant: bool,
}

impl Diagnosis {
    /// Returns the histories of `shard` that agree with the input. A history specifies whether each
    /// node's copy of the data is current, stale or empty.
    pub(super) fn histories(&self, shard: &BrokenShard) -> Vec<ShardHistory> {
        let possible_by_copy: Vec<_> =
            shard.copies().map(|node| self.possible_states(shard, node)).collect();

        let is_claimant = shard.claimant.is_some();
        let mut histories = Vec::new();
        for mut states in state_combinations(possible_by_copy.len()) {
            // Replace each state that the input rules out with the most recent possible one.
            for (state, possible) in states.iter_mut().zip(&possible_by_copy) {
                if !possible.contains(state) {
                    *state = possible[0];
                }
            }
            let history = ShardHistory { states, is_partitioned: false, is_claimant };
            if !histories.contains(&history) {
                histories.push(history);
            }
        }

        // A master that is flagged as failing may also still be running behind a partition.
        let may_be_partitioned = shard.symptom == MasterSymptom::Failing
            && shard.claimant.is_none()
            && !shard.live_replicas.is_empty();
        if may_be_partitioned {
            let mut states: Vec<CopyState> =
                possible_by_copy.iter().map(|possible| possible[0]).collect();
            // The first copy is the master's, which is out of reach.
            states[0] = CopyState::Empty;
            histories.push(ShardHistory { states, is_partitioned: true, is_claimant });
        }

        // The claimant may be another node of the shard, while the master has the best copy on disk.
        if is_claimant && shard.may_restart_master() {
            let mut states =
                Vec::from_iter(possible_by_copy.iter().filter_map(|all| all.last().copied()));
            states[0] = CopyState::Current;
            histories.push(ShardHistory { states, is_partitioned: false, is_claimant: false });
        }
        histories
    }

    /// Returns the states that `node`'s copy of the shard's data may be in, the most recent first.
    /// The result is never empty.
    fn possible_states(&self, shard: &BrokenShard, node: &ListedNode) -> Vec<CopyState> {
        if node.id == shard.master.id && shard.claimant.is_some() {
            // The master is back without its nodes.conf. Such a node only claims slots in which
            // it has keys, so its copy is not empty.
            return vec![CopyState::Current, CopyState::Stale];
        }
        if !node.is_up {
            return STATES.to_vec();
        }
        let key_count = node.facts.info.as_ref().and_then(|info| info.keys);
        if key_count == Some(0) {
            return vec![CopyState::Empty];
        }

        // A current replica that can be elected would have ended the outage. The logs do not always
        // identify a replica, so they only count against a shard's only one.
        let is_behind = self.can_be_elected(shard, node)
            || self.lost_link_earlier(shard, node)
            || (shard.live_replicas.len() == 1 && self.staleness(shard).is_some());
        let mut states = vec![CopyState::Stale];
        if !is_behind {
            states.insert(0, CopyState::Current);
        }
        if key_count.is_none() {
            states.push(CopyState::Empty);
        }
        states
    }

    /// Returns true if nothing but its data can keep `replica` from being elected.
    pub(super) fn can_be_elected(&self, shard: &BrokenShard, replica: &ListedNode) -> bool {
        self.can_vote(shard) && shard.symptom == MasterSymptom::Failing && !replica.nofailover
    }

    /// Returns true if `replica` will not start an election, because it has never had a link.
    pub(crate) fn lacks_link_for_election(&self, replica: &ListedNode) -> bool {
        let factor = self
            .number_setting(["cluster-replica-validity-factor", "cluster-slave-validity-factor"]);
        has_never_connected(replica) && factor != Some(0)
    }

    pub(super) fn staleness(&self, shard: &BrokenShard) -> Option<Staleness> {
        if let Some(replica) =
            shard.live_replicas.iter().find(|node| self.lost_link_earlier(shard, node))
        {
            return Some(Staleness::LinkLostEarlier(replica.id));
        }
        let (_, logged) =
            self.logged_staleness.iter().find(|(master, _)| *master == shard.master.id)?;
        Some(*logged)
    }

    fn lost_link_earlier(&self, shard: &BrokenShard, replica: &ListedNode) -> bool {
        match (link_down_seconds(replica), self.seconds_since_pong(shard.master.id)) {
            (Some(link_down), Some(silence)) => link_down > silence + COLLECTION_SECS,
            _ => false,
        }
    }

    /// Returns the longest time since a node's last pong in any listing.
    pub(super) fn seconds_since_pong(&self, id: NodeId) -> Option<u64> {
        let silences = self.views.iter().filter_map(|view| {
            // The most recent pong from any node approximates the time of the listing.
            let now = view.entries.iter().map(|entry| entry.details.pong_received).max()?;
            let last_pong = view.entries.iter().find(|entry| entry.id == id)?.details.pong_received;
            if last_pong < EARLIEST_PONG || last_pong >= now {
                return None;
            }
            Some((now - last_pong) / 1_000)
        });
        silences.max()
    }
}

pub(crate) fn link_down_seconds(replica: &ListedNode) -> Option<u64> {
    let seconds = replica.facts.info.as_ref()?.link_down_seconds;
    // Redis 6.2 reports the Unix time for a link that has never been up.
    seconds.filter(|seconds| *seconds < EARLIEST_PONG / 1_000)
}

/// Returns true if INFO shows no link since the replica started or changed its master.
pub(crate) fn has_never_connected(replica: &ListedNode) -> bool {
    let Some(info) = &replica.facts.info else { return false };
    let has_unix_time = info.link_down_seconds.is_some() && link_down_seconds(replica).is_none();
    info.is_link_up != Some(true) && (info.was_link_never_up || has_unix_time)
}

/// Returns the assignments of states to `copies` copies that are worth simulating.
fn state_combinations(copies: usize) -> Vec<Vec<CopyState>> {
    let mut all = Vec::new();
    if copies <= INDEPENDENT_COPIES {
        // Enumerate every assignment by counting in base 3, with one digit per copy.
        let base = STATES.len();
        for number in 0..base.pow(copies as u32) {
            let digits = (0..copies as u32).map(|copy| number / base.pow(copy) % base);
            all.push(digits.map(|digit| STATES[digit]).collect());
        }
        return all;
    }

    // There are too many to enumerate, so let only one copy differ from the others.
    for common in STATES {
        for exception in STATES {
            for copy in 0..copies {
                let mut states = vec![common; copies];
                states[copy] = exception;
                all.push(states);
            }
        }
    }
    all
}

impl ShardHistory {
    /// Returns the history in which no copy lacks a key.
    pub(super) fn in_sync(shard: &BrokenShard) -> ShardHistory {
        ShardHistory {
            states: vec![CopyState::Current; shard.copies().count()],
            is_partitioned: false,
            is_claimant: shard.claimant.is_some(),
        }
    }

    pub(super) fn newest_state(&self) -> CopyState {
        self.states.iter().copied().max().unwrap_or(CopyState::Empty)
    }

    /// Returns true if the operator would find the condition of `repair` to hold.
    pub(super) fn meets_condition_of(&self, shard: &BrokenShard, repair: ShardRepair) -> bool {
        if repair == ShardRepair::Readmit && !self.is_claimant {
            return false;
        }
        let Some(kept) = shard.source_node(repair) else {
            return self.newest_state() == CopyState::Empty;
        };
        let mut copies = shard.copies().zip(&self.states);
        self.newest_state() != CopyState::Empty
            && copies.any(|(node, state)| node.id == kept.id && *state == self.newest_state())
    }

    /// Returns the report's names for the features of the history.
    pub(super) fn names(&self) -> Vec<&'static str> {
        let mut names = vec![match self.states[0] {
            _ if self.is_partitioned => "a partition",
            CopyState::Current => "a crash",
            CopyState::Stale => "a crash with an old snapshot",
            CopyState::Empty => "a lost volume",
        }];
        names.extend(self.states[1..].iter().map(|state| match state {
            CopyState::Current => "a current replica",
            CopyState::Stale => "a stale replica",
            CopyState::Empty => "an empty replica",
        }));
        names
    }

    fn nodes_in(&self, shard: &BrokenShard, wanted: CopyState) -> Vec<SocketAddr> {
        let copies = shard.copies().zip(&self.states);
        copies.filter(|(_, state)| **state == wanted).map(|(node, _)| node.address).collect()
    }
}

/// Breaks each shard as in its history. `down` are all nodes that the listings show as down.
pub(super) fn set_up_histories(
    setup: &mut HistorySetup,
    shards: &[(&BrokenShard, &ShardHistory)],
    down: &[SocketAddr],
) {
    prepare_disks(setup, shards);

    setup.mark_fault();
    for (shard, _) in shards {
        if shard.symptom == MasterSymptom::Unassigned {
            setup.unassign(&shard.slots);
        }
    }
    cut_off_or_kill(setup, shards, down);

    for (shard, history) in shards {
        reload_replicas(setup, shard, history);
        if let Some(address) = shard.claimant.filter(|_| history.is_claimant) {
            start_claimant(setup, shard, address);
        }
    }

    let mut running = setup.addresses();
    running.retain(|address| !down.contains(address));
    for (shard, _) in shards {
        if shard.is_forgotten_by_any() {
            setup.send(&running, &argv!["cluster", "forget", shard.master.id]);
        }
    }
    setup.wait_for_detection();
}

/// Saves each copy in the state that the history of its shard assigns to it.
fn prepare_disks(setup: &mut HistorySetup, shards: &[(&BrokenShard, &ShardHistory)]) {
    let mut copies = Vec::new();
    let mut first_slots = Vec::new();
    for (shard, history) in shards {
        for (node, state) in shard.copies().zip(&history.states) {
            copies.push((node.address, *state));
        }
        first_slots.extend(shard.slots.iter().next());
    }
    setup.save_copies(&copies, &first_slots);
}

/// Isolates the masters whose history is a partition, and kills the other nodes in `down`.
fn cut_off_or_kill(
    setup: &mut HistorySetup,
    shards: &[(&BrokenShard, &ShardHistory)],
    down: &[SocketAddr],
) {
    let cut_off: Vec<SocketAddr> = shards
        .iter()
        .filter(|(_, history)| history.is_partitioned)
        .map(|(shard, _)| shard.master.address)
        .collect();
    if !cut_off.is_empty() {
        let group = cut_off.iter().map(|address| setup.node(*address)).collect();
        setup.script.push(Fault::Partition(vec![group]));
        setup.is_partitioned = true;
    }

    let killed: Vec<_> = down.iter().copied().filter(|node| !cut_off.contains(node)).collect();
    setup.push_process_action(ProcessAction::Kill, &killed);
}

/// Restarts the replicas that are not current from their snapshots. Like a replica whose link has
/// long been down, they then consider their data too old for an election.
fn reload_replicas(setup: &mut HistorySetup, shard: &BrokenShard, history: &ShardHistory) {
    let is_replaced = shard.symptom == MasterSymptom::Replaced;
    let current = history.nodes_in(shard, CopyState::Current);
    let mut replicas: Vec<SocketAddr> =
        shard.live_replicas.iter().map(|node| node.address).collect();
    replicas.retain(|address| is_replaced || !current.contains(address));
    setup.push_process_action(ProcessAction::Kill, &replicas);

    // Peers set `noaddr` once a node with another ID has answered at the master's address.
    if is_replaced {
        let master = shard.master.address;
        setup.inject(Fault::Snapshot, master);
        setup.inject(Fault::LoseDisk, master);
        setup.push_process_action(ProcessAction::Start, &[master]);
        setup.wait(1);
        setup.push_process_action(ProcessAction::Kill, &[master]);
        setup.inject(Fault::Restore, master);
    }
    setup.push_process_action(ProcessAction::Start, &replicas);
}

/// Starts the master without its identity, and with the claims that its listing shows.
fn start_claimant(setup: &mut HistorySetup, shard: &BrokenShard, address: SocketAddr) {
    let master = shard.master.address;
    setup.claimants.push((setup.node(master), address));
    setup.inject(Fault::LoseConfig, master);
    setup.inject(|node| Fault::Move(node, address), master);
    setup.push_process_action(ProcessAction::Start, &[master]);

    if let Some(unclaimed) = shard.unclaimed_slots() {
        for slot in trial::key_slots(&shard.slots) {
            setup.send(&[address], &argv!["cluster", "delslots", slot]);
        }
        let mut words = argv!["cluster", "addslots"];
        words.extend(shard.slots.without(&unclaimed).iter().map(|slot| slot.to_string()));
        setup.send(&[address], &words);
    }
}
