//! Masters that are cut off from most others: how long they go on serving (§6.1, §6.6).
//!
//! Faults tell which nodes can reach each other, and the masters themselves which slots they own: this is about nodes
//! that do not notice, or that count other masters than there are.

use std::collections::BTreeSet;

use crate::invariants::per_node::PerNode;
use crate::invariants::{Aftermath, Invariant, InvariantCheck, Report, Scene};
use crate::network::{NodeNo, Site};
use crate::world::ProcessStatus;
use crate::world::observe::{Fault, What};
use crate::world::schedule::{Ground, Way};
use crate::world::view::View;
use sim_node::effect::notice::{NodeRole, Notice};
use sim_store::id::NodeIx;
use sim_store::rules::majority;
use sim_store::time::{Span, Time};

/// What a node may need beyond one and a half node timeouts: others may have told it of pongs that are half a
/// second in the future (§5.9.2), its crons are a tenth of a second apart, and messages take some time.
const SLACK: Span = Span::millis(1_200);

/// How soon a process that goes on says that it has done nothing.
const CRONS: Span = Span::millis(200);

/// The nodes that are cut off, and since when.
#[derive(Debug, Default)]
pub(super) struct Isolation {
    cut: BTreeSet<Way>,
    /// The longest delay that was ever put on a path.
    delay: Span,
    nodes: PerNode<Connectedness>,
    /// When the first of them has to have noticed.
    next: Option<Time>,
}

/// What is known of one node.
#[derive(Debug, Default)]
struct Connectedness {
    isolated: Option<Isolated>,
    /// Whether it has told of something on which this depends.
    is_news: bool,
    /// Its clock was changed: how long something takes for it cannot be told any more.
    clock_is_off: bool,
    /// It should have noticed by then, and has not. But a process that waits for something, as for MIGRATE, serves no
    /// client, and tells of that only when it goes on.
    missed: Option<Missed>,
}

/// A node has not noticed in time that it is cut off.
#[derive(Debug, Clone, Copy)]
struct Missed {
    due: Time,
    way: &'static str,
    /// When it was heard of first since then.
    heard: Option<Time>,
}

/// A master that reaches no majority.
#[derive(Debug, Clone, Copy)]
struct Isolated {
    since: Time,
    /// By when it has to notice.
    ends: Time,
    /// Whether it was looked at then.
    is_over: bool,
    /// Whether it reaches most of the masters that it counts itself (§6.6.4).
    counts_others: bool,
    /// How many of these it reaches.
    reached: usize,
}

impl InvariantCheck for Isolation {
    fn record(&mut self, scene: &Scene<'_>, report: &mut Report) {
        let at = scene.record.at;
        if self.next.is_some_and(|next| next < at) {
            let late = match scene.record.what {
                What::Notice { node, notice: Notice::State { ok: false, .. } } => Some(node),
                _ => None,
            };
            self.look_at_all(scene.view, report, at, late);
        }
        self.hear(scene, report);
        match scene.record.what {
            What::Fault(fault) => self.disturbed(scene, fault, at),
            What::Started { node, .. } => {
                self.vouch(scene, node);
                self.compare_all(scene);
            }
            What::Crashed { .. } | What::Ended { .. } => {
                self.compare_all(scene);
            }
            _ if scene.masters_changed => self.compare_all(scene),
            What::Notice { node, notice } => match notice {
                Notice::Role { .. } | Notice::Slots { .. } | Notice::Settings(_) => {
                    self.nodes.of(node).is_news = true;
                }
                Notice::AllTold if std::mem::take(&mut self.nodes.of(node).is_news) => {
                    self.compare(scene, node);
                }
                // A node that does nothing does not ask whether others are there.
                Notice::Stalled(_) => {
                    self.nodes.of(node).isolated = None;
                    self.compare(scene, node);
                }
                _ => {}
            },
            _ => {}
        }
    }

    fn look(&mut self, aftermath: &Aftermath<'_>, report: &mut Report) {
        self.look_at_all(aftermath.view, report, aftermath.now, None);
        for (node, _) in aftermath.view.nodes() {
            if aftermath.world.status(node) == ProcessStatus::Running {
                self.nodes.of(node).tell_missed(node, report);
            }
        }
    }
}

impl Connectedness {
    /// It does something. If it was waiting before, it says so within a few crons.
    fn is_heard(&mut self, node: NodeNo, at: Time, report: &mut Report) {
        if let Some(missed) = &mut self.missed
            && *missed.heard.get_or_insert(at) + CRONS < at
        {
            self.tell_missed(node, report);
        }
    }

    /// The process was not just waiting.
    fn tell_missed(&mut self, node: NodeNo, report: &mut Report) {
        if let Some(Missed { due, way, .. }) = self.missed.take() {
            report.missed(Invariant::MinoritiesStopServing, way, due, vec![node]);
        }
    }
}

impl Isolation {
    fn hear(&mut self, scene: &Scene<'_>, report: &mut Report) {
        match scene.record.what {
            What::Notice { node, notice: Notice::Stalled(_) } => self.nodes.of(node).missed = None,
            What::Notice { node, .. } | What::Saved { node, .. } => {
                self.nodes.of(node).is_heard(node, scene.record.at, report);
            }
            What::Ended { node, .. } => {
                // One that has done nothing since may have waited until its end.
                let its = self.nodes.of(node);
                its.missed = its.missed.take().filter(|missed| missed.heard.is_some());
                its.tell_missed(node, report);
            }
            _ => {}
        }
    }

    fn disturbed(&mut self, scene: &Scene<'_>, fault: &Fault, at: Time) {
        let before = self.cut.clone();
        match fault {
            Fault::Partition(groups) => {
                let nodes = scene.view.nodes().len() as u32;
                let ground = Ground { begin: at, nodes, cut: std::mem::take(&mut self.cut) };
                let ways = ground.between(groups);
                self.cut = ground.cut;
                self.cut.extend(ways);
            }
            Fault::Cut(ways) => self.cut.extend(ways.iter().filter_map(between_nodes)),
            Fault::Mend(ways) => {
                for way in ways.iter().filter_map(between_nodes) {
                    self.cut.remove(&way);
                }
            }
            Fault::Heal => self.cut.clear(),
            Fault::Delay(_, _, delay) => self.delay = self.delay.max(delay.high),
            Fault::Clock(node, _) | Fault::ClockJump(node, _) | Fault::Drift(node, _) => {
                self.nodes.of(*node).clock_is_off = true;
            }
            Fault::Pause(_) | Fault::Resume(_) => {}
            _ => return,
        }
        // What was held back on a path comes now, even from a node that has died meanwhile.
        for &(from, to) in before.difference(&self.cut) {
            self.nodes.of(from).isolated = None;
            self.nodes.of(to).isolated = None;
        }
        self.compare_all(scene);
    }

    /// A node takes the moment of its start for the last answer of each node in its nodes.conf (§12.3.6), and tells others of
    /// it. They believe it as long as they have not asked a silent node themselves.
    fn vouch(&mut self, scene: &Scene<'_>, started: NodeNo) {
        let at = scene.record.at;
        for (node, its) in scene.view.nodes() {
            let asks_after = its.node_timeout().span().half();
            if let Some(isolated) = &mut self.nodes.of(node).isolated
                && at.since(isolated.since) < asks_after
                && scene.situation.can_talk(started, node)
            {
                isolated.since = at;
            }
        }
    }

    fn compare_all(&mut self, scene: &Scene<'_>) {
        for (node, _) in scene.view.nodes() {
            self.compare(scene, node);
        }
    }

    /// Finds out whether a master is cut off.
    fn compare(&mut self, scene: &Scene<'_>, node: NodeNo) {
        let is_isolated = self.is_isolated(scene, node);
        let its = self.nodes.of(node);
        if !is_isolated {
            its.isolated = None;
            return;
        }
        let view = scene.view.node(node);
        let counted = view.voters();
        let reached = counted.iter().filter(|&&master| can_reach(scene, node, master)).count();
        let counts_others = reached >= majority(counted.len());
        // A node that has counted other masters may be in a minority by its own count from now on.
        let before = its.isolated.filter(|before| counts_others || !before.counts_others);
        // A master that is back makes up for one whose loss the node has not noticed yet.
        let before = before.filter(|before| before.is_over || reached <= before.reached);
        let since = before.map_or(scene.record.at, |isolated| isolated.since);
        let timeout = view.node_timeout().span();
        let late = SLACK + self.delay + scene.situation.one_way_delay();
        let ends = since + timeout + timeout.half() + late;
        let is_over = before.is_some_and(|isolated| isolated.is_over);
        its.isolated = Some(Isolated { since, ends, is_over, counts_others, reached });
        if !is_over {
            self.next = Some(self.next.map_or(ends, |next| next.min(ends)));
        }
    }

    /// Whether a master reaches at most half of the masters with slots.
    fn is_isolated(&mut self, scene: &Scene<'_>, node: NodeNo) -> bool {
        let view = scene.view;
        let its = view.node(node);
        if !its.answers() || its.role() != NodeRole::Master || self.nodes.of(node).clock_is_off {
            return false;
        }
        let reaches =
            |master| can_reach(scene, node, master) || is_vouched_for(scene, node, master);
        scene.electorate.fewest(view, node) > 0 && !scene.electorate.are_most(view, node, reaches)
    }

    /// Some have to have noticed by now.
    fn look_at_all(&mut self, view: &View, report: &mut Report, now: Time, late: Option<NodeNo>) {
        self.next = None;
        for (node, its) in view.nodes() {
            let known = self.nodes.of(node);
            let Some(isolated) = &mut known.isolated else { continue };
            if isolated.is_over {
                continue;
            }
            if isolated.ends >= now {
                self.next = Some(self.next.map_or(isolated.ends, |next| next.min(isolated.ends)));
                continue;
            }
            isolated.is_over = true;
            // A node that has just joined knows few masters (§3.8). Without slots it serves nothing.
            if isolated.counts_others && !its.name().is_some_and(|name| its.owns_slots(name)) {
                continue;
            }
            report.examined(Invariant::MinoritiesStopServing);
            if its.state_ok() || late == Some(node) {
                let way = match isolated.counts_others {
                    true => "serves-with-stale-master-set",
                    false => "isolation-detected-late",
                };
                known.missed = Some(Missed { due: isolated.ends, way, heard: None });
            }
        }
    }
}

fn can_reach(scene: &Scene<'_>, node: NodeNo, master: NodeIx) -> bool {
    let Some(other) = scene.view.named(master) else { return true };
    other == node || scene.view.node(other).answers() && scene.situation.can_talk(node, other)
}

/// Whether a third node can talk to a master that this one cannot reach. It tells when it has heard the master last, and this one
/// takes that for an answer and asks later (§5.9.2).
fn is_vouched_for(scene: &Scene<'_>, node: NodeNo, master: NodeIx) -> bool {
    let Scene { view, situation, .. } = *scene;
    let Some(master) = view.named(master).filter(|&no| view.node(no).answers()) else {
        return false;
    };
    view.nodes().any(|(third, its)| {
        ![node, master].contains(&third)
            && its.answers()
            && situation.can_talk(third, node)
            && situation.can_talk(third, master)
    })
}

fn between_nodes(&(from, to): &(Site, Site)) -> Option<Way> {
    Some((from.node()?, to.node()?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::tale::{Tale, moved, share, state};
    use sim_store::time::Millis;

    /// What is wrong if a master is cut off, and this happens after so many milliseconds.
    fn cut_off(after: u64, then: impl FnOnce(&mut Tale)) -> Vec<&'static str> {
        let mut tale = Tale::new();
        tale.fault(&Fault::Partition(vec![vec![NodeNo(0), NodeNo(3)]]));
        tale.pass(Span::millis(after));
        then(&mut tale);
        tale.pass(Span::secs(10));
        tale.pass(Span::secs(1));
        tale.ways(Invariant::MinoritiesStopServing)
    }

    #[test]
    fn a_master_that_is_cut_off_notices_it_in_time() {
        let late = ["isolation-detected-late"];
        assert_eq!(cut_off(0, |_| {}), late);
        let notices = |tale: &mut Tale| tale.tell(0, state(false));
        assert_eq!(cut_off(1_600, notices), [""; 0]);
        assert_eq!(cut_off(3_000, notices), late);
        assert_eq!(cut_off(1_600, |tale| tale.fault(&Fault::Heal)), [""; 0]);
        assert_eq!(cut_off(1_600, |tale| tale.die(0)), [""; 0]);
        let after_a_start = |tale: &mut Tale| {
            tale.begin(3);
            tale.pass(Span::millis(2_500));
            tale.tell(0, state(false));
        };
        assert_eq!(
            cut_off(400, after_a_start),
            [""; 0],
            "the new process has vouched for the others"
        );
        assert_eq!(cut_off(1_100, after_a_start), late, "it had asked them itself");
        let waits = |tale: &mut Tale| {
            tale.pass(Span::secs(10));
            tale.tell(0, Notice::Stalled(Millis(10_000)));
            tale.tell(0, state(false));
        };
        assert_eq!(cut_off(0, waits), [""; 0], "it has waited for a call to end");
        for (is_heard, expected) in [(false, &[][..]), (true, &late)] {
            let ends = |tale: &mut Tale| {
                tale.sleep(Span::secs(10));
                // Its time is seen to be over.
                tale.tell(1, state(true));
                if is_heard {
                    tale.tell(0, state(true));
                }
                tale.die(0);
            };
            assert_eq!(cut_off(0, ends), expected, "it may have waited until its end");
        }
    }

    #[test]
    fn a_third_node_that_reaches_both_sides_vouches_for_the_masters_5_9_2() {
        let late = "isolation-detected-late";
        for (others, expected) in [(&[1, 2][..], &[][..]), (&[1, 2, 3, 4, 5], &[late])] {
            let mut tale = Tale::new();
            let way = |&to: &u32| [(0, to), (to, 0)].map(|(a, b)| [a, b].map(NodeNo));
            let ways = others.iter().flat_map(way);
            let ways = ways.map(|[from, to]| (Site::Node(from), Site::Node(to))).collect();
            tale.fault(&Fault::Cut(ways));
            tale.pass(Span::secs(10));
            tale.tell(0, state(true));
            tale.pass(Span::secs(1));
            tale.tell(0, state(true));
            assert_eq!(tale.ways(Invariant::MinoritiesStopServing), expected);
        }
    }

    #[test]
    fn a_master_that_comes_back_makes_up_for_one_that_is_not_missed_yet() {
        let late = "isolation-detected-late";
        for (comes_back, expected) in [(false, Some(late)), (true, None)] {
            // Of four masters node 0 reaches itself alone, or one more.
            let mut tale = Tale::new();
            let (slot, role) = (share(2).0, NodeRole::Master);
            tale.tell_all(Notice::Role { of: NodeIx(5), role });
            tale.deal((slot, slot), Some(5));
            tale.pass(Span::secs(10));
            tale.fault(&Fault::Partition(vec![vec![NodeNo(0), NodeNo(1)]]));
            tale.fault(&Fault::Pause(NodeNo(1)));
            tale.pass(Span::secs(2));
            [2, 5].into_iter().for_each(|node| tale.tell(node, state(false)));
            if comes_back {
                tale.fault(&Fault::Resume(NodeNo(1)));
            }
            tale.pass(Span::millis(1_500));
            tale.tell(0, state(false));
            tale.pass(Span::secs(1));
            tale.tell(0, state(false));
            assert_eq!(tale.ways(Invariant::MinoritiesStopServing), Vec::from_iter(expected));
        }
    }

    #[test]
    fn a_node_without_slots_may_know_few_masters() {
        let few = "serves-with-stale-master-set";
        for (node, expected) in [(0, vec![few]), (3, vec![])] {
            let mut tale = Tale::new();
            let role = Notice::Role { of: NodeIx(node), role: NodeRole::Master };
            tale.handle(node, [role, moved(1, None), moved(2, None)]);
            tale.fault(&Fault::Partition(vec![vec![NodeNo(0), NodeNo(3)]]));
            tale.pass(Span::millis(1_600));
            if node != 0 {
                tale.tell(0, state(false));
            }
            tale.pass(Span::secs(10));
            tale.pass(Span::secs(1));
            assert_eq!(tale.ways(Invariant::MinoritiesStopServing), expected, "{node}");
        }
    }

    #[test]
    fn a_node_without_slots_has_the_time_to_notice_what_it_has_just_learned() {
        let late = "isolation-detected-late";
        for (notices_after, expected) in [(2_000, vec![]), (3_500, vec![late])] {
            let mut tale = Tale::new();
            let role = Notice::Role { of: NodeIx(3), role: NodeRole::Master };
            tale.handle(3, [role, moved(1, None), moved(2, None)]);
            tale.fault(&Fault::Partition(vec![vec![NodeNo(0), NodeNo(3)]]));
            tale.pass(Span::millis(1_600));
            tale.tell(0, state(false));
            tale.pass(Span::millis(900));
            tale.handle(3, [moved(1, Some(1)), moved(2, Some(2))]);
            tale.pass(Span::millis(notices_after));
            tale.tell(3, state(false));
            tale.pass(Span::secs(10));
            tale.tell(3, state(false));
            tale.pass(Span::secs(1));
            assert_eq!(tale.ways(Invariant::MinoritiesStopServing), expected);
        }
    }
}
