//! Explains the outages that WAIT causes.

use crate::trace::why::{Answer, ChainStep, Explainer, UnanswerableQuestion};
use crate::trace::{EventKind, WaitOutage};
use sim_core::{Slot, Span, Time};

impl Explainer<'_> {
    /// Explains the worst outage, optionally of one slot or at one time. If WAIT has caused a shorter
    /// one, a note describes that.
    pub(super) fn explain_worst_outage(
        &self,
        slot: Option<Slot>,
        at: Option<Time>,
    ) -> Result<Answer, UnanswerableQuestion> {
        let of_service = self.explain_worst_downtime(slot, at);
        let mut candidates = self.trace.wait_outages();
        candidates.retain(|it| {
            it.outage.to >= self.outages_since
                && slot.is_none_or(|slot| it.slots().contains(slot))
                && at.is_none_or(|at| it.period.contains(&at))
        });
        let Some(of_wait) = candidates.iter().max_by_key(|it| it.outage.unconfirmed_time()) else {
            return of_service;
        };

        let note = of_wait.sentence(self.trace, &self.names).trim_end_matches('.').to_owned();
        let mut answer = match of_service {
            Ok(answer) if self.length(&answer) >= of_wait.outage.unconfirmed_time() => answer,
            _ => self.explain_wait_outage(of_wait),
        };
        answer.notes.push(note);
        Ok(answer)
    }

    fn length(&self, answer: &Answer) -> Span {
        answer.to.unwrap_or(self.trace.ended_at).since(answer.from.unwrap_or(Time::ZERO))
    }

    fn explain_wait_outage(&self, outage: &WaitOutage) -> Answer {
        let from = outage.period.start;
        let end = self.events_until(from);

        // Without an exit or a promotion, the last fault has hindered the replicas.
        let master = outage.master(self.trace, outage.middle());
        let mut triggers = master.map(|it| self.missing_replicas(it, end)).unwrap_or_default();
        if triggers.is_empty() {
            let mut earlier = self.trace.events[..end].iter();
            triggers.extend(earlier.rposition(|event| matches!(event.kind, EventKind::Fault(_))));
        }

        let mut answer = self.answer(outage.claim(), &triggers);
        answer.reason = outage.reason(self.trace, &self.names);
        answer.from = Some(from);
        answer.to = Some(outage.period.end);

        let text = "the first write that WAIT does not confirm is sent".to_owned();
        let causes = Vec::from_iter(answer.chain.len().checked_sub(1));
        answer.chain.push(ChainStep { at: from, until: from, text, causes });
        answer
    }
}
