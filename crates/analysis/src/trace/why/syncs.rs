//! Explains why a replica cannot sync.

use crate::trace::why::addresses::{MASTER_LINK, master_link_owner};
use crate::trace::why::target::ConditionInterval;
use crate::trace::why::{Answer, Explainer, Subject, UnanswerableQuestion};
use crate::trace::{FailedSync, FailedSyncEnd, describe_sync_failure};
use sim_core::Time;
use sim_engine::NodeNo;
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

    /// Explains why a replication link is not up, if the replica's syncs fail during the interval.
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
        })?;

        let claim = self.describe_subject(subject, interval.holds);
        Some(Answer { to: interval.to, ..self.answer_about_period(claim, period) })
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
