//! Summarises client traffic for timelines and explanations.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use crate::trace::clients::{ClientLoss, ClientRow, ClientTraffic};
use crate::trace::format::DisplayNames;
use crate::trace::{RecordingOptions, Trace};
use crate::traffic::command::{ReplyClass, SentCommand};
use crate::traffic::{TrafficAudit, WriteFindings};
use sim_core::{SharedSort, Span, Time};
use sim_engine::{NodeNo, World};
use sim_runner::report::count;
use sim_runner::{Options, Sink};
use sim_scenario::plan::Plan;

/// Events of one kind share a row unless they are this far apart.
const ROW_GAP: Span = Span::secs(2);
/// The maximum number of rows of one kind. The gap is widened to stay within it.
const ROWS_MAX: usize = 8;
/// A command counts as unanswered once its connection is closed or it has waited this long.
const REPLY_DEADLINE: Span = Span::secs(1);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum ClientRowKind {
    Connected,
    Disconnected,
    Redirected(&'static str),
    /// An error about the state of the cluster, with its code.
    Unavailable(&'static str),
    /// Any other error, with the name of the command.
    Error(&'static str),
    Unanswered,
    Lost,
}

/// The time and the node of an event of a real client.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Occurrence {
    at: Time,
    node: Option<NodeNo>,
}

type EventsByKind = BTreeMap<ClientRowKind, Vec<Occurrence>>;

/// Runs a plan and records its history, with an audit of its recorded clients if it has any.
pub fn audited_trace<'a>(
    plan: &'a Plan,
    options: &Options,
    recording: &RecordingOptions,
    sink: &mut dyn Sink,
) -> Trace<'a> {
    if plan.recording.is_empty() {
        return Trace::with_options(plan, options, recording, sink);
    }
    let audit = Rc::new(RefCell::new(TrafficAudit::default()));
    let observer = Box::new(Rc::clone(&audit));
    let (mut trace, world) = Trace::with_observer(plan, options, recording, observer, sink);

    let audit = audit.take();
    let findings = audit.writes(&world);
    let mut clients = audit.summarise(findings, &world, &DisplayNames::of(&plan.roster));

    // If the script has also lost a write to a key, its time of the loss takes precedence.
    for of_script in trace.clients.iter().flat_map(|script| &script.losses) {
        if let Some(loss) = clients.losses.iter_mut().find(|loss| loss.key == of_script.key) {
            loss.lost_at = of_script.lost_at;
        }
    }
    trace.clients = Some(clients);
    trace
}

fn format_count(number: usize, noun: &str) -> String {
    format!("{} {noun}{}", count(number), if number == 1 { "" } else { "s" })
}

impl TrafficAudit {
    fn summarise(
        &self,
        findings: WriteFindings,
        world: &World,
        names: &DisplayNames,
    ) -> ClientTraffic {
        let events = self.events(&findings, world.now());
        ClientTraffic {
            summary: self.summary_line(&findings, &events),
            rows: rows(events, names),
            losses: first_loss_per_key(&findings, world.now()),
            undecided_keys: findings.undecided_keys,
        }
    }

    /// Returns the totals of the real clients, or `None` if there were no such clients.
    fn summary_line(&self, findings: &WriteFindings, events: &EventsByKind) -> Option<String> {
        if self.connection_count() == 0 {
            return None;
        }

        let unanswered = events.get(&ClientRowKind::Unanswered).map_or(0, Vec::len);
        let lost = events.get(&ClientRowKind::Lost).map_or(0, Vec::len);
        let mut text = format!(
            "Real clients: {}, {}, {} unanswered; {} acknowledged, {} lost",
            format_count(self.connection_count(), "connection"),
            format_count(self.real_commands().count(), "command"),
            count(unanswered),
            format_count(findings.acknowledged as usize, "write"),
            count(lost),
        );

        let rare = [
            (findings.undecided, "of unknown fate"),
            (findings.duplicates, "applied twice"),
            (findings.possible_duplicates, "possibly applied twice"),
        ];
        for (number, label) in rare {
            if number > 0 {
                text += &format!(", {} {label}", count(number));
            }
        }
        Some(text + ".")
    }

    /// Returns the time and the node of each noteworthy event of a real client.
    fn events(&self, findings: &WriteFindings, now: Time) -> EventsByKind {
        let mut events = EventsByKind::new();
        let mut add =
            |kind, at, node| events.entry(kind).or_default().push(Occurrence { at, node });

        for connection in self.connections.iter().filter(|connection| connection.is_real) {
            add(ClientRowKind::Connected, connection.opened_at, connection.node);
            if let Some(at) = connection.dropped_at {
                add(ClientRowKind::Disconnected, at, connection.node);
            }
        }

        for command in self.real_commands() {
            if let Some((kind, at)) = self.command_failure(command, now) {
                add(kind, at, self.connection_of(command).node);
            }
        }

        for lost in findings.lost.iter().filter(|lost| lost.is_real) {
            let (at, node) = lost.acknowledged;
            add(ClientRowKind::Lost, at, Some(node));
        }
        events
    }

    /// Returns how and when a command failed, or `None` if it succeeded or is still in progress.
    fn command_failure(&self, command: &SentCommand, now: Time) -> Option<(ClientRowKind, Time)> {
        let Some((at, class)) = command.received_at else {
            let is_closed = self.connection_of(command).closed_at.is_some();
            let is_unanswered = is_closed || command.sent_at + REPLY_DEADLINE <= now;
            return is_unanswered.then_some((ClientRowKind::Unanswered, command.sent_at));
        };

        let kind = match class {
            ReplyClass::Success => return None,
            ReplyClass::Moved | ReplyClass::Ask => ClientRowKind::Redirected(class.code()?),
            ReplyClass::Unavailable(_) => ClientRowKind::Unavailable(class.code()?),
            ReplyClass::Error(_) => ClientRowKind::Error(command.name),
        };
        Some((kind, at))
    }
}

fn first_loss_per_key(findings: &WriteFindings, end: Time) -> Vec<ClientLoss> {
    let mut seen = BTreeSet::new();
    let mut losses = Vec::new();
    for lost in &findings.lost {
        let is_first = seen.insert(&lost.key);
        if is_first {
            losses.push(ClientLoss {
                key: lost.key.clone(),
                command: lost.command.to_uppercase(),
                acknowledged: lost.acknowledged,
                cause: lost.cause,
                lost_at: lost.lost_at.unwrap_or(end),
            });
        }
    }
    losses
}

/// Returns one row for each burst of events of one kind, in chronological order.
fn rows(events: EventsByKind, names: &DisplayNames) -> Vec<ClientRow> {
    let mut rows = Vec::new();
    for (kind, mut events) in events {
        events.sort_unstable();
        let mut gap = ROW_GAP;
        while bursts(&events, gap).count() > ROWS_MAX {
            gap = gap + gap;
        }
        rows.extend(bursts(&events, gap).filter_map(|burst| row(kind, burst, names)));
    }
    rows.shared_sort_by_key(|row| row.at);
    rows
}

/// Splits sorted events wherever they are at least `gap` apart.
fn bursts(events: &[Occurrence], gap: Span) -> impl Iterator<Item = &[Occurrence]> {
    events.chunk_by(move |earlier, later| later.at.since(earlier.at) < gap)
}

/// Describes a burst of events. Returns `None` if it is empty.
fn row(kind: ClientRowKind, events: &[Occurrence], names: &DisplayNames) -> Option<ClientRow> {
    let nodes: BTreeSet<NodeNo> = events.iter().filter_map(|event| event.node).collect();
    let nodes = if nodes.is_empty() {
        "an address without a node".to_owned()
    } else {
        names.list(&Vec::from_iter(nodes))
    };

    let (kind, text) = match kind {
        ClientRowKind::Connected => {
            let connections = format_count(events.len(), "connection");
            ("clients-connect", format!("clients open {connections} to {nodes}"))
        }
        ClientRowKind::Disconnected => {
            let connections = format_count(events.len(), "connection");
            ("clients-disconnected", format!("clients lose {connections} to {nodes}"))
        }
        ClientRowKind::Redirected(code) => {
            let redirections = format_count(events.len(), &format!("{code} redirection"));
            ("clients-redirected", format!("clients get {redirections} from {nodes}"))
        }
        ClientRowKind::Error(name) => {
            let name = if name.is_empty() { "unknown commands" } else { &name.to_uppercase() };
            let errors = format_count(events.len(), "error");
            ("clients-get-errors", format!("clients get {errors} for {name} from {nodes}"))
        }
        ClientRowKind::Unavailable(code) => {
            let errors = format_count(events.len(), &format!("{code} error"));
            ("clients-get-errors", format!("clients get {errors} from {nodes}"))
        }
        ClientRowKind::Unanswered => {
            let commands = format_count(events.len(), "command");
            ("clients-unanswered", format!("clients get no reply to {commands} sent to {nodes}"))
        }
        ClientRowKind::Lost => {
            let writes = format_count(events.len(), "write");
            ("clients-lose-writes", format!("clients will lose {writes} acknowledged by {nodes}"))
        }
    };
    Some(ClientRow { at: events.first()?.at, until: events.last()?.at, kind, text })
}
