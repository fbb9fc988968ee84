//! Explains PFAIL flags, epoch changes, slow failovers and recoveries.

use crate::trace::causes::is_repair;
use crate::trace::phases::{Outage, OutagePhase};
use crate::trace::why::{
    Answer, Explainer, Incident, SEE_TIMELINE, UNKNOWN_CAUSE, UnanswerableQuestion,
};
use crate::trace::{EventKind, summary};
use sim_core::{Span, Time};
use sim_engine::{Fault, NodeNo};
use sim_node::{AdminCommand, NodeRole, Notice, PfailReason, PromotionBasis};

const SAVE_TIME: Span = Span::millis(20);
const IMPORTED: &str = "it imported a slot, and its claim to that slot must be the newest";

fn not_found(message: &str, until: Option<Time>) -> UnanswerableQuestion {
    let period = if until.is_some() { "by that time" } else { "in this run" };
    UnanswerableQuestion { message: format!("{message} {period}"), hint: SEE_TIMELINE.to_owned() }
}

impl Explainer<'_> {
    /// Explains the first timeout on a node, or the last one up to `at`.
    pub(super) fn explain_pfail(
        &self,
        node: NodeNo,
        at: Option<Time>,
    ) -> Result<Answer, UnanswerableQuestion> {
        let name = self.names.name(node);
        let found = self.find_event(at, |event| match event.kind {
            EventKind::Notice(
                _,
                Notice::Pfail { peer, reason: PfailReason::PingTimeout { .. } },
            ) => self.trace.node(peer) == Some(node),
            _ => false,
        });
        let Some(event) = found else {
            return Err(not_found(&format!("no node flagged {name} as PFAIL"), at));
        };

        let observer =
            self.trace.events[event].kind.node().map_or("a node", |by| self.names.name(by));
        let mut answer = self.explain_event(format!("{observer} flags {name} as PFAIL"), event);
        answer.notes.push(
            "PFAIL is one node's suspicion; it becomes FAIL once a majority of the masters share it"
                .to_owned(),
        );
        Ok(answer)
    }

    /// Explains the first change of a master's config epoch, or the last one up to `at`.
    pub(super) fn explain_epoch_change(
        &self,
        node: Option<NodeNo>,
        at: Option<Time>,
    ) -> Result<Answer, UnanswerableQuestion> {
        let found = self.find_event(at, |event| match event.kind {
            EventKind::Notice(by, Notice::ConfigEpoch { node: of, .. }) => {
                self.trace.node(of) == Some(by) && node.is_none_or(|node| node == by)
            }
            _ => false,
        });
        let change = found.map(|event| (event, &self.trace.events[event].kind));
        let Some((event, &EventKind::Notice(master, Notice::ConfigEpoch { epoch, .. }))) = change
        else {
            let denial = match node {
                Some(node) => {
                    format!("the config epoch of {} did not change", self.names.name(node))
                }
                None => "no master's config epoch changed".to_owned(),
            };
            return self.explain_failed_election(node, at).ok_or_else(|| not_found(&denial, at));
        };

        let name = self.names.name(master);
        let claim = format!("{name} gets config epoch {}", epoch.0);
        let promotion = self.notices_of(master, self.trace.events.len()).find(
            |(_, notice)| matches!(*notice, Notice::Promoted { epoch: won, .. } if won == epoch),
        );
        let Some((promotion, Notice::Promoted { basis, .. })) = promotion else {
            let reason = self.explain_epoch_bump(master, event);
            let mut answer = Answer { reason, ..self.explain_event(claim, event) };
            if answer.reason.is_none() {
                answer.notes.push(UNKNOWN_CAUSE.to_owned());
            }
            return Ok(answer);
        };

        let because = match basis {
            PromotionBasis::Votes { .. } => format!(
                "it won the election of epoch {}, and its claim to the slots must be the newest",
                epoch.0
            ),
            PromotionBasis::Takeover => {
                "CLUSTER FAILOVER TAKEOVER takes a new epoch without an election".to_owned()
            }
        };
        Ok(Answer { reason: Some(because), ..self.explain_event(claim, promotion) })
    }

    /// Explains a new config epoch that no promotion has brought.
    fn explain_epoch_bump(&self, master: NodeNo, event: usize) -> Option<String> {
        // The notices of a command and of its effect follow the same save of nodes.conf.
        let events = &self.trace.events;
        let earlier = self.notices_of(master, event).rev();
        let recent =
            earlier.take_while(|&(index, _)| events[index].at + SAVE_TIME >= events[event].at);
        let mut recent = recent.map(|(_, notice)| notice);
        let order = recent.find(|notice| {
            matches!(notice, Notice::AdminCommandReceived(_) | Notice::SlotsImported { .. })
        });

        let view = self.view_before(event);
        let own = view.node(master);
        let rival = own.known().find(|&peer| {
            Some(peer) != own.id()
                && own.role_of(peer) == NodeRole::Master
                && view
                    .named(peer)
                    .is_some_and(|node| view.node(node).config_epoch() == own.config_epoch())
        });
        Some(match order {
            Some(Notice::AdminCommandReceived(AdminCommand::SetSlotNode(_, owner)))
                if Some(owner) == own.id() =>
            {
                IMPORTED.to_owned()
            }
            Some(Notice::SlotsImported { .. }) => IMPORTED.to_owned(),
            Some(Notice::AdminCommandReceived(AdminCommand::ChangeEpoch)) => {
                "it received CLUSTER BUMPEPOCH or SET-CONFIG-EPOCH".to_owned()
            }
            Some(Notice::AdminCommandReceived(AdminCommand::Reset)) => {
                "it received CLUSTER RESET".to_owned()
            }
            _ => format!(
                "{} had the same one, and those of masters must differ",
                self.name_of(rival?)
            ),
        })
    }

    /// Explains a new current epoch that has not become any config epoch.
    fn explain_failed_election(&self, node: Option<NodeNo>, at: Option<Time>) -> Option<Answer> {
        let event = self.find_event(at, |event| match event.kind {
            EventKind::Notice(by, Notice::Election { .. }) => node.is_none_or(|node| node == by),
            _ => false,
        })?;
        let EventKind::Notice(replica, Notice::Election { epoch, .. }) =
            self.trace.events[event].kind
        else {
            return None;
        };
        let claim = format!("{} raises the current epoch to {}", self.names.name(replica), epoch.0);
        let reason = Some("each election takes a new epoch, even if it fails".to_owned());
        Some(Answer { reason, ..self.explain_event(claim, event) })
    }

    /// Explains the end of the longest outage, or of the last one that ended up to `at`.
    pub(super) fn explain_recovery(
        &self,
        at: Option<Time>,
    ) -> Result<Answer, UnanswerableQuestion> {
        let outages = Outage::all(self.trace);
        let mut ended = outages.iter().filter(|outage| !outage.is_ongoing);
        let found = match at {
            Some(at) => ended.rfind(|outage| outage.to <= at),
            None => ended.max_by_key(|outage| outage.length()),
        };
        let Some(outage) = found else { return Err(not_found("no outage ended", at)) };

        // The chain leads to the last change of state on the node that clients waited for.
        let last = outage.downtime.periods().iter().max_by_key(|period| period.to);
        let node = last.and_then(|period| period.service.node);
        let event = self.find_event(Some(outage.to), |event| match event.kind {
            _ if event.at <= outage.from => false,
            EventKind::Notice(by, Notice::State { ok: true, .. }) => Some(by) == node,
            EventKind::Notice(_, notice) => {
                matches!(notice, Notice::Promoted { .. } | Notice::Serving)
            }
            EventKind::Fault(ref fault) => is_repair(fault) || matches!(fault, Fault::Resume(_)),
            _ => false,
        });
        let answer = self.answer("the outage ends".to_owned(), event.as_slice());
        Ok(Answer { from: Some(outage.to), is_instant: true, ..answer })
    }

    /// Explains a failover by the longest phase before the promotion.
    pub(super) fn explain_slow_failover(
        &self,
        node: Option<NodeNo>,
        at: Option<Time>,
    ) -> Result<Answer, UnanswerableQuestion> {
        let mut answer = self.explain_incident(Incident::Failover(node), at)?;
        let Some(promoted) = answer.from.filter(|_| answer.is_instant) else { return Ok(answer) };
        let Some(outage) = Outage::at(self.trace, promoted) else {
            answer.notes.push("clients had no outage at that time".to_owned());
            return Ok(answer);
        };

        let phases = outage.rounded_phases().into_iter().filter(|phase| phase.from < promoted);
        let clipped = phases.map(|phase| OutagePhase { to: phase.to.min(promoted), ..phase });
        let Some(longest) = clipped.max_by_key(OutagePhase::length) else { return Ok(answer) };
        answer.claim +=
            &format!(" after {}", summary::format_duration(promoted.since(outage.from)));
        answer.reason = Some(format!(
            "{} of that went to the phase `{}`",
            summary::format_duration(longest.length()),
            longest.kind.name()
        ));
        Ok(answer)
    }
}
