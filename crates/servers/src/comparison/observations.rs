//! Collects the comparable results of a run: command output, final cluster state, logs and timings.
//! IDs, timestamps and counters differ between runs, so they are masked.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::ops::ControlFlow;

use sim_core::{NodeId, SlotSet, Time, Wall};
use sim_engine::{NodeNo, WorkloadSummary};
use sim_node::Flags;
use sim_runner::interpreter::{ClusterView, PeerEntry};
use sim_runner::report::masking::{ID_DIGITS, is_reply_time, replace_ids, split_token};
use sim_runner::{Ending, Job, Record, RecordEvent, Sink};
use sim_scenario::listing::NodeLine;
use sim_scenario::plan::Plan;

/// A source of output to compare between runs.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ComparedOutput {
    /// The output of a command, identified by its index in the script and its command line.
    Command(usize, String),
    /// The named node's view of the cluster at the end of the run.
    NodeTable(String),
    /// The named node's log since the start of the script.
    Log(String),
    /// The log lines that a command has printed. It is identified like its other output.
    PrintedLog(usize, String),
}

impl ComparedOutput {
    pub(crate) fn is_log(&self) -> bool {
        matches!(self, ComparedOutput::Log(_) | ComparedOutput::PrintedLog(..))
    }
}

/// The observations from one real or simulated run.
#[derive(Debug, Clone)]
pub(crate) struct RunObservations {
    pub(crate) outcome: Ending,
    /// The error message, if the run failed.
    pub(crate) failure: Option<String>,
    /// The masked, deduplicated lines for each topic.
    pub(crate) lines: BTreeMap<ComparedOutput, BTreeSet<String>>,
    /// The value of each measure in microseconds, or `None` if its event did not occur.
    pub(crate) times: Vec<Option<u64>>,
    /// The longest outage of each workload, in microseconds.
    pub(crate) outages: Vec<(String, u64)>,
}

impl RunObservations {
    pub(super) fn has_line(&self, source: &ComparedOutput, line: &str) -> bool {
        self.lines.get(source).is_some_and(|lines| lines.contains(line))
    }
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
    pub(super) fn capture(plan: &Plan, view: &dyn ClusterView) -> FinalState {
        let mut tables = Vec::new();
        for node in plan.roster.all().filter(|&node| view.is_up(node)) {
            if let Some(table) = node_table(view, node) {
                tables.push((plan.name(node), table));
            }
        }

        let mut ids = BTreeMap::new();
        for node in plan.roster.all() {
            if let Some(id) = view.id(node) {
                ids.insert(id.to_string(), plan.name(node));
            }
        }
        FinalState { ids, names: plan.roster.names(), tables }
    }
}

/// Returns a node's table as lines of CLUSTER NODES, without the addresses.
fn node_table(view: &dyn ClusterView, node: NodeNo) -> Option<Vec<NodeLine>> {
    let ranges = view.slot_ranges(node);
    let mut lines = Vec::new();
    for index in 0..view.known_nodes(node)? {
        let Some(entry) = view.entry(node, index) else { continue };
        let PeerEntry { id, flags, master, config_epoch, is_connected, .. } = entry;

        let mut slots = SlotSet::default();
        for &(first, last, owner) in &ranges {
            if owner == id {
                slots.insert_run(first, last);
            }
        }
        lines.push(NodeLine {
            id,
            ip: None,
            port: 0,
            flags,
            master,
            config_epoch,
            is_connected,
            slots,
        });
    }
    Some(lines)
}

/// A sink that collects command output and logs.
#[derive(Debug, Default)]
pub(super) struct OutputCollector {
    outputs: Vec<(String, String)>,
    /// The longest outage of each workload, in microseconds.
    pub(super) outages: Vec<(String, u64)>,
    /// Timestamped log messages by node index.
    logs: BTreeMap<usize, Vec<(Time, String)>>,
}

impl Sink for OutputCollector {
    fn record(&mut self, record: &Record) -> ControlFlow<()> {
        match &record.what {
            RecordEvent::Command(line) => self.outputs.push((line.clone(), String::new())),
            RecordEvent::Output(Job::Foreground, _, text) => self.add(text),
            RecordEvent::Typed(text) => self.add(&format!("{text}\n")),
            RecordEvent::Exited(Job::Foreground, code @ 1..) => {
                self.add(&format!("\n[exit {code}]\n"))
            }
            RecordEvent::Log { line, .. } => {
                if let Some((_, message)) = log_message(&line.to_string()) {
                    self.add_log(line.node, record.at, &message);
                }
            }
            RecordEvent::Workload(outcome) => {
                let WorkloadSummary { name, .. } = &outcome.summary;
                self.outages.push((name.clone(), outcome.summary.longest_outage().0));
            }
            _ => {}
        }
        ControlFlow::Continue(())
    }
}

impl OutputCollector {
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
        for lines in self.logs.values_mut() {
            lines.retain(|(logged_at, _)| *logged_at > at);
        }
    }

    /// Returns the lines to compare for each command output, node table and log. Parts that vary
    /// between runs, such as node IDs, are masked.
    pub(super) fn into_lines(
        self,
        final_state: &FinalState,
    ) -> BTreeMap<ComparedOutput, BTreeSet<String>> {
        let masker = LineMasker { ids: &final_state.ids };
        let mut sources = BTreeMap::new();

        for (index, (command, output)) in self.outputs.iter().enumerate() {
            let command = masker.replace_ids_with_names(command);
            let mut lines = BTreeSet::new();
            let mut logged = BTreeSet::new();
            for line in output.lines() {
                match log_message(line) {
                    Some((_, message)) => logged.extend([masker.mask_log(&message)]),
                    None => lines.extend(masker.mask_output(line)),
                }
            }

            if !logged.is_empty() {
                sources.insert(ComparedOutput::PrintedLog(index, command.clone()), logged);
            }
            sources.insert(ComparedOutput::Command(index, command), lines);
        }

        for (name, table) in &final_state.tables {
            let lines = table.iter().map(|line| masker.node(line)).collect();
            sources.insert(ComparedOutput::NodeTable(name.clone()), lines);
        }

        for (node, log) in self.logs {
            let lines = log
                .iter()
                .filter(|(_, line)| !is_host_specific(line))
                .map(|(_, line)| masker.mask_log(line))
                .collect();
            sources.insert(ComparedOutput::Log(final_state.names[node].clone()), lines);
        }
        sources
    }
}

/// Returns true if a log message depends on the host, its files or the build. Such messages are not
/// compared.
fn is_host_specific(line: &str) -> bool {
    const HOST_SPECIFIC_PREFIXES: &[&str] = &[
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
        || HOST_SPECIFIC_PREFIXES.iter().any(|prefix| line.starts_with(prefix))
}

/// Returns the time and the message of a log line. Returns `None` for lines without a timestamp, as
/// in crash reports.
pub(super) fn log_message(line: &str) -> Option<(Wall, String)> {
    let record = sim_runner::log_line::parse(line)?;
    let millis = u64::try_from(record.at?).ok()?;
    Some((Wall(millis * 1_000), record.message.into_owned()))
}

/// Masks the parts of a line that vary between runs.
struct LineMasker<'a> {
    ids: &'a BTreeMap<String, String>,
}

impl LineMasker<'_> {
    /// Masks a line of command output. Returns `None` for lines that are not compared, such as
    /// progress dots.
    fn mask_output(&self, line: &str) -> Option<String> {
        // Skip the output of `--version`.
        let is_version = line.contains(" server v=");
        if is_version || line.trim_matches(['.', ' ']).is_empty() {
            return None;
        }
        if let Some(node_line) = &NodeLine::parse(line) {
            let epoch = node_line.config_epoch;
            return Some(format!("{} epoch {epoch}", self.node(node_line)));
        }

        // Outside counters, only mask the numbers that are large enough to be Unix timestamps.
        let line = self.replace_ids_with_names(line);
        let is_counter = line.starts_with("cluster_stats_") || is_reply_time(&line);
        Some(mask_numbers(&line, if is_counter { 0 } else { 1_000_000_000 }))
    }

    /// Summarises a CLUSTER NODES line, for example `7000 master 0-5460`.
    fn node(&self, line: &NodeLine) -> String {
        let mut summary = format!("{} ", self.name_of(line.id));
        // Writing to a string cannot fail.
        let _ = line.flags.without(Flags::MYSELF).write_to(&mut summary);
        if let Some(master) = line.master {
            summary += &format!(" of {}", self.name_of(master));
        }

        // Ignore the link state of a failed node, which flaps as its peers try to reconnect.
        if !line.is_connected && !line.flags.any(Flags::FAIL) {
            summary += " disconnected";
        }

        for (first, last) in line.slots.runs() {
            summary += &format!(" {first}");
            if last != first {
                summary += &format!("-{last}");
            }
        }
        summary
    }

    fn name_of(&self, id: NodeId) -> &str {
        self.ids.get(&id.to_string()).map_or("<id>", String::as_str)
    }

    fn mask_log(&self, line: &str) -> String {
        // The message has no address if the connection was already reset, which depends on timing.
        if line.starts_with("Connection with replica ") {
            return "Connection with replica … lost.".to_owned();
        }
        mask_numbers(&self.replace_ids_with_names(line), 0)
    }

    /// Replaces node IDs with node names. This also handles IDs that redis-cli has abbreviated to
    /// eight digits.
    fn replace_ids_with_names(&self, line: &str) -> String {
        replace_ids(line, |digits| match self.ids.iter().find(|(id, _)| id.starts_with(digits)) {
            // The angle brackets stop the name from being masked as a number.
            Some((_, name)) => Some(format!("<{name}>")),
            None if digits.len() == ID_DIGITS => Some("<id>".to_owned()),
            None => None,
        })
    }
}

/// Replaces every number greater than or equal to `min` with `N`, except in node names and
/// addresses.
fn mask_numbers(line: &str, min: u64) -> String {
    let words: Vec<String> = line.split(' ').map(|word| mask_numbers_in_word(word, min)).collect();
    words.join(" ")
}

/// Returns true for words such as `127.0.0.1`, `127.0.0.1:7000` or `127.0.0.1:7000@17000,`.
fn is_address(word: &str) -> bool {
    let word = word.trim_matches(|c: char| !c.is_ascii_alphanumeric());
    let address = word.split('@').next().unwrap_or_default();
    address.parse::<SocketAddr>().is_ok() || address.parse::<IpAddr>().is_ok()
}

fn mask_numbers_in_word(word: &str, min: u64) -> String {
    if is_address(word) {
        return word.to_owned();
    }

    // Keep everything up to the end of a node name, such as `<7000>`.
    let name_end = word.rfind('>').map_or(0, |index| index + 1);
    let mut masked = word[..name_end].to_owned();
    let mut remaining = &word[name_end..];

    while let Some((before, digits, after)) = split_token(remaining, |c| c.is_ascii_digit()) {
        let is_small = digits.parse::<u64>().is_ok_and(|number| number < min);
        masked.push_str(before);
        masked.push_str(if is_small { digits } else { "N" });
        remaining = after;
    }
    masked + remaining
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_and_counters_are_masked() {
        let id = "9f876cbd724438705f7a5ee8bfda9c4d7999aaba";
        let ids = BTreeMap::from([(id.to_owned(), "7000".to_owned())]);
        let masker = LineMasker { ids: &ids };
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
            assert_eq!(masker.mask_log(&log), masked);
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
            ("(1.53s)".to_owned(), Some("(N.Ns)")),
            ("   2 additional replica(s)".to_owned(), Some("   2 additional replica(s)")),
            ("...".to_owned(), None),
        ] {
            assert_eq!(masker.mask_output(&output).as_deref(), masked);
        }
    }
}
