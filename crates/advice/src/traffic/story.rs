//! Summarises client traffic for timelines and explanations.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use crate::traffic::command::ReplyClass;
use crate::traffic::{TrafficAudit, WriteFindings};
use sim_engine::network::NodeNo;
use sim_engine::world::World;
use sim_runner::runner::Options;
use sim_runner::runner::record::Sink;
use sim_runner::story::clients::{ClientLoss, ClientRow, ClientTraffic};
use sim_runner::story::narration::{Names, count};
use sim_runner::story::{RecordingOptions, Story};
use sim_scenario::plan::Plan;
use sim_store::time::{Span, Time};

/// Events of one kind share a row unless they are this far apart.
const ROW_GAP: Span = Span::secs(2);
/// The maximum number of rows of one kind. The gap is widened to stay within it.
const ROWS_MAX: usize = 8;
/// A command counts as unanswered once its connection is closed or it has waited this long.
const OVERDUE: Span = Span::secs(1);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum ClientRowKind {
    Connects,
    Disconnected,
    Redirected(&'static str),
    /// An error about the state of the cluster, with its code.
    Unavailable(&'static str),
    /// Any other error, with the name of the command.
    Error(&'static str),
    Unanswered,
    Lost,
}

/// Runs a plan and records its history. Clients are audited if the plan has recorded traffic, or if
/// `needs_losses` is true, which covers the writes of the script's commands.
pub fn audited_story<'a>(
    plan: &'a Plan,
    options: &Options,
    recording: &RecordingOptions,
    needs_losses: bool,
    sink: &mut dyn Sink,
) -> Story<'a> {
    if plan.recording.is_empty() && !needs_losses {
        return Story::with_options(plan, options, recording, sink);
    }
    let audit = Rc::new(RefCell::new(TrafficAudit::default()));
    let observer = Box::new(Rc::clone(&audit));
    let (mut story, world) = Story::with_observer(plan, options, recording, observer, sink);

    let audit = audit.take();
    let findings = audit.writes(&world);
    for lost in &findings.lost {
        let lost_at = lost.lost_at.unwrap_or(story.ended);
        story.client_loss_times.entry(lost.key.clone()).or_insert(lost_at);
    }
    story.clients = Some(audit.summarise(findings, &world, &Names::of(&plan.roster)));
    story
}

fn counted(number: usize, noun: &str) -> String {
    format!("{} {noun}{}", count(number), if number == 1 { "" } else { "s" })
}

impl TrafficAudit {
    fn summarise(&self, findings: WriteFindings, world: &World, names: &Names) -> ClientTraffic {
        let events = self.events(&findings, world.now());
        let total = |kind| events.get(&kind).map_or(0, Vec::len);
        let summary = (self.connection_count() > 0).then(|| {
            let mut text = format!(
                "Real clients: {}, {}, {} unanswered; {} acknowledged, {} lost",
                counted(self.connection_count(), "connection"),
                counted(self.real_commands().count(), "command"),
                count(total(ClientRowKind::Unanswered)),
                counted(findings.acknowledged as usize, "write"),
                count(total(ClientRowKind::Lost)),
            );
            let rare = [
                (findings.undecided, "of unknown fate"),
                (findings.twice, "applied twice"),
                (findings.maybe_twice, "possibly applied twice"),
            ];
            for (number, what) in rare.into_iter().filter(|(number, _)| *number > 0) {
                text += &format!(", {} {what}", count(number));
            }
            text + "."
        });
        let mut rows = Vec::new();
        for (kind, mut events) in events {
            events.sort_unstable();
            let series = |gap: Span| events.chunk_by(move |a, b| b.0.since(a.0) < gap);
            let mut gap = ROW_GAP;
            while series(gap).count() > ROWS_MAX {
                gap = gap + gap;
            }
            rows.extend(series(gap).filter_map(|events| row(kind, events, names)));
        }
        rows.sort_by_key(|row| row.at);
        let mut seen = BTreeSet::new();
        let losses = findings.lost.iter().filter(|lost| seen.insert(&lost.key));
        let losses = losses.map(|lost| ClientLoss {
            key: lost.key.clone(),
            command: lost.command.to_uppercase(),
            acknowledged: lost.acknowledged,
            cause: lost.cause,
        });
        let losses = losses.collect();
        ClientTraffic { rows, summary, losses, undecided: findings.undecided_keys }
    }

    /// Returns the time and the node of each noteworthy event of a real client.
    fn events(
        &self,
        findings: &WriteFindings,
        now: Time,
    ) -> BTreeMap<ClientRowKind, Vec<(Time, Option<NodeNo>)>> {
        let mut events: BTreeMap<_, Vec<_>> = BTreeMap::new();
        let mut add = |kind, at, node| events.entry(kind).or_default().push((at, node));
        for connection in self.connections.iter().filter(|connection| connection.is_real) {
            add(ClientRowKind::Connects, connection.opened, connection.node);
            if let Some(at) = connection.dropped {
                add(ClientRowKind::Disconnected, at, connection.node);
            }
        }
        for command in self.real_commands() {
            let connection = self.connection_of(command);
            let (kind, at) = match command.received {
                Some((_, ReplyClass::Success)) => continue,
                Some((at, class @ (ReplyClass::Moved | ReplyClass::Ask))) => {
                    (ClientRowKind::Redirected(class.code().unwrap_or_default()), at)
                }
                Some((at, class)) => match class.code() {
                    Some(code) => (ClientRowKind::Unavailable(code), at),
                    None => (ClientRowKind::Error(command.name), at),
                },
                None if connection.closed.is_some() || command.sent + OVERDUE <= now => {
                    (ClientRowKind::Unanswered, command.sent)
                }
                None => continue,
            };
            add(kind, at, connection.node);
        }
        for lost in findings.lost.iter().filter(|lost| lost.is_real) {
            add(ClientRowKind::Lost, lost.acknowledged.0, Some(lost.acknowledged.1));
        }
        events
    }
}

fn row(kind: ClientRowKind, events: &[(Time, Option<NodeNo>)], names: &Names) -> Option<ClientRow> {
    let nodes: BTreeSet<NodeNo> = events.iter().filter_map(|(_, node)| *node).collect();
    let nodes = match nodes.is_empty() {
        true => "an address without a node".to_owned(),
        false => names.list(&Vec::from_iter(nodes)),
    };
    let some = |noun: &str| counted(events.len(), noun);
    let (kind, text) = match kind {
        ClientRowKind::Connects => {
            ("clients-connect", format!("clients open {} to {nodes}", some("connection")))
        }
        ClientRowKind::Disconnected => {
            ("clients-disconnected", format!("clients lose {} to {nodes}", some("connection")))
        }
        ClientRowKind::Redirected(code) => {
            let what = some(&format!("{code} redirection"));
            ("clients-redirected", format!("clients get {what} from {nodes}"))
        }
        ClientRowKind::Error(name) => {
            let name = if name.is_empty() { "unknown commands" } else { &name.to_uppercase() };
            ("clients-get-errors", format!("clients get {} for {name} from {nodes}", some("error")))
        }
        ClientRowKind::Unavailable(code) => {
            let what = some(&format!("{code} error"));
            ("clients-get-errors", format!("clients get {what} from {nodes}"))
        }
        ClientRowKind::Unanswered => {
            let what = some("command");
            ("clients-unanswered", format!("clients get no reply to {what} sent to {nodes}"))
        }
        ClientRowKind::Lost => {
            let what = some("write");
            ("clients-lose-writes", format!("clients will lose {what} acknowledged by {nodes}"))
        }
    };
    Some(ClientRow { at: events.first()?.0, until: events.last()?.0, kind, text })
}
