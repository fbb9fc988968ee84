//! Suggests questions about the main events of a run.

use crate::story::causes::Silence;
use crate::story::why::{Answer, Explainer};
use crate::story::{Act, Story};
use sim_engine::network::NodeNo;
use sim_node::effect::Notice;
use sim_node::effect::notice::{FailEvidence, NodeRole};
use sim_scenario::step::quote_word;
use sim_store::id::NodeIx;
use sim_store::shared_sort::SharedSort;
use sim_store::time::{Span, Time};

/// The maximum number of suggestions, not counting invariant violations.
const PROMPTS_MAX: usize = 12;
/// The maximum number of suggestions of one kind.
const PER_KIND_MAX: usize = 3;

/// A suggested question.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Prompt {
    /// The time of the event that the question is about.
    pub at: Time,
    /// A description of the event.
    pub what: String,
    pub question: String,
}

/// Returns questions about the main events of a run, in chronological order.
#[must_use]
pub fn prompts(story: &Story<'_>) -> Vec<Prompt> {
    let explainer = Explainer::new(story);

    // Earlier kinds take priority when the list is truncated.
    let mut all = Vec::new();
    for find in [
        Explainer::key_losses,
        Explainer::losses,
        Explainer::outages,
        Explainer::not_replaced,
        Explainer::takeovers,
        Explainer::failures,
        Explainer::failed_migrations,
        Explainer::lost_masters,
        Explainer::demotions,
        Explainer::refusals,
    ] {
        let mut found: Vec<Prompt> = find(&explainer);
        found.truncate(PER_KIND_MAX);
        all.extend(found);
    }
    all.truncate(PROMPTS_MAX);

    // Violations are always listed.
    for violation in &story.breaches {
        let question = format!("broken {}", violation.invariant);
        all.push(Prompt { at: violation.at, what: violation.kind.message().to_owned(), question });
    }
    all.shared_sort_by_key(|prompt| prompt.at);
    all
}

impl Explainer<'_> {
    /// Calls `ask` on each event and collects the suggested questions, skipping duplicates.
    fn collect_prompts(
        &self,
        ask: impl Fn(usize, &Act) -> Option<(String, String)>,
    ) -> Vec<Prompt> {
        let mut found: Vec<Prompt> = Vec::new();
        for at in self.hindsight.first_action..self.story.turns.len() {
            let event = &self.story.turns[at];
            if let Some((what, question)) = ask(at, &event.act)
                && !event.is_found
                && found.iter().all(|other| other.question != question)
            {
                found.push(Prompt { at: event.at, what, question });
            }
        }
        found
    }

    fn failures(&self) -> Vec<Prompt> {
        self.collect_prompts(|_, act| match act {
            Act::Notice(_, Notice::Fail { peer, evidence: FailEvidence::Majority { .. } }) => {
                let name = self.names.of_node(self.story.node(*peer)?);
                Some((format!("{name} is marked as FAIL"), format!("why did {name} fail?")))
            }
            _ => None,
        })
    }

    fn takeovers(&self) -> Vec<Prompt> {
        self.collect_prompts(|_, act| match act {
            Act::Notice(successor, Notice::Promoted { old_master, .. }) => {
                let successor = self.names.of_node(*successor);
                let over = self.story.node(*old_master)?;
                let what = format!("{successor} takes over from {}", self.names.of_node(over));
                Some((what, format!("why did {successor} take over?")))
            }
            _ => None,
        })
    }

    fn outages(&self) -> Vec<Prompt> {
        if let Ok(Answer { claim, from: Some(at), .. }) = self.outage(None, None) {
            return vec![Prompt {
                at,
                what: claim,
                question: "why was there an outage?".to_owned(),
            }];
        }
        self.collect_prompts(|_, act| match act {
            Act::Notice(node, Notice::State { ok: false, .. }) => {
                let what = format!("{} refuses clients", self.names.of_node(*node));
                Some((what, "why did the cluster fail?".to_owned()))
            }
            _ => None,
        })
    }

    fn failed_migrations(&self) -> Vec<Prompt> {
        let mut found = self.collect_prompts(|_, act| match act {
            Act::Notice(_, Notice::SlotMigration { to, is_start: false, .. }) => {
                let to = self.names.of_node(self.story.node(*to)?);
                let what = format!("{to} fails to import slots");
                Some((what, "why did the migration fail?".to_owned()))
            }
            _ => None,
        });
        found.truncate(1);
        found
    }

    fn demotions(&self) -> Vec<Prompt> {
        self.collect_prompts(|at, act| match act {
            Act::Notice(node, Notice::Role { node: of, role: NodeRole::Replica(_) })
                if self.story.node(*of) == Some(*node) =>
            {
                let view = self.view_before(self.hindsight.first_action.min(at));
                let was_master = view.node(*node).role() == NodeRole::Master;
                let name = self.names.of_node(*node);
                let suggestion =
                    (format!("{name} is a replica"), format!("why is {name} a replica?"));
                was_master.then_some(suggestion)
            }
            _ => None,
        })
    }

    fn refusals(&self) -> Vec<Prompt> {
        let mut found = self.collect_prompts(|_, act| match act {
            Act::Refused(node, command, error) if error.starts_with("CLUSTERDOWN") => {
                let question = format!("{} refused {command}", self.names.of_node(*node));
                let is_short = question.len() < 40 && !question.contains(['"', '\'']);
                is_short.then(|| (format!("a client gets {error}"), question))
            }
            _ => None,
        });
        found.truncate(1);
        found
    }

    fn lost_masters(&self) -> Vec<Prompt> {
        self.collect_prompts(|at, act| match act {
            Act::Astray { node, about, .. } => {
                let master = self.master_of(*node, at)?;
                let name = self.names.of_node(*node);
                let question = format!("not {name} info master_link_status = up");
                let what = format!("{name} cannot find its master");
                about.contains(&master).then_some((what, question))
            }
            _ => None,
        })
    }

    /// Suggests questions about masters that were unavailable but were not replaced.
    fn not_replaced(&self) -> Vec<Prompt> {
        let mut prompts = Vec::new();
        for (node, view) in self.view_before(self.hindsight.first_action).nodes() {
            if let Some(id) = view.id()
                && view.owns_slots(id)
            {
                prompts.extend(self.prompt_if_not_replaced(node, id));
            }
        }
        prompts
    }

    /// Suggests a question if `master` was unavailable and no replica ever took over.
    fn prompt_if_not_replaced(&self, master: NodeNo, id: NodeIx) -> Option<Prompt> {
        let failures = &self.story.failures;
        if failures.failovers.iter().any(|failover| failover.master == Some(master)) {
            return None;
        }

        // Partitions and quick restarts only matter if the master was marked as FAIL.
        let episode = failures.of_id(id, self.story.turns.len()).find(|episode| {
            let was_down =
                matches!(episode.silence, Some(Silence::Dead | Silence::Paused | Silence::NewId));
            episode.failure.is_some()
                || (was_down && episode.length(self.story.ended) >= Span::secs(1))
        })?;

        let name = self.names.of_node(master);
        Some(Prompt {
            at: episode.from,
            what: format!("{name} is unreachable and is not replaced"),
            question: format!("why was {name} not replaced?"),
        })
    }

    fn losses(&self) -> Vec<Prompt> {
        if let Some(loss) = self.story.workloads.iter().find_map(|clients| clients.losses.first()) {
            return vec![Prompt {
                at: loss.acknowledged.map_or(self.zero, |(at, _)| at),
                what: "an acknowledged write is lost".to_owned(),
                question: format!("lost {}", quote_word(&loss.key)),
            }];
        }

        let Some(loss) = self.client_losses().first() else { return Vec::new() };
        vec![Prompt {
            at: loss.acknowledged.0,
            what: format!("an acknowledged {} is lost", loss.command),
            question: format!("lost {}", quote_word(&loss.key)),
        }]
    }
}
