//! Evaluates the printed checks. A failed one always ends the plan.

use super::words::{includes, names, number, port_of};
use super::{Operator, Stop, stop_if};
use crate::support::operator::report::Paragraph;
use crate::support::operator::snapshot::{Server, has_slot, ranges};

/// Compares the INFO of a replica and its master.
fn is_ahead(replica: &str, master: &str) -> bool {
    let id = |info: &str| info.split_once("master_replid:").map(|(_, rest)| rest[..40].to_owned());
    let figure = |info: &str, label| number(&info.replace(',', " "), label);
    id(replica) != id(master)
        && ["db0:keys=", "master_repl_offset:"]
            .into_iter()
            .any(|label| figure(replica, label) > figure(master, label))
}

fn config_epoch(entry: &str) -> u64 {
    entry.split(' ').nth(6).unwrap().parse().unwrap()
}

/// Returns true if two lines of CLUSTER NODES give a slot to different nodes.
fn are_rivals(one: &str, other: &str) -> bool {
    let overlap = ranges(one).any(|(first, _)| has_slot(other, first))
        || ranges(other).any(|(first, _)| has_slot(one, first));
    overlap && one[..40] != other[..40]
}

impl Operator<'_, '_> {
    pub(super) fn check_links(&mut self, check: &Paragraph) -> Result<(), Stop> {
        let replies = self.cluster.run(&check.commands);
        stop_if(!replies.iter().all(|info| info.contains("master_link_status:up")))
    }

    pub(super) fn check_no_keys(&mut self, check: &Paragraph) -> Result<(), Stop> {
        stop_if(self.cluster.run(&check.commands).iter().any(|info| info.contains("keys=")))
    }

    pub(super) fn check_in_sync(&mut self, check: &Paragraph) -> Result<(), Stop> {
        let replies = self.cluster.run(&check.commands);
        let replies = Vec::from_iter(check.commands.iter().zip(&replies));
        let is_ahead = replies.iter().any(|(_, replica)| {
            let Some(port) = number(replica, "master_port:") else { return false };
            let master = replies.iter().find(|(_, info)| number(info, "tcp_port:") == Some(port));
            master.is_some_and(|(_, master)| is_ahead(replica, master))
        });
        if is_ahead {
            self.outcome
                .more_input
                .extend(replies.iter().map(|(command, info)| format!("$ {command}\n{info}\n")));
        }
        stop_if(is_ahead)
    }

    /// Returns true if a named node has a write that the running masters lack.
    pub(super) fn has_unique_writes(&self, paragraph: &Paragraph) -> bool {
        let on_masters = self.state.on_masters();
        let copies = names(&paragraph.text).into_iter().filter_map(|name| {
            let on_disk = self.stopped(&name).map(|node| &node.values);
            on_disk.or_else(|| Some(&self.running(&name)?.values))
        });
        copies.flat_map(|values| values.iter().zip(&on_masters)).any(|(own, served)| own > served)
    }

    pub(super) fn check_disputed_writes(&self, check: &Paragraph) -> Result<(), Stop> {
        for loser in names(&check.text).iter().filter_map(|name| self.running(name)) {
            for (key, &slot) in self.state.slots.iter().enumerate() {
                let mut rivals = self.state.masters().filter(|master| master.claims(slot));
                let is_newer = rivals.any(|rival| rival.values[key] < loser.values[key]);
                stop_if(is_newer && includes(&check.text, slot.number()))?;
            }
        }
        Ok(())
    }

    pub(super) fn check_saved_claims(&self, check: &Paragraph) -> Result<(), Stop> {
        for node in names(&check.text).iter().filter_map(|name| self.stopped(name)) {
            stop_if(node.nodes_conf.contains("-<-") || self.disputes_owner(&node.nodes_conf))?;
        }
        Ok(())
    }

    /// Returns true if a line of `table` claims a listed owner's slot with at least its config epoch.
    fn disputes_owner(&self, table: &str) -> bool {
        let members = self.state.servers.iter().filter(|server| server.is_member());
        let entries = members.take(1).flat_map(Server::entries);
        entries.filter_map(|entry| self.listed_entry(&entry[..40])).any(|owner| {
            table
                .lines()
                .any(|line| are_rivals(line, owner) && config_epoch(line) >= config_epoch(owner))
        })
    }

    pub(super) fn check_claims(&mut self, check: &Paragraph) -> Result<(), Stop> {
        for (command, reply) in check.commands.iter().zip(self.cluster.run(&check.commands)) {
            let is_same = reply.lines().filter(|line| line.contains('@')).all(|entry| {
                let Some(listed) = self.listed_entry(&entry[..40]) else {
                    return ranges(entry).next().is_none();
                };
                listed.contains("master") == entry.contains("master")
                    && ranges(listed).eq(ranges(entry))
            });
            if !is_same {
                self.outcome.more_input += &format!("$ {command}\n{reply}\n");
                return Err(Stop);
            }
        }
        Ok(())
    }

    pub(super) fn check_stopped(&mut self, check: &Paragraph) -> Result<(), Stop> {
        let running = names(&check.text).into_iter().filter_map(|name| self.running(&name));
        let listings: String = running
            .filter(|server| server.is_member())
            .map(|server| server.pasted(false))
            .collect();
        self.outcome.more_input += &listings;
        stop_if(!listings.is_empty())
    }

    pub(super) fn check_databases(&mut self, check: &Paragraph) -> Result<(), Stop> {
        let replies = self.cluster.run(&check.commands).concat();
        stop_if(replies.lines().any(|line| line.contains(":keys=") && !line.contains("db0:")))
    }

    pub(super) fn check_open_slots(&mut self, check: &Paragraph) -> Result<(), Stop> {
        for (command, output) in check.commands.iter().zip(self.cluster.run(&check.commands)) {
            let Some((_, rest)) = output.split_once("slots are open: ") else { continue };
            let mut open = rest.split(['.', '\n']).next().unwrap().split(',');
            if open.any(|slot| !includes(&check.text, slot.trim().parse().unwrap())) {
                self.outcome.more_input += &format!("$ {command}\n{output}\n");
                return Err(Stop);
            }
        }
        Ok(())
    }

    pub(super) fn check_open_slot_counts(&mut self, check: &Paragraph) -> Result<(), Stop> {
        let replies = self.cluster.run(&check.commands);
        stop_if(replies.iter().any(|reply| number(reply, "(integer)") != Some(0)))
    }

    /// Reads the masters' data, instead of counting each of thousands of slots.
    pub(super) fn check_keys_in_slots(&mut self, check: &Paragraph) -> Result<(), Stop> {
        self.cluster.steps.extend(check.commands.clone());
        let ports = Vec::from_iter(check.commands.iter().map(|command| port_of(command)));
        let allowed = usize::from(check.text.contains("two of them"));
        let slots = &self.state.slots;
        for slot in slots.iter().filter(|slot| includes(&check.text, slot.number())) {
            let holders = self.state.masters().filter(|master| {
                let mut keys = slots.iter().zip(&master.values);
                ports.contains(&master.port)
                    && keys.any(|(other, value)| other == slot && *value > 0)
            });
            stop_if(holders.count() > allowed)?;
        }
        Ok(())
    }

    pub(super) fn check_unowned_keys(&mut self) -> Result<(), Stop> {
        let owned = self.state.owned();
        for (key, value) in self.state.on_masters().into_iter().enumerate() {
            if owned[key].is_some() || value > 0 {
                continue;
            }
            let holders = self.state.stopped.iter().filter(|node| node.values[key] > 0);
            if let Some(node) = holders.max_by_key(|node| node.values[key]) {
                return self.start_from_files(node.name);
            }
        }
        Ok(())
    }
}
