//! Reduces the output of a run to values that can be compared between runs.
//!
//! Node IDs and the numeric values of epochs depend on the seed. Nodes are therefore named by their
//! port, and only the order of epochs is kept.

use std::cell::RefCell;
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::fmt;
use std::ops::ControlFlow;
use std::rc::Rc;

use crate::model_check::timing::{EventTimeRecorder, TimedEvent};
use crate::model_check::{probes, slot_maps};
use sim_core::{SharedSort, Span, Time};
use sim_node::Flags;
use sim_runner::interpreter::info_field;
use sim_runner::report::masking::{is_reply_time, replace_ids};
use sim_runner::{Ending, Job, Options, Record, RecordEvent, Sink};
use sim_scenario::listing::NodeLine;
use sim_scenario::plan::Plan;
use sim_servers::virtual_time::{self, RunError, ServerRun, Servers};

/// Replaces a node ID or an epoch in a reply.
pub(crate) const MASK: &str = "<*>";

/// The INFO fields that are compared. The others are counters or depend on the host.
const COMPARED_INFO_FIELDS: [&str; 5] =
    ["cluster_state", "role", "master_port", "master_link_status", "connected_slaves"];

/// The point in the script at which a value was observed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ScriptPoint {
    /// The step with this index.
    Step(usize),
    #[default]
    End,
}

/// A property of a run. Nodes are identified by port. Causes are listed before their usual effects,
/// so the first difference is the most informative.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum RunProperty {
    /// The reply to a step.
    Reply,
    /// How the run ended.
    RunEnding,
    /// Whether a node accepts connections.
    Running(u16),
    /// A node's own flags and master.
    Role(u16),
    /// The slots that a node is importing or migrating.
    OpenSlots(u16),
    /// The slots that the first node assigns to the second.
    Slots(u16, u16),
    /// The flags and master that the first node has recorded for the second.
    Peer(u16, u16),
    /// A field of CLUSTER INFO or INFO.
    Field(u16, &'static str),
    /// Whether a node has a key.
    Key(u16, String),
    /// The order of the config epochs of two masters.
    EpochOrder(u16, u16),
    /// The digest of a node's keys and values.
    Digest(u16),
    /// A range in a node's reply to CLUSTER SLOTS.
    SlotMap(u16, String),
    /// The shard with this lowest port in a node's reply to CLUSTER SHARDS.
    Shards(u16, String),
    /// The time from the first step to an event.
    Time(TimedEvent),
}

impl RunProperty {
    /// Returns the name of the variant, as used in reports.
    #[must_use]
    pub const fn kind(&self) -> &'static str {
        match self {
            RunProperty::Reply => "reply",
            RunProperty::RunEnding => "ending",
            RunProperty::Running(_) => "process",
            RunProperty::Role(_) => "role",
            RunProperty::OpenSlots(_) => "open-slots",
            RunProperty::Slots(..) => "slots",
            RunProperty::Peer(..) => "peer",
            RunProperty::Field(..) => "info",
            RunProperty::Key(..) => "key",
            RunProperty::EpochOrder(..) => "epoch-order",
            RunProperty::Digest(_) => "digest",
            RunProperty::SlotMap(..) => "slot-map",
            RunProperty::Shards(..) => "shards",
            RunProperty::Time(_) => "time",
        }
    }
}

impl fmt::Display for RunProperty {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            RunProperty::Reply => write!(f, "the reply"),
            RunProperty::RunEnding => write!(f, "the result of the run"),
            RunProperty::Running(node) => write!(f, "the process of {node}"),
            RunProperty::Role(node) => write!(f, "the role of {node}"),
            RunProperty::OpenSlots(node) => write!(f, "the open slots of {node}"),
            RunProperty::Slots(node, peer) => write!(f, "the slots of {peer} according to {node}"),
            RunProperty::Peer(node, 0) => {
                write!(f, "the nodes without an address according to {node}")
            }
            RunProperty::Peer(node, peer) => write!(f, "the state of {peer} according to {node}"),
            RunProperty::Field(node, name) => write!(f, "{name} of {node}"),
            RunProperty::Key(node, key) => write!(f, "the key {key} on {node}"),
            RunProperty::EpochOrder(a, b) => write!(f, "the config epoch of {a} compared with {b}"),
            RunProperty::Digest(node) => write!(f, "the digest of the data on {node}"),
            RunProperty::SlotMap(node, range) => {
                write!(f, "the nodes of {range} in CLUSTER SLOTS on {node}")
            }
            RunProperty::Shards(node, port) => {
                write!(f, "the shard that starts with {port} in CLUSTER SHARDS on {node}")
            }
            RunProperty::Time(event) => {
                write!(f, "the time from the initial random wait to {event}")
            }
        }
    }
}

/// A fact at a point in the script.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Aspect {
    pub(crate) point: ScriptPoint,
    pub fact: RunProperty,
}

impl Aspect {
    /// Describes the aspect of a script, as in `the role of 7003 at the end`.
    pub(crate) fn describe(&self, steps: &[String]) -> String {
        let property = &self.fact;
        let index = match self.point {
            ScriptPoint::Step(index) => index,
            ScriptPoint::End if matches!(property, RunProperty::Time(_)) => {
                return property.to_string();
            }
            ScriptPoint::End => return format!("{property} at the end"),
        };
        let step = steps[index..probes::step_end(steps, index)].join(" ");
        format!("{property} {} `{step}`", if *property == RunProperty::Reply { "to" } else { "in" })
    }
}

/// The results of one run of an [instrumented](probes::instrument) scenario.
#[derive(Debug, Default)]
pub(crate) struct ObservedOutcome {
    /// An aspect is missing if it does not apply, for example because the node is down, the key
    /// does not exist or no slot is open.
    pub(crate) values: BTreeMap<Aspect, String>,
    /// The time from the first step to each event that occurred.
    pub(crate) times: BTreeMap<TimedEvent, Span>,
}

impl ObservedOutcome {
    pub(crate) fn of_model(plan: &Plan, options: &Options) -> ObservedOutcome {
        let mut recorder = OutputRecorder::default();
        let clock = Rc::new(RefCell::new(EventTimeRecorder::default()));
        let finished = sim_runner::run_watched(
            plan,
            options,
            &mut recorder,
            Some(Box::new(Rc::clone(&clock))),
        );
        recorder.into_outcome(finished.summary.ending, &clock.borrow())
    }

    pub(crate) fn of_servers(
        plan: &Plan,
        servers: &Servers,
        options: &Options,
    ) -> Result<(ObservedOutcome, ServerRun), RunError> {
        let mut recorder = OutputRecorder::default();
        let run = virtual_time::run_unchecked(plan, servers, options, &mut recorder)?;
        let mut clock = EventTimeRecorder::default();
        run.trace.replay(plan, &mut clock);
        Ok((recorder.into_outcome(run.summary.ending, &clock), run))
    }

    pub(crate) fn occurs_by(&self, event: TimedEvent, limit: Span) -> bool {
        self.times.get(&event).is_some_and(|&time| time <= limit)
    }
}

/// A sink that collects the output of the script's commands.
#[derive(Debug, Default)]
struct OutputRecorder {
    first_step: Option<Time>,
    point: ScriptPoint,
    /// The moment, command line and output of each command.
    commands: Vec<(ScriptPoint, String, String)>,
}

impl Sink for OutputRecorder {
    fn record(&mut self, record: &Record) -> ControlFlow<()> {
        match (&record.what, self.commands.last_mut()) {
            (RecordEvent::Note(note), _) if note == "end" || note.parse::<usize>().is_ok() => {
                self.point = probes::parse_script_point(note);
                self.first_step.get_or_insert(record.at);
            }
            (RecordEvent::Command(line), _) => {
                self.commands.push((self.point, line.clone(), String::new()));
            }
            (RecordEvent::Output(Job::Foreground, _, text), Some((.., output))) => *output += text,
            (RecordEvent::Output(Job::Background, _, text), _) => {
                let blocked = self
                    .commands
                    .iter_mut()
                    .rfind(|(_, line, _)| line.contains(probes::BLOCKING_COMMAND));
                if let Some((.., output)) = blocked {
                    *output += text;
                }
            }
            _ => {}
        }
        ControlFlow::Continue(())
    }
}

impl OutputRecorder {
    /// Parses the recorded command outputs into the facts on which two runs are compared.
    fn into_outcome(self, ending: Ending, recorder: &EventTimeRecorder) -> ObservedOutcome {
        let mut values = BTreeMap::new();
        let mut final_epochs = Vec::new();
        for (point, line, output) in self.commands {
            let propertys = match port_and_command(&line) {
                Some((node, probes::NODES_COMMAND)) => {
                    let table = ClusterNodesOutput::parse(node, &output);
                    if point == ScriptPoint::End {
                        final_epochs.extend(table.master_epoch());
                    }
                    table.facts()
                }
                Some((node, probes::CLUSTER_INFO_COMMAND | probes::REPLICATION_INFO_COMMAND)) => {
                    info_facts(node, &output)
                }
                Some((node, probes::KEYS_COMMAND)) => key_facts(node, &output),
                Some((node, probes::DIGEST_COMMAND)) => {
                    vec![(RunProperty::Digest(node), digest(&output))]
                }
                Some((node, probes::SLOTS_COMMAND)) => slot_maps::slots(&output)
                    .into_iter()
                    .map(|(range, ports)| (RunProperty::SlotMap(node, range), ports))
                    .collect(),
                Some((node, probes::SHARDS_COMMAND)) => slot_maps::shards(&output)
                    .into_iter()
                    .map(|(port, shard)| (RunProperty::Shards(node, port), shard))
                    .collect(),
                _ => vec![(RunProperty::Reply, mask_reply(&output))],
            };
            for (property, value) in propertys {
                values.insert(Aspect { point, fact: property }, value);
            }
        }

        let mut final_facts = epoch_orders(&final_epochs);
        final_facts.push((RunProperty::RunEnding, ending.word().to_owned()));
        for (property, value) in final_facts {
            values.insert(Aspect { point: ScriptPoint::End, fact: property }, value);
        }
        ObservedOutcome {
            values,
            times: recorder.times_since(self.first_step.unwrap_or(Time::ZERO)),
        }
    }
}

/// Parses `redis-cli -p PORT COMMAND`.
fn port_and_command(line: &str) -> Option<(u16, &str)> {
    let (port, command) = line.strip_prefix("redis-cli -p ")?.split_once(' ')?;
    Some((port.parse().ok()?, command))
}

/// Compares the config epochs of every pair of masters.
fn epoch_orders(epochs: &[(u16, u64)]) -> Vec<(RunProperty, String)> {
    let mut propertys = Vec::new();
    for (index, &(node, epoch)) in epochs.iter().enumerate() {
        for &(peer, peer_epoch) in &epochs[index + 1..] {
            let order = match epoch.cmp(&peer_epoch) {
                Ordering::Less => "<",
                Ordering::Equal => "=",
                Ordering::Greater => ">",
            };
            propertys.push((RunProperty::EpochOrder(node, peer), order.to_owned()));
        }
    }
    propertys
}

/// Masks a reply, and removes the prompts of a redis-cli session.
pub(crate) fn mask_reply(output: &str) -> String {
    // redis-cli names its own product, which says nothing about the server.
    if output.starts_with("Could not connect to ") {
        return "Connection refused".to_owned();
    }

    let has_epoch = output.starts_with("BUMPED ") || output.starts_with("STILL ");
    let mut lines = Vec::new();
    for line in output.lines() {
        let words = line.split(' ').skip_while(|word| is_prompt(word));
        let masked = words.map(|word| mask(word, has_epoch)).collect::<Vec<_>>().join(" ");
        if !masked.is_empty() {
            lines.push(masked);
        }
    }
    lines.join("\n")
}

fn is_prompt(word: &str) -> bool {
    word.starts_with("127.0.0.1:") && word.ends_with('>')
}

/// Masks a word that depends on the seed, and keeps the punctuation around it.
fn mask(word: &str, numbers_are_epochs: bool) -> String {
    if is_reply_time(word) {
        return format!("({MASK})");
    }
    if numbers_are_epochs && word.parse::<u64>().is_ok() {
        return MASK.to_owned();
    }
    replace_ids(word, |_| Some(MASK.to_owned()))
}

fn info_facts(node: u16, info: &str) -> Vec<(RunProperty, String)> {
    let field = |name| Some((RunProperty::Field(node, name), info_field(info, name)?.to_owned()));
    COMPARED_INFO_FIELDS.into_iter().filter_map(field).collect()
}

/// Returns a digest, which must not be masked although it looks like a node ID, or else the error.
fn digest(output: &str) -> String {
    if output.contains(' ') { mask_reply(output) } else { output.trim().to_owned() }
}

fn key_facts(node: u16, output: &str) -> Vec<(RunProperty, String)> {
    let keys = output.lines().filter_map(|line| line.split('"').nth(1));
    keys.map(|key| (RunProperty::Key(node, key.to_owned()), "present".to_owned())).collect()
}

/// The output of CLUSTER NODES on one node, as parsed and original lines.
struct ClusterNodesOutput<'a> {
    node: u16,
    lines: Vec<(NodeLine, &'a str)>,
}

impl ClusterNodesOutput<'_> {
    fn parse(node: u16, output: &str) -> ClusterNodesOutput<'_> {
        let lines = output.lines().filter_map(|text| Some((NodeLine::parse(text)?, text)));
        ClusterNodesOutput { node, lines: lines.collect() }
    }

    fn master_epoch(&self) -> Option<(u16, u64)> {
        let (myself, _) = self.lines.iter().find(|(line, _)| line.flags.any(Flags::MYSELF))?;
        myself.flags.is_master().then_some((self.node, myself.config_epoch))
    }

    /// Returns the port of the node with this ID, or `?` if the table has no address for it.
    fn name(&self, id: &str) -> String {
        let found = self.lines.iter().find(|(line, text)| line.port != 0 && text.starts_with(id));
        found.map_or_else(|| "?".to_owned(), |(line, _)| line.port.to_string())
    }

    fn facts(&self) -> Vec<(RunProperty, String)> {
        // Several entries can share a port, for example after CLUSTER RESET HARD.
        let mut grouped: BTreeMap<RunProperty, Vec<String>> = BTreeMap::new();
        for (line, text) in &self.lines {
            for (property, value) in self.line_facts(line, text) {
                grouped.entry(property).or_default().push(value);
            }
        }

        let status = if self.lines.is_empty() { "down" } else { "up" };
        let mut propertys = vec![(RunProperty::Running(self.node), status.to_owned())];
        for (property, mut values) in grouped {
            values.shared_sort();
            propertys.push((property, values.join("\n")));
        }
        propertys
    }

    /// Returns the role, the slots and the open slots in one line of CLUSTER NODES.
    fn line_facts(&self, line: &NodeLine, text: &str) -> Vec<(RunProperty, String)> {
        let columns: Vec<&str> = text.split(' ').collect();
        let flags = columns[2];
        let master_id = columns[3];
        let slots = &columns[8..];

        let subject = if line.flags.any(Flags::MYSELF) {
            RunProperty::Role(self.node)
        } else {
            RunProperty::Peer(self.node, line.port)
        };
        let state = match line.master {
            Some(_) => format!("{flags} of {}", self.name(master_id)),
            None => flags.to_owned(),
        };
        let mut propertys = vec![(subject, state)];

        // An open slot is listed as `[SLOT->-ID]` or `[SLOT-<-ID]`.
        let (open, owned): (Vec<&str>, Vec<&str>) =
            slots.iter().partition(|entry| entry.starts_with('['));
        if !owned.is_empty() {
            propertys.push((RunProperty::Slots(self.node, line.port), owned.join(" ")));
        }
        for (prefix, id) in open.iter().filter_map(|entry| entry.rsplit_once('-')) {
            let peer = self.name(id.trim_end_matches(']'));
            propertys.push((RunProperty::OpenSlots(self.node), format!("{prefix}-{peer}]")));
        }
        propertys
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replies_keep_everything_except_ids_epochs_and_times() {
        let id = "a".repeat(40);
        assert_eq!(
            mask_reply(&format!("(error) ERR Unknown node {id}\n")),
            "(error) ERR Unknown node <*>"
        );
        assert_eq!(mask_reply("BUMPED 7\n"), "BUMPED <*>");
        assert_eq!(mask_reply("(integer) 0\n(0.52s)\n"), "(integer) 0\n(<*>)");
        assert_eq!(mask_reply("(integer) 7\n"), "(integer) 7");
        let session = "127.0.0.1:7000> OK\n127.0.0.1:7000> (error) ASK 5 127.0.0.1:7001\n";
        assert_eq!(mask_reply(session), "OK\n(error) ASK 5 127.0.0.1:7001");
    }

    #[test]
    fn every_pair_of_epochs_is_ordered() {
        let expected = [(1, 2, "<"), (1, 3, "="), (2, 3, ">")]
            .map(|(node, peer, order)| (RunProperty::EpochOrder(node, peer), order.to_owned()));
        assert_eq!(epoch_orders(&[(1, 5), (2, 9), (3, 5)]), expected);
    }

    #[test]
    fn node_tables_name_nodes_by_port() {
        let [a, b, c] = ["a", "b", "c"].map(|digit| digit.repeat(40));
        let output = format!(
            "{a} 127.0.0.1:7000@17000 myself,master - 0 0 4 connected 0-9 12 [5->-{c}]\n\
             {b} 127.0.0.1:7001@17001 slave,fail {a} 0 0 4 disconnected\n\
             {c} :0@0 master,noaddr - 0 0 2 disconnected 10\n"
        );
        let table = ClusterNodesOutput::parse(7000, &output);
        let expected = [
            (RunProperty::Running(7000), "up"),
            (RunProperty::Role(7000), "myself,master"),
            (RunProperty::OpenSlots(7000), "[5->-?]"),
            (RunProperty::Slots(7000, 0), "10"),
            (RunProperty::Slots(7000, 7000), "0-9 12"),
            (RunProperty::Peer(7000, 0), "master,noaddr"),
            (RunProperty::Peer(7000, 7001), "slave,fail of 7000"),
        ];
        assert_eq!(table.facts(), expected.map(|(property, value)| (property, value.to_owned())));
        assert_eq!(table.master_epoch(), Some((7000, 4)));
    }
}
