//! Evaluates the printed checks. A failed one ends the plan, unless the next paragraph offers a way
//! on. The operator always takes it, and accepts only the loss that it names.

use super::words::{Name, includes, names, number, port_of};
use super::{Operator, Stop, has_recent_io, stop_if};
use crate::support::operator::report::{Meaning, Paragraph};
use crate::support::operator::snapshot::{Server, Values, has_slot, ranges};

struct SlotCount {
    slot: i64,
    port: u16,
    keys: i64,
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

/// Returns the keys that are newer in `copy`, each with its value in `reference`.
fn extra_writes(copy: &Values, reference: &Values) -> Vec<(usize, u8)> {
    reference.iter().copied().enumerate().filter(|(key, value)| copy[*key] > *value).collect()
}

impl Operator<'_, '_> {
    fn go_on(
        &mut self,
        next: Option<&Paragraph>,
        way: Meaning,
        losses: &[(usize, u8)],
    ) -> Result<(), Stop> {
        self.back_up(next.filter(|paragraph| paragraph.has(way)).ok_or(Stop)?);
        for &(key, remaining) in losses {
            self.accept_loss(key, remaining);
        }
        Ok(())
    }

    pub(super) fn check_links(&mut self, check: &Paragraph) -> Result<(), Stop> {
        let replies = self.cluster.run(&check.commands);
        stop_if(!replies.iter().all(|info| info.contains("master_link_status:up")))
    }

    pub(super) fn check_no_keys(&mut self, check: &Paragraph) -> Result<(), Stop> {
        stop_if(self.cluster.run(&check.commands).iter().any(|info| info.contains("keys=")))
    }

    pub(super) fn check_in_sync(
        &mut self,
        check: &Paragraph,
        next: Option<&Paragraph>,
    ) -> Result<(), Stop> {
        let replies = self.cluster.run(&check.commands);
        let mut failed = Vec::new();
        for (command, info) in check.commands.iter().zip(replies) {
            if info.contains(":keys=") && !has_recent_io(&info) {
                failed.extend(self.state.server(port_of(command)));
            }
        }
        if failed.is_empty() {
            return Ok(());
        }

        let on_masters = self.state.on_masters();
        let losses = Vec::from_iter(
            failed.iter().flat_map(|replica| extra_writes(&replica.values, &on_masters)),
        );
        self.go_on(next, Meaning::LosesReplicaWrites, &losses)
    }

    /// Returns the writes that the named stopped nodes have, and the running masters lack.
    fn writes_only_in_files(&self, check: &Paragraph) -> Vec<(usize, u8)> {
        let on_masters = self.state.on_masters();
        let nodes = names(&check.text).into_iter().filter_map(|name| self.stopped(&name));
        nodes.flat_map(|node| extra_writes(&node.values, &on_masters)).collect()
    }

    pub(super) fn check_files(
        &mut self,
        check: &Paragraph,
        next: Option<&Paragraph>,
    ) -> Result<(), Stop> {
        let losses = self.writes_only_in_files(check);
        if losses.is_empty() {
            return Ok(());
        }
        self.go_on(next, Meaning::LosesStoppedWrites, &losses)
    }

    pub(super) fn check_saved_claims(&self, check: &Paragraph) -> Result<(), Stop> {
        for node in names(&check.text).iter().filter_map(|name| self.stopped(name)) {
            stop_if(node.nodes_conf.contains("-<-") || self.disputes_owner(&node.nodes_conf))?;
        }
        Ok(())
    }

    /// Returns true if a line of `table` claims a listed owner's slot with at least its config epoch.
    pub(super) fn disputes_owner(&self, table: &str) -> bool {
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
        let listings: String = running.map(|server| server.pasted(false)).collect();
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

    pub(super) fn check_open_slot_counts(
        &mut self,
        check: &Paragraph,
        next: Option<&Paragraph>,
    ) -> Result<(), Stop> {
        let mut counts = Vec::new();
        for (command, output) in check.commands.iter().zip(self.cluster.run(&check.commands)) {
            counts.push(SlotCount {
                slot: number(command, "countkeysinslot").unwrap(),
                port: port_of(command),
                keys: number(&output, "(integer)").unwrap_or(0),
            });
        }

        for counts in counts.chunk_by(|a, b| a.slot == b.slot) {
            let slot = counts[0].slot;
            let owner = self.state.server(counts[0].port).ok_or(Stop)?.clone();
            let home = match owner.own_entry().split_once(&format!("[{slot}->-")) {
                Some((_, id)) => {
                    self.running(&Name::IdPrefix(id[..40].to_owned())).map(|node| node.port)
                }
                None => Some(owner.port),
            };
            for stray in counts.iter().filter(|count| count.keys > 0 && Some(count.port) != home) {
                self.go_on(next, Meaning::GatherKeys, &[])?;
                if home.is_some_and(|port| self.migrate(stray, port)) {
                    continue;
                }

                let mut losses = extra_writes(&owner.values, &vec![0; owner.values.len()]);
                losses.retain(|(key, _)| i64::from(self.state.slots[*key].number()) == slot);
                self.go_on(next, Meaning::LosesOwnersKeys, &losses)?;
            }
        }
        Ok(())
    }

    /// Moves the counted keys to another node. Returns false if that fails.
    fn migrate(&mut self, from: &SlotCount, to: u16) -> bool {
        let list = format!("cluster getkeysinslot {} {}", from.slot, from.keys);
        let listed = self.cluster.run(&[self.cluster.cli(from.port, &list)]).remove(0);
        let keys = Vec::from_iter(listed.split('"').skip(1).step_by(2)).join(" ");
        let migrate = format!("migrate {} {to} '' 0 5000 keys {keys}", self.cluster.host(to));
        self.begin_step();
        self.cluster.run(&[self.cluster.cli(from.port, &migrate)])[0].trim() == "OK"
    }

    /// Reads the masters' data, instead of counting each of thousands of slots.
    pub(super) fn check_keys_in_slots(
        &mut self,
        check: &Paragraph,
        next: Option<&Paragraph>,
    ) -> Result<(), Stop> {
        self.cluster.steps.extend(check.commands.clone());
        let state = &self.state;
        let mut losses = Vec::new();
        for master in check.commands.iter().filter_map(|command| state.server(port_of(command))) {
            for (key, &slot) in state.slots.iter().enumerate() {
                if master.values[key] > 0 && includes(&check.text, slot.number()) {
                    let rivals = state
                        .masters()
                        .filter(|other| other.port != master.port && other.claims(slot));
                    losses.push((key, rivals.map(|rival| rival.values[key]).min().unwrap_or(0)));
                }
            }
        }
        if losses.is_empty() {
            return Ok(());
        }
        self.go_on(next, Meaning::LosesKeysInSlots, &losses)
    }

    pub(super) fn check_unowned_keys(&mut self, paragraph: &Paragraph) -> Result<(), Stop> {
        let owned = self.state.owned();
        for (key, value) in self.state.on_masters().into_iter().enumerate() {
            if owned[key].is_some() || value > 0 {
                continue;
            }
            let holders = self.state.stopped.iter().filter(|node| node.values[key] > 0);
            if let Some(node) = holders.max_by_key(|node| node.values[key]) {
                return self.start_from_files(node.name);
            }
            if paragraph.has(Meaning::LosesKeysWithoutMaster) {
                self.accept_loss(key, 0);
            }
        }
        Ok(())
    }
}
