//! Explains cluster-wide events, such as a node being marked as FAIL or a failover.

use crate::story::narration;
use crate::story::why::absence::absences;
use crate::story::why::{Answer, Explainer, NoAnswer};
use crate::story::{Act, StoryEvent};
use sim_engine::network::NodeNo;
use sim_node::effect::Notice;
use sim_node::effect::notice::FailEvidence;
use sim_scenario::durations::offset;
use sim_store::id::NodeIx;
use sim_store::slot::SlotSet;
use sim_store::time::Time;

/// A cluster-wide event that a question can refer to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Incident {
    /// A quorum of masters marks the node as FAIL.
    Failure(NodeNo),
    /// A failover. The node, if given, is either the promoted replica or the replaced master.
    Failover(Option<NodeNo>),
    /// The node loses slots to another owner.
    SlotsLost(NodeNo),
    /// An atomic slot migration fails. The node, if given, is its source or target.
    FailedMigration(Option<NodeNo>),
}

impl Explainer<'_> {
    /// Explains why an incident occurred, or why it did not.
    pub(super) fn happened(
        &self,
        incident: Incident,
        at: Option<Time>,
    ) -> Result<Answer, NoAnswer> {
        let Some(event) = self.find_incident(incident, at) else {
            return self.missing(incident, at);
        };
        let Act::Notice(node, notice) = self.story.turns[event].act else {
            return self.missing(incident, at);
        };
        let name = |node| self.names.of_node(node);
        let claim = match notice {
            Notice::Promoted { over, .. } => {
                let over = self.story.node(over).map_or("its master", name);
                format!("{} takes over from {over}", name(node))
            }
            Notice::Fail { about, .. } => {
                let about = self.story.node(about).map_or("a node", name);
                format!("{about} is marked as FAIL")
            }
            Notice::Slots { from: Some(from), to, .. } => {
                let slots = narration::the_slots(&self.moved(event, from, to));
                let to = to.and_then(|to| self.story.node(to)).map_or("no node", name);
                let from = self.story.node(from).map_or("a node", name);
                format!("{to} gets {slots} from {from}")
            }
            Notice::SlotMigration { from, to, slots, .. } => {
                let [from, to] = [from, to].map(|end| self.story.node(end).map_or("a node", name));
                format!("{to} fails to import {} slots from {from}", narration::count(slots))
            }
            _ => return self.missing(incident, at),
        };
        let mut answer = self.answer(claim, &[event]);
        answer.from = Some(self.story.turns[event].at);
        answer.is_moment = true;
        Ok(answer)
    }

    /// Returns the first event that matches the incident. If `until` is given, returns the last
    /// match up to that time instead.
    fn find_incident(&self, incident: Incident, until: Option<Time>) -> Option<usize> {
        let story = self.story;
        let is_match = |event: &StoryEvent| match (incident, &event.act) {
            (
                Incident::Failure(node),
                Act::Notice(_, Notice::Fail { about, by: FailEvidence::Majority { .. } }),
            ) => story.node(*about) == Some(node),
            (Incident::Failover(None), Act::Notice(_, Notice::Promoted { .. })) => true,
            (
                Incident::Failover(Some(node)),
                Act::Notice(successor, Notice::Promoted { over, .. }),
            ) => *successor == node || story.node(*over) == Some(node),
            (
                Incident::SlotsLost(node),
                Act::Notice(
                    _,
                    Notice::Slots { from: Some(from), .. } | Notice::Promoted { over: from, .. },
                ),
            ) => story.node(*from) == Some(node),
            (
                Incident::FailedMigration(node),
                Act::Notice(_, Notice::SlotMigration { from, to, begins: false, .. }),
            ) => node.is_none_or(|_| [*from, *to].map(|end| story.node(end)).contains(&node)),
            _ => false,
        };
        let mut all = (self.hindsight.first..story.turns.len())
            .filter(|&at| !story.turns[at].is_found && is_match(&story.turns[at]));
        match until {
            Some(until) => all.take_while(|&at| story.turns[at].at <= until).last(),
            None => all.next(),
        }
    }

    /// Returns the slots that moved from `source` to `target`, starting at event `since`.
    fn moved(&self, since: usize, source: NodeIx, target: Option<NodeIx>) -> SlotSet {
        let mut slots = SlotSet::default();
        for event in &self.story.turns[since..] {
            if let Act::Notice(_, Notice::Slots { first, last, from, to }) = event.act
                && (from, to) == (Some(source), target)
            {
                slots.insert_run(first, last);
            }
        }
        slots
    }

    /// Explains why an incident did not happen.
    pub(super) fn missing(&self, incident: Incident, at: Option<Time>) -> Result<Answer, NoAnswer> {
        let until = at.unwrap_or(self.story.ended);
        let end = self.events_until(until);
        if let Some(event) = self.find_incident(incident, at)
            && let Ok(Answer { claim, from, .. }) = self.happened(incident, at)
        {
            if let Some(answer) = self.delayed(event) {
                return Ok(answer);
            }
            let message = format!("{claim} at +{}s", offset(from.unwrap_or(self.zero), self.zero));
            let suggestion = match incident {
                Incident::Failure(node) => format!("why did {} fail?", self.names.of_node(node)),
                Incident::Failover(None) => "why was there a failover?".to_owned(),
                Incident::Failover(Some(node)) => {
                    let name = self.names.of_node(node);
                    match self.story.turns[event].act.node() == Some(node) {
                        true => format!("why did {name} take over?"),
                        false => format!("why was {name} replaced?"),
                    }
                }
                Incident::SlotsLost(node) => {
                    format!("why did {} lose its slots?", self.names.of_node(node))
                }
                Incident::FailedMigration(_) => "why did the migration fail?".to_owned(),
            };
            return Err(NoAnswer { message, hint: format!("ask \"{suggestion}\"") });
        }
        let name = |node| self.names.of_node(node);
        let (claim, obstacle) = match incident {
            Incident::Failure(node) => {
                let claim = format!("{} is not marked as FAIL", name(node));
                (claim, self.no_failure(node, end))
            }
            Incident::Failover(node) => {
                let Some(master) = self.unreplaced_master(node, end) else {
                    let message = "no master was down or partitioned in this run".to_owned();
                    let hint = "run `sim timeline` to see what happened".to_owned();
                    return Err(NoAnswer { message, hint });
                };
                self.why_not_replaced(master, end)
            }
            Incident::SlotsLost(node) => {
                let message = format!("{} did not lose any slots in this run", name(node));
                let hint = "run `sim timeline` to see what happened".to_owned();
                return Err(NoAnswer { message, hint });
            }
            Incident::FailedMigration(_) => {
                let message = "no atomic slot migration failed in this run".to_owned();
                let hint = "run `sim timeline` to see what happened".to_owned();
                return Err(NoAnswer { message, hint });
            }
        };
        Ok(self.blocked(claim, obstacle))
    }

    /// Explains what delayed a replica's promotion, if anything.
    fn delayed(&self, promoted: usize) -> Option<Answer> {
        let StoryEvent { at, act: Act::Notice(successor, Notice::Promoted { .. }), .. } =
            self.story.turns[promoted]
        else {
            return None;
        };
        let blocker = self.earlier_obstacle(successor, promoted)?;
        let claim = format!("{} does not take over", self.names.of_node(successor));
        let mut answer = self.blocked(claim, blocker);
        answer.to = Some(at);
        Some(answer)
    }

    /// Selects the master that a "why no failover" question refers to.
    ///
    /// If `node` is a replica, its master is selected; otherwise, the node itself. If `node` is
    /// `None`, the master with the longest downtime is selected, or else one whose manual failover
    /// timed out.
    fn unreplaced_master(&self, node: Option<NodeNo>, end: usize) -> Option<NodeNo> {
        if let Some(node) = node {
            return Some(self.master_of(node, end).unwrap_or(node));
        }
        let view = self.view_before(self.hindsight.first.min(end));
        let masters = view
            .nodes()
            .filter(|(_, node_view)| node_view.name().is_some_and(|it| node_view.owns_slots(it)));
        let time = |master: NodeNo| {
            let all = absences(self.story, master, self.hindsight.first.min(end)..end);
            let lengths = all.iter().map(|absence| absence.length(self.story.ended));
            lengths.max()
        };
        let away = masters.filter_map(|(master, _)| Some((time(master)?, master)));
        let longest = away.max_by_key(|&(time, master)| (time, std::cmp::Reverse(master)));
        let expired = |event: &StoryEvent| match event.act {
            Act::Notice(node, Notice::ManualFailoverExpired(_)) => self.master_of(node, end),
            _ => None,
        };
        longest.map(|(_, it)| it).or_else(|| self.story.turns[..end].iter().find_map(expired))
    }
}
