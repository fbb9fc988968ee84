//! Suggests questions about the main events of a run.

use crate::trace::causes::NoReplyCause;
use crate::trace::why::{Answer, Explainer};
use crate::trace::{EventKind, Trace};
use sim_core::{NodeIx, SharedSort, Span, Time};
use sim_engine::NodeNo;
use sim_node::{FailEvidence, NodeRole, Notice};
use sim_scenario::step::quote_word;

/// The maximum number of suggestions, not counting invariant violations.
const SUGGESTIONS_MAX: usize = 12;
/// The maximum number of suggestions of one kind.
const PER_KIND_MAX: usize = 3;

/// A suggested question.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SuggestedQuestion {
    /// The time of the event that the question is about.
    pub at: Time,
    /// A description of the event.
    pub(crate) description: String,
    pub question: String,
}

/// Returns questions about the main events of a run, in chronological order.
#[must_use]
pub fn suggested_questions(trace: &Trace<'_>) -> Vec<SuggestedQuestion> {
    let explainer = Explainer::new(trace);

    // Earlier kinds take priority when the list is truncated.
    let mut all = Vec::new();
    for find in [
        Explainer::key_loss_questions,
        Explainer::loss_questions,
        Explainer::outage_questions,
        Explainer::no_failover_questions,
        Explainer::promotion_questions,
        Explainer::failure_questions,
        Explainer::failed_migration_questions,
        Explainer::lost_master_questions,
        Explainer::demotion_questions,
        Explainer::refusal_questions,
    ] {
        let mut found: Vec<SuggestedQuestion> = find(&explainer);
        found.truncate(PER_KIND_MAX);
        all.extend(found);
    }
    all.truncate(SUGGESTIONS_MAX);

    // Violations are always listed.
    for violation in &trace.violations {
        let question = format!("broken {}", violation.invariant);
        all.push(SuggestedQuestion {
            at: violation.at,
            description: violation.kind.message().to_owned(),
            question,
        });
    }
    all.shared_sort_by_key(|prompt| prompt.at);
    all
}

impl Explainer<'_> {
    /// Calls `ask` on each event and collects the suggested questions, skipping duplicates.
    fn collect_questions(
        &self,
        ask: impl Fn(usize, &EventKind) -> Option<(String, String)>,
    ) -> Vec<SuggestedQuestion> {
        let mut found: Vec<SuggestedQuestion> = Vec::new();
        for (at, event) in self.trace.events.iter().enumerate().skip(self.annotations.first_action)
        {
            if let Some((description, question)) = ask(at, &event.kind)
                && !event.is_loaded_state
                && found.iter().all(|other| other.question != question)
            {
                found.push(SuggestedQuestion { at: event.at, description, question });
            }
        }
        found
    }

    fn failure_questions(&self) -> Vec<SuggestedQuestion> {
        self.collect_questions(|_, kind| match kind {
            EventKind::Notice(
                _,
                Notice::Fail { peer, evidence: FailEvidence::Majority { .. } },
            ) => {
                let name = self.names.name(self.trace.node(*peer)?);
                Some((format!("{name} is marked as FAIL"), format!("why did {name} fail?")))
            }
            _ => None,
        })
    }

    fn promotion_questions(&self) -> Vec<SuggestedQuestion> {
        self.collect_questions(|_, kind| match kind {
            EventKind::Notice(successor, Notice::Promoted { old_master, .. }) => {
                let successor = self.names.name(*successor);
                let old_master = self.trace.node(*old_master)?;
                let what = format!("{successor} takes over from {}", self.names.name(old_master));
                Some((what, format!("why did {successor} take over?")))
            }
            _ => None,
        })
    }

    fn outage_questions(&self) -> Vec<SuggestedQuestion> {
        if let Ok(Answer { claim, from: Some(at), .. }) = self.explain_worst_outage(None, None) {
            return vec![SuggestedQuestion {
                at,
                description: claim,
                question: "why was there an outage?".to_owned(),
            }];
        }
        self.collect_questions(|_, kind| match kind {
            EventKind::Notice(node, Notice::State { ok: false, .. }) => {
                let what = format!("{} refuses clients", self.names.name(*node));
                Some((what, "why did the cluster fail?".to_owned()))
            }
            _ => None,
        })
    }

    fn failed_migration_questions(&self) -> Vec<SuggestedQuestion> {
        let mut found = self.collect_questions(|_, kind| match kind {
            EventKind::Notice(_, Notice::SlotMigration { to, is_start: false, .. }) => {
                let to = self.names.name(self.trace.node(*to)?);
                let what = format!("{to} fails to import slots");
                Some((what, "why did the migration fail?".to_owned()))
            }
            _ => None,
        });
        found.truncate(1);
        found
    }

    fn demotion_questions(&self) -> Vec<SuggestedQuestion> {
        self.collect_questions(|at, kind| match kind {
            EventKind::Notice(node, Notice::Role { node: of, role: NodeRole::Replica(_) })
                if self.trace.node(*of) == Some(*node) =>
            {
                let view = self.view_before(self.annotations.first_action.min(at));
                let was_master = view.node(*node).role() == NodeRole::Master;
                let name = self.names.name(*node);
                let suggestion =
                    (format!("{name} is a replica"), format!("why is {name} a replica?"));
                was_master.then_some(suggestion)
            }
            _ => None,
        })
    }

    fn refusal_questions(&self) -> Vec<SuggestedQuestion> {
        let mut found = self.collect_questions(|_, kind| match kind {
            EventKind::CommandRejected(node, command, error)
                if error.starts_with("CLUSTERDOWN") =>
            {
                let question = format!("{} refused {command}", self.names.name(*node));
                let is_short = question.len() < 40 && !question.contains(['"', '\'']);
                is_short.then(|| (format!("a client gets {error}"), question))
            }
            _ => None,
        });
        found.truncate(1);
        found
    }

    fn lost_master_questions(&self) -> Vec<SuggestedQuestion> {
        self.collect_questions(|at, kind| match kind {
            EventKind::StaleAddresses { node, peers, .. } => {
                let master = self.master_of(*node, at)?;
                let name = self.names.name(*node);
                let question = format!("not {name} info master_link_status = up");
                let what = format!("{name} cannot find its master");
                peers.contains(&master).then_some((what, question))
            }
            _ => None,
        })
    }

    /// Suggests questions about masters that were unavailable but were not replaced.
    fn no_failover_questions(&self) -> Vec<SuggestedQuestion> {
        let mut questions = Vec::new();
        for (node, view) in self.view_before(self.annotations.first_action).nodes() {
            if let Some(id) = view.id()
                && view.owns_slots(id)
            {
                questions.extend(self.no_failover_question(node, id));
            }
        }
        questions
    }

    /// Suggests a question if `master` was unavailable and no replica ever took over.
    fn no_failover_question(&self, master: NodeNo, id: NodeIx) -> Option<SuggestedQuestion> {
        let failures = &self.trace.failures;
        if failures.failovers.iter().any(|failover| failover.master == Some(master)) {
            return None;
        }

        // Partitions and quick restarts only matter if the master was marked as FAIL.
        let episode = failures.episodes_of(id, self.trace.events.len()).find(|episode| {
            let was_down = matches!(
                episode.cause,
                Some(
                    NoReplyCause::Dead
                        | NoReplyCause::Paused
                        | NoReplyCause::Saving
                        | NoReplyCause::Flushing
                        | NoReplyCause::Loading
                        | NoReplyCause::NewId
                )
            );
            episode.fail_event.is_some()
                || (was_down && episode.length(self.trace.ended_at) >= Span::secs(1))
        })?;

        let name = self.names.name(master);
        Some(SuggestedQuestion {
            at: episode.from,
            description: format!("{name} is unreachable and is not replaced"),
            question: format!("why was {name} not replaced?"),
        })
    }

    fn loss_questions(&self) -> Vec<SuggestedQuestion> {
        if let Some(loss) = self.trace.workloads.iter().find_map(|clients| clients.losses.first()) {
            return vec![SuggestedQuestion {
                at: loss.acknowledged.map_or(self.time_origin, |(at, _)| at),
                description: "an acknowledged write is lost".to_owned(),
                question: format!("lost {}", quote_word(&loss.key)),
            }];
        }

        let Some(loss) = self.client_losses().first() else { return Vec::new() };
        vec![SuggestedQuestion {
            at: loss.acknowledged.0,
            description: format!("an acknowledged {} is lost", loss.command),
            question: format!("lost {}", quote_word(&loss.key)),
        }]
    }
}
