//! Collects the comparable results of a run: command output, final cluster state, logs and timings.
//! IDs, timestamps and counters differ between runs, so they are masked.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::ops::ControlFlow;

use sim_engine::network::NodeNo;
use sim_engine::workload::Summary;
use sim_node::wire::flags::Flags;
use sim_runner::runner::interpreter::{ClusterView, PeerEntry};
use sim_runner::runner::record::{Ending, Job, Record, RecordEvent, Sink};
use sim_scenario::listing::NodeLine;
use sim_scenario::plan::Plan;
use sim_store::id::NodeId;
use sim_store::slot::SlotSet;
use sim_store::text::log::Role;
use sim_store::time::Time;

/// A source of output to compare between runs.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Topic {
    /// The output of a command, identified by its index in the script and its command line.
    Output(usize, String),
    /// The named node's view of the cluster at the end of the run.
    Nodes(String),
    /// The named node's log since the start of the script.
    Log(String),
}

/// The observations from one real or simulated run.
#[derive(Debug, Clone)]
pub struct Evidence {
    pub ending: Ending,
    /// The error message, if the run failed.
    pub failure: Option<String>,
    /// The masked, deduplicated lines for each topic.
    pub said: BTreeMap<Topic, BTreeSet<String>>,
    /// The value of each measure in microseconds, or `None` if its event did not occur.
    pub times: Vec<Option<u64>>,
    /// The longest outage of each workload, in microseconds.
    pub outages: Vec<(String, u64)>,
}

/// The state of every node at the end of a run.
pub(super) struct FinalState {
    /// Maps node IDs to node names.
    ids: BTreeMap<String, String>,
    names: Vec<String>,
    /// The name and the node table of each running node.
    tables: Vec<(String, Vec<NodeLine>)>,
}

impl FinalState {
    pub(super) fn of(plan: &Plan, view: &dyn ClusterView) -> FinalState {
        let table = |node| {
            let ranges = view.slot_ranges(node);
            let line = |PeerEntry { id, flags, master, config_epoch, is_connected, .. }| {
                let mut slots = SlotSet::default();
                let owned = ranges.iter().filter(|(.., owner)| *owner == id);
                owned.for_each(|&(first, last, _)| slots.insert_run(first, last));
                NodeLine { id, ip: None, port: 0, flags, master, config_epoch, is_connected, slots }
            };
            let lines = (0..view.known_nodes(node)?).filter_map(|index| view.entry(node, index));
            Some((plan.name(node), lines.map(line).collect()))
        };
        let tables = plan.roster.all().filter(|&node| view.is_up(node)).filter_map(table).collect();
        let name = |node| Some((view.id(node)?.to_string(), plan.name(node)));
        FinalState {
            ids: plan.roster.all().filter_map(name).collect(),
            names: plan.roster.names(),
            tables,
        }
    }
}

/// A sink that collects command output and logs.
#[derive(Debug, Default)]
pub(super) struct Collector {
    outputs: Vec<(String, String)>,
    /// The longest outage of each workload, in microseconds.
    pub(super) outages: Vec<(String, u64)>,
    /// Timestamped log messages by node index.
    logs: BTreeMap<usize, Vec<(Time, String)>>,
}

impl Sink for Collector {
    fn record(&mut self, record: &Record) -> ControlFlow<()> {
        match &record.what {
            RecordEvent::Command(line) => self.outputs.push((line.clone(), String::new())),
            RecordEvent::Output(Job::Foreground, _, text) => self.add(text),
            RecordEvent::Typed(text) => self.add(&format!("{text}\n")),
            RecordEvent::Exited(Job::Foreground, code @ 1..) => {
                self.add(&format!("\n[exit {code}]\n"))
            }
            // Skip raw lines, such as crash reports, which have no timestamp.
            RecordEvent::Log { line, .. } if line.role != Role::Nobody => {
                self.add_log(line.node, record.at, &line.text);
            }
            RecordEvent::Workload(outcome) => {
                let Summary { name, .. } = &outcome.summary;
                self.outages.push((name.clone(), outcome.summary.longest_outage().0));
            }
            _ => {}
        }
        ControlFlow::Continue(())
    }
}

impl Collector {
    fn add(&mut self, text: &str) {
        if let Some((_, output)) = self.outputs.last_mut() {
            output.push_str(text);
        }
    }

    /// Adds a log message, without its header.
    pub(super) fn add_log(&mut self, node: NodeNo, at: Time, text: &str) {
        self.logs.entry(node.index()).or_default().push((at, text.to_owned()));
    }

    /// Discards the log lines up to `at`, the start of the script.
    pub(super) fn discard_logs_until(&mut self, at: Time) {
        self.logs.values_mut().for_each(|lines| lines.retain(|(logged, _)| *logged > at));
    }

    /// Returns the masked lines of every topic.
    pub(super) fn into_lines(self, end: &FinalState) -> BTreeMap<Topic, BTreeSet<String>> {
        let FinalState { ids, names, tables } = end;
        let mask = Mask { ids };
        let outputs = self.outputs.into_iter().enumerate().map(|(number, (line, text))| {
            (
                Topic::Output(number, mask.with_names(&line)),
                text.lines().filter_map(|line| mask.output(line)).collect(),
            )
        });
        let mut topics: BTreeMap<Topic, BTreeSet<String>> = outputs.collect();
        for (name, lines) in tables {
            topics
                .insert(Topic::Nodes(name.clone()), lines.iter().map(|it| mask.node(it)).collect());
        }
        for (node, lines) in self.logs {
            let lines = lines.into_iter().map(|(_, line)| line);
            let lines = lines.filter(|line| !is_host_specific(line)).map(|line| mask.log(&line));
            topics.insert(Topic::Log(names[node].clone()), lines.collect());
        }
        topics
    }
}

/// Returns true if a log message depends on the host, its files or the build. Such messages are not
/// compared.
fn is_host_specific(line: &str) -> bool {
    const PREFIXES: &[&str] = &[
        // Crash reports.
        "(0000",
        "Accessing address",
        "Bio thread for job type",
        "Bio worker thread #",
        "Crashed running the instruction",
        "Killed by PID",
        "dump of function",
        "hide-user-data-from-log is on",
        // Real servers run without a pid file, and the model has no multi-part AOF.
        "Removing the pid file",
        "Creating AOF base file",
        "Creating AOF incr file",
        "Opening AOF incr file",
        "RDB is base AOF",
        "Reading RDB base file",
        // Connection errors differ when a proxy is involved.
        "Error condition on socket for SYNC",
        "Error reply to PING from master",
        "IP address for this node updated to",
        "Missing implement of connection type",
        "Static Module",
        // A real server gets its ID from a stub nodes.conf, so these startup messages differ.
        "No cluster configuration found",
        "Node configuration loaded",
        "Ready to accept connections",
        "WARNING",
        "Redis version=",
        "Valkey version=",
        "Configuration loaded",
        "Increased maximum number",
        "monotonic clock",
        "Running mode=",
        "Server initialized",
        "Loading RDB produced",
        "RDB age",
        "RDB memory usage",
        "Done loading RDB",
        "DB loaded from",
        "oO0OoO0OoO0Oo",
        "Fork CoW",
        "RDB: ",
    ];
    line.is_empty()
        || line.contains(" crashed by signal: ")
        || PREFIXES.iter().any(|begin| line.starts_with(begin))
}

/// Strips the header from a log line such as `6653:M 27 May 2021 04:44:38.997 * Ready`. Returns
/// `None` for lines without a header, as in crash reports.
pub(super) fn log_text(line: &str) -> Option<&str> {
    let is_header = line.split(' ').next().is_some_and(|word| {
        word.split_once(':').is_some_and(|(pid, role)| {
            pid.bytes().all(|byte| byte.is_ascii_digit()) && role.len() == 1
        })
    });
    line.splitn(7, ' ').nth(6).filter(|_| is_header)
}

/// Masks the parts of a line that vary between runs.
struct Mask<'a> {
    ids: &'a BTreeMap<String, String>,
}

impl Mask<'_> {
    /// Masks a line of command output. Returns `None` for lines that are not compared, such as
    /// progress dots.
    fn output(&self, line: &str) -> Option<String> {
        // Skip the output of `--version`.
        let is_version = line.contains(" server v=");
        if is_version || line.trim_matches(['.', ' ']).is_empty() {
            return None;
        }
        if let Some(logged) = log_text(line) {
            return Some(self.log(logged));
        }
        if let Some(of_node) = &NodeLine::parse(line) {
            let epoch = of_node.config_epoch;
            return Some(format!("{} epoch {epoch}", self.node(of_node)));
        }
        let line = self.with_names(line);
        let is_counter = line.starts_with("cluster_stats_") || line.ends_with("s)");
        Some(mask_numbers(&line, if is_counter { 0 } else { 1_000_000_000 }))
    }

    /// Summarises a CLUSTER NODES line, for example `7000 master 0-5460`.
    fn node(&self, line: &NodeLine) -> String {
        let name = |id: NodeId| self.ids.get(&id.to_string()).map_or("<id>", String::as_str);
        let mut summary = format!("{} ", name(line.id));
        // Writing to a string cannot fail.
        let _ = line.flags.without(Flags::MYSELF).write_to(&mut summary);
        if let Some(master) = line.master {
            summary += &format!(" of {}", name(master));
        }
        // Ignore the link state of a failed node, which flaps as its peers try to reconnect.
        if !line.is_connected && !line.flags.any(Flags::FAIL) {
            summary += " disconnected";
        }
        for (first, last) in line.slots.runs() {
            summary +=
                &if first == last { format!(" {first}") } else { format!(" {first}-{last}") };
        }
        summary
    }

    fn log(&self, line: &str) -> String {
        // The message has no address if the connection was already reset, which depends on timing.
        if line.starts_with("Connection with replica ") {
            return "Connection with replica … lost.".to_owned();
        }
        mask_numbers(&self.with_names(line), 0)
    }

    /// Replaces node IDs with node names. This also handles IDs that redis-cli has abbreviated to
    /// eight digits.
    fn with_names(&self, line: &str) -> String {
        let is_digit = |c: char| c.is_ascii_digit() || ('a'..='f').contains(&c);
        let mut masked = String::new();
        let mut rest = line;
        while let Some(begin) = rest.find(is_digit) {
            masked.push_str(&rest[..begin]);
            let word = &rest[begin..];
            let end = word.find(|c| !is_digit(c)).unwrap_or(word.len());
            let (word, tail) = word.split_at(end);
            let known = match word.len() {
                40 => self.ids.get(word),
                8 if tail.starts_with("...") => {
                    self.ids.iter().find(|(id, _)| id.starts_with(word)).map(|(_, name)| name)
                }
                _ => None,
            };
            match known {
                // The angle brackets stop the name from being masked as a number.
                Some(name) => masked.push_str(&format!("<{name}>")),
                None if word.len() == 40 => masked.push_str("<id>"),
                None => masked.push_str(word),
            }
            rest = tail;
        }
        masked + rest
    }
}

/// Replaces every number greater than or equal to `min` with `N`, except in node names and
/// addresses.
fn mask_numbers(line: &str, min: u64) -> String {
    let masked = line.split(' ').map(|word| match is_address(word) {
        true => word.to_owned(),
        false => mask_numbers_in_word(word, min),
    });
    masked.collect::<Vec<_>>().join(" ")
}

/// Returns true for words such as `127.0.0.1`, `127.0.0.1:7000` or `127.0.0.1:7000@17000,`.
fn is_address(word: &str) -> bool {
    let word = word.trim_matches(|c: char| !c.is_ascii_alphanumeric());
    let address = word.split('@').next().unwrap_or_default();
    address.parse::<SocketAddr>().is_ok() || address.parse::<IpAddr>().is_ok()
}

fn mask_numbers_in_word(word: &str, min: u64) -> String {
    let mut masked = String::new();
    let mut rest = word;
    if let Some((name, tail)) = word.rsplit_once('>') {
        masked = format!("{name}>");
        rest = tail;
    }
    while let Some(begin) = rest.find(|c: char| c.is_ascii_digit()) {
        let end = rest[begin..].find(|c: char| !c.is_ascii_digit());
        let end = end.map_or(rest.len(), |end| begin + end);
        masked.push_str(&rest[..begin]);
        let number = &rest[begin..end];
        let is_small = number.parse::<u64>().is_ok_and(|number| number < min);
        masked.push_str(if is_small { number } else { "N" });
        rest = &rest[end..];
    }
    masked + rest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_and_counters_are_masked() {
        let id = "9f876cbd724438705f7a5ee8bfda9c4d7999aaba";
        let ids = BTreeMap::from([(id.to_owned(), "7000".to_owned())]);
        let mask = Mask { ids: &ids };
        for (log, masked) in [
            (
                format!("Marking node {id} as failing (quorum reached)."),
                "Marking node <7000> as failing (quorum reached).",
            ),
            (
                "Start of election delayed for 739 milliseconds (rank #0, offset 0).".to_owned(),
                "Start of election delayed for N milliseconds (rank #N, offset N).",
            ),
            (
                "Connecting to MASTER 127.0.0.1:7000".to_owned(),
                "Connecting to MASTER 127.0.0.1:7000",
            ),
        ] {
            assert_eq!(mask.log(&log), masked);
        }
        for (output, masked) in [
            (format!("M: {id} 127.0.0.1:7000"), Some("M: <7000> 127.0.0.1:7000")),
            (
                "127.0.0.1:7000 (9f876cbd...) -> 0 keys | 5461 slots".to_owned(),
                Some("127.0.0.1:7000 (<7000>...) -> 0 keys | 5461 slots"),
            ),
            (
                format!(
                    "{id} 127.0.0.1:7000@17000 myself,master - 0 1622090679000 1 connected 0-5460"
                ),
                Some("7000 master 0-5460 epoch 1"),
            ),
            ("cluster_stats_messages_sent:281".to_owned(), Some("cluster_stats_messages_sent:N")),
            ("...".to_owned(), None),
        ] {
            assert_eq!(mask.output(&output).as_deref(), masked);
        }
    }
}
