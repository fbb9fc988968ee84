//! Looks up the recorded decision behind an event.

use crate::story::Act;
use crate::story::why::Explainer;
use crate::story::why::chain::Chain;
use sim_engine::network::NodeNo;
use sim_node::effect::Notice;
use sim_node::effect::notice::{ManualFailoverKind, SwitchCause};
use sim_store::id::NodeIx;
use sim_store::time::Time;

impl Explainer<'_> {
    /// Returns the number of events up to and including the time `until`.
    pub(super) fn events_until(&self, until: Time) -> usize {
        self.story.turns.partition_point(|event| event.at <= until)
    }

    /// Returns a node's notices between time zero and event `end`, with their indices. State that
    /// was loaded from disk is left out.
    pub(super) fn decisions_of(
        &self,
        node: NodeNo,
        end: usize,
    ) -> impl DoubleEndedIterator<Item = (usize, Notice)> {
        (self.hindsight.first..end).filter_map(move |index| {
            let event = &self.story.turns[index];
            match event.act {
                Act::Notice(by, notice) if by == node && !event.is_found => Some((index, notice)),
                _ => None,
            }
        })
    }

    /// Returns a node's notices before event `before`, latest first.
    fn earlier_notices(&self, node: NodeNo, before: usize) -> impl Iterator<Item = Notice> {
        self.story.turns[..before].iter().rev().filter_map(move |event| match event.act {
            Act::Notice(by, notice) if by == node => Some(notice),
            _ => None,
        })
    }

    /// Returns the request behind a replica's last election, or `None` if it was automatic.
    pub(super) fn manual_failover(
        &self,
        replica: NodeNo,
        before: usize,
    ) -> Option<ManualFailoverKind> {
        let notices = self.earlier_notices(replica, before);
        let mut notices = notices.skip_while(|it| !matches!(it, Notice::Election { .. })).skip(1);
        notices.next().filter(|&it| it == Notice::ManualElection)?;
        notices.find_map(|notice| match notice {
            Notice::ManualFailover(kind) => Some(kind),
            _ => None,
        })
    }

    /// Explains why `node`, called `it`, became a replica of `master` in event `at`.
    pub(super) fn switch_reason(
        &self,
        node: NodeNo,
        master: NodeIx,
        at: usize,
        it: &str,
    ) -> Option<String> {
        let master = self.name_of(master);
        let has_migrated = || {
            let mut notices = self.earlier_notices(node, at);
            let last =
                notices.find(|it| matches!(it, Notice::Migrated { .. } | Notice::Ordered(_)));
            matches!(last, Some(Notice::Migrated { .. }))
        };
        let cause = self.earlier_notices(node, at).find_map(|notice| match notice {
            Notice::MasterSwitched(cause) => Some(cause),
            _ => None,
        });
        Some(match cause? {
            SwitchCause::Claim => format!("{master} owns the slots"),
            SwitchCause::SubReplica => format!("its master had become a replica of {master}"),
            SwitchCause::Reassigned if has_migrated() => format!("{master} had no working replica"),
            SwitchCause::Reassigned => format!("{it} received CLUSTER REPLICATE"),
        })
    }

    /// Explains a FAIL flag that was set without a quorum (`other-id-means-fail`).
    pub(super) fn other_id(&self, failed: NodeIx, chain: &Chain<'_, '_>) -> Option<String> {
        let is_lost = |&at: &usize| matches!(self.story.turns[at].act, Act::Notice(_, Notice::AddressLost { about, .. }) if about == failed);
        let text = "another node ID replied at its address, which Valkey treats as a failure";
        chain.turns().iter().any(is_lost).then(|| text.to_owned())
    }
}
