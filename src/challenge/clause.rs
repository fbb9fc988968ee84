//! The clauses of a challenge's task that no `expect` step can test.

use std::collections::BTreeSet;

use serde::Deserialize;

use sim_analysis::lesson::check_kill_count;
use sim_analysis::trace::format::DisplayNames;
use sim_analysis::trace::{EventKind, Playback, Trace};
use sim_core::{Slot, Span, Time};
use sim_engine::NodeNo;
use sim_node::{NodeRole, Notice, PromotionBasis};

/// The time for which a dead master must stay without a successor. In the challenge, its replica's
/// data is too old for an election by then.
const NO_FAILOVER_PERIOD: Span = Span::secs(60);
/// The time for which both sides of a partition must serve a slot.
const SPLIT_BRAIN_PERIOD: Span = Span::secs(10);

/// An entry of `requires` in a challenge file.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum GoalClause {
    /// The player kills exactly this many nodes.
    Kills(u16),
    /// A replica that the player never kills discards the last copy of its shard's keys.
    UntouchedReplicaWiped,
    /// At the end, the redirections for some slot form a cycle.
    RedirectLoop,
    /// A master is marked as FAIL while its links to all masters with slots are intact.
    ReachableMasterFailed,
    /// A killed master is never replaced.
    NoFailover,
    /// A replica is promoted with less than a quorum of votes since its previous promotion.
    PromotionWithoutVotes,
    /// This master is replaced, is never promoted, and serves its slots again at the end.
    Comeback(String),
    /// At the end, a dead master has a running replica.
    DeadMasterWithReplica,
    /// Masters on two sides of a partition serve the same slot.
    SplitBrain,
}

/// The moment from which a clause is met.
pub(super) struct ClauseMet {
    pub(super) at: Time,
    /// A line for the list of key events, unless the run's captions already have one.
    pub(super) caption: Option<String>,
}

impl ClauseMet {
    fn new(at: Time, caption: String) -> ClauseMet {
        ClauseMet { at, caption: Some(caption) }
    }
}

/// An error is a sentence for the player, without a final full stop.
type ClauseResult = Result<ClauseMet, String>;

/// The part of a run that follows the setup.
pub(super) struct PlayedRun<'a> {
    pub(super) trace: &'a Trace<'a>,
    pub(super) names: &'a DisplayNames,
    pub(super) starts_at: Time,
}

impl<'a> PlayedRun<'a> {
    pub(super) fn check(&self, clause: &GoalClause) -> ClauseResult {
        match clause {
            GoalClause::Kills(wanted) => {
                let killed = self.kills().map(|(_, node)| node).collect();
                check_kill_count(&killed, *wanted, self.names)?;
                Ok(ClauseMet { at: self.starts_at, caption: None })
            }
            GoalClause::UntouchedReplicaWiped => self.untouched_replica_wiped(),
            GoalClause::RedirectLoop => self.redirect_loop(),
            GoalClause::ReachableMasterFailed => self.reachable_master_failed(),
            GoalClause::NoFailover => self.no_failover(),
            GoalClause::PromotionWithoutVotes => self.promotion_without_votes(),
            GoalClause::Comeback(master) => self.comeback(master),
            GoalClause::DeadMasterWithReplica => self.dead_master_with_replica(),
            GoalClause::SplitBrain => self.split_brain(),
        }
    }

    fn members(&self) -> impl Iterator<Item = NodeNo> {
        self.trace.plan.roster.members()
    }

    fn kills(&self) -> impl Iterator<Item = (Time, NodeNo)> {
        self.trace.events.iter().filter_map(|event| match event.kind {
            EventKind::Exited(node, None) if event.at >= self.starts_at => Some((event.at, node)),
            _ => None,
        })
    }

    fn notices(&self) -> impl Iterator<Item = (Time, NodeNo, Notice)> {
        self.trace.events.iter().filter_map(|event| match event.kind {
            EventKind::Notice(node, notice) if event.at >= self.starts_at => {
                Some((event.at, node, notice))
            }
            _ => None,
        })
    }

    fn state_at(&self, at: Time) -> Playback<'a> {
        let mut state = Playback::of(self.trace);
        state.seek(at);
        state
    }

    /// Returns the first node that was promoted in place of `master`.
    fn successor(&self, master: NodeNo) -> Option<NodeNo> {
        self.notices().find_map(|(_, node, notice)| match notice {
            Notice::Promoted { old_master, .. } if self.trace.node(old_master) == Some(master) => {
                Some(node)
            }
            _ => None,
        })
    }

    /// Returns the periods in which `probe` finds something, each with its first finding.
    fn periods<T>(&self, probe: impl Fn(&Playback<'_>) -> Option<T>) -> Vec<Period<T>> {
        let times = self.trace.events.iter().map(|event| event.at);
        let times: BTreeSet<Time> = times.filter(|&at| at >= self.starts_at).collect();

        let mut state = Playback::of(self.trace);
        let mut periods = Vec::new();
        let mut open: Option<Period<T>> = None;
        for at in times {
            state.seek(at);
            match probe(&state) {
                Some(finding) => {
                    open.get_or_insert(Period { from: at, to: None, finding });
                }
                None => periods.extend(open.take().map(|period| Period { to: Some(at), ..period })),
            }
        }
        periods.extend(open);
        periods
    }

    fn untouched_replica_wiped(&self) -> ClauseResult {
        let start = self.state_at(self.starts_at);
        let mut touched = None;
        for loss in self.trace.data.losses.iter().filter_map(|group| group.event) {
            // The last copy is on the master if its replica was killed first.
            let replica = self.members().find(|&node| {
                let master = start.master_of(node);
                master.is_some() && (node == loss.node || master == Some(loss.node))
            });
            let Some(replica) = replica else { continue };
            if self.kills().any(|(_, node)| node == replica) {
                touched = Some(replica);
            } else if loss.node == replica {
                return Ok(ClauseMet { at: loss.at, caption: None });
            }
        }

        Err(match touched {
            Some(replica) => format!(
                "You killed the replica {}, but the task is to leave it untouched",
                self.names.name(replica)
            ),
            None => "No shard has lost all its data yet".to_owned(),
        })
    }

    fn redirect_loop(&self) -> ClauseResult {
        let periods = self.periods(|state| self.find_loop(state));
        let Some(last) = periods.last() else {
            return Err("No client is redirected in a loop yet".to_owned());
        };
        if last.to.is_some() {
            return Err("The redirect loop ended before the time was up".to_owned());
        }
        let (slot, nodes) = &last.finding;
        let nodes = self.names.list_all(nodes, "and");
        let caption = format!("{nodes} redirect clients to each other for slot {}", slot.number());
        Ok(ClauseMet::new(last.from, caption))
    }

    /// Returns a slot and the nodes that redirect its clients in a cycle.
    fn find_loop(&self, state: &Playback<'_>) -> Option<(Slot, Vec<NodeNo>)> {
        // No view changes between the start of one run of slots and the next.
        let runs = self.members().flat_map(|node| state.node(node).slots().runs());
        let slots: BTreeSet<Slot> = runs.map(|run| run.first).collect();
        for slot in slots {
            for first in self.members() {
                let mut path = vec![first];
                while let Some(next) = self.redirection(state, path[path.len() - 1], slot) {
                    if next == first {
                        return Some((slot, path));
                    }
                    if path.contains(&next) {
                        break;
                    }
                    path.push(next);
                }
            }
        }
        None
    }

    /// Returns the node to which `node` redirects a client with MOVED, if it does.
    fn redirection(&self, state: &Playback<'_>, node: NodeNo, slot: Slot) -> Option<NodeNo> {
        if !is_serving(state, node) {
            return None;
        }
        let owner = self.trace.node(state.node(node).slots().owner(slot)?)?;
        (owner != node).then_some(owner)
    }

    fn reachable_master_failed(&self) -> ClauseResult {
        let mut state = Playback::of(self.trace);
        let mut miss = None;
        for (at, node, notice) in self.notices() {
            let Notice::Fail { peer, .. } = notice else { continue };
            let Some(failed) = self.trace.node(peer) else { continue };
            state.seek(at);
            if state.node(failed).role() != NodeRole::Master {
                continue;
            }

            let name = self.names.name(failed);
            let is_cut_off = |&other: &NodeNo| {
                !state.own_slots(other).is_empty() && state.cuts().disconnects(other, failed)
            };
            let Some(cut_off) = self.members().find(is_cut_off) else {
                let caption = format!(
                    "{} marks {name} as FAIL, although every master with slots can reach it",
                    self.names.name(node)
                );
                return Ok(ClauseMet::new(at, caption));
            };
            miss.get_or_insert_with(|| {
                let other = self.names.name(cut_off);
                format!("{name} was marked as FAIL, but {other}, a master with slots, could not reach it")
            });
        }
        Err(miss.unwrap_or_else(|| "No master has been marked as FAIL yet".to_owned()))
    }

    fn no_failover(&self) -> ClauseResult {
        let start = self.state_at(self.starts_at);
        let kill = self.kills().find(|&(_, node)| !start.own_slots(node).is_empty());
        let (killed_at, master) = kill.ok_or("No master has been killed yet")?;

        let name = self.names.name(master);
        if let Some(successor) = self.successor(master) {
            return Err(format!("{} took over from {name}", self.names.name(successor)));
        }
        let at = killed_at + NO_FAILOVER_PERIOD;
        if at > self.trace.ended_at {
            return Err(format!(
                "{name} was killed in the last minute, too late to show that it is never replaced"
            ));
        }
        Ok(ClauseMet::new(at, format!("{name} has been dead for a minute, without a successor")))
    }

    fn promotion_without_votes(&self) -> ClauseResult {
        let mut fresh_votes = vec![0; self.trace.plan.roster.len()];
        let mut miss = "No replica has been promoted yet";
        for (at, node, notice) in self.notices() {
            match notice {
                Notice::VoteReceived { .. } => fresh_votes[node.index()] += 1,
                Notice::Promoted { basis: PromotionBasis::Votes { needed, .. }, .. } => {
                    let votes = std::mem::take(&mut fresh_votes[node.index()]);
                    if votes < needed {
                        let name = self.names.name(node);
                        let caption = format!(
                            "{name} has collected {votes} of the {needed} votes that it needs, \
                             but is promoted"
                        );
                        return Ok(ClauseMet::new(at, caption));
                    }
                    miss = "Every promoted replica had collected the votes of a majority";
                }
                _ => {}
            }
        }
        Err(miss.to_owned())
    }

    fn comeback(&self, name: &str) -> ClauseResult {
        let master = self.trace.plan.roster.find(name).ok();
        let Some(master) = master.filter(|&master| self.successor(master).is_some()) else {
            return Err(format!("{name} has not been replaced yet"));
        };
        let is_promoted = |(_, node, notice): (Time, NodeNo, Notice)| {
            node == master && matches!(notice, Notice::Promoted { .. })
        };
        if self.notices().any(is_promoted) {
            return Err(format!("{name} became the master again through another failover"));
        }

        let slots = self.state_at(self.starts_at).own_slots(master);
        let periods = self.periods(|state| {
            let has_rival = self.members().any(|node| {
                node != master
                    && state.is_responsive(node)
                    && !state.own_slots(node).intersection(&slots).is_empty()
            });
            let is_back = is_serving(state, master) && state.own_slots(master) == slots;
            (is_back && !has_rival).then_some(())
        });
        match periods.last() {
            Some(Period { from, to: None, .. }) => {
                Ok(ClauseMet::new(*from, format!("{name} serves its slots again")))
            }
            _ => Err(format!("{name} was replaced, but does not serve its slots again at the end")),
        }
    }

    fn dead_master_with_replica(&self) -> ClauseResult {
        let periods = self.periods(|state| {
            let running = self.members().filter(|&node| state.is_responsive(node));
            let mut masters = running.filter_map(|node| state.master_of(node));
            masters.find(|&master| !state.is_responsive(master))
        });
        match periods.last() {
            Some(Period { from, to: None, .. }) => Ok(ClauseMet { at: *from, caption: None }),
            _ => Err("At the end, no dead master has a replica that is alive".to_owned()),
        }
    }

    fn split_brain(&self) -> ClauseResult {
        let periods = self.periods(|state| self.find_rivals(state));
        for Period { from, to, finding: (slot, masters) } in &periods {
            let at = *from + SPLIT_BRAIN_PERIOD;
            if at <= to.unwrap_or(self.trace.ended_at) {
                let masters = self.names.list_all(masters, "and");
                let caption = format!(
                    "both sides have kept serving for ten seconds, first slot {} on {masters}",
                    slot.number()
                );
                return Ok(ClauseMet::new(at, caption));
            }
        }

        if periods.is_empty() {
            return Err("No slot has been served on both sides of a partition yet".to_owned());
        }
        Err("Both sides served the same slot, but for less than ten seconds".to_owned())
    }

    /// Returns a slot and two masters that serve it, and cannot reach each other.
    fn find_rivals(&self, state: &Playback<'_>) -> Option<(Slot, [NodeNo; 2])> {
        let cuts = state.cuts();
        let serving: Vec<NodeNo> = self.members().filter(|&node| is_serving(state, node)).collect();
        for (index, &one) in serving.iter().enumerate() {
            for &other in serving[index + 1..].iter().filter(|&&other| cuts.disconnects(one, other))
            {
                let shared = state.own_slots(one).intersection(&state.own_slots(other));
                if let Some(slot) = shared.first_from(0) {
                    return Some((slot, [one, other]));
                }
            }
        }
        None
    }
}

struct Period<T> {
    from: Time,
    /// `None` if the period lasts until the end of the run.
    to: Option<Time>,
    finding: T,
}

/// Returns true if a node replies to clients, and not with CLUSTERDOWN.
fn is_serving(state: &Playback<'_>, node: NodeNo) -> bool {
    state.is_responsive(node) && state.node(node).state_ok()
}
