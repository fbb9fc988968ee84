//! Follows a report as an operator would, using only its sentences and commands.

use serde_json::Value;
use sim_advice::diagnosis::Diagnosis;
use sim_advice::report::diagnosis::DiagnosisReport;
use sim_store::slot::Slot;

use super::cluster::{Probe, Snapshot, StoppedNode, TestCluster, Values, cli};

struct Paragraph {
    text: String,
    commands: Vec<String>,
}

pub struct ExecutedStep {
    pub text: String,
    /// Whether the step itself announced a loss. A warning does not count if its check passed.
    pub was_warned: bool,
    pub probe: Probe,
}

pub struct Operator<'a, 'b> {
    cluster: &'a mut TestCluster<'b>,
    state: &'a Snapshot,
    /// Whether the input lacked the listings of some running nodes.
    is_partial: bool,
    executed: Vec<ExecutedStep>,
}

struct SlotCount {
    slot: i64,
    port: u16,
    keys: i64,
}

/// The evidence for the age of a copy.
struct CopyAge {
    /// The newest generation. It stands for the times of files and links, which a replay lacks.
    written: u8,
    offset: Option<i64>,
}

/// Returns the paragraphs of each fix. JSON supplies their boundaries in the printed text.
fn fixes(diagnosis: &Diagnosis, log: &mut String) -> Vec<Vec<Paragraph>> {
    let findings = diagnosis.findings();
    let report = DiagnosisReport { diagnosis, findings: &findings };
    let (mut printed, mut json) = (Vec::new(), Vec::new());
    report.text(&mut printed).unwrap();
    report.json(&mut json).unwrap();
    let printed = String::from_utf8(printed).unwrap();
    log.push_str(&printed);

    let squeezed = |text: &str| text.replace([' ', '\n', '\\'], "");
    let printed = squeezed(&printed);
    let string = |value: &Value| value.as_str().unwrap().to_owned();
    let paragraph = |value: &Value| {
        let text = string(&value["text"]);
        let commands: Vec<String> =
            value["commands"].as_array().unwrap().iter().map(string).collect();
        assert!(printed.contains(&squeezed(&(text.clone() + &commands.concat()))), "{text}");
        Paragraph { text, commands }
    };
    let json: Value = serde_json::from_slice(&json).unwrap();
    let findings = json["findings"].as_array().unwrap().iter();
    findings
        .map(|it| it["instructions"].as_array().unwrap().iter().map(paragraph).collect())
        .collect()
}

fn number(output: &str, label: &str) -> Option<i64> {
    output.split_once(label)?.1.split_whitespace().next()?.parse().ok()
}

fn between<'t>(text: &'t str, from: &str, to: &str) -> Option<&'t str> {
    Some(text.split_once(from)?.1.split_once(to)?.0)
}

/// Returns true if a phrase such as `slots 0-99 and 200` includes `slot`.
fn includes(phrase: &str, slot: Slot) -> bool {
    let is_abbreviated = phrase.contains("more") || !phrase.starts_with("slot");
    is_abbreviated
        || phrase.split([' ', ',']).any(|word| {
            let (first, last) = word.split_once('-').unwrap_or((word, word));
            let range = first.parse::<u16>().ok().zip(last.parse::<u16>().ok());
            range.is_some_and(|(first, last)| (first..=last).contains(&slot.number()))
        })
}

fn port_of(name: &str) -> Option<u16> {
    name.split_once("127.0.0.1:")?.1.parse().ok()
}

impl<'a, 'b> Operator<'a, 'b> {
    pub fn follow(
        cluster: &'a mut TestCluster<'b>,
        state: &'a Snapshot,
        diagnosis: &Diagnosis,
        is_partial: bool,
    ) -> Vec<ExecutedStep> {
        let fixes = fixes(diagnosis, &mut cluster.log);
        let mut operator = Operator { cluster, state, is_partial, executed: Vec::new() };
        for fix in &fixes {
            if let Some(paragraph) = fix.iter().find(|it| it.text.contains("start it instead"))
                && let Some(node) = operator.holder_of_unowned_keys()
            {
                operator.readmit(node, paragraph);
                break;
            }
            operator.follow_fix(fix);
        }
        operator.executed
    }

    fn holder_of_unowned_keys(&self) -> Option<&'a StoppedNode> {
        let state = self.state;
        let has_unowned = |node: &StoppedNode| {
            (0..state.slots.len()).any(|key| node.values[key] > 0 && state.owned(key).is_none())
        };
        state.stopped.iter().find(|node| node.id.is_some() && has_unowned(node))
    }

    fn readmit(&mut self, node: &StoppedNode, paragraph: &Paragraph) {
        let port = self.start(node, &format!("127.0.0.1:{}", node.name));
        let member = self.state.servers.iter().find(|it| it.is_member()).unwrap().port;
        self.type_in(&[
            "sleep 61".to_owned(),
            cli(port, &format!("cluster meet 127.0.0.1 {member}")),
        ]);
        self.finish_step(paragraph, false);
    }

    fn follow_fix(&mut self, mut paragraphs: &[Paragraph]) {
        let mut is_unsafe = false;
        while let [first, rest @ ..] = paragraphs {
            paragraphs = rest;
            let Some(backup) = rest.first().filter(|it| it.text.contains(" first: copy ")) else {
                if first.text.starts_with("Restart ") {
                    return self.restart(first, rest.first(), is_unsafe);
                }
                self.execute(first, is_unsafe);
                continue;
            };

            paragraphs = &rest[1..];
            let outputs = self.cluster.run(&first.commands);
            if first.text.starts_with("Find the most recent copy") {
                let count = paragraphs.iter().take_while(|it| it.text.starts_with("If ")).count();
                self.cluster.steps.extend(backup.commands.clone());
                self.repair_shard(first, &outputs, &paragraphs[..count]);
                paragraphs = &paragraphs[count..];
            } else if first.text.contains("safe if the owner has none, or more than any other") {
                // The report promises that MIGRATE makes the step safe, so its warning does not count.
                self.drain_owners(first, &outputs, backup);
            } else if !self.is_safe(first, &outputs) {
                self.cluster.steps.extend(backup.commands.clone());
                is_unsafe |= backup.text.contains("LOST");
            }
        }
    }

    /// Migrates the keys of each owner that fails the check of an open slot.
    fn drain_owners(&mut self, check: &Paragraph, outputs: &[String], backup: &Paragraph) {
        let count = |(command, output): (&String, &String)| SlotCount {
            slot: number(command, "countkeysinslot").unwrap(),
            port: number(command, " -p ").unwrap() as u16,
            keys: number(output, "(integer)").unwrap_or(0),
        };
        let counts: Vec<SlotCount> = check.commands.iter().zip(outputs).map(count).collect();
        for counts in counts.chunk_by(|a, b| a.slot == b.slot) {
            let owner = &counts[0];
            let Some(target) = counts[1..].iter().max_by_key(|it| it.keys) else { continue };
            if owner.keys == 0 || owner.keys > target.keys {
                continue;
            }
            self.type_in(&backup.commands);
            let list = format!("cluster getkeysinslot {} {}", owner.slot, owner.keys);
            let listed = self.cluster.run(&[cli(owner.port, &list)]).remove(0);
            for key in listed.split('"').skip(1).step_by(2) {
                self.type_in(&[cli(
                    owner.port,
                    &format!("migrate 127.0.0.1 {} {key} 0 5000", target.port),
                )]);
            }
        }
    }

    /// Returns true if the printed criterion declares the step safe.
    fn is_safe(&self, check: &Paragraph, outputs: &[String]) -> bool {
        if check.text.contains("a DBSIZE of 0, or with `master_last_io_seconds_ago` from 0 to 10") {
            let passes = |it: &[String]| {
                number(&it[0], "(integer)") == Some(0)
                    || matches!(number(&it[1], "master_last_io_seconds_ago:"), Some(0..=10))
            };
            return outputs.chunks(2).all(passes);
        }
        if check.text.contains("safe if `uptime_in_seconds`") {
            let moves_slots = |step: &String| {
                ["setslot", "reshard", "migrat", "--cluster fix"]
                    .iter()
                    .any(|word| step.contains(word))
            };
            if check.text.contains("no slot has been moved")
                && self.cluster.steps.iter().any(moves_slots)
            {
                return false;
            }
            // The cluster stands for an old one, so only a restart makes an uptime too short.
            return outputs.iter().all(|info| self.cluster.is_first_process(info));
        }
        assert!(!check.text.contains(" safe "), "unknown criterion: {}", check.text);
        false
    }

    fn repair_shard(&mut self, check: &Paragraph, outputs: &[String], branches: &[Paragraph]) {
        let mut best: Option<(&Paragraph, &str, CopyAge)> = None;
        for branch in branches {
            let Some(name) = between(&branch.text, "If ", " has the most recent copy") else {
                continue;
            };
            let Some(age) = self.age(name, check, outputs) else { continue };
            let is_newer =
                best.as_ref().is_none_or(|(_, _, other)| match (age.offset, other.offset) {
                    (Some(offset), Some(other)) => offset > other,
                    _ => age.written > other.written,
                });
            if is_newer {
                best = Some((branch, name, age));
            }
        }

        let Some((branch, name, _)) = best else {
            let last_resort =
                branches.iter().find(|it| it.text.starts_with("If no node has a copy"));
            if let Some(branch) = last_resort
                .filter(|it| !(self.is_partial && it.text.contains("add its listing first")))
            {
                self.follow_last_resort(check, branch);
            }
            return;
        };
        if let Some(master) = between(&branch.text, "stop any server at the address of ", ", then")
        {
            self.stop_server_at(master);
        }
        if branch.text.contains(", start it") || branch.text.contains("start this replica") {
            let Some(node) = self.stopped(name) else { return };
            let port = self.start(node, name);
            let on_started = |command: &String| match command.split_once(" cluster ") {
                Some((_, words)) => cli(port, &format!("cluster {words}")),
                None => command.clone(),
            };
            let is_elsewhere = Some(port) != port_of(name);
            let commands = branch
                .commands
                .iter()
                .map(|it| if is_elsewhere { on_started(it) } else { it.clone() });
            self.type_in(&commands.collect::<Vec<_>>());
            return self.finish_step(branch, false);
        }
        self.execute(branch, false);
    }

    fn follow_last_resort(&mut self, check: &Paragraph, branch: &Paragraph) {
        let state = self.state;
        let slots = between(&check.text, "copy of ", ". ").unwrap();
        let written = |node: &&StoppedNode| {
            let of_shard = node.values.iter().zip(&state.slots).filter(|it| includes(slots, *it.1));
            of_shard.map(|it| *it.0).max().unwrap_or(0)
        };
        let holder = state.stopped.iter().filter(|node| written(node) > 0).max_by_key(written);
        let Some(holder) = holder.filter(|_| branch.text.contains("only its AOF or RDB file"))
        else {
            return self.execute(branch, false);
        };

        self.cluster.steps.push(format!("lose nodes.conf {}", holder.name));
        self.start(holder, "a new node");
        // The warning in this paragraph is about the commands, which have not run.
        let probe = self.cluster.probe();
        self.executed.push(ExecutedStep { text: branch.text.clone(), was_warned: false, probe });
    }

    /// Returns `None` if the named node has no copy.
    fn age(&self, name: &str, check: &Paragraph, outputs: &[String]) -> Option<CopyAge> {
        let slots = between(&check.text, "copy of ", ". ").unwrap();
        let written = |values: &Values| {
            let of_shard = values.iter().zip(&self.state.slots).filter(|it| includes(slots, *it.1));
            of_shard.map(|it| *it.0).max().filter(|it| *it > 0)
        };
        if let Some(node) = self.stopped(name) {
            return Some(CopyAge { written: written(&node.values)?, offset: None });
        }
        let port = port_of(name)?;
        let at = check.commands.iter().position(|it| it.ends_with(&format!("-p {port} dbsize")))?;
        number(&outputs[at], "(integer)").filter(|keys| *keys > 0)?;
        let server = self.state.servers.iter().find(|it| it.port == port)?;
        let random_key = outputs[at + 2].split('"').nth(1)?;
        if !includes(slots, Slot::of_key(random_key.as_bytes())) {
            return None;
        }
        let link_down = number(&outputs[at + 1], "master_link_down_since_seconds:");
        let has_age = link_down.is_some_and(|seconds| (0..1_000_000_000).contains(&seconds));
        let offset = number(&outputs[at + 1], "master_repl_offset:").filter(|_| has_age);
        Some(CopyAge { written: written(&server.values)?, offset })
    }

    /// Returns the stopped node that the report calls `name`, if it still has its identity.
    fn stopped(&self, name: &str) -> Option<&'a StoppedNode> {
        let entries = || self.state.servers.iter().flat_map(|server| server.entries());
        self.state.stopped.iter().find(|node| {
            let Some(id) = &node.id else { return false };
            let mut own = entries().filter(|entry| entry.starts_with(id));
            match name.strip_suffix("...") {
                Some(prefix) => id.starts_with(prefix),
                None if name == "the forgotten master" => own.next().is_none(),
                None => own.any(|entry| entry.contains(&format!(" {name}@"))),
            }
        })
    }

    fn stop_server_at(&mut self, name: &str) {
        let port = port_of(name).or_else(|| self.cluster.first_port(name.strip_suffix("...")?));
        let server = self.state.servers.iter().find(|it| Some(it.port) == port);
        if let Some(name) = server.and_then(|it| it.name) {
            self.cluster.steps.push(format!("kill {name}"));
            self.cluster.load_disks(&[name]);
        }
    }

    /// Starts a node at its listed address, or at a new one if that is unknown or in use. Returns
    /// its port.
    fn start(&mut self, node: &StoppedNode, name: &str) -> u16 {
        let is_free = |port: &u16| self.state.servers.iter().all(|it| it.port != *port);
        let port = port_of(name).filter(is_free).unwrap_or(node.name + 100);
        if !self.cluster.ports.contains(&port) {
            self.cluster.ports.push(port);
        }
        self.cluster.steps.push(format!("move {} to 127.0.0.1:{port}", node.name));
        self.cluster.steps.push(format!("start {}", node.name));
        port
    }

    fn restart(&mut self, restart: &Paragraph, removal: Option<&Paragraph>, is_unsafe: bool) {
        let names = restart.text["Restart ".len()..].strip_suffix('.').unwrap();
        let mut gone = Vec::new();
        let length = self.cluster.steps.len();
        for (at, name) in names.split(", ").enumerate() {
            match self.stopped(name) {
                Some(node) => _ = self.start(node, name),
                None if self.state.servers.iter().any(|it| Some(it.port) == port_of(name)) => {}
                None => gone.extend(removal.map(|it| it.commands[at].clone())),
            }
        }
        if self.cluster.steps.len() > length {
            self.finish_step(restart, is_unsafe);
        }
        if let Some(removal) = removal {
            self.execute(&Paragraph { text: removal.text.clone(), commands: gone }, false);
        }
    }

    fn execute(&mut self, paragraph: &Paragraph, is_unsafe: bool) {
        // The next round has all listings, and the loop has no spare server.
        let is_skipped = |it: &String| it.ends_with("cluster nodes") || it.contains("NEW-HOST");
        let repairs_network = paragraph.text.contains("reach each other's bus ports");
        if paragraph.commands.iter().any(is_skipped)
            || (paragraph.commands.is_empty() && !repairs_network)
        {
            return;
        }
        if repairs_network {
            self.cluster.steps.extend(["heal".to_owned(), "wait 10s".to_owned()]);
        }
        self.type_in(&paragraph.commands);
        self.finish_step(paragraph, is_unsafe);
    }

    fn type_in(&mut self, commands: &[String]) {
        for command in commands {
            self.cluster.mark(command.clone());
            if command.contains("--cluster fix") {
                self.cluster.steps.extend(vec!["> yes".to_owned(); 3]);
            }
        }
    }

    fn finish_step(&mut self, paragraph: &Paragraph, is_unsafe: bool) {
        let was_warned = is_unsafe || paragraph.text.contains("LOST");
        let probe = self.cluster.probe();
        self.executed.push(ExecutedStep { text: paragraph.text.clone(), was_warned, probe });
    }
}
