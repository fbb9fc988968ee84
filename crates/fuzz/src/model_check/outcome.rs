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

use crate::model_check::timing::{EventClock, TimedEvent};
use crate::model_check::{probes, slot_maps};
use sim_node::wire::flags::Flags;
use sim_runner::report::masking::{is_reply_time, replace_ids};
use sim_runner::runner::interpreter::info_field;
use sim_runner::runner::record::{Ending, Job, Record, RecordEvent, Sink};
use sim_runner::runner::{self, Options};
use sim_scenario::listing::NodeLine;
use sim_scenario::plan::Plan;
use sim_servers::virtual_time::{self, RunError, ServerRun, Servers};
use sim_store::shared_sort::SharedSort;
use sim_store::time::{Span, Time};

/// Replaces a node ID or an epoch in a reply.
pub(crate) const MASK: &str = "<*>";

/// The INFO fields that are compared. The others are counters or depend on the host.
const FIELDS: [&str; 5] =
    ["cluster_state", "role", "master_port", "master_link_status", "connected_slaves"];

/// The point in the script at which a value was observed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Moment {
    /// The step with this index.
    Step(usize),
    #[default]
    End,
}

/// A property of a run. Nodes are identified by port. Causes are listed before their usual effects,
/// so the first difference is the most informative.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fact {
    /// The reply to a step.
    Reply,
    /// How the run ended.
    Ending,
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

impl Fact {
    /// Returns the name of the variant, as used in reports.
    #[must_use]
    pub const fn kind(&self) -> &'static str {
        match self {
            Fact::Reply => "reply",
            Fact::Ending => "ending",
            Fact::Running(_) => "process",
            Fact::Role(_) => "role",
            Fact::OpenSlots(_) => "open-slots",
            Fact::Slots(..) => "slots",
            Fact::Peer(..) => "peer",
            Fact::Field(..) => "info",
            Fact::Key(..) => "key",
            Fact::EpochOrder(..) => "epoch-order",
            Fact::Digest(_) => "digest",
            Fact::SlotMap(..) => "slot-map",
            Fact::Shards(..) => "shards",
            Fact::Time(_) => "time",
        }
    }
}

impl fmt::Display for Fact {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Fact::Reply => write!(f, "the reply"),
            Fact::Ending => write!(f, "the result of the run"),
            Fact::Running(node) => write!(f, "the process of {node}"),
            Fact::Role(node) => write!(f, "the role of {node}"),
            Fact::OpenSlots(node) => write!(f, "the open slots of {node}"),
            Fact::Slots(node, peer) => write!(f, "the slots of {peer} according to {node}"),
            Fact::Peer(node, 0) => write!(f, "the nodes without an address according to {node}"),
            Fact::Peer(node, peer) => write!(f, "the state of {peer} according to {node}"),
            Fact::Field(node, name) => write!(f, "{name} of {node}"),
            Fact::Key(node, key) => write!(f, "the key {key} on {node}"),
            Fact::EpochOrder(a, b) => write!(f, "the config epoch of {a} compared with {b}"),
            Fact::Digest(node) => write!(f, "the digest of the data on {node}"),
            Fact::SlotMap(node, range) => {
                write!(f, "the nodes of {range} in CLUSTER SLOTS on {node}")
            }
            Fact::Shards(node, port) => {
                write!(f, "the shard that starts with {port} in CLUSTER SHARDS on {node}")
            }
            Fact::Time(event) => write!(f, "the time from the initial random wait to {event}"),
        }
    }
}

/// A fact at a point in the script.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Aspect {
    pub moment: Moment,
    pub fact: Fact,
}

impl Aspect {
    /// Describes the aspect of a script, as in `the role of 7003 at the end`.
    pub(crate) fn describe(&self, steps: &[String]) -> String {
        let fact = &self.fact;
        let index = match self.moment {
            Moment::Step(index) => index,
            Moment::End if matches!(fact, Fact::Time(_)) => return fact.to_string(),
            Moment::End => return format!("{fact} at the end"),
        };
        let step = steps[index..probes::step_end(steps, index)].join(" ");
        format!("{fact} {} `{step}`", if *fact == Fact::Reply { "to" } else { "in" })
    }
}

/// The results of one run of an [instrumented](probes::instrument) scenario.
#[derive(Debug, Default)]
pub(crate) struct Outcome {
    /// An aspect is missing if it does not apply, for example because the node is down, the key
    /// does not exist or no slot is open.
    pub(crate) values: BTreeMap<Aspect, String>,
    /// The time from the first step to each event that occurred.
    pub(crate) times: BTreeMap<TimedEvent, Span>,
}

impl Outcome {
    pub(crate) fn of_model(plan: &Plan, options: &Options) -> Outcome {
        let mut recorder = Recorder::default();
        let clock = Rc::new(RefCell::new(EventClock::default()));
        let finished =
            runner::run_watched(plan, options, &mut recorder, Some(Box::new(Rc::clone(&clock))));
        recorder.into_outcome(finished.summary.ending, &clock.borrow())
    }

    pub(crate) fn of_servers(
        plan: &Plan,
        servers: &Servers,
        options: &Options,
    ) -> Result<(Outcome, ServerRun), RunError> {
        let mut recorder = Recorder::default();
        let run = virtual_time::run_unchecked(plan, servers, options, &mut recorder)?;
        let mut clock = EventClock::default();
        run.trace.replay(plan, &mut clock);
        Ok((recorder.into_outcome(run.summary.ending, &clock), run))
    }

    pub(crate) fn occurs_by(&self, event: TimedEvent, limit: Span) -> bool {
        self.times.get(&event).is_some_and(|&time| time <= limit)
    }
}

/// A sink that collects the output of the script's commands.
#[derive(Debug, Default)]
struct Recorder {
    first_step: Option<Time>,
    moment: Moment,
    /// The moment, command line and output of each command.
    commands: Vec<(Moment, String, String)>,
}

impl Sink for Recorder {
    fn record(&mut self, record: &Record) -> ControlFlow<()> {
        match (&record.what, self.commands.last_mut()) {
            (RecordEvent::Note(note), _) if note == "end" || note.parse::<usize>().is_ok() => {
                self.moment = probes::moment(note);
                self.first_step.get_or_insert(record.at);
            }
            (RecordEvent::Command(line), _) => {
                self.commands.push((self.moment, line.clone(), String::new()));
            }
            (RecordEvent::Output(Job::Foreground, _, text), Some((.., output))) => *output += text,
            (RecordEvent::Output(Job::Background, _, text), _) => {
                let blocked =
                    self.commands.iter_mut().rfind(|(_, line, _)| line.contains(probes::BLOCKING));
                if let Some((.., output)) = blocked {
                    *output += text;
                }
            }
            _ => {}
        }
        ControlFlow::Continue(())
    }
}

impl Recorder {
    /// Parses the recorded command outputs into the facts on which two runs are compared.
    fn into_outcome(self, ending: Ending, clock: &EventClock) -> Outcome {
        let mut values = BTreeMap::new();
        let mut final_epochs = Vec::new();
        for (moment, line, output) in self.commands {
            let facts = match port_and_command(&line) {
                Some((node, probes::NODES)) => {
                    let table = NodeTable::parse(node, &output);
                    if moment == Moment::End {
                        final_epochs.extend(table.master_epoch());
                    }
                    table.facts()
                }
                Some((node, probes::STATE | probes::REPLICATION)) => fields(node, &output),
                Some((node, probes::KEYS)) => keys(node, &output),
                Some((node, probes::DIGEST)) => vec![(Fact::Digest(node), digest(&output))],
                Some((node, probes::SLOTS)) => slot_maps::slots(&output)
                    .into_iter()
                    .map(|(range, ports)| (Fact::SlotMap(node, range), ports))
                    .collect(),
                Some((node, probes::SHARDS)) => slot_maps::shards(&output)
                    .into_iter()
                    .map(|(port, shard)| (Fact::Shards(node, port), shard))
                    .collect(),
                _ => vec![(Fact::Reply, reply(&output))],
            };
            for (fact, value) in facts {
                values.insert(Aspect { moment, fact }, value);
            }
        }

        let mut final_facts = epoch_orders(&final_epochs);
        final_facts.push((Fact::Ending, ending.word().to_owned()));
        for (fact, value) in final_facts {
            values.insert(Aspect { moment: Moment::End, fact }, value);
        }
        Outcome { values, times: clock.since(self.first_step.unwrap_or(Time::ZERO)) }
    }
}

/// Parses `redis-cli -p PORT COMMAND`.
fn port_and_command(line: &str) -> Option<(u16, &str)> {
    let (port, command) = line.strip_prefix("redis-cli -p ")?.split_once(' ')?;
    Some((port.parse().ok()?, command))
}

/// Compares the config epochs of every pair of masters.
fn epoch_orders(epochs: &[(u16, u64)]) -> Vec<(Fact, String)> {
    let mut facts = Vec::new();
    for (index, &(node, epoch)) in epochs.iter().enumerate() {
        for &(peer, peer_epoch) in &epochs[index + 1..] {
            let order = match epoch.cmp(&peer_epoch) {
                Ordering::Less => "<",
                Ordering::Equal => "=",
                Ordering::Greater => ">",
            };
            facts.push((Fact::EpochOrder(node, peer), order.to_owned()));
        }
    }
    facts
}

/// Masks a reply, and removes the prompts of a redis-cli session.
pub(crate) fn reply(output: &str) -> String {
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

fn fields(node: u16, info: &str) -> Vec<(Fact, String)> {
    let field = |name| Some((Fact::Field(node, name), info_field(info, name)?.to_owned()));
    FIELDS.into_iter().filter_map(field).collect()
}

/// Returns a digest, which must not be masked although it looks like a node ID, or else the error.
fn digest(output: &str) -> String {
    if output.contains(' ') { reply(output) } else { output.trim().to_owned() }
}

fn keys(node: u16, output: &str) -> Vec<(Fact, String)> {
    let keys = output.lines().filter_map(|line| line.split('"').nth(1));
    keys.map(|key| (Fact::Key(node, key.to_owned()), "present".to_owned())).collect()
}

/// The output of CLUSTER NODES on one node, as parsed and original lines.
struct NodeTable<'a> {
    node: u16,
    lines: Vec<(NodeLine, &'a str)>,
}

impl NodeTable<'_> {
    fn parse(node: u16, output: &str) -> NodeTable<'_> {
        let lines = output.lines().filter_map(|text| Some((NodeLine::parse(text)?, text)));
        NodeTable { node, lines: lines.collect() }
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

    fn facts(&self) -> Vec<(Fact, String)> {
        // Several entries can share a port, for example after CLUSTER RESET HARD.
        let mut grouped: BTreeMap<Fact, Vec<String>> = BTreeMap::new();
        for (line, text) in &self.lines {
            for (fact, value) in self.line_facts(line, text) {
                grouped.entry(fact).or_default().push(value);
            }
        }

        let status = if self.lines.is_empty() { "down" } else { "up" };
        let mut facts = vec![(Fact::Running(self.node), status.to_owned())];
        for (fact, mut values) in grouped {
            values.shared_sort();
            facts.push((fact, values.join("\n")));
        }
        facts
    }

    /// Returns the role, the slots and the open slots in one line of CLUSTER NODES.
    fn line_facts(&self, line: &NodeLine, text: &str) -> Vec<(Fact, String)> {
        let columns: Vec<&str> = text.split(' ').collect();
        let flags = columns[2];
        let master_id = columns[3];
        let slots = &columns[8..];

        let subject = if line.flags.any(Flags::MYSELF) {
            Fact::Role(self.node)
        } else {
            Fact::Peer(self.node, line.port)
        };
        let state = match line.master {
            Some(_) => format!("{flags} of {}", self.name(master_id)),
            None => flags.to_owned(),
        };
        let mut facts = vec![(subject, state)];

        // An open slot is listed as `[SLOT->-ID]` or `[SLOT-<-ID]`.
        let (open, owned): (Vec<&str>, Vec<&str>) =
            slots.iter().partition(|entry| entry.starts_with('['));
        if !owned.is_empty() {
            facts.push((Fact::Slots(self.node, line.port), owned.join(" ")));
        }
        for (prefix, id) in open.iter().filter_map(|entry| entry.rsplit_once('-')) {
            let peer = self.name(id.trim_end_matches(']'));
            facts.push((Fact::OpenSlots(self.node), format!("{prefix}-{peer}]")));
        }
        facts
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replies_keep_everything_except_ids_epochs_and_times() {
        let id = "a".repeat(40);
        assert_eq!(
            reply(&format!("(error) ERR Unknown node {id}\n")),
            "(error) ERR Unknown node <*>"
        );
        assert_eq!(reply("BUMPED 7\n"), "BUMPED <*>");
        assert_eq!(reply("(integer) 0\n(0.52s)\n"), "(integer) 0\n(<*>)");
        assert_eq!(reply("(integer) 7\n"), "(integer) 7");
        let session = "127.0.0.1:7000> OK\n127.0.0.1:7000> (error) ASK 5 127.0.0.1:7001\n";
        assert_eq!(reply(session), "OK\n(error) ASK 5 127.0.0.1:7001");
    }

    #[test]
    fn every_pair_of_epochs_is_ordered() {
        let expected = [(1, 2, "<"), (1, 3, "="), (2, 3, ">")]
            .map(|(node, peer, order)| (Fact::EpochOrder(node, peer), order.to_owned()));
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
        let table = NodeTable::parse(7000, &output);
        let expected = [
            (Fact::Running(7000), "up"),
            (Fact::Role(7000), "myself,master"),
            (Fact::OpenSlots(7000), "[5->-?]"),
            (Fact::Slots(7000, 0), "10"),
            (Fact::Slots(7000, 7000), "0-9 12"),
            (Fact::Peer(7000, 0), "master,noaddr"),
            (Fact::Peer(7000, 7001), "slave,fail of 7000"),
        ];
        assert_eq!(table.facts(), expected.map(|(fact, value)| (fact, value.to_owned())));
        assert_eq!(table.master_epoch(), Some((7000, 4)));
    }
}
