//! A run as a time line: one line for each turn that changes what nodes decide or what clients get.
//!
//! What several nodes do about the same thing is one line. What matters is known only when the run is over,
//! so the lines are made then: `foresight` finds out which reports were counted, `teller` goes through
//! the turns and folds them, `sentence` puts each line into words.

mod cells;
pub(super) mod cuts;
mod failure;
mod fold;
pub(super) mod foresight;
mod interference;
mod plot;
pub(super) mod sentence;
mod service;
pub(super) mod teller;

pub use cells::{Activity, Cell, Sign};
pub use plot::{Found, How, MasterCount, Plot, Return};
pub use sentence::was_never_linked;
pub use service::SlotsOutage;

use crate::story::Story;
use crate::story::telling::Names;
use crate::story::timeline::foresight::Foresight;
use crate::story::timeline::sentence::Speaker;
use crate::story::timeline::service::SlotOutages;
use crate::story::timeline::teller::Teller;
use sim_engine::network::NodeNo;
use sim_engine::world::View;
use sim_engine::world::served::{Holding, served, served_by};
use sim_node::effect::notice::NodeRole;
use sim_store::time::Time;

/// A run as a time line.
#[derive(Debug)]
pub struct Timeline {
    /// What nodes are called.
    pub names: Names,
    /// The first thing that was done to the cluster: times are counted from here.
    pub zero: Time,
    /// The nodes as they stood then: each master with its replicas.
    pub shards: Vec<Shard>,
    /// The lines.
    pub lines: Vec<Line>,
    /// Which slots were not served, and for how long: those that were out for longest come first.
    pub outages: Vec<SlotsOutage>,
    /// No write was refused: they only had to wait.
    pub only_held: bool,
}

/// A master and its replicas.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Shard {
    /// The master.
    pub master: NodeNo,
    /// Its replicas.
    pub replicas: Vec<NodeNo>,
}

/// A line.
#[derive(Debug, Clone)]
pub struct Line {
    /// When it began.
    pub at: Time,
    /// When the last node did the same.
    pub until: Time,
    /// What it tells.
    pub plot: Plot,
    /// The same in words.
    pub text: String,
    /// What stands in the column of each node.
    pub cells: Vec<Cell>,
    /// How many slots are served then.
    pub served: u16,
    /// The numbers of the turns that it tells.
    pub told: Vec<usize>,
    /// The same, and those that happen meanwhile and are not told.
    pub turns: Vec<usize>,
}

impl Line {
    /// Returns true if a node of the shard does something here that few nodes do.
    #[must_use]
    pub fn involves(&self, shard: &Shard) -> bool {
        let nodes = [&shard.master].into_iter().chain(&shard.replicas);
        let mut cells = nodes.filter_map(|node| self.cells.get(node.index()));
        cells.any(|cell| matches!(cell, Cell::Word(word) if word.is_leading()))
    }
}

impl Timeline {
    /// The time line of a run.
    #[must_use]
    pub fn of(story: &Story<'_>) -> Timeline {
        let known = Foresight::of(story);
        let mut teller = Teller::new(story, &known, None);
        let mut opening = None;
        let mut outages = SlotOutages::new(Time::ZERO);
        for (at, turn) in story.turns.iter().enumerate() {
            if at == known.first {
                opening = Some(teller.view.clone());
                outages = SlotOutages::new(turn.at);
            }
            teller.tell(at, turn);
            if at >= known.first && turn.act.may_change_service() {
                let now = served(&teller.view, &teller.holding, turn.at);
                let unheld = served_by(&teller.view);
                outages.change(turn.at, &now, unheld.len() > now.len());
            }
        }
        let opening = opening.unwrap_or_else(|| teller.view.clone());
        let zero = known.zero(story);
        let (outages, only_held) = outages.end(story.ended);
        let names = Names::of(&story.plan.roster);
        let shards = shards(story, &opening);
        let lines = lines(story, &names, opening, &teller);
        Timeline { names, zero, shards, lines, outages, only_held }
    }
}

/// Puts lines into words, and looks how things are after each.
fn lines(story: &Story<'_>, names: &Names, mut view: View, teller: &Teller<'_>) -> Vec<Line> {
    let speaker = Speaker { names, roster: &story.plan.roster };
    let mut holding = Holding::new();
    let line = |draft: &teller::Draft| {
        match draft.plot {
            Plot::Yields(node, _) => {
                holding.insert(node, draft.at);
            }
            Plot::Wins { .. } => holding.clear(),
            _ => {}
        }
        let (told, meanwhile): (Vec<usize>, Vec<usize>) =
            draft.turns.iter().partition(|&&at| story.turns[at].at <= draft.until);
        told.iter().for_each(|&at| story.turns[at].act.show_to(&mut view));
        let then = served(&view, &holding, draft.until).len();
        meanwhile.iter().for_each(|&at| story.turns[at].act.show_to(&mut view));
        let sign = |node| Cell::Sign(Sign::of(view.node(node), &teller.failures));
        let mut cells: Vec<Cell> = story.plan.roster.all().map(sign).collect();
        for (node, word) in cells::words(&draft.plot) {
            if let Some(cell) = cells.get_mut(node.index()) {
                *cell = Cell::Word(word);
            }
        }
        Line {
            at: draft.at,
            until: draft.until,
            text: speaker.sentence(&draft.plot),
            plot: draft.plot.clone(),
            cells,
            // A node may have saved something before it tells of it.
            served: served(&view, &holding, draft.until).len().max(then),
            told: draft.told.clone(),
            turns: draft.turns.clone(),
        }
    };
    teller.drafts.iter().map(line).collect()
}

/// Each master with its replicas. A node that is neither stands alone.
fn shards(story: &Story<'_>, view: &View) -> Vec<Shard> {
    let master = |node: NodeNo| match view.node(node).role() {
        NodeRole::Replica(Some(master)) => story.node(master),
        _ => None,
    };
    let members: Vec<NodeNo> = story.plan.roster.members().collect();
    let masters = members.iter().copied().filter(|&node| master(node).is_none());
    let shard = |it: NodeNo| {
        let replicas = members.iter().copied().filter(|&node| master(node) == Some(it));
        Shard { master: it, replicas: replicas.collect() }
    };
    masters.map(shard).collect()
}
