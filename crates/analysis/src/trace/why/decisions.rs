//! Looks up the recorded decision behind an event.

use crate::trace::EventKind;
use crate::trace::why::Explainer;
use crate::trace::why::chain::CausalChain;
use sim_core::{NodeIx, Time};
use sim_engine::NodeNo;
use sim_node::{NodeRole, Notice, SwitchCause};

impl Explainer<'_> {
    /// Returns the number of events up to and including the time `until`.
    pub(super) fn events_until(&self, until: Time) -> usize {
        self.trace.events.partition_point(|event| event.at <= until)
    }

    /// Returns a node's notices between time zero and event `end`, with their indices. State that
    /// was loaded from disk is left out.
    pub(super) fn notices_of(
        &self,
        node: NodeNo,
        end: usize,
    ) -> impl DoubleEndedIterator<Item = (usize, Notice)> {
        (self.annotations.first_action..end).filter_map(move |index| {
            let event = &self.trace.events[index];
            match event.kind {
                EventKind::Notice(by, notice) if by == node && !event.is_loaded_state => {
                    Some((index, notice))
                }
                _ => None,
            }
        })
    }

    /// Returns a node's notices before event `before`, latest first.
    fn earlier_notices(&self, node: NodeNo, before: usize) -> impl Iterator<Item = Notice> {
        self.trace.events[..before].iter().rev().filter_map(move |event| match event.kind {
            EventKind::Notice(by, notice) if by == node => Some(notice),
            _ => None,
        })
    }

    /// Explains why `node`, called `subject` in the text, became a replica of `master` in `event`.
    pub(super) fn explain_master_switch(
        &self,
        node: NodeNo,
        master: NodeIx,
        event: usize,
        subject: &str,
    ) -> Option<String> {
        let cause = self.earlier_notices(node, event).find_map(|notice| match notice {
            Notice::MasterSwitched(cause) => Some(cause),
            _ => None,
        })?;

        let epochs = self.epochs_at_demotion(node, master, event).unwrap_or_default();
        let master = self.name_of(master);
        Some(match cause {
            SwitchCause::Claim => format!("{master} owns the slots{epochs}"),
            SwitchCause::SubReplica => format!("its master had become a replica of {master}"),
            SwitchCause::Reassigned if self.has_migrated(node, event) => {
                format!("{master} had no working replica")
            }
            SwitchCause::Reassigned => format!("{subject} received CLUSTER REPLICATE"),
        })
    }

    /// Returns a phrase that compares the config epochs, if `node` was a master with the lower one.
    fn epochs_at_demotion(&self, node: NodeNo, master: NodeIx, event: usize) -> Option<String> {
        let view = self.view_before(event);
        let own = view.node(node).config_epoch();
        let winning = view.node(view.named(master)?).config_epoch();
        if view.node(node).role() != NodeRole::Master || winning <= own {
            return None;
        }
        Some(format!(" with a higher config epoch ({} against {})", winning.0, own.0))
    }

    /// Returns true if a replica has migrated since its last admin command.
    fn has_migrated(&self, replica: NodeNo, before: usize) -> bool {
        self.earlier_notices(replica, before)
            .take_while(|notice| !matches!(notice, Notice::AdminCommandReceived(_)))
            .any(|notice| matches!(notice, Notice::ReplicaMigrated { .. }))
    }

    /// Explains a FAIL flag that was set without a quorum (`mark-noaddr-as-fail`).
    pub(super) fn explain_id_mismatch(
        &self,
        failed: NodeIx,
        chain: &CausalChain<'_, '_>,
    ) -> Option<String> {
        let lost_address =
            chain.events().iter().any(|&event| match self.trace.events[event].kind {
                EventKind::Notice(_, Notice::AddressLost { peer, .. }) => peer == failed,
                _ => false,
            });
        if !lost_address {
            return None;
        }
        Some("another node ID replied at its address, which Valkey treats as a failure".to_owned())
    }
}
