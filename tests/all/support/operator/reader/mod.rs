//! Follows a report as an operator would, using only its sentences and commands. Where it asks for
//! a comparison of data, the operator reads the snapshot from which the input was taken.

mod checks;
mod shards;
pub mod words;

use std::borrow::Cow;

use super::cluster::TestCluster;
use super::report::{Fix, Meaning, Paragraph, Report};
use super::snapshot::{Server, Snapshot, StoppedNode, Values};
use shards::Shard;
use words::{Name, migration_port, names, number, port_of};

#[derive(Debug, Clone, Copy, Default)]
pub struct Habits {
    /// Whether a minute passes before each command that changes the cluster.
    pub is_slow: bool,
    /// Whether the last of several equal copies is chosen, instead of the first.
    pub prefers_last_copy: bool,
    /// The instruction that a careless operator overlooks.
    pub skips: Option<Meaning>,
}

#[derive(Default)]
pub struct Outcome {
    /// The number of waits and of commands that change the cluster.
    pub steps: usize,
    pub was_stopped: bool,
    /// Whether the plan ended at a check that found writes which the next step would erase.
    pub has_saved_writes: bool,
    /// The value to which each key may fall, according to the losses that the operator accepted.
    pub floors: Values,
    /// The values that the printed comparisons of copies have shown.
    pub compared: Vec<Values>,
    /// The data in each backup that the text has asked for.
    pub backups: Vec<Values>,
    pub more_input: String,
}

impl Outcome {
    /// Returns true if the operator knew that `key` would fall to `remaining`. A warning is not
    /// enough: a comparison must have had another result than on the harmless twin, which is the
    /// same cluster without the lost write.
    pub fn announces(&self, key: usize, remaining: u8) -> bool {
        let seen = self.compared.iter().map(|copy| copy[key]);
        let seen_on_twin = seen.clone().map(|value| value.min(remaining));
        remaining >= self.floors[key] && seen.ne(seen_on_twin)
    }
}

/// The text has told the operator to stop.
struct Stop;

fn stop_if(condition: bool) -> Result<(), Stop> {
    if condition { Err(Stop) } else { Ok(()) }
}

fn has_recent_io(info: &str) -> bool {
    matches!(number(info, "master_last_io_seconds_ago:"), Some(0..=10))
}

pub struct Operator<'a, 'b> {
    cluster: &'a mut TestCluster<'b>,
    state: Cow<'a, Snapshot>,
    input: &'a str,
    habits: Habits,
    shards: Vec<Shard>,
    /// The meanings of the sentences so far.
    read: Vec<Meaning>,
    /// The positions, in the last list of nodes to restart, of those that no longer exist.
    gone: Vec<usize>,
    outcome: Outcome,
}

impl<'a, 'b> Operator<'a, 'b> {
    pub fn follow(
        cluster: &'a mut TestCluster<'b>,
        state: &'a Snapshot,
        input: &'a str,
        report: &Report,
        habits: Habits,
    ) -> Outcome {
        let first_step = cluster.steps.len();
        let mut operator = Operator {
            cluster,
            state: Cow::Borrowed(state),
            input,
            habits,
            shards: Vec::new(),
            read: Vec::new(),
            gone: Vec::new(),
            outcome: Outcome { floors: vec![u8::MAX; state.slots.len()], ..Outcome::default() },
        };
        let was_stopped = report.fixes.iter().try_for_each(|fix| operator.follow_fix(fix)).is_err();

        let Operator { cluster, outcome, read, .. } = operator;
        let typed = cluster.steps[first_step..].iter().filter(|step| !step.starts_with("note"));
        cluster.log.extend(typed.map(|step| format!("  $ {step}\n")));
        if was_stopped {
            cluster.log += &format!("=> stopped at {:?}\n", read.last().unwrap());
        }
        // A plan that ends because the outage is over was not stopped by a check.
        Outcome {
            was_stopped: was_stopped && read.last() != Some(&Meaning::StopIfRecovered),
            has_saved_writes: was_stopped && read.last() == Some(&Meaning::CheckDisputedWrites),
            ..outcome
        }
    }

    fn follow_fix(&mut self, fix: &Fix) -> Result<(), Stop> {
        if self.read.contains(&Meaning::AskFirst) {
            return Ok(());
        }
        for (index, paragraph) in fix.paragraphs.iter().enumerate() {
            if self.habits.skips.is_some_and(|meaning| paragraph.has(meaning)) {
                continue;
            }
            for &meaning in &paragraph.meanings {
                self.read.push(meaning);
                self.follow_sentence(meaning, fix, index)?;
            }
            if paragraph.has(Meaning::RunCommands) {
                self.type_in(&paragraph.commands);
                self.cluster.crash_new_master(&paragraph.commands);
            }
        }
        Ok(())
    }

    fn follow_sentence(&mut self, meaning: Meaning, fix: &Fix, index: usize) -> Result<(), Stop> {
        let paragraph = &fix.paragraphs[index];

        match meaning {
            Meaning::AskForInput | Meaning::AskFirst => self.collect_input(paragraph),
            Meaning::RepairNetwork => {
                self.type_in(&["heal".to_owned(), "sleep 10".to_owned()]);
                self.type_in(&paragraph.commands);
            }
            Meaning::RepairLink => self.repair_links(&fix.problem),
            Meaning::Restart => self.restart(paragraph),
            Meaning::RestoreKeys => self.restore_keys(&fix.paragraphs[index - 1], paragraph),
            Meaning::RestartIfRestored => {
                stop_if(self.has_unique_writes(paragraph))?;
                self.restart(paragraph);
            }
            Meaning::RemoveIfGone => self.remove_gone(paragraph),
            Meaning::PreventElections => self.prevent_elections(paragraph)?,
            Meaning::AllowElections => self.allow_elections(paragraph),

            Meaning::Wait => {
                self.type_in(&["sleep 10".to_owned()]);
                self.state = Cow::Owned(self.cluster.observe_now());
            }
            Meaning::StopIfRecovered => stop_if(!self.state.has_outage())?,
            Meaning::Copies => self.choose_copy(paragraph, fix)?,
            Meaning::OtherHolders => self.inspect_other_holders(paragraph)?,
            Meaning::BackUp => self.back_up(paragraph),
            Meaning::StartChosen => self.start_chosen(paragraph)?,
            Meaning::StopIfUnlistedCopy => self.look_for_unlisted_copies()?,
            Meaning::Branch => self.follow_branch(paragraph),

            Meaning::CheckLink => self.check_links(paragraph)?,
            Meaning::CheckInSync => self.check_in_sync(paragraph)?,
            Meaning::CheckStopped => self.check_stopped(paragraph)?,
            Meaning::CheckDatabases => self.check_databases(paragraph)?,
            Meaning::CheckFiles => stop_if(self.has_unique_writes(paragraph))?,
            Meaning::CheckDisputedWrites => self.check_disputed_writes(paragraph)?,
            Meaning::Danger => return Err(Stop),
            Meaning::CheckSavedClaims => self.check_saved_claims(paragraph)?,
            Meaning::CheckClaims => self.check_claims(paragraph)?,
            Meaning::CheckNoKeys => self.check_no_keys(paragraph)?,
            Meaning::CheckOpenSlots => self.check_open_slots(paragraph)?,
            Meaning::CheckOpenSlotCounts => self.check_open_slot_counts(paragraph)?,
            Meaning::CheckKeysInSlots => self.check_keys_in_slots(paragraph)?,
            Meaning::StopIfKeysOnDisk => self.check_unowned_keys()?,

            // These take effect as part of another instruction, if at all.
            Meaning::Remark
            | Meaning::OutOfReach
            | Meaning::RunCommands
            | Meaning::LosesUnchosen
            | Meaning::StopIfNoChoice
            | Meaning::StopIfMasterAnswers
            | Meaning::StopOldMaster
            | Meaning::DeleteOutdatedKeys => {}
        }
        Ok(())
    }

    fn collect_input(&mut self, request: &Paragraph) {
        let commands = &request.commands;
        if commands.is_empty() || commands.iter().any(|command| command.contains("MEMBER")) {
            let listings = self.state.servers.iter().map(|server| server.pasted(false));
            self.outcome.more_input.extend(listings);
            return;
        }
        for (command, output) in commands.iter().zip(self.cluster.run(commands)) {
            self.outcome.more_input += &format!("$ {command}\n{output}\n");
        }
    }

    fn repair_links(&mut self, problem: &str) {
        for name in names(problem) {
            if let Some(server) = self.running(&name) {
                self.type_in(&[self.cluster.cli(server.port, "config set masterauth ''")]);
            }
        }
    }

    fn restart(&mut self, paragraph: &Paragraph) {
        self.gone.clear();
        for (at, name) in names(&paragraph.text).iter().enumerate() {
            match self.stopped(name).filter(|node| node.id.is_some()) {
                Some(node) => _ = self.start(node.name, name),
                None if self.running(name).is_some() => {}
                None => self.gone.push(at),
            }
        }
    }

    /// Does the work of the standalone server, whose MIGRATE never replaces a key.
    fn restore_keys(&mut self, warning: &Paragraph, restore: &Paragraph) {
        let (holders, _) = warning.text.split_once(": ").unwrap();
        let mut commands = Vec::new();
        for node in names(holders).iter().filter_map(|name| self.stopped(name)) {
            for master in restore.commands.iter().map(|command| migration_port(command)) {
                let keys = self.cluster.keys.iter().zip(&node.values);
                for ((_, key), value) in keys.filter(|(_, value)| **value > 0) {
                    commands.push(self.cluster.cli(master, &format!("set {key} {value} nx")));
                }
            }
        }
        self.begin_step();
        self.cluster.run(&commands);
        self.state = Cow::Owned(self.cluster.observe_now());
    }

    fn remove_gone(&mut self, paragraph: &Paragraph) {
        let has_check = paragraph.text.contains("unless the check");
        let (check, removals) = paragraph.commands.split_at(has_check.into());
        for at in std::mem::take(&mut self.gone) {
            if !self.cluster.run(check).concat().contains("slots are open") {
                self.type_in(&removals[at..=at]);
            }
        }
    }

    /// Does the work of a shell for a pipeline that passes keys to MIGRATE.
    fn pipe_keys(&mut self, list: &str, filters: &str) {
        let migrate = &filters[filters.find("redis-cli").unwrap()..];
        if self.migrate(list, migrate).contains("BUSYKEY")
            && self.read.contains(&Meaning::DeleteOutdatedKeys)
        {
            self.delete_outdated_keys(list, migrate);
            self.migrate(list, migrate);
        }
    }

    fn migrate(&mut self, list: &str, migrate: &str) -> String {
        let listed = self.cluster.run(&[list.to_owned()]).remove(0);
        let keys = Vec::from_iter(listed.split('"').skip(1).step_by(2)).join(" ");
        if keys.is_empty() {
            return String::new();
        }
        self.cluster.run(&[format!("{migrate} {keys}")]).remove(0)
    }

    /// Deletes the older copy of each key that both ends of a MIGRATE have.
    fn delete_outdated_keys(&mut self, list: &str, migrate: &str) {
        let slot = number(list, "getkeysinslot ").unwrap() as u16;
        let state = self.cluster.observe_now();
        let ends =
            [port_of(migrate), migration_port(migrate)].map(|port| state.server(port).unwrap());

        for (key, (key_slot, name)) in self.cluster.keys.clone().into_iter().enumerate() {
            let older = ends.iter().min_by_key(|server| server.values[key]).unwrap();
            if key_slot.number() == slot && older.values[key] > 0 {
                self.cluster.send(older.port, "--no-raw");
                self.cluster.steps.extend(["> asking".to_owned(), format!("> del {name}")]);
            }
        }
    }

    fn prevent_elections(&mut self, paragraph: &Paragraph) -> Result<(), Stop> {
        let mut marks = Vec::new();
        for command in &paragraph.commands {
            self.begin_step();
            marks.push(self.cluster.mark(command.clone()));
        }
        self.cluster.execute();
        stop_if(marks.iter().any(|mark| self.cluster.output(*mark).trim() != "OK"))
    }

    /// Gives each node half a minute to meet the condition, and otherwise leaves it as it is.
    fn allow_elections(&mut self, paragraph: &Paragraph) {
        let mut pending = paragraph.commands.clone();
        for delay in ["0s", "10s", "20s"] {
            if pending.is_empty() {
                return;
            }
            self.cluster.steps.push(format!("wait {delay}"));
            let queries = Vec::from_iter(
                pending
                    .iter()
                    .map(|command| self.cluster.cli(port_of(command), "info replication")),
            );
            let replies = self.cluster.run(&queries);
            for (command, info) in std::mem::take(&mut pending).into_iter().zip(replies) {
                let is_ready = if paragraph.text.contains("master_link_status:up") {
                    info.contains("master_link_status:up")
                } else {
                    info.contains("role:master") || has_recent_io(&info)
                };
                if is_ready {
                    self.type_in(&[command]);
                } else {
                    pending.push(command);
                }
            }
        }
    }

    fn running(&self, name: &Name) -> Option<&Server> {
        self.state.servers.iter().find(|server| match name {
            Name::Port(port) => server.port == *port,
            Name::IdPrefix(prefix) => server.own_entry().starts_with(prefix),
            Name::ForgottenMaster => false,
        })
    }

    fn stopped(&self, name: &Name) -> Option<&StoppedNode> {
        self.state.stopped.iter().find(|node| {
            let Some(id) = &node.id else { return self.listed_port(name) == Some(node.name) };
            let entries = self.state.servers.iter().flat_map(Server::entries);
            let mut members = self.state.servers.iter().filter(|server| server.is_member());
            let mut own = entries.filter(|entry| entry.starts_with(id));
            match name {
                Name::Port(port) => own.any(|entry| entry.contains(&format!(":{port}@"))),
                Name::IdPrefix(prefix) => id.starts_with(prefix),
                // A replica cannot forget its own master.
                Name::ForgottenMaster => {
                    members.any(|server| !server.entries().any(|entry| entry.starts_with(id)))
                }
            }
        })
    }

    /// Returns a node's line in the input. Input without such lines is from the first server.
    fn listed_entry(&self, id: &str) -> Option<&str> {
        let mut lines = self.input.lines().chain(self.state.servers[0].entries());
        lines.find(|line| line.starts_with(id))
    }

    fn listed_port(&self, name: &Name) -> Option<u16> {
        match name {
            Name::Port(port) => Some(*port),
            Name::IdPrefix(prefix) => self.cluster.first_port(prefix),
            Name::ForgottenMaster => None,
        }
    }

    /// Starts a node at its listed address, or at a new one if that is unknown or in use. Returns
    /// its port.
    fn start(&mut self, node: u16, name: &Name) -> u16 {
        let port = match name {
            Name::Port(port) if self.running(name).is_none() => *port,
            _ => node + 100,
        };
        self.begin_step();
        self.cluster.start(node, port);
        port
    }

    /// Starts a new node with only the data of a stopped one, which ends the plan.
    fn start_from_files(&mut self, node: u16) -> Result<(), Stop> {
        self.begin_step();
        self.cluster.steps.push(format!("lose nodes.conf {node}"));
        self.cluster.start(node, node + 100);
        Err(Stop)
    }

    /// Runs the commands of a backup. The data of a running node only counts if it is told to save.
    fn back_up(&mut self, paragraph: &Paragraph) {
        for name in names(&paragraph.text) {
            let saved = self.running(&name).filter(|server| {
                paragraph.commands.iter().any(|command| port_of(command) == server.port)
            });
            let on_disk = self.stopped(&name).map(|node| node.values.clone());
            let in_memory = saved.map(|server| server.values.clone());
            self.outcome.backups.extend(on_disk.into_iter().chain(in_memory));
        }
        self.cluster.steps.extend(paragraph.commands.clone());
    }

    fn begin_step(&mut self) {
        self.outcome.steps += 1;
        if self.habits.is_slow {
            self.cluster.steps.push("wait 60s".to_owned());
        }
    }

    fn type_in(&mut self, commands: &[String]) {
        for command in commands {
            if command.starts_with("sleep") {
                self.outcome.steps += 1;
            } else {
                self.begin_step();
            }
            if let Some((list, filters)) = command.split_once(" | ") {
                self.pipe_keys(list, filters);
                continue;
            }
            self.cluster.mark(command.clone());
            if command.contains("--cluster fix") {
                self.cluster.steps.extend(vec!["> yes".to_owned(); 3]);
            }
        }
    }
}

#[test]
fn a_warning_only_announces_a_loss_that_a_comparison_has_shown() {
    let outcome = Outcome {
        floors: vec![1, 1],
        compared: vec![vec![1, 1], vec![2, 1]],
        ..Outcome::default()
    };
    assert!(outcome.announces(0, 1));
    assert!(!outcome.announces(0, 0) && !outcome.announces(1, 1));
}
