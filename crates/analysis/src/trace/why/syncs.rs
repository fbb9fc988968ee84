//! Explains why a replica cannot sync, or takes long to.

use crate::trace::why::addresses::{MASTER_LINK, master_link_owner};
use crate::trace::why::target::ConditionInterval;
use crate::trace::why::{Answer, Explainer, Subject, UnanswerableQuestion};
use crate::trace::{FailedSync, FailedSyncEnd, describe_sync_failure};
use sim_core::{Span, Time};
use sim_engine::NodeNo;
use sim_node::DataTask;
use sim_scenario::query::{ClientQuery, ReplyCheck};

impl Explainer<'_> {
    /// Explains the failed syncs of `node`, or of any replica, at a time. Without a time, a failure
    /// that lasts is preferred.
    pub(super) fn explain_failed_sync(
        &self,
        node: Option<NodeNo>,
        at: Option<Time>,
    ) -> Result<Answer, UnanswerableQuestion> {
        let mut periods = self.trace.failed_syncs();
        periods.retain(|period| {
            node.is_none_or(|node| node == period.replica)
                && at.is_none_or(|at| self.overlaps(period, at, None))
                && at.is_none_or(|at| self.start_of(period).is_none_or(|start| start <= at))
        });
        let lasting = periods.iter().find(|period| period.end == FailedSyncEnd::Ongoing);
        let Some(period) = lasting.or(periods.first()) else {
            let (from, to) = at.map_or((Time::ZERO, None), |at| (at, Some(at + Span::micros(1))));
            if let Some(answer) = self.explain_slow_sync(node, from, to) {
                return Ok(answer);
            }
            let when = if at.is_some() { "at that time" } else { "in this run" };
            let of = node.map(|node| format!(" of {}", self.names.name(node))).unwrap_or_default();
            let name = node.map_or("NODE", |node| self.names.name(node));
            return Err(UnanswerableQuestion {
                message: format!("no sync{of} failed on a password or an RDB format {when}"),
                hint: format!(
                    "ask \"not {name} info {MASTER_LINK} = up\" about a link that is down"
                ),
            });
        };

        let claim = format!("{} cannot sync", self.names.name(period.replica));
        Ok(self.answer_about_period(claim, period))
    }

    /// Explains why a replication link is not up, if the replica's syncs fail or are slow during the interval.
    pub(super) fn explain_link_by_failed_sync(
        &self,
        subject: &Subject,
        interval: &ConditionInterval,
    ) -> Option<Answer> {
        let replica = master_link_owner(subject)?;
        let Subject::Reply(ClientQuery { check: ReplyCheck::Equal(status), .. }) = subject else {
            return None;
        };
        let is_link_down = (status.at(0) == "down") == interval.holds;
        if !is_link_down {
            return None;
        }

        let periods = self.trace.failed_syncs();
        let period = periods.iter().rfind(|period| {
            period.replica == replica && self.overlaps(period, interval.from, interval.to)
        });

        let claim = self.describe_subject(subject, interval.holds);
        let Some(period) = period else {
            let answer = self.explain_slow_sync(Some(replica), interval.from, interval.to)?;
            return Some(Answer { claim, ..answer });
        };
        Some(Answer { to: interval.to, ..self.answer_about_period(claim, period) })
    }

    /// Explains an overflowing output buffer, or else the last long resync or load, of a replica at
    /// some time from `from` to `to`.
    fn explain_slow_sync(
        &self,
        node: Option<NodeNo>,
        from: Time,
        to: Option<Time>,
    ) -> Option<Answer> {
        let time_of = |event: usize| self.trace.events[event].at;
        let is_asked = |replica: NodeNo, start: usize, end: Option<usize>| {
            node.is_none_or(|node| node == replica)
                && to.is_none_or(|to| time_of(start) < to)
                && end.is_none_or(|end| time_of(end) > from)
        };
        let answer = |replica: NodeNo, reason: String, start: usize, end: Option<usize>| Answer {
            reason: Some(reason),
            from: Some(time_of(start)),
            to: end.map(time_of),
            ..self.answer(format!("{} is not synced", self.names.name(replica)), &[start])
        };

        let tasks = &self.trace.tasks;
        let mut overflows = tasks.overflows.iter();
        if let Some(overflow) = overflows.rfind(|it| is_asked(it.replica, it.drops[0], it.end)) {
            let reason = overflow.describe(&self.names);
            return Some(answer(overflow.replica, reason, overflow.drops[0], overflow.end));
        }

        let period = tasks.periods.iter().rfind(|period| {
            let delays_sync = period.task == DataTask::Resync
                || period.task == DataTask::StartupLoad && period.master.is_some();
            delays_sync && is_asked(period.node, period.start, period.end)
        })?;
        let reason = if period.task == DataTask::Resync {
            format!("it needs a full resync: {}", period.resync_times())
        } else {
            format!("it {}", period.past_predicate(&self.names))
        };
        Some(answer(period.node, reason, period.start, period.end))
    }

    fn answer_about_period(&self, claim: String, period: &FailedSync) -> Answer {
        Answer {
            reason: Some(describe_sync_failure(period.failure)),
            from: self.start_of(period),
            to: self.end_of(period),
            ..self.answer(claim, period.event.as_slice())
        }
    }

    /// Returns true if the period has a time in common with the interval from `from` to `to`.
    fn overlaps(&self, period: &FailedSync, from: Time, to: Option<Time>) -> bool {
        let starts_in_time = self.start_of(period).zip(to).is_none_or(|(start, to)| start < to);
        starts_in_time && self.end_of(period).is_none_or(|end| end > from)
    }

    fn start_of(&self, period: &FailedSync) -> Option<Time> {
        period.event.map(|event| self.trace.events[event].at)
    }

    fn end_of(&self, period: &FailedSync) -> Option<Time> {
        match period.end {
            FailedSyncEnd::Ongoing => None,
            FailedSyncEnd::Promoted(event) | FailedSyncEnd::Ended(event) => {
                Some(self.trace.events[event].at)
            }
        }
    }
}
