//! Chooses the best copy of each broken shard, and follows the instructions for that choice.

use super::words::{Name, keys_of, names};
use super::{Operator, Stop, stop_if};
use crate::support::operator::cluster::TestCluster;
use crate::support::operator::report::{Fix, Meaning, Paragraph};
use crate::support::operator::snapshot::{Values, own_entry};

pub struct Shard {
    /// The lowercase phrase for its slots.
    slots: String,
    keys: Vec<usize>,

    chosen: Option<Name>,
    /// The values of the chosen copy.
    values: Values,
    /// The port of the chosen node, if the operator has started it.
    started_at: Option<u16>,
}

/// Ranks a copy by its key count, and then by the recency of its values.
fn quality(values: &Values, keys: &[usize]) -> (usize, usize) {
    let values = keys.iter().map(|key| usize::from(values[*key]));
    (values.clone().filter(|value| *value > 0).count(), values.sum())
}

fn has_no_repair(name: &Name, fix: &Fix) -> bool {
    let mut branches = fix.paragraphs.iter().filter(|paragraph| paragraph.has(Meaning::Branch));
    branches.any(|branch| branch.commands.is_empty() && names(&branch.text).contains(name))
}

/// Returns the last port of the master in a replica's nodes.conf.
fn master_port(nodes_conf: &str, cluster: &TestCluster<'_>) -> Option<u16> {
    let id = own_entry(nodes_conf)?.split(' ').nth(3)?;
    let entry = nodes_conf.lines().find(|entry| entry.starts_with(id))?;
    if entry.contains("noaddr") {
        return cluster.first_port(id);
    }
    entry.split([':', '@']).nth(1)?.parse().ok()
}

impl Shard {
    fn meets(&self, condition: &str) -> bool {
        if let Some(chosen) = &self.chosen {
            return names(condition).contains(chosen);
        }
        let clause = format!("no copy of {}", self.slots);
        condition.split_once(&clause).is_some_and(|(_, rest)| rest.starts_with([',', ':']))
    }

    fn is_behind(&self, values: &Values) -> bool {
        quality(values, &self.keys) > quality(&self.values, &self.keys)
    }
}

impl Operator<'_, '_> {
    pub(super) fn choose_copy(&mut self, paragraph: &Paragraph, fix: &Fix) -> Result<(), Stop> {
        let first_sentence = paragraph.text.split(". ").next().unwrap();
        let (slots, list) = first_sentence.split_once(": ").unwrap();
        let keys = keys_of(slots, &self.state);
        self.cluster.steps.extend(paragraph.commands.clone());

        let mut copies = Vec::new();
        let mut is_misjudged = false;
        for item in list.split(", ") {
            let name = names(item).remove(0);
            let running = self.running(&name);
            let values = if item.contains("(down") || name == Name::ForgottenMaster {
                let stopped = self.stopped(&name);
                is_misjudged |= stopped.is_none() && running.is_some_and(|node| node.is_member());
                stopped.map(|node| &node.values)
            } else {
                is_misjudged |= running.is_some_and(|node| node.is_member() && node.is_master());
                running.map(|node| &node.values)
            };
            copies.extend(values.map(|values| (name, values)));
        }

        copies.retain(|(_, values)| quality(values, &keys).0 > 0);
        if !self.habits.prefers_last_copy {
            copies.reverse();
        }
        let best = copies.iter().max_by_key(|(name, values)| {
            let has_nodes_conf = self.running(name).is_some()
                || self.stopped(name).is_some_and(|node| node.id.is_some());
            (quality(values, &keys), !has_no_repair(name, fix), has_nodes_conf)
        });
        let values = best.map_or(vec![0; self.state.slots.len()], |(_, values)| values.to_vec());
        let mut missing = keys.iter().filter(|key| values[**key] == 0);
        let is_split = missing.any(|key| copies.iter().any(|(_, other)| other[*key] > 0));
        stop_if(self.read.contains(&Meaning::StopIfNoChoice) && (is_misjudged || is_split))?;

        let chosen = best.map(|(name, _)| name.clone());
        let compared = Vec::from_iter(copies.iter().map(|(_, values)| (*values).clone()));
        self.outcome.compared.extend(compared);

        let slots = slots.to_lowercase();
        let shard = Shard { slots, keys, chosen, values, started_at: None };

        self.shards.push(shard);
        Ok(())
    }

    pub(super) fn inspect_other_holders(&mut self, paragraph: &Paragraph) -> Result<(), Stop> {
        self.cluster.steps.extend(paragraph.commands.clone());
        for name in names(&paragraph.text) {
            let is_best = |values| self.shards.iter().any(|shard| shard.is_behind(values));
            if let Some(node) = self.stopped(&name).filter(|node| is_best(&node.values)) {
                return self.start_from_files(node.name);
            }
            // The loop has no spare server, so the holder itself becomes the new node.
            if let Some(server) = self.running(&name).filter(|server| is_best(&server.values)) {
                let node = server.name.ok_or(Stop)?;
                self.type_in(&[self.cluster.cli(server.port, "save"), format!("kill {node}")]);
                return self.start_from_files(node);
            }
        }
        Ok(())
    }

    pub(super) fn start_chosen(&mut self, paragraph: &Paragraph) -> Result<(), Stop> {
        for name in names(&paragraph.text) {
            let chooser = self.shards.iter().position(|shard| shard.chosen.as_ref() == Some(&name));
            let (Some(index), Some(node)) = (chooser, self.stopped(&name).cloned()) else {
                continue;
            };
            if node.id.is_none() {
                return self.start_from_files(node.name);
            }
            if self.read.contains(&Meaning::StopIfMasterAnswers) {
                self.clear_master_address(&node.nodes_conf)?;
            }
            self.accept_choice(index);
            self.shards[index].started_at = Some(self.start(node.name, &name));
        }
        Ok(())
    }

    fn clear_master_address(&mut self, nodes_conf: &str) -> Result<(), Stop> {
        let port = master_port(nodes_conf, self.cluster);
        let Some(server) = port.and_then(|port| self.state.server(port)) else {
            return Ok(());
        };
        let is_blank = !server.is_member() && server.values.iter().all(|value| *value == 0);
        stop_if(!is_blank || !self.read.contains(&Meaning::StopOldMaster))?;

        let node = server.name.ok_or(Stop)?;
        self.type_in(&[format!("kill {node}")]);
        self.cluster.load_disks(&[node]);
        Ok(())
    }

    pub(super) fn look_for_unlisted_copies(&mut self) -> Result<(), Stop> {
        for shard in self.shards.iter().filter(|shard| shard.chosen.is_none()) {
            let holders = self.state.stopped.iter().filter(|node| shard.is_behind(&node.values));
            if let Some(node) = holders.max_by_key(|node| quality(&node.values, &shard.keys)) {
                return self.start_from_files(node.name);
            }
            let mut lone = self.state.servers.iter().filter(|server| !server.is_member());
            if let Some(server) = lone.find(|server| shard.is_behind(&server.values)) {
                self.outcome.more_input += &server.pasted(false);
                return Err(Stop);
            }
        }
        Ok(())
    }

    pub(super) fn follow_branch(&mut self, branch: &Paragraph) {
        let Some(index) = self.shards.iter().position(|shard| shard.meets(&branch.text)) else {
            return;
        };
        if branch.commands.is_empty() {
            return;
        }
        if branch.text.contains("CLUSTER NODES") {
            return self.collect_input(branch);
        }

        let mut commands = branch.commands.clone();
        let shard = &self.shards[index];
        if let Some(port) = shard.started_at.filter(|port| shard.chosen != Some(Name::Port(*port)))
        {
            for command in &mut commands {
                if let Some((_, words)) = command.split_once(" cluster ") {
                    *command = self.cluster.cli(port, &format!("cluster {words}"));
                }
            }
        }
        self.accept_choice(index);
        self.type_in(&commands);
    }

    /// Accepts the loss of the writes that the chosen copy lacks, if the text has announced it.
    fn accept_choice(&mut self, index: usize) {
        let shard = &self.shards[index];
        if self.read.contains(&Meaning::LosesUnchosen) {
            for &key in &shard.keys {
                self.outcome.floors[key] = shard.values[key];
            }
        }
    }
}
