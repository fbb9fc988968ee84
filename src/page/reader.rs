//! Converts the events of a run into the page's event format.

use crate::page::decisions::DecisionTracker;
use crate::page::delivery::DeliveryTracker;
use crate::page::event::{FailBasis, PageEvent, PageEventKind, PagePaths};
use crate::page::impairments;
use crate::page::initial_state::{first_shown_index, master};
use crate::page::keys;
use crate::page::losses;
use crate::page::node_facts::Identities;
use crate::page::redundant_reports::RedundantReports;
use crate::page::selection::ShownNodes;
use crate::page::slot_changes::SlotChange;
use crate::page::slot_moves::PageEvents;
use crate::page::unanswered_pings;
use sim_analysis::trace::formatter::{EventFormatter, has_never_connected};
use sim_analysis::trace::{EventKind, RowContent, Timeline, Trace, TraceEvent, describe_exit};
use sim_core::{GroupIx, NodeIx};
use sim_engine::{Fault, NodeNo, Site};
use sim_node::{
    Coverage, FailEvidence, MessageType, NodeRole, Notice, PfailReason, PromotionBasis,
};

/// Returns all events from time zero onwards that concern the displayed nodes, and the exact
/// times of the slot moves that were merged into later events.
pub(super) fn events(
    trace: &Trace<'_>,
    timeline: &Timeline,
    selected: &ShownNodes,
) -> (Vec<PageEvent>, Vec<SlotChange>) {
    let converter = PageEventConverter {
        trace,
        timeline,
        deliveries: DeliveryTracker::of(trace),
        decisions: DecisionTracker::default(),
        identities: Identities::of(trace),
    };
    let (mut events, merged_moves) = converter.convert_all(selected).finish();
    losses::add(trace, timeline.time_origin, &mut events);
    unanswered_pings::add(trace, timeline.time_origin, selected, &mut events);
    keys::add(trace, timeline.time_origin, selected, &mut events);
    (events, merged_moves)
}

struct PageEventConverter<'a> {
    trace: &'a Trace<'a>,
    timeline: &'a Timeline,
    deliveries: DeliveryTracker<'a>,
    decisions: DecisionTracker,
    identities: Identities,
}

impl PageEventConverter<'_> {
    /// Replays the run, and converts the events from time zero onwards that concern `selected`.
    fn convert_all(mut self, selected: &ShownNodes) -> PageEvents {
        let trace = self.trace;

        // Earlier events only update the tracked state.
        let first_shown = first_shown_index(trace, self.timeline.time_origin);
        for event in &trace.events[..first_shown] {
            // Discard the reports from before time zero.
            self.deliveries.undelivered_reports(event.at);
            self.apply(event);
        }

        let mut redundant_reports = RedundantReports::default();
        let mut output = PageEvents::new(trace.ended_at);
        for (index, event) in trace.events.iter().enumerate().skip(first_shown) {
            // An event is converted against the state before it, and only then applied.
            let mut converted = self.deliveries.undelivered_reports(event.at);
            converted.extend(self.event(index, event));
            converted.extend(impairments::convert(event));
            converted.retain(|page_event| page_event.what.is_visible(selected));
            self.apply(event);

            for page_event in converted {
                // A node's slot changes are not merged across its other events.
                let is_slot_change = matches!(page_event.what, PageEventKind::Slots { .. });
                if !is_slot_change && let Some(node) = event.kind.node() {
                    output.flush_node(node, event.at);
                }
                for kept in redundant_reports.filter(page_event) {
                    output.add(kept);
                }
            }

            // A view may be inconsistent between the notices of one instant.
            let ends_instant = trace.events.get(index + 1).is_none_or(|next| next.at > event.at);
            if ends_instant {
                for change in self.decisions.quorum_changes(trace, self.deliveries.view()) {
                    output.add(PageEvent::without_caption(event.at.0, change));
                }
            }
        }

        // The last reports precede no event.
        for report in self.deliveries.undelivered_reports(trace.ended_at) {
            if report.what.is_visible(selected) {
                output.add(report);
            }
        }
        output
    }

    fn apply(&mut self, event: &TraceEvent) {
        self.deliveries.apply(event);
        self.decisions.apply(self.trace, event);
    }

    fn event(&self, number: usize, event: &TraceEvent) -> Option<PageEvent> {
        let what = self.read(number, event)?;
        let sent = self.deliveries.sent_late(event, &what);
        Some(PageEvent {
            at: event.at.0,
            found: event.is_loaded_state,
            sent,
            identity: self.identities.of_subject(&event.kind),
            source: Some(number),
            what,
        })
    }

    /// Converts the event with this index in the run. Returns `None` if the page does not show it.
    fn read(&self, index: usize, event: &TraceEvent) -> Option<PageEventKind> {
        match event.kind {
            EventKind::Input(ref input) => {
                let text = &input.text;
                // Only the commands that have a row in the timeline are shown.
                self.line(index, |row| matches!(row, RowContent::Input(_)))?;
                Some(PageEventKind::Typed { text: text.clone() })
            }
            EventKind::Fault(ref fault) => self.fault(index, fault),
            EventKind::Started(node, _) => Some(PageEventKind::Up { node: node.0, how: "started" }),
            EventKind::Crashed(node) => Some(PageEventKind::Down { node: node.0, how: "crashed" }),
            EventKind::Exited(node, exit) => {
                Some(PageEventKind::Down { node: node.0, how: describe_exit(exit) })
            }
            EventKind::CommandRejected(..) => None,
            // A node has stale addresses for some peers. Reuse the timeline's description.
            EventKind::StaleAddresses { .. } => {
                Some(PageEventKind::Fault { text: self.line(index, |_| true)?.to_owned() })
            }
            EventKind::Notice(node, _) if event.kind.is_about_task() => {
                let mut rows = self.timeline.rows.iter();
                let row = rows.find(|row| row.described_events.contains(&index))?;
                Some(PageEventKind::Observed {
                    node: node.0,
                    kind: row.content.kind(),
                    text: row.text_without_hindsight(&self.timeline.names),
                    log: Vec::new(),
                })
            }
            EventKind::Notice(node, notice) => self.notice(event, node.0, notice),
            EventKind::Observed(node, ref observation) => Some(PageEventKind::Observed {
                node: node.0,
                kind: observation.kind(),
                text: observation.sentence(self.timeline.names.name(node)),
                log: observation.log().to_vec(),
            }),
        }
    }

    /// Returns the text of the first timeline row that covers this event and matches the predicate.
    fn line(&self, number: usize, predicate: impl Fn(&RowContent) -> bool) -> Option<&str> {
        let mut lines = self.timeline.rows.iter();
        let line = lines
            .find(|line| line.described_events.contains(&number) && predicate(&line.content))?;
        Some(&line.text)
    }

    fn fault(&self, number: usize, fault: &Fault) -> Option<PageEventKind> {
        Some(match fault {
            // Process starts and exits have their own events.
            Fault::Start(_) | Fault::Kill(_) | Fault::Crash(_) | Fault::Terminate(_) => {
                return None;
            }
            Fault::PowerOff(node) => PageEventKind::Down { node: node.0, how: "without power" },
            Fault::Pause(node) => PageEventKind::Down { node: node.0, how: "paused" },
            Fault::Resume(node) => PageEventKind::Up { node: node.0, how: "resumed" },
            Fault::Partition(groups) => {
                let group = |group: &Vec<NodeNo>| group.iter().map(|node| node.0).collect();
                PageEventKind::Partition { groups: groups.iter().map(group).collect() }
            }
            Fault::Cut(directions) => PageEventKind::Cut(paths(directions)),
            Fault::Mend(directions) => PageEventKind::Mend(paths(directions)),
            Fault::Heal => PageEventKind::Heal,
            _ => PageEventKind::Fault { text: self.line(number, |_| true)?.to_owned() },
        })
    }

    fn fail_basis(&self, event: &TraceEvent, about: NodeIx, evidence: FailEvidence) -> FailBasis {
        let is_real = self.trace.is_real();
        match evidence {
            FailEvidence::Message(_) => FailBasis::Message,
            _ if self.decisions.has_lost_address(event, about) => FailBasis::OtherId,
            // A real server logs that it has a quorum, but not the reporters.
            FailEvidence::Majority { reporters, needed }
                if is_real || self.trace.node_list(reporters).len() >= needed as usize =>
            {
                FailBasis::Quorum
            }
            FailEvidence::Inherited if !is_real => FailBasis::Inherited,
            _ => FailBasis::Unknown,
        }
    }

    fn notice(&self, event: &TraceEvent, node: u32, notice: Notice) -> Option<PageEventKind> {
        self.detection_notice(event, node, notice)
            .or_else(|| self.election_notice(event, node, notice))
            .or_else(|| self.topology_notice(node, notice))
    }

    fn index_of(&self, id: NodeIx) -> Option<u32> {
        self.trace.node(id).map(|node| node.0)
    }

    fn indices_of(&self, group: GroupIx) -> Vec<u32> {
        self.trace.node_list(group).iter().filter_map(|&id| self.index_of(id)).collect()
    }

    /// Converts a notice about failure detection or the cluster state.
    fn detection_notice(
        &self,
        event: &TraceEvent,
        node: u32,
        notice: Notice,
    ) -> Option<PageEventKind> {
        Some(match notice {
            Notice::Pfail { peer: suspect, reason } => {
                let silent_since = match reason {
                    PfailReason::PingTimeout { elapsed, .. } => {
                        let waited_us = u64::try_from(elapsed.0).unwrap_or(0) * 1_000;
                        Some(event.at.0.saturating_sub(waited_us))
                    }
                    PfailReason::Inherited => None,
                };
                let blocked_direction = self.deliveries.blocked_direction(event, suspect);
                PageEventKind::Suspect {
                    node,
                    about: self.index_of(suspect)?,
                    silent: silent_since,
                    broken: blocked_direction,
                }
            }
            Notice::PfailCleared(suspect) => {
                PageEventKind::Relieved { node, about: self.index_of(suspect)? }
            }
            Notice::Fail { peer: suspect, evidence } => {
                let basis = self.fail_basis(event, suspect, evidence);
                let (sender, reporters, needed) = match evidence {
                    FailEvidence::Majority { reporters, needed } => {
                        (None, self.indices_of(reporters), needed)
                    }
                    FailEvidence::Message(sender) => (self.index_of(sender), Vec::new(), 0),
                    FailEvidence::Inherited => (None, Vec::new(), 0),
                };
                // A node that reached the quorum itself broadcasts FAIL, which some peers may miss.
                let missed = match sender {
                    None if needed > 0 => self.deliveries.missed_by(event, MessageType::Fail),
                    _ => Vec::new(),
                };
                PageEventKind::Fail {
                    node,
                    about: self.index_of(suspect)?,
                    basis,
                    by: sender,
                    reporters,
                    needed,
                    missed,
                }
            }
            Notice::FailCleared(suspect) => {
                PageEventKind::Cleared { node, about: self.index_of(suspect)? }
            }
            Notice::ReportAdded { suspect, reporter } => PageEventKind::Reported {
                node,
                about: self.index_of(suspect)?,
                by: self.index_of(reporter)?,
            },
            Notice::ReportRemoved { suspect, reporter } => PageEventKind::ReportOver {
                node,
                about: self.index_of(suspect)?,
                by: self.index_of(reporter)?,
            },
            Notice::State { ok, reason } => {
                let reaches = match reason {
                    Coverage::Minority { reachable, masters } => Some((reachable, masters)),
                    _ => None,
                };
                let cause = match reason {
                    Coverage::Minority { .. } => Some("minority"),
                    Coverage::Unassigned(_) => Some("unassigned"),
                    Coverage::OwnerFailed(_) => Some("owner-failed"),
                    Coverage::Served { .. } => None,
                };
                PageEventKind::State { node, ok, reaches, cause }
            }
            _ => return None,
        })
    }

    /// Converts a notice from a candidate or a voter.
    fn election_notice(
        &self,
        event: &TraceEvent,
        node: u32,
        notice: Notice,
    ) -> Option<PageEventKind> {
        Some(match notice {
            Notice::ElectionScheduled { delay, rank, .. } => {
                let manual = self.decisions.is_manual(self.trace, NodeNo(node));
                PageEventKind::Candidate { node, delay: delay.0, rank, manual }
            }
            Notice::DataTooOld { age, max_age } => {
                // Match the timeline, which measures the age from the replica's last contact with
                // its master.
                let node_timeout = self.deliveries.view().node(NodeNo(node)).node_timeout();
                let age = (!has_never_connected(age)).then_some((age + node_timeout).0);
                PageEventKind::TooOld { node, age, allowed: (max_age + node_timeout).0 }
            }
            Notice::Election { epoch, .. } => {
                let missed = self.deliveries.missed_by(event, MessageType::AuthRequest);
                let view = self.deliveries.view().node(NodeNo(node));
                let voters = view.voters().into_iter().filter_map(|id| self.index_of(id)).collect();
                let timeout = view.timing().election_timeout().0;
                PageEventKind::Election { node, epoch: epoch.0, voters, timeout, missed }
            }
            Notice::ElectionExpired { votes, needed, .. } => {
                PageEventKind::Expired { node, votes, needed }
            }
            Notice::Vote { to, epoch } => {
                let to = self.index_of(to)?;
                let mut missed = self.deliveries.missed_by(event, MessageType::AuthAck);
                // A vote is only sent to the candidate.
                missed.retain(|&peer| peer == to);
                PageEventKind::Vote { node, to, epoch: epoch.0, missed }
            }
            Notice::VoteRefused { to, epoch, reason } => PageEventKind::Denied {
                node,
                to: self.index_of(to)?,
                epoch: epoch.0,
                why: EventFormatter::new(&self.timeline.names, self.trace)
                    .describe_vote_denial(reason, None, 1),
            },
            Notice::VoteReceived { from, votes, needed, .. } => {
                PageEventKind::Voted { node, by: self.index_of(from)?, votes, needed }
            }
            Notice::Promoted { old_master, epoch, basis } => {
                let voters: Vec<u32> = match basis {
                    PromotionBasis::Votes { from, .. } => self.indices_of(from),
                    PromotionBasis::Takeover => Vec::new(),
                };
                // The log of a real server may show neither votes nor a takeover.
                let unexplained =
                    self.trace.is_real() && voters.is_empty() && basis != PromotionBasis::Takeover;
                let over = self.index_of(old_master)?;
                PageEventKind::Promoted { node, over, epoch: epoch.0, voters, unexplained }
            }
            _ => return None,
        })
    }

    /// Converts a notice about membership, roles, config epochs or slots.
    fn topology_notice(&self, node: u32, notice: Notice) -> Option<PageEventKind> {
        Some(match notice {
            Notice::WritesPaused(to) => PageEventKind::Yields { node, to: self.index_of(to)? },
            Notice::ReplicaMigrated { from, to } => {
                PageEventKind::Migrated { node, from: self.index_of(from)?, to: self.index_of(to)? }
            }
            Notice::SlotMigration { from, to, slots, is_start } => PageEventKind::MovesAtOnce {
                node,
                from: self.index_of(from)?,
                to: self.index_of(to)?,
                slots,
                begins: is_start,
            },
            Notice::NodeAdded(about) => PageEventKind::Known { node, about: self.index_of(about)? },
            Notice::Forgotten(about) => {
                PageEventKind::Forgotten { node, about: self.index_of(about)? }
            }
            Notice::Role { node: of, role } => {
                let about = self.index_of(of)?;
                // The cause is only known for a change of the node's own role.
                let cause =
                    if about == node { self.decisions.switch_cause(NodeNo(node)) } else { None };
                let master = master(self.trace, role);
                let lacks_master = master.is_none() && matches!(role, NodeRole::Replica(_));
                PageEventKind::Role { node, about, master, lacks_master, cause }
            }
            Notice::ConfigEpoch { node: of, epoch } => {
                PageEventKind::Epoch { node, about: self.index_of(of)?, epoch: epoch.0 }
            }
            Notice::Slots { first, last, from, to } => {
                let from = from.and_then(|id| self.index_of(id));
                let to = to.and_then(|id| self.index_of(id));
                PageEventKind::Slots { node, runs: vec![(first.number(), last.number())], from, to }
            }
            _ => return None,
        })
    }
}

fn paths(directions: &[(Site, Site)]) -> PagePaths {
    let mut paths = PagePaths::default();
    for direction in directions {
        match *direction {
            (Site::Node(from), Site::Node(to)) => paths.ways.push((from.0, to.0)),
            (Site::Clients, Site::Node(to)) => paths.from_clients.push(to.0),
            (Site::Node(from), Site::Clients) => paths.to_clients.push(from.0),
            // Clients beside a node have no paths of their own.
            _ => {}
        }
    }
    paths
}
