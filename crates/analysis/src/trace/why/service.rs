//! Answers questions about outages from the [record of service](sim_engine).

use crate::trace::format::{slots_phrase, verb};
use crate::trace::summary;
use crate::trace::why::{
    Answer, ChainStep, Explainer, SEE_TIMELINE, Subject, UnanswerableQuestion,
};
use crate::trace::{EventKind, TaskPeriod, TraceEvent, service_text};
use sim_core::{Slot, Time};
use sim_engine::{Downtime, Fault, NodeNo, OutageCause, OutagePeriod, Site};
use sim_node::{Access, AdminCommand, NodeRole, Notice, PauseReason, UnavailableCause};
use sim_scenario::condition::{ClusterInfoState, Condition};

pub(super) const CLUSTER_OK: Subject = Subject::Condition(Condition::Cluster(ClusterInfoState::Ok));

impl Explainer<'_> {
    /// Explains the worst outage of the service, ignoring WAIT. `slot` and `at` narrow the choice.
    pub(super) fn explain_worst_downtime(
        &self,
        slot: Option<Slot>,
        at: Option<Time>,
    ) -> Result<Answer, UnanswerableQuestion> {
        // The majority's outage explains a failover, but clients that stay behind can have others.
        let record = &self.trace.service;
        let is_recent = |period: &OutagePeriod| period.to >= self.outages_since;
        let mut downtime = record.majority_history().downtime().filter(is_recent);
        let is_asked = |period: &OutagePeriod| {
            at.is_none_or(|at| is_during(period, at))
                && slot.is_none_or(|slot| (period.first..=period.last).contains(&slot))
        };
        if !downtime.periods().iter().any(is_asked) {
            downtime = record.clients.downtime().filter(is_recent);
        }
        if let Some(slot) = slot {
            downtime = slot_downtime(&downtime, slot);
        }
        let selected = downtime.filter(|period| at.is_none_or(|at| is_during(period, at)));
        let mut answer = match selected.by_cause().first() {
            Some(worst) => self.explain_outage(worst),
            None => return Err(self.no_outage_error(slot, at)),
        };

        let remarks = summary::remarks(self.trace, &self.names);
        answer.notes.extend(remarks.iter().map(|sentence| as_note(sentence)));
        // Otherwise, the phases that precede the answer give the figures.
        if slot.is_some() || downtime.intervals().len() > 1 {
            answer.notes.push(self.service_summary());
        }

        // The final cluster state may explain why the outage never ends.
        if selected.is_ongoing()
            && let Ok(state_answer) = self.explain_false(&CLUSTER_OK, Some(self.trace.ended_at))
        {
            answer.notes.extend(state_answer.notes);
        }
        Ok(answer)
    }

    /// Explains the ongoing interval of a cause, or else its longest one.
    fn explain_outage(&self, cause: &OutageCause) -> Answer {
        // The order is reversed so that the earliest interval wins a tie.
        let intervals = cause.downtime.intervals().into_iter().rev();
        let (from, to) = intervals
            .max_by_key(|&(from, to)| {
                let is_ongoing = cause.downtime.is_ongoing() && to == self.trace.ended_at;
                (is_ongoing, to.since(from))
            })
            .expect("a cause has at least one outage");
        let mut downtime = cause.downtime.filter(|period| (from..=to).contains(&period.from));
        if downtime.is_ongoing() {
            // The answer says "onwards", which is false for slots that have recovered.
            let ongoing_slots = downtime.filter(|period| period.is_ongoing).slots();
            downtime =
                downtime.filter(|period| ongoing_slots.overlaps_range(period.first, period.last));
        }
        let from = downtime.periods().first().map_or(from, |period| period.from);
        let mut nodes: Vec<NodeNo> =
            downtime.periods().iter().filter_map(|period| period.service.node).collect();
        nodes.sort_unstable();
        nodes.dedup();

        let slots = downtime.slots();
        let were = verb(slots.len().into(), "was", "were");
        let claim = match cause.service.access {
            Access::WritesPostponed(_) => format!("writes to {} were held", slots_phrase(&slots)),
            Access::WritesRefused(_) => format!("writes to {} were refused", slots_phrase(&slots)),
            Access::Down(_) | Access::Served => format!("{} {were} down", slots_phrase(&slots)),
        };
        let earliest = downtime.periods().iter().take_while(|period| period.from == from);
        let triggers: Vec<usize> =
            earliest.flat_map(|period| self.trigger_events(period)).collect();

        let mut answer = self.answer(claim, &triggers);
        answer.reason = Some(service_text::reason(&cause.service, &nodes, &self.names));
        if let [node] = nodes[..]
            && let Some(task) = downtime.periods().first().and_then(|it| self.task_behind(it))
        {
            let predicate = task.past_predicate(&self.names);
            answer.reason = Some(format!("{} {predicate}", self.names.name(node)));
        }
        let are_clients_cut_off = self.trace.service.clients.outages().iter().any(|period| {
            period.service.access == cause.service.access
                && is_during(period, from)
                && period.service.node.is_some_and(|node| nodes.contains(&node))
        });
        if cause.service.access == Access::Down(UnavailableCause::Unreachable)
            && !are_clients_cut_off
        {
            answer.reason = Some(format!(
                "the majority got no replies in time from {}",
                self.names.list(&nodes)
            ));
        }
        answer.from = Some(from);
        answer.to = if downtime.is_ongoing() { None } else { Some(to) };

        // Extend the chain to the start of the outage if it stops short of it.
        if answer.chain.last().is_some_and(|last| last.until < from) {
            let earlier = self.trace.service.majority_history().outages();
            let is_continued = earlier.iter().any(|period| period.from < from && from <= period.to);
            let text =
                if is_continued { "this part of the outage begins" } else { "the outage begins" };
            let causes = vec![answer.chain.len() - 1];
            answer.chain.push(ChainStep { at: from, until: from, text: text.to_owned(), causes });
        }
        answer
    }

    fn no_outage_error(&self, slot: Option<Slot>, at: Option<Time>) -> UnanswerableQuestion {
        let clients = &self.trace.service.clients;
        let subject = slot.map_or("all slots were".to_owned(), |slot| format!("slot {slot} was"));
        let message = match at {
            _ if clients.is_empty() => "no slots were assigned in this run".to_owned(),
            Some(at) if at < clients.start() => {
                "the cluster was still starting at that time".to_owned()
            }
            Some(_) => format!("{subject} served at that time"),
            None => format!("{subject} served throughout the run"),
        };
        UnanswerableQuestion { message, hint: SEE_TIMELINE.to_owned() }
    }

    /// Returns the downtime of each slot range, as in `sim timeline --full`.
    fn service_summary(&self) -> String {
        as_note(&service_text::summary(&self.trace.service.clients))
    }

    /// Adds the clients' downtime to the result of a question about `cluster_state`. That state can
    /// be `ok` during an outage, and its periods are not those of the outages.
    pub(super) fn with_downtime(
        &self,
        result: Result<Answer, UnanswerableQuestion>,
    ) -> Result<Answer, UnanswerableQuestion> {
        let causes = self.trace.service.clients.downtime().by_cause();
        let mut notes = vec![self.service_summary()];
        notes.extend(
            causes.first().map(|worst| as_note(&service_text::describe_cause(worst, &self.names))),
        );
        match result {
            Ok(mut answer) => {
                answer.notes.extend(notes);
                Ok(answer)
            }
            Err(error) if causes.is_empty() => Err(error),
            Err(UnanswerableQuestion { message, .. }) => {
                let hint = format!("ask \"why was there an outage?\". {}", notes.join(". "));
                Err(UnanswerableQuestion { message, hint })
            }
        }
    }

    /// Returns the outage in which `node` replied with `error`, unless a notice explains the error.
    pub(super) fn outage_for_error(
        &self,
        node: NodeNo,
        error: &str,
        at: Time,
    ) -> Option<OutagePeriod> {
        let cause = match error.split(' ').next()? {
            "NOREPLICAS" => UnavailableCause::NoReplicas,
            "OOM" => UnavailableCause::OutOfMemory,
            "BUSY" => UnavailableCause::BusyScript,
            _ => return None,
        };
        self.trace.service.clients.outages().into_iter().find(|period| {
            period.service.node == Some(node)
                && period.service.access.cause() == Some(cause)
                && is_during(period, at)
        })
    }

    /// Returns the recorded events that began an outage. Some obstacles have none.
    pub(super) fn trigger_events(&self, period: &OutagePeriod) -> Vec<usize> {
        let earlier = &self.trace.events[..self.events_until(period.from)];
        let (Some(node), Some(cause)) = (period.service.node, period.service.access.cause()) else {
            return Vec::new();
        };
        if let Some(task) = self.task_behind(period) {
            return vec![task.start];
        }
        if cause == UnavailableCause::NoReplicas {
            return self.missing_replicas(node, earlier.len());
        }
        Vec::from_iter(
            earlier.iter().rposition(|event| causes_obstacle(event, cause, node, period)),
        )
    }

    /// Returns the save or the load because of which a node does not serve its slots.
    fn task_behind(&self, period: &OutagePeriod) -> Option<&TaskPeriod> {
        let cause = period.service.access.cause()?;
        if !matches!(
            cause,
            UnavailableCause::Blocked
                | UnavailableCause::Loading
                | UnavailableCause::ClusterDown(_)
        ) {
            return None;
        }
        self.trace.tasks.silencing(period.service.node?, self.events_until(period.from))
    }

    /// Returns the events that left a master without replicas before event `end`: their exits, or
    /// its own promotion if no node replicates it.
    pub(super) fn missing_replicas(&self, master: NodeNo, end: usize) -> Vec<usize> {
        let view = self.view_before(end);
        let replica_of_master = NodeRole::Replica(view.node(master).id());
        let mut replicas =
            view.nodes().filter(|(_, node)| node.role() == replica_of_master).peekable();
        if replicas.peek().is_none() {
            let mut decisions = self.notices_of(master, end);
            let promotion =
                decisions.rfind(|(_, notice)| matches!(notice, Notice::Promoted { .. }));
            return Vec::from_iter(promotion.map(|(index, _)| index));
        }

        let mut exits = Vec::new();
        for (replica, _) in replicas.filter(|(_, node)| !node.is_running()) {
            let mut events = self.trace.events[..end].iter();
            exits.extend(events.rposition(|event| {
                event.kind.is_crash_or_exit() && event.kind.node() == Some(replica)
            }));
        }
        exits
    }
}

/// Returns true if an event puts `cause` in the way of the clients of `node`.
fn causes_obstacle(
    event: &TraceEvent,
    cause: UnavailableCause,
    node: NodeNo,
    period: &OutagePeriod,
) -> bool {
    let client_paths = [(Site::Clients, Site::Node(node)), (Site::Node(node), Site::Clients)];
    match (cause, &event.kind) {
        (UnavailableCause::StaleAddress, EventKind::Fault(Fault::Move(moved, _))) => *moved == node,
        (UnavailableCause::Suspended, EventKind::Fault(Fault::Pause(paused))) => *paused == node,
        (
            UnavailableCause::Pause(PauseReason::Shutdown),
            EventKind::Fault(Fault::Terminate(stopped)),
        ) => *stopped == node,
        (UnavailableCause::Unreachable, EventKind::Fault(Fault::Partition(_) | Fault::Cut(_)))
            if event.at == period.from =>
        {
            true
        }
        (UnavailableCause::Unreachable, EventKind::Fault(Fault::Cut(paths))) => {
            client_paths.iter().any(|path| paths.contains(path))
        }
        (UnavailableCause::Unreachable, &EventKind::Fault(Fault::Loss(from, to, _))) => {
            client_paths.contains(&(from, to))
        }
        (
            UnavailableCause::RedirectLoop,
            EventKind::Notice(_, Notice::AdminCommandReceived(AdminCommand::Migrate(slot))),
        ) => *slot == period.first,

        // The remaining obstacles arise on the node itself.
        (_, kind) if kind.node() != Some(node) => false,
        (UnavailableCause::Stopped, kind) => kind.is_crash_or_exit(),
        (UnavailableCause::Blocked, EventKind::Notice(_, Notice::DebugSleep(span))) => {
            event.at + *span > period.from
        }
        (UnavailableCause::Loading | UnavailableCause::ClusterDown(_), EventKind::Started(..))
        | (
            UnavailableCause::ClusterDown(_),
            EventKind::Notice(_, Notice::State { ok: false, .. }),
        )
        | (
            UnavailableCause::Pause(PauseReason::Failover),
            EventKind::Notice(_, Notice::WritesPaused(_)),
        ) => true,
        _ => false,
    }
}

fn slot_downtime(downtime: &Downtime, slot: Slot) -> Downtime {
    let mut periods = downtime.periods().to_vec();
    periods.retain(|period| (period.first..=period.last).contains(&slot));
    for period in &mut periods {
        period.first = slot;
        period.last = slot;
    }
    periods.into_iter().collect()
}

fn is_during(period: &OutagePeriod, at: Time) -> bool {
    period.from <= at && (at < period.to || period.is_ongoing)
}

/// Removes the full stop, which the report adds to each note.
fn as_note(sentence: &str) -> String {
    sentence.trim_end_matches('.').to_owned()
}
