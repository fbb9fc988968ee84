//! Builds a sequential script, and tracks the topology that the cluster probably has.
//!
//! The tracked topology is only a guess that makes most commands valid. A wrong guess produces an
//! error reply, which is compared like any other.

use std::collections::BTreeSet;

use crate::generate::{FIRST_PORT, pick};
use crate::model_check::generate::actions::ScriptAction;
use crate::model_check::generate::one_of;
use crate::model_check::generate::slots::MigrationVariant;
use crate::model_check::probes::cli_step;
use sim_core::{SharedSort, Since, Slot, SmallRngStream, Span, Version, split_evenly};

/// A slot that the script uses for keys and migrations.
#[derive(Debug, Clone)]
pub(super) struct UsedSlot {
    pub(super) number: u16,
    /// A hash tag that maps to the slot, including its braces.
    pub(super) tag: String,
    pub(super) shard: usize,
    pub(super) keys: Vec<String>,
}

impl UsedSlot {
    /// Tries the hash tags `{t0}`, `{t1}` and so on, until one maps to a slot in the shard's range.
    fn find(shard: usize, range: std::ops::RangeInclusive<i32>) -> Option<UsedSlot> {
        for index in 0.. {
            let tag = format!("{{t{index}}}");
            let number = Slot::of_key(tag.as_bytes()).number();
            if range.contains(&i32::from(number)) {
                return Some(UsedSlot { number, tag, shard, keys: Vec::new() });
            }
        }
        None
    }
}

pub(super) struct ScriptGenerator {
    pub(super) rng: SmallRngStream,
    pub(super) version: &'static str,
    pub(super) timeout: Span,
    pub(super) steps: Vec<String>,
    /// The ports in each shard, with the master first. No shard is empty.
    pub(super) shards: Vec<Vec<u16>>,
    pub(super) slots: Vec<UsedSlot>,
    /// The shard that the current action targets.
    pub(super) shard: usize,
    /// The nodes that stay down until a step starts them. A scenario must not signal them.
    pub(super) killed: BTreeSet<u16>,
    /// The time until the last fault ends.
    pub(super) remaining_fault_time: Span,
    pub(super) is_wide: bool,
    pub(super) has_password: bool,
    pub(super) has_zones: bool,
    write_count: u32,
}

impl ScriptGenerator {
    pub(super) fn new(
        masters: u32,
        replicas: u32,
        timeout: Span,
        version: &'static str,
        rng: SmallRngStream,
    ) -> ScriptGenerator {
        // The masters have the first ports, followed by one replica of each master per round.
        let mut shards = Vec::new();
        for shard in 0..masters {
            let ports = (0..=replicas).map(|round| (FIRST_PORT + round * masters + shard) as u16);
            shards.push(ports.collect());
        }

        let ranges = split_evenly(masters as usize).enumerate();
        let slots = ranges.filter_map(|(shard, range)| UsedSlot::find(shard, range)).collect();
        ScriptGenerator {
            shards,
            slots,
            steps: Vec::new(),
            shard: 0,
            killed: BTreeSet::new(),
            remaining_fault_time: Span::ZERO,
            is_wide: false,
            has_password: false,
            has_zones: false,
            write_count: 0,
            rng,
            version,
            timeout,
        }
    }

    /// Sometimes adds a master without slots, which may get a replica or a single slot. Returns the
    /// ports of the new nodes.
    pub(super) fn add_nodes(&mut self) -> Vec<u16> {
        let master = FIRST_PORT as u16 + self.nodes().len() as u16;
        let count = self.one_of(&[0, 0, 0, 1, 2, 2]);
        let added: Vec<u16> = (master..master + count).collect();
        if added.is_empty() {
            return added;
        }

        for &node in &added {
            self.steps.push(format!("start {node}"));
            self.send(node, &format!("cluster meet 127.0.0.1 {FIRST_PORT}"));
        }
        self.wait(Span::secs(4));

        for &replica in &added[1..] {
            self.send(replica, &format!("cluster replicate {{{master}.id}}"));
            let seconds = self.one_of(&[1, 7]);
            self.wait(Span::secs(seconds));
        }

        self.shards.push(added.clone());
        if self.one_in(2) {
            let slot_index = 0;
            let new_shard = self.shards.len() - 1;
            self.migrate_slot(slot_index, new_shard, MigrationVariant::Complete);
            self.wait(Span::secs(1));
        }
        added
    }

    pub(super) fn write_to_every_shard(&mut self) {
        for slot in 0..self.slots.len() {
            self.write(slot);
        }
    }

    /// Adds actions from a random subset of their kinds, so that some scripts repeat one kind.
    pub(super) fn add_actions(&mut self, kinds: &[(ScriptAction, usize)]) {
        let mut enabled = Vec::new();
        while enabled.is_empty() {
            for &(action, weight) in kinds {
                if self.one_in(2) {
                    enabled.extend(std::iter::repeat_n(action, weight));
                }
            }
        }

        let count = 2 + self.rng.below(6);
        for index in 0..count {
            // Most differences need several actions on the same shard.
            if index == 0 || self.one_in(3) {
                self.shard = pick(&mut self.rng, self.shards.len());
            }
            let action = self.one_of(&enabled);
            action(self);
            self.random_wait();
            if self.one_in(2) {
                self.access_data();
            }
        }
    }

    /// Ends the script with enough time for a failover and a delayed full resync.
    pub(super) fn finish(mut self) -> Vec<String> {
        self.wait(self.remaining_fault_time + self.timeout.times(4) + Span::secs(7));
        self.steps
    }

    pub(super) fn send(&mut self, node: u16, command: &str) {
        self.steps.push(cli_step(node, command));
    }

    /// Sends several commands on one connection.
    pub(super) fn session(&mut self, node: u16, commands: &[&str]) {
        self.steps.push(format!("redis-cli -p {node}"));
        self.steps.extend(commands.iter().map(|command| format!("> {command}")));
    }

    pub(super) fn wait(&mut self, time: Span) {
        self.steps.push(format!("wait {time}"));
        self.remaining_fault_time = Span(self.remaining_fault_time.0.saturating_sub(time.0));
    }

    /// Waits for anything from no time to the duration of a failover.
    pub(super) fn random_wait(&mut self) {
        let failover = self.timeout.times(2) + Span::secs(2);
        let times = [Span::millis(50), Span::millis(500), Span::secs(1), self.timeout, failover];
        if !self.one_in(5) {
            let time = self.one_of(&times);
            self.wait(time);
        }
    }

    /// Adds a fault that lasts between a quarter of the node timeout and four node timeouts.
    pub(super) fn fault(&mut self, fault: &str) -> Span {
        // Without the offset, a command would often be sent at the instant of a restart. Its reply
        // would then depend on the startup time, which is zero for a real server on virtual time.
        let duration =
            Span(self.timeout.0 / 4 * self.one_of(&[1, 3, 6, 12, 16])) + Span::millis(130);
        self.steps.push(format!("{fault} for {duration}"));
        self.remaining_fault_time = self.remaining_fault_time.max(duration);
        duration
    }

    /// Writes a new key, so that the surviving keys identify the surviving writes.
    pub(super) fn write(&mut self, slot: usize) {
        self.write_count += 1;
        let key = format!("{}:{:02}", self.slots[slot].tag, self.write_count);
        self.send(
            self.shards[self.slots[slot].shard][0],
            &format!("set {key} {}", self.write_count),
        );
        self.slots[slot].keys.push(key);
    }

    pub(super) fn supports(&self, feature: Since) -> bool {
        feature.is_in(Version::named(self.version).unwrap_or_default().release())
    }

    /// Returns true once in `times` calls, on average.
    pub(super) fn one_in(&mut self, times: u32) -> bool {
        self.rng.below(times) == 0
    }

    pub(super) fn one_of<T: Copy>(&mut self, values: &[T]) -> T {
        one_of(&mut self.rng, values)
    }

    pub(super) fn nodes(&self) -> Vec<u16> {
        let mut nodes = self.shards.concat();
        nodes.sort_unstable();
        nodes
    }

    pub(super) fn any_node(&mut self) -> u16 {
        self.one_of(&self.nodes())
    }

    pub(super) fn other_node(&mut self, except: u16) -> u16 {
        let others: Vec<u16> = self.nodes().into_iter().filter(|&node| node != except).collect();
        self.one_of(&others)
    }

    pub(super) fn master(&self) -> u16 {
        self.master_of(self.shard)
    }

    pub(super) fn master_of(&self, shard: usize) -> u16 {
        self.shards[shard][0]
    }

    /// Picks a node in the current shard. The master is picked at least half of the time.
    pub(super) fn pick_member(&mut self) -> u16 {
        if self.one_in(2) { self.master() } else { self.pick_replica() }
    }

    /// Picks a replica in the current shard, or the master if there is none.
    pub(super) fn pick_replica(&mut self) -> u16 {
        match &self.shards[self.shard][..] {
            [master] => *master,
            members => one_of(&mut self.rng, &members[1..]),
        }
    }

    /// Picks another shard than the current one, if there is one.
    pub(super) fn other_shard(&mut self) -> usize {
        let count = self.shards.len();
        (self.shard + 1 + pick(&mut self.rng, (count - 1).max(1))) % count
    }

    /// Picks a slot, usually one of the current shard.
    pub(super) fn pick_slot(&mut self) -> usize {
        let in_shard = self.slots.iter().position(|slot| slot.shard == self.shard);
        if let Some(slot) = in_shard
            && !self.one_in(8)
        {
            return slot;
        }
        pick(&mut self.rng, self.slots.len())
    }

    /// Records that `node` has probably become the master of the current shard.
    pub(super) fn promote(&mut self, node: u16) {
        self.shards[self.shard].shared_sort_by_key(|&member| member != node);
    }
}
