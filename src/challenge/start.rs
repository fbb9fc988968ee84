//! The state in which the player finds the cluster, once the setup has ended.

use crate::challenge::Challenge;
use sim_analysis::lesson::describe_node;
use sim_analysis::trace::format::DisplayNames;
use sim_analysis::trace::{PeerHealth, Playback, Trace};
use sim_core::Time;
use sim_runner::{Options, Silence};
use sim_scenario::diagnostic::Rejected;
use sim_scenario::load;

/// The starting state of a challenge.
#[derive(Debug)]
pub(crate) struct ChallengeStart {
    /// The time at which the player can first act.
    pub(crate) at: Time,
    /// The time at which the run ends.
    pub(crate) end: Time,
    pub(crate) nodes: Vec<String>,
    /// One sentence for each node, without a full stop.
    #[cfg_attr(not(feature = "terminal"), expect(dead_code))]
    pub(crate) states: Vec<String>,
    /// The first two slots and the last slot of each master, as choices for the `SLOT` placeholder.
    pub(crate) slots: Vec<u16>,
}

impl ChallengeStart {
    /// Runs the challenge without any of the player's steps.
    pub(crate) fn of(challenge: &Challenge) -> Result<ChallengeStart, Box<Rejected>> {
        let plan = load(&challenge.name, challenge.base.as_bytes(), &[])?;
        let options = Options { without_logs: true, ..Options::default() };
        let trace = Trace::of(&plan, &options, &mut Silence);
        let at = trace.started_at + challenge.starts_at;
        let mut state = Playback::of(&trace);
        state.seek(at);
        let states = describe_nodes(&trace, &state);
        let mut slots = Vec::new();
        for node in plan.roster.members() {
            let own = state.own_slots(node);
            slots.extend(own.iter().take(2).chain(own.iter().last()).map(|slot| slot.number()));
        }
        slots.sort_unstable();
        slots.dedup();
        Ok(ChallengeStart { at, end: trace.ended_at, nodes: plan.roster.names(), states, slots })
    }
}

/// Returns one sentence for each node, without a full stop.
pub(crate) fn describe_nodes(trace: &Trace<'_>, state: &Playback<'_>) -> Vec<String> {
    let directory = &trace.plan.roster;
    let names = DisplayNames::of(directory);
    let mut sentences = Vec::new();
    for node in directory.members() {
        let is_marked = directory
            .members()
            .any(|peer| state.unhealthy_peers(peer).get(&node) == Some(&PeerHealth::Failed));
        let mark = if is_marked { "; it is marked as FAIL" } else { "" };
        let description = describe_node(&names, state, node);
        sentences.push(format!("{} is {description}{mark}", names.name(node)));
    }
    sentences
}
