//! Converts the events of a run into the page's event format.

use crate::page::decisions::Decisions;
use crate::page::delivery::DeliveryTracker;
use crate::page::event::{FailBasis, PageEvent, PageEventKind, PagePaths};
use crate::page::initial_state::{begin, master};
use crate::page::keys;
use crate::page::losses;
use crate::page::redundant_reports::RedundantReports;
use crate::page::selection::ShownNodes;
use crate::page::slot_moves::PageEvents;
use crate::page::unanswered_pings;
use sim_engine::network::{NodeNo, Site};
use sim_engine::world::Fault;
use sim_node::effect::Notice;
use sim_node::effect::notice::{Coverage, Denial, FailEvidence, PromotionBasis, Suspicion};
use sim_node::wire::packet::MessageType;
use sim_runner::story::playback::how_ended;
use sim_runner::story::timeline::{RowContent, was_never_linked};
use sim_runner::story::{Act, Story, StoryEvent, Timeline};
use sim_store::id::{GroupIx, NodeIx};

/// Returns all events from time zero onwards that concern the displayed nodes.
pub(super) fn events(
    story: &Story<'_>,
    timeline: &Timeline,
    selected: &ShownNodes,
) -> Vec<PageEvent> {
    let mut reader = StoryReader {
        story,
        timeline,
        deliveries: DeliveryTracker::of(story),
        decisions: Decisions::default(),
    };
    let (mut surplus, mut moves) = (RedundantReports::default(), PageEvents::default());
    let begin = begin(story, timeline.zero);
    for (number, turn) in story.turns.iter().enumerate() {
        let mut events = reader.deliveries.undelivered_reports(turn.at);
        if number >= begin {
            events.extend(reader.event(number, turn));
        } else {
            events.clear();
        }
        reader.deliveries.apply(turn);
        reader.decisions.apply(story, turn);
        for event in events.into_iter().filter(|event| event.what.is_visible(selected)) {
            if let (Some(node), false) =
                (turn.act.node(), matches!(event.what, PageEventKind::Slots { .. }))
            {
                moves.flush_node(node);
            }
            surplus.filter(event).into_iter().for_each(|event| moves.add(event));
        }

        // A view may be inconsistent between the notices of one instant.
        if number >= begin && story.turns.get(number + 1).is_none_or(|next| next.at > turn.at) {
            for what in reader.decisions.quorum_changes(story, reader.deliveries.view()) {
                moves.add(PageEvent { at: turn.at.0, found: true, sent: None, what });
            }
        }
    }
    let mut events = moves.events();
    losses::add(story, timeline.zero, &mut events);
    unanswered_pings::add(story, timeline.zero, selected, &mut events);
    keys::add(story, timeline.zero, selected, &mut events);
    events
}

struct StoryReader<'a> {
    story: &'a Story<'a>,
    timeline: &'a Timeline,
    deliveries: DeliveryTracker<'a>,
    decisions: Decisions,
}

impl StoryReader<'_> {
    fn event(&self, number: usize, turn: &StoryEvent) -> Option<PageEvent> {
        let what = self.read(number, turn)?;
        let sent = self.deliveries.sent_late(turn, &what);
        Some(PageEvent { at: turn.at.0, found: turn.is_found, sent, what })
    }

    fn read(&self, number: usize, turn: &StoryEvent) -> Option<PageEventKind> {
        match turn.act {
            Act::Typed(ref text) => {
                let changes = |plot: &RowContent| matches!(plot, RowContent::Typed(_));
                self.line(number, changes).map(|_| PageEventKind::Typed { text: text.clone() })
            }
            Act::Fault(ref fault) => self.fault(number, fault),
            Act::Started(node, _) => Some(PageEventKind::Up { node: node.0, how: "started" }),
            Act::Crashed(node) => Some(PageEventKind::Down { node: node.0, how: "crashed" }),
            Act::Ended(node, exit) => {
                Some(PageEventKind::Down { node: node.0, how: how_ended(exit) })
            }
            Act::Refused(..) => None,
            Act::Astray { .. } => {
                Some(PageEventKind::Fault { text: self.line(number, |_| true)?.to_owned() })
            }
            Act::Notice(node, notice) => self.notice(turn, node.0, notice),
            Act::Observed(node, ref observation) => Some(PageEventKind::Observed {
                node: node.0,
                kind: observation.kind(),
                text: observation.sentence(self.timeline.names.of_node(node)),
                log: observation.log().to_vec(),
            }),
        }
    }

    /// Returns the text of the first timeline row that covers this event and matches the predicate.
    fn line(&self, turn: usize, predicate: impl Fn(&RowContent) -> bool) -> Option<&str> {
        let mut lines = self.timeline.lines.iter();
        let line = lines.find(|line| line.told.contains(&turn) && predicate(&line.plot))?;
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
            Fault::Cut(ways) => PageEventKind::Cut(paths(ways)),
            Fault::Mend(ways) => PageEventKind::Mend(paths(ways)),
            Fault::Heal => PageEventKind::Heal,
            _ => PageEventKind::Fault { text: self.line(number, |_| true)?.to_owned() },
        })
    }

    fn fail_basis(&self, turn: &StoryEvent, about: NodeIx, evidence: FailEvidence) -> FailBasis {
        let is_real = self.story.is_real();
        match evidence {
            FailEvidence::Message(_) => FailBasis::Message,
            _ if self.decisions.has_lost_address(turn, about) => FailBasis::OtherId,
            // A real server logs that it has a quorum, but not the reporters.
            FailEvidence::Majority { reporters, needed }
                if is_real || self.story.named(reporters).len() >= needed as usize =>
            {
                FailBasis::Quorum
            }
            FailEvidence::Inherited if !is_real => FailBasis::Inherited,
            _ => FailBasis::Unknown,
        }
    }

    fn notice(&self, turn: &StoryEvent, node: u32, notice: Notice) -> Option<PageEventKind> {
        let index_of = |name: NodeIx| self.story.node(name).map(|node| node.0);
        let all =
            |group: GroupIx| self.story.named(group).iter().copied().filter_map(index_of).collect();
        let is_real = self.story.is_real();
        Some(match notice {
            Notice::Pfail { about, why } => {
                let silent = match why {
                    Suspicion::Silent { unanswered, .. } => {
                        let waited = u64::try_from(unanswered.0).unwrap_or(0) * 1_000;
                        Some(turn.at.0.saturating_sub(waited))
                    }
                    Suspicion::Inherited => None,
                };
                let broken = self.deliveries.blocked_direction(turn, about);
                PageEventKind::Suspect { node, about: index_of(about)?, silent, broken }
            }
            Notice::PfailCleared(about) => {
                PageEventKind::Relieved { node, about: index_of(about)? }
            }
            Notice::Fail { about, by } => {
                let basis = self.fail_basis(turn, about, by);
                let (by, reporters, needed) = match by {
                    FailEvidence::Majority { reporters, needed } => (None, all(reporters), needed),
                    FailEvidence::Message(by) => (index_of(by), Vec::new(), 0),
                    FailEvidence::Inherited => (None, Vec::new(), 0),
                };
                let missed = match by {
                    None if needed > 0 => self.deliveries.missed(turn, MessageType::Fail),
                    _ => Vec::new(),
                };
                PageEventKind::Fail {
                    node,
                    about: index_of(about)?,
                    basis,
                    by,
                    reporters,
                    needed,
                    missed,
                }
            }
            Notice::FailCleared(about) => PageEventKind::Cleared { node, about: index_of(about)? },
            Notice::Reported { about, by } => {
                PageEventKind::Reported { node, about: index_of(about)?, by: index_of(by)? }
            }
            Notice::ReportOver { about, by } => {
                PageEventKind::ReportOver { node, about: index_of(about)?, by: index_of(by)? }
            }
            Notice::State { ok, why } => {
                let reaches = match why {
                    Coverage::Minority { reachable, masters } => Some((reachable, masters)),
                    _ => None,
                };
                let cause = match why {
                    Coverage::Minority { .. } => Some("minority"),
                    Coverage::Unassigned(_) => Some("unassigned"),
                    Coverage::OwnerFailed(_) => Some("owner-failed"),
                    Coverage::Served { .. } => None,
                };
                PageEventKind::State { node, ok, reaches, cause }
            }
            Notice::Candidate { delay, rank, .. } => {
                let manual = self.decisions.is_manual(self.story, NodeNo(node));
                PageEventKind::Candidate { node, delay: delay.0, rank, manual }
            }
            Notice::DataTooOld { age, allowed } => {
                // Match the timeline, which measures the age from the replica's last contact with
                // its master.
                let node_timeout = self.deliveries.view().node(NodeNo(node)).node_timeout();
                let age = (!was_never_linked(age)).then_some((age + node_timeout).0);
                PageEventKind::TooOld { node, age, allowed: (allowed + node_timeout).0 }
            }
            Notice::Election { epoch, .. } => {
                let missed = self.deliveries.missed(turn, MessageType::AuthRequest);
                let view = self.deliveries.view().node(NodeNo(node));
                let voters = view.voters().into_iter().filter_map(index_of).collect();
                let timeout = view.timing().election_timeout().0;
                PageEventKind::Election { node, epoch: epoch.0, voters, timeout, missed }
            }
            Notice::ElectionExpired { votes, needed, .. } => {
                PageEventKind::Expired { node, votes, needed }
            }
            Notice::Vote { to, epoch } => {
                let to = index_of(to)?;
                let mut missed = self.deliveries.missed(turn, MessageType::AuthAck);
                missed.retain(|&node| node == to);
                PageEventKind::Vote { node, to, epoch: epoch.0, missed }
            }
            Notice::VoteRefused { to, epoch, why } => {
                PageEventKind::Denied { node, to: index_of(to)?, epoch: epoch.0, why: denial(why) }
            }
            Notice::VoteReceived { from, votes, needed, .. } => {
                PageEventKind::Voted { node, by: index_of(from)?, votes, needed }
            }
            Notice::Promoted { over, epoch, by } => {
                let voters: Vec<u32> = match by {
                    PromotionBasis::Votes { from, .. } => all(from),
                    PromotionBasis::Nobody => Vec::new(),
                };
                let unexplained = is_real && voters.is_empty() && by != PromotionBasis::Nobody;
                let (over, epoch) = (index_of(over)?, epoch.0);
                PageEventKind::Promoted { node, over, epoch, voters, unexplained }
            }
            Notice::Yields(to) => PageEventKind::Yields { node, to: index_of(to)? },
            Notice::Migrated { from, to } => {
                PageEventKind::Migrated { node, from: index_of(from)?, to: index_of(to)? }
            }
            Notice::SlotMigration { from, to, slots, begins } => PageEventKind::MovesAtOnce {
                node,
                from: index_of(from)?,
                to: index_of(to)?,
                slots,
                begins,
            },
            Notice::Known(about) => PageEventKind::Known { node, about: index_of(about)? },
            Notice::Forgotten(about) => PageEventKind::Forgotten { node, about: index_of(about)? },
            Notice::Role { of, role } => {
                let about = index_of(of)?;
                let cause =
                    if about == node { self.decisions.switch_cause(NodeNo(node)) } else { None };
                PageEventKind::Role { node, about, master: master(self.story, role), cause }
            }
            Notice::ConfigEpoch { of, epoch } => {
                PageEventKind::Epoch { node, about: index_of(of)?, epoch: epoch.0 }
            }
            Notice::Slots { first, last, from, to } => {
                let (from, to) = (from.and_then(index_of), to.and_then(index_of));
                PageEventKind::Slots { node, runs: vec![(first.number(), last.number())], from, to }
            }
            _ => return None,
        })
    }
}

fn paths(ways: &[(Site, Site)]) -> PagePaths {
    let mut paths = PagePaths::default();
    for way in ways {
        match *way {
            (Site::Node(from), Site::Node(to)) => paths.ways.push((from.0, to.0)),
            (Site::Clients, Site::Node(to)) => paths.from_clients.push(to.0),
            (Site::Node(from), Site::Clients) => paths.to_clients.push(from.0),
            // Clients beside a node have no paths of their own.
            _ => {}
        }
    }
    paths
}

/// Describes why a master denied its vote, as a clause to append to "7001 refuses to vote for
/// 7003".
fn denial(why: Denial) -> &'static str {
    match why {
        Denial::OldRequest(_) => "the request is for an old epoch",
        Denial::AlreadyVoted => "it has already voted in this epoch",
        Denial::IsMaster => "the candidate is a master",
        Denial::MasterUnknown => "the candidate's master is unknown",
        Denial::MasterUp => "it has not marked the candidate's master as FAIL",
        Denial::JustStarted => "it has only just started",
        Denial::TooSoon(_) => "it recently voted for a replica of the same master",
        Denial::OldSlot(..) => "another node owns the slots with a newer config epoch",
    }
}
