//! What has happened in a run, as a story that can be told: turns in their order, each with its time, its
//! node and the evidence on which something was decided.
//! A [`Story`] is made of what the world tells its [observers](sim_engine::world::observe) and of what the script says was
//! typed. It is kept when the run is over, so that its teller knows how things went on: which reports were counted in
//! the end, which votes were enough.
//!
//! *Architecture invariant:* nothing here looks at log lines, nor changes a run by listening to it. Nothing
//! here knows columns, colours or files.

mod astray;
mod causes;
pub mod contents;
pub mod deliveries;
mod moments;
pub mod playback;
mod recorder;
pub mod telling;
pub mod timeline;
mod turn;
pub mod why;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

pub use crate::story::causes::Causes;
pub use crate::story::moments::{Moment, moments};
pub use crate::story::timeline::Timeline;
pub use crate::story::turn::{Act, Turn};

use crate::runner::record::{Sink, Summary};
use crate::runner::{self, Options};
use crate::story::contents::{Content, KeyWatch};
use crate::story::deliveries::{Deliveries, WithDeliveries};
use crate::story::recorder::{Recorder, ScriptRecorder};
use sim_engine::invariants::Breach;
use sim_engine::network::NodeNo;
use sim_engine::workload;
use sim_engine::world::{Observer, View};
use sim_scenario::condition::Condition;
use sim_scenario::inquiry::Inquiry;
use sim_scenario::plan::Plan;
use sim_store::id::{GroupIx, NodeId, NodeIx};
use sim_store::time::Time;

/// A run that is over, and what has happened in it.
#[derive(Debug)]
pub struct Story<'a> {
    /// What was run.
    pub plan: &'a Plan,
    /// How it went.
    pub summary: Summary,
    /// When the script began.
    pub began: Time,
    /// When it was over.
    pub ended: Time,
    /// What has happened, in order.
    pub turns: Vec<Turn>,
    /// What became of everything that clients wrote.
    pub workloads: Vec<workload::Summary>,
    /// When the condition came to be met that was asked about, or not to be met any more. The first says how
    /// it was in the beginning.
    pub changes: Vec<Change>,
    /// Which invariants were broken, if they were held against the run.
    pub breaches: Vec<Breach>,
    /// What became of messages, if that was asked for.
    pub deliveries: Deliveries,
    /// What lies under the keys that were named at the terminal, in the order in which that changed, if messages were
    /// asked for.
    pub contents: Vec<Content>,
    /// The beliefs of all nodes before the first turn.
    opening: View,
    /// Every name that a node has ever had.
    names: BTreeMap<NodeIx, NodeNo>,
    /// What the ids are that stand behind those names.
    ids: BTreeMap<NodeNo, NodeId>,
    /// Lists of nodes that notices refer to.
    groups: BTreeMap<GroupIx, Vec<NodeIx>>,
}

/// What is paid attention to besides what nodes decide and believe.
#[derive(Debug, Clone, Default)]
pub struct Attention {
    /// When this condition is met.
    pub condition: Option<Condition>,
    /// When the reply to this would be so.
    pub reply: Option<Inquiry>,
    /// Which commands are refused.
    pub refusals: bool,
}

/// A condition came to be met, or not to be met any more.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Change {
    /// When.
    pub at: Time,
    /// How many turns there were by then.
    pub turns: usize,
    /// Whether it is met.
    pub holds: bool,
}

impl<'a> Story<'a> {
    /// Carries out a plan and keeps what happens. `sink` is told of it as by [`runner::run`].
    pub fn of(plan: &'a Plan, options: &Options, sink: &mut dyn Sink) -> Story<'a> {
        Story::listen(plan, options, &Attention::default(), sink)
    }

    /// The same, with attention to more.
    pub fn listen(
        plan: &'a Plan,
        options: &Options,
        attention: &Attention,
        sink: &mut dyn Sink,
    ) -> Story<'a> {
        Story::carry_out(plan, options, attention, None, sink)
    }

    /// The same, with attention to what becomes of messages.
    pub fn with_deliveries(plan: &'a Plan, options: &Options, sink: &mut dyn Sink) -> Story<'a> {
        let deliveries = Rc::new(RefCell::new(Deliveries::of(plan)));
        let attention = Attention::default();
        let story = Story::carry_out(plan, options, &attention, Some(Rc::clone(&deliveries)), sink);
        let mut deliveries = deliveries.take();
        deliveries.end(story.ended);
        Story { deliveries, ..story }
    }

    fn carry_out(
        plan: &'a Plan,
        options: &Options,
        attention: &Attention,
        deliveries: Option<Rc<RefCell<Deliveries>>>,
        sink: &mut dyn Sink,
    ) -> Story<'a> {
        let recorder = Rc::new(RefCell::new(Recorder::new(plan, attention.refusals)));
        let mut script = ScriptRecorder {
            recorder: Rc::clone(&recorder),
            sink,
            plan,
            attention,
            asked: None,
            changes: Vec::new(),
            keys: deliveries.is_some().then(KeyWatch::default),
        };
        let notes = Rc::clone(&recorder);
        let observer: Box<dyn Observer> = match deliveries {
            Some(deliveries) => Box::new(WithDeliveries(notes, deliveries)),
            None => Box::new(notes),
        };
        let finished = runner::run_watched(plan, options, &mut script, Some(observer));
        let changes = script.changes;
        let contents = script.keys.map_or_else(Vec::new, |keys| keys.contents);
        let recorder = recorder.take();
        let report = finished.report;
        Story {
            plan,
            began: finished.began,
            ended: finished.world.now(),
            summary: finished.summary,
            turns: recorder.turns,
            workloads: recorder.workloads,
            changes,
            breaches: report.map_or_else(Vec::new, |report| report.breaches().cloned().collect()),
            deliveries: Deliveries::default(),
            contents,
            opening: recorder.opening,
            names: recorder.names,
            ids: recorder.ids,
            groups: recorder.groups,
        }
    }

    /// The node that has or had this name, if any process ever did.
    #[must_use]
    pub fn node(&self, name: NodeIx) -> Option<NodeNo> {
        self.names.get(&name).copied()
    }

    /// The last id that a node has had, if it ever ran.
    #[must_use]
    pub fn id(&self, node: NodeNo) -> Option<NodeId> {
        self.ids.get(&node).copied()
    }

    /// The names in a list that a notice refers to.
    #[must_use]
    pub fn named(&self, group: GroupIx) -> &[NodeIx] {
        self.groups.get(&group).map_or(&[], Vec::as_slice)
    }

    /// The beliefs of all nodes before the first turn.
    #[must_use]
    pub fn opening(&self) -> &View {
        &self.opening
    }
}
